// Swarms of two to four, where one slow or mute node is a large part of all (docs/decisions/0056).
#include <doctest/doctest.h>

#include <algorithm>

#include "swarm_sim.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kFewBlobTime = 2048ms;

/// The last of `pullers` over the bound, the worst of three seeds. `odd` has the fault, and is not counted. Whole
/// copies are node 0 and those behind the pullers.
double last_of_few(std::size_t pullers, std::size_t copies, std::size_t odd, const std::function<void(Fault&)>& fault) {
    Duration last{};
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        SwarmSim sim({.nodes = pullers + copies - 1, .blob_time = kFewBlobTime, .seed = seed});
        for (std::size_t n = 1; n < pullers + copies; ++n) n <= pullers ? sim.add_reader(n) : sim.make_complete(n);
        fault(sim.fault(odd));
        sim.run(20s);
        for (std::size_t n = 1; n <= pullers; ++n) {
            REQUIRE(sim.outcome(n).completed);
            if (n == odd) continue;
            CHECK(sim.outcome(n).stall <= 500ms);
            last = std::max(last, sim.outcome(n).took);
        }
    }
    return seconds_of(last) / seconds_of(kFewBlobTime);
}

}  // namespace

TEST_CASE("of a few nodes one passes nothing on: the first copies go to the others") {
    // It got its share and more, and the source sent all that twice: 1.5 to 2.1 times the bound.
    for (std::size_t pullers = 2; pullers <= 4; ++pullers) {
        CAPTURE(pullers);
        CHECK(last_of_few(pullers, 1, 1, [](Fault& fault) { fault.uplink = 0.01; }) < 1.15);
        CHECK(last_of_few(pullers, 1, 1, [](Fault& fault) { fault.silent = true; }) < 1.15);
    }
}

TEST_CASE("of two whole copies one is at 1 %: what waits there is taken when the other offers it") {
    // The offers lapsed, and both nodes got none for a second each time: 3.3 times the bound.
    for (std::size_t pullers = 2; pullers <= 3; ++pullers) {
        CAPTURE(pullers);
        CHECK(last_of_few(pullers, 2, pullers + 1, [](Fault& fault) { fault.uplink = 0.01; }) < 1.1);
    }
}

TEST_CASE("a node at 1 % that is never silent is named as slow, and nobody else") {
    for (const std::size_t nodes : {2U, 4U, 16U}) {
        CAPTURE(nodes);
        SwarmSim sim({.nodes = nodes});
        sim.fault(1).uplink = 0.01;
        sim.run(20s);
        std::set<NodeId> named;
        for (std::size_t n = 0; n <= nodes; ++n) {
            for (const PeerTotals& peer : sim.core(n).peers(sim.now())) {
                if (peer.slow_until > sim.now()) named.insert(peer.node);
            }
        }
        CHECK(named == std::set{sim.id(1)});
    }
}

TEST_CASE("a quick node beside one with a slow downlink seems to keep its chunks, and still gets its offers") {
    CHECK(last_of_few(2, 1, 1, [](Fault& fault) { fault.downlink = 0.3; }) < 1.15);
}

}  // namespace fastreg::transfer
