// How long a chunk takes (tau), how far apart chunks arrive, and how many requests keep the pipe full (O).
// tau = EWMA of request-to-complete times, each sample clamped to 3 tau. A value.
#pragma once

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/instant.h"
#include "transfer/options.h"

namespace fastreg::transfer {

class Pacing {
  public:
    /// `guess` stands in until the first sample; zero: nothing is known.
    explicit Pacing(Duration guess = {}) : guess_(guess) {}

    void on_sample(Duration took) {
        took = std::max(took, Duration(1us));
        if (tau_.count() == 0) {
            tau_ = took;
            return;
        }
        took = std::min(took, tau_ * 3);
        tau_ += (took - tau_) / 8;
    }
    /// A chunk arrived, of whomever. Like tau a moving average of clamped samples.
    void on_arrival(Instant now) {
        const Duration gap = now - std::exchange(last_, now);
        if (interval_.count() == 0) {
            interval_ = tau_;  // the first one
        } else {
            interval_ += (std::min<Duration>(gap, interval_ * 3) - interval_) / 8;
        }
    }
    /// In a swarm requests wait in the queues of full links, which the least round trip does not show: there O grows
    /// while they are served, and shrinks with each that is refused (docs/decisions/0024).
    void on_served_by_swarm() { served_ = std::min(served_ + 1, kGrowthMax * kServedPerStep); }
    void on_busy() { served_ -= std::min(served_, kServedPerStep); }

    /// How long news of a chunk may wait for that of others. tau is about four chunks' time on the link.
    [[nodiscard]] Duration have_batch(const Options& options) const {
        if (!measured()) return kBatchShort;
        return std::min({std::max(tau_ / 4, kBatchShort), tau_, options.have_batch_max});
    }

    /// How long a peer that said Busy is left alone. `in_a_hurry`: this node stands still until it has a slot there.
    [[nodiscard]] Duration pause_after_busy(bool in_a_hurry) const {
        const Duration pause = tau().count() > 0 ? tau() / 2 : Duration(10ms);
        return std::clamp<Duration>(pause, 200us, in_a_hurry ? 30ms : 500ms);
    }

    /// False: staleness and end-game wait until something arrived.
    [[nodiscard]] bool measured() const { return tau_.count() != 0; }
    [[nodiscard]] Duration tau() const { return measured() ? tau_ : guess_; }

    [[nodiscard]] std::size_t outstanding(const Options& options, Duration rtt) const {
        if (tau().count() == 0) return options.outstanding_base;
        // tau has the round trip in it: on a long way it would say that there is nothing to fill.
        const Duration each = interval_.count() == 0 ? tau() : std::clamp<Duration>(interval_, 1us, tau());
        const double extra = std::round(3 * seconds_of(rtt) / seconds_of(each));
        const unsigned grown = served_ / kServedPerStep;
        const double all = static_cast<double>(options.outstanding_base) + std::max<double>(extra, grown);
        return static_cast<std::size_t>(
            std::min(all, static_cast<double>(options.outstanding_max)));
    }

    static constexpr Duration kBatchShort = 5ms;  // shorter batches cost more in messages than they gain

  private:
    static constexpr unsigned kGrowthMax = 4;      // requests
    static constexpr unsigned kServedPerStep = 4;  // chunks

    unsigned served_ = 0;
    Duration guess_;
    Duration tau_{};
    Duration interval_{};
    Instant last_{};
};

}  // namespace fastreg::transfer
