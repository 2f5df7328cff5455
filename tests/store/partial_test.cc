// Chunks arrive in any order, from peers that may lie, twice, or never; what the map says is verified
// must be what the file holds.
#include <cerrno>

#include "tests/store/rig.h"
#include "tests/support/holding_executor.h"

using namespace fastreg;
using namespace fastreg::store;

namespace {

constexpr std::size_t kChunk = 128U << 10U;

}  // namespace

TEST_CASE("chunks in any order become a blob, and its chain is kept") {
    // The whole point: no second pass, and the next holder gets the chain from here.
    Rig rig;
    const auto blob = make_blob(5 * kChunk + 777, 1);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    CHECK(rig.store->totals().partial_bytes == blob.data.size());
    for (const ChunkIndex i : {3U, 0U, 5U, 1U, 4U}) {
        CHECK(rig.land(*partial, blob, i) == ChunkOutcome::stored);
        CHECK((*partial)->map().has(i));
        CHECK(holds(**partial, blob, i));
    }
    CHECK(rig.finish(*partial, Durability::durable).error().code == Errc::invalid_argument);
    CHECK(rig.land(*partial, blob, 2) == ChunkOutcome::stored);
    REQUIRE(rig.finish(*partial, Durability::durable));
    CHECK(rig.read(blob.digest) == blob.data);
    CHECK(rig.store->totals().partial_bytes == 0);
    CHECK(rig.store->totals().blob_bytes == blob.data.size());
    std::optional<Chain> chain;
    rig.store->chain_of(blob.digest, [&](Result<Chain> answer) { chain = *answer; });
    CHECK(chain == blob.chain);
    CHECK(rig.open_partial(blob).error().code == Errc::already_exists);
}

TEST_CASE("an empty blob and a blob of one chunk are blobs like any other") {
    // The grid gives even nothing a last chunk to check.
    Rig rig;
    for (const std::size_t size : {0U, 1U, 131'072U}) {
        CAPTURE(size);
        const auto blob = make_blob(size, size + 5);
        REQUIRE(rig.pull(blob, Durability::durable));
        CHECK(rig.read(blob.digest) == blob.data);
    }
}

TEST_CASE("a full disk and a failing one are told as such, and the chunk may be tried again") {
    // ENOSPC must not look like a lying peer.
    for (const auto& [code, told] : {std::pair{ENOSPC, ChunkOutcome::disk_full},
                                     std::pair{EIO, ChunkOutcome::disk_error}}) {
        Rig rig;
        const auto blob = make_blob(2 * kChunk, 10);
        const auto partial = rig.open_partial(blob);
        REQUIRE(partial);
        rig.fs.fail_after(1, code);
        CHECK(rig.land(*partial, blob, 0) == told);
        CHECK((*partial)->map().set_count() == 0);
        CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);
    }
}

