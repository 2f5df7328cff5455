// Midstates over the fake verbs: they land behind their chunk, for who has room for them, and are never another one's.
#include "rdma_rig.h"

namespace fastreg::transport::rdma::test {
namespace {

using multi_buffer::midstates_size;

struct MidstatePair : Pair {
    using Pair::Pair;
    /// The midstates that came with it.
    Bytes fetch(std::uint64_t blob = kBigBlob, ChunkIndex chunk = 0, std::string_view name = "blob") {
        const auto got = sink();
        FetchOrder order = a.order(b, ++requests, got, blob, chunk);
        order.digest = digest_of(HashAlg::sha256, as_bytes(name));
        a.engine->fetch(a.now, std::move(order));
        pump();
        const std::uint64_t length = ChunkGrid(blob).size_of(chunk);
        CHECK(got->bytes() == pattern(length));
        CHECK(a.progress[requests] == length);
        CHECK(b.served[requests] == std::pair{true, length});
        return got->midstates();
    }
    RequestId requests = 0;
};

TEST_CASE("midstates land with their chunk, also with the largest in the smallest segments") {
    MidstatePair world([](Engine::Options& options) { options.links.segment = 64U << 10U; });
    for (const std::uint64_t blob : {kBigBlob, kChunkSizeMin}) {
        world.b.midstates = pattern(midstates_size(chunk_size_for(blob)), 2);
        CHECK(world.fetch(blob) == world.b.midstates);
    }
    world.b.midstates = pattern(midstates_size(kChunkSizeMin), 2);
    CHECK(world.fetch(kBigBlob + kChunkSizeMin + 5, 2048) == world.b.midstates);  // a span and five bytes
}

TEST_CASE("a chunk that is in its source slot gains midstates, and keeps the first") {
    // Its slot may be on its way to another node meanwhile, and iWARP breaks on bytes that change under it.
    MidstatePair world;
    CHECK(world.fetch().empty());
    const Bytes first = world.b.midstates = pattern(midstates_size(kBigChunk), 2);
    CHECK(world.fetch() == first);
    world.b.midstates.assign(first.size(), std::byte{1});
    CHECK(world.fetch() == first);
    world.b.midstates.clear();
    CHECK(world.fetch() == first);
    CHECK(world.b.counters.reads == 1);
}

TEST_CASE("what another blob left in a source slot is not sent for midstates") {
    // It may be a private one's.
    MidstatePair world([](Engine::Options& options) { options.source_slots = 1; });
    world.b.midstates = pattern(midstates_size(kBigChunk), 2);
    REQUIRE_FALSE(world.fetch().empty());
    SUBCASE("it has none") { world.b.midstates.clear(); }
    SUBCASE("too few") { world.b.midstates.pop_back(); }
    SUBCASE("more than the slot holds") { world.b.midstates.resize(kSlotBytes - kBigChunk + 1); }
    CHECK(world.fetch(kBigBlob, 0, "another").empty());
}

}  // namespace
}  // namespace fastreg::transport::rdma::test
