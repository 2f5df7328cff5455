// What a download asks for, of whom and in which order, and how it ends.
#include <algorithm>
#include <map>
#include <set>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

TEST_CASE("a resumed download asks only for what is missing, in order from a lone source") {
    // A restart in the middle of 50 GiB must not start over.
    CoreRig rig;
    ChunkMap have(rig.grid.count());
    for (ChunkIndex i = 0; i < 10; ++i) have.set(i);
    rig.start(true, have);
    CHECK(rig.core.progress(rig.digest) == 10 * kChunkSizeMin);
    rig.source(1);
    auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 4);
    for (std::size_t i = 0; i < 4; ++i) CHECK(asked[i].chunk == 10 + i);
    CHECK(std::ranges::equal(asked[0].start_link, rig.chain.state_before(10)));
    CHECK(std::ranges::equal(asked[0].end_link, rig.chain.state_before(11)));
    rig.finish();
    REQUIRE(rig.all<Completed>().size() == 1);
    CHECK(rig.all<FetchChunk>().size() == 6);
    CHECK(rig.all<Completed>()[0].chain == rig.chain);
    CHECK(rig.all<Completed>()[0].sources.at(0).chunks == 6);
    CHECK_FALSE(rig.core.downloading(rig.digest));
}

TEST_CASE("a download whose chunks are all here ends when it has the links, though nothing more is to be fetched") {
    // A stop in its last moment leaves a full map and no chain: who waited for the whole blob waited for ever.
    CoreRig rig;
    rig.start(false, ChunkMap(rig.grid.count(), true));
    rig.source(1);
    const auto asked = rig.sent<wire::ChainRequest>();
    REQUIRE(asked.size() == 1);
    const ByteView links = rig.chain.bytes();
    const wire::ChainPage page{rig.digest, rig.grid.blob_size(), 0, Bytes(links.begin(), links.end())};
    rig.core.on_message(rig.now, node(1), page, rig.out);
    REQUIRE(rig.all<Completed>().size() == 1);
    CHECK(rig.all<Completed>()[0].chain == rig.chain);
    CHECK(rig.all<FetchChunk>().empty());
}

TEST_CASE("what one peer sent is told apart by the road it came by") {
    // `fastreg blob` must not call a chunk RDMA's because the next one would be.
    CoreRig rig(3);
    rig.start();
    rig.source(1);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 3);
    rig.arrive(asked[0], ChunkOutcome::stored, Road::tcp);
    rig.arrive(asked[1], ChunkOutcome::stored, Road::rdma);
    rig.arrive(asked[2], ChunkOutcome::stored, Road::rdma);
    REQUIRE(rig.all<Completed>().size() == 1);
    const auto shares = rig.all<Completed>()[0].sources;
    REQUIRE(shares.size() == 2);
    CHECK(shares[0].road == Road::tcp);
    CHECK(shares[0].chunks == 1);
    CHECK(shares[1].road == Road::rdma);
    CHECK(shares[1].chunks == 2);
    CHECK(shares[1].bytes == rig.grid.blob_size() - kChunkSizeMin);
}

TEST_CASE("the first chunk asked for has no start link, the last one no end link") {
    // These two ends are the hash's own initial value and the digest itself.
    CoreRig rig(2);
    rig.start();
    rig.source(1);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 2);
    CHECK(asked[0].start_link.empty());
    CHECK(asked[0].end_link.size() == 32);
    CHECK(asked[1].start_link.size() == 32);
    CHECK(asked[1].end_link.empty());
}

TEST_CASE("the last chunk counts as streamable only when all of the reader's part hold") {
    // A client must never get the last byte of what is not proven; who reads the end of a layer, where the list of an
    // image's files is, waited for all of it.
    CoreRig rig(3);
    rig.start();
    rig.source(1);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 3);
    rig.arrive(asked[2]);
    CHECK(rig.core.verified_run(rig.digest, 2 * kChunkSizeMin) == rig.grid.blob_size());
    CHECK(rig.core.verified_run(rig.digest, kChunkSizeMin) == kChunkSizeMin);
    rig.arrive(asked[0]);
    CHECK(rig.core.progress(rig.digest) == kChunkSizeMin);
    rig.arrive(asked[1]);
    const auto progress = rig.all<Progress>();
    REQUIRE_FALSE(progress.empty());
    CHECK(progress.back().complete);
    CHECK(progress.back().verified_prefix == rig.grid.blob_size());
}

