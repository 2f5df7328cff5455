// Blobs that come at the same time share a node's download limit by bytes.
#include "transfer/limit_share.h"

#include <map>
#include <memory>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

TEST_CASE("under a limit a layer of small chunks gets as many bytes as one of large chunks") {
    // They took turns by requests: 4 MiB for the one, 128 KiB for the other.
    Options options;
    options.receiving = std::make_shared<Pacer>();
    options.receiving->set_rate(16U << 20U);
    CoreRig large(2048, options);
    large.start();
    large.source(1);
    CoreRig small(1024);
    small.digest.value[1] = std::byte{1};
    const std::uint64_t size = small.grid.blob_size();
    large.core.want(large.now, small.digest, size, {}, small.chain, large.out);
    large.core.on_opened(large.now, small.digest, {}, {}, large.out);
    large.core.on_holders(large.now, small.digest, {}, {{node(1), true}}, large.out);
    const wire::Map whole{small.digest, size, true, false, false, ChunkMap(1024, true), {}};
    large.core.on_message(large.now, node(1), whole, large.out);
    std::map<Digest, std::uint64_t> came;
    for (int ms = 0; ms < 4000; ++ms) {
        large.wait(1ms);
        const auto fetches = large.all<FetchChunk>();
        large.out.clear();
        for (const FetchChunk& fetch : fetches) {
            const std::uint64_t bytes = ChunkGrid(fetch.size).chunk_size();
            came[fetch.digest] += bytes;
            large.core.on_chunk(large.now, fetch.from, fetch.request, fetch.digest, fetch.chunk,
                                {ChunkOutcome::stored, bytes, Road::tcp}, large.out);
        }
    }
    CHECK(came[small.digest] >= 28U << 20U);
    CHECK(came[large.digest] >= 28U << 20U);
}

TEST_CASE("blobs of one chunk that come without end do not starve a large one") {
    LimitShare share;
    LimitShare::Tag large = share.first_tag();
    share.on_asked(large, kChunkSizeMax);
    unsigned small = 0;
    for (; small < 100 && share.first_tag() <= large; ++small) {
        LimitShare::Tag tag = share.first_tag();
        share.on_asked(tag, kChunkSizeMin);
    }
    CHECK(small == 32);
}
