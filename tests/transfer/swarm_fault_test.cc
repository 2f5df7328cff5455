// Swarms with liars, dawdlers and the dying: the others finish, and only the guilty are named.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "swarm_sim.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

SimOptions small(std::size_t nodes, ChunkIndex chunks = 128, std::uint64_t seed = 7) {
    SimOptions options;
    options.nodes = nodes;
    options.chunks = chunks;
    options.seed = seed;
    return options;
}

/// 24 MiB over links of 20 Mbit/s.
SimOptions on_slow_links(std::size_t nodes, Duration rtt, std::uint64_t seed) {
    SimOptions options = small(nodes, 192, seed);
    options.blob_time = 192 * 53ms;
    options.rtt = rtt;
    options.socket_buffer = kChunkSizeMin;
    return options;
}

/// As the rig's links, whose queues make the round trip.
SimOptions behind_queues(std::size_t nodes, ChunkIndex chunks, int mbit, std::uint64_t seed) {
    SimOptions options = small(nodes, chunks, seed);
    options.blob_time = Duration(chunks * kChunkSizeMin * 8 * 1000) / mbit;
    options.rtt = 500ms / mbit;
    options.socket_buffer = kChunkSizeMin / 4;
    options.messages_have_size = options.window_turns = true;
    return options;
}

SwarmSim::Ratios report(const SwarmSim& sim, const char* what) {
    const auto r = sim.ratios();
    MESSAGE(std::string(what) << ": p50 " << r.p50 << " p99 " << r.p99 << " max " << r.max
                 << " unfinished " << r.unfinished << " duplicates " << 100 * r.duplicates << " %");
    return r;
}

bool named(const std::vector<NodeId>& nodes, const NodeId& id) {
    return std::ranges::find(nodes, id) != nodes.end();
}

}  // namespace

TEST_CASE("a node that serves rubbish is named, avoided, and nobody else is blamed") {
    // A failing disk or a hostile member must cost a few chunks, not the download, and not the honest.
    SwarmSim sim(small(12));
    sim.make_complete(3);
    sim.fault(3).bad_chunks = true;
    sim.run(20s);
    const auto r = report(sim, "one liar of 12");
    CHECK(r.unfinished == 0);
    CHECK(r.max <= 1.6);
    std::size_t named_liar = 0;
    for (std::size_t n = 1; n <= 12; ++n) {
        if (n == 3) continue;
        for (const NodeId& blamed : sim.outcome(n).blamed) CHECK(blamed == sim.id(3));
        named_liar += named(sim.outcome(n).blamed, sim.id(3)) ? 1 : 0;
    }
    CHECK(named_liar > 0);
}

TEST_CASE("a forged chain is found out within a few chunks, and none of those is named that passed them on") {
    // About half of the nodes take their chain from the forger. Before decision 29 they turned the others, honest nodes
    // named each other by the hundred, and some swarms never finished.
    for (const ChunkIndex joins : {255U, 100U, 3U}) {
        std::size_t deceived = 0;
        for (std::uint64_t seed = 1; seed <= 4; ++seed) {
            CAPTURE(joins);
            CAPTURE(seed);
            SwarmSim sim(small(17, 256, seed));
            sim.make_complete(1);
            sim.fault(1).forged_chain = true;
            sim.fault(1).forged_to = joins;
            for (std::size_t n = 2; n <= 17; ++n) sim.add_reader(n);
            sim.run(60s);
            const auto r = report(sim, "forged chain");
            CHECK(r.unfinished == 0);
            CHECK(r.max <= 1.4);
            std::size_t named_forger = 0;
            for (std::size_t n = 2; n <= 17; ++n) {
                deceived += sim.outcome(n).deceived;
                CHECK(sim.outcome(n).deceived <= 16);
                CHECK(sim.outcome(n).stall <= 500ms);
                for (const NodeId& blamed : sim.outcome(n).blamed) CHECK(blamed == sim.id(1));
                named_forger += named(sim.outcome(n).blamed, sim.id(1)) ? 1 : 0;
            }
            CHECK(named_forger > 0);
        }
        CHECK(deceived > 0);
    }
}

