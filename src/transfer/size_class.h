// Blobs whose chunks are of one size. Upload slots, a first source's offers and a node's requests are numbers of
// chunks: were they shared, a small blob beside one of 3 GB would get a 32nd of the bytes. So each class has its own,
// and the classes meet on the link alone (docs/decisions/0086). A value.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

#include "base/grid.h"

namespace fastreg::transfer {

/// 0 for the least chunks, and one more with each doubling.
using SizeClass = std::size_t;

/// `blob_size`: bytes, at most kBlobSizeMax.
[[nodiscard]] constexpr SizeClass size_class_of(std::uint64_t blob_size) {
    return static_cast<SizeClass>(std::countr_zero(chunk_size_for(blob_size) / kChunkSizeMin));
}

/// Bytes.
[[nodiscard]] constexpr std::uint64_t chunk_size_of(SizeClass size_class) { return kChunkSizeMin << size_class; }

inline constexpr std::size_t kSizeClasses = size_class_of(kBlobSizeMax) + 1;

template <typename T>
using BySizeClass = std::array<T, kSizeClasses>;

}  // namespace fastreg::transfer
