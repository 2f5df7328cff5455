// When no byte of any chunk comes to a node, a second copy costs its link nothing. It then asks another peer, beyond
// every share, long before the first one counts as silent: two that do not answer, one after the other, would else
// keep it waiting for 800 ms (docs/decisions/0031). One at a time, of all downloads: the fault may be its own.
// Behind a slow registry it also asks the fetcher, whose uplink has time to spare (docs/decisions/0040). A value.
#pragma once

#include <algorithm>

#include "base/instant.h"

namespace fastreg::transfer {

class Standstill {
  public:
    /// Bytes came, or this node is the reason that none can.
    void on_bytes(Instant now) {
        moved_ = now;
        source_asks_ = 0;
    }
    void on_second_copy(Instant now) { asked_ = now; }
    void on_fetcher_asked(Instant now) { fetcher_asked_ = now; }
    /// The next peer may be asked at once.
    void on_second_copy_refused() { asked_ = {}; }
    /// Of any request.
    void on_refusal_after(Duration took) { refusal_ = took; }
    void on_source_asked() { ++source_asks_; }

    /// How long the last refusal took to come.
    [[nodiscard]] Duration refusal() const { return refusal_; }
    /// A first source, for a chunk that it has not offered. If that source is what is slow, all nodes stand and ask.
    [[nodiscard]] bool may_ask_source() const { return source_asks_ < kSourceAsks; }
    /// How long no byte has come.
    [[nodiscard]] Duration stood(Instant now) const { return now - moved_; }
    /// When the node stands still, unless bytes come before.
    [[nodiscard]] Instant from(Duration silent_after) const { return moved_ + silent_after / 2; }
    /// When a chunk that was last asked for at `sent` may be asked for again. The other two are of Patience.
    [[nodiscard]] Instant due(Instant sent, Duration silent_after, Duration usual_wait) const {
        const Duration each = std::max(silent_after / 4, usual_wait * 5 / 4);
        return std::max(from(silent_after), std::max(sent, asked_) + each);
    }
    /// The same when it was asked of a node that had been silent before, or is likely to refuse.
    [[nodiscard]] Instant due_if_doubtful(Instant sent, Duration silent_after) const {
        return std::max({moved_, sent, asked_}) + silent_after / 8;
    }
    /// When the node that gets a blob from its registry may be asked for a chunk that it has not offered. `sent`: when
    /// another one was last asked for that chunk, if any was.
    [[nodiscard]] Instant due_at_fetcher(Duration silent_after, Instant sent = {}) const {
        return std::max(from(silent_after), std::max(sent, fetcher_asked_) + silent_after / 8);
    }

  private:
    static constexpr unsigned kSourceAsks = 3;  // in one standstill

    Instant moved_{};
    Instant asked_{};
    Instant fetcher_asked_{};
    Duration refusal_{};
    unsigned source_asks_ = 0;
};

}  // namespace fastreg::transfer
