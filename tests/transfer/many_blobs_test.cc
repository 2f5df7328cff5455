// An image of many blobs behind one slow uplink: the source shares it out, and who has to wait does not give up.
#include <map>
#include <set>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

/// Has the only copies of blobs of 8 chunks, all of which the nodes 1 to 8 want.
struct SourceOfMany : CoreRig {
    explicit SourceOfMany(ChunkIndex chunks = 8) : CoreRig(chunks) { store.size = grid.blob_size(); }
    Digest blob(unsigned n) const {
        Digest other = digest;
        other.value[1] = static_cast<std::byte>(n);
        return other;
    }
    void is_wanted(unsigned which) {
        for (unsigned n = 1; n <= 8; ++n) {
            core.on_message(now, node(n), wire::Interest{blob(which), grid.blob_size(), 1}, out);
        }
    }
    /// The oldest offer is taken and served.
    wire::Offer next() { return next_with_taker().second; }
    std::pair<NodeId, wire::Offer> next_with_taker() {
        const auto [to, offer] = sent<wire::Offer>().at(taken++);
        now = now + chunk_time;
        core.on_message(now, to, wire::GetChunk{taken, offer.digest, offer.size, offer.chunk, false}, out);
        core.on_served(now, to, taken, true, out);
        core.on_message(now, to, wire::Have{offer.digest, {offer.chunk}}, out);
        return {to, offer};
    }
    std::size_t open() const { return sent<wire::Offer>().size() - taken; }
    bool says_offering(unsigned which) const {
        bool offering = false;
        for (const auto& [to, map] : sent<wire::Map>()) offering = map.digest == blob(which) ? map.offering : offering;
        return offering;
    }
    void pass_on(const NodeId& taker, const wire::Offer& offer) {
        core.on_message(now, taker == node(2) ? node(3) : node(2), wire::Have{offer.digest, {offer.chunk}}, out);
    }
    Duration chunk_time = 1ms;
    RequestId taken = 0;
};

/// Its ten places are taken by nodes that wait for the same blob; node 1 has it, and has not been a neighbour yet.
struct AmongThoseWhoWait : CoreRig {
    AmongThoseWhoWait() {
        start();
        for (unsigned n = 11; n <= 20; ++n) source(n, ChunkMap(grid.count()));
        core.on_holders(now, digest, {}, {{node(1), true}}, out);
    }
    std::size_t dials() const {
        return static_cast<std::size_t>(
            std::ranges::count_if(sent<wire::Interest>(), [](const auto& sent) { return sent.first == node(1); }));
    }
    void is_turned_away_for(Duration span, bool whole) {
        for (const Instant end = now + span; now < end;) {
            const std::size_t before = dials();
            wait(100ms);
            if (dials() > before) core.on_message(now, node(1), wire::Busy{0, digest, {}, whole}, out);
        }
    }
};

}  // namespace

TEST_CASE("the blobs of an image take turns at a few offers") {
    // With four for each of 40 blobs, requests queued at the source until their nodes took it for dead.
    SourceOfMany rig;
    for (unsigned blob = 0; blob < 40; ++blob) rig.is_wanted(blob);
    CHECK(rig.open() == 6);
    std::map<Digest, int> chunks;
    const auto take_turn = [&] {
        const auto [taker, offer] = rig.next_with_taker();
        rig.pass_on(taker, offer);
        ++chunks[offer.digest];
    };
    for (int turn = 0; turn < 46; ++turn) take_turn();
    CHECK(chunks.size() == 40);
    for (int turn = 46; turn < 40 * 8; ++turn) {
        CHECK(rig.open() <= 32);
        take_turn();
    }
    for (const auto& [digest, count] : chunks) CHECK(count == 8);
    for (int scarce = 0; scarce < 2 * 8 && rig.open() > 0; ++scarce) take_turn();  // the last ones, twice at most
    CHECK(rig.open() == 0);
}

TEST_CASE("the first copies of each blob go to all its nodes, however many blobs take turns") {
    // With one round for all, each of four blobs went to two nodes of eight.
    for (const unsigned blobs : {2U, 4U, 5U}) {
        CAPTURE(blobs);
        SourceOfMany rig(64);
        for (unsigned blob = 0; blob < blobs; ++blob) rig.is_wanted(blob);
        for (unsigned i = 0; i < 8; ++i) rig.next();  // those that were offered before all had come
        std::map<Digest, std::set<NodeId>> takers;
        for (unsigned i = 0; i < 10 * blobs; ++i) {
            const auto [taker, offer] = rig.next_with_taker();
            takers[offer.digest].insert(taker);
            rig.pass_on(taker, offer);
        }
        for (unsigned blob = 0; blob < blobs; ++blob) CHECK(takers[rig.blob(blob)].size() == 8);
    }
}

TEST_CASE("a blob that waits for its turn gives no chunk out of turn") {
    SourceOfMany rig;
    for (unsigned blob = 0; blob < 40; ++blob) rig.is_wanted(blob);
    rig.core.on_message(rig.now, node(1), wire::GetChunk{1, rig.blob(39), rig.grid.blob_size(), 0, true}, rig.out);
    CHECK(rig.all<ServeChunk>().empty());
    CHECK(rig.sent<wire::Busy>().size() == 1);
}

