// The requests of all downloads that are in other zones.
#include "transfer/load_abroad.h"

#include <doctest/doctest.h>

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// A node that shares each blob with seven of its zone, the nodes 101 to 107. The nodes 1 to 9 are in another one.
struct OneOfEight : CoreRig {
    OneOfEight() : CoreRig(256) {
        for (unsigned n = 1; n <= 107; ++n) {
            Member member;
            member.id = node(n);
            member.zone = n < 10 ? "far" : "z";
            member.state = MemberState::alive;
            core.on_member(now, member, out);
        }
    }
    /// Begins one more blob, which those have. How many of its chunks are asked for at once.
    std::size_t asked_of(std::initializer_list<unsigned> holders) {
        digest.value[1] = static_cast<std::byte>(++blobs);
        out.clear();
        start();
        for (unsigned n = 101; n <= 107; ++n) source(n, ChunkMap(grid.count()));
        for (const unsigned n : holders) source(n);
        return all<FetchChunk>().size();
    }
    unsigned blobs = 0;
};

}  // namespace

TEST_CASE("a request for the share of one among four stands for four, until it ends") {
    LoadAbroad load;
    const std::size_t first = load.on_asked(node(1), 0.25);
    const std::size_t second = load.on_asked(node(1), 0.25);
    CHECK(load.by_peer().at(node(1)) == 8);
    CHECK_FALSE(load.was_freed());
    load.on_ended(node(1), first);
    CHECK(load.by_peer().at(node(1)) == 4);
    CHECK(load.was_freed());
    CHECK_FALSE(load.was_freed());
    load.on_ended(node(1), second);
    CHECK(load.by_peer().empty());
}

TEST_CASE("a blob that no other node of the zone wants holds up none that they share") {
    LoadAbroad load;
    load.on_ended(node(1), load.on_asked(node(1), 1));
    (void)load.on_asked(node(1), 1);
    CHECK(load.by_peer().empty());
    CHECK_FALSE(load.was_freed());
}

TEST_CASE_FIXTURE(OneOfEight, "blobs of the same far holders take turns, and one of other holders does not wait") {
    // Three blobs of slow holders kept one of quick ones waiting for 8 s.
    REQUIRE(asked_of({1, 2, 3}) > 0);
    (void)asked_of({1, 2, 3});
    CHECK(asked_of({1, 2, 3}) == 0);
    CHECK(asked_of({4, 5, 6}) > 0);
}

TEST_CASE_FIXTURE(OneOfEight, "what waits at a very slow far holder keeps no blob from a quick one beside it") {
    const auto measure = [&](unsigned holder, Duration takes) {
        REQUIRE(asked_of({holder}) > 0);
        const FetchChunk first = all<FetchChunk>().front();
        now = now + takes;
        arrive(first);
        core.cancel(now, digest, out);
    };
    bool is_asked = false;
    measure(4, 10ms);
    SUBCASE("five times as slow: that may be the link which they share") { measure(1, 50ms); }
    SUBCASE("thirty times") {
        measure(1, 300ms);
        is_asked = true;
    }
    for (int blob = 0; blob < 8 && asked_of({1}) > 0; ++blob) continue;
    REQUIRE(all<FetchChunk>().empty());
    out.clear();
    source(4);
    CHECK(all<FetchChunk>().empty() == !is_asked);
}

}  // namespace fastreg::transfer
