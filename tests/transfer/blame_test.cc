// Peers that are wrong, damage on the way, and who is named for it.
#include <algorithm>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

TEST_CASE("a peer that has a blob with another size is not asked for it, and not blamed") {
    // A size is a grid; a wrong one would make every chunk of it look damaged. But the one that was asked for may be
    // the wrong one: a mirrored manifest with a false size had every honest holder put into quarantine.
    CoreRig rig;
    rig.start();
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);
    rig.map(1, rig.grid.blob_size() + 1);
    rig.core.on_message(rig.now, node(2), wire::Interest{rig.digest, rig.grid.blob_size() + 1, 0}, rig.out);
    CHECK(rig.all<FetchChunk>().empty());
    CHECK(rig.all<Blame>().empty());
    CHECK(rig.core.quarantines(rig.now).empty());
    rig.wait(15s);
    REQUIRE(rig.all<Failed>().size() == 1);
    CHECK(rig.all<Failed>()[0].error.what.find("the manifest that names it may be wrong") != std::string::npos);
}

TEST_CASE("an unknown size is taken from two that agree, or from the only one there is") {
    // One liar must not choose the grid while honest nodes are about to answer.
    CoreRig rig;
    rig.core.want(rig.now, rig.digest, {}, {}, {}, rig.out);
    CHECK(rig.all<LookUp>().size() == 1);
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}, {node(2), true}, {node(3), true}}, rig.out);
    rig.map(1, 77);
    CHECK(rig.all<OpenPartial>().empty());
    rig.map(2, rig.grid.blob_size());
    CHECK(rig.all<OpenPartial>().empty());
    rig.map(3, rig.grid.blob_size());
    REQUIRE(rig.all<OpenPartial>().size() == 1);
    CHECK(rig.all<OpenPartial>()[0].size == rig.grid.blob_size());

    CoreRig lone;
    lone.core.want(lone.now, lone.digest, {}, {}, {}, lone.out);
    lone.core.on_holders(lone.now, lone.digest, {}, {{node(1), true}}, lone.out);
    lone.map(1, lone.grid.blob_size());
    CHECK(lone.all<OpenPartial>().size() == 1);
}

TEST_CASE("damage on the way is asked for again, three times from one node is its fault") {
    // A flaky cable is not a liar, but it is not a source either.
    CoreRig rig;
    rig.start();
    rig.source(1);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 4);
    rig.arrive(asked[0], ChunkOutcome::bad_checksum);
    rig.arrive(asked[1], ChunkOutcome::bad_checksum);
    CHECK(rig.all<Blame>().empty());
    rig.arrive(asked[2]);
    rig.arrive(asked[3], ChunkOutcome::bad_checksum);
    CHECK(rig.all<Blame>().size() == 1);
}

TEST_CASE("who passed a chain on and sends another chunk than it promises is not named") {
    // It may have been deceived by the maker of the chain and have learned better since.
    CoreRig rig;
    rig.start(false);
    ChunkMap some(rig.grid.count());
    for (ChunkIndex i = 0; i < 15; ++i) some.set(i);
    for (const unsigned n : {1U, 2U}) rig.source(n, some);
    rig.wait(20ms);
    for (const unsigned n : {1U, 2U}) {
        const auto links = rig.chain.bytes();
        wire::ChainPage page{rig.digest, rig.grid.blob_size(), 0, Bytes(links.begin(), links.end())};
        rig.core.on_message(rig.now, node(n), page, rig.out);
    }
    const auto asked = rig.all<FetchChunk>();
    REQUIRE_FALSE(asked.empty());
    rig.arrive(asked.front(), ChunkOutcome::bad_link);
    CHECK(rig.all<Blame>().empty());
    for (const auto& peer : rig.core.peers(rig.now)) {
        CHECK(peer.named == 0);
        CHECK_FALSE(peer.quarantined);  // it has not said yet by which links it goes
    }
}