TEST_CASE("the source offers a chunk that it has sent for a trial") {
    // A trial is not kept. Readers waited for that chunk until the source had given all others, up to 1.9 of the bound.
    for (const std::uint64_t seed : {1U, 37U, 42U, 57U}) {
        CAPTURE(seed);
        SwarmSim sim(small(17, 256, seed));
        sim.make_complete(1);
        sim.fault(1).forged_chain = true;
        sim.fault(1).forged_to = 3;
        for (std::size_t n = 2; n <= 17; ++n) sim.add_reader(n);
        sim.run(60s);
        CHECK(report(sim, "forged up to chunk 3").max <= 1.2);
    }
}

TEST_CASE("the source offers the chunks that deceived nodes said they had" * doctest::test_suite("long")) {
    // It took them for given. Each then came only when the readers had waited for it, and all asked the source.
    SwarmSim sim(small(100, 256));
    for (const std::size_t n : {11U, 61U}) {
        sim.make_complete(n);
        sim.fault(n).forged_chain = true;
    }
    for (std::size_t n = 1; n <= 100; ++n) sim.add_reader(n);
    sim.run(60s);
    const auto r = report(sim, "two forgers of 100");
    CHECK(r.unfinished == 0);
    CHECK(r.max <= 1.5);
}

TEST_CASE("a node that stops answering costs its neighbours less than a second") {
    // A stopped process keeps its sockets open; nothing but silence tells.
    SwarmSim sim(small(12));
    sim.make_complete(4);
    sim.fault(4).silent = true;
    sim.run(20s);
    const auto r = report(sim, "one silent source of two");
    CHECK(r.unfinished == 0);
    CHECK(r.max <= 1.1 + 0.8 / seconds_of(sim.bound()));
}

TEST_CASE("who takes requests and sends nothing, or next to nothing, is named as silent, and nobody else") {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
        CAPTURE(seed);
        SwarmSim sim(small(12, 256, seed));
        sim.fault(4).silent = true;
        sim.fault(7).trickles = true;
        sim.run(20s);
        sim.go_on(3s);
        std::set<NodeId> silent;
        for (std::size_t n = 1; n <= 12; ++n) {
            if (n == 4 || n == 7) continue;  // others drop their links to these two, whose requests are lost then
            for (const PeerTotals& peer : sim.core(n).peers(sim.now())) {
                if (peer.silent_until > sim.now()) silent.insert(peer.node);
            }
        }
        CHECK(silent == std::set{sim.id(4), sim.id(7)});
    }
}

TEST_CASE("who withholds a last chunk that others give is named as silent, and nobody else") {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
        CAPTURE(seed);
        SwarmSim sim(small(12, 128, seed));
        sim.make_complete(4);  // so that it is asked
        sim.fault(4).withholds_last = true;
        for (std::size_t n = 5; n <= 12; ++n) sim.add_reader(n, sim.blob_size() - 1);
        sim.run(20s);
        CHECK(sim.ratios().unfinished == 0);
        sim.go_on(3s);
        CHECK(sim.called_silent() == std::set{sim.id(4)});
    }
}

TEST_CASE("who withholds a chunk early in a long fan-out is still named at its end" * doctest::test_suite("long")) {
    // No other copy came in 2 s, so its link was dropped; and the first byte on the next link took its name back.
    std::size_t lied = 0;
    for (std::uint64_t seed = 11; seed <= 20; ++seed) {
        CAPTURE(seed);
        SimOptions options = small(16, 512, seed);
        options.blob_time = 512 * 27ms;
        SwarmSim sim(options);
        sim.make_complete(4);
        sim.fault(4).withholds_last = true;
        for (std::size_t n = 5; n <= 16; ++n) sim.add_reader(n);
        sim.run(60s);
        sim.go_on(3s);
        if (sim.withholders().empty()) continue;
        ++lied;
        CHECK(sim.called_silent() == std::set{sim.id(4)});
    }
    CHECK(lied >= 5);
}

