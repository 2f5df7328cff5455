// Whether a node that does not keep a blob leaves its only source alone. What it takes there it gives to nobody, so
// the source sends that twice, and the whole crowd waits (docs/decisions/0056). A value.
#pragma once

#include <cstddef>

#include "base/instant.h"

namespace fastreg::transfer {

struct SpareSource {
    std::size_t first_sources = 0;  // neighbours that have the whole blob, or get it from a registry
    std::size_t relays = 0;         // the other ones that are near, have chunks, and do not lag
    Duration stood{};               // without a byte of any chunk
    Duration without_chunk{};       // of this blob

    struct Chunk {
        bool at_relay = false;
        bool at_other = false;     // a downloader that is no relay has it: the source will not offer it soon
        bool out_of_turn = false;  // its reader is far from where the crowd is (urgent_window.h)
    };

    /// Not for a single relay: that may be a slow one.
    [[nodiscard]] bool applies() const {
        return first_sources == 1 && relays >= 2 && stood < kStands && without_chunk < kNoChunk;
    }
    [[nodiscard]] static bool is_left_to_relays(const Chunk& chunk) {
        return chunk.at_relay || !(chunk.at_other || chunk.out_of_turn);
    }

    static constexpr Duration kStands = 100ms;
    static constexpr Duration kNoChunk = 1s;
};

}  // namespace fastreg::transfer
