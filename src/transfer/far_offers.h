// Whether a first source offers chunks to nodes of other zones. Each such chunk has to cross again, back to its own
// zone, which so waits for the link between the two. They get offers where too few near nodes take them, or those are
// slow to (docs/decisions/0079). A value, for one turn of offer_turn.h.
#pragma once

#include <algorithm>

#include "base/instant.h"

namespace fastreg::transfer {

class FarOffers {
  public:
    /// A near node that takes offers and passes them on. `took`: its last one; zero before the first.
    void on_near(Duration took) {
        ++near_;
        if (took.count() == 0) return;
        ++measured_;
        near_took_ += took;
    }
    /// One of another zone. `has_offer`: that is not over.
    void on_far(Duration took, bool has_offer) {
        any_far_ = true;
        tried_ = tried_ || has_offer || took.count() > 0;
        if (took.count() > 0) quickest_far_ = std::min(quickest_far_, took);
    }

    /// All offers stay in the zone.
    [[nodiscard]] bool none() const { return any_far_ && near_ >= kNearEnough && tried_ && !is_quick(quickest_far_); }
    /// For a far node whose last offer took so long.
    [[nodiscard]] bool allows(Duration took) const {
        return !none() && (near_ < kNearEnough || took.count() == 0 || is_quick(took));
    }

  private:
    static constexpr int kNearEnough = 2;  // one alone would have to send all that it gets
    static constexpr int kQuicker = 2;     // times

    [[nodiscard]] bool is_quick(Duration took) const {
        return measured_ > 0 && took < near_took_ / measured_ / kQuicker;
    }

    int near_ = 0;
    int measured_ = 0;
    Duration near_took_{};  // their sum
    bool any_far_ = false;
    bool tried_ = false;
    Duration quickest_far_ = Duration::max();
};

}  // namespace fastreg::transfer
