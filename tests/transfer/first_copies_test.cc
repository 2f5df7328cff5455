// Which chunk a first source offers next.
#include "transfer/first_copies.h"

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

using Chunks = std::vector<ChunkIndex>;

/// A blob of 8 chunks, and 4 takers that have a second to pass one on.
struct Pass {
    static constexpr std::size_t kTakers = 4;

    Pass() { first.begin_pass(); }
    /// All that it would offer now, one after the other.
    Chunks offers() {
        Chunks chunks;
        while (const auto chunk = first.next(now, here, has, 1s, keepers)) {
            first.on_given(*chunk);
            chunks.push_back(*chunk);
        }
        return chunks;
    }
    void taken(ChunkIndex chunk, unsigned by) {
        first.on_copy(chunk, kTakers, 1);
        first.watch(now, chunk, node(by));
    }

    FirstCopies first{8};
    Keepers keepers;
    ChunkMap here{8, true};
    ChunkMap has{8};  // the taker whose turn it is
    Instant now{10'000'000'000};
};

}  // namespace

TEST_CASE_FIXTURE(Pass, "each chunk is offered once, in order, when it is here and to who lacks it") {
    here.clear(2);
    has.set(5);
    CHECK(offers() == Chunks{0, 1, 3, 4, 6, 7});
    CHECK_FALSE(first.all_given());
    here.set(2);
    has.clear(5);
    CHECK(offers() == Chunks{2, 5});
    CHECK(first.all_given());
}

TEST_CASE_FIXTURE(Pass, "of two whole copies each offers its share first, then from the end what the other has not") {
    first.on_place(2, 1);
    first.on_place(1, 0);  // one that has heard of this copy alone
    first.on_given(1);
    first.on_copy(0, kTakers, 1);
    CHECK(offers() == Chunks{3, 5, 7, 6, 4, 2});
}

TEST_CASE("a chunk of another copy's share is offered when that is far behind: readers wait for it") {
    FirstCopies first(64);
    Keepers keepers;
    first.begin_pass();
    first.on_place(2, 1);
    const auto next = [&] { return first.next(Instant{}, ChunkMap(64, true), ChunkMap(64), {}, keepers); };
    for (ChunkIndex own = 1; own < 32; own += 2) {
        REQUIRE(next() == own);
        first.on_given(own);
    }
    CHECK(next() == 0U);
}

TEST_CASE("who tells of 64 whole copies that are not there does not have the blob offered backwards") {
    FirstCopies first(1024);
    Keepers keepers;
    first.begin_pass();
    first.on_place(64, 0);
    for (ChunkIndex own = 0; own < 1024; own += 64) first.on_given(own);
    CHECK(first.next(Instant{}, ChunkMap(1024, true), ChunkMap(1024), {}, keepers) == 1U);
}

TEST_CASE_FIXTURE(Pass, "what one taker has that is far ahead is offered all the same; not what most have") {
    first.on_place(2, 0);
    for (ChunkIndex i = 0; i < 8; ++i) first.on_copy(i, kTakers, 8);
    for (int more = 0; more < 2; ++more) first.on_old_copy(4, kTakers);
    CHECK(offers() == Chunks{0, 2, 6, 7, 5, 3, 1});
}

TEST_CASE_FIXTURE(Pass, "a chunk is offered again when no taker has it") {
    (void)offers();
    taken(1, 1);
    taken(2, 1);
    first.on_not_taken(0);
    first.on_not_taken(1);
    first.on_copy_gone(2);
    CHECK(offers() == Chunks{0, 2});
    first.on_refuted();
    CHECK(offers().size() == 8);
}

TEST_CASE_FIXTURE(Pass, "what its first taker does not pass on in time goes to another, and makes that one a keeper") {
    (void)offers();
    for (const ChunkIndex chunk : {0U, 1U}) taken(chunk, 1);
    taken(2, 2);
    first.on_copy(2, kTakers, 1);
    now = now + 999ms;
    CHECK(offers().empty());
    now = now + 1ms;
    has.set(0);
    CHECK(offers().empty());
    has.clear(0);
    SUBCASE("by an offer") { CHECK(offers() == Chunks{0, 1}); }
    SUBCASE("or because another has asked") {
        for (const ChunkIndex chunk : {0U, 1U}) first.on_given_again(chunk, keepers);
        CHECK(offers().empty());
    }
    CHECK(keepers.contains(node(1)));
    CHECK_FALSE(keepers.contains(node(2)));
}

TEST_CASE_FIXTURE(Pass, "at the end, what less than a quarter of the takers have is offered once more") {
    constexpr std::size_t kCrowd = 12;
    for (const ChunkIndex chunk : offers()) {
        for (int copy = chunk == 2 || chunk == 5 ? 1 : 0; copy < 3; ++copy) first.on_copy(chunk, kCrowd, 1);
    }
    CHECK_FALSE(first.next_scarce(has, 7));
    has.set(2);
    CHECK(first.next_scarce(has, kCrowd) == 5);
    CHECK_FALSE(first.next_scarce(has, kCrowd));
    has.clear(2);
    CHECK(first.next_scarce(has, kCrowd) == 2);
    first.on_not_taken(2);
    CHECK(first.next_scarce(has, kCrowd) == 2);
    first.on_copy_gone(6);
    CHECK(first.next_scarce(has, kCrowd) == 6);
    CHECK_FALSE(first.next_scarce(has, kCrowd));
}
TEST_CASE_FIXTURE(Pass, "at the end a chunk gets a third copy from here, and no fourth: two may both be at liars") {
    constexpr std::size_t kCrowd = 24;
    has.set_all();
    has.clear(3);
    for (unsigned taker = 1; taker <= 3; ++taker) {
        CHECK(first.next_scarce(has, kCrowd) == 3);
        taken(3, taker);
    }
    CHECK_FALSE(first.next_scarce(has, kCrowd));
}

}  // namespace fastreg::transfer
