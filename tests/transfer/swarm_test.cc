// A swarm of honest nodes, held against the bound of its links.
#include <doctest/doctest.h>

#include <string>

#include "swarm_sim.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

std::string text(const SwarmSim::Ratios& r) {
    char line[128];
    std::snprintf(line, sizeof line, "p50 %.3f p99 %.3f max %.3f unfinished %zu duplicates %.2f %%", r.p50,
                  r.p99, r.max, r.unfinished, 100 * r.duplicates);
    return line;
}

SwarmSim::Ratios crowd(std::size_t nodes, ChunkIndex chunks, std::uint64_t seed = 1) {
    SimOptions options;
    options.nodes = nodes;
    options.chunks = chunks;
    options.seed = seed;
    SwarmSim sim(options);
    sim.run(20s);
    const auto ratios = sim.ratios();
    MESSAGE("N=" << nodes << " K=" << chunks << " seed " << seed << ": " << text(ratios) << " messages/chunk "
                 << static_cast<double>(sim.messages()) / static_cast<double>(nodes * chunks) << " busy/chunk "
                 << static_cast<double>(sim.busy()) / static_cast<double>(nodes * chunks));
    return ratios;
}

/// Runs to the end, and says how long a reader at `first` waited most for its next chunk.
Duration longest_wait(SwarmSim& sim, std::size_t reader, ChunkIndex first) {
    Instant since = sim.now();
    Duration longest{};
    ChunkIndex next = first;
    sim.stop_when = [&] {
        const ChunkIndex now_at = sim.have(reader).first_missing(next);
        if (now_at != next) {
            longest = std::max(longest, sim.now() - since);
            since = sim.now();
            next = now_at;
        }
        return next == sim.chunks();
    };
    sim.run(60s);
    REQUIRE(next == sim.chunks());
    return longest;
}

}  // namespace

TEST_CASE("downloaders that start together meet through the only holder") {
    // Their owners in the directory hear of each other's askers only with the next batch.
    for (const std::size_t nodes : {2U, 3U, 16U}) {
        SimOptions options;
        options.nodes = nodes;
        options.chunks = 57;
        options.names_downloaders = false;
        SwarmSim sim(options);
        sim.run(20s);
        const auto r = sim.ratios();
        MESSAGE("N=" << nodes << ": " << text(r));
        CHECK(r.unfinished == 0);
        CHECK(r.p99 <= 1.4);
    }
}

TEST_CASE("a flash crowd finishes near the bound" * doctest::test_suite("long")) {
    // The promise of the project in one number: N nodes at once take hardly longer than one.
    for (const auto& [nodes, chunks] : {std::pair<std::size_t, ChunkIndex>{1, 256}, {2, 256}, {3, 256},
                                        {4, 256}, {8, 256}, {16, 256}, {16, 512}, {32, 256}, {32, 512}}) {
        const auto r = crowd(nodes, chunks);
        CHECK(r.unfinished == 0);
        CHECK(r.p50 <= 1.1);
        CHECK(r.p99 <= 1.12);
        CHECK(r.duplicates <= 0.03);
    }
}

TEST_CASE("a flash crowd is as near the bound when several nodes have the blob" * doctest::test_suite("long")) {
    // Each pushed blob has two homes. None of them offered, and everybody asked both for the same chunks: 16 nodes took
    // 2.4 times the bound, 32 of them 2.6, and 128 with eight whole copies 3.9.
    for (const auto& [seeds, nodes] : {std::pair<std::size_t, std::size_t>{2, 4}, {2, 16}, {3, 32}, {8, 32}}) {
        SimOptions options;
        options.nodes = nodes + seeds - 1;
        options.chunks = 256;
        SwarmSim sim(options);
        for (std::size_t n = 1; n < seeds; ++n) sim.make_complete(n);
        sim.run(20s);
        const auto r = sim.ratios();
        MESSAGE("N=" << nodes << ", " << seeds << " whole copies: " << text(r));
        CHECK(r.unfinished == 0);
        CHECK(r.max <= 1.12);
    }
}

TEST_CASE("a crowd that comes when one node has most of a blob is as quick as if that one were not there") {
    // Its chunks counted as given, so that everybody asked the two of them for the same ones: 1.8 times the bound.
    for (const Duration head_start : {3000ms, 4900ms, 5500ms}) {
        SimOptions options;
        options.blob_time = 5s;
        options.socket_buffer = 32 << 10U;
        options.head_start = head_start;
        SwarmSim sim(options);
        sim.run(60s);
        MESSAGE(seconds_of(head_start) << " s later: " << text(sim.ratios()));
        CHECK(sim.ratios().unfinished == 0);
        CHECK(sim.ratios().p50 < 1.1);
        CHECK(sim.outcome(1).took <= head_start + 6s);
    }
}

