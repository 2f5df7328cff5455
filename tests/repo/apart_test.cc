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

TEST_CASE("a node that has met one of two others does not read alone (seed 266)") {
    // It read the row of its own disk in the millisecond in which a newer one was acknowledged.
    survives(met_one_of_two);
}

TEST_CASE("a node that stood still for longer than its grace does not answer as the owner it was" *
          doctest::test_suite("long")) {
    // A machine that was suspended for some minutes wakes up with all it knew, and none of it is true.
    survives(stood_still);
}