TEST_CASE("many sources: at most two requests each, and four in all") {
    // More outstanding makes nodes convoy; fewer leaves the link idle.
    CoreRig rig(64);
    rig.start();
    for (unsigned n = 1; n <= 6; ++n) rig.source(n);
    CHECK(rig.core.status(rig.digest)->outstanding >= 4);
    CHECK(rig.core.status(rig.digest)->outstanding <= 7);  // 4 + 3 RTT / tau, nothing measured yet
    // Each that ends is followed by one more, and no node ever has more than two.
    std::map<NodeId, int> each;
    for (std::size_t i = 0; i < rig.out.size() && rig.core.downloading(rig.digest); ++i) {
        const Action action = rig.out[i];
        const auto* fetch = std::get_if<FetchChunk>(&action);
        if (fetch == nullptr) continue;
        each.clear();
        for (const FetchChunk& open : rig.all<FetchChunk>()) ++each[open.from];
        rig.now = rig.now + 1ms;
        rig.arrive(*fetch);
    }
    CHECK(rig.all<Completed>().size() == 1);
    for (const auto& [from, count] : each) CHECK(count >= 4);  // spread over all six
    CHECK(each.size() == 6);
}

TEST_CASE("a blob of one chunk is asked for in the same breath as its holder is known") {
    // Configs and small layers: the round trip for a map would double their time.
    CoreRig rig(1);
    rig.start(false);
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}, {node(2), true}}, rig.out);
    REQUIRE(rig.all<FetchChunk>().size() == 1);
    const FetchChunk first = rig.all<FetchChunk>()[0];
    rig.core.on_message(rig.now, first.from, wire::NotHere{first.request, rig.digest, true}, rig.out);
    REQUIRE(rig.all<WrongHint>().size() == 1);
    REQUIRE(rig.all<FetchChunk>().size() == 2);
    CHECK(rig.all<FetchChunk>()[1].from != first.from);
    rig.arrive(rig.all<FetchChunk>()[1]);
    CHECK(rig.all<Completed>().size() == 1);
}

TEST_CASE("a blob of one chunk whose only holder is gone is given up like any other") {
    // Found in the simulator: each new dial took the holder for one that answers, and the client waited for ever.
    CoreRig rig(1);
    rig.start(false);
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);
    for (int dial = 0; dial < 12; ++dial) {
        rig.wait(200ms);  // too short to be taken for silence
        rig.core.on_link_down(rig.now, node(1), rig.out);
        rig.wait(1s);
    }
    REQUIRE(rig.all<Failed>().size() == 1);
    CHECK(rig.all<Failed>()[0].error.code == Errc::unavailable);
}

TEST_CASE("among 10,000 members the time in line at an owner is no time without a source") {
    // All guessed the same holders after five seconds, and gave up after ten.
    CoreRig rig;
    for (unsigned n = 1; n <= 10'000; ++n) {
        rig.core.on_member(rig.now, {.id = node(n), .state = MemberState::alive}, rig.out);
    }
    rig.start();
    rig.wait(15s);
    CHECK(std::ranges::none_of(rig.all<LookUp>(), &LookUp::in_vain));
    SUBCASE("nobody has it") { rig.core.on_holders(rig.now, rig.digest, {}, {}, rig.out); }
    SUBCASE("no answer comes") { rig.wait(4s); }
    rig.wait(9s);
    CHECK(rig.all<Failed>().empty());
    rig.wait(2s);
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("a blob of one chunk comes from a holder that was out of reach for a moment") {
    CoreRig rig(1);
    rig.start(false);
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);
    rig.core.on_link_down(rig.now, node(1), rig.out);
    rig.wait(1100ms);
    REQUIRE(rig.sent<wire::Interest>().size() == 2);
    rig.map(1, rig.grid.blob_size());
    REQUIRE(rig.all<FetchChunk>().size() == 2);
    rig.arrive(rig.all<FetchChunk>()[1]);
    CHECK(rig.all<Completed>().size() == 1);
}