TEST_CASE("readers do not wait for the share of a whole copy behind a slow uplink") {
    SimOptions options;
    options.nodes = 17;
    options.blob_time = 8s;
    options.socket_buffer = 32 << 10U;
    SwarmSim sim(options);
    sim.make_complete(1);
    sim.fault(1).uplink = 0.01;
    for (std::size_t n = 2; n <= options.nodes; ++n) sim.add_reader(n);
    CHECK(seconds_of(longest_wait(sim, 2, 0)) < 1.2);
    CHECK(sim.ratios().p50 < 1.12);
}

TEST_CASE("a flash crowd gets a blob from a registry about as fast as from a node that has it" *
          doctest::test_suite("long")) {
    // One node fetches it, and all others wanted its newest chunk: 16 nodes took 6 times the bound, 32 more than 8.
    for (const std::size_t nodes : {2U, 16U, 32U}) {
        for (const double registry : {0.5, 1.0, 5.0}) {  // times the speed of a link
            SimOptions options;
            options.nodes = nodes;
            options.registry = registry;
            options.socket_buffer = 32 << 10U;
            SwarmSim sim(options);
            for (std::size_t n = 1; n <= nodes; ++n) sim.add_reader(n);
            sim.run(20s);
            const auto r = sim.ratios();
            MESSAGE("N=" << nodes << ", a registry " << registry << " times as fast as a link: " << text(r)
                         << ", the node that fetches sent " << sim.sent(0) << " times the blob");
            CHECK(r.unfinished == 0);
            CHECK(r.max * std::min(1.0, registry) <= 1.2);
            CHECK(sim.sent(0) <= 1.15);
        }
    }
}

TEST_CASE("a node asks for no more than it may receive, and for all of that") {
    // Who shares a wire with others sets a limit; who waits for a blob wants what is left of it. What a busy node
    // refuses has not come, and counts for nothing.
    for (const std::size_t nodes : {1U, 8U}) {
        const auto pacer = std::make_shared<Pacer>();  // of all nodes together
        SimOptions options;
        options.nodes = nodes;
        options.options.receiving = pacer;
        SwarmSim sim(options);
        pacer->set_rate(nodes * sim.blob_size() / 16);  // the source alone could fill it
        sim.run(40s);
        double last = 0;
        for (std::size_t n = 1; n <= nodes; ++n) {
            REQUIRE(sim.outcome(n).completed);
            last = std::max(last, seconds_of(sim.outcome(n).took));
        }
        CAPTURE(nodes);
        CHECK(last > 0.95 * 16);
        CHECK(last < 1.05 * 16);
    }
}

TEST_CASE("a flash crowd is near the bound though a kernel takes chunks before it sends them") {
    // What a real source sees: a chunk is "served" when the socket has it. Offers that ended there had the source send
    // everything two to four times, over links of 50 and 25 Mbit/s as over quick ones.
    struct Story {
        std::size_t nodes;
        std::uint64_t buffer;  // KiB; 32 is what uv/unsent.h leaves a slow connection
        Duration blob_time;
        double most;
    };
    for (const Story& story : {Story{2, 256, 2s, 1.1}, Story{4, 256, 2s, 1.1},
                               Story{16, 32, 5s, 1.1}, Story{16, 1024, 5s, 1.3}, Story{32, 1024, 10s, 1.3}}) {
        SimOptions options;
        options.nodes = story.nodes;
        options.chunks = 256;
        options.blob_time = story.blob_time;
        options.socket_buffer = story.buffer << 10U;
        SwarmSim sim(options);
        sim.run(100s);
        const auto r = sim.ratios();
        MESSAGE("N=" << story.nodes << ", " << story.buffer << " KiB: " << text(r) << ", the source sent "
                     << sim.sent(0) << " times the blob");
        CHECK(r.unfinished == 0);
        CHECK(r.max <= story.most);
        CHECK(sim.sent(0) <= story.most);
    }
}

