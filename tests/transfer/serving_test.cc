// What a node gives to others: whole blobs, blobs that still grow, and offers.
#include <algorithm>
#include <map>
#include <set>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

TEST_CASE("a whole blob is served, its chain read once, and what is not here is said so") {
    // The other half of every transfer.
    CoreRig rig;
    const std::uint64_t size = rig.grid.blob_size();
    rig.core.on_message(rig.now, node(1), wire::GetChunk{1, rig.digest, size, 0, false}, rig.out);
    CHECK(rig.sent<wire::NotHere>().size() == 1);
    rig.store.size = size;
    rig.core.on_message(rig.now, node(1), wire::GetChunk{2, rig.digest, size, 3, false}, rig.out);
    REQUIRE(rig.all<ServeChunk>().size() == 1);
    CHECK(rig.all<ServeChunk>()[0].offset == 3 * kChunkSizeMin);
    CHECK(rig.all<ServeChunk>()[0].length == kChunkSizeMin);
    rig.core.on_message(rig.now, node(1), wire::GetChunk{3, rig.digest, size + 1, 3, false}, rig.out);
    CHECK(rig.sent<wire::NotHere>().size() == 2);
    for (unsigned n = 1; n <= 3; ++n) {
        rig.core.on_message(rig.now, node(n), wire::ChainRequest{rig.digest, size, 0}, rig.out);
    }
    CHECK(rig.all<NeedChain>().size() == 1);
    rig.core.on_chain(rig.now, rig.digest, rig.chain, rig.out);
    CHECK(rig.sent<wire::ChainPage>().size() == 3);
    rig.core.on_message(rig.now, node(4), wire::ChainRequest{rig.digest, size, 64}, rig.out);
    CHECK(rig.all<NeedChain>().size() == 1);
    CHECK(rig.sent<wire::ChainPage>().back().second.links.size() == rig.chain.bytes().size() - 64);
    rig.core.on_served(rig.now + 3ms, node(1), 2, true, rig.out);
    CHECK(rig.core.peers(rig.now).at(0).bytes_out == kChunkSizeMin);
    rig.core.on_blob_gone(rig.now, rig.digest, rig.out);
    rig.store.size.reset();
    rig.core.on_message(rig.now, node(1), wire::Interest{rig.digest, size, 0}, rig.out);
    CHECK(rig.sent<wire::NotHere>().size() == 3);
}

TEST_CASE("who asks again and again for a chain that is still made keeps nobody else from theirs") {
    // A large file is hashed for seconds, and a downloader repeats itself: ten of them took all the places there are.
    CoreRig rig;
    rig.store.size = rig.grid.blob_size();
    Digest other = rig.digest;
    other.value[1] = std::byte{9};
    for (int i = 0; i < 300; ++i) {
        rig.core.on_message(rig.now, node(1), wire::ChainRequest{rig.digest, rig.grid.blob_size(), 0}, rig.out);
    }
    rig.core.on_message(rig.now, node(2), wire::ChainRequest{other, rig.grid.blob_size(), 0}, rig.out);
    CHECK(rig.all<NeedChain>().size() == 2);
    CHECK(rig.sent<wire::ChainPage>().empty());
    rig.core.on_chain(rig.now, rig.digest, rig.chain, rig.out);
    CHECK(rig.sent<wire::ChainPage>().size() == 1);
}

