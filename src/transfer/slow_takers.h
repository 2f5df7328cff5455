// Which of the nodes that take a first source's offers are slow. First copies that wait at a slower link, disk or limit
// leave the source's uplink idle, and all nodes at the pace of those. So they go to the others, and one slow node at a
// time has an offer, to be timed anew (docs/decisions/0084). A value, for one turn of offer_turn.h.
#pragma once

#include <algorithm>
#include <vector>

#include "base/instant.h"

namespace fastreg::transfer {

class SlowTakers {
  public:
    /// None is slow.
    SlowTakers() = default;
    /// `took`: the last offers (offer_times.h) of the nodes that take offers and pass them on.
    explicit SlowTakers(std::vector<Duration> took) {
        std::erase(took, Duration{});
        if (took.size() < kQuickLeast) return;
        const std::size_t quick = std::max(kQuickLeast, took.size() / kQuickOneIn);
        const auto last_quick = took.begin() + static_cast<std::ptrdiff_t>(quick - 1);
        std::ranges::nth_element(took, last_quick);
        slow_from_ = *last_quick * kSlower;
    }

    /// An offer that takes longer is at a slow node.
    [[nodiscard]] Duration slow_from() const { return slow_from_; }
    [[nodiscard]] bool is_slow(Duration took) const { return took > slow_from_; }

  private:
    /// Than the quick. Among equal nodes some pass for slow by that, which costs nothing while others do not.
    static constexpr int kSlower = 2;
    static constexpr std::size_t kQuickLeast = 2;  // one alone could pass its chunks on to slow nodes only
    /// Liars that fetch nothing else are quick, and can vouch for each other: a few must not get all first copies.
    static constexpr std::size_t kQuickOneIn = 5;

    Duration slow_from_ = Duration::max();
};

}  // namespace fastreg::transfer
