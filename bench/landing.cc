// What the store does to chunks that came by RDMA, on the real processor: the VM of the RDMA benchmarks emulates its own.
//   landing DIR always|never     one thread writes 256 MiB to a file in DIR, reads them back and proves them; JSON.
// The chunks are of the largest size, and count as memory that a peer may change. `always`: with their midstates.
#include <algorithm>
#include <cstdio>
#include <string_view>

#include "base/clock.h"
#include "base/random.h"
#include "store/partial_ops.h"
#include "store/posix_fs.h"

using namespace fastreg;
using namespace fastreg::store;

int main(int argc, char** argv) {
    constexpr ChunkIndex kChunks = 64;
    if (argc != 3) {
        std::fputs("usage: landing DIR always|never\n", stderr);
        return 2;
    }
    const bool multi_buffer = std::string_view(argv[2]) == "always";
    PosixFs fs;
    const Layout layout(argv[1]);
    const std::string path = layout.dir() + "/landing";
    const ChunkGrid grid(1024 * kChunkSizeMax);
    const Digest digest;  // only the last chunk would need it
    const auto partial = std::make_shared<Partial>(digest, grid.blob_size(), fs.open(path, OpenMode::create_new).value());
    (void)fs.unlink(path);

    Rng rng(1);
    Bytes chunk(kChunkSizeMax);
    std::ranges::generate(chunk, [&] { return static_cast<std::byte>(rng.next()); });
    Bytes start;
    Duration took{};
    std::uint64_t side_by_side = 0;
    for (ChunkIndex i = 0; i < kChunks; ++i) {
        ChunkHasher sender(digest, grid, i, start);
        sender.update(chunk, {});
        const Bytes end = sender.reached();
        const Bytes midstates = sender.take_midstates();
        const auto landing = ChunkLanding::create(partial, i, start, end).value();
        PartialOps::Piece piece{0, chunk, true, {}, {}};
        if (multi_buffer) piece.midstates = midstates;

        const Instant begun = monotonic_now();
        const auto landed = PartialOps::land(fs, layout, *landing, piece, 0);
        took += monotonic_now() - begun;
        FR_ASSERT(landed && landed->outcome == ChunkOutcome::stored);
        side_by_side += landed->multi_buffer_bytes;
        start = end;
    }
    FR_ASSERT(side_by_side == (multi_buffer ? kChunks * kChunkSizeMax : 0));
    std::printf("{\"bytes\": %llu, \"seconds\": %f}\n", static_cast<unsigned long long>(kChunks * kChunkSizeMax),
                seconds_of(took));
}
