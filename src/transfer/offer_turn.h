// Which of the nodes that download from a first source gets the next offer: they take turns, and this says whether one
// takes its own. The rules are in docs/PROTOCOL.md, "First source". A value.
#pragma once

#include <algorithm>
#include <cstddef>

namespace fastreg::transfer {

struct OfferTurn {
    std::size_t places = 1;   // offers that may wait for their chunk, to all nodes together
    std::size_t nodes = 1;    // that download
    bool any_speaks = false;  // one of them wants offers and is not `mute`

    /// Of one of them.
    struct Node {
        std::size_t open = 0;   // offers that it was not sent yet
        bool takes = true;      // it keeps the blob, by the true chain, and has let no offer lapse in the last second
        bool mute = false;      // it has said nothing since an offer that lapsed
        bool passes_on = true;  // as far as is known (keepers.h)
    };
    enum class Is { now, if_nobody_else, left_out };

    [[nodiscard]] Is of(const Node& node) const {
        if (!node.takes || node.open >= std::max<std::size_t>(1, places / nodes)) return Is::left_out;
        // Each offer to one that has stopped holds a place until it lapses. A dozen such would hold all places, and the
        // longer, the more slowly chunks leave.
        if (node.mute && any_speaks) return Is::left_out;
        return node.passes_on ? Is::now : Is::if_nobody_else;
    }
};

}  // namespace fastreg::transfer
