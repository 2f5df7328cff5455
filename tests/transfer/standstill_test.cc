// Nothing comes to a node: whom it asks next, and when.
#include <set>

#include "core_rig.h"
#include "transfer/peer.h"

namespace fastreg::transfer {
namespace {

/// All of a blob but one chunk has come from node 1, 100 ms for each. That one is asked of it, and does not come.
struct LastChunk : CoreRig {
    LastChunk() {
        start();
        source(1);
        for (std::size_t i = 0; i + 1 < grid.count(); ++i) {
            if (i % 4 == 0) wait(100ms);
            arrive(all<FetchChunk>().at(i));
        }
        out.clear();
    }
    /// Those that were asked for it in so long a time.
    std::vector<FetchChunk> asked_within(Duration span) {
        out.clear();
        wait(span);
        return all<FetchChunk>();
    }
};

/// The neighbours get their chunks one at a time, as behind a slow registry.
struct FewChunks : CoreRig {
    FewChunks() : CoreRig(64) { start(); }
    void gets(unsigned n, ChunkIndex chunk) { core.on_message(now, node(n), wire::Have{digest, {chunk}}, out); }
    /// That node gets it, is asked for it, and takes 100 ms.
    void comes_from(unsigned n, ChunkIndex chunk) {
        gets(n, chunk);
        wait(100ms);
        REQUIRE(all<FetchChunk>().back().from == node(n));
        arrive(all<FetchChunk>().back());
    }
};

/// Node 1 gets the blob from a registry, and offers it. Chunk 0 has just come, from node 2.
struct BehindFetcher : FewChunks {
    BehindFetcher() {
        for (const unsigned n : {1U, 2U, 3U}) source(n, ChunkMap(64));
        says_it_fetches(1);
        wait(1s);
        comes_from(2, 0);
        out.clear();
    }
    void says_it_fetches(unsigned n) {
        wire::Map map;
        map.digest = digest;
        map.size = grid.blob_size();
        map.offering = map.first_hand = true;
        map.chunks = ChunkMap(64);
        core.on_message(now, node(n), map, out);
    }
    /// The last request is told Busy after so long. Whom it went to.
    NodeId refused_after(Duration span) {
        const FetchChunk fetch = all<FetchChunk>().back();
        wait(span);
        core.on_message(now, fetch.from, wire::Busy{fetch.request, digest}, out);
        return fetch.from;
    }
    std::vector<FetchChunk> of_fetcher_within(Duration span) {
        wait(span);
        auto asked = all<FetchChunk>();
        std::erase_if(asked, [](const FetchChunk& fetch) { return fetch.from != node(1); });
        out.clear();
        return asked;
    }
};

}  // namespace

TEST_CASE("while nothing comes, one more peer is asked every 100 ms, beyond the share of the end-game") {
    // After the one copy that the share allows, each peer that did not answer cost 400 ms.
    LastChunk rig;
    for (unsigned n = 2; n <= 5; ++n) rig.source(n);
    CHECK(rig.all<FetchChunk>().size() + rig.asked_within(190ms).size() == 1);
    CHECK(rig.asked_within(100ms).size() == 1);
    const auto third = rig.asked_within(100ms);
    REQUIRE(third.size() == 1);
    CHECK(third[0].second_copy);
    SUBCASE("not while bytes come") {
        rig.core.on_bytes(rig.now, third[0].from, third[0].request, 1024);
        CHECK(rig.asked_within(190ms).empty());
    }
    SUBCASE("the next one at once, when one is busy") {
        rig.out.clear();
        rig.core.on_message(rig.now, third[0].from, wire::Busy{third[0].request, rig.digest}, rig.out);
        CHECK(rig.all<FetchChunk>().size() + rig.asked_within(10ms).size() == 1);
    }
}

TEST_CASE("a second copy is asked of those that were silent only when nobody else has it") {
    // Behind a registry few chunks can be had at a time. Three that trickle were asked for one of them in turn.
    FewChunks rig;
    const auto only = [](ChunkIndex chunk) {
        ChunkMap map(64);
        map.set(chunk);
        return map;
    };
    const auto comes_after = [&](Duration span) {
        rig.wait(span);
        rig.arrive(rig.all<FetchChunk>().back());
    };
    rig.source(1, only(0));
    comes_after(300ms);
    rig.source(3, only(2));
    comes_after(390ms);  // the worst choice by its times
    rig.source(2, only(1));
    rig.gets(1, 1);
    comes_after(210ms);  // from node 1; node 2 never answers
    rig.wait(3s);

    rig.gets(1, 9);
    for (const unsigned n : {2U, 3U}) rig.gets(n, 9);
    rig.out.clear();
    rig.wait(399ms);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 2);
    CHECK(asked[0].from == node(3));
    CHECK(asked[1].from == node(2));
}

