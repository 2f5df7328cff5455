// When a question for a lease waits for its first owner.
#include "node/downloads/first_owner.h"

#include <doctest/doctest.h>

using fastreg::node::FirstOwner;

TEST_CASE("the first question for a lease does not wait for a late owner, and the next one does") {
    FirstOwner owner;
    CHECK_FALSE(owner.on_question(false));
    SUBCASE("it has answered") { owner.on_answer(false); }
    SUBCASE("it was a moment late") { owner.on_answer(true); }
    CHECK_FALSE(owner.hangs());
    CHECK(owner.on_question(false));
}

TEST_CASE("who is in a hurry does not wait for the first owner, and learns nothing of it") {
    FirstOwner owner;
    for (int question = 0; question < 3; ++question) {
        CHECK_FALSE(owner.on_question(true));
        owner.on_answer(true);
    }
    CHECK_FALSE(owner.hangs());
}

TEST_CASE("an owner that has had its second in vain gets another with every other question") {
    // It may have come back, and take 300 ms now.
    FirstOwner owner;
    (void)owner.on_question(false);
    for (const bool waits : {true, false, true, false}) {
        CHECK(owner.on_question(false) == waits);
        owner.on_answer(true);
        CHECK(owner.hangs());
    }
    CHECK(owner.on_question(false));
    owner.on_answer(false);
    CHECK_FALSE(owner.hangs());
}
