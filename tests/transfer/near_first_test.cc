// What the own zone has does not cross again, unless those that have it there are slow or silent.
#include "transfer/near_first.h"

#include <doctest/doctest.h>

#include "core_rig.h"
#include "swarm_sim.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

/// All even nodes have the blob; the odd ones are in another zone. Links of 20 Mbit/s.
struct BesideFullZone : SwarmSim {
    explicit BesideFullZone(std::size_t nodes, std::uint64_t limit = 0) : SwarmSim(options_for(nodes, limit)) {
        for (std::size_t n = 2; n <= nodes; n += 2) make_complete(n);
    }
    static SimOptions options_for(std::size_t nodes, std::uint64_t limit) {
        SimOptions options;
        options.nodes = nodes;
        options.blob_time = 13s;
        options.download_limit = limit;
        options.zones = 2;
        options.zone_link = 4;
        return options;
    }
};

}  // namespace

TEST_CASE("another zone is probed ever more seldom, and asked when the own takes four times as long") {
    const Instant began{1'000'000'000};
    NearFirst rule;
    rule.on_near_wanted(began);
    CHECK(rule.far_from() == began + 50ms);
    rule.on_far_asked(began + 200ms);
    CHECK(rule.far_from() == began + 600ms);  // should neither answer
    rule.on_far_chunk(10ms);
    rule.on_near_chunk(began + 300ms, 40ms, false);
    CHECK(rule.far_from() == began + 1s);
    rule.on_near_wanted(began + 400ms);
    CHECK(rule.far_from() == began + 440ms);
    rule.on_near_chunk(began + 450ms, 50ms, false);
    CHECK(rule.far_from() == began);
}

TEST_CASE("a node takes a blob from the one copy in its zone, and not from three in another") {
    // Three quarters of it crossed.
    BesideFullZone sim(4);
    sim.make_complete(3);
    sim.add_reader(1);
    SUBCASE("to keep it") {}
    SUBCASE("with a full disk") { sim.fault(1).disk_full = sim.now() + 200ms; }
    sim.run(60s);
    REQUIRE(sim.outcome(1).completed);
    CHECK(sim.crossed() < 0.03);
    CHECK(sim.outcome(1).took < sim.bound() * 1.05);
}

TEST_CASE("a node of another zone does not pass for near") {
    CoreRig rig(256);
    const auto is = [&](MemberState state) {
        rig.core.on_member(rig.now, {.id = node(1), .state = state, .zone = "other"}, rig.out);
    };
    rig.start();
    rig.source(2);
    SUBCASE("after it was taken for dead") {
        is(MemberState::alive);
        is(MemberState::dead);
        rig.source(1);
    }
    SUBCASE("when it was a neighbour before membership knew of it") {
        rig.source(1);
        is(MemberState::alive);
    }
    for (std::size_t next = 0; next < 200; ++next) {
        rig.wait(1ms);
        rig.arrive(rig.all<FetchChunk>().at(next));
    }
    CHECK(std::ranges::count(rig.all<FetchChunk>(), node(1), &FetchChunk::from) < 20);
}

TEST_CASE("after one pause of the copy in the own zone the rest of the blob does not come from another") {
    // It was the dearest source from then on, and so was never asked, and timed, again.
    const auto limit = std::make_shared<Pacer>();
    limit->set_rate(16 << 20);  // so that one source is enough
    CoreRig rig(256, {.receiving = limit});
    rig.core.on_member(rig.now, {.id = node(2), .zone = "other"}, rig.out);
    rig.start();
    for (const unsigned n : {1U, 2U}) rig.source(n);
    const Instant pause = rig.now + 200ms;
    std::vector<FetchChunk> open;
    std::size_t crossed = 0;
    while (rig.core.downloading(rig.digest)) {
        rig.wait(1ms);
        open.append_range(rig.all<FetchChunk>());
        rig.out.clear();
        const bool paused = rig.now >= pause && rig.now < pause + 100ms;
        std::erase_if(open, [&](const FetchChunk& fetch) {
            if (paused && fetch.from == node(1)) return false;
            if (fetch.from != node(1)) ++crossed;
            rig.arrive(fetch);
            return true;
        });
    }
    CHECK(crossed < 64);
}

TEST_CASE("the copy in the own zone holds up nobody") {
    BesideFullZone sim(4);
    sim.make_complete(3);
    SUBCASE("at a hundredth of the speed") { sim.fault(3).uplink = 0.01; }
    SUBCASE("silent") { sim.fault(3).silent = true; }
    SUBCASE("with a byte now and then") { sim.fault(3).trickles = true; }
    SUBCASE("without the last chunk") { sim.fault(3).withholds_last = true; }
    SUBCASE("stopped before") { sim.fault(3).stops = sim.now(); }
    SUBCASE("stopped half way") { sim.fault(3).stops = sim.now() + 6s; }
    sim.run(60s);
    REQUIRE(sim.outcome(1).completed);
    CHECK(sim.outcome(1).stall < 500ms);
    CHECK(sim.outcome(1).took < sim.bound() * 1.05);
}

TEST_CASE("a near copy at a seventh of the speed does not set the pace") {
    BesideFullZone sim(4);
    sim.make_complete(3);
    sim.fault(3).uplink = 0.15;
    sim.run(100s);
    REQUIRE(sim.outcome(1).completed);
    CHECK(sim.outcome(1).took < sim.bound() * 1.25);
}

TEST_CASE("a zone does not stand still for the share of one of its nodes") {
    // It stood for up to 4 s.
    BesideFullZone sim(15);
    for (std::size_t n = 1; n <= 15; n += 2) sim.add_reader(n);
    SUBCASE("they come one after the other") {
        for (std::size_t n = 1; n <= 15; n += 2) sim.fault(n).late = 2s * (n - 1);
    }
    SUBCASE("one stops") { sim.fault(3).stops = sim.now() + 4s; }
    SUBCASE("one is slow") { sim.fault(3).uplink = 0.01; }
    sim.run(100s);
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.crossed() < 1.3);
    for (std::size_t n = 1; n <= 15; n += 2) CHECK(sim.outcome(n).stall < 500ms);
}

TEST_CASE("nodes that their own limit holds back do not each fetch the blob from the other zone") {
    // Alone seemed quicker to all of them: it crossed seven times.
    BesideFullZone sim(15, 400'000);
    sim.run(100s);
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.crossed() < 1.2);
}