TEST_CASE("who passed a forged chain on is asked for its links again once it has the whole blob") {
    // Seed 93516: it was the only source then, its links were not taken, and the pull had no end.
    CoreRig rig;
    rig.start(false);
    ChunkMap some(rig.grid.count());
    for (ChunkIndex i = 0; i < 15; ++i) some.set(i);
    const auto links = rig.chain.bytes();
    Bytes forged(links.begin(), links.end());
    for (std::byte& b : forged) b ^= std::byte{0x55};
    for (const unsigned n : {1U, 2U}) rig.source(n, some);
    rig.wait(20ms);
    for (const unsigned n : {1U, 2U}) rig.answer_chain(n, forged);
    rig.core.on_message(rig.now, node(2), wire::Done{rig.digest}, rig.out);

    rig.source(1);
    rig.arrive(rig.all<FetchChunk>().back(), ChunkOutcome::bad_link);
    rig.answer_chain(1, links);
    REQUIRE(rig.all<FetchChunk>().back().trial);
    const FetchChunk trial = rig.all<FetchChunk>().back();
    rig.out.clear();
    rig.arrive(trial);
    rig.source(1);
    rig.answer_chain(1, links);
    rig.finish();
    CHECK(rig.all<Completed>().size() == 1);
    CHECK(rig.all<Blame>().empty());
}

TEST_CASE("a holder is not named for the bad chunk of another that gave a part of the same chain") {
    // The holder's chain is right. Without it the download might find no other.
    CoreRig rig;
    rig.start(false);
    const auto links = rig.chain.bytes();
    const auto gives = [&](unsigned n, std::size_t from, std::size_t bytes) {
        const auto part = links.subspan(from, bytes);
        wire::ChainPage page{rig.digest, rig.grid.blob_size(), static_cast<std::uint32_t>(from),
                             Bytes(part.begin(), part.end())};
        rig.core.on_message(rig.now, node(n), page, rig.out);
    };
    ChunkMap some(rig.grid.count(), true);
    some.clear(15);
    for (const unsigned n : {1U, 2U}) rig.source(n, some);
    rig.wait(20ms);
    for (const unsigned n : {1U, 2U}) gives(n, 0, 32 * 8);
    rig.source(3);
    rig.wait(20ms);
    gives(3, 0, links.size());
    const auto asked = rig.all<FetchChunk>();
    const auto of_one = std::ranges::find(asked, node(1), &FetchChunk::from);
    REQUIRE(of_one != asked.end());
    rig.out.clear();
    rig.arrive(*of_one, ChunkOutcome::bad_link);
    rig.answer_chain(1, links);
    CHECK(rig.all<Blame>().empty());
    CHECK(std::ranges::equal(rig.core.links(rig.digest), links));
    CHECK_FALSE(rig.all<FetchChunk>().empty());
}

namespace {

/// A download from node 1, which gave the chain, and from node 2; and a second one that knows of no holder yet.
struct TwoDownloads : CoreRig {
    TwoDownloads() {
        start(false);
        ChunkMap some(grid.count(), true);
        some.clear(15);
        source(2, some);
        source(1);
        other.value[0] = std::byte{2};
        core.want(now, other, grid.blob_size(), {}, {}, out);
        core.on_opened(now, other, {}, {}, out);
        wait(20ms);
        const auto links = chain.bytes();
        core.on_message(now, node(1), wire::ChainPage{digest, grid.blob_size(), 0, Bytes(links.begin(), links.end())},
                        out);
    }
    /// That names node 1, and leaves node 2 in doubt.
    void bad_chunk_from(const NodeId& sender) {
        const auto asked = all<FetchChunk>();
        const auto fetch = std::ranges::find(asked, sender, &FetchChunk::from);
        REQUIRE(fetch != asked.end());
        arrive(*fetch, ChunkOutcome::bad_link);
        if (sender == node(2)) answer_chain(2, chain.bytes());
        REQUIRE(avoided());
    }
    /// Node 1 says Busy to everything. With `other_comes` a registry gives a chunk of the other blob each second.
    void is_refused_for(Duration span, bool other_comes) {
        for (ChunkIndex second = 0; second * 1s < span; ++second) {
            if (other_comes) core.on_first_hand(now, other, second, Bytes(32), out);
            for (int step = 0; step < 10; ++step) {
                for (const FetchChunk& fetch : all<FetchChunk>()) {
                    core.on_message(now, node(1), wire::Busy{fetch.request, digest, {}}, out);
                }
                wait(100ms);
            }
        }
    }
    [[nodiscard]] bool avoided() const {
        return std::ranges::any_of(core.peers(now), [](const PeerTotals& peer) { return peer.quarantined; });
    }
    template <class Message>
    [[nodiscard]] auto sent_of_other() {
        return std::ranges::count_if(all<Send>(), [this](const Send& send) {
            const auto* message = std::get_if<Message>(&send.message);
            return message != nullptr && message->digest == other;
        });
    }