TEST_CASE("who withholds a last chunk that nobody else gives is named as silent") {
    SwarmSim sim(small(1));
    sim.fault(0).withholds_last = true;
    sim.run(6s);
    const std::vector<PeerTotals> peers = sim.core(1).peers(sim.now());
    REQUIRE(peers.size() == 1);
    CHECK(peers[0].silent_until > sim.now());
}

TEST_CASE("a node that sends a byte every 300 ms keeps no chunk for ever") {
    // Its map is true, and it is never quite silent.
    const auto last_node = [](ChunkIndex chunks, std::uint64_t seed) {
        SwarmSim sim(small(12, chunks, seed));
        for (const std::size_t liar : {3U, 7U}) {
            sim.make_complete(liar);
            sim.fault(liar).trickles = true;
        }
        sim.add_reader(1);
        sim.run(60s);
        const auto r = report(sim, "two tricklers of 12");
        CHECK(r.unfinished == 0);
        return r.max;
    };
    CHECK(last_node(128, 7) <= 1.6);
    // One of 16 chunks is a long time to tell slow from stuck: 2 to 5.3 times the bound, by who is asked first.
    double sum = 0;
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        const double took = last_node(16, seed);
        CHECK(took <= 5.5);
        sum += took;
    }
    CHECK(sum / 10 <= 3.8);
}

TEST_CASE("four kinds of liars at once: nobody stands still for 500 ms") {
    // A node's last chunk lay with the one that trickles for 8 tau, which on slow links was 2 s.
    for (const std::uint64_t seed : {10U, 12U, 15U}) {
        CAPTURE(seed);
        SimOptions options = small(16, 192, seed);
        options.blob_time = 10s;
        SwarmSim sim(options);
        sim.make_complete(1);
        sim.fault(1).forged_chain = true;
        sim.fault(5).silent = true;
        sim.fault(9).trickles = true;
        sim.fault(13).withholds_last = true;
        for (std::size_t n = 2; n <= 16; ++n) sim.add_reader(n);
        sim.run(60s);
        CHECK(report(sim, "four liars of 16").unfinished == 0);
        for (std::size_t n = 2; n <= 16; ++n) {
            if (n % 4 != 1) CHECK(sim.outcome(n).stall <= 500ms);
        }
    }
}

TEST_CASE("the source offers the chunks that only one has who is far ahead and gives nothing") {
    // They counted as given, so that all asked the source for the same ones: 3.5 times the bound with 16 nodes.
    SwarmSim sim(on_slow_links(8, 5ms, 1));
    sim.fault(1) = {.silent = true, .late = 200ms, .has_first = 168};
    SUBCASE("it joins a pass") {}
    SUBCASE("and half of them are the share of a whole copy that is silent, too") {
        sim.make_complete(2);
        sim.fault(2).silent = true;
    }
    for (std::size_t n = 3; n <= 8; ++n) sim.add_reader(n);
    sim.run(60s);
    const auto ratios = report(sim, "one is ahead and silent");
    CHECK(ratios.unfinished == 0);
    CHECK(ratios.max < 1.3);
}

TEST_CASE("a third of the swarm dies and a tenth lies: the rest finishes with the right bytes") {
    // The worst day of a cluster, all at once.
    SwarmSim sim(small(20, 256, 3));
    sim.make_complete(1);
    sim.fault(1).forged_chain = true;
    sim.make_complete(2);
    sim.fault(2).bad_chunks = true;
    for (std::size_t n = 3; n <= 8; ++n) {
        sim.fault(n).dies = sim.now() + static_cast<std::int64_t>(n) * 200ms;
    }
    sim.run(60s);
    const auto r = report(sim, "six of 20 die, two lie");
    CHECK(r.unfinished == 0);
    CHECK(r.max <= 2.5);
    std::set<NodeId> blamed;
    for (std::size_t n = 9; n <= 20; ++n) blamed.insert(sim.outcome(n).blamed.begin(), sim.outcome(n).blamed.end());
    CHECK(blamed == std::set{sim.id(1), sim.id(2)});
}