TEST_CASE("a stop in the middle costs what was not written down, never a wrong chunk") {
    // Resume: after a clean stop the map is trusted, after a loss of power each chunk is hashed again.
    const auto blob = make_blob(8 * kChunk, 11);
    for (std::uint64_t seed = 0; seed < 20; ++seed) {
        CAPTURE(seed);
        Rig rig;
        {
            const auto partial = rig.open_partial(blob);
            REQUIRE(partial);
            for (ChunkIndex i = 0; i < 6; ++i) {
                CHECK(rig.land(*partial, blob, i) == ChunkOutcome::stored);
                if (i == 3) rig.store->tick(Instant{1'000'000'000});
            }
        }
        const bool clean = seed == 0;
        if (clean) {
            rig.close();
        } else {
            rig.power_cut(seed);
        }
        rig.open();
        const auto resumed = rig.open_partial(blob);
        REQUIRE(resumed);
        for (ChunkIndex i = 0; i < 8; ++i) {
            if ((*resumed)->map().has(i)) CHECK(holds(**resumed, blob, i));
        }
        if (clean) CHECK((*resumed)->map().set_count() == 6);
        for (ChunkIndex i = 0; i < 8; ++i) {
            if (!(*resumed)->map().has(i)) CHECK(rig.land(*resumed, blob, i) == ChunkOutcome::stored);
        }
        REQUIRE(rig.finish(*resumed, Durability::durable));
        CHECK(rig.read(blob.digest) == blob.data);
    }
}

TEST_CASE("chunks written down survive the death of the process") {
    // kill -9 loses no page: what the map says is hashed again and found good.
    Rig rig;
    const auto blob = make_blob(4 * kChunk, 12);
    {
        const auto partial = rig.open_partial(blob);
        REQUIRE(partial);
        CHECK(rig.land(*partial, blob, 1) == ChunkOutcome::stored);
        CHECK(rig.land(*partial, blob, 2) == ChunkOutcome::stored);
        rig.store->tick(Instant{1'000'000'000});
        CHECK(rig.store->next_deadline() == Instant{1'250'000'000});
    }
    rig.kill();
    rig.open();
    const auto listed = rig.store->partials();
    REQUIRE(listed.size() == 1);
    CHECK(listed[0].digest == blob.digest);
    CHECK(listed[0].size == blob.data.size());
    CHECK(listed[0].map.set_count() == 2);
    const auto resumed = rig.open_partial(blob);
    REQUIRE(resumed);
    CHECK((*resumed)->map().set_count() == 2);
    CHECK(std::ranges::equal((*resumed)->link_before(2), blob.link(2)));
    CHECK((*resumed)->link_before(4).empty());
}

TEST_CASE("a pulled blob is visible at once, synced behind, and hashed again if that came too late") {
    // Pulls must not wait for the disk, and must not trust it either.
    const auto blob = make_blob(3 * kChunk, 13);
    for (std::uint64_t n = 0; n < 12; ++n) {
        CAPTURE(n);
        Rig rig;
        rig.power_cut_in_finish(rig.filled(blob), n, n);
        rig.open();
        const auto info = rig.store->find(blob.digest);
        if (info && !info->verified) (void)rig.verify(blob.digest);
        rig.check_read(blob);
    }
    Rig rig;
    REQUIRE(rig.pull(blob, Durability::deferred));
    CHECK(rig.store->find(blob.digest)->synced);  // the inline executor was that fast
    CHECK(rig.store->totals().unsynced == 0);
    rig.kill();
    rig.fs.power_cut_all();
    rig.open();
    rig.check_read(blob);
}

TEST_CASE("a pulled blob that cannot be synced is withdrawn") {
    // A sync that failed once is a loss, whatever the next one says.
    Rig rig;
    const auto blob = make_blob(2 * kChunk, 14);
    const auto partial = rig.filled(blob);
    std::optional<WithdrawReason> told;
    rig.store->observe({[&](const Digest&, const BlobInfo&, WithdrawReason why) { told = why; }});
    rig.fs.start_trace();
    std::uint64_t sync_at = 0;
    {
        Rig probe;  // where the background sync comes
        const auto twin = probe.filled(blob);
        probe.fs.start_trace();
        REQUIRE(probe.finish(twin, Durability::deferred));
        const auto trace = probe.fs.take_trace();
        while (trace[sync_at] != "fdatasync " + blob_path(blob.digest)) ++sync_at;
    }
    rig.fs.fail_after(sync_at, EIO);
    REQUIRE(rig.finish(partial, Durability::deferred));
    CHECK(told == WithdrawReason::sync_failed);
    CHECK_FALSE(rig.store->find(blob.digest));
    CHECK(rig.fs.contents(blob_path(blob.digest)).empty());
    CHECK(rig.store->totals().blob_bytes == 0);
}

TEST_CASE("room is promised once") {
    // Two large blobs may not both be told that the last free bytes are theirs.
    Rig rig(false);
    rig.fs.set_capacity(5U << 19U);
    auto options = test_options();
    options.min_free_bytes = 1U << 20U;
    rig.open(std::move(options));
    const auto first = make_blob(1'000'000, 15);
    const auto second = make_blob(900'000, 16);
    REQUIRE(rig.open_partial(first));
    CHECK(rig.open_partial(second).error().code == Errc::no_space);
    CHECK(rig.store->totals().partial_bytes == first.data.size());
    std::optional<Status> dropped;
    rig.store->drop_partial(first.digest, [&](Status s) { dropped = std::move(s); });
    REQUIRE(*dropped);
    CHECK(rig.store->totals().partial_bytes == 0);
    CHECK(rig.open_partial(second));
}

TEST_CASE("room is promised once, also while the first file is being opened") {
    // The layers of an image are asked for at once: each was told that the same free bytes were its own.
    test::MemoryFs fs(8U << 20U);
    test::HoldingExecutor executor;
    log::set_level(log::Level::off);
    auto options = test_options();
    options.min_free_bytes = 1U << 20U;
    const auto store = *Store::open(fs, executor, std::move(options));
    fs.set_capacity(5U << 19U);  // since the store looked
    std::vector<std::uint64_t> opened;
    const auto open = [&](std::uint64_t size) {
        store->open_partial(make_blob(8, size).digest, size, [&opened, size](auto partial) {
            if (partial) return opened.push_back(size);
            CHECK(partial.error().code == Errc::no_space);
        });
    };
    executor.hold();
    SUBCASE("two that do not fit together") {
        open(1'000'000);
        open(900'000);
        executor.let_go();
        CHECK(opened == std::vector<std::uint64_t>{1'000'000});
        open(10'000);  // the first counts once, the second not at all
        CHECK(opened.size() == 2);
    }
    SUBCASE("one that can never fit keeps no other out") {
        open(1ULL << 30U);
        open(2ULL << 30U);
        open(3ULL << 30U);
        open(900'000);
        executor.let_go();
        CHECK(opened == std::vector<std::uint64_t>{900'000});
    }
}

TEST_CASE("a partial blob begins anew when its size turns out to be another") {
    // The first size was a peer's claim.
    Rig rig;
    const auto blob = make_blob(3 * kChunk, 17);
    auto lied = blob;
    lied.data.resize(2 * kChunk);
    REQUIRE(rig.open_partial(lied));
    CHECK(rig.open_partial(blob).error().code == Errc::busy);
    std::optional<Status> dropped;
    rig.store->drop_partial(blob.digest, [&](Status s) { dropped = std::move(s); });
    REQUIRE(*dropped);
    REQUIRE(rig.pull(blob, Durability::durable));
    CHECK(rig.read(blob.digest) == blob.data);
    std::optional<Error> refused;
    rig.store->open_partial(make_blob(1, 1).digest, kBlobSizeMax + 1,
                            [&](auto answer) { refused = answer.error(); });
    CHECK(refused->code == Errc::too_large);
}

TEST_CASE("a resume that is refused for want of room loses nothing, and stays counted") {
    // The slot went and the file stayed: bytes that nobody counted and nobody removed.
    const auto blob = make_blob(8 * kChunk, 18);
    Rig rig;
    (void)rig.filled(blob, 6);
    rig.close();
    const auto capacity = (1ULL << 40U) - *rig.fs.free_space(kDir);
    rig.open();
    const auto dropped = [&rig](const Digest& digest) {
        std::optional<Status> status;
        rig.store->drop_partial(digest, [&](Status s) { status = std::move(s); });
        return status && *status;
    };
    const auto still_here = [&] {
        const auto all = rig.store->partials();
        return all.size() == 1 && all[0].map.set_count() == 6 &&
               rig.store->totals().partial_bytes == blob.data.size();
    };
    rig.fs.set_capacity(capacity + kChunk);  // two chunks are missing
    CHECK(rig.open_partial(blob).error().code == Errc::no_space);
    CHECK(still_here());
    auto other = blob;  // a peer claims another size
    other.data.resize(9 * kChunk);
    CHECK(rig.open_partial(other).error().code == Errc::no_space);
    CHECK(still_here());
    rig.fs.set_capacity(capacity + 4 * kChunk);  // room for what is missing, not for all of it
    const auto resumed = rig.open_partial(blob);
    REQUIRE(resumed);
    CHECK((*resumed)->map().set_count() == 6);
    CHECK(rig.store->totals().partial_bytes == blob.data.size());
    REQUIRE(dropped(blob.digest));
    CHECK(rig.store->totals().partial_bytes == 0);
    for (const auto& file : rig.fs.files()) CHECK(!file.contains("/partial/"));
}

TEST_CASE("a chunk that lands while a part is revoked is told as not kept") {
    // It was called stored, and was missing from the file that took the place of the first.
    test::MemoryFs fs;
    test::HoldingExecutor executor;
    log::set_level(log::Level::off);
    const auto store = *Store::open(fs, executor, test_options());
    const auto blob = make_blob(3 * kChunk, 19);
    std::shared_ptr<Partial> partial;
    store->open_partial(blob.digest, blob.data.size(), [&](auto opened) { partial = *opened; });
    REQUIRE(partial);
    const auto land = [&](ChunkIndex i, std::optional<ChunkOutcome>& outcome) {
        const auto landing = *ChunkLanding::create(partial, i, blob.link(i), blob.link(i + 1));
        store->land(landing, 0, make_block(blob.chunk(i)), std::nullopt,
                    [&](ChunkOutcome o) { outcome = o; });
    };
    std::optional<ChunkOutcome> first;
    land(0, first);
    REQUIRE(first == ChunkOutcome::stored);
    executor.hold();
    std::optional<ChunkOutcome> late;
    land(1, late);
    ChunkMap wrong(3);
    wrong.set(0);
    std::shared_ptr<Partial> kept;
    store->revoke(partial, wrong, [&](auto copied) { kept = *copied; });
    executor.let_go();
    CHECK(late == ChunkOutcome::closed);
    REQUIRE(kept);
    CHECK(kept->map().set_count() == 0);
    partial = kept;
    for (ChunkIndex i = 0; i < 3; ++i) {
        std::optional<ChunkOutcome> again;
        land(i, again);
        CHECK(again == ChunkOutcome::stored);
    }
    CHECK(kept->map().full());
}

TEST_CASE("partial blobs that a start finds are kept as far as they fit") {
    // Seed 6303: one that had gone to make room was back after a loss of power, and the store over its max-bytes.
    const auto blob = make_blob(8 * kChunk, 20);
    const auto other = make_blob(8 * kChunk, 21);
    Rig rig;
    for (const auto* one : {&blob, &other}) (void)rig.filled(*one, 3);
    rig.close();
    auto options = test_options();
    options.max_bytes = 12 * kChunk;
    rig.open(options);
    CHECK(rig.store->partials().size() == 1);
    CHECK(rig.store->totals().used_bytes() <= options.max_bytes);
}

TEST_CASE("a partial blob that nobody fills is closed, and goes in the end") {
    // Each failed pull held a descriptor and its room for as long as the node ran.
    const auto blob = make_blob(8 * kChunk, 20);
    const auto other = make_blob(8 * kChunk, 21);
    Rig rig;
    std::weak_ptr<Partial> open = rig.filled(blob, 3);
    const auto park = [&](const Digest& digest) { rig.store->park_partial(digest); };
    const auto parked = [&] { return rig.store->partials().size(); };
    park(blob.digest);
    CHECK(open.expired());
    REQUIRE(parked() == 1);
    CHECK(rig.store->partials()[0].map.set_count() == 3);
    CHECK(rig.store->totals().partial_bytes == blob.data.size());

    SUBCASE("a later pull goes on with it, also after a stop") {
        if (rig.store->find(blob.digest)) FAIL("it is not whole");
        rig.close();
        rig.open();
        auto resumed = rig.open_partial(blob);
        REQUIRE(resumed);
        CHECK((*resumed)->map().set_count() == 3);
        rig.store->tick(Instant{1'000'000'000});
        rig.store->tick(Instant{1'000'000'000} + 2h);  // who fills it may take long
        CHECK(parked() == 1);
        for (ChunkIndex i = 3; i < 8; ++i) CHECK(rig.land(*resumed, blob, i) == ChunkOutcome::stored);
        REQUIRE(rig.finish(*resumed, Durability::durable));
        CHECK(rig.read(blob.digest) == blob.data);
        return;
    }
    SUBCASE("one that holds nothing goes at once") {
        REQUIRE(rig.open_partial(other));
        park(other.digest);
        CHECK(parked() == 1);
        CHECK(rig.store->totals().partial_bytes == blob.data.size());
        return;
    }
    rig.store->tick(Instant{1'000'000'000});
    SUBCASE("after an hour") {
        rig.store->tick(Instant{1'000'000'000} + 59min);
        CHECK(parked() == 1);
        rig.store->tick(Instant{1'000'000'000} + 1h);
    }
    SUBCASE("when there is no room for something else") {
        rig.fs.set_capacity((1ULL << 40U) - *rig.fs.free_space(kDir) + 6 * kChunk);
        CHECK(rig.open_partial(other).error().code == Errc::no_space);
        rig.store->tick(Instant{2'000'000'000});
    }
    CHECK(parked() == 0);
    CHECK(rig.store->totals().partial_bytes == 0);
    for (const auto& file : rig.fs.files()) CHECK(!file.contains("/partial/"));
}

TEST_CASE("bytes that a peer may still change are checked as the file holds them") {
    // A landing slot of RDMA: its sender can write into it while it is stored. What it showed for a moment
    // proves nothing.
    Rig rig;
    const auto blob = make_blob(2 * kChunk, 3);
    const auto partial = rig.open_partial(blob);
    REQUIRE(partial);
    const auto pool = BlockPool::create(4U << 20U, 1, {}, BlockPool::Pages::at_start);
    const auto land = [&](ByteView bytes, bool change_after_store) {
        Block block = pool->try_take();
        REQUIRE(block.may_change());
        std::ranges::copy(bytes, block.room().begin());
        block.set_filled(bytes.size());
        std::byte* place = block.room().data();
        const auto landing = ChunkLanding::create(*partial, 0, blob.link(0), blob.link(1));
        REQUIRE(landing);
        std::optional<ChunkOutcome> outcome;
        // The disk tells when it was written to: the peer strikes between that and the hash.
        rig.fs.set_on_write(change_after_store ? std::function<void()>([&] { place[5] ^= std::byte{1}; }) : nullptr);
        rig.store->land(*landing, 0, std::move(block), std::nullopt, [&](ChunkOutcome o) { outcome = o; });
        rig.fs.set_on_write(nullptr);
        REQUIRE(outcome);
        return *outcome;
    };
    Bytes bad(blob.chunk(0).begin(), blob.chunk(0).end());
    bad[5] ^= std::byte{1};
    CHECK(land(bad, true) == ChunkOutcome::bad_link);  // good when it would be hashed, bad in the file
    CHECK_FALSE((*partial)->map().has(0));
    CHECK(land(blob.chunk(0), true) == ChunkOutcome::stored);  // bad when it would be hashed, good in the file
    CHECK(holds(**partial, blob, 0));
    CHECK(pool->free_count() == 1);
}

TEST_CASE("what a failed sync did not write is fetched again, though reads still see it") {
    // The map of a parked partial was believed after a second look, by the page cache.
    Rig rig;
    const auto blob = make_blob(8 * kChunk, 31);
    (void)rig.filled(blob, 3);
    rig.fs.fail_sync_of("/data/partial/", EIO);
    rig.store->park_partial(blob.digest);
    rig.fs.clear_faults();
    const auto again = rig.open_partial(blob);
    REQUIRE(again);
    CHECK((*again)->map().set_count() == 0);
    for (ChunkIndex i = 0; i < 8; ++i) CHECK(rig.land(*again, blob, i) == ChunkOutcome::stored);
    REQUIRE(rig.finish(*again, Durability::durable));
    rig.power_cut(1);
    rig.open();
    CHECK(rig.read(blob.digest) == blob.data);
}

TEST_CASE("a home's copy is one from its first moment on, whenever its node dies") {
    // It was a cached copy until a second row was written, and garbage that nobody looks for when that never came.
    const auto blob = make_blob(3 * kChunk, 32);
    SUBCASE("fetched") {
        Rig rig;
        REQUIRE(rig.pull(blob, Durability::home));
        rig.kill();
        rig.open();
        CHECK(rig.store->find(blob.digest)->home);
        CHECK(rig.store->homes().size() == 1);
    }
    SUBCASE("it came by another way while it was fetched for the mesh") {
        Rig rig;
        const auto partial = rig.filled(blob);
        REQUIRE(rig.push(blob, false, Durability::deferred));
        CHECK_FALSE(rig.store->find(blob.digest)->home);
        REQUIRE(rig.finish(partial, Durability::home));
        CHECK(rig.store->find(blob.digest)->home);
        rig.kill();
        rig.open();
        CHECK(rig.store->find(blob.digest)->home);
    }
}

namespace {

/// Notes how much one job reads, for others wait behind it.
class MeteredExecutor final : public store::Executor {
  public:
    explicit MeteredExecutor(const test::MemoryFs& fs) : fs_(fs) {}
    void disk(std::uint64_t, std::function<void()> job, std::function<void()> then) override {
        const std::uint64_t before = fs_.reads();
        job();
        most = std::max(most, fs_.reads() - before);
        then();
    }
    void index(std::function<void()> job, std::function<void()> then) override {
        job();
        then();
    }
    std::uint64_t most = 0;

  private:
    const test::MemoryFs& fs_;
};

}  // namespace

TEST_CASE("a large partial blob is read back in pieces, since chunks of other pulls wait behind each") {
    // After a kill one thread of the disk hashed all that was here in one go, and every pull stood still meanwhile.
    Rig rig;
    const auto blob = make_blob(200 * kChunk, 33);
    (void)rig.filled(blob, 190);
    rig.store->tick(Instant{} + 1h);  // the map is written down
    rig.kill();
    MeteredExecutor executor(rig.fs);
    auto store = store::Store::open(rig.fs, executor, test_options());
    REQUIRE(store);
    std::shared_ptr<Partial> partial;
    (*store)->open_partial(blob.digest, blob.data.size(), [&](const auto& opened) { partial = *opened; });
    REQUIRE(partial);
    CHECK(partial->map().set_count() == 190);
    CHECK(executor.most <= 64);  // of 128 KiB, one a chunk

    // The copy that takes its place when some of it proves wrong, too.
    executor.most = 0;
    ChunkMap wrong(200);
    wrong.set(7);
    (*store)->revoke(partial, wrong, [&](const auto& renewed) { partial = *renewed; });
    CHECK(partial->map().set_count() == 189);
    CHECK(holds(*partial, blob, 189));
    CHECK(executor.most <= 64);
}