TEST_CASE("a crowd on slow links is as near its bound as one on quick ones" * doctest::test_suite("long")) {
    // 32 nodes of 25 Mbit/s took a twentieth longer: each is offered a chunk every 1.3 s there, and after half a second
    // without one it asked the source by itself. So did every node of a swarm of thousands.
    SimOptions options;
    options.nodes = 36;
    std::vector<double> halves;
    for (const Duration blob_time : {Duration(2s), Duration(12s)}) {
        options.blob_time = blob_time;
        options.rtt = blob_time / 4000;
        SwarmSim sim(options);
        sim.run(60s);
        MESSAGE(seconds_of(blob_time) << " s: " << text(sim.ratios()));
        CHECK(sim.ratios().unfinished == 0);
        halves.push_back(sim.ratios().p50);
    }
    CHECK(halves[1] < halves[0] + 0.015);
}

TEST_CASE("who reads the end of a blob gets it at once while a crowd takes the blob from its beginning" *
          doctest::test_suite("long")) {
    // The source offers its chunks in order: a reader of the last tenth waited until nine tenths had been offered. With
    // more nodes than the source has places, some of them are no neighbours of it.
    for (const std::size_t nodes : {4U, 16U, 64U}) {
        for (std::uint64_t seed = 1; seed <= 3; ++seed) {
            SimOptions options;
            options.nodes = nodes;
            options.seed = seed;
            options.blob_time = 8s;
            SwarmSim sim(options);
            const ChunkIndex first = options.chunks / 10 * 9;
            const std::size_t reader = 1 + seed * 7 % nodes;
            sim.add_reader(reader, first * std::uint64_t{kChunkSizeMin});
            CAPTURE(nodes);
            CHECK(seconds_of(longest_wait(sim, reader, first)) < 0.8);
            CHECK(sim.ratios().unfinished == 0);
            CHECK(sim.ratios().p50 < 1.15);
        }
    }
}

TEST_CASE("a reader does not wait for the nodes that got a chunk first and pass it on slowly") {
    SimOptions options;
    options.blob_time = 8s;
    SwarmSim sim(options);
    for (const std::size_t slow : {3U, 9U}) sim.fault(slow).uplink = 0.01;
    for (std::size_t node = 1; node <= options.nodes; ++node) sim.add_reader(node);
    CHECK(seconds_of(longest_wait(sim, 1, 0)) < 3);  // the source alone gave such a chunk at its end, after 8 s
    CHECK(sim.ratios().p50 < 1.3);
}

TEST_CASE("a long way to the source costs its length and little more") {
    // 64 MiB at 5 Gbit/s, 1.6 ms there and back: eight chunks fit on the way. One node took 1.7 times as long as the
    // link did, and several 2.4 times, for too little was asked for and offered at a time.
    for (const auto& [nodes, most] : {std::pair<std::size_t, double>{1, 1.2}, {2, 1.25}, {3, 1.25}, {16, 1.45}}) {
        SimOptions options;
        options.nodes = nodes;
        options.chunks = 512;
        options.blob_time = 100ms;
        options.rtt = 1600us;
        SwarmSim sim(options);
        sim.run(5s);
        MESSAGE("N=" << nodes << ": " << text(sim.ratios()));
        CHECK(sim.ratios().unfinished == 0);
        CHECK(sim.ratios().p50 < most);
    }
}

TEST_CASE("the one that is left of two downloaders asks for itself") {
    SimOptions options;
    options.nodes = 2;
    options.chunks = 512;
    options.blob_time = 100ms;
    options.rtt = 600us;
    SwarmSim sim(options);
    sim.fault(2).dies = sim.now() + 10ms;
    sim.run(5s);
    REQUIRE(sim.outcome(1).completed);
    CHECK(sim.outcome(1).took < 125ms);  // offers alone: twice the time
}

TEST_CASE("nodes that wait for their first chunk do not fill the source's link with questions" *
          doctest::test_suite("long")) {
    // 32 nodes of 5 Mbit/s asked 10,000 times a second: refusals took all of the source's uplink, and no chunk left.
    SimOptions options;
    options.nodes = 32;
    options.blob_time = 56s;
    options.messages_have_size = true;
    SwarmSim sim(options);
    sim.run(120s);
    MESSAGE(text(sim.ratios()));
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.ratios().p50 < 1.15);
}

TEST_CASE("the last ones of a crowd find their neighbours without dialling everybody" * doctest::test_suite("long")) {
    // All searched for the last free places: each of 300 nodes dialled 47 times, each of 1,000 with churn 142.
    SimOptions options;
    options.nodes = 300;
    options.chunks = 16;
    SwarmSim sim(options);
    sim.run(sim.bound() * 10);
    REQUIRE(sim.ratios().unfinished == 0);
    MESSAGE("dials of a node: " << sim.dials() / options.nodes);
    CHECK(sim.dials() < options.nodes * 35);
}
