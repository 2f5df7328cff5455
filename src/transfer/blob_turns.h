// How the downloads of a node share its requests; under a download limit limit_share.h says who is next. A value.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>

#include "base/instant.h"

namespace fastreg::transfer {

class BlobTurns {
  public:
    /// Requests that are outstanding.
    struct Load {
        std::size_t of_blob = 0;
        std::size_t of_class = 0;  // see size_class.h
        std::size_t of_node = 0;
        std::size_t wanted = 0;  // of the size class, as this blob's pacing has it
        std::size_t most = 0;    // of the node, ever
        bool rests = false;      // see rest()
        bool owed = false;       // see owed_bytes.h
    };
    /// Beyond what its size class wants a blob has two places of its own, so that slower blobs cannot hold it up.
    [[nodiscard]] static bool has_room(const Load& load) {
        const std::size_t own = load.rests ? 0 : load.owed ? kEachOwed : kEachBlob;
        return load.of_node < load.most && (load.of_class < load.wanted || load.of_blob < own);
    }

    /// A blob is crowded for so long after it was told Busy.
    static constexpr Duration kCrowdedFor = 60s;
    /// How long after a chunk has come one of so many `crowded` blobs does without its own places; `tau`: see Pacing.
    /// Two requests for each of dozens would fill every queue on the way. So about two of those places are in use,
    /// of all of them together (docs/decisions/0068).
    [[nodiscard]] static Duration rest(std::size_t crowded, Duration tau) {
        if (crowded <= kWithoutRest) return {};
        return std::min(tau * static_cast<int>(crowded - kWithoutRest), kRestMax);
    }

    /// Of the blobs that wait, the lowest goes first.
    struct Place {
        bool not_owed = true;
        std::size_t under_way = 0;  // so that a place that comes free changes hands
        std::uint64_t last_turn = 0;
        auto operator<=>(const Place&) const = default;
    };
    /// For a blob that has asked: its `last_turn`.
    [[nodiscard]] std::uint64_t next_turn() { return ++turn_; }

  private:
    static constexpr std::size_t kEachBlob = 2;
    static constexpr std::size_t kEachOwed = 12;    // all that two senders are asked for
    static constexpr std::size_t kWithoutRest = 4;  // blobs
    static constexpr Duration kRestMax = 6s;        // less than a download waits for a source

    std::uint64_t turn_ = 0;
};

}  // namespace fastreg::transfer
