// What the store does to partial blobs on the disk lanes, and what it notes of them on the loop thread.
#pragma once

#include "base/block_pool.h"
#include "base/hash.h"
#include "store/cache_db.h"
#include "store/layout.h"
#include "store/partial.h"

namespace fastreg::store {

class PartialOps {
  public:
    struct Landed {
        ChunkOutcome outcome;
        bool wrote = false;  // false: stored, but by another landing
        Bytes midstates{};   // of what it wrote
        std::uint64_t multi_buffer_bytes = 0;
    };
    /// The next bytes of a chunk.
    struct Piece {
        std::uint64_t offset;
        ByteView data;
        bool may_change;  // a peer may write into `data` even now, so that only what the file holds can be checked
        std::optional<Xxh128> checksum;
        std::optional<ByteView> midstates;  // as claimed, maybe none; nothing: multi-buffer hashing is off
    };

    // On the lane of the chunk.
    /// Nothing while the chunk is not whole, or when its landing ended before. `aside` numbers the file in `layout`
    /// where the bytes wait if another landing of this chunk came first.
    [[nodiscard]] static std::optional<Landed> land(Fs& fs,
                                                    const Layout& layout,
                                                    ChunkLanding& landing,
                                                    const Piece& piece,
                                                    std::uint64_t aside);

    /// Of one that passes through: gives back the memory of a chunk that nobody is landing.
    static void tidy(Partial& partial, ChunkIndex chunk);

    // On the lane of the digest, before the Partial is known to anybody else.
    struct Opened {
        std::shared_ptr<File> file;
        std::optional<CachedPartial> known;  // what the file is said to hold; `doubted`: to be read back first
    };
    /// Opens or makes the file, of the full size.
    [[nodiscard]] static Result<Opened> open(Fs& fs,
                                             const Layout& layout,
                                             const Digest& digest,
                                             std::uint64_t size,
                                             const std::optional<CachedPartial>& known);
    /// Chunks that are gone through a piece at a time, there may be a hundred gigabytes of them.
    struct Walk {
        CachedPartial known;
        std::shared_ptr<File> file;
        ChunkIndex next = 0;
        std::shared_ptr<File> copy;  // of copy_some()
        std::string copy_path;
    };
    /// Hashes some of them; those that do not hold are known no more. True: that was the end.
    [[nodiscard]] static bool read_back_some(Walk& walk);
    /// Copies some of them to a new file, which takes the place of the old one at the end: true. None is left behind
    /// by an error.
    [[nodiscard]] static Result<bool> copy_some(Fs& fs, const Layout& layout, Walk& walk);

    // On the loop thread.
    /// Sets the bit and the links at the chunk's borders, or says `conflict`.
    [[nodiscard]] static ChunkOutcome record(const ChunkLanding& landing, bool wrote);
    [[nodiscard]] static CachedPartial snapshot(const Partial& partial);
    static void close(Partial& partial) { partial.closed_.store(true); }
    /// Drops chunks from a snapshot, and the links that no chunk vouches for any more.
    static void forget(CachedPartial& partial, const ChunkMap& wrong);
    /// What is known of the chunks; before anybody lands in `partial`.
    static void adopt(Partial& partial, const CachedPartial& known);
    [[nodiscard]] static std::shared_ptr<Partial> make(std::shared_ptr<File> file, const CachedPartial& known);

  private:
    static std::optional<Landed> end(ChunkLanding& landing, ChunkOutcome outcome, bool wrote);
    static std::optional<Landed> end(ChunkLanding& landing, const Error& why);
    static Status write(Fs& fs,
                        const Layout& layout,
                        ChunkLanding& landing,
                        std::uint64_t offset,
                        ByteView data,
                        std::uint64_t aside);
    static Status hash_stored(ChunkLanding& landing, const Piece& piece);
    static std::optional<Landed> try_only(ChunkLanding& landing, std::uint64_t offset, ByteView data);
    static Status bring_in(ChunkLanding& landing);
    static bool chunk_holds(const CachedPartial& partial, File& file, ChunkIndex i);
};

}  // namespace fastreg::store
