// Which requests are called urgent.
#include "transfer/urgency.h"

#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("in a crowd a reader's first chunk is not urgent; after a second it is, or a newcomer could starve") {
    Urgency first{.awaited = true, .chunks = 8, .downloaders = 3};
    CHECK_FALSE(first.is_urgent());
    SUBCASE("after a second") { first.age = 1s; }
    SUBCASE("no crowd") { first.downloaders = 2; }
    SUBCASE("a small blob") { first.chunks = 7; }
    SUBCASE("its second chunk") { first.tau = 1ms; }
    SUBCASE("of a source that offers") { first.source_offers = true; }
    CHECK(first.is_urgent());
}

TEST_CASE("on a slow link all is urgent for a node that stands, but not at a source that offers") {
    Urgency standing{.tau = 400ms, .stood = 50ms};
    CHECK(standing.is_urgent());
    SUBCASE("bytes come") { standing.stood = 49ms; }
    SUBCASE("a fast link that is held to a rate") { standing.tau = 1ms; }
    SUBCASE("each second copy would cost all nodes") { standing.source_offers = true; }
    CHECK_FALSE(standing.is_urgent());
}

TEST_CASE("a node does not stand while a chunk is half way: of that it hears only ten times a second") {
    CoreRig rig(64);
    rig.start();
    for (const unsigned n : {1U, 2U, 3U}) rig.source(n, ChunkMap(64));
    const auto asks_for = [&](unsigned n, ChunkIndex chunk) {
        rig.core.on_message(rig.now, node(n), wire::Have{rig.digest, {chunk}}, rig.out);
        REQUIRE(rig.all<FetchChunk>().back().chunk == chunk);
        return rig.all<FetchChunk>().back();
    };
    const FetchChunk first = asks_for(1, 0);
    rig.wait(100ms);
    rig.arrive(first);
    rig.wait(60ms);
    const FetchChunk second = asks_for(2, 1);
    CHECK(second.urgent);
    rig.core.on_bytes(rig.now, second.from, second.request, 20'000);
    rig.wait(60ms);
    CHECK_FALSE(asks_for(3, 2).urgent);
}

}  // namespace fastreg::transfer
