// Which download's turn it is under `download-limit`: each gets the same bytes, whatever the size of its chunks.
// Start-time fair queueing (Goyal, Vin and Cheng, SIGCOMM 1996). Of all downloads together, from members and
// from registries. A value.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/grid.h"

namespace fastreg::transfer {

class LimitShare {
  public:
    /// Of one download; the lowest has the turn.
    using Tag = std::uint64_t;
    static constexpr Tag kLast = UINT64_MAX;

    /// Ahead of the clock, which blobs of one chunk would else never move.
    [[nodiscard]] Tag first_tag() const { return clock_ + kChunkSizeMin; }
    /// Who had nothing to ask for has saved nothing up.
    void on_asked(Tag& tag, std::uint64_t bytes) {
        clock_ = std::max(clock_, tag);
        tag = clock_ + bytes;
    }

  private:
    Tag clock_ = 0;  // where the last request began
};

}  // namespace fastreg::transfer
