// Which of the nodes that take a first source's offers are slow. First copies that wait at a slower link, disk or limit
// leave the source's uplink idle, and all nodes at the pace of those. So they go to the others, and one slow node at a
// time has an offer, to be timed anew (docs/decisions/0084). A value, for one turn of offer_turn.h.
#pragma once

#include <algorithm>

#include "base/instant.h"

namespace fastreg::transfer {

class SlowTakers {
  public:
    /// A node that takes offers and passes them on. `took`: its last one (offer_times.h).
    void on_taker(Duration took) {
        if (took.count() == 0) return;
        second_ = std::min(second_, std::max(quickest_, took));
        quickest_ = std::min(quickest_, took);
    }

    /// An offer that takes longer is at a slow node. The most until two were timed: one alone could pass the first
    /// copies on to slow nodes only, and may have lied about its time.
    [[nodiscard]] Duration slow_from() const { return second_ == Duration::max() ? second_ : second_ * kSlower; }
    [[nodiscard]] bool is_slow(Duration took) const { return took > slow_from(); }

  private:
    /// Than the second quickest. Among equal nodes some pass for slow by that, which costs nothing while a few do not.
    static constexpr int kSlower = 2;

    Duration quickest_ = Duration::max();
    Duration second_ = Duration::max();
};

}  // namespace fastreg::transfer
