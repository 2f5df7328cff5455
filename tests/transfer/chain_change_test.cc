// When a download leaves its chain for another one without a proof, and when it does not (docs/decisions/0034).
#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

struct TwoChains : CoreRig {
    TwoChains() : truth(chain.bytes().begin(), chain.bytes().end()), forged(truth) {
        for (std::byte& byte : forged) byte ^= std::byte{0x55};
        start(false);
    }
    /// That node has the first chunks, and no other.
    void has(unsigned n, ChunkIndex count, bool first_hand = false) {
        wire::Map map{digest, grid.blob_size(), false, false, first_hand, ChunkMap(16), {}};
        for (ChunkIndex i = 0; i < count; ++i) map.chunks.set(i);
        core.on_holders(now, digest, {}, {{node(n), false}}, out);
        core.on_message(now, node(n), map, out);
    }
    /// Nodes 1 and 2 pass on so many chunks, which all come.
    void passed_on(ChunkIndex count, const Bytes& links) {
        for (const unsigned n : {1U, 2U}) has(n, count);
        for (const unsigned n : {1U, 2U}) answer_chain(n, first(count, links));
        finish();
        std::erase_if(out, [](const Action& action) { return std::holds_alternative<FetchChunk>(action); });
        REQUIRE(all<Have>().size() == count);
    }
    /// Node 4 gives the forged chain and all chunks, of which the last does not fit.
    void catch_forger() {
        source(4);
        answer_chain(4, forged);
        for (std::size_t i = 0; all<FetchChunk>().at(i).chunk != 15; ++i) arrive(all<FetchChunk>()[i]);
        arrive(all<FetchChunk>().back(), ChunkOutcome::bad_link);
    }
    /// For the first two links of node 3, which has begun anew.
    void leave_forged_chain() {
        passed_on(15, forged);
        has(3, 15);
        wait(600ms);
        has(3, 0, true);
        wait(100ms);
        answer_chain(3, first(2, truth));
    }
    static ByteView first(ChunkIndex count, const Bytes& links) { return ByteView(links).first(count * 32); }
    [[nodiscard]] bool goes_by(const Bytes& links) const {
        return !core.links(digest).empty() && core.links(digest)[0] == links[0];
    }
    [[nodiscard]] bool asked_for_links(unsigned n) const {
        return std::ranges::any_of(sent<wire::ChainRequest>(), [&](const auto& to) { return to.first == node(n); });
    }

    Bytes truth;
    Bytes forged;
};

}  // namespace

TEST_CASE_FIXTURE(TwoChains, "a whole chain of which nobody has the last chunk is left for that of who began anew") {
    // All stood still until that node had fetched the whole blob.
    passed_on(15, forged);
    out.clear();
    has(3, 15);
    wait(600ms);
    CHECK(sent<wire::ChainRequest>().empty());
    has(3, 0, true);
    wait(100ms);
    answer_chain(3, first(2, truth));
    CHECK(goes_by(truth));
    CHECK(all<Blame>().empty());
    // At once: for each Unverify the store copies what stays.
    REQUIRE(all<Unverify>().size() == 1);
    CHECK(all<Unverify>()[0].chunks.size() == 15);

    // The forger itself, of which this node knows no harm. Nodes went back to it, and cut their bodies a second time.
    core.on_link_down(now, node(3), out);
    const auto asks_for = [&](Duration span) {
        for (const Instant end = now + span; now < end && goes_by(truth); wait(100ms)) {
            source(4);
            for (const FetchChunk& fetch : all<FetchChunk>()) {
                core.on_message(now, node(4), wire::Busy{fetch.request, digest, {}}, out);
            }
            answer_chain(4, forged);
        }
    };
    asks_for(5s);
    CHECK(goes_by(truth));
    asks_for(3s);  // it may have been the true one after all
    CHECK(goes_by(forged));
}

