// A source whose link is much quicker than the uplinks of its crowd sends most copies itself; no other one does.
#include "transfer/source_lead.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "core_rig.h"
#include "swarm_sim.h"
#include "transfer/offer_pace.h"

namespace fastreg::transfer {
namespace {

/// What a source hears from its crowd.
struct HeardOfCrowd {
    static NodeId node(std::size_t n) {
        NodeId id;
        id.bytes[0] = static_cast<std::byte>(n);
        return id;
    }
    /// In half a second `first` chunks go to the nodes in turn, and each but the `dead` gets `passed_on` from others.
    void round(std::size_t first, std::size_t passed_on) {
        for (std::size_t i = 0; i < first; ++i) {
            if (i == 1) {
                for (std::size_t n = dead; n < nodes; ++n) lead.on_passed_on(node(n), passed_on * kChunkSizeMin);
                now = now + 500ms;
            }
            std::vector<NodeId> crowd;
            for (std::size_t n = i % crowds; n < nodes; n += crowds) crowd.push_back(node(n));
            lead.on_first_copy(now, node(i % nodes), kChunkSizeMin, crowd);
        }
    }
    void begin(std::size_t passed_on) {
        round(16, 0);
        round(16, passed_on);
        CHECK(times() == 1);
        round(16, passed_on);
    }
    [[nodiscard]] std::size_t times() const { return lead.times(now); }

    std::size_t nodes = 16;
    std::size_t dead = 0;
    std::size_t crowds = 1;  // each of a blob of its own; the nodes are in them by turns
    SourceLead lead{};
    Instant now{1'000'000'000};
};

/// Sixteen readers with uplinks of `uplink` times the line rate, and a source of `source` times.
struct LopsidedSwarm {
    LopsidedSwarm(double uplink, double source) : bound(std::max(1.0, 16 / (source + 16 * uplink))) {
        sim.fault(0).uplink = source;
        for (std::size_t n = 1; n <= 16; ++n) {
            sim.add_reader(n);
            sim.fault(n).uplink = uplink;
        }
    }
    /// The last node over the bound.
    double run() {
        sim.run(60s);
        REQUIRE(sim.ratios().unfinished == 0);
        return sim.ratios().max / bound;
    }

    SwarmSim sim{{.window_turns = true}};
    double bound;
};

/// A real core with a whole blob, and 16 nodes that want it and pass nothing on, until it has a lead.
struct LeadingSource : CoreRig {
    LeadingSource() : CoreRig(256) {
        store.size = grid.blob_size();
        for (unsigned n = 1; n <= 16; ++n) core.on_message(now, node(n), wire::Interest{digest, *store.size, 1}, out);
        for (std::size_t taken = 0; sent<wire::Offer>().size() - taken < 16; ++taken) {
            REQUIRE(taken < 200);
            const auto [to, offer] = sent<wire::Offer>().at(taken);
            core.on_message(now, to, wire::GetChunk{++requests, digest, offer.size, offer.chunk, false}, out);
            now = now + 1ms;
            core.on_served(now, to, requests, true, out);
            core.on_message(now, to, wire::Have{digest, {offer.chunk}}, out);
        }
    }
    /// Of 16 other nodes that ask for another blob.
    std::size_t served_at_once() {
        store.size = grid.blob_size();
        out.clear();
        for (unsigned n = 21; n <= 36; ++n) {
            core.on_message(now, node(n), wire::GetChunk{++requests, Digest{}, grid.blob_size(), n, false}, out);
        }
        return all<ServeChunk>().size();
    }

