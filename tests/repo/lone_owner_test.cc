// Two of a repository's three owners are away: what is named by its digest is still found (docs/decisions/0087).
#include "net.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

namespace {

/// Six nodes, and a repository with one link.
struct LoneOwner {
    LoneOwner() {
        for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
        net.run_for(1s);
        for (std::uint64_t n = 0; n < 6; ++n) {
            (std::ranges::contains(net.at(0).core->owners("app"), node_id(n)) ? owners : others).push_back(n);
        }
        REQUIRE(net.put(others[0], "app", {set("b/layer", "link")}));
        net.run_for(1s);
    }
    void hang(std::uint64_t n) { net.silent.insert(node_id(n)); }
    void die(std::uint64_t n) {
        net.kill(n);
        net.declare(n, MemberState::dead);
    }
    /// Through the second owner, which the first does not hear.
    void delete_unheard() {
        hang(owners[0]);
        REQUIRE(net.put(owners[1], "app", {gone("b/layer")}));
        net.silent.clear();
    }
    /// How many rows the node is told of, or "!".
    std::string rows_at(std::uint64_t n, const Query& query = Query::one("b/layer").or_of_one()) {
        const Instant begin = net.now;
        const GetDone done = net.get(n, "app", query);
        took = net.now - begin;
        more = done.more;
        return done.rows ? std::to_string(done.rows->size()) : "!";
    }

    Net net{1};
    std::vector<std::uint64_t> owners, others;
    Duration took{};
    bool more = false;
};

}  // namespace

TEST_CASE_FIXTURE(LoneOwner, "who can do without the owners hears soon that all three are away, but not before") {
    // A layer waited for 2 to 7 s, and then came by its manifest.
    const Query query = Query::one("b/layer").or_of_one().or_of_none().in_a_hurry();
    for (const std::uint64_t away : {owners[0], owners[1]}) hang(away);
    CHECK(rows_at(others[0], query) == "1");
    hang(owners[2]);
    CHECK(rows_at(others[1], query) == "!");
    CHECK((took >= 200ms && took <= 250ms));
    CHECK(rows_at(others[1], query) == "!");
    CHECK(took <= 50ms);
    CHECK(rows_at(others[1]) == "!");
    CHECK(took >= 2s);
}

TEST_CASE_FIXTURE(LoneOwner, "nor is it told that all are away when the last one knows of a delete") {
    const Query query = Query::one("b/layer").or_of_one().or_of_none().in_a_hurry();
    REQUIRE(net.put(others[0], "app", {gone("b/layer")}));
    net.run_for(1s);
    for (const std::uint64_t away : {owners[0], owners[1]}) hang(away);
    CHECK(net.get(others[1], "app", query).rows.error().code == Errc::unavailable);
    hang(owners[2]);
    CHECK(net.get(others[1], "app", query).rows.error().code == Errc::network);
}

TEST_CASE_FIXTURE(LoneOwner, "a layer is found by the word of the one owner that is left") {
    // Of fan-outs that lost a quarter of their nodes, one in seven ended with 503 on all the others.
    Duration most = 50ms;
    for (const std::uint64_t away : {owners[1], owners[2]}) hang(away);
    SUBCASE("the others hang") { most = 450ms; }
    SUBCASE("their links break") {
        net.silent.clear();
        for (const std::uint64_t away : {owners[1], owners[2]}) net.kill(away);
    }
    SUBCASE("they are suspected") {
        for (const std::uint64_t away : {owners[1], owners[2]}) net.declare(away, MemberState::suspect);
    }
    SUBCASE("they are dead") {
        for (const std::uint64_t away : {owners[1], owners[2]}) die(away);
    }
    net.run_for(100ms);
    for (const std::uint64_t asker : {owners[0], others[0], others[1], others[2]}) {
        CHECK(rows_at(asker) == "1");
        CHECK(took <= most);
        CHECK(rows_at(asker) == "1");
        CHECK(took <= 50ms);  // for those that hang it has waited once
    }
    CHECK(rows_at(others[0], Query::one("b/layer")) == "!");
}