TEST_CASE("a quarter stops, one withholds the last chunk, a disk fills up: nobody else stands still for 500 ms") {
    for (const std::string_view fault : {"stops", "withholds", "full"}) {
        CAPTURE(fault);
        SwarmSim sim(small(16, 256));
        const Instant then = sim.now() + sim.bound() * 3 / 10;
        for (std::size_t n = 1; n <= 16; ++n) {
            sim.add_reader(n);
            if (fault == "stops" && n % 4 == 0) sim.fault(n).stops = then;
        }
        sim.fault(5).withholds_last = fault == "withholds";
        if (fault == "full") sim.fault(5).disk_full = then;
        sim.run(20s);
        const auto r = report(sim, fault.data());
        CHECK(r.unfinished == 0);
        CHECK(r.max <= 1.3);
        for (std::size_t n = 1; n <= 16; ++n) {
            CHECK(sim.outcome(n).stall <= 500ms);
            CHECK(sim.outcome(n).blamed.empty());
        }
    }
}

TEST_CASE("a quarter of 64 nodes stops: the source's link does not stand idle for the offers to them" *
          doctest::test_suite("long")) {
    // Each held a place for 16 of the times between two chunks, which grew by that: up to 1.75 of the bound.
    constexpr std::uint64_t kSeeds = 12;
    double sum = 0;
    for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
        CAPTURE(seed);
        SwarmSim sim(on_slow_links(64, 20ms, seed));
        for (std::size_t n = 1; n <= 64; ++n) {
            sim.add_reader(n);
            if (n % 4 == 0) sim.fault(n).stops = sim.now() + 3s;
        }
        sim.run(60s);
        const auto r = report(sim, "a quarter of 64 stopped");
        CHECK(r.unfinished == 0);
        CHECK(r.max <= 1.35);
        sum += r.max;
    }
    CHECK(sum / kSeeds <= 1.31);  // 1.27 without the fault
}

TEST_CASE("a quarter stops near the end: what only they were given is given again, and nobody stands still" *
          doctest::test_suite("long")) {
    // The source waited for 64 chunk times, which grew while it was idle. All others stood still for up to 2 s.
    for (std::uint64_t seed = 1; seed <= 9; ++seed) {
        CAPTURE(seed);
        SwarmSim sim(on_slow_links(32, 10ms, seed));
        const auto percent = static_cast<int>(75 + seed % 3 * 10);
        for (std::size_t n = 1; n <= 32; ++n) {
            sim.add_reader(n);
            if (n % 4 == 0) sim.fault(n).stops = sim.now() + sim.bound() * percent / 100;
        }
        sim.run(60s);
        CHECK(sim.ratios().unfinished == 0);
        for (std::size_t n = 1; n <= 32; ++n) CHECK(sim.outcome(n).stall <= 500ms);
    }
}

TEST_CASE("a dozen of the source's neighbours stop at once: the others are not kept waiting by offers to them") {
    // Those held all its places, each for 16 of the times between two chunks, which grew with it: nobody finished.
    SwarmSim sim(small(48, 256));
    for (std::size_t n = 4; n <= 48; n += 4) sim.fault(n).stops = sim.now() + sim.bound() / 10;
    sim.run(60s);
    const auto r = report(sim, "12 of 48 stop");
    CHECK(r.unfinished == 0);
    CHECK(r.max <= 1.6);
}

TEST_CASE("the node that fetches from the registry dies: the next one goes on, and all finish") {
    SimOptions options = small(16, 256);
    options.registry = 1;
    SwarmSim sim(options);
    sim.fault(0).dies = sim.now() + sim.bound() * 3 / 10;
    sim.run(20s);
    const auto r = report(sim, "the fetcher dies");
    CHECK(r.unfinished == 0);
    CHECK(r.max * seconds_of(sim.bound()) <= 1.2 * seconds_of(sim.bound()) + seconds_of(options.take_over));
}