TEST_CASE_FIXTURE(TwoChains, "a chunk that lands after it was given up goes with its chain") {
    // It stayed in the file, unknown. A fetcher met it, began anew, and cut a body that had only true bytes.
    for (const unsigned n : {1U, 2U}) has(n, 15);
    for (const unsigned n : {1U, 2U}) answer_chain(n, first(15, forged));
    const FetchChunk late = all<FetchChunk>().at(0);
    has(static_cast<unsigned>(late.from.bytes[0]), 0);
    const auto lands = [&] {
        const ChunkEnd end{ChunkOutcome::stored, kChunkSizeMin};
        REQUIRE_FALSE(core.on_chunk(now, late.from, late.request, digest, late.chunk, end, out));
        return core.on_late_chunk(now, late.from, digest, {late.chunk, late.start_link, late.end_link, end}, out);
    };
    const auto chain_goes = [&] { core.on_first_hand(now, digest, 0, Bytes(truth.begin(), truth.begin() + 32), out); };
    SUBCASE("before that is dropped: until then it counts") {
        CHECK(lands());
        CHECK(core.readable(digest, late.chunk));
        CHECK(core.status(digest)->sources.at(0).bytes == kChunkSizeMin);
        CHECK_FALSE(lands());
        CHECK(all<Unverify>().empty());
        chain_goes();
    }
    SUBCASE("after that was dropped") {
        chain_goes();
        REQUIRE(late.chunk != 0);
        CHECK_FALSE(lands());
    }
    REQUIRE(all<Unverify>().size() == 1);
    CHECK(all<Unverify>()[0].chunks == std::vector{late.chunk});
}

TEST_CASE_FIXTURE(TwoChains, "links that neighbours have are not waited for from those that have no more to give") {
    // These held all places for claims, and nobody else was asked for 2 s.
    for (const unsigned n : {1U, 2U, 3U}) {
        has(n, 2 * n);
        has(4, 2 * n);
        for (const unsigned giver : {n, 4U, n}) answer_chain(giver, first(2 * n, truth));
        finish();
        std::erase_if(out, [](const Action& action) { return std::holds_alternative<FetchChunk>(action); });
    }
    REQUIRE(core.links(digest).size() == 6 * 32);
    out.clear();
    SUBCASE("they are behind, too") {}
    SUBCASE("one has more, and does not answer") { has(4, 8); }
    SUBCASE("a fetcher does not answer") { has(9, 8, true); }
    for (const unsigned n : {5U, 6U}) has(n, 8);
    wait(199ms);
    CHECK_FALSE(asked_for_links(5));  // each new voice is heard from the first link on
    wait(1ms);
    for (const unsigned n : {5U, 6U}) answer_chain(n, first(8, truth));
    CHECK(core.links(digest).size() == 8 * 32);
}

TEST_CASE_FIXTURE(TwoChains, "who is asked on for links keeps its place: it would be asked for all for ever") {
    // As all are while chunks wait for the links that tell whether they may stay.
    catch_forger();
    wait(3s);
    out.clear();
    for (const unsigned n : {1U, 2U, 3U, 5U}) has(n, 1);
    has(6, 15);  // and never answers
    std::size_t from_start = 0;
    for (std::size_t i = 0, step = 0; step < 150 && from_start < 100; ++step, wait(10ms)) {
        for (; i < sent<wire::ChainRequest>().size() && from_start < 100; ++i) {
            const auto [to, asked] = sent<wire::ChainRequest>()[i];
            if (to == node(6)) continue;
            from_start += asked.offset == 0;
            const ByteView links = first(1, forged).subspan(asked.offset);
            const wire::ChainPage page{digest, asked.size, asked.offset, {links.begin(), links.end()}};
            core.on_message(now, to, page, out);
        }
    }
    CHECK(from_start == 4);
}

