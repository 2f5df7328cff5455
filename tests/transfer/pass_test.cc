// A blob that there is no room to keep: which chunks are asked for, which are let go, and what a reader is given.
#include <algorithm>
#include <set>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

constexpr ReaderId kReader = 1;

/// A download whose partial file could not be made, with one reader of [begin, end) and a whole source.
struct Passing : CoreRig {
    explicit Passing(ChunkIndex chunks = 40, std::uint64_t begin = 0, std::optional<std::uint64_t> end = {})
        : CoreRig(chunks) {
        core.want(now, digest, grid.blob_size(), {}, chain, out);
        core.add_reader(now, digest, kReader, begin, end.value_or(grid.blob_size()), out);
        core.pass(now, digest, {}, kWindow, out);
        source(1);
    }
    static constexpr ChunkIndex kWindow = 4;

    /// Answers what is asked, and moves the reader to all it may read, until nothing moves any more.
    std::uint64_t read_on(std::uint64_t at, std::uint64_t end) {
        for (std::uint64_t before = at + 1; before != at || answered < out.size();) {
            before = at;
            for (; answered < out.size(); ++answered) {
                const Action action = out[answered];
                if (const auto* fetch = std::get_if<FetchChunk>(&action)) arrive(*fetch);
                if (std::holds_alternative<LetGo>(action)) --held;
                if (std::holds_alternative<Have>(action)) most = std::max(most, ++held);
            }
            at = std::min(core.verified_run(digest, at), end);
            core.move_reader(now, digest, kReader, at, out);
        }
        return at;
    }
    std::size_t answered = 0;
    int held = 0;
    int most = 0;
};

}  // namespace

TEST_CASE("a blob passes through in order, no more of it at a time than the window") {
    // A full store refused every pull of what it did not hold.
    Passing rig;
    for (const auto& fetch : rig.all<FetchChunk>()) CHECK(fetch.chunk < Passing::kWindow);
    CHECK(rig.read_on(0, rig.grid.blob_size()) == rig.grid.blob_size());
    CHECK(rig.most <= static_cast<int>(Passing::kWindow));
    CHECK(rig.held == 0);  // the last ones went with the reader
    std::set<ChunkIndex> asked;
    for (const auto& fetch : rig.all<FetchChunk>()) CHECK(asked.insert(fetch.chunk).second);  // each once
    CHECK(asked.size() == rig.grid.count());
    CHECK(rig.all<Completed>().empty());
    CHECK(rig.core.downloading(rig.digest));
    rig.core.cancel(rig.now, rig.digest, rig.out);
    CHECK_FALSE(rig.core.downloading(rig.digest));
}

TEST_CASE("peers are told of no chunk that passes through, and get none") {
    Passing rig;
    rig.read_on(0, 10 * kChunkSizeMin);
    rig.wait(200ms);
    CHECK(rig.sent<wire::Have>().empty());
    for (const auto& [to, map] : rig.sent<wire::Map>()) CHECK(map.chunks.set_count() == 0);
    rig.core.on_message(rig.now, node(7), wire::GetChunk{5, rig.digest, rig.grid.blob_size(), 9}, rig.out);
    CHECK(rig.all<ServeChunk>().empty());
    REQUIRE(rig.sent<wire::NotHere>().size() == 1);
    CHECK_FALSE(rig.sent<wire::NotHere>()[0].second.whole);
}

TEST_CASE("the last chunk waits for every chunk of the reader's part, and for no other") {
    // A range to the end would else cost the whole blob, and one that is not proven would be given out.
    Passing rig(40, 37 * kChunkSizeMin);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 3);
    const auto last = std::ranges::find(asked, ChunkIndex{39}, &FetchChunk::chunk);
    REQUIRE(last != asked.end());
    rig.arrive(*last);
    CHECK(rig.core.verified_run(rig.digest, 37 * kChunkSizeMin) == 37 * kChunkSizeMin);
    for (const auto& fetch : asked) {
        if (fetch.chunk == 37) rig.arrive(fetch);
    }
    CHECK(rig.core.verified_run(rig.digest, 37 * kChunkSizeMin) == 38 * kChunkSizeMin);
    for (const auto& fetch : asked) {
        if (fetch.chunk == 38) rig.arrive(fetch);
    }
    CHECK(rig.core.verified_run(rig.digest, 37 * kChunkSizeMin) == rig.grid.blob_size());
    CHECK(rig.all<FetchChunk>().size() == 3);
}

