// A node is back after longer than tombstones are kept. What was deleted meanwhile, and is remembered by nobody, must
// not come back with it; and what it alone kept safe, because others were away as well, must not go. The rule is in
// docs/PROTOCOL.md, "Repositories".
#include <tuple>

#include "days.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

TEST_CASE("a tag that was deleted while a node was away for days does not come back with it") {
    // The tombstone is gone: nothing that the others have says that the tag was there.
    for (const std::uint64_t nodes : {2U, 3U, 5U}) {
        for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
            CAPTURE(nodes);
            CAPTURE(seed);
            Days days(seed, std::max<std::uint64_t>(nodes, 3));
            auto& net = days.net;
            const auto away = days.owners[0];
            if (nodes == 2) {  // one of three left before: a mesh of two
                days.goes(days.owners[2], MemberState::left);
                net.run_for(10min);
            }
            days.goes(away);
            net.run_for(200s);
            days.remove();
            net.run_for(kDays);
            REQUIRE_FALSE(days.anywhere(kGone));
            REQUIRE(net.at(away).disk.contains({days.repository, kGone}));
            net.start(away);
            days.deleted_stays_deleted();
            CHECK(net.at(away).core->stats().shards_copying == 0);
        }
    }
}

TEST_CASE("eight whole days away, of which the others keep the tombstone for seven" * doctest::test_suite("long")) {
    Options options = short_memory();
    options.tombstone_keep_ms = Options{}.tombstone_keep_ms;
    Days days(1, 3, options);
    auto& net = days.net;
    net.run_for(1h);  // a row of the last hour before it goes would come back (decision 20)
    const auto away = days.owners[0];
    days.goes(away);
    net.run_for(200s);
    days.remove();
    net.run_for(7 * 24h - 1h);
    REQUIRE(days.anywhere(kGone));  // its tombstone
    net.run_for(25h);
    REQUIRE_FALSE(days.anywhere(kGone));
    net.start(away);
    days.deleted_stays_deleted();
}

TEST_CASE("who joined while a node was away for days is not given what was deleted" * doctest::test_suite("long")) {
    // It cannot know: it was told of the tag neither when it was there nor when it went.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(6); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto [away, lost, stays] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        days.goes(away);
        net.run_for(200s);
        net.start(50);
        net.run_for(10min);
        days.goes(lost, MemberState::left);
        net.run_for(10min);
        days.remove();
        net.run_for(kDays);
        REQUIRE_FALSE(days.anywhere(kGone));
        const std::set between{std::pair(node_id(away), node_id(stays)), std::pair(node_id(stays), node_id(away))};
        if (seed > 3) net.cut = between;  // it meets the new one first
        net.start(away);
        net.run_for(seed > 3 ? Duration(5s) : Duration(1ms));
        net.cut.clear();
        days.deleted_stays_deleted();
    }
}

TEST_CASE("a mesh that was switched off for days has all that it had" * doctest::test_suite("long")) {
    // Nobody was there to delete anything, and nobody's rows are worth less than those of another.
    for (const std::uint64_t nodes : {3U, 5U}) {
        for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
            CAPTURE(nodes);
            CAPTURE(seed);
            Days days(seed, nodes);
            auto& net = days.net;
            days.write_without(days.owners[1], days.owners[0]);
            for (std::uint64_t n = 0; n < nodes; ++n) net.kill(n);
            days.all_are_dead();
            net.cut.clear();
            net.run_for(kDays);
            const auto last = days.owners[2];
            for (std::uint64_t n = 0; n < nodes; ++n) {
                if (n != last) net.start(n);
            }
            if (seed > 2) net.run_for(1h);
            net.start(last);
            net.run_for(5s);
            days.all_tell({kGone, kStays, kLate});
        }
    }
}

TEST_CASE("two of three were away for days: what the third deleted is gone, and what it missed is there" *
          doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(6); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        days.write_without(third, first);
        days.goes(first);
        days.goes(second);
        net.cut.clear();
        net.run_for(200s);
        days.remove();
        net.run_for(kDays);
        REQUIRE_FALSE(days.anywhere(kGone));
        net.start(first);
        if (seed > 3) days.deleted_stays_deleted({kStays, kLate});
        net.start(second);
        days.deleted_stays_deleted({kStays, kLate});
    }
}

