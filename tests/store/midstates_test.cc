// What a store keeps so that its peers can hash chunks side by side, and what it does with theirs.
#include "store/recent_midstates.h"
#include "tests/store/rig.h"

using namespace fastreg;
using namespace fastreg::store;

namespace {

struct MidstateRig : Rig {
    explicit MidstateRig(bool on = true) : Rig(false) {
        Options options = test_options();
        options.multi_buffer = on;
        open(options);
    }
    [[nodiscard]] Bytes midstates(const TestBlob& blob, ChunkIndex i) {
        return store->midstates(blob.digest, blob.grid.offset_of(i));
    }
    [[nodiscard]] ChunkOutcome land_with(const TestBlob& blob, ChunkIndex i, ByteView bytes, Bytes claimed) {
        std::optional<ChunkOutcome> outcome;
        const auto landing = ChunkLanding::create(*open_partial(blob), i, blob.link(i), blob.link(i + 1));
        store->land(*landing, 0, make_block(bytes), {}, [&](ChunkOutcome o) { outcome = o; }, std::move(claimed));
        REQUIRE(outcome);
        return *outcome;
    }
};

}  // namespace

TEST_CASE("midstates of a push speed up who takes its chunks, and who takes them from there") {
    const auto blob = make_blob(2 * kChunkSizeMin + 50'000, 1);
    MidstateRig pushed_to, second, third;
    REQUIRE(pushed_to.push(blob));
    for (ChunkIndex i = 0; i < 3; ++i) {
        CHECK(second.land_with(blob, i, blob.chunk(i), pushed_to.midstates(blob, i)) == ChunkOutcome::stored);
    }
    CHECK(second.store->totals().multi_buffer_bytes == 2 * kChunkSizeMin);
    REQUIRE(second.finish(*second.open_partial(blob), Durability::durable));
    CHECK(third.land_with(blob, 1, blob.chunk(1), second.midstates(blob, 1)) == ChunkOutcome::stored);
    CHECK(third.store->totals().multi_buffer_bytes == kChunkSizeMin);
}

TEST_CASE("a store passes on only midstates that it has found itself, of chunks that held") {
    const auto blob = make_blob(3 * kChunkSizeMin, 2);
    MidstateRig pushed_to, rig;
    REQUIRE(pushed_to.push(blob));
    CHECK(rig.land_with(blob, 1, blob.chunk(2), pushed_to.midstates(blob, 1)) == ChunkOutcome::bad_link);
    CHECK(rig.midstates(blob, 1).empty());
    CHECK(rig.land_with(blob, 1, blob.chunk(1), pushed_to.midstates(blob, 0)) == ChunkOutcome::stored);
    CHECK(rig.store->totals().multi_buffer_bytes == 0);
    CHECK(rig.midstates(blob, 1) == pushed_to.midstates(blob, 1));
    CHECK(rig.midstates(blob, 1).size() == multi_buffer::kMidstatesBytes);
}

TEST_CASE("a chunk from memory that a peer may change is read back and hashed side by side, piece after piece") {
    // The first chunk, of four spans, of a blob of which no more exists.
    const auto first = make_blob(4 * kChunkSizeMin, 5);
    const ChunkGrid grid(1024 * first.data.size());
    ChunkHasher sender(first.digest, grid, 0, {});
    sender.update(first.data, {});
    const Bytes link = sender.reached();
    const Bytes midstates = sender.take_midstates();

    Bytes claimed = midstates;
    std::uint64_t spans = 4;
    bool spoiled = false;
    SUBCASE("with true midstates") {}
    SUBCASE("with none, which it finds") { claimed.clear(), spans = 0; }
    SUBCASE("with those of one span") { claimed.resize(multi_buffer::kMidstatesBytes), spans = 1; }
    SUBCASE("with a false one") { claimed.back() ^= std::byte{1}, spans = 3; }
    SUBCASE("with a false byte in the file alone") { spoiled = true, spans = 0; }

    MidstateRig rig;
    std::shared_ptr<Partial> partial;
    rig.store->open_partial(first.digest, grid.blob_size(), [&](auto opened) { partial = opened.value(); });
    Block block = BlockPool::create(first.data.size(), 1, {}, BlockPool::Pages::at_start)->try_take();
    block.set_filled(first.data.size());
    std::ranges::copy(first.data, block.filled().begin());
    std::byte& last = block.filled().back();
    if (spoiled) {
        last ^= std::byte{1};
        rig.fs.set_on_write([&] { last = first.data.back(); });
    }
    std::optional<ChunkOutcome> outcome;
    rig.store->land(*ChunkLanding::create(partial, 0, {}, link), 0, std::move(block), {},
                    [&](ChunkOutcome o) { outcome = o; }, claimed);
    rig.fs.set_on_write(nullptr);
    CHECK(outcome == (spoiled ? ChunkOutcome::bad_link : ChunkOutcome::stored));
    CHECK(rig.store->totals().multi_buffer_bytes == spans * kChunkSizeMin);
    CHECK(rig.store->midstates(first.digest, 0) == (spoiled ? Bytes{} : midstates));
}

TEST_CASE("a store without multi-buffer hashing uses no midstates and keeps none") {
    const auto blob = make_blob(3 * kChunkSizeMin, 3);
    MidstateRig pushed_to, plain(false), plain_pushed_to(false);
    REQUIRE(pushed_to.push(blob));
    REQUIRE(plain_pushed_to.push(blob));
    CHECK(plain.land_with(blob, 1, blob.chunk(1), pushed_to.midstates(blob, 1)) == ChunkOutcome::stored);
    CHECK(plain.store->totals().multi_buffer_bytes == 0);
    CHECK(plain.midstates(blob, 1).empty());
    CHECK(plain_pushed_to.midstates(blob, 1).empty());
}

TEST_CASE("the midstates of a huge blob do not fill the memory: those that are served stay") {
    RecentMidstates recent;
    const Digest digest = make_blob(1, 4).digest;
    const Bytes some(multi_buffer::midstates_size(kChunkSizeMax));
    constexpr std::uint64_t kChunks = 2000;
    for (std::uint64_t i = 0; i < kChunks; ++i) {
        recent.put(digest, i * kChunkSizeMax, some);
        REQUIRE(recent.of(digest, 0) == some);
    }
    std::size_t kept = 0;
    for (std::uint64_t i = 0; i < kChunks; ++i) kept += recent.of(digest, i * kChunkSizeMax).size();
    CHECK(kept <= RecentMidstates::kBytesMax);
    CHECK(kept > RecentMidstates::kBytesMax * 9 / 10);
}
