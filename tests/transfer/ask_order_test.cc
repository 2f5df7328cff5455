// Which request a download sends first when it has the choice.
#include "transfer/ask_order.h"

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

bool tries(const AskOrder& order, Ask kind) { return std::ranges::count(order.kinds(), kind) == 1; }

}  // namespace

TEST_CASE("a place that comes free goes to an offer, the next to a reader, and only then one to the rarest chunk") {
    CoreRig rig(64);
    rig.start();
    ChunkMap common(64);
    for (ChunkIndex i = 0; i < 32; ++i) common.set(i);
    for (unsigned n = 1; n <= 4; ++n) rig.source(n, common);
    const auto under_way = rig.all<FetchChunk>();
    REQUIRE(under_way.size() == 4);
    rig.offering_source(5);
    rig.out.clear();
    rig.core.on_message(rig.now, node(1), wire::Have{rig.digest, {40, 41, 42}}, rig.out);
    for (const unsigned n : {2U, 3U, 4U}) rig.core.on_message(rig.now, node(n), wire::Have{rig.digest, {50}}, rig.out);
    rig.core.add_reader(rig.now, rig.digest, 1, 50 * kChunkSizeMin, rig.grid.blob_size(), rig.out);
    rig.core.on_message(rig.now, node(5), wire::Offer{rig.digest, rig.grid.blob_size(), 60}, rig.out);
    REQUIRE(rig.all<FetchChunk>().empty());

    rig.wait(10ms);
    for (std::size_t i = 0; i < 3; ++i) rig.arrive(under_way[i]);
    const auto next = rig.all<FetchChunk>();
    REQUIRE(next.size() >= 3);
    CHECK(next[0].chunk == 60);
    CHECK(next[1].chunk == 50);
    CHECK(next[2].chunk < 50);
}

TEST_CASE("second copies of the last chunks are asked for only when no chunk is open") {
    CHECK_FALSE(tries({}, Ask::endgame));
    CHECK(tries({.all_asked_for = true}, Ask::endgame));
}

TEST_CASE("the fetcher is asked after all others, and a blob that is not kept takes nothing that a source has once") {
    CHECK(AskOrder{}.kinds().back() == Ask::spare);
    CHECK(AskOrder{.all_asked_for = true}.kinds().back() == Ask::spare);
    CHECK_FALSE(tries({.passes_through = true}, Ask::offered));
    CHECK_FALSE(tries({.passes_through = true}, Ask::spare));
}

}  // namespace fastreg::transfer
