// A disk that fails, fills up or is made read-only under a running store: what is asked for fails with words that say
// why, what is there is served, and when the trouble is over nothing is left of it.
#include <cerrno>

#include "tests/store/rig.h"

using namespace fastreg;
using namespace fastreg::store;

namespace {

/// A store that keeps one push, and remembers what was withdrawn from it.
struct Troubled : Rig {
    Troubled() {
        REQUIRE(push(kept));
        Observer observer;
        observer.on_withdrawn = [this](const Digest& digest, const BlobInfo& info, WithdrawReason why) {
            withdrawn.emplace_back(digest, why);
            wanted_back = info.home;
        };
        observer.on_no_space = [this] { ++no_space; };
        store->observe(observer);
    }
    /// What must hold once the trouble is over.
    void check_well() {
        fs.clear_faults();
        const auto next = make_blob(150'000, 99);
        REQUIRE(push(next));
        CHECK(read(next.digest) == next.data);
        CHECK(read(kept.digest) == kept.data);
        const auto totals = store->totals();
        CHECK(totals.uploads == 0);
        CHECK(totals.upload_bytes == 0);
        power_cut(7);
        open();
        CHECK(read(kept.digest) == kept.data);
        CHECK(read(next.digest) == next.data);
    }
    TestBlob kept = make_blob(300'000, 1);
    std::vector<std::pair<Digest, WithdrawReason>> withdrawn;
    bool wanted_back = false;
    int no_space = 0;
};

}  // namespace

TEST_CASE("a blob that the disk cannot read is withdrawn, wanted back by its home, and healed by a copy") {
    Troubled rig;
    rig.store->set_home(rig.kept.digest, rig.kept.data.size(), true, [](const Status& s) { REQUIRE(s); });
    rig.fs.fail_read_of(blob_path(rig.kept.digest), EIO);
    std::optional<Result<Bytes>> read;
    rig.store->read_small(rig.kept.digest, 1U << 20U, [&](Result<Bytes> bytes) { read = std::move(bytes); });
    REQUIRE_FALSE(*read);
    CHECK(read->error().code == Errc::io);
    CHECK(describe(read->error()).find("Input/output error") != std::string::npos);
    REQUIRE(rig.withdrawn.size() == 1);
    CHECK(rig.withdrawn[0].second == WithdrawReason::unreadable);
    CHECK(rig.wanted_back);
    CHECK(rig.store->totals().withdrawn == 1);
    CHECK(rig.store->homes().size() == 1);  // still its duty
    // A peer's copy takes its place while the old file cannot be read.
    REQUIRE(rig.pull(rig.kept, Durability::durable));
    rig.fs.clear_faults();
    CHECK(rig.store->find(rig.kept.digest)->home);
    rig.check_well();
}

TEST_CASE("a blob that cannot be written is an error to who brings it, whether the disk fails or is full") {
    for (const int code : {EIO, ENOSPC}) {
        CAPTURE(code);
        Troubled rig;
        rig.fs.fail_write_of("/data/partial/", code);
        const auto pushed = rig.push(make_blob(200'000, 2));
        REQUIRE_FALSE(pushed);
        CHECK(pushed.error().code == (code == EIO ? Errc::io : Errc::no_space));
        CHECK(rig.no_space == (code == ENOSPC ? 1 : 0));
        const auto blob = make_blob(300'000, 3);
        const auto partial = rig.open_partial(blob);
        REQUIRE(partial);
        CHECK(rig.land(*partial, blob, 0) == (code == EIO ? ChunkOutcome::disk_error : ChunkOutcome::disk_full));
        CHECK(rig.withdrawn.empty());
        CHECK(rig.read(rig.kept.digest) == rig.kept.data);
        rig.fs.clear_faults();
        CHECK(rig.land(*partial, blob, 0) == ChunkOutcome::stored);  // the same download goes on
        rig.check_well();
    }
}

TEST_CASE("a file system made read-only serves on, refuses what is new, and takes it again afterwards") {
    Troubled rig;
    rig.fs.fail_after(0, EROFS, true);
    const auto other = make_blob(200'000, 2);
    const auto pushed = rig.push(other);
    REQUIRE_FALSE(pushed);
    CHECK(pushed.error().code == Errc::permission_denied);
    CHECK(describe(pushed.error()).find("Read-only file system") != std::string::npos);
    CHECK_FALSE(rig.open_partial(other));
    std::optional<Status> row;
    rig.store->persist_rows({{"r", "t/v", Bytes(10), 1, {}, false}}, [&](Status s) { row = std::move(s); });
    REQUIRE(row);
    CHECK_FALSE(*row);  // it was not promised
    rig.store->tick(Instant{5'000'000'000});
    rig.store->tick(Instant{10'000'000'000});
    CHECK(rig.read(rig.kept.digest) == rig.kept.data);
    CHECK(rig.withdrawn.empty());
    rig.check_well();
}

TEST_CASE("a sync that fails loses the blob that it was for, and no other") {
    // What the failed sync did not write is gone, though reads still see it: it is never tried again as success.
    for (const bool wrote_it_all : {false, true}) {
        CAPTURE(wrote_it_all);
        Troubled rig;
        if (wrote_it_all) rig.fs.keep_on_failed_sync();
        rig.fs.fail_sync_of("/data/partial/", EIO);
        const auto other = make_blob(200'000, 2);
        const auto pushed = rig.push(other);
        REQUIRE_FALSE(pushed);
        CHECK(pushed.error().code == Errc::io);
        CHECK_FALSE(rig.store->find(other.digest));
        CHECK_FALSE(rig.fs.stat(blob_path(other.digest)));
        CHECK(rig.read(rig.kept.digest) == rig.kept.data);
        rig.fs.clear_faults();
        rig.power_cut(3);
        rig.open();
        CHECK_FALSE(rig.store->find(other.digest));
        REQUIRE(rig.push(other));
        rig.check_well();
    }
}

TEST_CASE("without a descriptor nothing is withdrawn, and all goes on when there are some again") {
    // A pulled copy whose file could not be opened to sync it was thrown away, as if the disk had failed.
    Troubled rig;
    const auto blob = make_blob(300'000, 3);
    const auto partial = rig.filled(blob);
    SUBCASE("to sync a pulled copy") {
        rig.fs.fail_read_after(0, EMFILE);
        REQUIRE(rig.finish(partial, Durability::deferred));
        CHECK(rig.withdrawn.empty());
        REQUIRE(rig.store->find(blob.digest));
        CHECK_FALSE(rig.store->find(blob.digest)->synced);
        rig.fs.fail_read_after(0, EMFILE);
        rig.store->tick(Instant{1'000'000'000});
        rig.store->tick(Instant{2'000'000'000});
        CHECK_FALSE(rig.store->find(blob.digest)->synced);
        CHECK(rig.withdrawn.empty());
        rig.store->tick(Instant{7'000'000'000});
        CHECK(rig.store->find(blob.digest)->synced);
        CHECK(rig.store->totals().unsynced == 0);
    }
    SUBCASE("to open a partial file") {
        const auto next = make_blob(200'000, 4);
        rig.fs.fail_after(0, EMFILE, true);
        const auto opened = rig.open_partial(next);
        REQUIRE_FALSE(opened);
        CHECK(opened.error().code == Errc::busy);
        CHECK(opened.error().os_errno == EMFILE);
        CHECK(describe(opened.error()).find("LimitNOFILE=") != std::string::npos);
        CHECK(rig.store->totals().partials == 1);  // no room is promised to it
        rig.fs.clear_faults();
        REQUIRE(rig.pull(next, Durability::durable));
    }
    SUBCASE("to put a second copy of a chunk aside") {
        const auto next = make_blob(2 * kChunkSizeMin, 4);
        const auto opened = rig.open_partial(next);
        REQUIRE(opened);
        const auto landing = [&] { return *ChunkLanding::create(*opened, 0, {}, next.link(1)); };
        const auto first = landing();
        rig.store->land(first, 0, make_block(next.chunk(0).first(1000)), std::nullopt, [](ChunkOutcome) { FAIL(""); });
        const auto second = landing();
        rig.fs.fail_after(0, EMFILE, true);
        CHECK(rig.land_bytes(second, next.chunk(0)) == ChunkOutcome::no_descriptor);
        CHECK(second->os_errno() == EMFILE);
        rig.fs.clear_faults();
        std::optional<ChunkOutcome> outcome;
        rig.store->land(first, 1000, make_block(next.chunk(0).subspan(1000)), std::nullopt,
                        [&](ChunkOutcome o) { outcome = o; });
        CHECK(outcome == ChunkOutcome::stored);
    }
    SUBCASE("what else the disk says is kept") {
        const auto next = make_blob(2 * kChunkSizeMin, 4);
        const auto opened = rig.open_partial(next);
        REQUIRE(opened);
        rig.fs.fail_write_of("/data/partial/", EROFS);
        const auto landing = *ChunkLanding::create(*opened, 0, {}, next.link(1));
        CHECK(rig.land_bytes(landing, next.chunk(0)) == ChunkOutcome::disk_error);
        CHECK(landing->os_errno() == EROFS);
    }
}

TEST_CASE("a copy that cannot be opened to be synced is kept, unless its file is gone") {
    // A good one was deleted when it could only be read, as after a restore, or when one open failed.
    Troubled rig;
    const auto blob = make_blob(300'000, 3);
    const auto partial = rig.filled(blob);
    int code = 0;
    SUBCASE("it may only be read") { rig.fs.fail_open_to_write_of("/data/blobs/", EACCES); }
    SUBCASE("there is no memory") { code = ENOMEM; }
    SUBCASE("the disk fails once") { code = EIO; }
    SUBCASE("it is gone") { code = ENOENT; }
    if (code != 0) rig.fs.fail_read_after(0, code);
    REQUIRE(rig.finish(partial, Durability::deferred));
    if (code == ENOENT) {
        CHECK(rig.withdrawn.size() == 1);
        CHECK_FALSE(rig.store->find(blob.digest));
        return;
    }
    CHECK(rig.withdrawn.empty());
    REQUIRE(rig.store->find(blob.digest));
    CHECK(rig.store->find(blob.digest)->synced == (code == 0));  // it is not tried again at once
    rig.store->tick(Instant{7'000'000'000});
    CHECK(rig.store->totals().unsynced == 0);
    rig.kill();
    rig.fs.power_cut_all();
    CHECK(rig.fs.contents(blob_path(blob.digest)) == blob.data);
}