TEST_CASE("a peer that tells of all chunks and has no links for them keeps no download alive") {
    // It counted as a source for ever, and the client was neither given the blob nor refused (seed 386).
    CoreRig rig;
    rig.start(false);
    rig.source(1, ChunkMap(rig.grid.count(), true));
    for (int turn = 0; turn < 110; ++turn) {
        rig.core.on_message(rig.now, node(1), wire::ChainPage{rig.digest, rig.grid.blob_size(), 0, {}}, rig.out);
        rig.wait(100ms);
    }
    CHECK(rig.sent<wire::ChainRequest>().size() > 10);
    REQUIRE(rig.all<Failed>().size() == 1);
    CHECK(rig.all<Failed>()[0].error.code == Errc::unavailable);
}

TEST_CASE("a peer that claims the whole blob and gives no links is waited for as long as it may hash, and no longer") {
    // It counted as a source for ever, however it went about it.
    CoreRig rig;
    std::optional<Bytes> page;
    SUBCASE("it says nothing") {}
    SUBCASE("it has none yet") { page = Bytes{}; }
    SUBCASE("it gives the first link again and again") { page = Bytes(32); }
    ChunkMap have(rig.grid.count());
    have.set(0);
    rig.start(false, have);
    rig.source(1);
    const auto stall = [&](Duration span) {
        for (const Instant end = rig.now + span; rig.now < end; rig.wait(100ms)) {
            if (!page) continue;
            rig.core.on_message(rig.now, node(1), wire::ChainPage{rig.digest, rig.grid.blob_size(), 0, *page}, rig.out);
        }
    };
    stall(35s);
    CHECK(rig.all<Failed>().empty());
    stall(10s);
    REQUIRE(rig.all<Failed>().size() == 1);
    CHECK(rig.all<Failed>()[0].error.code == Errc::unavailable);
}

TEST_CASE("a holder that was silent in an earlier download has its time to hash like any other") {
    // Only a byte of a chunk made it a source again, and none is asked for without links.
    CoreRig rig;
    rig.start();
    rig.source(1);
    rig.wait(1s);
    rig.core.cancel(rig.now, rig.digest, rig.out);
    rig.wait(1h);
    rig.start(false);
    rig.source(1);
    rig.wait(25s);
    CHECK(rig.all<Failed>().empty());
}