TEST_CASE("what upstream sends first-hand is passed on, links and all, while it grows") {
    // A cold crowd must not wait for the fetcher to have the whole layer.
    CoreRig rig(8);
    rig.start(false);
    rig.core.on_message(rig.now, node(5), wire::Interest{rig.digest, rig.grid.blob_size(), 0}, rig.out);
    for (ChunkIndex i = 0; i < 3; ++i) {
        const ByteView link = rig.chain.state_before(i + 1);
        rig.core.on_first_hand(rig.now, rig.digest, i, Bytes(link.begin(), link.end()), rig.out);
    }
    CHECK(rig.core.progress(rig.digest) == 3 * kChunkSizeMin);
    rig.core.on_message(rig.now, node(5), wire::ChainRequest{rig.digest, rig.grid.blob_size(), 0}, rig.out);
    const auto pages = rig.sent<wire::ChainPage>();
    REQUIRE(pages.size() == 1);
    CHECK(pages[0].second.links.size() == 3 * 32);
    const auto maps = rig.sent<wire::Map>();
    REQUIRE_FALSE(maps.empty());
    CHECK(maps.back().second.first_hand);
    rig.wait(10ms);
    std::set<ChunkIndex> told;
    for (const auto& [to, have] : rig.sent<wire::Have>()) told.insert(have.chunks.begin(), have.chunks.end());
    CHECK(told == std::set<ChunkIndex>{0, 1, 2});
    rig.core.on_message(rig.now, node(5), wire::GetChunk{1, rig.digest, rig.grid.blob_size(), 2, false}, rig.out);
    rig.core.on_message(rig.now, node(5), wire::GetChunk{2, rig.digest, rig.grid.blob_size(), 3, false}, rig.out);
    CHECK(rig.all<ServeChunk>().size() == 1);
    CHECK(rig.sent<wire::NotHere>().size() == 1);
    for (ChunkIndex i = 3; i < 8; ++i) {
        Bytes link;
        if (i < 7) {
            const ByteView next = rig.chain.state_before(i + 1);
            link.assign(next.begin(), next.end());
        }
        rig.core.on_first_hand(rig.now, rig.digest, i, link, rig.out);
    }
    REQUIRE(rig.all<Completed>().size() == 1);
    CHECK(rig.all<Completed>()[0].chain == rig.chain);
}

namespace {

/// Gets a blob from a registry, which the nodes 1 to 3 want.
struct Fetcher : CoreRig {
    explicit Fetcher(bool with_chain = false, unsigned nodes = 3) : CoreRig(64) {
        start(with_chain);
        for (unsigned n = 1; n <= nodes; ++n) interest(n);
    }
    void interest(unsigned n) { core.on_message(now, node(n), wire::Interest{digest, grid.blob_size(), 0}, out); }
    void comes(ChunkIndex chunk) {
        const ByteView link = chain.state_before(chunk + 1);
        out.clear();
        core.on_first_hand(now, digest, chunk, Bytes(link.begin(), link.end()), out);
    }
    void take(const NodeId& to, ChunkIndex chunk) {
        core.on_message(now, to, wire::GetChunk{chunk + 1, digest, grid.blob_size(), chunk}, out);
        core.on_served(now, to, chunk + 1, true, out);
        core.on_message(now, to, wire::Have{digest, {chunk}}, out);
    }
    wire::Map said() { return sent<wire::Map>().back().second; }
};

}  // namespace

TEST_CASE("all know the link of a fetcher's chunk before one is offered it; those of a burst come together") {
    // It hung within the 5 ms between the two. The taker alone had the link, and all stood until the takeover.
    Fetcher rig;
    rig.comes(0);
    for (unsigned n = 1; n <= 3; ++n) {
        rig.core.on_message(rig.now, node(n), wire::ChainRequest{rig.digest, rig.grid.blob_size(), 0}, rig.out);
    }
    const auto told = [&] {
        return std::ranges::count_if(rig.sent<wire::Have>(), [](const auto& one) { return !one.second.links.empty(); });
    };
    rig.wait(20ms);
    rig.comes(1);
    CHECK(rig.sent<wire::Offer>().size() == 1);
    CHECK(told() == 3);
    rig.comes(2);
    rig.comes(3);
    CHECK(told() == 0);
    rig.wait(10ms);
    CHECK(told() == 3);
}

TEST_CASE("who gets a blob from a registry offers it while more comes, and is a source like any other when none does") {
    Fetcher rig;
    rig.comes(0);
    CHECK(rig.said().offering);
    CHECK_FALSE(rig.said().complete);
    REQUIRE(rig.sent<wire::Offer>().size() == 1);
    const NodeId first = rig.sent<wire::Offer>()[0].first;
    rig.comes(1);
    REQUIRE(rig.sent<wire::Offer>().size() == 1);
    const NodeId second = rig.sent<wire::Offer>()[0].first;
    CHECK(first != second);

    rig.out.clear();
    rig.take(first, 0);
    rig.take(second, 1);
    CHECK(rig.sent<wire::Map>().empty());
    rig.wait(1s);  // the registry is slow, or another node goes on with the rest
    CHECK_FALSE(rig.said().offering);
    CHECK(rig.said().chunks.set_count() == 2);
    rig.comes(2);
    CHECK(rig.said().offering);
}