TEST_CASE_FIXTURE(LoneOwner, "that it lacks a key is no answer: it may have missed the write") {
    SUBCASE("the others hang") {
        for (const std::uint64_t away : {owners[1], owners[2]}) hang(away);
    }
    SUBCASE("they are dead") {
        for (const std::uint64_t away : {owners[1], owners[2]}) die(away);
    }
    for (const std::uint64_t asker : {owners[0], others[0]}) {
        CHECK(rows_at(asker, Query::one("b/other").or_of_one()) == "!");
    }
}

TEST_CASE_FIXTURE(LoneOwner, "who has another way to find out is told of that lack, and that it is the word of one") {
    const Query other = Query::one("b/other").or_whatever_one_has().in_a_hurry();
    CHECK(rows_at(others[0], other) == "0");
    CHECK_FALSE(more);
    for (const std::uint64_t away : {owners[1], owners[2]}) hang(away);
    CHECK(rows_at(others[0], other) == "0");
    CHECK(more);
    CHECK(took <= 250ms);
    CHECK(rows_at(others[0], Query::one("b/layer").or_whatever_one_has()) == "1");
    CHECK(more);
}

TEST_CASE_FIXTURE(LoneOwner, "a range of one owner says that there may be more") {
    const Query none = Query::prefix("t/", {}, 1).or_of_one();
    CHECK(rows_at(others[0], none) == "0");
    CHECK_FALSE(more);
    for (const std::uint64_t away : {owners[1], owners[2]}) die(away);
    CHECK(rows_at(others[0], none) == "0");
    CHECK(more);
}

TEST_CASE_FIXTURE(LoneOwner, "while two owners answer, one that missed a delete is not believed") {
    delete_unheard();
    SUBCASE("all three do") {}
    SUBCASE("one hangs") { hang(owners[1]); }
    SUBCASE("one is dead") { die(owners[1]); }
    SUBCASE("one is dead, and the other was suspected and has refuted that") {
        die(owners[1]);
        net.declare(owners[2], MemberState::suspect);
        net.declare(owners[2], MemberState::alive);
    }
    CHECK(rows_at(owners[0]) == "0");
}

TEST_CASE_FIXTURE(LoneOwner, "nor beside an owner that is still copying: that one is not away") {
    delete_unheard();
    hang(owners[1]);
    hang(owners[2]);
    const Token token = net.begin_get(owners[0], "app", Query::one("b/layer").or_of_one().in_a_hurry());
    for (int i = 0; i < 10; ++i, net.run_for(100ms)) {
        net.inject(owners[2], owners[0], wire::RepoGetReply{net.last_get, wire::RepoGetReply::Answer::not_ready});
    }
    CHECK_FALSE(net.at(owners[0]).gets.contains(token));
}

TEST_CASE_FIXTURE(LoneOwner, "a read in a hurry waits for no owner that hangs, and for two of them once") {
    const Query query = Query::one("b/layer").or_of_one().in_a_hurry();
    hang(owners[0]);
    for (const std::uint64_t asker : others) {
        CHECK(rows_at(asker, query) == "1");
        CHECK(took <= 50ms);
    }
    hang(owners[1]);
    for (const std::uint64_t asker : others) {
        CHECK(rows_at(asker, query) == "1");
        CHECK(took <= 220ms);
    }
}

TEST_CASE_FIXTURE(LoneOwner, "late owners are asked all the same, and count again when they have answered") {
    delete_unheard();
    for (const std::uint64_t away : {owners[1], owners[2]}) hang(away);
    CHECK(rows_at(owners[0]) == "1");  // the price
    net.silent.clear();
    rows_at(owners[0]);
    net.run_for(50ms);
    CHECK(rows_at(owners[0]) == "0");
}

TEST_CASE_FIXTURE(LoneOwner, "no read waits for an owner that the last one has waited for") {
    hang(owners[0]);
    Duration waited{};
    for (int i = 0; i < 20; ++i) {
        CHECK(rows_at(others[0], Query::one("b/layer")) == "1");
        if (took > 50ms) waited += took;
    }
    CHECK(waited >= 200ms);
    CHECK(waited <= 250ms);
}