TEST_CASE("a peer that tells of all chunks and does not answer for their links keeps no download alive") {
    CoreRig rig;
    rig.start(false);
    rig.source(1, ChunkMap(rig.grid.count(), true));
    rig.wait(12s);
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("while a whole copy gives no links, those of two other downloaders do") {
    // In a large swarm most nodes have no whole copy for a neighbour: one that claimed to be one held them up for ever.
    CoreRig rig;
    rig.start(false);
    rig.source(1);
    for (const unsigned n : {2U, 3U}) rig.source(n, ChunkMap(rig.grid.count(), true));
    rig.wait(500ms);
    const ByteView links = rig.chain.bytes();
    for (const auto& [to, request] : rig.sent<wire::ChainRequest>()) {
        if (to == node(1)) continue;
        const wire::ChainPage page{rig.digest, rig.grid.blob_size(), 0, Bytes(links.begin(), links.end())};
        rig.core.on_message(rig.now, to, page, rig.out);
    }
    rig.finish();
    CHECK(rig.all<Completed>().size() == 1);
}

TEST_CASE("a full disk is told at once, and nothing more is asked for until it is known where to") {
    // Every further chunk would fail too; who reads it may get it through memory (pass_test.cc).
    CoreRig rig;
    rig.start();
    rig.source(1);
    rig.arrive(rig.all<FetchChunk>()[0], ChunkOutcome::disk_full);
    REQUIRE(rig.all<NoRoom>().size() == 1);
    CHECK(rig.all<NoRoom>()[0].error.code == Errc::no_space);
    CHECK(rig.all<CancelFetch>().size() == 4);
    CHECK(rig.all<Failed>().empty());
    rig.core.cancel(rig.now, rig.digest, rig.out);  // nobody reads it
    CHECK(rig.sent<wire::Done>().size() == 1);
    CHECK(rig.core.active_downloads() == 0);
}

TEST_CASE("a part of a blob that somebody reads comes before the rest") {
    // A range request on a 50 GiB layer must not wait for 49 GiB.
    CoreRig rig(64);
    rig.start();
    rig.core.add_reader(rig.now, rig.digest, 1, 40 * kChunkSizeMin, 44 * kChunkSizeMin, rig.out);
    ChunkMap most(rig.grid.count(), true);
    most.clear(0);
    for (unsigned n = 1; n <= 3; ++n) rig.source(n, most);
    std::set<ChunkIndex> asked;
    for (const FetchChunk& fetch : rig.all<FetchChunk>()) {
        asked.insert(fetch.chunk);
        if (fetch.chunk == 40) CHECK(fetch.urgent);
    }
    for (const ChunkIndex i : {40U, 41U, 42U, 43U}) CHECK(asked.contains(i));
}

TEST_CASE("a chunk that a reader waits for is hedged to a second source") {
    // One slow disk must not stall a client while others have the bytes.
    CoreRig rig(64);
    rig.start();
    rig.core.add_reader(rig.now, rig.digest, 1, 0, UINT64_MAX, rig.out);
    rig.source(1);
    rig.source(2);
    REQUIRE(rig.all<FetchChunk>()[0].chunk == 0);
    const FetchChunk slow = rig.all<FetchChunk>()[0];
    for (int i = 0; i < 5; ++i) {  // bytes trickle in, so the peer is not silent
        rig.wait(40ms);
        for (unsigned n = 1; n <= 2; ++n) rig.core.on_bytes(rig.now, node(n), slow.request, 1024);
    }
    std::vector<FetchChunk> copies;
    for (const FetchChunk& fetch : rig.all<FetchChunk>()) {
        if (fetch.chunk == 0) copies.push_back(fetch);
    }
    REQUIRE(copies.size() == 2);
    CHECK(copies[1].from != copies[0].from);
    CHECK(copies[1].urgent);
    CHECK_FALSE(copies[0].second_copy);
    CHECK(copies[1].second_copy);
    rig.arrive(copies[1]);
    const auto cancelled = rig.all<CancelFetch>();
    CHECK(std::ranges::any_of(cancelled, [&](const CancelFetch& c) { return c.request == slow.request; }));
    // Its late end is told apart from that of a chunk that somebody waits for.
    const auto end = [&](const FetchChunk& fetch) {
        return rig.core.on_chunk(rig.now, fetch.from, fetch.request, rig.digest, fetch.chunk, {ChunkOutcome::stored, 9},
                                 rig.out);
    };
    CHECK_FALSE(end(slow));
    CHECK(end(rig.all<FetchChunk>()[1]));
    CHECK_FALSE(end(rig.all<FetchChunk>()[1]));
}

TEST_CASE("nobody has it: look-ups back off, and the download fails after ten seconds") {
    // Ten seconds is what a client can wait for; a look-up storm is what a cluster cannot.
    CoreRig rig;
    rig.start();
    for (int i = 0; i < 150 && rig.all<Failed>().empty(); ++i) {
        const auto before = rig.all<LookUp>().size();
        rig.core.on_lookup_failed(rig.now, rig.digest, rig.out);
        while (rig.all<LookUp>().size() == before && rig.all<Failed>().empty()) rig.wait(100ms);
    }
    REQUIRE(rig.all<Failed>().size() == 1);
    CHECK(rig.all<Failed>()[0].error.code == Errc::unavailable);
    CHECK(rig.all<LookUp>().size() >= 4);
    CHECK(rig.all<LookUp>().size() <= 7);
    CHECK(rig.core.next_deadline() == Instant::never());
}

TEST_CASE("two downloads share the outstanding requests and neither starves") {
    // Forty layers at once must not mean forty times the requests.
    CoreRig rig(64);
    rig.start();
    Digest other = rig.digest;
    other.value[0] = std::byte{9};
    rig.core.want(rig.now, other, rig.grid.blob_size(), {}, rig.chain, rig.out);
    rig.core.on_opened(rig.now, other, {}, {}, rig.out);
    rig.source(1);
    rig.core.on_holders(rig.now, other, {}, {{node(1), true}}, rig.out);
    wire::Map map;
    map.digest = other;
    map.size = rig.grid.blob_size();
    map.complete = true;
    map.chunks = ChunkMap(rig.grid.count(), true);
    rig.core.on_message(rig.now, node(1), map, rig.out);
    std::size_t of_other = 0;
    const auto asked = rig.all<FetchChunk>();
    for (const FetchChunk& fetch : asked) of_other += fetch.digest == other ? 1 : 0;
    CHECK(asked.size() <= 6);
    CHECK(of_other <= 2);
    rig.arrive(asked[0]);
    rig.arrive(asked[1]);
    of_other = 0;
    for (const FetchChunk& fetch : rig.all<FetchChunk>()) of_other += fetch.digest == other ? 1 : 0;
    CHECK(of_other >= 1);
    rig.core.cancel(rig.now, rig.digest, rig.out);
    CHECK(rig.core.active_downloads() == 1);
}

TEST_CASE("a member that died is asked for nothing more, and its chunks are asked elsewhere") {
    // Gossip knows sooner than a timer.
    CoreRig rig(64);
    rig.start();
    rig.source(1);
    rig.source(2);
    rig.out.clear();
    Member dead;
    dead.id = node(1);
    dead.state = MemberState::dead;
    rig.core.on_member(rig.now, dead, rig.out);
    for (const FetchChunk& fetch : rig.all<FetchChunk>()) CHECK(fetch.from == node(2));
    CHECK(rig.core.status(rig.digest)->outstanding >= 4);
}

TEST_CASE("a node that stood still does not hold that against its sources") {
    // A machine that was suspended for ten seconds gave up all that it was pulling.
    CoreRig rig;
    rig.start();
    const auto pass = [&](Duration step, int times) {
        for (int i = 0; i < times; ++i) {
            rig.now = rig.now + step;
            rig.core.on_deadline(rig.now, rig.out);
        }
    };
    pass(100ms, 5);
    pass(60s, 1);
    pass(100ms, 95);
    CHECK(rig.all<Failed>().empty());
    pass(100ms, 10);
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("a node that stood still blames nobody whom it was asking") {
    // It dropped their links and called them silent for a minute, with their chunks in its sockets.
    CoreRig rig;
    rig.start();
    rig.source(1);
    REQUIRE_FALSE(rig.all<FetchChunk>().empty());
    rig.now = rig.now + 5s;
    rig.core.on_deadline(rig.now, rig.out);
    CHECK(rig.all<DropLink>().empty());
    CHECK_FALSE(rig.core.overdue(rig.now, node(1)));
    rig.wait(5s);
    CHECK(rig.core.overdue(rig.now, node(1)));  // now it is its own silence
}

TEST_CASE("a download tells whom it asked, what they said, how fast it is, and what it waits for") {
    // `fastreg why` is made of this: a word that is not true sends an operator to the wrong node.
    CoreRig rig;
    rig.start();
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}, {node(2), true}}, rig.out);
    rig.map(1, rig.grid.blob_size());
    auto view = *rig.core.explain(rig.now, rig.digest);
    REQUIRE(view.peers.size() == 2);
    CHECK(view.peers[0].node == node(1));
    CHECK(view.peers[0].said == Said::answers);
    CHECK(view.peers[0].chunks == 16);
    CHECK(view.peers[0].asked > 0);
    CHECK(view.peers[1].said == Said::waited_for);
    CHECK(view.have == 0);
    CHECK(view.last_chunk == Instant::never());
    REQUIRE(view.awaited);  // nobody reads, as in a preheat
    CHECK_FALSE(view.awaited->by_reader);
    CHECK(view.awaited->chunk == rig.all<FetchChunk>().front().chunk);
    rig.core.add_reader(rig.now, rig.digest, 1, kChunkSizeMin, 5 * kChunkSizeMin, rig.out);
    rig.now = rig.now + 100ms;
    view = *rig.core.explain(rig.now, rig.digest);
    REQUIRE(view.awaited);
    CHECK(view.awaited->chunk == 1);
    CHECK(view.awaited->asked_of == std::vector{node(1)});
    CHECK(view.awaited->asked == 100ms);
    rig.core.drop_reader(rig.now, rig.digest, 1, rig.out);
    rig.arrive(rig.all<FetchChunk>().front());
    view = *rig.core.explain(rig.now, rig.digest);
    CHECK(view.have == 1);
    CHECK(view.bytes_per_second > kChunkSizeMin);
    CHECK(view.just_begun);
    CHECK(view.last_chunk == rig.now);
    rig.core.on_message(rig.now, node(2), wire::NotHere{0, rig.digest, true}, rig.out);
    rig.now = rig.now + 600ms;
    view = *rig.core.explain(rig.now, rig.digest);
    CHECK(view.peers[1].said == Said::not_here);
    CHECK(view.peers[0].silent >= 500ms);
    CHECK_FALSE(rig.core.explain(rig.now, Digest{}));
    // A liar is in quarantine, with the reason; and a pull that fails says what each had said.
    rig.core.on_message(rig.now, node(1), wire::Have{rig.digest, {rig.grid.count()}}, rig.out);
    const auto quarantines = rig.core.quarantines(rig.now);
    REQUIRE(quarantines.size() == 1);
    CHECK(quarantines[0].node == node(1));
    CHECK(quarantines[0].digest == rig.digest);
    CHECK(quarantines[0].why == "claims chunk 16 of 16");
    CHECK(quarantines[0].until > rig.now);
    rig.wait(15s);
    const auto failed = rig.all<Failed>();
    REQUIRE(failed.size() == 1);
    REQUIRE(failed[0].said.size() == 2);
    CHECK(failed[0].said[0].said == Said::refused);
    CHECK(rig.core.quarantines(rig.now + 60s).empty());
}