TEST_CASE("the only source stops answering: the link is dropped and the download fails by itself") {
    // Waiting for ever is the one thing a client cannot recover from.
    SwarmSim sim(small(1));
    sim.fault(0).silent = true;
    sim.run(60s);
    CHECK(sim.outcome(1).failed);
    CHECK(named(sim.outcome(1).dropped, sim.id(0)));
    CHECK(sim.outcome(1).took >= 10s);
    CHECK(sim.outcome(1).took <= 16s);
}

TEST_CASE("one node with a hundredth of the uplink does not hold up the others") {
    // Some machine is always slow; demotion by throughput, never a time limit.
    SwarmSim sim(small(16, 256));
    sim.fault(5).uplink = 0.01;
    sim.run(60s);
    const auto r = report(sim, "one of 16 at 1 %");
    CHECK(r.unfinished == 0);
    CHECK(r.p50 <= 1.25);
    CHECK(r.duplicates <= 0.03);
    SwarmSim sound(small(16, 256));
    sound.run(60s);
    CHECK(r.max <= 1.05 * sound.ratios().max);
}

TEST_CASE("a slow node is demoted though no chunk of it ever arrives") {
    // Each was overtaken by a second copy first, so it was never measured, and had the best cost of all.
    const auto last_node = [](double uplink) {
        SwarmSim sim(small(32, 256));
        for (const std::size_t n : {5U, 15U}) sim.fault(n).uplink = uplink;
        for (std::size_t n = 1; n <= 32; ++n) sim.add_reader(n);
        sim.run(60s);
        return report(sim, "two of 32 may be slow").max;
    };
    CHECK(last_node(0.01) <= 1.12 * last_node(1));
}

TEST_CASE("the source may die as soon as one copy of every chunk is out" * doctest::test_suite("long")) {
    // The first holder of a fresh push is often the first to be restarted.
    SwarmSim sim(small(16, 128));
    sim.stop_when = [&] {
        if (sim.spread() < sim.chunks()) return false;
        sim.kill(0);
        return true;
    };
    sim.run(30s);
    const auto r = report(sim, "source dies after one copy");
    CHECK(r.unfinished == 0);
    CHECK(r.max <= 1.6);
}

TEST_CASE("the source dies too early: everybody fails within the no-source time, none hangs") {
    // The answer must be an error that lets the client go to another mirror.
    SwarmSim sim(small(6, 128));
    sim.stop_when = [&] {
        if (sim.spread() < sim.chunks() / 2) return false;
        sim.kill(0);
        return true;
    };
    sim.run(60s);
    for (std::size_t n = 1; n <= 6; ++n) {
        CHECK(sim.outcome(n).failed);
        CHECK(sim.outcome(n).took <= 16s);
    }
}

TEST_CASE("the last chunk is not streamed before every link holds") {
    // Bytes given to a client cannot be taken back; the proof is complete only with the last link.
    SwarmSim sim(small(4, 64));
    for (std::size_t n = 1; n <= 4; ++n) sim.add_reader(n);
    sim.run(20s);
    for (std::size_t n = 1; n <= 4; ++n) {
        REQUIRE(sim.outcome(n).completed);
        CHECK(sim.outcome(n).prefix == sim.blob_size());
        CHECK(sim.outcome(n).prefix_before_end <= sim.blob_size() - kChunkSizeMin);
    }
}

TEST_CASE("a reader gets its first byte long before the blob is whole") {
    // docker pull unpacks while it downloads; a swarm without a window would starve it.
    SwarmSim sim(small(16, 256));
    for (std::size_t n = 1; n <= 16; ++n) sim.add_reader(n);
    sim.run(20s);
    const auto r = report(sim, "16 readers");
    Duration worst{};
    for (std::size_t n = 1; n <= 16; ++n) worst = std::max(worst, sim.outcome(n).first_byte);
    MESSAGE("slowest first byte " << seconds_of(worst) / seconds_of(sim.bound()) << " of the bound");
    CHECK(r.unfinished == 0);
    CHECK(r.p99 <= 1.3);
    CHECK(worst <= sim.bound() / 5);
}