TEST_CASE("a fetcher's neighbours take their turns at its offers also while it waits for the registry") {
    // Each look for something to offer ended a turn. Of 20 neighbours 4 got all, and 10,000 nodes stood for 0.5 s.
    constexpr unsigned kNodes = 10;
    Fetcher rig(false, kNodes);
    std::map<NodeId, unsigned> offered;
    for (ChunkIndex chunk = 0; chunk < 2 * kNodes; ++chunk) {
        rig.comes(chunk);
        const auto offers = rig.sent<wire::Offer>();
        REQUIRE(offers.size() == 1);
        ++offered[offers[0].first];
        rig.take(offers[0].first, chunk);
    }
    for (unsigned n = 1; n <= kNodes; ++n) CHECK(offered[node(n)] == 2);
}

TEST_CASE("a fetcher of one layer has eight offers open, and of several layers six") {
    // With ten they waited for slots until they counted as slow: it sent a fifth of the chunks twice.
    Fetcher rig(false, 10);
    std::size_t offers = 0;
    const auto come = [&](ChunkIndex first, ChunkIndex end) {
        for (ChunkIndex chunk = first; chunk < end; ++chunk) {
            rig.comes(chunk);
            offers += rig.sent<wire::Offer>().size();
        }
    };
    come(0, 1);
    SUBCASE("one") {
        come(1, 20);
        CHECK(offers == 8);
    }
    SUBCASE("two") {
        rig.digest.value[1] ^= std::byte{1};
        rig.start(false);
        for (unsigned n = 1; n <= 10; ++n) rig.interest(n);
        come(0, 20);
        CHECK(offers == 6);
    }
}

TEST_CASE("nodes whose download has ended keep no place at a fetcher") {
    // After a preheat was stopped, the next nodes were turned away, and fetched the blob a second time.
    CoreRig leaver(64);
    leaver.start();
    leaver.core.on_holders(leaver.now, leaver.digest, {}, {{node(1), false}}, leaver.out);
    Fetcher rig(false, 10);
    rig.comes(0);
    leaver.core.on_message(leaver.now, node(1), rig.said(), leaver.out);
    leaver.out.clear();
    leaver.core.cancel(leaver.now, leaver.digest, leaver.out);
    for (unsigned n = 1; n <= 10; ++n) {
        for (const auto& [to, done] : leaver.sent<wire::Done>()) rig.core.on_message(rig.now, node(n), done, rig.out);
        for (const auto& [to, no] : leaver.sent<wire::NotHere>()) rig.core.on_message(rig.now, node(n), no, rig.out);
    }
    CHECK(rig.all<WrongHint>().empty());  // the directory has told nothing false
    rig.out.clear();
    rig.interest(11);
    CHECK(rig.sent<wire::Busy>().empty());
    CHECK_FALSE(rig.sent<wire::Map>().empty());
}

TEST_CASE("a fetcher offers as soon as a crowd has come, not only with the registry's next chunk") {
    // Those that came between two chunks all asked for what was there: 13 copies of two chunks left before the third.
    Fetcher rig(false, 0);
    rig.comes(0);
    rig.comes(1);
    rig.wait(20ms);
    rig.interest(1);
    CHECK_FALSE(rig.said().offering);
    SUBCASE("while the registry gives") {
        rig.interest(2);
        CHECK(rig.said().offering);
        const auto offers = rig.sent<wire::Offer>();
        REQUIRE(offers.size() == 2);
        CHECK(offers[0].first != offers[1].first);
    }
    SUBCASE("not when it has stopped") {
        rig.wait(500ms);
        rig.interest(2);
        CHECK_FALSE(rig.said().offering);
    }
}

TEST_CASE("a node that comes and goes begins a fetcher's offers once for each chunk of the registry") {
    Fetcher rig(false, 1);
    rig.comes(0);
    rig.interest(2);
    REQUIRE(rig.said().offering);
    rig.map(2, rig.grid.blob_size());
    REQUIRE_FALSE(rig.said().offering);
    rig.out.clear();
    rig.map(2, rig.grid.blob_size(), ChunkMap(64));
    CHECK(rig.sent<wire::Offer>().empty());
    rig.comes(1);
    CHECK(rig.said().offering);
}

