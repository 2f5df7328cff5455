// What a node that stands still asks of the fetcher.
#include "transfer/fetcher_choice.h"

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// Node 1 fetches and has ten chunks; node 2 is a neighbour like any other.
struct Standing {
    const Instant now{100'000'000'000};
    Swarm swarm;
    ChunkPicker picker{64};
    Requests requests;
    Standstill standstill;
    FetcherChoice choice{now, swarm, picker, requests, standstill, 400ms, 10};
    Neighbour fetcher{.answered = true, .has = ChunkMap(64), .offering = true, .first_hand = true};

    Standing() {
        for (ChunkIndex i = 0; i < 10; ++i) fetcher.has.set(i);
        swarm.all().ensure(node(1)) = fetcher;
        swarm.all().ensure(node(2)) = {.answered = true, .has = ChunkMap(64)};
    }
};

}  // namespace

TEST_CASE("the fetcher is asked for a reader's chunk, else for the first that is open; never for one without links") {
    Standing one;
    one.picker.close(0);
    CHECK(one.choice.chunk_of(one.fetcher) == 1U);
    const std::vector<ChunkIndex> heads{7};
    one.choice.heads = heads;
    CHECK(one.choice.chunk_of(one.fetcher) == 7U);
    one.choice.usable_end = 1;
    CHECK_FALSE(one.choice.chunk_of(one.fetcher));
}

TEST_CASE("with nothing open it is asked for a second copy, behind a peer that does not offer") {
    Standing one;
    for (ChunkIndex i = 0; i < 10; ++i) one.picker.close(i);
    Request& request = one.requests.all().emplace_back(Request{.from = node(2), .chunk = 4, .sent = one.now - 50ms});
    CHECK(one.choice.chunk_of(one.fetcher) == 4U);
    SUBCASE("not at once") { request.sent = one.now - 49ms; }
    SUBCASE("not behind one that offers") { one.swarm.all().ensure(node(2)).offering = true; }
    CHECK_FALSE(one.choice.chunk_of(one.fetcher));
}

TEST_CASE("of two fetchers the one whose refusal is older is asked, for one chunk at a time") {
    Standing one;
    Peer first(node(1));
    Peer second(node(3));
    first.on_refusal(one.now - 2s);
    second.on_refusal(one.now - 1s);
    CHECK(one.choice.prefers(first, &second));
    CHECK_FALSE(one.choice.prefers(second, &first));
    first.on_request(one.now);
    CHECK_FALSE(one.choice.prefers(first, nullptr));
}

}  // namespace fastreg::transfer
