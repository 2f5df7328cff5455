// The chunk that refutes a forged chain, on its way into the store.
#include <algorithm>

#include "node/downloads/downloads.h"
#include "tests/node/rig.h"
#include "tests/store/rig.h"
#include "tests/support/holding_executor.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

struct NetThatKeepsFetches : SilentNet {
    void fetch(Fetch one) override { all.push_back(std::move(one)); }
    std::vector<Fetch> all;
};

/// It has the chain and a chunk of peer 2, a forger. Peer 3 has won a trial with the last chunk.
struct Undeceived {
    Undeceived() {
        core.start({});
        meet(core, 2);
        meet(core, 3, 1, "10.0.1.2");
        core.downloads().acquire(blob.digest, kSize, false, peer(2), [](const Status&) {});
        core.on_transfer(peer(2), wire::Map{.digest = blob.digest, .size = kSize, .complete = true});
        gives_chain(2, forged);
        core.on_transfer(peer(3), wire::Interest{blob.digest, kSize});
        const ByteView link = blob.link(kLast);
        core.on_transfer(peer(3), wire::Have{blob.digest, {kLast}, (kLast - 1) * 32, {link.begin(), link.end()}});
        arrives(net.all.at(0), forged);  // which makes room for a request
        const auto trial = std::ranges::find(net.all, peer(3), &Fetch::from);
        REQUIRE(trial != net.all.end());
        arrives(*trial, blob);
        net.all.clear();
    }
    void gives_chain(unsigned n, const store::TestBlob& of) {
        const ByteView links = of.chain.bytes();
        core.on_transfer(peer(n), wire::ChainPage{blob.digest, kSize, 0, {links.begin(), links.end()}});
    }
    void arrives(Fetch fetch, const store::TestBlob& of) {
        disk.store->land(fetch.landing, 0, store::make_block(of.chunk(fetch.chunk)), {},
                         [](store::ChunkOutcome outcome) { REQUIRE(outcome == store::ChunkOutcome::stored); });
        core.on_fetch_end(fetch.from, fetch.request, {transfer::ChunkOutcome::stored, kChunkSizeMin});
    }
    [[nodiscard]] bool has(ChunkIndex chunk) {
        return core.downloads().has(blob.digest, chunk * kChunkSizeMin, (chunk + 1) * kChunkSizeMin);
    }

    static constexpr ChunkIndex kLast = 15;
    static constexpr std::uint64_t kSize = (kLast + 1) * kChunkSizeMin;
    const store::TestBlob blob = store::make_blob(kSize, 4);
    const store::TestBlob forged = store::make_blob(kSize, 5);
    fastreg::test::HoldingExecutor executor;
    Disk disk{1, &executor};
    NetThatKeepsFetches net;
    Core core{net, *disk.store, core_options("lone"), Rng(1)};
};

}  // namespace

TEST_CASE_FIXTURE(Undeceived, "the chunk of a trial is stored when the true links come, and nobody is asked for it") {
    CHECK_FALSE(has(kLast));
    SUBCASE("the forged chunk goes at once") {}
    SUBCASE("the disk takes its time for that") { executor.hold(); }
    gives_chain(3, blob);
    executor.let_go();
    CHECK(has(kLast));
    CHECK_FALSE(has(0));
    CHECK(net.all.empty());
}
