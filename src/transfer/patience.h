// How long a peer may send nothing before its requests go to others. On slow links with full queues a sound answer
// takes longer than Options::silent_after; to ask others then doubles the load that made it slow. So the limit follows
// the waits for first bytes, of all peers together, as TCP's follows round trips (RFC 6298). A value.
#pragma once

#include <algorithm>
#include <chrono>

#include "base/instant.h"
#include "transfer/options.h"

namespace fastreg::transfer {

class Patience {
  public:
    /// The first bytes of a chunk came after so long without any from that peer.
    void on_answer(Duration waited, const Options& options) {
        waited = std::min(waited, silent_after(options) * 2);
        deviation_ += (std::chrono::abs(waited - mean_) - deviation_) / 16;
        mean_ += (waited - mean_) / 16;
    }
    [[nodiscard]] Duration usual_wait() const { return mean_; }
    [[nodiscard]] Duration silent_after(const Options& options) const {
        return std::clamp(mean_ + deviation_ * 4, options.silent_after, options.silent_after * kTimesMax);
    }
    /// And until its link is dropped.
    [[nodiscard]] Duration drop_after(const Options& options) const {
        return options.drop_after + (silent_after(options) - options.silent_after) * 2;
    }

    /// The same for a peer in another zone. In front of a thin link all requests may queue for longer; dropped and made
    /// anew they keep it full, and none is ever answered. So the limit backs off (RFC 6298, 5.5).
    [[nodiscard]] Duration drop_far_after(const Options& options) const { return drop_after(options) * far_backoff_; }
    void on_far_dropped() { far_backoff_ = std::min(far_backoff_ * 2, kTimesMax); }
    void on_far_answer(Duration waited, const Options& options) {
        if (waited < options.silent_after) far_backoff_ = 1;
    }

  private:
    static constexpr int kTimesMax = 8;

    Duration mean_{};
    Duration deviation_{};
    int far_backoff_ = 1;  // times
};

}  // namespace fastreg::transfer