    Digest other = digest;
};

}  // namespace

TEST_CASE("a sender in doubt goes free when the download ends without the truth") {
    // Nobody can tell any more whose fault it was.
    TwoDownloads rig;
    rig.bad_chunk_from(node(2));
    CHECK(rig.all<Blame>().empty());
    rig.core.cancel(rig.now, rig.digest, rig.out);
    CHECK_FALSE(rig.avoided());
}

TEST_CASE("a sender in doubt that goes free is asked for other blobs at once") {
    // Seed 4659: their downloads waited for the end of a quarantine that was lifted, and were given up first.
    TwoDownloads rig;
    rig.bad_chunk_from(node(2));
    rig.core.on_holders(rig.now, rig.other, {}, {{node(2), true}}, rig.out);
    rig.wait(1s);
    CHECK(rig.sent_of_other<wire::Interest>() == 0);
    rig.core.cancel(rig.now, rig.digest, rig.out);
    rig.wait(200ms);
    CHECK(rig.sent_of_other<wire::Interest>() == 1);
}

TEST_CASE("a chain is not doubted for a pause while other blobs have their turns") {
    // On the rig the forger's chain took its place; true chunks were thrown away, and bodies cut twice.
    TwoDownloads rig;
    rig.bad_chunk_from(node(2));
    SUBCASE("nothing comes") {
        rig.is_refused_for(3s, false);
        CHECK(rig.core.links(rig.digest).empty());
    }
    SUBCASE("chunks of another blob come") {
        rig.is_refused_for(10s, true);
        CHECK_FALSE(rig.core.links(rig.digest).empty());
        rig.is_refused_for(3s, false);
        CHECK(rig.core.links(rig.digest).empty());
    }
}

TEST_CASE("a liar that is named for one blob casts no doubt on the chain of another, and does not go free with it") {
    TwoDownloads rig;
    rig.core.on_message(rig.now, node(2), wire::Interest{rig.other, rig.grid.blob_size(), 1}, rig.out);
    rig.bad_chunk_from(node(2));
    rig.core.on_message(rig.now, node(2), wire::Have{rig.other, {99}}, rig.out);
    REQUIRE(rig.all<Blame>().size() == 1);
    rig.is_refused_for(3s, false);
    CHECK_FALSE(rig.core.links(rig.digest).empty());
    rig.core.cancel(rig.now, rig.digest, rig.out);
    CHECK(rig.avoided());
}

TEST_CASE("who is named for one blob is not asked for the links of another") {
    // Seed 4659, too: the liar gave its chain again, and the honest holder's chunks did not fit.
    TwoDownloads rig;
    rig.core.on_holders(rig.now, rig.other, {}, {{node(1), true}}, rig.out);
    rig.wait(20ms);
    wire::Map map;
    map.digest = rig.other;
    map.size = rig.grid.blob_size();
    map.complete = true;
    map.chunks = ChunkMap(rig.grid.count(), true);
    rig.core.on_message(rig.now, node(1), map, rig.out);
    rig.wait(20ms);
    rig.bad_chunk_from(node(1));
    const auto before = rig.sent_of_other<wire::ChainRequest>();
    REQUIRE(before > 0);
    rig.wait(1s);
    CHECK(rig.sent_of_other<wire::ChainRequest>() == before);
}

TEST_CASE("a download whose only source is in quarantine for another blob ends, and does not wait it out") {
    // The quarantine may last ten minutes; the client is told after ten seconds.
    CoreRig rig;
    rig.start();
    rig.source(1);
    Digest other = rig.digest;
    other.value[0] = std::byte{2};
    rig.core.want(rig.now, other, rig.grid.blob_size(), {}, rig.chain, rig.out);
    rig.core.on_opened(rig.now, other, {}, {}, rig.out);
    rig.core.on_holders(rig.now, other, {}, {{node(1), true}}, rig.out);
    wire::Map map;
    map.digest = other;
    map.size = rig.grid.blob_size();
    map.complete = true;
    map.chunks = ChunkMap(rig.grid.count(), true);
    rig.core.on_message(rig.now, node(1), map, rig.out);
    const auto asked = rig.all<FetchChunk>();
    for (const auto& fetch : asked) {
        const auto outcome = fetch.digest == other ? ChunkOutcome::refused : ChunkOutcome::bad_link;
        rig.core.on_chunk(rig.now, fetch.from, fetch.request, fetch.digest, fetch.chunk, {outcome}, rig.out);
    }
    REQUIRE_FALSE(rig.all<Blame>().empty());
    rig.wait(15s);
    const auto failed = rig.all<Failed>();
    CHECK(std::ranges::count(failed, other, &Failed::digest) == 1);
}

