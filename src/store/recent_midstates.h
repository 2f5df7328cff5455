// The midstates (base/multi_buffer.h) of the chunks that came or were served last, for the peers that take them from
// here. In memory only: who gets none hashes the slow way, and has them then. Loop thread.
#pragma once

#include <cstdint>
#include <utility>

#include "base/digest.h"
#include "base/grid.h"
#include "base/multi_buffer.h"
#include "base/recent.h"

namespace fastreg::store {

class RecentMidstates {
  public:
    /// `offset`: of the chunk in its blob.
    void put(const Digest& digest, std::uint64_t offset, Bytes midstates) {
        if (midstates.empty()) return;
        const std::size_t cost = midstates.size() + kEntryBytes;
        recent_.put(key(digest, offset), std::move(midstates), cost);
    }
    /// Those of a blob's first chunks, one after the other.
    void put_blob(const Digest& digest, const ChunkGrid& grid, ByteView midstates) {
        for (ChunkIndex i = 0; i < grid.count() && !midstates.empty(); ++i) {
            const ByteView of_chunk = midstates.first(multi_buffer::midstates_size(grid.size_of(i)));
            put(digest, grid.offset_of(i), {of_chunk.begin(), of_chunk.end()});
            midstates = midstates.subspan(of_chunk.size());
        }
    }
    /// Empty when they are not known.
    [[nodiscard]] Bytes of(const Digest& digest, std::uint64_t offset) {
        const Bytes* found = recent_.find(key(digest, offset));
        return found != nullptr ? *found : Bytes{};
    }

    static constexpr std::size_t kBytesMax = 4U << 20U;  // for 1.4 GiB of small chunks, 2.2 GiB of large ones
    /// An upload keeps those of its first bytes, 2 MiB of memory at most, until it ends.
    static constexpr std::uint64_t kUploadBytes = 1ULL << 30U;

  private:
    static constexpr std::size_t kEntryBytes = 128;  // of the list and the table
    /// Two chunks may have one key, and one that was revoked is not forgotten: wrong midstates cost only time.
    static std::uint64_t key(const Digest& digest, std::uint64_t offset) {
        return std::hash<Digest>{}(digest) + offset;
    }

    Recent<std::uint64_t, Bytes> recent_{kBytesMax};
};

}  // namespace fastreg::store
