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

}  // namespace fastreg::transfer
