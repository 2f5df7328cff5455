// One chunk lands: from a peer that may lie, twice at once, by another chain, or on trial.
#include <cerrno>

#include "store/layout.h"
#include "tests/store/rig.h"
#include "tests/support/holding_executor.h"

using namespace fastreg;
using namespace fastreg::store;

TEST_CASE("a liar is told apart from a damaged line, and nothing of either is kept") {
    // The outcome decides who is quarantined.
    Rig rig;
    const auto blob = make_blob(3 * kChunkSizeMin, 2);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    const auto landing = [&] {
        return *ChunkLanding::create(*partial, 1, blob.link(1), blob.link(2));
    };
    std::optional<ChunkOutcome> outcome;
    const auto keep = [&](ChunkOutcome o) { outcome = o; };

    auto wrong = Bytes(blob.chunk(1).begin(), blob.chunk(1).end());
    wrong[70'000] ^= std::byte{1};
    CHECK(rig.land_bytes(landing(), wrong) == ChunkOutcome::bad_link);

    const auto piece = blob.chunk(1).first(1000);
    rig.store->land(landing(), 0, make_block(piece), Xxh128{1, 2}, keep);
    CHECK(outcome == ChunkOutcome::bad_checksum);
    outcome.reset();
    rig.store->land(landing(), 5, make_block(piece), std::nullopt, keep);
    CHECK(outcome == ChunkOutcome::bad_checksum);

    // The checksum is of the piece it came with, first, last or between, never of the chunk so far.
    const auto chunk_two = *ChunkLanding::create(*partial, 2, blob.link(2), {});
    const auto head = blob.chunk(2).first(kChunkSizeMin - 1000);
    const auto tail = blob.chunk(2).last(1000);
    outcome.reset();
    rig.store->land(chunk_two, 0, make_block(head), xxh3_128(head), keep);
    CHECK_FALSE(outcome);
    rig.store->land(chunk_two, head.size(), make_block(tail), xxh3_128(blob.chunk(2)), keep);
    CHECK(outcome == ChunkOutcome::bad_checksum);
    CHECK_FALSE((*partial)->map().has(2));

    // Longer than the chunk: the next one's place must not be touched.
    const auto greedy = landing();
    outcome.reset();
    rig.store->land(greedy, 0, make_block(blob.chunk(1).first(100'000)), std::nullopt, keep);
    CHECK_FALSE(outcome);
    rig.store->land(greedy, 100'000, make_block(Bytes(kChunkSizeMin)), std::nullopt, keep);
    CHECK(outcome == ChunkOutcome::bad_checksum);
    outcome.reset();
    rig.store->land(greedy, 100'000, make_block(piece), std::nullopt, keep);
    CHECK_FALSE(outcome);  // told once

    CHECK((*partial)->map().set_count() == 0);
    CHECK_FALSE(ChunkLanding::create(*partial, 3, blob.link(2), {}));
    CHECK_FALSE(ChunkLanding::create(*partial, 1, blob.link(1).first(5), blob.link(2)));
    CHECK(rig.land(*partial, blob, 1) == ChunkOutcome::stored);
    CHECK(holds(**partial, blob, 1));
}

TEST_CASE("a second landing cannot spoil what the first has hashed already") {
    // End-game duplicates: one honest, one lying, block by block in turn.
    Rig rig;
    const auto blob = make_blob(2 * kChunkSizeMin, 3);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    const auto honest = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    auto liar = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    std::optional<ChunkOutcome> of_honest, of_liar;
    const auto half = kChunkSizeMin / 2;
    rig.store->land(honest, 0, make_block(blob.chunk(0).first(half)), std::nullopt,
                    [&](ChunkOutcome o) { of_honest = o; });
    rig.store->land(liar, 0, make_block(Bytes(half)), std::nullopt,
                    [&](ChunkOutcome o) { of_liar = o; });
    rig.store->land(honest, half, make_block(blob.chunk(0).last(half)), std::nullopt,
                    [&](ChunkOutcome o) { of_honest = o; });
    CHECK(of_honest == ChunkOutcome::stored);
    CHECK(holds(**partial, blob, 0));
    rig.store->land(liar, half, make_block(Bytes(half)), std::nullopt,
                    [&](ChunkOutcome o) { of_liar = o; });
    CHECK(of_liar == ChunkOutcome::stored);  // it was, though not by this one
    CHECK(holds(**partial, blob, 0));
    liar.reset();
    for (const auto& file : rig.fs.files()) CHECK(!file.contains("aside-"));
}

TEST_CASE("a second landing that is brought in by half takes its place from the first") {
    // The first one went on over bytes that it had hashed and that were others by then, and they counted as verified.
    Rig rig;
    const auto blob = make_blob(2 * kChunkSizeMin, 3);
    auto forged = make_blob(2 * kChunkSizeMin, 4);
    forged.digest = blob.digest;
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    const auto first = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    std::optional<ChunkOutcome> of_first;
    const auto keep = [&](ChunkOutcome o) { of_first = o; };
    const auto half = kChunkSizeMin / 2;
    rig.store->land(first, 0, make_block(blob.chunk(0).first(half)), std::nullopt, keep);
    rig.fs.fail_write_of(Layout(kDir).partial(blob.digest), ENOSPC);
    CHECK(rig.land(*partial, forged, 0) == ChunkOutcome::disk_full);
    rig.fs.clear_faults();
    rig.store->land(first, half, make_block(blob.chunk(0).last(half)), std::nullopt, keep);
    CHECK(of_first == ChunkOutcome::conflict);
    CHECK_FALSE((*partial)->map().has(0));
    CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);
    CHECK(holds(**partial, blob, 0));
}

TEST_CASE("the second landing wins when the first one stalls") {
    // A hedge exists for just this.
    Rig rig;
    const auto blob = make_blob(2 * kChunkSizeMin, 4);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    const auto slow = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    std::optional<ChunkOutcome> of_slow;
    rig.store->land(slow, 0, make_block(blob.chunk(0).first(1000)), std::nullopt,
                    [&](ChunkOutcome o) { of_slow = o; });
    CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);
    CHECK(holds(**partial, blob, 0));
    rig.store->land(slow, 1000, make_block(Bytes(1000)), std::nullopt,
                    [&](ChunkOutcome o) { of_slow = o; });
    CHECK(of_slow == ChunkOutcome::stored);
    CHECK(holds(**partial, blob, 0));
    for (const auto& file : rig.fs.files()) CHECK(!file.contains("aside-"));
}

TEST_CASE("a second landing that is given up in the middle leaves no file") {
    // So ends each hedge that loses: it stayed until the next start, in nobody's account.
    Rig rig;
    const auto blob = make_blob(2 * kChunkSizeMin, 4);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    const auto first = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    auto second = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    for (const auto& landing : {first, second}) {
        rig.store->land(landing, 0, make_block(blob.chunk(0).first(1000)), std::nullopt, [](ChunkOutcome) {});
    }
    second.reset();
    for (const auto& file : rig.fs.files()) CHECK(!file.contains("aside-"));
}

TEST_CASE("a verified chunk is never written again") {
    // Its pages may be on their way to a client.
    Rig rig;
    const auto blob = make_blob(2 * kChunkSizeMin, 5);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);
    const auto again = *ChunkLanding::create(*partial, 0, {}, blob.link(1));
    rig.fs.start_trace();
    CHECK(rig.land_bytes(again, Bytes(kChunkSizeMin)) == ChunkOutcome::stored);
    CHECK(rig.fs.take_trace().empty());
    CHECK(holds(**partial, blob, 0));
}

TEST_CASE("a trial hashes every byte, also of a chunk that is here, and writes none") {
    // What it says gives a chain up for good.
    Rig rig;
    const auto blob = make_blob(3 * kChunkSizeMin, 5);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);
    rig.fs.start_trace();
    const auto trial = [&](ChunkIndex i, ByteView bytes) {
        const auto landing = *ChunkLanding::trial(*partial, i, blob.link(i), blob.link(i + 1));
        return rig.land_bytes(landing, Bytes(bytes.begin(), bytes.end()));
    };
    CHECK(trial(0, blob.chunk(1)) == ChunkOutcome::bad_link);
    CHECK(trial(1, blob.chunk(1)) == ChunkOutcome::stored);
    CHECK(rig.fs.take_trace().empty());
    CHECK((*partial)->map().set_count() == 1);
    CHECK(rig.land(*partial, blob, 1) == ChunkOutcome::stored);
}

TEST_CASE("two chains cannot be mixed into one blob") {
    // A false chain whose links hold for false bytes must not join chunks of the true one.
    Rig rig;
    const auto blob = make_blob(3 * kChunkSizeMin, 6);
    auto forged = make_blob(3 * kChunkSizeMin, 7);
    forged.digest = blob.digest;
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    CHECK(rig.land(*partial, forged, 0) == ChunkOutcome::stored);  // its link holds
    CHECK(rig.land(*partial, blob, 2) == ChunkOutcome::stored);
    CHECK(rig.land(*partial, blob, 1) == ChunkOutcome::conflict);
    CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::conflict);  // it is here, but it is not this one
    CHECK((*partial)->map().set_count() == 2);
    const auto links = std::as_const(blob.chain).bytes();
    CHECK((*partial)->unlike(links) == std::vector<ChunkIndex>{0});
    CHECK((*partial)->unlike({}).empty());

    ChunkMap wrong(3);
    wrong.set(0);
    std::optional<Result<std::shared_ptr<Partial>>> renewed;
    const auto old_file = (*partial)->file();
    rig.store->revoke(*partial, wrong, [&](auto answer) { renewed = std::move(answer); });
    REQUIRE(*renewed);
    const auto& fresh = **renewed;
    CHECK((*partial)->closed());
    CHECK(fresh->map().set_count() == 1);
    CHECK(holds(*fresh, blob, 2));
    Bytes seen(kChunkSizeMin);
    REQUIRE(old_file->pread(seen, 0));
    CHECK(std::ranges::equal(seen, forged.chunk(0)));  // a reader of the old inode is not disturbed
    CHECK(rig.land(*partial, blob, 1) == ChunkOutcome::closed);
    CHECK(rig.land(fresh, blob, 0) == ChunkOutcome::stored);
    CHECK(rig.land(fresh, blob, 1) == ChunkOutcome::stored);
    REQUIRE(rig.finish(fresh, Durability::durable));
    CHECK(rig.read(blob.digest) == blob.data);
}

TEST_CASE("bytes from the origin make the chain as they come") {
    // The node that fetches from upstream shares each chunk before the last one has arrived.
    Rig rig;
    const auto blob = make_blob(4 * kChunkSizeMin + 9, 18);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    for (ChunkIndex i = 0; i < 5; ++i) {
        const auto start = (*partial)->link_before(i);
        const auto landing = ChunkLanding::first_hand(*partial, i, start);
        REQUIRE(landing);
        CHECK(rig.land_bytes(*landing, blob.chunk(i)) == ChunkOutcome::stored);
        CHECK(std::ranges::equal((*partial)->link_before(i + 1), blob.link(i + 1)));
    }
    REQUIRE(rig.finish(*partial, Durability::durable));
    CHECK(rig.read(blob.digest) == blob.data);

    // An origin that sends something else is found out at the last link.
    const auto other = make_blob(2 * kChunkSizeMin, 19);
    const auto wrong = make_blob(2 * kChunkSizeMin, 20);
    const auto second = rig.open_partial(other);
    REQUIRE(second);
    CHECK_FALSE(ChunkLanding::first_hand(*second, 1, {}));
    CHECK(rig.land_bytes(*ChunkLanding::first_hand(*second, 0, {}), wrong.chunk(0)) ==
          ChunkOutcome::stored);
    const auto last = *ChunkLanding::first_hand(*second, 1, (*second)->link_before(1));
    CHECK(rig.land_bytes(last, wrong.chunk(1)) == ChunkOutcome::bad_link);
}

TEST_CASE("a landing that fell to a conflict has lost its place for good") {
    // It wrote part of the chunk; another one wrote over that part since.
    Rig rig;
    const auto blob = make_blob(3 * kChunkSizeMin, 8);
    auto forged = make_blob(3 * kChunkSizeMin, 9);
    forged.digest = blob.digest;
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);
    const auto first = *ChunkLanding::create(*partial, 1, blob.link(1), blob.link(2));
    std::optional<ChunkOutcome> of_first;
    rig.store->land(first, 0, make_block(blob.chunk(1).first(kChunkSizeMin / 2)), std::nullopt,
                    [&](ChunkOutcome o) { of_first = o; });
    CHECK(rig.land(*partial, forged, 1) == ChunkOutcome::conflict);
    rig.store->land(first, kChunkSizeMin / 2, make_block(blob.chunk(1).last(kChunkSizeMin / 2)), std::nullopt,
                    [&](ChunkOutcome o) { of_first = o; });
    CHECK(of_first == ChunkOutcome::conflict);
    CHECK(rig.land(*partial, blob, 1) == ChunkOutcome::stored);
    CHECK(holds(**partial, blob, 1));
}