TEST_CASE("a node that was silent keeps a chunk from others for 50 ms when nothing else comes") {
    // It alone had the chunk when it was asked. Others had it a moment later, and were asked after 200 ms.
    FewChunks rig;
    for (const unsigned n : {1U, 2U}) rig.source(n, ChunkMap(64));
    rig.comes_from(2, 0);
    rig.gets(1, 1);
    rig.wait(450ms);  // node 1 does not answer
    rig.comes_from(2, 1);
    rig.wait(1s);

    rig.comes_from(2, 2);
    rig.gets(1, 3);
    const FetchChunk trial = rig.all<FetchChunk>().back();
    REQUIRE(trial.from == node(1));
    rig.out.clear();
    rig.gets(2, 3);
    rig.wait(49ms);
    CHECK(rig.all<FetchChunk>().empty());
    SUBCASE("it stays silent") {
        rig.wait(2ms);
        REQUIRE(rig.all<FetchChunk>().size() == 1);
        CHECK(rig.all<FetchChunk>()[0].from == node(2));
    }
    SUBCASE("it answers, and has the usual time") {
        rig.core.on_bytes(rig.now, node(1), trial.request, kSignOfLife);
        rig.wait(140ms);
        CHECK(rig.all<FetchChunk>().empty());
    }
}

TEST_CASE("a node that has given a chunk since it was overdue has the usual time again") {
    // One that had been cut off asked for second copies after 50 ms for a minute, and was the last of its fan-out.
    FewChunks rig;
    for (const unsigned n : {1U, 2U}) rig.source(n, ChunkMap(64));
    rig.comes_from(2, 0);
    rig.gets(1, 1);
    rig.comes_from(2, 2);
    rig.gets(2, 1);
    rig.wait(100ms);
    rig.comes_from(2, 1);  // node 1 never answers for this one
    rig.wait(3s);
    REQUIRE(rig.core.overdue(rig.now, node(1)));

    rig.comes_from(1, 3);
    CHECK(rig.core.overdue(rig.now, node(1)));  // operators are told of it as before
    rig.gets(1, 4);
    REQUIRE(rig.all<FetchChunk>().back().from == node(1));
    rig.out.clear();
    rig.gets(2, 4);
    rig.wait(140ms);
    CHECK(rig.all<FetchChunk>().empty());
}

TEST_CASE("while nothing comes, a source that offers each chunk once is asked, too; ten times a second at most") {
    // It had given the chunk to one that withholds it, had nothing else to send, and was left alone for 500 ms.
    LastChunk rig;
    rig.offering_source(2);
    CHECK(rig.asked_within(199ms).empty());
    const auto asked = rig.asked_within(2ms);
    REQUIRE(asked.size() == 1);
    CHECK(asked[0].from == node(2));
    rig.core.on_message(rig.now, node(2), wire::Busy{asked[0].request, rig.digest}, rig.out);
    CHECK(rig.asked_within(98ms).empty());
    CHECK(rig.asked_within(2ms).size() == 1);
}

TEST_CASE("a node that has stood for 200 ms asks the fetcher for a chunk that it was not offered; no sooner") {
    // Each asked twice a second, whether it stood or not. Those that stood were then refused, or did not ask.
    BehindFetcher rig;
    rig.gets(1, 1);
    CHECK(rig.of_fetcher_within(199ms).empty());
    const auto asked = rig.of_fetcher_within(2ms);
    REQUIRE(asked.size() == 1);
    CHECK(asked[0].chunk == 1);
    CHECK_FALSE(asked[0].second_copy);
    rig.core.on_message(rig.now, node(1), wire::Busy{asked[0].request, rig.digest}, rig.out);
    CHECK(rig.of_fetcher_within(48ms).empty());
    CHECK(rig.of_fetcher_within(4ms).size() == 1);
}

TEST_CASE("the fetcher is asked for a second copy when the first was asked for 50 ms ago, and nothing is open") {
    BehindFetcher rig;
    rig.wait(300ms);
    rig.gets(2, 1);
    rig.gets(1, 1);
    CHECK(rig.of_fetcher_within(49ms).empty());  // on a fast link the chunk is here by then
    SUBCASE("nothing is") {
        const auto asked = rig.of_fetcher_within(2ms);
        REQUIRE(asked.size() == 1);
        CHECK(asked[0].chunk == 1);
        CHECK(asked[0].second_copy);
    }
    SUBCASE("another chunk is") {
        rig.gets(1, 2);
        const auto asked = rig.of_fetcher_within(2ms);
        REQUIRE(asked.size() == 1);
        CHECK(asked[0].chunk == 2);
    }
}

TEST_CASE("two that say they fetch cannot keep a chunk from a neighbour that has it, by turning it away in turn") {
    BehindFetcher rig;
    rig.says_it_fetches(3);
    for (const unsigned n : {1U, 3U}) rig.gets(n, 1);
    rig.wait(200ms);
    REQUIRE(rig.all<FetchChunk>().size() == 1);
    rig.gets(2, 1);
    for (int i = 0; i < 2 && rig.all<FetchChunk>().back().from != node(2); ++i) rig.refused_after(51ms);
    CHECK(std::ranges::count(rig.all<FetchChunk>(), node(2), &FetchChunk::from) == 1);
}

