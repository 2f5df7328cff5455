// When a pause speaks against a chain.
#include "transfer/chain_pause.h"

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// A download with nine neighbours, by the links of node 1. A chunk has just come.
struct Paused {
    ChainTrust trust{HashAlg::sha256, ChunkGrid(9 * kChunkSizeMin)};
    Swarm swarm;
    Requests requests;
    const Instant last{100'000'000'000};
    ChainPause pause{.now = last,
                     .trust = trust,
                     .swarm = swarm,
                     .requests = requests,
                     .stored_at = last,
                     .any_stored_at = last,
                     .has_chunks = true,
                     .source_in_sight = true};

    explicit Paused(std::size_t links = 8, bool authority = true) {
        for (unsigned n = 1; n <= 9; ++n) swarm.all().ensure(node(n)).answered = true;
        trust.on_links(node(1), authority, 0, Bytes(links * 32, std::byte{1}));
        if (!authority) trust.on_links(node(9), false, 0, Bytes(links * 32, std::byte{1}));
    }
    void objects(unsigned n, bool authority) { trust.on_links(node(n), authority, 0, Bytes(32, std::byte{2})); }
    const ChainPause& after(Duration span) {
        pause.now = last + span;
        return pause;
    }
};

}  // namespace

TEST_CASE("a whole chain is at a dead end when a third of the neighbours have left it, and nothing has come since") {
    Paused one;
    for (const unsigned n : {2U, 3U}) one.swarm.all().ensure(node(n)).withdrew = true;
    CHECK_FALSE(one.after(1s).at_dead_end());
    one.swarm.all().ensure(node(4)).withdrew = true;
    CHECK_FALSE(one.after(99ms).at_dead_end());
    CHECK(one.after(100ms).at_dead_end());
    one.pause.first_hand = true;  // the registry will tell
    CHECK_FALSE(one.after(1s).at_dead_end());
}

TEST_CASE("or when nobody has the missing chunks; then one voice against it is too little, and a whole copy's enough") {
    Paused one;
    one.pause.source_in_sight = false;
    CHECK_FALSE(one.after(399ms).at_dead_end());
    CHECK(one.after(400ms).at_dead_end());
    one.objects(2, false);
    CHECK_FALSE(one.pause.leads_nowhere());
    one.objects(3, true);
    CHECK(one.pause.leads_nowhere());
    CHECK_FALSE(one.after(0ms).leads_nowhere());
}

TEST_CASE("a chunk that did not fit puts the links in doubt after two seconds in which nothing comes") {
    Paused one;
    CHECK_FALSE(one.after(2s).in_doubt());
    one.pause.chunk_against = true;
    CHECK_FALSE(one.after(1999ms).in_doubt());
    CHECK(one.after(2s).in_doubt());
    SUBCASE("a chunk is half way") { one.requests.all().push_back({.sent = one.last, .got = 1}); }
    SUBCASE("other blobs have the link") { one.pause.any_stored_at = one.last + 1s; }
    CHECK_FALSE(one.pause.in_doubt());
}

TEST_CASE("links that were only passed on give way to a fetcher's: at once while nothing rests on them") {
    Paused one(4, false);
    one.objects(2, true);
    CHECK_FALSE(one.after(399ms).leads_nowhere());
    CHECK(one.after(400ms).leads_nowhere());
    one.pause.has_chunks = false;
    CHECK(one.after(0ms).leads_nowhere());
}

TEST_CASE("a chain that was left is heard again after six seconds without a chunk of any blob") {
    Paused one;
    CHECK(one.after(6s).hears_again());
    one.pause.any_stored_at = one.last + 1s;
    CHECK_FALSE(one.pause.hears_again());
}

}  // namespace fastreg::transfer
