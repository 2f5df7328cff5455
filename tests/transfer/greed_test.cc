// One peer that asks for too much, offers too much or says too little takes nothing from the others.
#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// Has the only copy of a blob, which the nodes 1 to 8 want.
struct OnlySource : CoreRig {
    OnlySource() : CoreRig(256) {
        store.size = grid.blob_size();
        crowd_comes();
    }
    void crowd_comes() {
        for (unsigned n = 1; n <= 8; ++n) core.on_message(now, node(n), wire::Interest{digest, *store.size, 1}, out);
    }
    bool serves(const NodeId& to, wire::GetChunk ask) {
        ask.request = ++requests;
        ask.digest = digest;
        ask.size = grid.blob_size();
        const std::size_t before = all<ServeChunk>().size();
        core.on_message(now, to, ask, out);
        core.on_served(now, to, requests, true, out);
        return all<ServeChunk>().size() > before;
    }
    RequestId requests = 0;
};

}  // namespace

TEST_CASE_FIXTURE(OnlySource, "who takes chunks out of turn and never says that it has them stops no offer to others") {
    for (ChunkIndex chunk = 100; chunk < 140; ++chunk) serves(node(8), {.chunk = chunk, .urgent = true});
    for (std::size_t taken = 0; taken < 40; ++taken) {
        REQUIRE(sent<wire::Offer>().size() > taken);
        const auto [to, offer] = sent<wire::Offer>()[taken];
        REQUIRE(serves(to, {.chunk = offer.chunk}));
        core.on_message(now, to, wire::Have{digest, {offer.chunk}}, out);
    }
}

TEST_CASE_FIXTURE(OnlySource, "of each crowd four stalled nodes are helped, not of the first one alone") {
    for (int crowd = 0; crowd < 2; ++crowd) {
        unsigned helped = 0;
        for (unsigned n = 1; n <= 8; ++n) helped += serves(node(n), {.chunk = 100 + n, .stalled = true}) ? 1 : 0;
        CHECK(helped == 4);
        for (unsigned n = 1; n <= 8; ++n) core.on_message(now, node(n), wire::Done{digest}, out);
        crowd_comes();
    }
}

TEST_CASE("a neighbour that offers every chunk is asked for no more than a source may offer") {
    CoreRig rig(1024);
    rig.start();
    rig.offering_source(1);
    for (ChunkIndex chunk = 0; chunk < 1024; ++chunk) {
        rig.core.on_message(rig.now, node(1), wire::Offer{rig.digest, rig.grid.blob_size(), chunk}, rig.out);
    }
    CHECK(rig.all<FetchChunk>().size() == Options{}.inbound_max);
}

TEST_CASE("a member that names hundreds of nodes that do not exist leaves room for those of the directory") {
    CoreRig rig;
    rig.start();
    for (unsigned n = 1000; n < 3000; ++n) {
        rig.core.on_message(rig.now, node(1), wire::Busy{77, rig.digest, {node(n)}}, rig.out);
    }
    rig.core.on_holders(rig.now, rig.digest, {}, {{node(2), true}}, rig.out);
    rig.wait(4s);
    CHECK(std::ranges::any_of(rig.sent<wire::Interest>(), [](const auto& to) { return to.first == node(2); }));
}

TEST_CASE("who tells a size before the directory has answered does not decide it") {
    // All honest holders were then shunned for having another.
    CoreRig rig;
    rig.core.want(rig.now, rig.digest, {}, {}, {}, rig.out);
    for (const unsigned n : {1U, 2U}) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest, 0, 0}, rig.out);
        rig.map(n, 12'345);
    }
    CHECK(rig.all<OpenPartial>().empty());
    SUBCASE("the directory knows") {
        rig.core.on_holders(rig.now, rig.digest, rig.grid.blob_size(), {{node(3), true}}, rig.out);
        REQUIRE(rig.all<OpenPartial>().size() == 1);
        CHECK(rig.all<OpenPartial>()[0].size == rig.grid.blob_size());
    }
    SUBCASE("nobody else does") {
        rig.core.on_lookup_failed(rig.now, rig.digest, rig.out);
        REQUIRE(rig.all<OpenPartial>().size() == 1);
        CHECK(rig.all<OpenPartial>()[0].size == 12'345);
    }
}

TEST_CASE("a chunk beyond the end of a blob, asked for while its size was wrong, may end when it is whole") {
    // The node died of an assertion.
    CoreRig rig;
    rig.start();
    rig.source(1);
    for (std::size_t i = 0; i < 15; ++i) rig.arrive(rig.all<FetchChunk>().at(i));
    rig.core.on_message(rig.now, node(2), wire::GetChunk{7, rig.digest, rig.grid.blob_size(), 14}, rig.out);
    REQUIRE(rig.all<ServeChunk>().size() == 1);

    rig.store.size = 9 * kChunkSizeMin;
    rig.core.on_complete_blob(rig.now, rig.digest, *rig.store.size, rig.out);
    for (const unsigned n : {2U, 3U}) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest, *rig.store.size, 1}, rig.out);
    }
    rig.core.on_served(rig.now, node(2), 7, true, rig.out);
    CHECK(rig.core.serving(rig.digest) == 0);
}

}  // namespace fastreg::transfer
