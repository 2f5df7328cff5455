// What happens to a download while the store takes its forged chunks out of the file, which may take seconds.
#include "tests/node/downloads/outside_rig.h"
#include "tests/store/rig.h"
#include "tests/support/holding_executor.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

struct SlowDisk {
    fastreg::test::HoldingExecutor executor;
};

/// It has the chain and the first chunk of peer 2, a forger.
struct Deceived : SlowDisk, LoneNode {
    Deceived() : LoneNode({}, 1, core_options("lone"), &executor) {
        meet(core, 2);
        meet(core, 3, 1, "10.0.1.2");
        core.downloads().first_hand().found_at(blob.digest, {&origin, "library/app", false});
        core.downloads().acquire(blob.digest, kSize, false, peer(2), [](const Status&) {});
        core.on_transfer(peer(2), wire::Map{.digest = blob.digest, .size = kSize, .complete = true});
        gives_chain(2, forged);
        forged_one_lands(0);
        is_told_of(0);
    }
    void gives_chain(unsigned n, const store::TestBlob& of) {
        const ByteView links = of.chain.bytes();
        core.on_transfer(peer(n), wire::ChainPage{blob.digest, kSize, 0, {links.begin(), links.end()}});
    }
    void forged_one_lands(ChunkIndex chunk) {
        disk.store->open_partial(blob.digest, kSize, [&](auto partial) {
            const auto at = store::ChunkLanding::create(*partial, chunk, forged.link(chunk), forged.link(chunk + 1));
            disk.store->land(*at, 0, store::make_block(forged.chunk(chunk)), {}, [](auto) {});
        });
    }
    void is_told_of(ChunkIndex chunk) {
        core.on_fetch_end(peer(2), net.fetches.at(chunk), {transfer::ChunkOutcome::stored, kChunkSizeMin});
    }
    /// The forger is caught, peer 3 gives the true links, and the disk begins to take chunk 0 out.
    void learns_the_truth() {
        core.on_fetch_end(peer(2), net.fetches.at(1), {transfer::ChunkOutcome::bad_link});
        core.on_transfer(peer(3), wire::Interest{blob.digest, kSize});
        core.on_transfer(peer(3), wire::Map{.digest = blob.digest, .size = kSize, .complete = true});
        executor.hold();
        gives_chain(3, blob);
    }
    [[nodiscard]] bool has(ChunkIndex chunk) {
        return core.downloads().has(blob.digest, chunk * kChunkSizeMin, (chunk + 1) * kChunkSizeMin);
    }

    static constexpr std::uint64_t kSize = 16 * kChunkSizeMin;
    const store::TestBlob blob = store::make_blob(kSize, 4);
    const store::TestBlob forged = store::make_blob(kSize, 5);
    FakeOrigin origin;
};

}  // namespace

TEST_CASE_FIXTURE(Deceived, "a forged chunk that is told of meanwhile does not stay in the file") {
    // A fetcher that met it later began anew, and cut the second try of a client that had true bytes only.
    forged_one_lands(2);
    learns_the_truth();
    is_told_of(2);
    executor.let_go();
    CHECK_FALSE(has(0));
    CHECK_FALSE(has(2));
}

TEST_CASE_FIXTURE(Deceived, "a node that gets the lease meanwhile does not go on behind the forged chunks") {
    // It made their links its own, dropped the true ones for them, and gave a client what the new file did not have.
    disk.store->open_partial(blob.digest, kSize, [&](auto partial) {
        core.downloads().first_hand().nobody_has(blob.digest, *partial, false);
    });
    learns_the_truth();
    pass(1s);
    executor.let_go();
    CHECK(std::ranges::equal(core.transfer().links(blob.digest), blob.chain.bytes()));
    CHECK(origin.offsets == std::vector<std::uint64_t>{0});
}