TEST_CASE("a slow registry does not make its fetcher wait longer for a node that ignores an offer") {
    // The pauses of the registry counted as the time of a chunk, and all waits are multiples of that.
    Fetcher rig;
    for (ChunkIndex chunk = 0; chunk < 8; ++chunk) {
        rig.comes(chunk);
        rig.wait(5ms);
        rig.take(rig.sent<wire::Offer>().at(0).first, chunk);
        for (unsigned n = 1; n <= 3; ++n) {
            rig.core.on_message(rig.now, node(n), wire::Have{rig.digest, {chunk}}, rig.out);
        }
        rig.wait(400ms);
    }
    rig.comes(8);
    rig.wait(300ms);
    const auto offers = rig.sent<wire::Offer>();
    CHECK(std::ranges::count(offers, 8, [](const auto& offer) { return offer.second.chunk; }) == 2);
}

TEST_CASE("a fetcher with nothing else to send gives a reader the chunk that a slow node has taken") {
    // Seven nodes waited 9 s for a chunk whose first copy had gone to a liar.
    Fetcher rig;
    for (ChunkIndex chunk = 0; chunk < 2; ++chunk) {
        rig.comes(chunk);
        rig.wait(100ms);
        rig.take(rig.sent<wire::Offer>().at(0).first, chunk);
    }
    rig.comes(2);
    const NodeId slow = rig.sent<wire::Offer>().at(0).first;
    const auto asks = [&](const NodeId& asker, RequestId id) {
        rig.out.clear();
        rig.core.on_message(rig.now, asker, wire::GetChunk{id, rig.digest, rig.grid.blob_size(), 2, true}, rig.out);
        return rig.all<ServeChunk>().size() == 1;
    };
    REQUIRE(asks(slow, 10));
    const NodeId other = slow == node(1) ? node(2) : node(1);
    SUBCASE("as a spare copy") { rig.wait(300ms); }
    SUBCASE("also when the registry has stopped, and there are none") { rig.wait(600ms); }
    CHECK(asks(other, 11));
}

TEST_CASE("a fetcher that waits for its registry gives one copy at a time, and a second beside a slow one") {
    // When it took on all who asked, the first copy of the next chunk left 270 ms late. With four at 10 Mbit/s, it
    // arrived after 600 ms.
    Fetcher rig;
    for (unsigned n = 4; n <= 6; ++n) rig.interest(n);
    rig.comes(0);
    const NodeId first = rig.sent<wire::Offer>().at(0).first;
    std::vector<NodeId> others{node(1), node(2), node(3), node(4), node(5), node(6)};
    std::erase(others, first);
    const auto served = [&](const NodeId& asker, ChunkIndex chunk = 0) {
        rig.out.clear();
        const wire::GetChunk get{7 + chunk, rig.digest, rig.grid.blob_size(), chunk, true};
        rig.core.on_message(rig.now, asker, get, rig.out);
        return rig.all<ServeChunk>().size() == 1;
    };
    SUBCASE("when the first one has arrived: beside them it took eight chunk times") {
        CHECK_FALSE(served(others[0]));
        rig.take(first, 0);
        CHECK(served(others[0]));
        CHECK_FALSE(served(others[1]));
    }
    SUBCASE("one for each") {
        rig.comes(1);
        const NodeId second = rig.sent<wire::Offer>().at(0).first;
        rig.take(first, 0);
        rig.take(second, 1);
        std::erase(others, second);
        CHECK(served(others[0], 0));
        rig.wait(250ms);
        CHECK_FALSE(served(others[0], 1));
        CHECK(served(others[1], 1));
    }
    SUBCASE("none while the registry keeps its uplink busy") {
        for (ChunkIndex chunk = 1; chunk < 4; ++chunk) rig.comes(chunk);
        for (const NodeId& other : others) CHECK_FALSE(served(other));
    }
}

