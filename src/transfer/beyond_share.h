// How long a node stands still before it asks another zone for a chunk that is not of its share (zone_share.h): its
// whole zone may wait for the share of one that is gone. docs/decisions/0055. A value.
#pragma once

#include <algorithm>
#include <optional>

#include "base/instant.h"

namespace fastreg::transfer {

struct BeyondShare {
    bool gateway = false;                // one of the few that fetch for a large zone (zone_place.h)
    std::optional<Duration> quickest{};  // what a chunk takes from the best neighbour of another zone, once one came
    Duration silent_after{};             // a peer is, on this node's links (patience.h)
    Duration silent_after_least{};       // and on quick ones

    /// Nothing: never. Where chunks cross quickly the link has room for one that crosses twice.
    [[nodiscard]] std::optional<Duration> after() const {
        // Where all nodes have a share they are many, and all stand when the link is full.
        if (!gateway && !quickest) return {};
        if (!gateway && *quickest > silent_after_least) return *quickest * 4;
        return std::clamp(quickest.value_or(silent_after), silent_after / 8, silent_after / 2) * 2;
    }
};

}  // namespace fastreg::transfer
