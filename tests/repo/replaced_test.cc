// A disk is lost, another owner is down: an acknowledged row is never denied, and an older one never
// comes back. What may be answered meanwhile is said in docs/PROTOCOL.md, "Repositories".
#include "story.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

TEST_CASE("one owner is down and another one's disk is lost: the old tag does not come back" *
          doctest::test_suite("long")) {
    // The third one missed the last write. Whoever takes the lost one's place knows the old tag only.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(12); ++seed) {
        CAPTURE(seed);
        Story story(seed, 4 + seed % 3);
        auto& net = story.net;
        story.write();
        net.kill(story.owners[0]);
        if (seed % 2 == 0) net.declare(story.owners[0], MemberState::dead);
        net.cut.clear();
        story.replace(story.owners[2], 50);
        story.nobody_says("old");
        net.run_for(30s);
        story.nobody_says("old");
        story.all_is_well_again();
    }
}

TEST_CASE("a new owner that was told of the living alone does not take them for all: the old tag does not come back" *
          doctest::test_suite("long")) {
    // An acknowledged tag was read older after a cut: who joined on the smaller side heard everybody it knew of.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(12); ++seed) {
        CAPTURE(seed);
        Story story(seed, 5);
        auto& net = story.net;
        story.write();
        story.lose(story.owners[0]);
        net.cut.clear();
        story.lose(story.owners[2], MemberState::left);
        net.start_knowing(50, [&](const NodeId& node) { return node != node_id(story.owners[0]); });
        net.run_for(3s);
        story.nobody_says("old");
        story.all_is_well_again();
    }
}

TEST_CASE("whoever counted a member that died is asked again: a new owner does not wait for it for ever" *
          doctest::test_suite("long")) {
    // From some seventy members on a node shares no repositories with some that it asked at its start.
    Options options;
    options.compare_interval = 1h;  // nobody speaks by himself
    Net net(4, options);
    for (std::uint64_t n = 0; n < 14; ++n) net.start(n);
    net.run_for(3s);
    REQUIRE(net.put(0, "app", {set(kKey, "x")}).has_value());
    std::vector<std::uint64_t> owners;
    for (std::uint64_t n = 0; n < 14; ++n) {
        if (std::ranges::count(net.at(0).core->owners("app"), node_id(n)) > 0) owners.push_back(n);
    }
    net.kill(owners[0]);
    net.declare(owners[0], MemberState::dead);
    net.kill(owners[1]);
    net.declare(owners[1], MemberState::left);
    net.start_knowing(50, [&](const NodeId& node) { return node != node_id(owners[0]); });
    net.run_for(150s);
    for (std::uint64_t i = 0; i < 40; ++i) {  // one at least that it owns
        const auto name = "app" + std::to_string(i);
        CHECK(net.put(50, name, {set(kKey, "y")}).has_value());
        CHECK(net.value(50, name, kKey) == "y");
    }
    CHECK(net.value(50, "app", kKey) == "x");
    CHECK(net.at(50).core->stats().shards_copying == 0);
}

TEST_CASE("the owner that was down is back: what was said without it is no longer said") {
    // Of three nodes one is left and answers for all; it missed the last write.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(6); ++seed) {
        CAPTURE(seed);
        Story story(seed, 3);
        auto& net = story.net;
        story.write();
        story.lose(story.owners[0]);
        net.cut.clear();
        story.replace(story.owners[2], 50);
        // This is the one way to see an older tag: see docs/PROTOCOL.md.
        CHECK(net.value(50, story.repository, kKey) == "old");
        net.start(story.owners[0]);
        story.nobody_says("old");
        net.run_for(3s);
        story.all_say("new");
    }
}

TEST_CASE("two nodes with new disks do not say together that there is nothing") {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(6); ++seed) {
        CAPTURE(seed);
        Story story(seed, 3);
        auto& net = story.net;
        REQUIRE(net.put(0, story.repository, {set(kKey, "new")}).has_value());
        net.run_for(1s);
        story.lose(story.owners[0]);
        net.kill(story.owners[1]);
        net.kill(story.owners[2]);
        net.declare(story.owners[1], MemberState::left);
        net.declare(story.owners[2], MemberState::left);
        net.start(50);
        net.start(51);
        net.run_for(5s);
        story.nobody_says("");
        story.all_is_well_again();
    }
}

TEST_CASE("an owner starts again while another one is down: the third remembers that it was whole") {
    // Else one dead node and a rolling restart are two minutes without tags.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(8); ++seed) {
        CAPTURE(seed);
        Story story(seed, 4 + seed % 3);
        auto& net = story.net;
        story.write();
        net.cut.clear();
        story.lose(story.owners[1]);
        net.kill(story.owners[2]);
        net.start(story.owners[2]);
        net.run_for(2s);
        story.all_say("new");
        REQUIRE(net.put(story.owners[2], story.repository, {set(kKey, "newer")}).has_value());
        story.all_say("newer");
    }
}

TEST_CASE("of three nodes that lost power two come back: they answer") {
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Story story(seed, 3);
        auto& net = story.net;
        story.write();
        net.cut.clear();
        for (std::uint64_t n = 0; n < 3; ++n) net.kill(n);
        net.declare(story.owners[2], MemberState::dead);
        net.start(story.owners[0]);
        net.start(story.owners[1]);
        net.run_for(3s);
        story.all_say("new");
    }
}

TEST_CASE("owners that stay away for their grace are no longer waited for") {
    Story story(3, 5);
    auto& net = story.net;
    REQUIRE(net.put(0, story.repository, {set(kKey, "new")}).has_value());
    net.run_for(1s);
    story.lose(story.owners[0]);
    story.replace(story.owners[2], 50);
    story.nobody_says("");
    net.run_for(122s);
    story.all_say("new");
}

TEST_CASE("a node of a mesh of two goes on when the other one dies and a new one joins") {
    Net net(9);
    net.start(0);
    net.start(1);
    net.run_for(2s);
    REQUIRE(net.put(0, "app", {set(kKey, "x")}).has_value());
    net.kill(0);
    net.declare(0, MemberState::dead);
    net.start(2);
    net.run_for(1500ms);
    CHECK(net.value(1, "app", kKey) == "x");
    CHECK(net.value(2, "app", kKey) == "x");
}

TEST_CASE("nodes that join together with a new owner and rank before the old ones do not speak for them") {
    Net net(10);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 20; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set(kKey, "x")}).has_value());
    }
    for (std::uint64_t n = 3; n < 15; ++n) net.start(n);
    net.run_for(10s);
    for (int i = 0; i < 20; ++i) {
        for (std::uint64_t n = 0; n < 15; ++n) CHECK(net.value(n, "app" + std::to_string(i), kKey) == "x");
    }
    for (std::uint64_t n = 0; n < 15; ++n) CHECK(net.at(n).core->stats().shards_copying == 0);
}