TEST_CASE("a second reader gets from the start what was let go before it came") {
    Passing rig;
    rig.read_on(0, 20 * kChunkSizeMin);
    rig.core.add_reader(rig.now, rig.digest, 2, 0, rig.grid.blob_size(), rig.out);
    const auto asked = rig.all<FetchChunk>();
    CHECK(std::ranges::count(asked, ChunkIndex{0}, &FetchChunk::chunk) == 2);
    // And what only it needed goes with it, requests and chunks.
    const auto cancelled = rig.all<CancelFetch>().size();
    rig.core.drop_reader(rig.now, rig.digest, 2, rig.out);
    CHECK(rig.all<CancelFetch>().size() > cancelled);
}

TEST_CASE("a disk that fills up in the middle of a download ends it no more") {
    CoreRig rig;
    rig.start();
    rig.core.add_reader(rig.now, rig.digest, kReader, 0, rig.grid.blob_size(), rig.out);
    rig.source(1);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() == 4);
    rig.arrive(asked[0]);
    rig.arrive(asked[1], ChunkOutcome::disk_full);
    REQUIRE(rig.all<NoRoom>().size() == 1);
    CHECK(rig.all<NoRoom>()[0].error.code == Errc::no_space);
    CHECK(rig.all<Failed>().empty());
    CHECK(rig.all<CancelFetch>().size() >= 2);  // they would find no room either
    const auto before = rig.all<FetchChunk>().size();
    rig.wait(1s);
    CHECK(rig.all<FetchChunk>().size() == before);  // nothing is asked for until it is known where to

    ChunkMap begun(rig.grid.count());
    begun.set(asked[0].chunk);
    rig.core.pass(rig.now, rig.digest, begun, 4, rig.out);
    CHECK(rig.core.verified_run(rig.digest, 0) == kChunkSizeMin);  // what is on the disk is read from there
    const auto more = rig.all<FetchChunk>();
    REQUIRE(more.size() > before);
    CHECK(std::ranges::count(more, asked[0].chunk, &FetchChunk::chunk) == 1);
    // What was on the disk is let go by nobody.
    rig.core.move_reader(rig.now, rig.digest, kReader, 2 * kChunkSizeMin, rig.out);
    for (const auto& gone : rig.all<LetGo>()) CHECK(gone.chunk != asked[0].chunk);
}

TEST_CASE("chunks that were told of just as the disk failed are taken back by the next word") {
    CoreRig rig;
    rig.start();
    rig.source(1);
    rig.core.on_message(rig.now, node(2), wire::Interest{rig.digest, rig.grid.blob_size(), 0, 0}, rig.out);
    rig.arrive(rig.all<FetchChunk>().front());
    rig.arrive(rig.all<FetchChunk>().back(), ChunkOutcome::disk_error);
    rig.wait(60ms);
    REQUIRE_FALSE(rig.sent<wire::Have>().empty());
    rig.out.clear();
    rig.core.pass(rig.now, rig.digest, ChunkMap(rig.grid.count()), 4, rig.out);
    const auto maps = rig.sent<wire::Map>();
    const auto told = std::ranges::find_if(maps, [](const auto& map) { return map.first == node(2); });
    REQUIRE(told != maps.end());
    CHECK(told->second.chunks.set_count() == 0);
}

