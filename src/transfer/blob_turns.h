// How the downloads of a node share its requests; under a download limit limit_share.h says who is next. A value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "base/instant.h"

namespace fastreg::transfer {

class BlobTurns {
  public:
    /// Requests that are outstanding.
    struct Load {
        std::size_t of_blob = 0;
        std::size_t of_node = 0;
        std::size_t wanted = 0;  // of the node, as this blob's pacing has it
        std::size_t most = 0;    // of the node, ever
        bool rests = false;      // see rest()
    };
    /// Beyond what the node wants a blob has two places of its own, so that slower blobs cannot hold it up.
    [[nodiscard]] static bool has_room(const Load& load) {
        return load.of_node < load.most && (load.of_node < load.wanted || (load.of_blob < kEachBlob && !load.rests));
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

    /// The one with the least under way goes first, so that a place that comes free changes hands; equal ones by turns.
    /// `waiting` is not empty.
    template <class Blob, class UnderWay>
    void line_up(std::vector<Blob>& waiting, UnderWay under_way) {
        std::ranges::rotate(waiting, waiting.begin() + static_cast<std::ptrdiff_t>(turn_++ % waiting.size()));
        std::ranges::stable_sort(waiting, {}, under_way);
    }

  private:
    static constexpr std::size_t kEachBlob = 2;
    static constexpr std::size_t kWithoutRest = 4;  // blobs
    static constexpr Duration kRestMax = 6s;        // less than a download waits for a source

    std::size_t turn_ = 0;
};

}  // namespace fastreg::transfer