TEST_CASE_FIXTURE(TwoChains, "who has caught the forger and taken another chain does not go back for the deceived") {
    // The new chain counted as stalled from its first moment. At 28 nodes six clients had their bodies cut twice.
    catch_forger();
    wait(3s);
    for (const unsigned n : {1U, 2U}) has(n, 15);
    for (const unsigned n : {1U, 2U}) answer_chain(n, first(1, truth));
    REQUIRE(goes_by(truth));
    has(3, 15, true);
    answer_chain(3, forged);
    wait(1s);
    CHECK(goes_by(truth));
}

TEST_CASE_FIXTURE(TwoChains, "a whole chain is kept against a word while somebody has the chunks that are missing") {
    passed_on(15, truth);
    has(3, 15);
    has(3, 0, true);
    SUBCASE("one has the last chunk") {
        wait(600ms);
        has(1, 16);
        wait(300ms);
        answer_chain(3, first(2, forged));
    }
    SUBCASE("and without that against one that only passes links on") {
        has(3, 0);
        wait(600ms);
        answer_chain(3, first(2, forged));
        wait(3s);
    }
    CHECK(goes_by(truth));
    CHECK(all<Unverify>().empty());
}

TEST_CASE_FIXTURE(TwoChains, "a whole chain that many have left is left while its giver still has the last chunk") {
    // Each of 28 nodes waited for its turn at the forger, the last one for 2 s in which others had true chunks.
    passed_on(15, forged);
    has(4, 16);
    unsigned left = 0;
    SUBCASE("three of seven") { left = 3; }
    SUBCASE("two may be liars") { left = 2; }
    for (const unsigned n : {5U, 6U, 7U, 8U}) has(n, 15);
    for (unsigned n = 5; n < 5 + left; ++n) has(n, 0, n == 5);
    for (int i = 0; i < 6; ++i) {
        wait(100ms);
        for (const FetchChunk& fetch : all<FetchChunk>()) {
            core.on_message(now, node(4), wire::Busy{fetch.request, digest, {}}, out);
        }
    }
    CHECK(asked_for_links(5) == (left == 3));
    if (left == 3) answer_chain(5, first(2, truth));
    CHECK(goes_by(left == 3 ? truth : forged));
}

TEST_CASE_FIXTURE(TwoChains, "a whole chain that is taken again from the deceived gets no new time") {
    // Who had just caught the forger was the last to follow the new fetcher.
    catch_forger();
    wait(600ms);
    for (const unsigned n : {1U, 2U}) has(n, 15);
    for (const unsigned n : {1U, 2U}) answer_chain(n, forged);
    REQUIRE(goes_by(forged));
    has(3, 15);
    has(3, 0, true);
    wait(100ms);
    answer_chain(3, first(2, truth));
    CHECK(goes_by(truth));
}

TEST_CASE_FIXTURE(TwoChains, "who still goes by the chain that was left is asked for no chunk of the new one") {
    // All requests went to such nodes, and those that had a true chunk were asked 300 ms later.
    leave_forged_chain();
    REQUIRE(goes_by(truth));
    wait(100ms);
    CHECK(all<FetchChunk>().empty());
    has(1, 1);
    REQUIRE(all<FetchChunk>().size() == 1);
    CHECK(all<FetchChunk>()[0].from == node(1));
}

TEST_CASE_FIXTURE(TwoChains, "with bad news of a whole chain a short pause is enough to ask who began anew") {
    // 400 ms, the way of the links and that of a chunk were a stall of 700 ms.
    SUBCASE("many have left it") {
        passed_on(15, forged);
        for (const unsigned n : {5U, 6U}) has(n, 15);
        for (const unsigned n : {5U, 6U}) has(n, 0);
    }
    SUBCASE("its giver was caught, and it was taken again from the deceived") {
        catch_forger();
        for (const unsigned n : {1U, 2U}) has(n, 15);
        for (const unsigned n : {1U, 2U}) answer_chain(n, forged);
    }
    REQUIRE(goes_by(forged));
    wait(30ms);
    has(3, 15);
    has(3, 0, true);
    CHECK_FALSE(asked_for_links(3));
    wait(70ms);
    CHECK(asked_for_links(3));
}