TEST_CASE("a fetcher whose disk fills up gives what is there, until its successor is further") {
    // It took all back, and with that the only copy of its last chunk.
    CoreRig rig;
    rig.start(false);
    rig.core.add_reader(rig.now, rig.digest, kReader, 3 * kChunkSizeMin, rig.grid.blob_size(), rig.out);
    rig.core.on_message(rig.now, node(2), wire::Interest{rig.digest, rig.grid.blob_size(), 0, 0}, rig.out);
    ChunkMap on_disk(rig.grid.count());
    for (ChunkIndex chunk = 0; chunk < 3; ++chunk) {
        const ByteView link = ByteView(rig.chain.bytes()).subspan(chunk * 32, 32);
        rig.core.on_first_hand(rig.now, rig.digest, chunk, Bytes(link.begin(), link.end()), rig.out);
        on_disk.set(chunk);
    }
    RequestId request = 0;
    const auto gives = [&](ChunkIndex chunk) {
        const std::size_t before = rig.all<ServeChunk>().size();
        const wire::GetChunk ask{++request, rig.digest, rig.grid.blob_size(), chunk};
        rig.core.on_message(rig.now, node(2), ask, rig.out);
        rig.core.on_served(rig.now, node(2), request, true, rig.out);
        return rig.all<ServeChunk>().size() > before;
    };
    const auto last_map = [&] { return rig.sent<wire::Map>().back().second; };
    SUBCASE("the disk fails, and nothing of it is read any more") {
        rig.core.pass(rig.now, rig.digest, ChunkMap(rig.grid.count()), 4, rig.out);
    }
    SUBCASE("the disk is full") {
        rig.core.pass(rig.now, rig.digest, on_disk, 4, rig.out);
        CHECK(last_map().chunks == on_disk);
        CHECK_FALSE(last_map().first_hand);  // by which its followers know
        CHECK(gives(2));
        CHECK_FALSE(gives(3));
        rig.source(1);
        rig.answer_chain(1, rig.chain.bytes());
        REQUIRE_FALSE(rig.all<FetchChunk>().empty());
        rig.arrive(rig.all<FetchChunk>().front());
        CHECK_FALSE(gives(3));
    }
    CHECK(last_map().chunks.set_count() == 0);
    CHECK_FALSE(gives(2));
}

TEST_CASE("there is room after all: the download is one like any other, and peers hear of it") {
    Passing rig;
    const std::uint64_t at = rig.read_on(0, 10 * kChunkSizeMin);
    ChunkMap have(rig.grid.count());
    have.set(30);
    rig.core.keep(rig.now, rig.digest, have, rig.out);
    REQUIRE_FALSE(rig.sent<wire::Map>().empty());
    CHECK(rig.sent<wire::Map>().back().second.chunks.has(30));
    rig.read_on(at, rig.grid.blob_size());
    REQUIRE(rig.all<Completed>().size() == 1);
    // All came again but the one that was there: nothing that passed through counts as kept.
    const auto asked = rig.all<FetchChunk>();
    CHECK(std::ranges::count(asked, ChunkIndex{0}, &FetchChunk::chunk) == 2);
    CHECK(std::ranges::count(asked, ChunkIndex{30}, &FetchChunk::chunk) == 0);
}

TEST_CASE("a seed that offers is asked for what the reader needs, and not waited for") {
    // An offering seed is else pulled from only when it went quiet.
    Passing rig;
    const auto before = rig.all<FetchChunk>().size();
    rig.finish();
    wire::Map map{rig.digest, rig.grid.blob_size(), true, true, false, {}, {}};
    map.chunks = ChunkMap(rig.grid.count(), true);
    rig.core.on_message(rig.now, node(1), map, rig.out);
    rig.core.on_message(rig.now, node(1), wire::Offer{rig.digest, rig.grid.blob_size(), 33}, rig.out);
    REQUIRE(rig.sent<wire::Done>().size() == 2);  // to both, so that it offers to somebody who passes chunks on
    rig.core.move_reader(rig.now, rig.digest, kReader, 4 * kChunkSizeMin, rig.out);
    const auto asked = rig.all<FetchChunk>();
    CHECK(asked.size() > before);
    CHECK(std::ranges::count(asked, ChunkIndex{33}, &FetchChunk::chunk) == 0);
    CHECK(std::ranges::count(asked, ChunkIndex{4}, &FetchChunk::chunk) == 1);
}