TEST_CASE("the one that stayed had a clock that was ahead for a moment: what it missed is not taken for deleted") {
    // It counts on from there, and tells of that; stamps do not.
    for (const std::int64_t ahead : {std::int64_t{3'600'000}, kYearMs}) {
        CAPTURE(ahead);
        Days days(1, 3);
        auto& net = days.net;
        const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        net.at(third).skew_ms = ahead;
        net.run_for(7min);
        net.at(third).skew_ms = 0;
        net.run_for(7min);
        days.write_without(third, first);
        days.goes(first);
        days.goes(second);
        net.cut.clear();
        net.run_for(kDays);
        days.come_back({first, second});
        days.all_tell({kGone, kStays, kLate});
    }
}

TEST_CASE("an old copy of a disk is put back meanwhile: it does not speak for what it never had") {
    Days days(1, 3);
    auto& net = days.net;
    const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
    const auto disk = net.at(third).disk;
    const auto memory = net.at(third).core->memory();
    net.run_for(kDays);
    REQUIRE(net.put(first, days.repository, {set(kLate, "1")}).has_value());
    net.run_for(25min);
    days.goes(first);
    days.goes(second);
    days.goes(third);
    net.at(third).disk = disk;
    net.at(third).memory = memory;
    net.start(third);
    net.run_for(kDays);
    days.come_back({first, second});
    days.all_tell({kGone, kStays, kLate});
}

TEST_CASE("all owners of a repository were away for days: those who took their places cannot say that it is gone" *
          doctest::test_suite("long")) {
    // They have owned it for days, and never knew what was in it.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Days days(seed, 7);
        auto& net = days.net;
        for (const auto n : days.owners) days.goes(n);
        net.run_for(kDays);
        for (const auto n : days.owners) {
            net.start(n);
            net.run_for(300s);
        }
        days.all_tell({kGone, kStays});
    }
}

TEST_CASE("wrong clocks let nothing go, and those that were not behind bring nothing back" *
          doctest::test_suite("long")) {
    const std::pair<std::int64_t, std::int64_t> clocks[] = {
        {0, kYearMs}, {0, -kYearMs}, {kYearMs, 0}, {-kYearMs, 0}, {kYearMs, kYearMs}, {-kYearMs, -kYearMs}};
    for (const auto& [then, now] : clocks) {
        for (const bool for_days : {true, false}) {
            CAPTURE(then);
            CAPTURE(now);
            CAPTURE(for_days);
            Days days(1, 4);
            auto& net = days.net;
            const auto away = days.owners[0];
            net.at(away).skew_ms = then;
            net.run_for(10min);
            days.goes(away);
            net.run_for(200s);
            if (for_days) {
                days.remove();
                net.run_for(kDays);
                REQUIRE_FALSE(days.anywhere(kGone));
                net.at(away).skew_ms = now;
                net.start(away);
                if (then < 0) {  // what it had then it cannot date: rather too much is kept
                    net.run_for(60s);
                    days.all_tell({kStays});
                    continue;
                }
                days.deleted_stays_deleted();
            } else {
                REQUIRE(net.put(days.owners[1], days.repository, {set("t/new", "1")}).has_value());
                net.at(away).skew_ms = now;
                net.start(away);
                net.run_for(60s);
                days.all_tell({kGone, kStays, "t/new"});
            }
        }
    }
}

TEST_CASE("clocks of all others are wrong while a node is away for minutes: nothing goes") {
    for (const std::int64_t off : {kYearMs, -kYearMs}) {
        CAPTURE(off);
        Days days(2, 3);
        auto& net = days.net;
        const auto away = days.owners[0];
        days.goes(away);
        for (const auto n : {days.owners[1], days.owners[2]}) net.at(n).skew_ms = off;
        net.run_for(10min);
        net.start(away);
        net.run_for(60s);
        days.all_tell({kGone, kStays});
    }
}

