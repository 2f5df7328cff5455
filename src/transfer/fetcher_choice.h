// What a node that stands still asks of one that gets the blob from a registry, and of which, if several say that they
// do. When it may is in standstill.h; why, in docs/decisions/0040. A value inside the core.
#pragma once

#include <optional>
#include <span>

#include "transfer/peer.h"
#include "transfer/picker.h"
#include "transfer/requests.h"
#include "transfer/standstill.h"
#include "transfer/swarm.h"

namespace fastreg::transfer {

/// Of one download, at one moment.
struct FetcherChoice {
    Instant now;
    const Swarm& swarm;
    const ChunkPicker& picker;
    const Requests& requests;
    const Standstill& standstill;
    Duration silent_after{};              // see Patience
    ChunkIndex usable_end = 0;            // links are known up to there
    std::span<const ChunkIndex> heads{};  // what readers wait for

    /// It gets the blob from a registry and offers it, in this zone.
    [[nodiscard]] static bool is_fetcher(const Neighbour& neighbour) {
        return neighbour.first_hand && neighbour.offering && !neighbour.far;
    }
    /// It may be asked, and before `best`, which may be null: of several, the one whose last refusal is oldest.
    [[nodiscard]] bool prefers(const Peer& fetcher, const Peer* best) const;
    /// One that is asked of nobody, a reader's before others; or else a second copy.
    [[nodiscard]] std::optional<ChunkIndex> chunk_of(const Neighbour& fetcher) const;
};

}  // namespace fastreg::transfer
