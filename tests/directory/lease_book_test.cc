// What one owner decides: fences, progress, scopes and ranges of leases.
#include "directory/lease_book.h"

#include "net.h"

using namespace fastreg;
using namespace fastreg::directory;
using namespace fastreg::directory::test;

namespace {

struct Owner {
    LeaseBook::Verdict ask(std::uint64_t n, Terms terms = {}) { return book.judge(now, node_id(n), blob(1), terms); }
    bool grants(std::uint64_t n, Terms terms = {}) {
        const auto verdict = ask(n, terms);
        return verdict.holder == node_id(n) && !verdict.covered;
    }
    void give_back(std::uint64_t n, Terms terms = {}, Word word = {}) {
        book.give_back(now, node_id(n), blob(1), terms, word);
    }
    void pass(Duration span) { now = now + span; }

    Options options;
    LeaseBook book{options};
    Instant now{1'000'000'000};
};

}  // namespace

TEST_CASE("each lease of a subject has a higher fence than the one before, and keeps it while it is renewed") {
    // By it a node that stood still knows that it has a successor.
    Owner owner;
    const std::uint64_t first = owner.ask(1).fence;
    CHECK(first > 0);
    CHECK(owner.ask(1, {.fence = first, .holds = true}).fence == first);
    CHECK(owner.ask(2).fence == first);
    SUBCASE("it is given back") { owner.give_back(1, {.fence = first, .holds = true}); }
    SUBCASE("it runs out") { owner.pass(10s); }
    SUBCASE("its holder dies") { owner.book.on_gone(node_id(1)); }
    const auto second = owner.ask(2);
    CHECK(second.holder == node_id(2));
    CHECK(second.fence > first);
    CHECK(owner.ask(1, {.fence = first, .holds = true}).holder == node_id(2));
}

TEST_CASE("a new owner goes on from the fences that askers were told") {
    Owner owner;
    SUBCASE("the holder keeps its own") { CHECK(owner.ask(1, {.fence = 7, .holds = true}).fence == 7); }
    SUBCASE("who waited for it gets the next") { CHECK(owner.ask(2, {.fence = 7}).fence == 8); }
    SUBCASE("none is beyond the last") { CHECK(owner.ask(2, {.fence = wire::kFenceMax}).fence == wire::kFenceMax); }
}

TEST_CASE("of two leases from a split every owner chooses the same") {
    // Else each holder could hear of the other one, and both would stop, or neither.
    for (const std::uint64_t other_fence : {4U, 5U, 6U}) {
        const Terms of_one{.fence = 5, .holds = true}, of_two{.fence = other_fence, .holds = true};
        Owner left, right;
        REQUIRE(left.grants(1, of_one));
        REQUIRE(right.grants(2, of_two));
        const NodeId chosen = left.ask(2, of_two).holder;
        CHECK(right.ask(1, of_one).holder == chosen);
        if (other_fence != 5) CHECK(chosen == node_id(other_fence > 5 ? 2 : 1));
    }
}

TEST_CASE("a newcomer that asked a new owner first does not put aside the one that has fetched most of the blob") {
    // It would fetch all of that once more, and everybody would wait for it.
    Owner owner;
    const Terms newcomer{.fence = owner.ask(2, {.fence = 1}).fence, .holds = true, .first = 3};
    const Terms ahead{.fence = 1, .holds = true, .first = 900};
    SUBCASE("so") {
        CHECK(owner.grants(1, ahead));
        CHECK(owner.ask(2, newcomer).fence > newcomer.fence);
        CHECK_FALSE(owner.grants(2, newcomer));
    }
    SUBCASE("but a successor that is at work stays") {
        REQUIRE(owner.grants(2, newcomer));
        CHECK_FALSE(owner.grants(1, ahead));
    }
}

TEST_CASE("a refusal that another node met ends no fetch that is under way") {
    Owner owner;
    REQUIRE(owner.grants(1, {.fence = owner.ask(1).fence, .holds = true}));
    owner.give_back(2, {}, {wire::Told::not_now, 5min});
    CHECK(owner.ask(3).holder == node_id(1));
}

TEST_CASE("a lease that is given back late does not end the next one of the same node") {
    Owner owner;
    const Terms first{.fence = owner.ask(1).fence, .holds = true};
    owner.give_back(1, first);
    REQUIRE(owner.grants(1, {.fence = first.fence}));
    owner.give_back(1, first);
    CHECK_FALSE(owner.grants(2));
}

TEST_CASE("a lease is renewed by progress, not by asking") {
    // A node whose registry or disk hung kept it for good, and after 15 s all the others fetched, each for itself.
    Owner owner;
    const Terms stalled{.fence = owner.ask(1).fence, .holds = true, .stalled = true};
    for (int second = 1; second < 10; ++second) {
        owner.pass(1s);
        CHECK(owner.grants(1, stalled));
        CHECK_FALSE(owner.grants(2));
    }
    owner.pass(1s);
    CHECK(owner.grants(1, stalled));  // as long as nobody else wants it
    SUBCASE("one other gets it") {
        CHECK(owner.grants(2));
        CHECK_FALSE(owner.grants(3));
        CHECK_FALSE(owner.grants(1, stalled));
    }
    SUBCASE("or it gets on again") {
        CHECK(owner.grants(1, {.fence = stalled.fence, .holds = true}));
        CHECK_FALSE(owner.grants(2));
    }
}

TEST_CASE("a fetcher that hangs loses its lease when two say so: its owner, and a node that it does not answer") {
    // All waited until gossip called it dead, for 6 s among 24 nodes.
    Owner owner;
    const std::uint64_t fence = owner.ask(1).fence;
    const Terms renews{.fence = fence, .holds = true};
    const Terms accuses{.fence = fence, .stalled = true};
    CHECK(owner.grants(1, renews));
    SUBCASE("one other gets it") {
        owner.pass(2s);
        CHECK(owner.ask(2, accuses).fence > fence);
        owner.pass(300ms);
        CHECK(owner.grants(2, {.fence = fence + 1, .holds = true}));
        owner.pass(2s);
        CHECK_FALSE(owner.grants(3, accuses));  // that is of the one before
        CHECK_FALSE(owner.grants(1, renews));
    }
    SUBCASE("not by the owner's word alone") {
        owner.pass(2s);
        CHECK_FALSE(owner.grants(2, {.fence = fence}));
    }
    SUBCASE("not while it renews it") {
        owner.pass(2s);
        CHECK(owner.grants(1, renews));
        owner.pass(1s);
        CHECK_FALSE(owner.grants(2, accuses));
    }
    SUBCASE("not when it has it all, and has said that it asks no more") {
        CHECK(owner.grants(1, {.fence = fence}));
        owner.pass(2s);
        CHECK_FALSE(owner.grants(2, accuses));
    }
}

TEST_CASE("a renewal is overdue only when it cannot be on its way any more") {
    Owner owner;
    const Terms accuses{.fence = owner.ask(1).fence, .stalled = true};
    Duration due = 2500ms;
    SUBCASE("the first one: its holder may not know its fence") {}
    SUBCASE("without a fence it goes to a higher owner first, for a second") { (void)owner.ask(1, {.holds = true}); }
    SUBCASE("with one") {
        (void)owner.ask(1, {.fence = accuses.fence, .holds = true});
        SUBCASE("among few") { due = 1500ms; }
        SUBCASE("among thousands it stands in line") { owner.book.set_time_in_line(1s); }
        SUBCASE("this owner has stood still") {
            owner.pass(5s);
            owner.book.on_pause(owner.now);
            due = 1500ms;
        }
    }
    owner.pass(due - 1ms);
    CHECK_FALSE(owner.grants(2, accuses));
    owner.pass(1ms);
    CHECK(owner.grants(2, accuses));
}

TEST_CASE("a fetcher whose chunks get to nobody loses its lease when two say so: itself, and one that wants them") {
    // The others chose a second fetcher, and the two shared the registry's link.
    Owner owner;
    const std::uint64_t fence = owner.ask(1).fence;
    const Terms admits{.fence = fence, .holds = true, .first = 20, .yields_at = 5};
    const Terms accuses{.fence = fence, .stalled = true, .first = 5, .unserved = true};
    CHECK(owner.grants(1, admits));
    SUBCASE("one other gets it") {
        CHECK(owner.ask(2, accuses).fence > fence);
        CHECK_FALSE(owner.grants(3, accuses));
        CHECK_FALSE(owner.grants(3, {.fence = fence + 1, .first = 5, .unserved = true}));
        // It took it back, as the one that has come further.
        CHECK(owner.ask(1, {.fence = fence, .holds = true, .first = 21}).holder == node_id(2));
    }
    SUBCASE("not by its own word alone") {
        CHECK_FALSE(owner.grants(2, {.fence = fence, .stalled = true, .first = 5}));
    }
    SUBCASE("not by a word about the one before") { CHECK_FALSE(owner.grants(2, {.first = 5, .unserved = true})); }
    SUBCASE("not to one that is far behind") {
        CHECK_FALSE(owner.grants(2, {.fence = fence, .first = 4, .unserved = true}));
    }
    SUBCASE("not while some node takes them") {
        CHECK(owner.grants(1, {.fence = fence, .holds = true}));
        CHECK_FALSE(owner.grants(2, accuses));
    }
}

TEST_CASE("the first node that finds a fetcher too slow gets its lease, and that one is told to go on for now") {
    Owner owner;
    const std::uint64_t fence = owner.ask(1).fence;
    const Terms quicker{.fence = fence, .first = 5, .quicker = true};
    const Terms slow{.fence = fence, .holds = true, .first = 20};
    CHECK_FALSE(owner.grants(2, quicker));  // it has not begun, or has ended
    CHECK(owner.grants(1, slow));
    CHECK(owner.grants(2, quicker));
    CHECK_FALSE(owner.grants(3, quicker));
    CHECK(owner.ask(1, slow).succeeds);
    CHECK(owner.grants(2, {.fence = fence + 1, .holds = true, .first = 5}));
    CHECK(owner.ask(1, slow).succeeds);
    // Not of a lease that went to another for a higher fence.
    CHECK(owner.grants(3, {.fence = fence + 2, .holds = true}));
    CHECK_FALSE(owner.ask(1, slow).succeeds);
}

TEST_CASE("to be unserved is no right against a fetcher that a new owner has yet to hear of") {
    Owner owner;
    CHECK(owner.grants(2, {.fence = 1, .unserved = true}));
    CHECK(owner.grants(1, {.fence = 1, .holds = true, .first = 20}));
}

TEST_CASE("what a registry said holds for who would ask with the same right, and for nobody else") {
    const Terms mine{.scope = {1, 1}}, other_repository{.scope = {1, 2}}, other_account{.scope = {2, 1}};
    Owner owner;
    REQUIRE(owner.grants(1, mine));
    CHECK_FALSE(owner.grants(2, other_account));  // the bytes are the same
    SUBCASE("one repository does not have it") {
        owner.give_back(1, mine, {wire::Told::missing, 3s});
        CHECK(owner.ask(2, mine).word.told == wire::Told::missing);
        CHECK(owner.grants(3, other_repository));
    }
    SUBCASE("the registry wants to be left alone") {
        owner.give_back(1, mine, {wire::Told::not_now, 30s});
        CHECK(owner.ask(2, other_repository).word.told == wire::Told::not_now);
        CHECK(owner.grants(3, other_account));
        owner.give_back(1, mine, {wire::Told::not_now, 30s});  // which ends no lease of another site
    }
    CHECK(owner.ask(2, mine).holder == node_id(3));  // who was refused may still have it from there
}

TEST_CASE("beside the fetch in order there is one lease over a range, of chunks that it has not come to") {
    Owner owner;
    Terms in_order{.fence = owner.ask(1).fence, .holds = true, .first = 10};
    REQUIRE(owner.grants(1, in_order));
    for (const std::uint64_t asker : {1U, 2U}) {
        const auto behind = owner.ask(asker, {.first = 10, .end = 12});
        CHECK(behind.covered);
        CHECK(behind.holder == node_id(1));
    }
    const auto range = owner.ask(2, {.first = 50, .end = 52});
    REQUIRE(range.holder == node_id(2));
    const Terms further{.first = 90, .end = 91};
    CHECK(owner.ask(3, further).holder == node_id(2));
    in_order.first = 49;
    CHECK(owner.grants(1, in_order));
    CHECK_FALSE(owner.grants(3, further));
    SUBCASE("it is given back") { owner.give_back(2, {.fence = range.fence, .holds = true, .first = 50, .end = 52}); }
    SUBCASE("the fetch in order comes to it") {
        in_order.first = 50;
        CHECK(owner.grants(1, in_order));
    }
    CHECK(owner.grants(3, further));
    CHECK(owner.ask(4).holder == node_id(1));
}

TEST_CASE("a book of leases does not grow beyond its limit, and makes room of what is over") {
    Owner owner;
    owner.options.leases_max = 6;
    owner.options.words_max = 4;
    for (std::uint64_t n = 0; n < 30; ++n) {
        CHECK(owner.book.judge(owner.now, node_id(1), blob(n), {}).holder == node_id(1));
        owner.book.give_back(owner.now, node_id(2), blob(n), {.scope = {n + 1, 1}}, {wire::Told::missing, 3s});
    }
    CHECK(owner.book.size() == 10);
    owner.pass(10s);
    CHECK(owner.book.judge(owner.now, node_id(1), blob(99), {}).holder == node_id(1));
    CHECK(owner.book.judge(owner.now, node_id(2), blob(99), {}).holder == node_id(1));
}

TEST_CASE("a flood of words that live long takes no room from leases") {
    // Or each of a crowd would be granted the blob, and fetch it from the registry.
    Owner owner;
    owner.options.leases_max = owner.options.words_max = 10;
    for (std::uint64_t n = 2; n < 30; ++n) {
        owner.book.give_back(owner.now, node_id(9), blob(n), {}, {wire::Told::not_now, 1h});
    }
    CHECK(owner.grants(1));
    CHECK_FALSE(owner.grants(2));
}
