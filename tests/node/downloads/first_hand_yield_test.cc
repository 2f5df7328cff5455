// A fetcher whose chunks nobody takes, and the successor that it leaves the registry to.
#include "tests/node/downloads/lease_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// This node fetches, and is the first owner of its lease.
struct Yielding : LeaseStory {
    Yielding() {
        want(own, blob.size());
        pass(500ms);
    }
    /// While it does.
    void fetch_for(Duration span) {
        for (; span > 0ms && origin.receiver != nullptr; span -= 100ms) {
            (void)origin.receiver->on_bytes(ByteView(blob).subspan(sent, 30'000));
            sent += 30'000;
            pass(100ms);
        }
    }
    void other_says(directory::Terms terms, wire::Told told = wire::Told::nothing) {
        const bool done = told != wire::Told::nothing;
        const wire::LeaseAsk ask{1, own, done, told, done ? 60'000U : 0U, false, terms};
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
    }
    void other_gives_back() {
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(wire::LeaseAsk{0, own, true}));
    }
    void other_is_neighbour() { core.on_transfer(peer(9), wire::Interest{own, blob.size(), 1}); }
    /// It asks for the lease that has `fence`, and a little later has come from one chunk to the other.
    void other_takes_over(std::uint64_t fence, ChunkIndex from, ChunkIndex first) {
        other_says({.fence = fence, .first = from, .unserved = true});
        fetch_for(400ms);
        other_says({.first = first});
        fetch_for(400ms);
    }
    void hand_over() {
        other_is_neighbour();
        fetch_for(2s);
        other_takes_over(1, 0, 1);
        REQUIRE(origin.receiver == nullptr);
    }
    /// This node gets nothing of it. The registry gives what is taken. Returns the longest time without a byte.
    Duration successor_fetches_for(Duration span) {
        Duration pause{}, longest{};
        for (; span > 0ms; span -= 100ms) {
            keep_alive(core, 9);
            other_says({.fence = 2, .holds = true});
            if (links_break) core.on_data_link_down(peer(9));
            const bool gives = origin.receiver != nullptr && !origin.paused;
            if (gives) origin.paused = !origin.receiver->on_bytes(ByteView(blob).subspan(origin.at, 30'000));
            if (gives) origin.at += 30'000;
            pause = gives ? 0ms : pause + 100ms;
            longest = std::max(longest, pause);
            pass(100ms);
        }
        return longest;
    }

    const Digest own = owned_here();
    bool links_break = false;
    std::size_t sent = 0;
};

}  // namespace

TEST_CASE_FIXTURE(Yielding, "a fetcher whose chunks nobody takes leaves the registry to one that gets none") {
    // It went on beside their fetcher, and all had half of the registry's link.
    hand_over();
    CHECK_FALSE(ended);
}

TEST_CASE_FIXTURE(Yielding, "a fetcher also stops for a successor that has no place for it") {
    // That has ten, and in a crowd they are often taken.
    fetch_for(2s);
    other_takes_over(1, 0, 1);
    REQUIRE(origin.receiver != nullptr);
    core.on_transfer(peer(9), wire::Busy{0, own});
    fetch_for(400ms);
    CHECK(origin.receiver == nullptr);
}

TEST_CASE_FIXTURE(Yielding, "a fetcher does not yield while a neighbour takes chunks, though it tells of none") {
    other_is_neighbour();
    for (ChunkIndex chunk = 0; chunk < 4; ++chunk) {
        fetch_for(600ms);
        core.on_transfer(peer(9), wire::GetChunk{chunk + 1U, own, blob.size(), chunk});
        core.on_serve_end(peer(9), chunk + 1U, true);
    }
    other_takes_over(1, 0, 1);
    CHECK(origin.receiver != nullptr);
}

TEST_CASE_FIXTURE(Yielding, "a fetcher that has yielded goes on until it sees its successor get on") {
    // The registry refused that one, and so the download of this one failed, too.
    fetch_for(2s);
    SUBCASE("it gets nothing") {
        other_is_neighbour();
        other_takes_over(1, 0, 0);
        other_says({.scope = Origin::Place{&origin, "library/app", false}.scope()}, wire::Told::not_now);
    }
    SUBCASE("it cannot be reached") { other_takes_over(1, 0, 1); }
    fetch_for(2s);
    CHECK(origin.receiver != nullptr);
    CHECK(origin.offsets.size() == 1);
    CHECK_FALSE(ended);
}

TEST_CASE_FIXTURE(Yielding, "a fetcher that another finds too slow goes on until that one gets on") {
    other_is_neighbour();
    fetch_for(600ms);
    other_says({.fence = 1, .first = 1, .quicker = true});
    fetch_for(400ms);
    other_says({.fence = 2, .holds = true, .first = 1});
    fetch_for(400ms);
    REQUIRE(origin.receiver != nullptr);
    other_says({.fence = 2, .holds = true, .first = 2});
    fetch_for(400ms);
    CHECK(origin.receiver == nullptr);
    CHECK_FALSE(ended);

    core.downloads().first_hand().take_over(own);  // its downlink may be quick all the same
    other_says({.fence = 2, .holds = true, .first = 2});
    pass(1400ms);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher whose uplink alone is slow goes on while its successor is far behind") {
    // Its client would stand for 5 s, and then the registry be asked a third time.
    const Digest own = owned_here();
    const ChunkGrid grid(100'000'000);
    want(own, grid.blob_size());
    pass(500ms);
    core.on_transfer(peer(9), wire::Interest{own, grid.blob_size(), 1});
    const auto ten_chunks_come = [&](directory::Terms other) {
        const wire::LeaseAsk ask{.request = 1, .subject = own, .terms = other};
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
        for (RequestId i = 1; i <= 10 && origin.receiver != nullptr; ++i) {
            keep_alive(core, 9);
            (void)origin.receiver->on_bytes(ByteView(blob).first(grid.chunk_size()));
            core.downloads().first_hand().taken(own);
            pass(100ms);
        }
    };
    for (int second = 0; second < 6; ++second) ten_chunks_come({});
    ten_chunks_come({.fence = 1, .first = 5, .quicker = true});
    ten_chunks_come({.fence = 2, .holds = true, .first = 20});
    REQUIRE(origin.receiver != nullptr);
    ten_chunks_come({.fence = 2, .holds = true, .first = 60});
    CHECK(origin.receiver == nullptr);
}

TEST_CASE_FIXTURE(LeaseStory, "who takes over from a slow fetcher has not got on by that one's chunks") {
    // The slow one would stop, and all wait for a node that the registry does not answer.
    const Digest own = owned_here();
    const auto other_renews = [&] {
        net.sent.clear();
        const wire::LeaseAsk ask{.request = 1, .subject = own, .terms = {.fence = 1, .holds = true, .first = 9}};
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
        return std::get<wire::LeaseReply>(wire::decode_directory(net.sent.at(0).second).value());
    };
    other_renews();
    want(own, blob.size());
    pass(500ms);
    REQUIRE(origin.offsets.empty());
    core.downloads().first_hand().take_over(own);
    pass(100ms);
    REQUIRE(origin.offsets.size() == 1);

    member_gives_chunk(own);
    pass(400ms);
    CHECK(other_renews().succeeds);
    CHECK(other_renews().first == 0);
    (void)origin.receiver->on_bytes(ByteView(blob).first(2 * kChunkSizeMin));
    pass(400ms);
    CHECK(other_renews().first == 2);
}

TEST_CASE_FIXTURE(Yielding, "a successor that does not catch up is waited for 5 s, and there is no second one") {
    hand_over();
    for (int second = 0; second < 6; ++second) {
        CHECK((second > 4 || origin.receiver == nullptr));
        other_asks(own, {.fence = 2, .holds = true});
        pass(1s);
    }
    REQUIRE(origin.offsets.size() == 2);
    sent = origin.offsets.back();
    other_gives_back();
    other_is_neighbour();
    fetch_for(3s);
    other_takes_over(3, 9, 10);
    CHECK(origin.receiver != nullptr);
}

TEST_CASE_FIXTURE(Yielding, "while its successor catches up a fetcher takes what keeps its client waiting, no more") {
    // After the first 5 s it went on to the end, and the registry sent the blob twice.
    hand_over();
    SUBCASE("all is quiet") {}
    SUBCASE("the successor keeps breaking its links to it") { links_break = true; }
    CHECK(successor_fetches_for(15s) < 7s);
    REQUIRE(origin.offsets.size() == 2);  // a registry may refuse the next request, or know no ranges
    const std::uint64_t chunks = (origin.at - origin.offsets.back()) / ChunkGrid(blob.size()).chunk_size();
    CHECK(chunks >= 2);
    CHECK(origin.at - origin.offsets.back() < 1'000'000);  // of 3 MB that the registry would have given
    CHECK_FALSE(ended);
}

TEST_CASE_FIXTURE(Yielding, "the paused fetch ends when the successor has caught up") {
    hand_over();
    successor_fetches_for(9s);
    REQUIRE((origin.receiver != nullptr && origin.paused));
    member_gives_chunk(own);
    successor_fetches_for(1500ms);
    CHECK(origin.receiver == nullptr);
}

TEST_CASE_FIXTURE(Yielding, "a chunk that a member gave before the pause does not end it") {
    hand_over();
    member_gives_chunk(own);
    successor_fetches_for(10s);
    CHECK((origin.receiver != nullptr && origin.paused));
}

TEST_CASE_FIXTURE(Yielding, "the paused fetch goes on when the registry refuses the successor") {
    hand_over();
    successor_fetches_for(8s);
    REQUIRE((origin.receiver != nullptr && origin.paused));
    other_says({.scope = Origin::Place{&origin, "library/app", false}.scope()}, wire::Told::not_now);
    pass(1500ms);
    CHECK((origin.receiver != nullptr && !origin.paused));
}

TEST_CASE_FIXTURE(Yielding, "a successor that has not caught up in 16 s is waited for no more") {
    hand_over();
    successor_fetches_for(16s);
    CHECK(successor_fetches_for(2s) == 0s);
    CHECK(origin.offsets.size() == 2);
}

TEST_CASE_FIXTURE(Yielding, "a fetcher that found takers after all, and then loses its lease, has not yielded") {
    // It went on beside its successor, and waited for that one 5 s where others wait 15 or 60.
    other_is_neighbour();
    fetch_for(2s);
    core.on_transfer(peer(9), wire::GetChunk{1, own, blob.size(), 0});
    core.on_serve_end(peer(9), 1, true);
    fetch_for(400ms);
    other_says({.fence = 5, .holds = true});
    fetch_for(400ms);
    CHECK(origin.receiver == nullptr);
}