TEST_CASE("of hundreds of nodes a download tells its neighbours first, and how old a refusal is") {
    // One whose last word was "busy" was cut off behind 64 that had never been asked.
    CoreRig rig;
    rig.start();
    rig.source(255);
    rig.core.on_message(rig.now, node(255), wire::Busy{rig.all<FetchChunk>().front().request, rig.digest, {}}, rig.out);
    for (unsigned n = 1; n < 150; ++n) rig.core.on_holders(rig.now, rig.digest, {}, {{node(n), false}}, rig.out);
    rig.core.on_message(rig.now, node(1), wire::Busy{0, rig.digest, {}}, rig.out);  // it has no place
    const auto told = [&](unsigned n) {
        const auto peers = rig.core.explain(rig.now + 7s, rig.digest)->peers;
        CHECK(std::ranges::is_partitioned(peers, &PeerView::neighbour));
        const auto at = std::ranges::find(peers, node(n), &PeerView::node);
        REQUIRE(at != peers.end());
        return *at;
    };
    CHECK(told(255).neighbour);
    CHECK(told(255).busy_ago == 7s);
    CHECK_FALSE(told(1).neighbour);
    CHECK(told(1).said == Said::busy);
    CHECK(told(1).busy_ago == 7s);
    for (unsigned n = 256; n < 800; ++n) rig.core.on_holders(rig.now, rig.digest, {}, {{node(n), false}}, rig.out);
    rig.core.on_message(rig.now, node(900), wire::Interest{rig.digest, rig.grid.blob_size(), 0}, rig.out);
    CHECK(told(900).neighbour);  // there is no room for it among the candidates
}

