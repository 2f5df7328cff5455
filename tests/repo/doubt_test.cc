// While a node that is back after days doubts what it brought: who may not speak, who falls silent, and clocks of those
// who wrote. The rule is in docs/PROTOCOL.md, "Repositories".
#include <array>
#include <tuple>

#include "days.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

TEST_CASE("a row of a writer whose clock is behind is not taken for older than the days that its owners were away" *
          doctest::test_suite("long")) {
    // Its stamp is old, and it is new: the one that stayed never had it, and nobody deleted it.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 4);
        auto& net = days.net;
        const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        const auto writer = 6 - first - second - third;
        net.at(writer).skew_ms = -20LL * 60 * 1000;
        net.at(writer).tells_clock = false;
        days.write_without(third, writer);
        days.goes(first);
        days.goes(second);
        net.cut.clear();
        net.at(writer).skew_ms = 0;
        net.run_for(kDays);
        days.come_back({first, second});
        days.all_tell({kGone, kStays, kLate});
    }
}

TEST_CASE("an owner whose copy did not reach its disk does not speak of the time before") {
    // It counts itself an owner without a gap, was told of the row by others, and does not have it.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        net.at(third).disk_fails = true;
        REQUIRE(net.put(first, days.repository, {set(kLate, "1")}).has_value());
        net.run_for(40min);
        REQUIRE_FALSE(net.at(third).disk.contains({days.repository, kLate}));
        days.goes(first);
        days.goes(second);
        net.at(third).disk_fails = false;
        net.run_for(kDays);
        days.come_back({first, second});
        days.all_tell({kGone, kStays, kLate});
    }
}