TEST_CASE("a client that comes to a download without a source gets a try of its own, but clients keep none for ever") {
    // Seed 2343: the last look-up was 5 s old, the home was back since, and who came a second before the end got 503.
    CoreRig rig;
    rig.start();
    rig.wait(9s);
    const auto before = rig.all<LookUp>().size();
    rig.core.on_wanted_again(rig.now, rig.digest, rig.out);
    rig.core.on_wanted_again(rig.now, rig.digest, rig.out);
    CHECK(rig.all<LookUp>().size() == before + 1);
    rig.wait(2s);
    CHECK(rig.all<Failed>().empty());
    for (int second = 0; second < 10; ++second) {
        rig.core.on_wanted_again(rig.now, rig.digest, rig.out);
        rig.wait(1s);
    }
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("the only holder was out of reach and then mute: it is asked again before the download is given up") {
    // Seed 202086: the question went to its life before a loss of power, and the pause after it had doubled to 16 s.
    CoreRig rig;
    rig.start();
    rig.core.on_holder(rig.now, rig.digest, {node(1), true}, rig.out);
    for (int time = 0; time < 4; ++time) {
        rig.core.on_link_down(rig.now, node(1), rig.out);
        rig.wait(1s);
    }
    rig.out.clear();
    rig.wait(4500ms);
    CHECK(rig.sent<wire::Interest>().size() == 1);
}

TEST_CASE("look-ups say when they were in vain, and a guess that has nothing is nobody's wrong hint") {
    CoreRig rig;
    rig.start();
    CHECK_FALSE(rig.all<LookUp>().back().in_vain);
    rig.wait(6s);
    CHECK(rig.all<LookUp>().back().in_vain);
    rig.core.on_holder(rig.now, rig.digest, {.node = node(1), .guessed = true}, rig.out);
    rig.core.on_holder(rig.now, rig.digest, {.node = node(2)}, rig.out);
    CHECK(rig.sent<wire::Interest>().size() == 2);
    for (const unsigned n : {1U, 2U}) {
        rig.core.on_message(rig.now, node(n), wire::NotHere{.digest = rig.digest}, rig.out);
    }
    REQUIRE(rig.all<WrongHint>().size() == 1);
    CHECK(rig.all<WrongHint>()[0].node == node(2));
    CHECK(rig.core.explain(rig.now, rig.digest)->peers.size() == 1);
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);  // it has got the blob since
    CHECK(rig.sent<wire::Interest>().size() == 3);
}

