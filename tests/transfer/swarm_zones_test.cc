// Nodes in zones with little between them: whom a download dials, and how often a blob crosses.
#include <doctest/doctest.h>

#include "core_rig.h"
#include "swarm_sim.h"
#include "transfer/swarm.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

struct Zoned {
    explicit Zoned(std::uint64_t seed) : context{node(255), "here", Options{}, store, Rng(seed)} {
        for (unsigned n = 1; n <= 80; ++n) context.zones[node(n)] = n % 2 == 0 ? "here" : "there";
    }
    [[nodiscard]] std::size_t near_of(const std::vector<NodeId>& nodes) const {
        return static_cast<std::size_t>(std::ranges::count_if(nodes, [&](const auto& id) { return context.near(id); }));
    }
    Store store;
    Context context;
    Swarm swarm;
};

/// The odd nodes are in another zone than the source.
SimOptions two_zones(std::size_t nodes, double link) {
    SimOptions options;
    options.nodes = nodes;
    options.zones = 2;
    options.zone_link = link;
    return options;
}

}  // namespace

TEST_CASE("half of the dialled are far, so that the zones stay one swarm") {
    Zoned rig(1);
    for (unsigned n = 1; n <= 80; ++n) rig.swarm.on_candidate(node(n), n == 41);
    const auto dialled = rig.swarm.dial(Instant{1'000'000'000}, rig.context);
    REQUIRE(dialled.size() == 10);
    CHECK(rig.near_of(dialled) == 5);
    CHECK(dialled.front() == node(41));  // the only whole copy
}

TEST_CASE("behind the gateways of a large zone a node dials one that is far") {
    // Half of its neighbours had chunks that it may not ask for, and it stood for 565 ms among the others.
    Zoned rig(1);
    for (unsigned n = 1; n <= 80; ++n) rig.swarm.on_candidate(node(n), false);
    CHECK(rig.near_of(rig.swarm.dial(Instant{1'000'000'000}, rig.context, true)) == 9);
}

TEST_CASE("nobody far is dialled where the own zone has the blob") {
    Zoned rig(1);
    for (unsigned n = 1; n <= 80; ++n) rig.swarm.on_candidate(node(n), true);
    CHECK(rig.near_of(rig.swarm.dial(Instant{1'000'000'000}, rig.context)) == 10);
}

TEST_CASE("a far node is dialled when no near one has the blob") {
    Zoned rig(1);
    for (unsigned n = 1; n <= 9; n += 2) rig.swarm.on_candidate(node(n), true);
    CHECK(rig.swarm.dial(Instant{1'000'000'000}, rig.context).size() == 5);
}

TEST_CASE("a whole copy that is near comes before the parts of everybody else") {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        Zoned rig(seed);
        for (unsigned n = 1; n <= 80; ++n) rig.swarm.on_candidate(node(n), n == 40);
        CHECK(rig.swarm.dial(Instant{1'000'000'000}, rig.context).front() == node(40));
    }
}

TEST_CASE("the source's zone does not wait for a thin link, and the other one not for slow nodes in that zone") {
    // Half of the first copies went across, and had to come back.
    SimOptions options = two_zones(15, 0.5);
    options.chunks = 128;
    SwarmSim sim(options);
    const auto last_of_zone = [&](std::size_t zone) {
        Duration last{};
        for (std::size_t n = 2 - zone; n <= options.nodes; n += 2) {
            REQUIRE(sim.outcome(n).completed);
            last = std::max(last, sim.outcome(n).took);
        }
        return seconds_of(last) / seconds_of(sim.bound());
    };
    SUBCASE("all links are equal") {
        sim.run(60s);
        CHECK(last_of_zone(0) < 1.25);
        CHECK(sim.came_back() < 0.1);
    }
    SUBCASE("the nodes beside the source take a tenth") {
        for (std::size_t n = 2; n <= options.nodes; n += 2) sim.fault(n).downlink = 0.1;
        sim.run(60s);
        CHECK(last_of_zone(1) < 7);  // 9.7 when they alone had offers
    }
}

TEST_CASE("a blob crosses a thin link between two zones about once" * doctest::test_suite("long")) {
    // It crossed 4.5 times, and both zones took that much longer than the link allows.
    SwarmSim sim(two_zones(47, 0.5));
    SUBCASE("from one source") {}
    SUBCASE("from a zone where all have it") {
        for (std::size_t n = 2; n <= 47; n += 2) sim.make_complete(n);
    }
    for (std::size_t n = 1; n <= 47; ++n) sim.add_reader(n);
    sim.run(60s);
    MESSAGE("crossed " << sim.crossed() << " times, the last node at " << sim.ratios().max << " of its link's time");
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.crossed() < 1.35);
    CHECK(sim.ratios().max < 2 * 1.4);
}

TEST_CASE("a queue between the zones that is longer than a peer may be silent does not grow by itself") {
    // For each request that seemed silent another one was sent: 81 nodes were not done after five times the bound.
    SimOptions options = two_zones(47, 0.5);
    options.chunks = 128;
    options.blob_time = 8s;
    SwarmSim sim(options);
    sim.run(40s);
    MESSAGE("crossed " << sim.crossed() << " times, the last node at " << sim.ratios().max << " of its link's time");
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.crossed() < 1.5);
}

TEST_CASE("a node fetches the share of another of its zone that does not pass it on") {
    SwarmSim sim(two_zones(3, 4));
    sim.make_complete(2);
    SUBCASE("it has a hundredth of the uplink") { sim.fault(3).uplink = 0.01; }
    SUBCASE("it dies") { sim.fault(3).dies = sim.now() + 300ms; }
    SUBCASE("it takes requests and sends nothing") { sim.fault(3).silent = true; }
    SUBCASE("it sends a byte now and then") { sim.fault(3).trickles = true; }
    sim.run(60s);
    REQUIRE(sim.outcome(1).completed);
    MESSAGE("took " << seconds_of(sim.outcome(1).took) << " s");
    CHECK(sim.outcome(1).took < sim.bound() + 2s);  // two looks, and its requests there are stuck
}

TEST_CASE("a reader of a blob's end does not wait until the others of its zone get there") {
    SwarmSim sim(two_zones(15, 4));
    for (std::size_t n = 2; n <= 15; n += 2) sim.make_complete(n);
    const ChunkIndex first = sim.chunks() - 8;
    sim.add_reader(1, std::uint64_t{first} * kChunkSizeMin);
    sim.run(sim.bound() / 5);
    CHECK(sim.have(1).first_missing(first) == sim.chunks());
}

TEST_CASE("a blob crosses once to a zone of more nodes than a download hears of" * doctest::test_suite("long")) {
    // It crossed once for every hundred, and more as the link filled: 10,000 nodes came to a standstill.
    SimOptions options = two_zones(399, 0.5);
    options.chunks = 32;
    options.blob_time = 800ms;
    SwarmSim sim(options);
    sim.run(60s);
    MESSAGE("crossed " << sim.crossed() << " times, the last node at " << sim.ratios().max << " of its link's time");
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.crossed() < 1.5);
}

TEST_CASE("a few nodes of large zones pull, and wait for none of the others") {
    for (const std::size_t nodes : {1U, 3U, 11U, 39U}) {
        SimOptions options = two_zones(nodes, 4);
        options.idle_members = 400;
        options.chunks = 128;
        SwarmSim sim(options);
        sim.run(60s);
        MESSAGE(nodes << " nodes: crossed " << sim.crossed() << " times, the last at " << sim.ratios().max);
        CHECK(sim.ratios().unfinished == 0);
        CHECK(sim.crossed() < 1.5);
        CHECK(sim.ratios().max < 1.5);
    }
}

TEST_CASE("others fetch what the gateways of a large zone do not bring" * doctest::test_suite("long")) {
    SimOptions options = two_zones(79, 4);
    options.idle_members = 400;
    options.chunks = 64;
    SwarmSim sim(options);
    std::size_t stopping = 0;  // of the 16, which are the first odd nodes
    Duration within{};
    SUBCASE("four of them stop") { stopping = 4, within = 2s; }
    SUBCASE("all stop") { stopping = 16, within = 4s; }
    for (std::size_t n = 33; n <= 79; ++n) sim.fault(n).late = 5ms;
    for (std::size_t n = 1; n < 2 * stopping; n += 2) sim.fault(n).stops = sim.now() + 300ms;
    sim.run(60s);
    MESSAGE("crossed " << sim.crossed() << " times, the last node at " << sim.ratios().max << " of its link's time");
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.ratios().max * seconds_of(sim.bound()) < seconds_of(sim.bound() + within));
    CHECK(sim.crossed() < 2);
}

namespace {

/// Node 1 has the blob, in another zone. Of this one, so many were there before this node.
void start_in_large_zone(CoreRig& rig, unsigned ahead) {
    for (unsigned n = 1; n <= 120; ++n) {
        Member member;
        member.id = node(n);
        member.zone = n == 1 ? "there" : "z";
        rig.core.on_member(rig.now, member, rig.out);
    }
    rig.start();
    std::vector<Holder> holders{{node(1), true}};
    for (unsigned n = 0; n < ahead; ++n) holders.push_back({node(2 + n), false});
    rig.core.on_holders(rig.now, rig.digest, {}, holders, rig.out);
    for (unsigned n = 2; n <= 30; ++n) rig.core.on_holder(rig.now, rig.digest, {node(n), false}, rig.out);
}

}  // namespace

TEST_CASE("a gateway that has stood for the time of a crossing asks for one chunk of another's share") {
    // A whole zone stood for 800 ms, until the share of a dead gateway counted as late.
    CoreRig rig(64);
    start_in_large_zone(rig, 0);
    rig.map(1, rig.grid.blob_size());
    Duration patience{};
    SUBCASE("50 ms at a quick link") {
        patience = 50ms;
        rig.wait(50ms);
        rig.finish();
    }
    SUBCASE("longer at a slow one") {
        patience = 100ms;
        for (std::size_t i = 0; i < rig.all<FetchChunk>().size(); ++i) {
            rig.now = rig.now + patience;
            rig.arrive(rig.all<FetchChunk>()[i]);
        }
    }
    REQUIRE(rig.all<Have>().size() < 16);
    rig.out.clear();
    rig.wait(patience - 1ms);
    CHECK(rig.all<FetchChunk>().empty());
    rig.wait(20ms);
    CHECK(rig.all<FetchChunk>().size() == 1);
}

TEST_CASE("of a large zone only the gateways take offers from another") {
    for (const unsigned ahead : {0U, 29U}) {
        CoreRig rig(64);
        start_in_large_zone(rig, ahead);
        rig.map(1, rig.grid.blob_size(), {}, true);
        CHECK(rig.sent<wire::Done>().size() == (ahead == 0 ? 0 : 1));
    }
}

TEST_CASE("behind a link on which requests queue for seconds all nodes finish" * doctest::test_suite("long")) {
    // Their links were dropped for silence and made anew: the blob had crossed 19 times, and none of them had it.
    SimOptions options = two_zones(161, 0.5);
    options.chunks = 64;
    options.blob_time = 64 * 62ms;
    SwarmSim sim(options);
    sim.run(60s);
    CHECK(sim.ratios().unfinished == 0);
}