TEST_CASE("a copy that breaks off while a node doubts what it brought is begun anew with whoever is there" *
          doctest::test_suite("long")) {
    enum class Falls { dead, silent, silent_and_back };
    for (const auto falls : {Falls::dead, Falls::silent, Falls::silent_and_back}) {
        for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(3); ++seed) {
            CAPTURE(static_cast<int>(falls));
            CAPTURE(seed);
            Days days(seed, 3);
            auto& net = days.net;
            const auto [away, asked, other] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
            std::vector<std::string> all{kStays};
            for (int i = 0; i < 60; ++i) {  // some pages
                all.push_back("t/many" + std::to_string(i));
                REQUIRE(net.put(asked, days.repository, {set(all.back(), std::string(4'000, 'x'))}).has_value());
            }
            net.run_for(35min);
            days.goes(away);
            net.run_for(200s);
            days.remove();
            net.run_for(kDays);
            REQUIRE_FALSE(days.anywhere(kGone));
            REQUIRE(net.put(asked, days.repository, {set("t/new", "1")}).has_value());
            const auto between = [&](bool is_cut) {
                for (const auto& pair : {std::pair(node_id(away), node_id(other)),
                                         std::pair(node_id(other), node_id(away))}) {
                    if (is_cut) net.cut.insert(pair);
                    if (!is_cut) net.cut.erase(pair);
                }
            };
            between(true);
            net.pages = 0;
            net.start(away);
            for (int i = 0; i < 5'000 && net.pages < 2; ++i) net.run_for(1ms);
            REQUIRE(net.pages == 2);
            REQUIRE(net.at(away).disk.contains({days.repository, kGone}));
            if (falls == Falls::dead) {
                days.goes(asked);
            } else {
                net.silent.insert(node_id(asked));
            }
            net.run_for(5s);
            REQUIRE(net.at(away).disk.contains({days.repository, kGone}));
            CHECK(net.at(away).core->stats().shards_copying > 0);
            if (falls == Falls::silent_and_back) {
                net.silent.clear();
            } else {
                between(false);
            }
            net.run_for(30s);
            CHECK_FALSE(net.at(away).disk.contains({days.repository, kGone}));
            between(false);
            net.silent.clear();
            if (falls == Falls::dead) net.start(asked);
            net.run_for(30s);
            CHECK(net.at(away).core->stats().shards_copying == 0);
            days.each([&](std::uint64_t n) {
                CHECK(net.value(n, days.repository, kGone).empty());
                CHECK(net.value(n, days.repository, "t/new") == "1");
                for (const auto& key : all) CHECK(net.at(n).disk.contains({days.repository, key}));
            });
        }
    }
}

TEST_CASE("an owner that could tell, and is out of reach, is not waited for longer than ten minutes" *
          doctest::test_suite("long")) {
    // Others reach it; who was away does not. What it kept safe alone is needed.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(3); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto [away, lost, stays] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        days.write_without(stays, away);
        days.goes(away);
        days.goes(lost, MemberState::left);
        net.cut.clear();
        net.start(50);
        net.run_for(kDays);
        REQUIRE_FALSE(days.anywhere(kLate));
        net.cut = {std::pair(node_id(away), node_id(stays)), std::pair(node_id(stays), node_id(away))};
        net.start(away);
        net.run_for(590s);
        CHECK(net.at(away).core->stats().shards_copying > 0);
        CHECK_FALSE(net.at(50).disk.contains({days.repository, kLate}));
        net.run_for(20s);
        CHECK(net.at(50).disk.contains({days.repository, kLate}));
        CHECK(net.value(50, days.repository, kLate) == "1");
        net.cut.clear();
        net.run_for(10s);
        CHECK(net.at(away).core->stats().shards_copying == 0);
        days.all_tell({kGone, kStays, kLate});
    }
}

TEST_CASE("an owner that lost its place and has it again does not speak of the time between" *
          doctest::test_suite("long")) {
    // It kept its old rows all the while, or dropped them: what was written meanwhile it never had.
    for (const Duration keeps : {Duration(600s), Duration(24h)}) {
        for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(3); ++seed) {
            CAPTURE(keeps.count());
            CAPTURE(seed);
            auto options = short_memory();
            options.former_owner_keeps = keeps;
            Days days(seed, 4, options);
            auto& net = days.net;
            const auto is_owner = [&](std::uint64_t n) {
                const auto& owners = net.at(days.somebody()).core->owners(days.repository);
                return std::ranges::find(owners, node_id(n)) != owners.end();
            };
            std::uint64_t joined = 30;
            for (net.start(joined), net.run_for(1s); !is_owner(joined); net.start(joined), net.run_for(1s)) {
                days.goes(joined++, MemberState::left);
            }
            const auto out = *std::ranges::find_if_not(days.owners, is_owner);
            std::erase(days.owners, out);
            const auto [away, lost] = std::tuple(days.owners[0], days.owners[1]);
            net.run_for(35min);
            REQUIRE(net.put(away, days.repository, {set(kLate, "1")}).has_value());
            net.run_for(35min);
            REQUIRE_FALSE(net.at(out).disk.contains({days.repository, kLate}));
            days.goes(away);
            days.goes(lost, MemberState::left);
            days.goes(joined, MemberState::left);
            net.run_for(kDays);
            REQUIRE_FALSE(days.anywhere(kLate));
            net.start(away);
            net.run_for(60s);
            days.all_tell({kGone, kStays, kLate});
        }
    }
}

TEST_CASE("an owner that refused a write, because its own clock was behind, has the row soon, and speaks of it" *
          doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        net.at(third).skew_ms = -60LL * 60 * 1000;
        REQUIRE(net.put(first, days.repository, {set(kLate, "1")}).has_value());
        REQUIRE_FALSE(net.at(third).disk.contains({days.repository, kLate}));
        net.run_for(40min);
        REQUIRE(net.at(third).disk.contains({days.repository, kLate}));
        days.goes(first);
        days.goes(second);
        net.run_for(kDays);
        net.at(third).skew_ms = 0;
        days.come_back({first, second});
        days.all_tell({kGone, kStays, kLate});
    }
}

TEST_CASE("an owner whose disk was set back to a copy of an hour before does not speak of that hour") {
    // It took a row after the copy was made, and so did one that is away for days; the third owner missed it.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 3);
        auto& net = days.net;
        const auto [away, set_back, missed] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
        const auto disk = net.at(set_back).disk;
        const auto memory = net.at(set_back).core->memory();
        days.write_without(missed, away);
        net.run_for(40min);
        REQUIRE_FALSE(net.at(missed).disk.contains({days.repository, kLate}));
        days.goes(away);
        days.goes(set_back);
        net.at(set_back).disk = disk;
        net.at(set_back).memory = memory;
        net.cut.clear();
        net.start(set_back);
        net.run_for(kDays);
        REQUIRE_FALSE(days.anywhere(kLate));
        net.start(away);
        net.run_for(60s);
        days.all_tell({kGone, kStays, kLate});
    }
}

TEST_CASE("two owners were off together for days: in any order, with clocks minutes apart, nothing goes or returns" *
          doctest::test_suite("long")) {
    constexpr std::int64_t kMinutes = 5LL * 60 * 1000;
    const std::array<std::array<std::int64_t, 3>, 4> clocks{
        {{0, 0, 0}, {kMinutes, -kMinutes, 0}, {-kMinutes, kMinutes, 0}, {0, kMinutes, -kMinutes}}};
    for (const std::uint64_t nodes : {3U, 5U}) {
        for (int order = 0; order < 4; ++order) {
            for (const auto& skews : clocks) {
                CAPTURE(nodes);
                CAPTURE(order);
                CAPTURE(skews[0]);
                CAPTURE(skews[2]);
                Days days(static_cast<std::uint64_t>(order) + 1, nodes);
                auto& net = days.net;
                const auto [first, second, third] = std::tuple(days.owners[0], days.owners[1], days.owners[2]);
                days.write_without(third, first);
                days.goes(first);
                net.run_for(order % 2 == 0 ? Duration(1ms) : Duration(5s));
                days.goes(second);
                net.cut.clear();
                net.run_for(200s);
                days.remove();
                net.run_for(kDays);
                REQUIRE_FALSE(days.anywhere(kGone));
                for (std::size_t i = 0; i < 3; ++i) net.at(days.owners[i]).skew_ms = skews[i];
                if (order == 3) {  // who stayed starts again beside them
                    net.kill(third);
                    net.start(first);
                    net.start(second);
                    net.start(third);
                } else {
                    net.start(order == 1 ? second : first);
                    if (order == 2) net.run_for(3ms);
                    net.start(order == 1 ? first : second);
                }
                days.deleted_stays_deleted({kStays, kLate});
            }
        }
    }
}

TEST_CASE("two owners were off together for days, and the one that stayed is off when they are back: nothing goes" *
          doctest::test_suite("long")) {
    // What it deleted comes back: nobody is there to say so, and it is given up after its grace.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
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
        REQUIRE(net.put(third, days.repository, {set("t/new", "1")}).has_value());
        net.run_for(kDays);
        days.goes(third);
        net.run_for(seed % 2 == 0 ? Duration(1s) : Duration(30min));
        net.start(first);
        net.start(second);
        net.run_for(60s);
        CHECK(net.at(first).core->stats().shards_copying > 0);  // it may be back in a moment
        net.run_for(15min);
        days.all_tell({kGone, kStays, kLate});
        net.start(third);
        net.run_for(60s);
        days.all_tell({kGone, kStays, kLate, "t/new"});
    }
}

