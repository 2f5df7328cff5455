// The bytes of a blob that passes through this node without being kept: chunks in memory until their readers
// have them, and beside them what an earlier download left on the disk. Reads copy, so that a chunk may go while
// bytes of it wait in a socket. Any thread.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/chunk_map.h"
#include "base/grid.h"
#include "store/fs.h"

namespace fastreg::store {

class PassFile final : public File {
  public:
    explicit PassFile(const ChunkGrid& grid) : grid_(grid) {}

    /// Chunks of `map` are read from `file` from now on: memory may have such a chunk in part.
    void read_from(std::shared_ptr<File> file, ChunkMap map);
    /// The chunk is in the last file of read_from() by now; its memory goes.
    void on_disk(ChunkIndex chunk);
    /// Gives the memory of a chunk back; reading it fails until it is written again.
    void let_go(ChunkIndex chunk);
    /// Memory in use.
    [[nodiscard]] std::uint64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }

    Result<std::size_t> pread(std::span<std::byte> into, std::uint64_t offset) override;
    /// Takes memory for whole chunks.
    Status pwrite(ByteView data, std::uint64_t offset) override;
    Status fdatasync() override { return {}; }
    Status truncate(std::uint64_t) override { return {}; }
    Result<std::uint64_t> size() override { return grid_.blob_size(); }

  private:
    using Memory = std::shared_ptr<std::byte[]>;
    /// With the mutex held.
    void drop(ChunkIndex chunk);

    const ChunkGrid grid_;
    std::atomic<std::uint64_t> bytes_{0};
    std::mutex mutex_;
    std::unordered_map<ChunkIndex, Memory> chunks_;
    std::vector<std::pair<std::shared_ptr<File>, ChunkMap>> files_;
};

}  // namespace fastreg::store