TEST_CASE_FIXTURE(TwoChains, "who has left one chain does not doubt the next one in a short pause") {
    // Its neighbours withdraw the forged chunks one after the other, and that says nothing against the true chain.
    leave_forged_chain();
    has(3, 15, true);
    answer_chain(3, truth);
    REQUIRE(core.links(digest).size() == truth.size());
    for (const unsigned n : {5U, 6U, 7U}) has(n, 15);
    for (const unsigned n : {5U, 6U, 7U}) has(n, 0, n == 5);
    wait(200ms);
    CHECK_FALSE(asked_for_links(5));
    wait(300ms);
    CHECK(asked_for_links(5));
}

TEST_CASE_FIXTURE(TwoChains, "who withdrew chunks and has given some since is no bad news of the chain") {
    // Else, once a forgery is over, one liar could take the true chain away in any short pause.
    source(1);
    answer_chain(1, truth);
    for (const unsigned n : {5U, 6U, 7U}) {
        has(n, 15);
        has(n, 0);
        has(n, 15);
    }
    for (std::size_t i = 0; i < all<FetchChunk>().size(); ++i) {
        if (const FetchChunk fetch = all<FetchChunk>()[i]; fetch.chunk != 15) arrive(fetch);
    }
    REQUIRE(all<Have>().size() == 15);
    has(3, 15);
    has(3, 0, true);
    wait(300ms);
    CHECK_FALSE(asked_for_links(3));
}

TEST_CASE_FIXTURE(TwoChains, "a whole chain is not left in the first moments, when no source has been seen yet") {
    source(1);
    answer_chain(1, truth);
    has(3, 1);
    has(3, 0, true);
    wait(100ms);
    for (const auto& [to, request] : sent<wire::ChainRequest>()) CHECK(to == node(1));
}

TEST_CASE_FIXTURE(TwoChains, "two that contradict a whole chain, and each other, are one voice") {
    passed_on(15, truth);
    for (const unsigned n : {3U, 4U}) has(n, 15), has(n, 0);
    wait(600ms);
    answer_chain(3, first(2, forged));
    bool agree = false;
    SUBCASE("they differ") { forged[0] ^= std::byte{1}; }
    SUBCASE("they agree") { agree = true; }
    answer_chain(4, first(2, forged));
    CHECK(goes_by(agree ? forged : truth));
}

TEST_CASE_FIXTURE(TwoChains, "who said that it had the whole blob is named for its links, whatever it withdraws") {
    source(3);
    answer_chain(3, forged);
    has(3, 15);
    arrive(all<FetchChunk>().at(0), ChunkOutcome::bad_link);
    CHECK(all<Blame>().size() == 1);
}

TEST_CASE_FIXTURE(TwoChains, "who says that it fetches first hand takes no chain away by which chunks come") {
    // A forger said so of ten blobs, and each client had its bodies cut for several.
    passed_on(4, truth);
    has(3, 8, true);
    answer_chain(3, first(8, forged));
    for (ChunkIndex count = 5; count < 12; ++count) {
        wait(200ms);
        passed_on(count, truth);
    }
    CHECK(goes_by(truth));
    CHECK(all<Unverify>().empty());
    wait(500ms);  // now none comes: the two may be the liars
    CHECK(goes_by(forged));
}

TEST_CASE_FIXTURE(TwoChains, "a fetcher that has begun anew is not named for the links that it gave before") {
    // It had gone on behind a forger's chunks.
    has(3, 4, true);
    answer_chain(3, first(4, forged));
    has(3, 0, true);
    out.clear();
    has(3, 1, true);
    arrive(all<FetchChunk>().at(0), ChunkOutcome::bad_link);
    CHECK(all<Blame>().empty());
    CHECK(core.quarantines(now).empty());
}