TEST_CASE("all owners of a repository were off together for days: nothing goes, of theirs and of their successors" *
          doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 7);
        auto& net = days.net;
        days.write_without(days.owners[2], days.owners[0]);
        for (const auto n : days.owners) days.goes(n);
        net.cut.clear();
        net.run_for(200s);
        REQUIRE(net.put(days.somebody(), days.repository, {set("t/new", "1")}).has_value());
        net.run_for(kDays);
        if (seed % 2 == 0) std::ranges::reverse(days.owners);
        for (const auto n : days.owners) {
            net.start(n);
            net.run_for(seed < 3 ? Duration(2ms) : Duration(90s));
        }
        net.run_for(60s);
        days.all_tell({kGone, kStays, kLate, "t/new"});
    }
}

TEST_CASE("a mesh was cut in two for days, two and two nodes: nothing that either part wrote goes") {
    // They hear one another, so no node of either part is in doubt. What one part deleted comes back from the other.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Days days(seed, 4);
        auto& net = days.net;
        const std::set<std::uint64_t> part{days.owners[0], days.owners[1]};
        std::uint64_t there = days.owners[2];
        const auto tell = [&](MemberState state) {
            for (std::uint64_t hears = 0; hears < 4; ++hears) {
                for (std::uint64_t of = 0; of < 4; ++of) {
                    if (part.contains(hears) == part.contains(of)) continue;
                    if (state != MemberState::alive) net.cut.insert({node_id(hears), node_id(of)});
                    auto member = net.at(of).member;
                    member.state = state;
                    member.state_since = net.now;
                    net.inform(node_id(hears), member);
                }
            }
        };
        tell(MemberState::dead);
        net.run_for(200s);
        REQUIRE(net.put(days.owners[0], days.repository, {set("t/here", "1")}).has_value());
        REQUIRE(net.put(there, days.repository, {set("t/there", "1"), gone(kGone)}).has_value());
        net.run_for(kDays);
        net.cut.clear();
        tell(MemberState::alive);
        net.run_for(60s);
        days.all_tell({kGone, kStays, "t/here", "t/there"});
    }
}
