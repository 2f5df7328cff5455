// How many chunks of a blob that is not kept are fetched ahead of a reader, into memory. A rule, without state.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/ids.h"

namespace fastreg::transfer {

/// `chunk_size`: bytes.
[[nodiscard]] constexpr ChunkIndex pass_window(std::uint64_t chunk_size) {
    constexpr std::uint64_t kAheadBytes = 8ULL << 20U;
    constexpr ChunkIndex kAheadMin = 4;  // with fewer each waits for the one before
    return std::max(kAheadMin, static_cast<ChunkIndex>(kAheadBytes / chunk_size));
}

}  // namespace fastreg::transfer