TEST_CASE("while other blobs wait, the last chunk of one has time to be passed on before all may ask for it") {
    SourceOfMany rig;
    for (unsigned blob = 0; blob < 40; ++blob) rig.is_wanted(blob);
    for (int given = 0; given < 8;) given += rig.next().digest == rig.blob(0) ? 1 : 0;
    for (int turn = 0; turn < 45; ++turn) rig.next();  // it has had another turn, with nothing to offer
    CHECK(rig.says_offering(0));
    while (rig.open() > 0) rig.next();
    rig.wait(1s);
    CHECK_FALSE(rig.says_offering(0));
}

TEST_CASE("who keeps the first copies of some blobs to itself is offered those of the others last") {
    // Each blob had to find that out for itself, and small ones were over before they had.
    SourceOfMany rig;
    for (unsigned blob = 0; blob < 40; ++blob) rig.is_wanted(blob);
    int kept = 0;
    for (int turn = 0; turn < 200; ++turn) {
        const auto [taker, offer] = rig.next_with_taker();
        if (taker == node(1)) {
            ++kept;
        } else {
            rig.pass_on(taker, offer);
        }
    }
    CHECK(kept <= 12);  // its share is 25
}

TEST_CASE("a second copy that a reader had to get from the source does not count as passed on") {
    // So no mute node was ever found to be a keeper where readers waited.
    SourceOfMany rig(64);
    rig.chunk_time = 100ms;
    rig.is_wanted(0);
    std::vector<ChunkIndex> kept;
    while (kept.size() < 2) {
        if (const auto [taker, offer] = rig.next_with_taker(); taker == node(1)) kept.push_back(offer.chunk);
    }
    rig.now = rig.now + rig.chunk_time * 17;  // their taker is slow, and they are not yet offered anew
    for (const ChunkIndex chunk : kept) {
        const wire::GetChunk urgent{1000 + chunk, rig.blob(0), rig.grid.blob_size(), chunk, true};
        rig.core.on_message(rig.now, node(2), urgent, rig.out);
        REQUIRE(rig.all<ServeChunk>().back().chunk == chunk);
    }
    for (const ChunkIndex chunk : kept) rig.core.on_served(rig.now, node(2), 1000 + chunk, true, rig.out);
    rig.core.on_message(rig.now, node(2), wire::Have{rig.blob(0), kept}, rig.out);
    for (std::size_t open = rig.open(); open > 0; --open) rig.next();
    for (int turn = 0; turn < 12; ++turn) CHECK(rig.next_with_taker().first != node(1));
}

TEST_CASE("a whole copy without a place says that it is one") {
    CoreRig rig;
    rig.store.size = rig.grid.blob_size();
    for (unsigned n = 1; n <= 51; ++n) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest, rig.grid.blob_size(), 1}, rig.out);
    }
    REQUIRE(rig.sent<wire::Busy>().size() == 1);
    CHECK(rig.sent<wire::Busy>()[0].second.whole);
}

TEST_CASE("when no neighbour has anything, a whole copy is dialled though all places are taken") {
    // A node that had lost the link to the source once never dialled it again, and failed after 10 s.
    AmongThoseWhoWait rig;
    rig.wait(3s);
    CHECK(rig.dials() == 0);
    rig.wait(2s);
    REQUIRE(rig.dials() == 1);
    rig.map(1, rig.grid.blob_size());
    rig.finish();
    CHECK(rig.all<Completed>().size() == 1);
}

TEST_CASE("a download waits while a whole copy says that it has no place, and no longer") {
    // Of 60 nodes, the ten that were no neighbours of the source failed while it sent other blobs.
    AmongThoseWhoWait rig;
    SUBCASE("it goes on saying so") {
        rig.is_turned_away_for(60s, true);
        CHECK(rig.dials() <= 15);
        rig.wait(15s);
        CHECK(rig.all<Failed>().empty());
        rig.wait(6s);
    }
    SUBCASE("who turns it away does not say that it has the blob") { rig.is_turned_away_for(11s, false); }
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("a whole copy that does not answer is waited for longer by a node that wants many blobs") {
    // 60 nodes asked one of 4 Mbit/s for 30 blobs each, and TCP brought some of them no answer for 10 s.
    CoreRig rig;
    unsigned blobs = 1;
    Duration patience = 10s;
    SUBCASE("one") {}
    SUBCASE("six") { blobs = 6, patience = 15s; }
    SUBCASE("forty") { blobs = 40, patience = 30s; }
    for (unsigned n = 0; n < blobs; ++n) {
        rig.digest.value[1] = static_cast<std::byte>(n);
        rig.start();
        rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);
    }
    rig.wait(patience - 1s);
    CHECK(rig.all<Failed>().empty());
    rig.wait(2s);
    CHECK(rig.all<Failed>().size() == blobs);
}

TEST_CASE("a source that was silent once, and says Busy while others have their turns, is a source") {
    // Only a byte ended its probation, and with 32 nodes at 5 Mbit/s the next one came after more than 10 s.
    CoreRig rig;
    rig.start();
    rig.offering_source(1);
    rig.core.on_message(rig.now, node(1), wire::Offer{rig.digest, rig.grid.blob_size(), 0}, rig.out);
    rig.wait(1s);
    std::size_t refused = 0;
    for (int step = 0; step < 300; ++step) {
        for (const auto asked = rig.all<FetchChunk>(); refused < asked.size(); ++refused) {
            rig.core.on_message(rig.now, node(1), wire::Busy{asked[refused].request, rig.digest, {}}, rig.out);
        }
        rig.wait(100ms);
    }
    CHECK(refused > 10);
    CHECK(rig.all<Failed>().empty());
}
