// Who gets the place of another neighbour, and whose.
#include "core_rig.h"
#include "swarm_sim.h"

namespace fastreg::transfer {
namespace {

/// The nodes 1 to 10 have all places of this one.
struct Crowded : CoreRig {
    Crowded() {
        start();
        for (unsigned n = 1; n <= 10; ++n) REQUIRE_FALSE(turned_away_for(n));
    }
    /// Who is told Busy when that node dials.
    std::optional<NodeId> turned_away_for(unsigned n, bool newcomer = true) {
        out.clear();
        core.on_message(now, node(n), wire::Interest{digest, grid.blob_size(), 1, 0, newcomer}, out);
        const auto busy = sent<wire::Busy>();
        REQUIRE(busy.size() <= 1);
        return busy.empty() ? std::nullopt : std::optional(busy[0].first);
    }
};

/// The directory has named so many downloaders.
struct Joining : CoreRig {
    explicit Joining(unsigned others) {
        start();
        std::vector<Holder> holders;
        for (unsigned n = 1; n <= others; ++n) holders.push_back({node(n), false});
        core.on_holders(now, digest, {}, holders, out);
    }
    [[nodiscard]] auto as_newcomer() const {
        return std::ranges::count_if(sent<wire::Interest>(), [](const auto& one) { return one.second.newcomer; });
    }
};

}  // namespace

TEST_CASE_FIXTURE(Crowded, "a newcomer gets the place of a neighbour, which is sent to it; any other gets none") {
    CHECK(turned_away_for(11, false) == node(11));
    CHECK(turned_away_for(12).value() <= node(10));
    CHECK(sent<wire::Busy>().at(0).second.try_instead == std::vector{node(12)});
    CHECK(sent<wire::Map>().at(0).first == node(12));
}

TEST_CASE_FIXTURE(Crowded, "no node pushes out one neighbour after the other by coming again") {
    REQUIRE(turned_away_for(11) != node(11));
    CHECK_FALSE(turned_away_for(11));
    core.on_message(now, node(11), wire::Done{digest}, out);
    REQUIRE_FALSE(turned_away_for(12, false));
    CHECK(turned_away_for(11) == node(11));
}

TEST_CASE_FIXTURE(Crowded, "a neighbour that is sending a chunk, or has them all, keeps its place") {
    core.on_message(now, node(1), wire::Have{digest, {0, 1, 2, 3}}, out);
    for (unsigned n = 2; n <= 10; ++n) map(n, grid.blob_size());
    CHECK(turned_away_for(11) == node(11));
}

TEST_CASE_FIXTURE(Crowded, "half of the places stay with nodes that have given a chunk, however many newcomers lie") {
    for (unsigned n = 1; n <= 10; ++n) core.on_message(now, node(n), wire::Have{digest, {n}}, out);
    finish();
    int displaced = 0;
    for (unsigned n = 11; n <= 150; ++n) displaced += turned_away_for(n).value() <= node(10) ? 1 : 0;
    CHECK(displaced == 5);
}

TEST_CASE_FIXTURE(Crowded, "a neighbour that may go by another chain keeps its place") {
    core.on_message(now, node(1), wire::Have{digest, {3}}, out);
    arrive(FetchChunk(all<FetchChunk>().at(0)), ChunkOutcome::bad_link);
    for (unsigned n = 11; n <= 150; ++n) REQUIRE(turned_away_for(n) != node(1));
}

TEST_CASE_FIXTURE(Crowded, "the node that fetches from a registry keeps its neighbours: everybody dials it") {
    core.on_first_hand(now, digest, 0, Bytes(32), out);
    CHECK(turned_away_for(11) == node(11));
}

TEST_CASE("a node is a newcomer in its first ten dials, and only to a large swarm") {
    CHECK(Joining(32).as_newcomer() == 0);
    Joining rig(50);
    for (const auto& dialled : rig.sent<wire::Interest>()) {
        rig.core.on_message(rig.now, dialled.first, wire::Busy{0, rig.digest}, rig.out);
    }
    CHECK(rig.sent<wire::Interest>().size() == 20);
    CHECK(rig.as_newcomer() == 10);
}

TEST_CASE("who loses its place dials the newcomer, and displaces nobody there") {
    Joining rig(50);
    const auto first = std::to_integer<unsigned>(rig.sent<wire::Interest>().at(0).first.bytes[0]);
    rig.map(first, rig.grid.blob_size(), ChunkMap(16));
    rig.out.clear();
    rig.core.on_message(rig.now, node(first), wire::Busy{0, rig.digest, {node(99)}}, rig.out);
    REQUIRE(rig.sent<wire::Interest>().size() == 1);
    CHECK(rig.sent<wire::Interest>()[0].first == node(99));
    CHECK(rig.as_newcomer() == 0);
}

TEST_CASE("nodes that come one after the other are as fast as those that come at once" * doctest::test_suite("long")) {
    // Each found places only at those just before it, and every chunk went down the whole line.
    const auto median_node = [](Duration spread) {
        SwarmSim sim({.nodes = 300, .chunks = 16, .blob_time = 16 * 26ms, .start_spread = spread});
        sim.run(sim.bound() * 10);
        REQUIRE(sim.ratios().unfinished == 0);
        return sim.ratios().p50;
    };
    CHECK(median_node(200ms) < median_node(1ms) * 1.05);
}

}  // namespace fastreg::transfer
