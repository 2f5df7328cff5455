// Clocks of owners that disagree: what the wrong one stamped hides nothing, and keeps nobody from leaving. The rule is
// in docs/PROTOCOL.md, "Repositories".
#include "days.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

namespace {

/// Three nodes, of which number 0 is cut off from both others.
struct CutOff {
    Net net;

    explicit CutOff(std::uint64_t seed) : net(seed) {
        for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
        net.run_for(40s);
        REQUIRE(net.put(1, "app", {set("t/v", "before")}).has_value());
        net.run_for(40s);
        tell(MemberState::dead);
        net.run_for(130s);
    }
    void heal() {
        tell(MemberState::alive);
        net.run_for(60s);
    }
    void tell(MemberState state) {
        net.cut.clear();
        for (std::uint64_t other = 1; other < 3; ++other) {
            for (const auto& [hears, of] : {std::pair(std::uint64_t{0}, other), std::pair(other, std::uint64_t{0})}) {
                if (state != MemberState::alive) net.cut.insert({node_id(hears), node_id(of)});
                auto member = net.at(of).member;
                member.state = state;
                member.state_since = net.now;
                net.inform(node_id(hears), member);
            }
        }
    }
    void all_say(const std::string& value) {
        for (std::uint64_t n = 0; n < 3; ++n) {
            CHECK(net.value(n, "app", "t/v") == value);
            CHECK(as_text(net.at(n).disk.at({"app", "t/v"}).value) == value);
        }
    }
};

}  // namespace

TEST_CASE("two halves of which one has its clock a year ahead end with one tag, and the next push wins") {
    // Nobody can tell afterwards whose clock was wrong: the larger stamp wins, on every node alike.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        for (const bool ahead_is_last : {true, false}) {
            CAPTURE(seed);
            CAPTURE(ahead_is_last);
            CutOff story(seed);
            auto& net = story.net;
            net.at(0).skew_ms = kYearMs;
            for (const bool ahead : {!ahead_is_last, ahead_is_last}) {
                REQUIRE(net.put(ahead ? 0 : 1, "app", {set("t/v", ahead ? "ahead" : "right")}).has_value());
                net.run_for(60s);
            }
            if (seed == 4) net.at(0).skew_ms = 0;  // put right before they meet
            story.heal();
            story.all_say("ahead");
            REQUIRE(net.put(2, "app", {set("t/v", "after")}).has_value());
            net.run_for(60s);
            story.all_say("after");
        }
    }
}

TEST_CASE("a node whose clock is hours behind can leave, though it keeps tombstones that the others dropped" *
          doctest::test_suite("long")) {
    // They refuse those as too old, so the sums of the shard never matched.
    for (const bool others_have_rows : {true, false}) {
        CAPTURE(others_have_rows);
        Days days(1, 3);
        auto& net = days.net;
        const auto leaves = days.owners[0];
        net.at(leaves).skew_ms = -2LL * 3600 * 1000;
        std::vector<Change> deleted{gone(kGone)};
        if (!others_have_rows) deleted.push_back(gone(kStays));
        REQUIRE(net.put(days.owners[1], days.repository, deleted).has_value());
        net.run_for(kDays);
        REQUIRE(net.at(leaves).disk.contains({days.repository, kGone}));
        REQUIRE_FALSE(net.at(days.owners[1]).disk.contains({days.repository, kGone}));
        for (int i = 0; i < 5; ++i) {
            net.hand_over(leaves);
            net.run_for(1s);
        }
        CHECK(net.at(leaves).core->to_hand_over() == 0);
    }
}
