// A chunk does not fit the chain: its sender lies, or was deceived, or this node was.
#include <algorithm>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

enum class Deceived { sender, we };

/// Node 1 has the whole blob and gave its chain; node 2 has all but chunk 0, and has sent one that did not fit. The
/// forged chain joins the true one at chunk `joins`.
struct Dissent : CoreRig {
    explicit Dissent(Deceived who, ChunkIndex chunks = 16, ChunkIndex joins = 15)
        : CoreRig(chunks), truth(chain.bytes().begin(), chain.bytes().end()), forged(truth), some(chunks, true) {
        for (std::size_t i = 0; i < joins * 32; ++i) forged[i] ^= std::byte{0x55};
        some.clear(0);
        start(false);
        source(1);
        while (core.links(digest).size() < truth.size()) answer_chain(1, who == Deceived::we ? forged : truth);
        ChunkMap one(chunks);
        one.set(7);
        source(2, one);
        for (const FetchChunk& fetch : all<FetchChunk>()) {
            core.on_message(now, node(1), wire::Busy{fetch.request, digest, {}}, out);
        }
        REQUIRE(asked_of(2).size() == 1);
        arrive(asked_of(2)[0], ChunkOutcome::bad_link);
        map(2, grid.blob_size(), some);
        std::erase_if(out, [](const Action& action) { return std::holds_alternative<FetchChunk>(action); });
    }
    [[nodiscard]] std::vector<FetchChunk> asked_of(unsigned n) const {
        auto asked = all<FetchChunk>();
        std::erase_if(asked, [&](const FetchChunk& fetch) { return fetch.from != node(n); });
        return asked;
    }
    [[nodiscard]] std::vector<NodeId> named() const {
        std::vector<NodeId> nodes;
        for (const Blame& blame : all<Blame>()) nodes.push_back(blame.node);
        return nodes;
    }
    [[nodiscard]] wire::Have have_with_links(ChunkIndex chunk, ByteView links) const {
        const ByteView around = links.subspan((chunk - 1) * 32, grid.is_last(chunk) ? 32 : 64);
        return {digest, {chunk}, (chunk - 1) * 32, {around.begin(), around.end()}};
    }
    /// From node 1 alone.
    void to_the_end() {
        std::erase_if(out, [](const Action& action) { return std::holds_alternative<FetchChunk>(action); });
        wait(100ms);
        finish();
        REQUIRE(all<Completed>().size() == 1);
    }

    Bytes truth;
    Bytes forged;
    ChunkMap some;
};

}  // namespace

TEST_CASE("who was deceived and passed a forged chunk on is neither named nor in quarantine") {
    // On the rig one forger had three honest nodes named.
    Dissent rig(Deceived::sender);
    rig.some.clear(15);
    rig.map(2, rig.grid.blob_size(), rig.some);
    rig.answer_chain(2, rig.forged);
    CHECK(rig.core.quarantines(rig.now).empty());
    rig.to_the_end();
    CHECK(rig.asked_of(2).empty());
    CHECK(rig.named().empty());
}

TEST_CASE("who stands by the links that its chunk does not fit is avoided at once, and named when they are proven") {
    Dissent rig(Deceived::sender);
    rig.answer_chain(2, rig.truth);
    CHECK(rig.core.quarantines(rig.now).size() == 1);
    CHECK(rig.named().empty());
    rig.to_the_end();
    CHECK(rig.named() == std::vector{node(2)});
}

TEST_CASE("a liar whose quarantine was over before its lie was proven is in quarantine again") {
    // Only the log had its name.
    Dissent rig(Deceived::sender);
    rig.answer_chain(2, rig.truth);
    rig.wait(100ms);
    rig.now = rig.now + 31s;
    CHECK(rig.core.quarantines(rig.now).empty());
    rig.finish();
    CHECK(rig.core.convicted(rig.now, node(2)));
    CHECK(rig.core.quarantines(rig.now).size() == 1);
}

TEST_CASE("who withdrew its chunks before it answers has changed its chain meanwhile, and is a source again") {
    Dissent rig(Deceived::sender);
    rig.map(2, rig.grid.blob_size(), ChunkMap(16));
    rig.answer_chain(2, rig.truth);
    CHECK(rig.core.quarantines(rig.now).empty());
    rig.core.on_message(rig.now, node(2), wire::Have{rig.digest, {7}}, rig.out);
    CHECK(rig.asked_of(2).size() == 1);
}