TEST_CASE("second copies in a pause of the registry do not shorten the time that a fetcher gives its offers") {
    // A liar could ask for a chunk and say Have at once, as often as it liked.
    Fetcher rig;
    for (ChunkIndex chunk = 0; chunk < 2; ++chunk) {
        rig.comes(chunk);
        rig.wait(40ms);
        rig.take(rig.sent<wire::Offer>().at(0).first, chunk);
    }
    for (int i = 0; i < 100; ++i) rig.take(node(1), 0);
    rig.comes(2);
    rig.wait(150ms);
    CHECK(rig.sent<wire::Offer>().size() == 1);
}

TEST_CASE("who takes over from a fetcher offers its first chunks to others than a node that has left it waiting") {
    // Chunk 0 went to a mute one, and all asked that one for it.
    Fetcher rig(true);
    rig.core.on_message(rig.now, node(1), wire::Have{rig.digest, {9}}, rig.out);
    REQUIRE(rig.all<FetchChunk>().size() == 1);
    rig.core.on_bytes(rig.now, node(1), rig.all<FetchChunk>()[0].request, 1);  // it trickles
    rig.wait(500ms);
    const auto taker_of = [&](ChunkIndex chunk) {
        rig.comes(chunk);
        return rig.sent<wire::Offer>().at(0).first;
    };
    for (ChunkIndex chunk = 0; chunk < 4; ++chunk) CHECK(taker_of(chunk) != node(1));
    CHECK(taker_of(4) == node(1));  // the others have their share
}

TEST_CASE("a fetcher that begins anew offers the true chunks, to those that have given up the forged ones") {
    // The forged ones counted as copies, and for a second nothing was offered.
    Fetcher rig;
    const auto has = [&](unsigned n, ChunkIndex count) {
        wire::Map map{rig.digest, rig.grid.blob_size(), false, false, false, ChunkMap(64), {}};
        for (ChunkIndex i = 0; i < count; ++i) map.chunks.set(i);
        rig.core.on_message(rig.now, node(n), map, rig.out);
    };
    for (unsigned n = 1; n <= 3; ++n) has(n, 63);
    for (ChunkIndex chunk = 0; chunk < 3; ++chunk) rig.comes(chunk);
    rig.core.start_anew_alone(rig.now, rig.digest, rig.out);
    rig.comes(0);
    CHECK(rig.sent<wire::Offer>().empty());
    has(2, 0);
    REQUIRE(rig.sent<wire::Offer>().size() == 1);
    CHECK(rig.sent<wire::Offer>()[0].first == node(2));

    rig.out.clear();
    has(3, 0);
    has(2, 63);  // it took the forged chain again, from node 1
    REQUIRE(rig.sent<wire::Offer>().size() == 1);
    CHECK(rig.sent<wire::Offer>()[0].first == node(3));
    CHECK(rig.sent<wire::Offer>()[0].second.chunk == 0);
}

TEST_CASE("a node that keeps nothing declines the offers of who fetches, and hears of chunks all the same") {
    // It was no neighbour any more for 30 s then, and asked the registry by itself.
    Fetcher rig;
    rig.comes(0);
    rig.core.on_message(rig.now, node(1), wire::Done{rig.digest}, rig.out);
    std::size_t told = 0;
    for (ChunkIndex chunk = 1; chunk <= 8; ++chunk) {
        rig.comes(chunk);
        rig.wait(100ms);
        for (const auto& [to, have] : rig.sent<wire::Have>()) told += to == node(1) ? have.chunks.size() : 0;
        for (const auto& [to, offer] : rig.sent<wire::Offer>()) {
            CHECK(to != node(1));
            rig.take(to, offer.chunk);
        }
    }
    CHECK(told == 8);
}

TEST_CASE("a fetcher offers a chunk again whose only taker has given up") {
    Fetcher rig;
    rig.comes(0);
    const NodeId taker = rig.sent<wire::Offer>().at(0).first;
    rig.take(taker, 0);
    rig.out.clear();
    rig.core.on_message(rig.now, taker, wire::Done{rig.digest}, rig.out);
    REQUIRE(rig.sent<wire::Offer>().size() == 1);
    CHECK(rig.sent<wire::Offer>()[0].second.chunk == 0);
}

