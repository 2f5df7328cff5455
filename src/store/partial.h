// A blob that is still arriving, and the landing of one of its chunks. Made by the loop thread through
// Store; what other threads may touch says so.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "base/block_pool.h"
#include "base/chain.h"
#include "base/chunk_map.h"
#include "base/digest.h"
#include "base/grid.h"
#include "store/fs.h"
#include "store/pass_file.h"

namespace fastreg::store {

/// How the landing of a chunk ended.
enum class ChunkOutcome {
    stored,        // written, and its link holds (or another landing of it had done so before)
    bad_checksum,  // a block's XXH3-128 differs, or a block is out of order or too long: the sender's fault
    bad_link,      // the bytes do not lead from the start link to the end link
    conflict,      // the link holds, but this chunk or a neighbour was verified with another state at a
                   // border: two chains were mixed, and Store::revoke must drop what unlike() names
    no_descriptor, // another landing writes this chunk, and no file could be opened for these bytes: that one goes on
    closed,        // the partial was finished, dropped or revoked meanwhile
    disk_full,
    disk_error,
};
[[nodiscard]] std::string_view name_of(ChunkOutcome outcome);

/// Sparse file of the blob's full size plus the map of verified chunks.
class Partial {
  public:
    Partial(const Digest& digest, std::uint64_t size, std::shared_ptr<File> file);

    /// Loop thread. A partial of a blob that is not kept (there is no room for it): chunks land in memory and are
    /// checked as always, and stay until let_go(). `begun`, if any, is what of it is on the disk: its chunks count,
    /// and nothing lands in it any more. The store knows nothing of what this makes.
    [[nodiscard]] static std::shared_ptr<Partial> pass_through(const Digest& digest,
                                                               std::uint64_t size,
                                                               const std::shared_ptr<Partial>& begun);
    /// The memory of one made by pass_through(); null for others.
    [[nodiscard]] const std::shared_ptr<PassFile>& memory() const { return memory_; }
    /// Loop thread. Of one made by pass_through(): the chunk's readers have it; it may land again.
    void let_go(ChunkIndex chunk);

    [[nodiscard]] const Digest& digest() const { return digest_; }
    [[nodiscard]] const ChunkGrid& grid() const { return grid_; }
    [[nodiscard]] std::uint64_t size() const { return grid_.blob_size(); }
    /// Any thread; the same inode before and after the blob is finished. Only verified chunks hold
    /// bytes worth reading.
    [[nodiscard]] const std::shared_ptr<File>& file() const { return file_; }

    /// Loop thread. The chunks whose link holds.
    [[nodiscard]] const ChunkMap& map() const { return map_; }
    /// Loop thread. The state before chunk i as verified chunks agree on it; empty when none does.
    [[nodiscard]] ByteView link_before(ChunkIndex i) const;
    /// Loop thread. Verified chunks with another state at one of their borders than `links`, which are those of a
    /// chain from S_1 on and may end early.
    [[nodiscard]] std::vector<ChunkIndex> unlike(ByteView links) const;
    /// Loop thread. Complete, and therefore proven, once map().full().
    [[nodiscard]] Result<Chain> chain() const;
    /// Loop thread. Finished, dropped or revoked: nothing may land in it any more.
    [[nodiscard]] bool closed() const { return closed_.load(std::memory_order_relaxed); }

  private:
    friend class ChunkLanding;
    friend class PartialOps;

    /// spoiled: it was verified under a chain that disagrees, or a second landing began to write over it; who began
    /// before that has lost its place, who comes now writes aside.
    enum class ChunkState : std::uint8_t { empty, landing, verified, spoiled };
    [[nodiscard]] std::atomic<ChunkState>& state(ChunkIndex i) { return states_[i]; }

    Digest digest_;
    ChunkGrid grid_;
    std::size_t link_size_;
    std::shared_ptr<File> file_;
    std::shared_ptr<PassFile> memory_;  // the same file, of one that passes through
    std::unique_ptr<std::atomic<ChunkState>[]> states_;  // written on the lane of the chunk
    std::atomic<std::uint64_t> unsynced_bytes_{0};
    std::atomic<bool> closed_{false};
    // The loop thread's own.
    ChunkMap map_;
    ChunkMap borders_;  // which of links_ are known
    Bytes links_;       // S_1 .. S_(n-1)
};

/// One chunk on its way into a Partial, from one sender. Drop the last reference to give it up.
class ChunkLanding {
  public:
    /// Loop thread. `start` is S_i (ignored for chunk 0), `end` is S_(i+1) (ignored for the last one).
    /// Errc::invalid_argument when an index or a length is wrong.
    [[nodiscard]] static Result<std::shared_ptr<ChunkLanding>> create(
        std::shared_ptr<Partial> partial, ChunkIndex index, ByteView start, ByteView end);
    /// Loop thread. Bytes first hand from the origin, whose chain is still being made: nothing is compared
    /// but, for the last chunk, the digest. After `stored` the end link is
    /// partial()->link_before(index + 1). `start` as in create().
    [[nodiscard]] static Result<std::shared_ptr<ChunkLanding>> first_hand(
        std::shared_ptr<Partial> partial, ChunkIndex index, ByteView start);
    /// Loop thread. As create(), but the bytes stay in memory: `stored` says that the link holds, and the partial is
    /// as it was. Errc::busy when there is no memory.
    [[nodiscard]] static Result<std::shared_ptr<ChunkLanding>> trial(
        std::shared_ptr<Partial> partial, ChunkIndex index, ByteView start, ByteView end);
    ~ChunkLanding();
    ChunkLanding(const ChunkLanding&) = delete;
    ChunkLanding& operator=(const ChunkLanding&) = delete;

    [[nodiscard]] const std::shared_ptr<Partial>& partial() const { return partial_; }
    [[nodiscard]] ChunkIndex index() const { return index_; }
    [[nodiscard]] bool is_trial() const { return trial_; }
    /// Once a trial has ended: its bytes.
    [[nodiscard]] Block take_trial_bytes() { return std::move(trial_bytes_); }
    /// Once it ended: what the disk said; 0 when it said nothing.
    [[nodiscard]] int os_errno() const { return os_errno_; }

  private:
    friend class PartialOps;
    ChunkLanding(std::shared_ptr<Partial> partial,
                 ChunkIndex index,
                 ByteView start,
                 ByteView end,
                 bool first_hand);
    static Status check(const Partial& partial, ChunkIndex index, ByteView start);
    static Status check_link(const Partial& partial, ByteView link);

    std::shared_ptr<Partial> partial_;
    ChunkIndex index_;
    Bytes start_;
    Bytes end_;  // of a first-hand landing: found by its lane
    bool first_hand_ = false;
    bool trial_ = false;
    // The lane's own.
    ChunkHasher hasher_;
    Block trial_bytes_;
    bool owns_chunk_ = false;
    bool ended_ = false;
    int os_errno_ = 0;
    std::shared_ptr<File> aside_;  // another landing is writing this chunk: these bytes wait here
};

}  // namespace fastreg::store
