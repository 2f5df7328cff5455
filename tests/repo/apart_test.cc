// Reads and writes while members do not agree on who owns a shard: one joined or left, and not all have heard of it.
#include "apart_story.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;
using fastreg::test::survives;

TEST_CASE("a write that an owner who left helped to acknowledge is known to those who own the shard now") {
    // Two of the owners that the writer knew were not two of those that are: a tag was kept and then not seen.
    survives(writer_has_not_heard);
}

TEST_CASE("a read by a node that has not heard of a new owner sees what that one helped to acknowledge") {
    // The same the other way round.
    survives(reader_has_not_heard);
}

TEST_CASE("an owner that copies the shard still does not count for a write") {
    // Two nodes had the row, and two others, by those who had not heard of the change, were asked for it.
    survives(new_owner_copies_still);
}

TEST_CASE("the word of an owner that does not count the new one makes that one no reader" *
          doctest::test_suite("long")) {
    // What is acknowledged behind the back of the new owner is never in its copy.
    survives(heard_who_has_not_heard);
}

TEST_CASE("an owner that vouches while its rows are being copied does not vouch for that copy") {
    // The copy was older than its word, and lacked what it had acknowledged with the owner that left.
    survives(vouches_during_a_copy);
}

TEST_CASE("a node that has met one of two others does not read alone (seed 266)") {
    // It read the row of its own disk in the millisecond in which a newer one was acknowledged.
    survives(met_one_of_two);
}

TEST_CASE("a node that stood still for longer than its grace does not answer as the owner it was" *
          doctest::test_suite("long")) {
    // A machine that was suspended for some minutes wakes up with all it knew, and none of it is true.
    survives(stood_still);
}

TEST_CASE("questions that waited for a node that stood still do not make it an owner again" *
          doctest::test_suite("long")) {
    // Two had vouched in them, minutes ago, for the rows that it has.
    survives([](std::uint64_t seed) { return stood_still_with(Unread::questions, seed); });
}

TEST_CASE("replies that waited for a node that stood still do not make it an owner again" *
          doctest::test_suite("long")) {
    // The same of what it had asked itself.
    survives([](std::uint64_t seed) { return stood_still_with(Unread::replies, seed); });
}

TEST_CASE("of four nodes an owner leaves while another is cut off: the new owner does not take the third one's word") {
    // Seed 68466: they were a mesh of three then, where a survivor's word is taken. It had missed the tag.
    Net net(1);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(2s);
    std::vector<std::uint64_t> owners;
    for (std::uint64_t n = 0; n < 4; ++n) {
        if (std::ranges::count(net.at(0).core->owners("app"), node_id(n)) > 0) owners.push_back(n);
    }
    const std::uint64_t leaves = owners[0], has = owners[1], missed = owners[2];
    net.at(missed).disk_fails = true;
    REQUIRE(net.put(has, "app", {set("t/v", "x")}).has_value());
    net.run_for(100ms);
    net.at(missed).disk_fails = false;
    for (std::uint64_t n = 0; n < 4; ++n) net.cut.insert({node_id(n), node_id(has)});
    net.kill(leaves);
    net.declare(leaves, MemberState::left);
    net.run_for(5s);
    CHECK(net.value(missed, "app", "t/v").starts_with("!"));
    net.cut.clear();
    net.run_for(3s);
    CHECK(net.value(missed, "app", "t/v") == "x");
}