TEST_CASE("a landing that wrote nothing does not open the chunk of another to be written again") {
    // It had found a chunk that then fell to a conflict, and was answered after a third had written the true one.
    test::MemoryFs fs;
    test::HoldingExecutor executor;
    log::set_level(log::Level::off);
    const auto store = *Store::open(fs, executor, test_options());
    const auto blob = make_blob(3 * kChunkSizeMin, 8);
    const auto forged = make_blob(3 * kChunkSizeMin, 9);
    std::shared_ptr<Partial> partial;
    store->open_partial(blob.digest, blob.data.size(), [&](auto opened) { partial = *opened; });
    REQUIRE(partial);
    std::vector<ChunkOutcome> told;
    const auto keep = [&](ChunkOutcome o) { told.push_back(o); };
    const auto land = [&](const TestBlob& from, ChunkIndex i, std::function<void(ChunkOutcome)> done) {
        const auto landing = *ChunkLanding::create(partial, i, from.link(i), from.link(i + 1));
        store->land(landing, 0, make_block(from.chunk(i)), std::nullopt, std::move(done));
    };
    land(blob, 0, [](ChunkOutcome) {});
    executor.hold();
    land(forged, 1, [&](ChunkOutcome o) {
        keep(o);
        executor.hold();
        land(blob, 1, keep);  // the third
    });
    land(blob, 1, keep);
    executor.let_go();
    executor.let_go();
    REQUIRE(told == std::vector{ChunkOutcome::conflict, ChunkOutcome::conflict, ChunkOutcome::stored});
    land(forged, 1, keep);
    CHECK(told.back() == ChunkOutcome::conflict);
    CHECK(partial->map().has(1));
    CHECK(holds(*partial, blob, 1));
}
