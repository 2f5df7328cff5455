// Who of a zone fetches which chunk from the other zones.
#include "transfer/zone_share.h"

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

constexpr ChunkIndex kChunks = 1000;

/// How many of 20 nodes take each chunk for theirs, when each knows the next `known` others.
std::vector<int> fetchers_of_chunks(unsigned known, int widened) {
    std::vector<int> fetchers(kChunks);
    for (unsigned self = 0; self < 20; ++self) {
        std::vector<NodeId> others;
        for (unsigned i = 1; i <= known; ++i) others.push_back(node(1 + (self + i) % 20));
        ZoneShare share;
        for (int i = 0; i < widened; ++i) share.widen();
        share.divide(Digest{}, kChunks, node(1 + self), others);
        for (ChunkIndex chunk = 0; chunk < kChunks; ++chunk) fetchers[chunk] += share.has(chunk) ? 1 : 0;
    }
    return fetchers;
}

}  // namespace

TEST_CASE("nodes that all know each other have one fetcher for each chunk, and two when they have widened") {
    CHECK(fetchers_of_chunks(19, 0) == std::vector(kChunks, 1));
    CHECK(fetchers_of_chunks(19, 1) == std::vector(kChunks, 2));
    CHECK(fetchers_of_chunks(19, 100) == std::vector(kChunks, 20));
}

TEST_CASE("nodes that know only some of each other leave no chunk out") {
    CHECK(std::ranges::min(fetchers_of_chunks(5, 0)) >= 1);
}

TEST_CASE("a node that is alone in its zone fetches everything") {
    CHECK(fetchers_of_chunks(0, 0) == std::vector(kChunks, 20));
    CHECK(ZoneShare().has(7));
}

TEST_CASE("each chunk is in one lane, and in twice as many each time that it is late") {
    std::vector<int> fetchers(kChunks);
    for (std::size_t lane = 0; lane < 16; ++lane) {
        ZoneShare share;
        share.divide(Digest{}, kChunks, lane, 16);
        share.on_late(7);
        share.on_late(9);
        share.on_late(9);
        for (int i = 0; i < 300; ++i) share.on_late(11);
        share.divide(Digest{}, kChunks, lane, 16);
        for (ChunkIndex chunk = 0; chunk < kChunks; ++chunk) fetchers[chunk] += share.has(chunk) ? 1 : 0;
    }
    std::vector expected(kChunks, 1);
    expected[7] = 2;
    expected[9] = 4;
    expected[11] = 16;
    CHECK(fetchers == expected);
}

TEST_CASE("a node without a lane fetches nothing") {
    ZoneShare share;
    share.divide(Digest{}, kChunks, std::nullopt, 16);
    for (ChunkIndex chunk = 0; chunk < kChunks; ++chunk) REQUIRE_FALSE(share.has(chunk));
}
