// When the node that takes over a fetch begins with it. A registry sends in order, from the first chunk that is missing
// here. But every node of a crowd lacks some ten chunks that others have: asked for at once, the registry would send
// those again, through a downlink that is busy with them, and the crowd run dry (docs/decisions/0083). A value.
#pragma once

#include <cstddef>

#include "base/instant.h"

namespace fastreg::transfer {

/// Of one download, at one moment.
struct Succession {
    /// What the registry would send in vain: from the first missing chunk on, those that are here or at a near
    /// neighbour that can be counted on. More than kWorthWaiting need not be counted.
    std::size_t in_vain = 0;
    Duration without_chunk{};
    Duration chunk_takes{};  // from a request to its last byte

    /// The neighbours bring them as fast as the registry could.
    [[nodiscard]] bool waits() const { return in_vain >= kWorthWaiting && without_chunk < chunk_takes; }

    static constexpr std::size_t kWorthWaiting = 3;  // the last ones are rare, and come sooner from the registry
    static constexpr Duration kWaitsMost = 2s;       // neighbours may lie, or be slower than the registry
};

}  // namespace fastreg::transfer
