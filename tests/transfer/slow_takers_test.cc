// Nodes with slower links beside quick ones: first copies go to the quick, which then do not wait for the others.
#include "transfer/slow_takers.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "swarm_sim.h"

namespace fastreg::transfer {
namespace {

/// Sixteen readers, of which the first `slow` have links of `speed` times the line rate.
struct MixedSwarm {
    MixedSwarm(std::size_t slow_count, double slow_speed, double registry = 0)
        : sim({.window_turns = true, .socket_buffer = 32 << 10, .registry = registry}),
          slow(slow_count),
          speed(slow_speed) {
        for (std::size_t n = 1; n <= 16; ++n) sim.add_reader(n);
        for (std::size_t n = 1; n <= slow; ++n) sim.fault(n).uplink = sim.fault(n).downlink = speed;
    }

    /// Each kind over what its own link allows.
    void run() {
        sim.run(60s);
        for (std::size_t n = 1; n <= 16; ++n) {
            if (sim.fault(n).dies) continue;
            REQUIRE(sim.outcome(n).completed);
            CHECK(sim.outcome(n).stall <= 500ms);
            double& last = n <= slow ? last_slow : last_quick;
            last = std::max(last, seconds_of(sim.outcome(n).took) / seconds_of(sim.bound()) * sim.fault(n).downlink);
        }
    }

    SwarmSim sim;
    std::size_t slow;
    double speed;
    double last_quick = 0;
    double last_slow = 0;
};

}  // namespace

TEST_CASE("a taker is slow at over twice the time of the second quickest") {
    const SlowTakers takers({30ms, 0ms, 90ms, 10ms});
    CHECK_FALSE(takers.is_slow(60ms));
    CHECK(takers.is_slow(61ms));
    CHECK_FALSE(takers.is_slow({}));  // not timed yet
}

TEST_CASE("one taker makes no other slow, however quick it says that it was; nor do less than a fifth of them") {
    CHECK_FALSE(SlowTakers({1us, 0ms}).is_slow(1h));
    std::vector<Duration> took(50, 100ms);
    std::fill_n(took.begin(), 9, 1us);
    CHECK_FALSE(SlowTakers(took).is_slow(100ms));
    took[9] = 40ms;
    CHECK(SlowTakers(took).is_slow(100ms));
}

TEST_CASE("half of the nodes have slower links: the others are about as quick as among themselves") {
    // They took 1.3, 2.0 and 4.4 times the bound, since the source's offers waited at the slow ones.
    for (const double speed : {0.5, 0.25, 0.1}) {
        CAPTURE(speed);
        MixedSwarm swarm(8, speed);
        swarm.run();
        CHECK(swarm.last_quick < (speed == 0.5 ? 1.2 : 1.3));
        CHECK(swarm.last_slow < 1.05);
    }
}

TEST_CASE("the same behind a quick node that fetches from a registry, with three quarters slow") {
    MixedSwarm swarm(12, 0.25, 1);
    swarm.run();
    CHECK(swarm.last_quick < 1.45);
    CHECK(swarm.last_slow < 1.05);
}

TEST_CASE("the slow nodes lose little when the only quick ones pass nothing on, or die") {
    MixedSwarm swarm(12, 0.25);
    const auto befalls = [&](std::size_t count, const auto& fault) {
        for (std::size_t n = 16; n > 16 - count; --n) fault(swarm.sim.fault(n));
    };
    const auto dies = [&](Fault& fault) { fault.dies = swarm.sim.now() + 1s; };
    SUBCASE("all four are mute") { befalls(4, [](Fault& fault) { fault.silent = true; }); }
    SUBCASE("they die") { befalls(4, dies); }
    SUBCASE("all but one do") { befalls(3, dies); }
    swarm.run();
    CHECK(swarm.last_slow < 1.2);  // with a quarter mute it is 1.14 without the rule, too
}

}  // namespace fastreg::transfer
