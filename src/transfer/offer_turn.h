// Which of the nodes that download from a first source gets the next offer: they take turns, and this says whether one
// takes its own. The rules are in docs/PROTOCOL.md, "First source"; their reasons in docs/decisions/0056. A value.
#pragma once

#include <cstddef>
#include <span>

#include "base/instant.h"
#include "transfer/far_offers.h"
#include "transfer/slow_takers.h"

namespace fastreg::transfer {

class OfferTurn {
  public:
    /// One that downloads.
    struct Node {
        std::size_t open = 0;    // offers that it was not sent yet
        std::size_t unconfirmed = 0;  // those, and the ones that were sent, until it says that it has the chunk
        bool wants = true;       // it keeps the blob
        bool takes = true;       // by the true chain, and has let no offer lapse in the last second
        bool mute = false;       // it has said nothing since an offer that lapsed
        bool passes_on = true;   // as far as is known (keepers.h)
        bool far = false;        // in another zone
        Duration took{};         // its last offer, until it had the chunk; zero before the first
        Duration quiet{};        // since its last word
    };
    enum class Is { now, if_nobody_else, left_out };

    /// `places`: offers that may wait for their chunk, to all of `nodes` together.
    /// `slow_one_is_tried`: an offer of any blob is open at a slow node (slow_takers.h).
    OfferTurn(std::size_t places, std::span<const Node> nodes, bool slow_one_is_tried = false);

    [[nodiscard]] Is of(const Node& node) const;
    [[nodiscard]] const SlowTakers& slow_takers() const { return slow_takers_; }

    /// Offers for each place: one waits, and the chunks of two fill the way to the node and back.
    static constexpr std::size_t kUnconfirmedEach = 3;

  private:
    void share_out(std::size_t places, std::span<const Node> nodes);

    std::size_t open_max_ = 1;  // of one node
    std::size_t unconfirmed_max_ = 1;
    bool any_speaks_ = false;
    bool slow_one_is_tried_ = false;
    FarOffers far_offers_;
    SlowTakers slow_takers_;
};

}  // namespace fastreg::transfer