TEST_CASE("a blob that is pushed while it is fetched under a wrong size is shared out by its true one") {
    Fetcher rig;
    rig.comes(0);
    rig.store.size = rig.grid.blob_size() * 2;
    rig.core.on_complete_blob(rig.now, rig.digest, *rig.store.size, rig.out);
    rig.core.on_message(rig.now, node(1), wire::Interest{rig.digest, *rig.store.size, 0}, rig.out);
    CHECK(rig.said().size == *rig.store.size);
    CHECK(rig.said().complete);
}

TEST_CASE("each crowd is offered the chunks, whoever had them before") {
    // A pushed blob's second home has it from the first one, and then neither of them offered it to anybody.
    CoreRig rig(64);
    SUBCASE("one node had them from here") {
        rig.store.size = rig.grid.blob_size();
        rig.core.on_message(rig.now, node(1), wire::Interest{rig.digest, rig.grid.blob_size(), 1}, rig.out);
        for (ChunkIndex chunk = 0; chunk < 64; ++chunk) {
            const wire::GetChunk get{chunk + 1, rig.digest, rig.grid.blob_size(), chunk};
            rig.core.on_message(rig.now, node(1), get, rig.out);
            rig.core.on_served(rig.now, node(1), chunk + 1, true, rig.out);
        }
        rig.map(1, rig.grid.blob_size());
    }
    SUBCASE("this node had them from another") {
        rig.start();
        rig.source(1);
        rig.finish();
        REQUIRE(rig.all<Completed>().size() == 1);
        rig.store.size = rig.grid.blob_size();
    }
    rig.out.clear();
    for (unsigned n = 2; n <= 4; ++n) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest, rig.grid.blob_size(), 2, 1}, rig.out);
    }
    const auto offers = rig.sent<wire::Offer>();
    REQUIRE(offers.size() >= 3);
    for (const auto& [to, offer] : offers) CHECK(offer.chunk % 2 == 1);  // the other one gives the rest
}

namespace {

/// Has the only copy of a blob that the nodes 1 to 3 want.
struct FirstSource : CoreRig {
    FirstSource() : CoreRig(64) {
        store.size = grid.blob_size();
        for (unsigned n = 1; n <= 3; ++n) {
            core.on_message(now, node(n), wire::Interest{digest, grid.blob_size(), 1}, out);
        }
    }
    /// Who was offered the first chunk.
    NodeId offered_first() {
        for (const auto& [to, offer] : sent<wire::Offer>()) {
            if (offer.chunk == 0) return to;
        }
        return {};
    }
};

}  // namespace

TEST_CASE("the first source offers each chunk once, in order, to different nodes") {
    // Pulled at random it would send the same chunks again and again: 1.26-1.36 of the bound.
    FirstSource rig;
    RequestId request = 0;
    std::vector<ChunkIndex> offered;
    for (std::size_t i = 0; i < rig.out.size(); ++i) {  // every offer is taken and served
        const Action action = rig.out[i];
        const auto* send = std::get_if<Send>(&action);
        const auto* offer = send == nullptr ? nullptr : std::get_if<wire::Offer>(&send->message);
        if (offer == nullptr) continue;
        offered.push_back(offer->chunk);
        rig.now = rig.now + 1ms;
        ++request;
        rig.core.on_message(rig.now, send->to,
                            wire::GetChunk{request, rig.digest, rig.grid.blob_size(), offer->chunk, false},
                            rig.out);
        rig.core.on_served(rig.now, send->to, request, true, rig.out);
        for (unsigned n = 1; n <= 3; ++n) {
            rig.core.on_message(rig.now, node(n), wire::Have{rig.digest, {offer->chunk}}, rig.out);
        }
    }
    REQUIRE(offered.size() == 64);
    for (ChunkIndex i = 0; i < 64; ++i) CHECK(offered[i] == i);
    const auto maps = rig.sent<wire::Map>();
    CHECK_FALSE(maps.back().second.offering);
    CHECK(std::ranges::any_of(maps, [](const auto& m) { return m.second.offering; }));
}

