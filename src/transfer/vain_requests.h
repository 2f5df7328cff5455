// Requests to one peer that brought no chunk, one after the other. Whatever ends them counts: Busy, NotHere, a map that
// takes the chunk back, a closed link. Two liars that do so by turns, each before its request is stale, would else keep
// a chunk from everybody who would give it. A value inside Peer.
#pragma once

#include <cstddef>

#include "base/instant.h"

namespace fastreg::transfer {

class VainRequests {
  public:
    void on_request(Instant now) {
        ++since_chunk_;
        last_ = now;
    }

    /// How many, without those that are `outstanding`. 0 for the few that any busy peer refuses, and for a peer that
    /// was left alone for a while: its next request is a new chance.
    [[nodiscard]] std::size_t count(Instant now, std::size_t outstanding) const {
        if (since_chunk_ < outstanding + kUsual) return 0;
        const std::size_t vain = since_chunk_ - outstanding;
        return now < last_ + kWhileForEach * static_cast<std::int64_t>(vain) ? vain : 0;
    }

  private:
    static constexpr std::size_t kUsual = 8;
    static constexpr Duration kWhileForEach = 250ms;  // so it outgrows any round of liars that take their time

    std::size_t since_chunk_ = 0;
    Instant last_{};
};

}  // namespace fastreg::transfer