    RequestId requests = 0;
};

}  // namespace

TEST_CASE_FIXTURE(LeadingSource, "the crowd of a whole blob keeps a lead, and that of a registry's blob does not") {
    bool of_registry = false;
    SUBCASE("whole") {}
    SUBCASE("of a registry") {
        of_registry = true;
        digest.value[1] = std::byte{1};
        store.size.reset();
        start(false);
        for (unsigned n = 1; n <= 4; ++n) source(n, ChunkMap(grid.count()));
        core.on_first_hand(now, digest, 0, Bytes(32), out);
        REQUIRE(sent<wire::Map>().back().second.offering);
    }
    for (int i = 0; i < 3; ++i) {
        now = now + 600ms;
        core.on_message(now, node(4), wire::GetChunk{++requests, digest, grid.blob_size(), 0, false}, out);
        core.on_message(now, node(4), wire::Cancel{requests}, out);
    }
    CHECK(served_at_once() == (of_registry ? 4 : 16));
}

TEST_CASE("a source leads a crowd that passes on a fraction of what it gives, from the third round on") {
    HeardOfCrowd crowd;
    crowd.begin(5);
    CHECK(crowd.times() == 3);
    crowd.round(48, 5);
    CHECK(crowd.times() == 3);
    crowd.round(48, 5);
    CHECK(crowd.times() == SourceLead::kMost);
}

TEST_CASE("it does not lead a crowd that keeps up, however small, or of which one node does") {
    for (const std::size_t nodes : {1UZ, 2UZ, 4UZ, 16UZ}) {
        CAPTURE(nodes);
        HeardOfCrowd crowd{.nodes = nodes, .dead = nodes - 1};
        crowd.begin(16 - 16 / nodes);
        CHECK(crowd.times() == 1);
    }
}

TEST_CASE("nor two crowds that keep up, each with a blob of its own") {
    HeardOfCrowd both{.crowds = 2};
    both.begin(7);
    CHECK(both.times() == 1);
}

TEST_CASE("one bad round makes no lead") {
    HeardOfCrowd crowd;
    crowd.begin(15);
    crowd.round(16, 1);
    CHECK(crowd.times() == 1);
}

TEST_CASE("a lead ends where the source only takes the place of others") {
    // A quick source sent the blob seven times for 1.6 to nodes whose downlinks were full, and they took longer.
    HeardOfCrowd crowd;
    crowd.begin(5);
    REQUIRE(crowd.times() == 3);
    crowd.round(48, 3);  // each has two more from here, and two less from others
    CHECK(crowd.times() == 1);
    crowd.round(16, 1);  // offers of before
    crowd.round(16, 5);
    CHECK(crowd.times() == 1);
}

TEST_CASE("a lead lasts for as long as the crowd asks") {
    HeardOfCrowd crowd;
    crowd.begin(5);
    for (int i = 0; i < 5; ++i) crowd.lead.on_asked(crowd.now = crowd.now + 900ms);
    CHECK(crowd.times() == 3);
    crowd.now = crowd.now + 1s;
    CHECK(crowd.times() == 1);
    crowd.lead.on_asked(crowd.now);
    CHECK(crowd.times() == 1);
}

TEST_CASE("nodes with a quarter of an uplink get most of the blob from a quick source") {
    // With four slots it took 1.25 and 1.9 times the bound.
    CHECK(LopsidedSwarm(0.25, 4).run() < 1.17);
    CHECK(LopsidedSwarm(0.25, 8).run() < 1.45);
}

TEST_CASE("an offer that shares the uplink with 31 others is not slow for that") {
    OfferPace pace;
    for (int i = 1; i <= 16; ++i) pace.on_arrived(Instant{1} + i * 100ms, Instant{1}, SourceLead::kMost);
    CHECK(pace.slow_after() > 32 * 100ms);
}

TEST_CASE("none of them stands when a quarter dies meanwhile") {
    LopsidedSwarm swarm(0.25, 4);
    for (std::size_t n = 1; n <= 4; ++n) swarm.sim.fault(n).dies = swarm.sim.now() + 800ms;
    swarm.run();
    for (std::size_t n = 5; n <= 16; ++n) CHECK(swarm.sim.outcome(n).stall <= 500ms);
}

TEST_CASE("a quick source leaves the work to nodes that can do it") {
    LopsidedSwarm swarm(1, 16);
    CHECK(swarm.run() < 1.06);
    CHECK(swarm.sim.sent(0) < 1.8);
}

}  // namespace fastreg::transfer
