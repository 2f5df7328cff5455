// A whole mesh stops and not all of it comes back: who was an owner when it stopped answers again at once, when
// together they must have every acknowledged row. The rule is in docs/PROTOCOL.md, "Repositories".
#include "story.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

namespace {

/// The power goes everywhere at once, and comes back everywhere but at those.
void lose_power(Story& story, const std::set<std::uint64_t>& stay_away) {
    std::set<std::uint64_t> back;
    for (const auto& [id, node] : story.net.nodes) {
        const auto n = story.number(id);
        if (node.member.state == MemberState::left) continue;
        if (node.core) story.net.kill(n);
        story.net.at(n).member.state = MemberState::dead;  // as every node takes it for at its start
        if (!stay_away.contains(n)) back.insert(n);
    }
    story.net.run_for(1s);
    for (const auto n : back) story.net.start(n);
}

/// Owners of the repository as node `n` sees them.
std::vector<std::uint64_t> owners_at(Story& story, std::uint64_t n) {
    std::vector<std::uint64_t> owners;
    for (const auto& id : story.net.at(n).core->owners(story.repository)) owners.push_back(story.number(id));
    return owners;
}

}  // namespace

TEST_CASE("of a mesh that lost power all but one node come back: they answer at once, and nothing old" *
          doctest::test_suite("long")) {
    // Else every repository of a mesh of four or more is unreadable for two minutes, though no disk was lost.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(3); ++seed) {
        for (std::size_t away = 0; away < 3; ++away) {
            CAPTURE(seed);
            CAPTURE(away);
            Story story(seed, 4 + seed % 3);
            auto& net = story.net;
            story.write();
            net.cut.clear();
            const auto absent = story.owners[away];
            lose_power(story, {absent});
            story.nobody_says("old");
            net.run_for(3s);
            story.all_say("new");
            for (const auto& [id, node] : net.nodes) {
                if (node.up) CHECK(node.core->stats().shards_copying == 0);
            }
            REQUIRE(net.put(story.owners[(away + 1) % 3], story.repository, {set(kKey, "newer")}).has_value());
            net.start(absent);
            story.nobody_says("old");
            net.run_for(3s);
            story.all_say("newer");
        }
    }
}

TEST_CASE("power goes again before the last one is back: the others answer again") {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Story story(seed, 5);
        story.write();
        story.net.cut.clear();
        const auto absent = story.owners[0];
        for (int i = 0; i < 2; ++i) {
            lose_power(story, {absent});
            story.net.run_for(3s);
            story.all_say("new");
        }
    }
}

TEST_CASE("two stay away: nobody answers before they are given up" * doctest::test_suite("long")) {
    // Both may be owners, and alone have the last write.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Story story(seed, 5);
        auto& net = story.net;
        story.write();
        net.cut.clear();
        lose_power(story, {story.owners[0], story.owners[2]});
        story.nobody_says("old");
        net.run_for(30s);
        story.nobody_says("old");
        net.start(story.owners[2]);
        net.run_for(3s);
        story.all_say("new");
    }
}

TEST_CASE("who took the place of a lost disk without having its rows is no witness after a power cut" *
          doctest::test_suite("long")) {
    // The old owner knows the old tag, its fellow is away, and the new one could copy from nobody else.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Story story(seed, 4 + seed % 3);
        auto& net = story.net;
        story.write();
        net.cut.clear();
        story.lose(story.owners[0]);
        story.replace(story.owners[2], 50);
        net.run_for(20s);
        story.nobody_says("old");
        for (int i = 0; i < 2; ++i) {  // its disk is from an earlier run by now
            lose_power(story, {story.owners[0]});
            net.run_for(10s);
            story.nobody_says("old");
        }
        story.all_is_well_again();
    }
}

TEST_CASE("two owners were away together while others took over: they do not speak without those" *
          doctest::test_suite("long")) {
    // They remember each other as whole, and missed what was written since.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Story story(seed, 6);
        auto& net = story.net;
        REQUIRE(net.put(story.owners[0], story.repository, {set(kKey, "old")}).has_value());
        net.run_for(31s);
        const std::set<std::uint64_t> pair{story.owners[0], story.owners[1]};
        for (const auto n : pair) story.lose(n);
        net.run_for(125s);
        REQUIRE(net.put(story.owners[2], story.repository, {set(kKey, "new")}).has_value());
        net.run_for(31s);
        auto later = owners_at(story, story.owners[2]);
        std::erase(later, story.owners[2]);
        REQUIRE(later.size() == 2);
        SUBCASE("the third and one of the successors are not there yet") {
            lose_power(story, {story.owners[2], later[0], later[1]});
            net.run_for(5s);
            story.nobody_says("old");
            net.start(later[0]);
            net.run_for(5s);
            story.nobody_says("old");
        }
        SUBCASE("all but the third are there") {
            lose_power(story, {story.owners[2]});
            story.nobody_says("old");
            net.run_for(3s);
            story.all_say("new");
        }
    }
}

TEST_CASE("an owner that was given up is no longer remembered, even by who went on") {
    // One was away for its grace, its successor has the last write and then loses its disk, and the third has it and
    // is away: the first and the second remain, and know the old tag only.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(2); ++seed) {
        CAPTURE(seed);
        Story story(seed, 5);
        auto& net = story.net;
        const auto [gone, missed, third] = story.owners;
        REQUIRE(net.put(gone, story.repository, {set(kKey, "old")}).has_value());
        net.run_for(31s);
        story.lose(gone);
        net.run_for(125s);
        std::uint64_t successor = 0;
        for (const auto n : owners_at(story, third)) {
            if (n != missed && n != third) successor = n;
        }
        for (const auto& [id, node] : net.nodes) {
            if (id != node_id(missed)) net.cut.insert({id, node_id(missed)});
        }
        REQUIRE(net.put(third, story.repository, {set(kKey, "new")}).has_value());
        REQUIRE(net.at(successor).disk.contains({story.repository, kKey}));
        story.lose(successor, MemberState::left);
        story.lose(third);
        net.cut.clear();
        lose_power(story, {third});
        story.nobody_says("old");
        net.run_for(30s);
        story.nobody_says("old");
        net.start(third);
        net.run_for(3s);
        story.all_say("new");
    }
}