TEST_CASE("a chunk that is withdrawn while it comes is not held against its sender") {
    Dissent rig(Deceived::sender);
    rig.map(2, rig.grid.blob_size(), ChunkMap(16));
    rig.core.on_message(rig.now, node(2), wire::Have{rig.digest, {7}}, rig.out);
    const FetchChunk fetch = rig.asked_of(2).at(0);
    rig.map(2, rig.grid.blob_size(), ChunkMap(16));
    rig.out.clear();
    rig.arrive(fetch, ChunkOutcome::bad_link);
    CHECK(rig.sent<wire::ChainRequest>().empty());
}

TEST_CASE("who excuses each bad chunk with a change of its chain is asked for three") {
    Dissent rig(Deceived::sender);
    for (int time = 0; time < 5; ++time) {
        const std::size_t before = rig.asked_of(2).size();
        rig.map(2, rig.grid.blob_size(), ChunkMap(16));
        rig.core.on_message(rig.now, node(2), wire::Have{rig.digest, {7}}, rig.out);
        if (rig.asked_of(2).size() > before) rig.arrive(rig.asked_of(2).back(), ChunkOutcome::bad_link);
    }
    CHECK(rig.asked_of(2).size() == 2);
}

TEST_CASE("one chunk of one honest node refutes a forged chain, wherever that joins the true one") {
    // Of 4,000 chunks the links take three pages.
    for (const auto& [chunks, joins] : {std::pair(16U, 15U), std::pair(16U, 9U), std::pair(4000U, 3990U)}) {
        CAPTURE(joins);
        Dissent rig(Deceived::we, chunks, joins);
        for (int page = 0; page < 3 && rig.asked_of(2).empty(); ++page) rig.answer_chain(2, rig.truth);
        REQUIRE(rig.asked_of(2).size() == 1);
        const FetchChunk trial = rig.asked_of(2)[0];
        CHECK(trial.trial);
        CHECK(trial.chunk == joins);
        CHECK(rig.fits(trial, rig.truth));
        rig.arrive(trial);
        CHECK(rig.named() == std::vector{node(1)});
        CHECK(rig.all<Have>().empty());
        rig.map(2, rig.grid.blob_size(), rig.some);
        rig.answer_chain(2, rig.truth);
        CHECK(rig.core.links(rig.digest).size() == std::min(rig.truth.size(), wire::kChainPageMax));
        CHECK(rig.core.links(rig.digest)[0] == rig.truth[0]);
    }
}

TEST_CASE("who stands by forged links that its chunk does not fit is not set free with them") {
    // Of 20 nodes that sent rubbish to a swarm of 1,000, which a forger had deceived, 12 were named by nobody.
    Dissent rig(Deceived::we);
    rig.answer_chain(2, rig.forged);
    rig.wait(10ms);
    // The forger is caught with a chunk that its own links do not fit.
    rig.arrive(rig.asked_of(1).at(0), ChunkOutcome::bad_link);
    REQUIRE(rig.core.links(rig.digest).empty());
    CHECK(rig.core.quarantines(rig.now).size() == 2);
    rig.out.clear();
    rig.source(3);
    rig.answer_chain(3, rig.truth);
    rig.finish();
    REQUIRE(rig.all<Completed>().size() == 1);
    CHECK(rig.named() == std::vector{node(2)});
}

TEST_CASE("a node that fails its trial takes no true chain away, and is named") {
    Dissent rig(Deceived::sender);
    rig.answer_chain(2, rig.forged);
    REQUIRE(rig.asked_of(2).size() == 1);
    rig.arrive(rig.asked_of(2)[0], ChunkOutcome::bad_link);
    CHECK(std::ranges::equal(rig.core.links(rig.digest), rig.truth));
    rig.to_the_end();
    CHECK(rig.named() == std::vector{node(2)});
}

TEST_CASE("the whole copy that wins a trial is a source again, though its place has gone to another") {
    // Its neighbours were all deceived: a node asked them for the true links, round and round, for more than a second.
    Dissent rig(Deceived::we);
    rig.source(3);
    const FetchChunk first = rig.asked_of(3).at(0);
    rig.arrive(first, ChunkOutcome::bad_link);
    for (unsigned n = 10; n < 60; ++n) rig.core.on_holder(rig.now, rig.digest, {node(n), true}, rig.out);
    rig.answer_chain(3, rig.truth);
    const FetchChunk trial = rig.asked_of(3).back();
    REQUIRE(trial.trial);
    rig.out.clear();
    rig.arrive(trial);
    SUBCASE("it has a place") { rig.map(3, rig.grid.blob_size()); }
    SUBCASE("it has none") { rig.core.on_message(rig.now, node(3), wire::Busy{0, rig.digest, {}, true}, rig.out); }
    rig.answer_chain(3, rig.truth);
    rig.finish();
    CHECK(rig.all<Completed>().size() == 1);
    CHECK(rig.named() == std::vector{node(1)});
}