TEST_CASE("who was given chunks of a chain that proves wrong is told, though the chunks are gone") {
    CoreRig rig;
    rig.core.want(rig.now, rig.digest, rig.grid.blob_size(), {}, {}, rig.out);
    rig.core.add_reader(rig.now, rig.digest, kReader, 0, rig.grid.blob_size(), rig.out);
    rig.core.pass(rig.now, rig.digest, {}, 4, rig.out);
    rig.source(1);
    const auto give_chain = [&](unsigned from, const Bytes& links) {
        rig.core.on_message(rig.now, node(from), wire::ChainPage{rig.digest, rig.grid.blob_size(), 0, links}, rig.out);
    };
    const ByteView right = rig.chain.bytes();
    Bytes forged(right.begin(), right.end());
    for (std::size_t i = 32; i < forged.size(); ++i) forged[i] = forged[i] ^ std::byte{0xff};  // all but S_1
    give_chain(1, forged);
    const auto asked = rig.all<FetchChunk>();
    REQUIRE(asked.size() >= 3);
    rig.arrive(asked[0]);
    rig.arrive(asked[1]);
    rig.core.move_reader(rig.now, rig.digest, kReader, 2 * kChunkSizeMin, rig.out);
    REQUIRE(rig.all<LetGo>().size() == 2);
    rig.arrive(asked[2], ChunkOutcome::bad_link);  // the one that made the chain is caught
    rig.source(2);
    give_chain(2, Bytes(right.begin(), right.end()));
    REQUIRE(rig.all<Unverify>().size() == 1);
    CHECK(rig.all<Unverify>()[0].chunks == std::vector<ChunkIndex>{1});  // chunk 0 has the same links in both
}

TEST_CASE("downloaders that have only what has passed through keep no reader waiting for ever") {
    // Seeds 30996, 83736, 85383, 93752: nobody gave the last chunk, and those that failed for lack of it, began anew
    // and had all others counted as sources, for what was let go is missing again.
    Passing rig(8);
    ChunkMap all_but_last(8, true);
    all_but_last.clear(7);
    rig.map(1, rig.grid.blob_size(), all_but_last);
    REQUIRE(rig.read_on(0, rig.grid.blob_size()) == 7 * kChunkSizeMin);
    bool others_come = false;
    SUBCASE("it is the only one") {}
    SUBCASE("others come, get what there is, and go") { others_come = true; }

    for (int second = 0; second < 12 && rig.all<Failed>().empty(); ++second) {
        if (others_come) {
            const std::size_t before = rig.all<Have>().size();
            rig.core.add_reader(rig.now, rig.digest, 2, 0, rig.grid.blob_size(), rig.out);
            rig.read_on(7 * kChunkSizeMin, rig.grid.blob_size());
            REQUIRE(rig.all<Have>().size() > before);
            rig.core.drop_reader(rig.now, rig.digest, 2, rig.out);
        }
        rig.wait(1s);
    }

    REQUIRE(rig.all<Failed>().size() == 1);
    CHECK(rig.all<Failed>()[0].error.code == Errc::unavailable);
}

TEST_CASE("a slow reader of what has passed through before is not given up while its chunks have a source") {
    Passing rig(40);
    ChunkMap all_but_last(40, true);
    all_but_last.clear(39);
    rig.map(1, rig.grid.blob_size(), all_but_last);
    rig.read_on(0, 30 * kChunkSizeMin);
    rig.core.add_reader(rig.now, rig.digest, 2, 0, rig.grid.blob_size(), rig.out);
    rig.core.drop_reader(rig.now, rig.digest, kReader, rig.out);

    for (ChunkIndex chunk = 1; chunk < 25; ++chunk) {
        rig.core.move_reader(rig.now, rig.digest, 2, chunk * kChunkSizeMin, rig.out);
        rig.read_on(0, 0);
        rig.wait(1s);
    }

    CHECK(rig.all<Failed>().empty());
    CHECK(rig.core.verified_run(rig.digest, 24 * kChunkSizeMin) > 24 * kChunkSizeMin);
}
