// The chunks that this node was the first to get from their source, and has hardly passed on. The source gives each
// once: while this node's slots are full of chunks that many have, nobody can get these (docs/decisions/0048). A value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "base/ids.h"

namespace fastreg::transfer {

class OnlyCopies {
  public:
    void on_got(ChunkIndex chunk) {
        owed_.insert(owed_.end(), kTakers, chunk);
        if (owed_.size() > kOwedMax) owed_.erase(owed_.begin(), owed_.end() - kOwedMax);
    }
    void on_given(ChunkIndex chunk) {
        if (const auto it = std::ranges::find(owed_, chunk); it != owed_.end()) owed_.erase(it);
    }
    [[nodiscard]] bool has(ChunkIndex chunk) const { return std::ranges::count(owed_, chunk) > 0; }

  private:
    static constexpr std::size_t kTakers = 2;  // one may be slow, or die
    static constexpr std::size_t kOwedMax = 16;

    std::vector<ChunkIndex> owed_;  // once for each taker that is still to come, the oldest first
};

}  // namespace fastreg::transfer
