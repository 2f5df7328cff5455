// How large a landing or source slot is.
#pragma once

#include <cstddef>

#include "base/grid.h"
#include "base/multi_buffer.h"

namespace fastreg::transport::rdma {

/// The largest chunk, and whole pages for its midstates behind it (docs/decisions/0061).
inline constexpr std::size_t kSlotBytes = kChunkSizeMax + (8U << 10U);
static_assert(kChunkSizeMax + multi_buffer::midstates_size(kChunkSizeMax) <= kSlotBytes);

}  // namespace fastreg::transport::rdma