TEST_CASE("the chunk of a trial that held is stored when the true links are here, and not sent again") {
    // It moved three times for each hop that the truth made: 1,000 nodes went by a forged chain for 2 s.
    Dissent rig(Deceived::we);
    rig.answer_chain(2, rig.truth);
    rig.arrive(rig.asked_of(2).at(0));
    rig.map(2, rig.grid.blob_size(), rig.some);
    rig.answer_chain(2, rig.truth);
    const FetchChunk kept = rig.asked_of(2).at(1);
    REQUIRE(kept.kept);
    CHECK(kept.chunk == 15);
    CHECK(rig.fits(kept, rig.truth));
    SUBCASE("its neighbours hear by which links") {
        rig.source(3, ChunkMap(16));
        rig.arrive(kept);
        rig.wait(50ms);
        CHECK(rig.sent<wire::Have>().at(0).second == rig.have_with_links(15, rig.truth));
    }
    SUBCASE("if it does not fit after all, nobody is to blame") {
        rig.arrive(kept, ChunkOutcome::bad_link);
        rig.map(2, rig.grid.blob_size());
        rig.finish();
        CHECK(rig.all<Completed>().size() == 1);
        CHECK(rig.named() == std::vector{node(1)});
    }
}

TEST_CASE("who tells of the deciding chunk with other links has its trial at once, and with the same ones none") {
    for (const ChunkIndex joins : {9U, 15U}) {
        for (const Deceived who : {Deceived::we, Deceived::sender}) {
            Dissent rig(who, 16, joins);
            rig.source(3, ChunkMap(16));
            rig.core.on_message(rig.now, node(3), rig.have_with_links(joins, rig.truth), rig.out);
            REQUIRE(rig.asked_of(3).size() == 1);
            CHECK(rig.asked_of(3)[0].trial == (who == Deceived::we));
            CHECK(rig.fits(rig.asked_of(3)[0], rig.truth));
        }
    }
}

TEST_CASE("links in a Have that are cut short, or lie anywhere, lead to no trial") {
    Dissent rig(Deceived::we);
    rig.source(3, ChunkMap(16));
    for (const std::uint32_t offset : {0U, 7U, 14U * 32, 15U * 32, UINT32_MAX}) {
        rig.core.on_message(rig.now, node(3), wire::Have{rig.digest, {15}, offset, Bytes(31)}, rig.out);
    }
    CHECK(std::ranges::none_of(rig.asked_of(3), &FetchChunk::trial));
}

TEST_CASE("a whole copy that offers a chunk is asked for its links, if another gave the chain") {
    // The one true source sent two chunks of three to nodes that could not use them.
    for (const Deceived who : {Deceived::we, Deceived::sender}) {
        Dissent rig(who);
        rig.offering_source(3);
        rig.core.on_message(rig.now, node(3), wire::Offer{rig.digest, rig.grid.blob_size(), 9}, rig.out);
        const FetchChunk offered = rig.asked_of(3).at(0);
        rig.answer_chain(3, rig.truth);
        const bool called_off = std::ranges::count(rig.all<CancelFetch>(), offered.request, &CancelFetch::request) > 0;
        CHECK(called_off == (who == Deceived::we));
        CHECK(rig.asked_of(3).back().trial == called_off);
        CHECK(rig.named().empty());
    }
}

TEST_CASE("other links in a Have, with no chunk to show for them, put no chain in doubt") {
    Dissent rig(Deceived::sender);
    rig.map(2, rig.grid.blob_size(), ChunkMap(16));
    rig.source(3, ChunkMap(16));
    rig.core.on_message(rig.now, node(3), rig.have_with_links(15, rig.forged), rig.out);
    REQUIRE(rig.asked_of(3).at(0).trial);
    rig.wait(3s);
    CHECK(std::ranges::equal(rig.core.links(rig.digest), rig.truth));
}