TEST_CASE("of two that say they fetch, one that is always busy does not take all turns") {
    BehindFetcher rig;
    rig.says_it_fetches(3);
    for (const unsigned n : {1U, 3U}) rig.gets(n, 1);
    rig.wait(200ms);
    for (int i = 0; i < 2; ++i) rig.refused_after(1ms);
    std::set<NodeId> asked;
    for (int i = 0; i < 2; ++i) {
        rig.wait(55ms);
        asked.insert(rig.refused_after(0ms));
    }
    CHECK(asked == std::set{node(1), node(3)});
}

TEST_CASE("a busy peer is asked again after 30 ms by a node to which nothing else comes") {
    // Half of tau is 200 ms on a slow link: two refusals in a row were a stall.
    BehindFetcher rig;
    Duration pause = 30ms;
    SUBCASE("it stands") {}
    SUBCASE("after half of tau, while another chunk comes") {
        rig.gets(3, 2);
        rig.core.on_bytes(rig.now, node(3), rig.all<FetchChunk>().back().request, 20'000);
        pause = 50ms;
    }
    rig.gets(2, 1);
    REQUIRE(rig.refused_after(1ms) == node(2));
    rig.out.clear();
    rig.wait(pause - 1ms);
    CHECK(rig.all<FetchChunk>().empty());
    rig.wait(2ms);
    CHECK(rig.all<FetchChunk>().size() == 1);
}

TEST_CASE("a chunk is told of at once when its other holder only offers, as a fetcher that has stopped") {
    BehindFetcher rig;
    rig.gets(1, 1);
    rig.comes_from(2, 1);
    const auto told = rig.sent<wire::Have>();
    CHECK(std::ranges::count(told, std::pair(node(3), wire::Have{rig.digest, {1}})) == 1);
}

TEST_CASE("a node that has stood for 200 ms says so, to one peer in 100 ms") {
    BehindFetcher rig;
    const auto says_stalled = [&](unsigned n, ChunkIndex chunk) {
        rig.gets(n, chunk);
        REQUIRE(rig.all<FetchChunk>().back().chunk == chunk);
        return rig.all<FetchChunk>().back().stalled;
    };
    rig.wait(199ms);
    CHECK_FALSE(says_stalled(2, 1));
    rig.wait(1ms);
    CHECK(says_stalled(3, 2));
    rig.wait(99ms);
    CHECK_FALSE(says_stalled(2, 3));
    rig.wait(1ms);
    CHECK(says_stalled(3, 4));
}

TEST_CASE("a node that waits for its first byte is not stalled") {
    FewChunks rig;
    rig.source(1, ChunkMap(64));
    rig.wait(1s);
    rig.gets(1, 0);
    REQUIRE(rig.all<FetchChunk>().size() == 1);
    CHECK_FALSE(rig.all<FetchChunk>()[0].stalled);
}

TEST_CASE("asking the fetcher for a spare copy keeps the chunk from a neighbour for 50 ms") {
    // The fetcher's refusal takes 100 ms, for requests queue behind the registry's bytes.
    BehindFetcher rig;
    rig.gets(1, 1);
    REQUIRE(rig.of_fetcher_within(200ms).size() == 1);
    rig.wait(10ms);
    rig.gets(2, 1);
    rig.wait(39ms);
    CHECK(rig.all<FetchChunk>().empty());
    rig.wait(2ms);
    REQUIRE(rig.all<FetchChunk>().size() == 1);
    CHECK(rig.all<FetchChunk>()[0].from == node(2));
    CHECK(rig.all<FetchChunk>()[0].stalled);  // the word was not spent on the fetcher
}

TEST_CASE("where a refusal takes long, a node says that it is stalled before it has had another") {
    for (const Duration took : {Duration(1ms), Duration(70ms)}) {
        BehindFetcher rig;
        rig.gets(2, 1);
        REQUIRE(rig.refused_after(took) == node(2));
        rig.out.clear();
        rig.wait(110ms - took);
        CHECK(rig.all<FetchChunk>().at(0).stalled == (took == 70ms));
    }
}

TEST_CASE("a stalled node whose neighbours have nothing asks first sources by turns, three times in one standstill") {
    FewChunks rig;
    rig.source(2, ChunkMap(64));
    rig.wait(1s);
    rig.comes_from(2, 0);
    rig.offering_source(1);
    rig.offering_source(3);
    rig.out.clear();
    rig.wait(199ms);
    CHECK(rig.all<FetchChunk>().empty());
    rig.wait(2ms);
    for (std::size_t times = 1; times <= 3; ++times) {
        REQUIRE(rig.all<FetchChunk>().size() == times);
        const FetchChunk fetch = rig.all<FetchChunk>().back();
        CHECK(fetch.from == node(times == 2 ? 3 : 1));
        CHECK(fetch.stalled);
        CHECK(fetch.chunk >= 32);  // far from those that are being offered
        rig.core.on_message(rig.now, fetch.from, wire::Busy{fetch.request, rig.digest}, rig.out);
    }
    rig.wait(400ms);
    CHECK(rig.all<FetchChunk>().size() == 3);
}

}  // namespace fastreg::transfer