TEST_CASE("a node that ran on alone for days, cut off, does not bring back what was deleted" *
          doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Days days(seed, 4);
        auto& net = days.net;
        const auto away = days.owners[0];
        const auto tell = [&](MemberState state) {
            std::vector<Member> others;
            for (const auto& [id, node] : net.nodes) others.push_back(node.member);
            for (Member member : others) {
                member.state = state;
                member.state_since = net.now;
                for (const Member& hears : others) {
                    const bool apart = (hears.id == node_id(away)) != (member.id == node_id(away));
                    if (apart) net.inform(hears.id, member);
                }
            }
        };
        days.cut_off(away);
        tell(MemberState::dead);
        net.run_for(200s);
        REQUIRE(net.put((away + 1) % 4, days.repository, {gone(kGone)}).has_value());
        REQUIRE(net.put(away, days.repository, {set("t/alone", "1")}).has_value());
        net.run_for(kDays);
        REQUIRE(net.at(away).disk.contains({days.repository, kGone}));
        REQUIRE_FALSE(net.at((away + 1) % 4).disk.contains({days.repository, kGone}));
        net.cut.clear();
        tell(MemberState::alive);
        days.deleted_stays_deleted({kStays, "t/alone"});
    }
}

TEST_CASE("power goes while a node is away for days: who was there knows it still" * doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Days days(seed, 4);
        auto& net = days.net;
        const auto away = days.owners[0];
        days.goes(away);
        net.run_for(200s);
        days.remove();
        net.run_for(kDays);
        REQUIRE_FALSE(days.anywhere(kGone));
        for (std::uint64_t n = 0; n < 4; ++n) {
            if (n != away) net.kill(n);
        }
        days.all_are_dead();
        for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
        days.deleted_stays_deleted();
    }
}

TEST_CASE("a node that dies while it looks for what was deleted looks again" * doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto away = days.owners[0];
        days.goes(away);
        net.run_for(200s);
        days.remove();
        net.run_for(kDays);
        for (int i = 0; i < 5; ++i) {
            net.start(away);
            net.run_for(Duration(1ms) * (1 + 2 * i));
            net.kill(away);
            net.declare(away, MemberState::dead);
        }
        net.start(away);
        days.deleted_stays_deleted();
    }
}

TEST_CASE("the delete of a row that was written long ago is remembered as long as any other") {
    // Its stamp stands for its age: right behind that of an old row it was gone at once, and the row back with the next
    // node that had been away.
    Net net(92, short_memory());
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    REQUIRE(net.put(0, "app", {set(kStays, "old")}).has_value());
    net.run_for(kDays);
    const auto row_at = [&](std::uint64_t n) { return *net.get(n, "app", Query::one(kStays)).rows; };
    const auto old = row_at(1);
    REQUIRE(old.size() == 1);
    net.kill(2);
    net.declare(2, MemberState::dead);
    REQUIRE(net.put(0, "app", {{kStays, std::nullopt, old.front().hlc}}).has_value());
    net.run_for(60min);
    net.start(2);
    net.run_for(10min);
    for (std::uint64_t n = 0; n < 3; ++n) CHECK(row_at(n).empty());
}

TEST_CASE("a former owner does not keep what was deleted for as long as one new owner has a disk that takes nothing" *
          doctest::test_suite("long")) {
    // It waited for that one, still had the row when the tombstone was gone everywhere, and gave it to all.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(3); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto owns = [&](std::uint64_t n) {
            return std::ranges::count(net.at(n).core->owners(days.repository), node_id(n)) == 1;
        };
        std::uint64_t joins = 3;
        for (;; ++joins) {
            net.start(joins);
            net.at(joins).disk_fails = true;
            if (owns(joins)) break;
        }
        std::uint64_t former = 0;
        while (owns(former)) ++former;
        REQUIRE(former < 3);
        net.run_for(2min);
        days.remove();
        REQUIRE(net.at(former).disk.contains({days.repository, kGone}));
        net.run_for(kDays);
        for (std::uint64_t n = 3; n <= joins; ++n) net.at(n).disk_fails = false;
        net.run_for(10min);
        days.deleted_stays_deleted();
    }
}