TEST_CASE("a rate is that of the last seconds, and of the first moment as well") {
    Rate rate;
    CHECK(rate.per_second({}) == 0);
    Instant now{5'000'000'000};
    for (int i = 0; i < 20; ++i) rate.add(now = now + 100ms, 1000);
    CHECK(rate.per_second(now) == doctest::Approx(10'000).epsilon(0.1));
    for (int i = 0; i < 60; ++i) rate.add(now = now + 100ms, 2000);
    CHECK(rate.per_second(now) == doctest::Approx(20'000).epsilon(0.1));
    CHECK(rate.per_second(now + 10s) < 200);
}

TEST_CASE("a rate holds from one slow chunk to the next, and there is none when they stop") {
    // After 20 s without a chunk it was "450 B/s, about 1275 d to go".
    Rate rate;
    Instant now{5'000'000'000};
    rate.add(now, 4'000'000);
    CHECK(rate.just_begun());
    for (int i = 0; i < 8; ++i) {
        rate.add(now = now + 4s, 4'000'000);
        CHECK_FALSE(rate.just_begun());
        CHECK(rate.per_second(now) == doctest::Approx(1e6));
        CHECK(rate.per_second(now + 4s) == doctest::Approx(1e6));
    }
    CHECK(rate.per_second(now + 20s) == 0);
}

TEST_CASE("eight that know the beginning of a chain are not asked for it again and again") {
    // Four are remembered. Each further one pushed out another, which was then asked from the start: a loop without a
    // pause until the rest of the chain came.
    CoreRig rig;
    rig.start(false);
    ChunkMap last(rig.grid.count());
    last.set(rig.grid.count() - 1);
    for (unsigned n = 1; n <= 8; ++n) rig.source(n, last);
    const ByteView half = rig.chain.bytes().first(8 * 32);
    std::size_t from_start = 0;
    for (std::size_t i = 0, step = 0; step < 150; ++step) {
        for (; i < rig.out.size(); ++i) {
            const Action action = rig.out[i];
            const auto* send = std::get_if<Send>(&action);
            const auto* asked = send != nullptr ? std::get_if<wire::ChainRequest>(&send->message) : nullptr;
            if (asked == nullptr) continue;
            from_start += asked->offset == 0;
            const ByteView links = half.subspan(std::min<std::size_t>(asked->offset, half.size()));
            rig.core.on_message(rig.now, send->to,
                                wire::ChainPage{rig.digest, rig.grid.blob_size(), asked->offset,
                                                Bytes(links.begin(), links.end())}, rig.out);
        }
        rig.wait(10ms);
    }
    CHECK(from_start >= 2);
    CHECK(from_start <= 5);  // two at a time
}

TEST_CASE("a peer that passed the links on before it had the whole blob is asked for them anew when it has") {
    // One such voice is not believed, and as it had said all there was to say it was not asked again: who had no other
    // source waited for ever (seed 84 of the simulator).
    CoreRig rig;
    rig.start(false);
    ChunkMap most(rig.grid.count(), true);
    most.clear(5);
    rig.source(1, most);
    const auto answer = [&] {
        const auto asked = rig.sent<wire::ChainRequest>();
        REQUIRE_FALSE(asked.empty());
        CHECK(asked.back().second.offset == 0);
        const ByteView links = rig.chain.bytes();
        const wire::ChainPage page{rig.digest, rig.grid.blob_size(), 0, Bytes(links.begin(), links.end())};
        rig.out.clear();
        rig.core.on_message(rig.now, node(1), page, rig.out);
    };
    rig.wait(1s);
    answer();
    rig.wait(5s);
    CHECK(rig.all<FetchChunk>().empty());
    rig.map(1, rig.grid.blob_size());
    rig.wait(1s);
    answer();
    rig.wait(1s);
    CHECK_FALSE(rig.all<FetchChunk>().empty());
}

TEST_CASE("a reader asks the first source for its next chunk only when that does not come") {
    // Among 500 nodes it is a few hops away most of the time. Asked at once, the source sent a sixth of the blob twice.
    CoreRig rig;
    rig.start();
    ChunkMap some(rig.grid.count(), true);
    some.clear(1);
    rig.source(2, some);
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);
    wire::Map map;
    map.digest = rig.digest;
    map.size = rig.grid.blob_size();
    map.complete = map.offering = true;
    rig.core.on_message(rig.now, node(1), map, rig.out);
    std::size_t answered = 0;
    const auto asks_source_within = [&](int tenths) {  // of a second; in each the neighbour gives a chunk
        for (; tenths > 0; --tenths) {
            rig.wait(100ms);
            rig.arrive(rig.all<FetchChunk>().at(answered++));
        }
        return std::ranges::count(rig.all<FetchChunk>(), node(1), &FetchChunk::from) > 0;
    };
    REQUIRE_FALSE(asks_source_within(5));
    rig.core.add_reader(rig.now, rig.digest, 1, rig.grid.offset_of(1), rig.grid.blob_size(), rig.out);
    CHECK_FALSE(asks_source_within(3));
    CHECK(asks_source_within(6));
}

TEST_CASE("a lost source is dialled at growing intervals, but the only one every second") {
    // A cable was away for 4 s, and the pull went on 5.8 s after it was back.
    const auto dials_in_eight_seconds = [](bool another_source) {
        CoreRig rig(256);
        rig.start();
        rig.source(1);
        rig.core.on_link_down(rig.now, node(1), rig.out);
        rig.out.clear();
        if (another_source) rig.source(2);
        std::size_t dials = 0;
        for (std::size_t tenth = 0; tenth < 85; ++tenth) {
            rig.wait(100ms);
            if (another_source) rig.arrive(rig.all<FetchChunk>().at(tenth));
            const auto to_lost = [](const auto& sent) { return sent.first == node(1); };
            if (std::cmp_equal(std::ranges::count_if(rig.sent<wire::Interest>(), to_lost), dials)) continue;
            ++dials;
            rig.core.on_link_down(rig.now, node(1), rig.out);
        }
        return dials;
    };
    CHECK(dials_in_eight_seconds(true) == 3);
    CHECK(dials_in_eight_seconds(false) == 8);
}

TEST_CASE("a partial file with all its chunks, whose links nobody gives, is told to nobody as a whole copy") {
    // The download failed, and the node went on answering as a holder of what it had not.
    CoreRig rig;
    rig.start(false, ChunkMap(16, true));
    rig.wait(60s);
    REQUIRE(rig.all<Failed>().size() == 1);
    rig.core.on_message(rig.now, node(1), wire::Interest{rig.digest, rig.grid.blob_size(), 1}, rig.out);
    CHECK(rig.sent<wire::Map>().empty());
    CHECK(rig.sent<wire::NotHere>().size() == 1);
}

TEST_CASE("a fetcher that has had each chunk once, and never all together, is no whole copy when it gives up") {
    CoreRig rig;
    rig.start();
    const ByteView link = rig.chain.state_before(1);
    rig.core.on_first_hand(rig.now, rig.digest, 0, Bytes(link.begin(), link.end()), rig.out);
    rig.source(1);
    ChunkMap came(16);
    came.set(0);
    for (std::size_t i = 0; !came.full(); ++i) {
        const FetchChunk fetch = rig.all<FetchChunk>().at(i);
        if (!came.set(fetch.chunk)) continue;
        rig.arrive(fetch);
        if (i == 0) rig.core.on_unlike(rig.now, rig.digest, {fetch.chunk}, rig.out);
    }
    REQUIRE(rig.all<Completed>().empty());
    rig.core.cancel(rig.now, rig.digest, rig.out);
    rig.out.clear();
    rig.core.on_message(rig.now, node(2), wire::Interest{rig.digest, rig.grid.blob_size(), 1}, rig.out);
    CHECK(rig.sent<wire::NotHere>().size() == 1);
}
