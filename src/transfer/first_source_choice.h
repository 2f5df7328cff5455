// Which first source a stalled node asks for a chunk that it was not offered, and for which. When it may is in
// standstill.h and urgency.h; why, in docs/decisions/0051. A value inside the core.
#pragma once

#include <optional>

#include "transfer/peer.h"
#include "transfer/picker.h"

namespace fastreg::transfer {

/// Of one download, at one moment.
struct FirstSourceChoice {
    Instant now;
    const ChunkPicker& picker;
    ChunkIndex usable_end = 0;  // links are known up to there

    /// It may be asked, and before `best`, which may be null. By turns: anybody can say that it is a first source.
    [[nodiscard]] bool prefers(const Peer& source, const Peer* best) const {
        if (source.was_silent(now) || source.quarantined(now)) return false;
        return best == nullptr || source.refused_at() < best->refused_at();
    }
    /// Of the second half if it can: offers begin at the front, and what is on its way to another node is refused.
    [[nodiscard]] std::optional<ChunkIndex> chunk_of(const ChunkMap& has, Rng& rng) const {
        const auto late = picker.rarest(has, {usable_end / 2, usable_end}, rng);
        return late ? late : picker.rarest(has, {0, usable_end}, rng);
    }
};

}  // namespace fastreg::transfer
