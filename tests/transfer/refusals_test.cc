// Neighbours that say that they have chunks, and turn every request away.
#include "core_rig.h"

namespace fastreg::transfer {
namespace {

struct Refusers {
    bool offer = false;        // again and again, else they only have the chunks
    bool not_here = false;     // else Busy
    bool source_offers = false;
    ChunkIndex chunks = 1;     // that the download lacks
};

/// Nodes 1 and 2 refuse after 20 ms, node 3 gives a chunk in 100 ms. Until the blob is whole.
Duration time_beside(const Refusers& liars) {
    CoreRig rig;
    ChunkMap have(16, true), theirs(16);
    for (ChunkIndex chunk = 0; chunk < liars.chunks; ++chunk) have.clear(chunk), theirs.set(chunk);
    have.clear(15);
    rig.start(true, have);
    const auto say = [&](unsigned n, const auto& message) { rig.core.on_message(rig.now, node(n), message, rig.out); };
    const auto boast = [&](unsigned n) {
        for (ChunkIndex chunk = 0; chunk < liars.chunks; ++chunk) {
            liars.offer ? say(n, wire::Offer{rig.digest, rig.grid.blob_size(), chunk})
                        : say(n, wire::Have{rig.digest, {chunk}});
        }
    };
    for (const unsigned n : {1U, 2U}) rig.source(n, theirs), boast(n);
    liars.source_offers ? rig.offering_source(3) : rig.source(3);

    const Instant begin = rig.now;
    std::multimap<Instant, FetchChunk> due;
    for (std::size_t seen = 0; rig.now < begin + 60s && rig.all<Completed>().empty(); rig.wait(10ms)) {
        for (; seen < rig.out.size(); ++seen) {
            const auto* fetch = std::get_if<FetchChunk>(&rig.out[seen]);
            if (fetch != nullptr) due.emplace(rig.now + (fetch->from == node(3) ? 100ms : 20ms), *fetch);
        }
        while (!due.empty() && due.begin()->first <= rig.now) {
            const FetchChunk fetch = due.extract(due.begin()).mapped();
            const unsigned n = fetch.from == node(1) ? 1 : 2;
            if (fetch.from == node(3)) {
                rig.arrive(fetch);
                continue;
            }
            liars.not_here ? say(n, wire::NotHere{fetch.request, rig.digest, false})
                           : say(n, wire::Busy{fetch.request, rig.digest, {}});
            boast(n);
        }
    }
    return rig.now - begin;
}

}  // namespace

TEST_CASE("two that turn a request away by turns do not keep it from one that would give the chunk") {
    // Each refusal came before the request was stale, and each offer before any other source: the pull never ended.
    for (unsigned kind = 0; kind < 16; ++kind) {
        INFO(kind);
        const Refusers liars{(kind & 1U) != 0, (kind & 2U) != 0, (kind & 4U) != 0, (kind & 8U) != 0 ? 3U : 1U};
        CHECK(millis_of(time_beside(liars)) < 1500);
    }
}

TEST_CASE("a source that has turned many requests away is still asked for what it offers") {
    CoreRig rig;
    rig.start();
    rig.offering_source(1);
    std::size_t refused = 0;
    for (int step = 0; step < 1000 && refused < 10; ++step) {
        rig.wait(10ms);
        for (; refused < rig.all<FetchChunk>().size(); ++refused) {
            const wire::Busy busy{rig.all<FetchChunk>()[refused].request, rig.digest, {}};
            rig.core.on_message(rig.now, node(1), busy, rig.out);
        }
    }
    REQUIRE(refused >= 10);
    rig.offering_source(2);
    rig.core.on_message(rig.now, node(1), wire::Offer{rig.digest, rig.grid.blob_size(), 9}, rig.out);
    REQUIRE(rig.all<FetchChunk>().size() == refused + 1);
    CHECK(rig.all<FetchChunk>().back().chunk == 9);
}

TEST_CASE("a download that is refused from its start says at last that it is stalled") {
    // Two that ask for urgent chunks, and cancel them in time, keep all slots of a holder but those for stalled nodes.
    CoreRig rig;
    rig.start();
    rig.source(1);
    const Instant begin = rig.now;
    std::size_t seen = 0;
    for (bool stalled = false; !stalled && rig.now < begin + 20s; rig.wait(100ms)) {
        for (const auto asked = rig.all<FetchChunk>(); seen < asked.size(); ++seen) {
            stalled = stalled || asked[seen].stalled;
            rig.core.on_message(rig.now, node(1), wire::Busy{asked[seen].request, rig.digest, {}}, rig.out);
        }
    }
    CHECK(rig.now > begin + 10s);
    CHECK(rig.now < begin + 11s);
}

}  // namespace fastreg::transfer