TEST_CASE("downloaders that come and go with a chunk whose links nobody gives keep no download for ever") {
    // Seed 35654: each counted as a source for a moment whenever it began anew, and the client got no answer.
    CoreRig rig;
    rig.start(false);
    ChunkMap first(rig.grid.count());
    first.set(0);
    for (int time = 0; time < 3; ++time) {
        rig.core.on_message(rig.now, node(1), wire::Interest{rig.digest, rig.grid.blob_size(), 0, 0}, rig.out);
        rig.map(1, rig.grid.blob_size(), first);
        rig.wait(4s);
        rig.core.on_message(rig.now, node(1), wire::Done{rig.digest}, rig.out);
    }
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("a node that offers a chunk again and again and has it not when asked keeps no download for ever") {
    // Seed 68744: it counted as a source for one round trip, and the time without a source began anew.
    CoreRig rig;
    rig.start();
    ChunkMap first(rig.grid.count());
    first.set(0);
    for (int time = 0; time < 20 && rig.all<Failed>().empty(); ++time) {
        rig.core.on_message(rig.now, node(1), wire::Interest{rig.digest, rig.grid.blob_size(), 0, 0}, rig.out);
        rig.map(1, rig.grid.blob_size(), first);
        rig.wait(100ms);
        REQUIRE(rig.all<FetchChunk>().size() > static_cast<std::size_t>(time));
        rig.core.on_message(rig.now, node(1), wire::NotHere{rig.all<FetchChunk>().back().request, rig.digest, false},
                            rig.out);
        rig.wait(600ms);
    }
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("links between chunks that were here before are not handed on as this node's own") {
    // Seed 52241: a forged one was never tried, the blob was right, and this node was named for the liar's chain.
    for (const bool resumed : {false, true}) {
        CAPTURE(resumed);
        CoreRig rig;
        ChunkMap before(rig.grid.count());
        for (ChunkIndex i = 3; resumed && i < 6; ++i) before.set(i);
        rig.start(false, before);
        rig.source(1);
        const ByteView links = rig.chain.bytes();
        rig.core.on_message(rig.now, node(1),
                            wire::ChainPage{rig.digest, rig.grid.blob_size(), 0, Bytes(links.begin(), links.end())},
                            rig.out);
        rig.finish();
        REQUIRE(rig.all<Completed>().size() == 1);
        rig.store.size = rig.grid.blob_size();
        rig.core.on_complete_blob(rig.now, rig.digest, rig.grid.blob_size(), rig.out);
        rig.core.on_message(rig.now, node(2), wire::ChainRequest{rig.digest, rig.grid.blob_size(), 0}, rig.out);
        CHECK(rig.all<NeedChain>().size() == (resumed ? 1 : 0));
    }
}

TEST_CASE("a liar that gives a chain and no chunk does not keep a pull from an honest holder") {
    // Its chain stood, the holder was shunned for chunks that did not fit it, and the pull waited for the liar.
    CoreRig rig;
    rig.start(false);
    const ByteView truth = rig.chain.bytes();
    Bytes forged(truth.begin(), truth.end());
    for (std::byte& b : forged) b ^= std::byte{0x55};
    const auto play = [&](const Send& send) {
        const bool liar = send.to == node(1);
        if (const auto* asked = std::get_if<wire::ChainRequest>(&send.message)) {
            const ByteView links = (liar ? ByteView(forged) : truth).subspan(asked->offset);
            rig.core.on_message(rig.now, send.to,
                                wire::ChainPage{rig.digest, rig.grid.blob_size(), asked->offset,
                                                Bytes(links.begin(), links.end())}, rig.out);
        } else if (std::holds_alternative<wire::Interest>(send.message)) {
            rig.map(liar ? 1 : 2, rig.grid.blob_size());
        }
    };
    const auto answer = [&](const FetchChunk& fetch) {
        if (fetch.from == node(1)) {
            rig.core.on_message(rig.now, fetch.from, wire::Busy{fetch.request, rig.digest, {}}, rig.out);
        } else {
            rig.arrive(fetch, rig.fits(fetch, truth) ? ChunkOutcome::stored : ChunkOutcome::bad_link);
        }
    };
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(1), true}}, rig.out);
    std::size_t seen = 0;
    for (int step = 0; step < 200 && rig.all<Completed>().empty(); ++step) {
        for (; seen < rig.out.size(); ++seen) {
            const Action action = rig.out[seen];
            if (const auto* send = std::get_if<Send>(&action)) play(*send);
            if (const auto* fetch = std::get_if<FetchChunk>(&action)) answer(*fetch);
        }
        if (step == 2) rig.core.on_holders(rig.now, rig.digest, {}, {{node(2), true}}, rig.out);
        rig.wait(50ms);
    }
    CHECK(rig.all<Completed>().size() == 1);
    for (const Blame& blame : rig.all<Blame>()) CHECK(blame.node != node(2));
}

TEST_CASE("chunks that a liar left in the partial file are given up, and who sends the true ones is not blamed") {
    // It had gone, with its chain; the next chunk that did not fit its bytes was held against the sender.
    CoreRig rig;
    ChunkMap left(rig.grid.count());
    left.set(0);
    rig.start(true, left);
    rig.source(1);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE_FALSE(asked.empty());
    rig.out.clear();
    rig.arrive(asked[0], ChunkOutcome::other_links);
    rig.core.on_unlike(rig.now, rig.digest, {0}, rig.out);
    CHECK(rig.all<Blame>().empty());
    REQUIRE(rig.all<Unverify>().size() == 1);
    CHECK(rig.all<Unverify>()[0].chunks == std::vector<ChunkIndex>{0});
    for (const FetchChunk& fetch : asked) {
        if (fetch.request != asked[0].request) rig.arrive(fetch);
    }
    rig.finish();
    CHECK(rig.all<Completed>().size() == 1);
    const auto again = rig.all<FetchChunk>();
    CHECK(std::ranges::count(again, ChunkIndex{0}, &FetchChunk::chunk) == 1);
}
