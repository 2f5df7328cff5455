// For what a neighbour in the own zone has, other zones are asked only if they are much quicker. To know that, a
// chunk is asked there now and then. docs/decisions/0055-near-copies-first.md. Of one download. A value.
#pragma once

#include <algorithm>

#include "base/instant.h"

namespace fastreg::transfer {

class NearFirst {
  public:
    /// A near node is asked for a chunk, or none can be.
    void on_near_wanted(Instant now) {
        began_ = std::min(began_, now);
        owed_since_ = std::min(owed_since_, now);
    }
    /// `took`: from its request. `more`: others are under way from near nodes.
    void on_near_chunk(Instant now, Duration took, bool more) {
        near_ = averaged(near_, took);
        owed_since_ = more ? now : Instant::never();
    }
    /// A near copy whose chunks take `service` has not been asked for `idle`. True when it shall be, to be timed anew:
    /// it may only have paused. Ever more seldom, for a slow one then has all requests for a moment.
    [[nodiscard]] bool time_anew(Duration idle, Duration service) {
        if (idle < service * anew_after_) return false;
        anew_after_ = std::min(anew_after_ * kAnewAfter, kAnewAfterMax);
        near_ = {};
        owed_since_ = Instant::never();
        return true;
    }
    void on_far_asked(Instant now) { far_asked_ = now; }
    void on_far_chunk(Duration took) { far_ = averaged(far_, took); }

    /// From when a far node may be asked, unless a near one gives a chunk before.
    [[nodiscard]] Instant far_from() const {
        if (began_ == Instant::never()) return Instant::never();
        const Instant probe = began_ + std::max<Duration>(kFirstProbe, (far_asked_ - began_) * kProbesApart);
        if (far_.count() != 0 && near_ > far_ * kQuicker) return began_;
        if (owed_since_ == Instant::never()) return probe;
        if (far_.count() == 0) return std::min(probe, std::max(owed_since_, far_asked_) + kProbeLost);
        return std::min(probe, owed_since_ + std::max(far_ * kQuicker, kHiccup));
    }
    /// Before that a near node gets no whole pipeline: it may be slow, and leave no room for a probe.
    [[nodiscard]] bool near_has_given() const { return near_.count() != 0; }

  private:
    static constexpr int kQuicker = 4;  // times: a pipeline of four waits for one sender, a probe for nobody
    static constexpr Duration kFirstProbe = 50ms;
    static constexpr Duration kProbeLost = 400ms;
    static constexpr int kProbesApart = 5;     // times the age of the download
    static constexpr int kAnewAfter = 4;       // times a near chunk's time, and so many times the last wait
    static constexpr int kAnewAfterMax = 256;
    static constexpr Duration kHiccup = 20ms;  // of a busy machine

    static Duration averaged(Duration mean, Duration took) {
        return mean.count() == 0 ? took : mean + (took - mean) / 4;
    }

    Instant began_ = Instant::never();
    Instant owed_since_ = Instant::never();  // a chunk, by the near nodes
    Instant far_asked_{};
    int anew_after_ = kAnewAfter;
    Duration near_{}, far_{};  // what a chunk takes; zero before the first
};

}  // namespace fastreg::transfer