TEST_CASE("a crowd of a blob with one chunk needs no map and no chain") {
    // Manifests and configs are most of what is pulled; each round trip counts.
    SwarmSim sim(small(3, 1));
    sim.run(10s);
    for (std::size_t n = 1; n <= 3; ++n) CHECK(sim.outcome(n).completed);
    CHECK(sim.ratios().max <= 3.2);
}

TEST_CASE("no node stands at the end for chunks that liars had first" * doctest::test_suite("long")) {
    // All queued at the source for them, when it had stopped to offer. At half this rate some still stand too long.
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        CAPTURE(seed);
        SimOptions options = small(24, 48, seed);
        options.blob_time = 48 * 53ms;  // 20 Mbit/s
        SwarmSim sim(options);
        sim.make_complete(1);
        sim.fault(1).forged_chain = sim.fault(2).bad_chunks = sim.fault(3).silent = true;
        for (std::size_t n = 2; n <= 24; ++n) sim.add_reader(n);
        sim.run(60s);
        for (std::size_t n = 4; n <= 24; ++n) {
            REQUIRE(sim.outcome(n).completed);
            CHECK(millis_of(sim.outcome(n).stall) <= 500);
        }
    }
}

TEST_CASE("who withholds chunks is named though a forged chain is left meanwhile" * doctest::test_suite("long")) {
    // All requests were cancelled with the chain.
    std::size_t lied = 0;
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        CAPTURE(seed);
        SwarmSim sim(behind_queues(16, 16, 50, seed));
        sim.make_complete(2);
        sim.fault(2).forged_chain = true;
        sim.fault(6).silent = sim.fault(10).trickles = sim.fault(14).withholds_last = true;
        for (std::size_t n = 1; n <= 16; ++n) sim.add_reader(n);
        sim.run(60s);
        sim.go_on(4s);
        CHECK(sim.ratios().unfinished == 0);
        CHECK(sim.called_silent() == sim.withholders());
        lied += sim.withholders().count(sim.id(14));
    }
    CHECK(lied >= 10);
}

TEST_CASE("each honest node names who withheld a chunk from it, though links between liars are dropped" *
          doctest::test_suite("long")) {
    std::size_t let_down = 0;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        CAPTURE(seed);
        SwarmSim sim(behind_queues(8, 32, 3, seed));
        sim.make_complete(2);
        sim.fault(2).forged_chain = true;
        sim.fault(4).silent = sim.fault(6).trickles = sim.fault(8).withholds_last = true;
        for (std::size_t n = 1; n <= 8; ++n) sim.add_reader(n);
        sim.run(200s);
        sim.go_on(4s);
        for (std::size_t honest = 1; honest <= 8; honest += 2) {
            if (!sim.withheld(8, honest)) continue;
            ++let_down;
            CHECK(sim.core(honest).overdue(sim.now(), sim.id(8)));
        }
    }
    CHECK(let_down >= 30);
}

TEST_CASE("a quarter of 32 nodes of 5 Mbit/s dies: one fan-out in 20 at most has a stall of over 500 ms" *
          doctest::test_suite("long")) {
    // Two in five had one: the first nodes to have a chunk have no neighbour with another.
    std::set<std::uint64_t> stalled;
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        SwarmSim sim(behind_queues(32, 24, 5, seed));
        for (std::size_t n = 1; n <= 32; ++n) {
            sim.add_reader(n);
            if (n % 4 == 0) sim.fault(n).dies = sim.now() + sim.bound() / 2;
        }
        sim.run(60s);
        CHECK(sim.ratios().unfinished == 0);
        for (std::size_t n = 1; n <= 32; ++n) {
            if (sim.outcome(n).stall > 500ms) stalled.insert(seed);
        }
    }
    CHECK(stalled.size() <= 3);
}