TEST_CASE("a chunk that takes as long as the others to come to a second neighbour is not offered again") {
    // Among 2,600 nodes that is 10 to 40 chunk times. With a wait of 27 the source sent one chunk in eight twice.
    FirstSource rig;
    std::map<ChunkIndex, NodeId> taker;
    std::size_t next = 0;
    const auto takes_next_offer = [&] {
        const auto [to, offer] = rig.sent<wire::Offer>().at(next++);
        const auto request = static_cast<RequestId>(next);
        rig.now = rig.now + 1ms;
        rig.core.on_message(rig.now, to, wire::GetChunk{request, rig.digest, offer.size, offer.chunk}, rig.out);
        rig.core.on_served(rig.now, to, request, true, rig.out);
        rig.core.on_message(rig.now, to, wire::Have{rig.digest, {offer.chunk}}, rig.out);
        taker.emplace(offer.chunk, to);
        return offer.chunk;
    };
    const auto is_passed_on = [&](ChunkIndex chunk) {
        const NodeId second = taker.at(chunk) == node(1) ? node(2) : node(1);
        rig.core.on_message(rig.now, second, wire::Have{rig.digest, {chunk}}, rig.out);
    };
    bool others_take_long = false;
    SUBCASE("where they take 20 chunk times") { others_take_long = true; }
    SUBCASE("but it is where they take 2") {}
    const ChunkIndex lag = others_take_long ? 20 : 2;
    bool again = false;
    for (ChunkIndex chunk = 0; chunk < 38 && !again; ++chunk) {
        again = takes_next_offer() != chunk;
        if (chunk > lag) is_passed_on(chunk - lag);  // all but the first one
    }
    CHECK(again == !others_take_long);
}

TEST_CASE("while it offers, the first source sends a chunk to one node, and names that one to others") {
    // 32 nodes behind slow links, for each of which an offer came too seldom, pulled each chunk twice out of it.
    FirstSource rig;
    const NodeId offered_to = rig.offered_first();
    const NodeId other = offered_to == node(1) ? node(2) : node(1);
    RequestId request = 0;
    const auto ask = [&](const NodeId& from) {
        rig.out.clear();
        const wire::GetChunk get{++request, rig.digest, rig.grid.blob_size(), 0, true};
        rig.core.on_message(rig.now, from, get, rig.out);
        return !rig.all<ServeChunk>().empty();
    };
    CHECK(ask(offered_to));
    CHECK_FALSE(ask(other));
    CHECK(rig.sent<wire::Busy>().size() == 1);

    SUBCASE("the node says that it has the chunk") {
        rig.core.on_served(rig.now, offered_to, 1, true, rig.out);
        rig.core.on_message(rig.now, offered_to, wire::Have{rig.digest, {0}}, rig.out);
        rig.now = rig.now + 100ms;
        CHECK_FALSE(ask(other));
        REQUIRE(rig.sent<wire::Busy>().size() == 1);
        CHECK(rig.sent<wire::Busy>()[0].second.try_instead == std::vector<NodeId>{offered_to});
        rig.now = rig.now + 6s;
        CHECK(ask(other));  // who has it does not pass it on, and a reader waits
    }
    SUBCASE("the node gives it up: another one is offered it at once") {
        rig.out.clear();
        rig.core.on_message(rig.now, offered_to, wire::Cancel{1}, rig.out);
        CHECK(std::ranges::any_of(rig.sent<wire::Offer>(), [](const auto& offer) { return offer.second.chunk == 0; }));
    }
    SUBCASE("the node is slow: nobody waits for it") {
        rig.now = rig.now + 6s;
        CHECK(ask(other));
    }
}

TEST_CASE("a source that has offered all gives a second copy soon, also to who has no reader waiting for it") {
    // The last chunks were with liars, and their source, with an idle uplink, refused each for 500 ms.
    FirstSource rig;
    NodeId keeper;
    for (std::size_t i = 0; i < rig.sent<wire::Offer>().size(); ++i) {
        const auto [to, offer] = rig.sent<wire::Offer>()[i];
        rig.now = rig.now + 1ms;
        rig.core.on_message(rig.now, to, wire::GetChunk{i + 1, rig.digest, rig.grid.blob_size(), offer.chunk}, rig.out);
        if (offer.chunk == 63) continue;  // still on its way, so the pass is not over
        rig.core.on_served(rig.now, to, i + 1, true, rig.out);
        if (offer.chunk == 62) keeper = to;
        for (const NodeId& at : {to, node(1), node(2), node(3)}) {
            if (at != to && offer.chunk == 62) continue;
            rig.core.on_message(rig.now, at, wire::Have{rig.digest, {offer.chunk}}, rig.out);
        }
    }
    const auto served = [&](RequestId id) {
        rig.out.clear();
        const NodeId other = keeper == node(1) ? node(2) : node(1);
        rig.core.on_message(rig.now, other, wire::GetChunk{id, rig.digest, rig.grid.blob_size(), 62}, rig.out);
        return rig.all<ServeChunk>().size() == 1;
    };
    CHECK_FALSE(served(100));
    rig.now = rig.now + 100ms;
    CHECK(served(101));
}

