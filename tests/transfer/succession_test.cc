// The node that takes over a fetch: when it begins.
#include "transfer/succession.h"

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

/// It has had `here` of 16 chunks, the last of them just now, and a neighbour has those of `there`.
struct Successor : CoreRig {
    Successor(std::initializer_list<ChunkIndex> here, std::initializer_list<ChunkIndex> there) {
        start();
        source(1, chunks(here));
        now = now + 100ms;
        finish();
        source(2, chunks(there));
    }
    [[nodiscard]] ChunkMap chunks(std::initializer_list<ChunkIndex> some) const {
        ChunkMap map(grid.count());
        for (const ChunkIndex chunk : some) map.set(chunk);
        return map;
    }
    [[nodiscard]] bool waits() const { return core.successor_waits(now, digest); }
};

}  // namespace

TEST_CASE("a successor waits while chunks come, and the registry would send several in vain") {
    CHECK(Succession{.in_vain = 3, .without_chunk = 40ms, .chunk_takes = 150ms}.waits());
    CHECK_FALSE(Succession{.in_vain = 2, .without_chunk = 40ms, .chunk_takes = 150ms}.waits());
    CHECK_FALSE(Succession{.in_vain = 3, .without_chunk = 150ms, .chunk_takes = 150ms}.waits());
}

TEST_CASE("what the registry would send in vain begins at the first missing chunk, and ends at one that nobody has") {
    CHECK(Successor({0, 1}, {2, 3, 4}).waits());
    CHECK(Successor({0, 2, 3}, {1}).waits());  // only one is missing, but the registry sends in order
    CHECK_FALSE(Successor({0, 1}, {2, 3, 5, 6}).waits());
    CHECK_FALSE(Successor({0, 1}, {3, 4, 5, 6}).waits());
}

TEST_CASE("a successor does not wait for a neighbour that only says that it has them") {
    Successor rig({0, 1}, {2, 3, 4, 5});
    REQUIRE(rig.waits());
    rig.wait(300ms);
    CHECK_FALSE(rig.waits());
}
