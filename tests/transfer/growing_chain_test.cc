// A blob still comes from its registry: who has asked for its links once is told of the next ones.
#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// Node 1 fetches, and has given the first two links; the nodes 2 and 3 have nothing.
struct Growing : CoreRig {
    Growing() {
        start(false);
        for (const unsigned n : {1U, 2U, 3U}) source(n, ChunkMap(16));
        says_it_fetches(1);
        core.on_message(now, node(1), wire::Have{digest, {0}}, out);
        answer_chain(1, links(0, 2));
        first = all<FetchChunk>().at(0);
        out.clear();
    }
    void says_it_fetches(unsigned n) {
        const wire::Map map{.digest = digest, .size = grid.blob_size(), .first_hand = true, .chunks = ChunkMap(16)};
        core.on_message(now, node(n), map, out);
    }
    [[nodiscard]] Bytes links(ChunkIndex from, ChunkIndex end) const {
        return {chain.bytes().begin() + from * 32, chain.bytes().begin() + end * 32};
    }
    void tells(unsigned n, ChunkIndex from, ChunkIndex end) {
        core.on_message(now, node(n), wire::Have{digest, {end - 1}, from * 32, links(from, end)}, out);
    }
    void asks(unsigned n) { core.on_message(now, node(n), wire::ChainRequest{digest, grid.blob_size(), 0}, out); }
    [[nodiscard]] std::size_t known() const { return core.links(digest).size() / 32; }

    FetchChunk first;
};

}  // namespace

TEST_CASE_FIXTURE(Growing, "a chunk whose link comes with the news of it is asked for at once") {
    tells(1, 2, 3);
    CHECK(sent<wire::ChainRequest>().empty());
    CHECK(all<FetchChunk>().at(0).chunk == 2);
    CHECK(fits(all<FetchChunk>().at(0), chain.bytes()));
}

TEST_CASE_FIXTURE(Growing, "new links are passed on, each once, to those that have asked for the earlier ones") {
    asks(2);
    for (const ChunkIndex i : {2U, 3U}) {
        out.clear();
        tells(1, i, i + 1);
        wait(10ms);
        CHECK(sent<wire::Have>() == std::vector{std::pair(node(2), wire::Have{digest, {}, i * 32, links(i, i + 1)})});
    }
}

TEST_CASE_FIXTURE(Growing, "links that continue nothing are not taken, and are asked for") {
    SUBCASE("behind a gap") { tells(1, 3, 4); }
    SUBCASE("of one that was never asked") {
        says_it_fetches(3);
        tells(3, 0, 4);
    }
    CHECK(known() == 2);
    CHECK(sent<wire::ChainRequest>().size() == 1);
}

TEST_CASE_FIXTURE(Growing, "an answer that news has overtaken counts, if it says the same") {
    core.on_message(now, node(1), wire::Offer{digest, grid.blob_size(), 2}, out);
    tells(1, 2, 3);
    Bytes answer = links(0, 5);
    std::size_t expected = 5;
    SUBCASE("the same") {}
    SUBCASE("another link") { answer[2 * 32] ^= std::byte{1}, expected = 3; }
    answer_chain(1, answer);
    CHECK(known() == expected);
}

TEST_CASE_FIXTURE(Growing, "links of a new chain are not told as the next ones of a chain that was given up") {
    asks(2);
    arrive(first, ChunkOutcome::bad_link);
    says_it_fetches(3);
    core.on_message(now, node(3), wire::Have{digest, {0}}, out);
    answer_chain(3, links(0, 3));
    tells(3, 3, 4);
    wait(10ms);
    REQUIRE(known() == 4);
    CHECK(sent<wire::Have>().empty());
}

TEST_CASE_FIXTURE(Growing, "a fetcher that takes over is asked for its links before it has new ones") {
    // Later the question queued behind the registry's bytes.
    says_it_fetches(2);
    core.on_message(now, node(2), wire::Have{digest, {0}}, out);
    CHECK(sent<wire::ChainRequest>().at(0).first == node(2));
}

}  // namespace fastreg::transfer