TEST_CASE("a node that needs little more does not keep the others from their offers") {
    // What it lacked was on its way to it; at its turn nobody was offered anything.
    CoreRig rig(64);
    rig.store.size = rig.grid.blob_size();
    const auto comes = [&](unsigned n) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest, rig.grid.blob_size(), 1}, rig.out);
    };
    comes(1);
    wire::Have most{rig.digest, {}};
    for (ChunkIndex chunk = 0; chunk < 63; ++chunk) most.chunks.push_back(chunk);
    rig.core.on_message(rig.now, node(1), most, rig.out);
    comes(2);
    comes(3);
    std::size_t taken = 0;
    for (std::size_t i = 0; i < rig.out.size(); ++i) {
        const Action action = rig.out[i];
        const auto* send = std::get_if<Send>(&action);
        const auto* offer = send == nullptr ? nullptr : std::get_if<wire::Offer>(&send->message);
        if (offer == nullptr || send->to == node(1)) continue;
        rig.core.on_message(rig.now, send->to, wire::Have{rig.digest, {offer->chunk}}, rig.out);
        ++taken;
    }
    CHECK(taken == 63);
}

TEST_CASE("a lapsed offer goes to another node") {
    // A neighbour that stopped must not keep a chunk from the swarm.
    FirstSource rig;
    const NodeId first_to = rig.offered_first();
    rig.out.clear();
    rig.wait(2s);
    CHECK(std::ranges::any_of(rig.sent<wire::Offer>(), [&](const auto& o) {
        return o.second.chunk == 0;
    }));
    rig.out.clear();
    rig.core.on_link_down(rig.now, first_to, rig.out);
    rig.wait(3s);
    for (const auto& [to, offer] : rig.sent<wire::Offer>()) CHECK(to != first_to);
}

TEST_CASE("a chunk that its source gave to this node alone leaves twice, though all slots are taken") {
    // Its holder sent the seventh copy of another, and refused it for 900 ms; then the swarm had nothing else to fetch.
    CoreRig rig(16);
    const std::uint64_t size = rig.grid.blob_size();
    ChunkMap had(16);
    had.set(0);
    rig.start(true, had);
    rig.offering_source(1);
    rig.core.on_message(rig.now, node(1), wire::Offer{rig.digest, size, 5}, rig.out);
    rig.arrive(rig.all<FetchChunk>().at(0));
    for (unsigned n = 10; n < 30; ++n) {
        rig.core.on_message(rig.now, node(n), wire::GetChunk{1, rig.digest, size, n < 20 ? 0U : 5U, false}, rig.out);
    }
    CHECK(std::ranges::count(rig.all<ServeChunk>(), 0U, &ServeChunk::chunk) == 4);
    CHECK(std::ranges::count(rig.all<ServeChunk>(), 5U, &ServeChunk::chunk) == 2);
}

TEST_CASE("an offer of a chunk that another node was asked for is taken when that one refuses") {
    CoreRig rig(16);
    ChunkMap one(16);
    one.set(5);
    rig.start();
    rig.offering_source(1);
    rig.source(2, one);
    const FetchChunk first = rig.all<FetchChunk>().at(0);
    rig.core.on_message(rig.now, node(1), wire::Offer{rig.digest, rig.grid.blob_size(), 5}, rig.out);
    CHECK(rig.all<FetchChunk>().size() == 1);
    rig.core.on_message(rig.now, node(2), wire::Busy{first.request, rig.digest, {}}, rig.out);
    CHECK(rig.all<FetchChunk>().back().from == node(1));
    CHECK(rig.all<FetchChunk>().back().chunk == 5);
}
