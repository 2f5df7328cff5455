// One node of the mesh fetches a thing from outside, and when it is gone the next one does.
#include "net.h"

using namespace fastreg;
using namespace fastreg::directory;
using namespace fastreg::directory::test;

TEST_CASE("of all that want to fetch a blob from outside one may, until it gives that back") {
    // Upstream sees one request for a blob, however many nodes are asked for it at once.
    Net net(1);
    for (std::uint64_t n = 0; n < 8; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t i = 0; i < 20; ++i) {
        const std::uint64_t first = i % 8;
        CHECK(net.ask_lease(first, blob(i)).granted);
        for (std::uint64_t n = 0; n < 8; ++n) {
            const auto said = net.ask_lease(n, blob(i));
            CAPTURE(n);
            CHECK(said.granted == (n == first));
            CHECK(said.fetcher == node_id(first));
        }
        net.give_back(first, blob(i));
        net.run_for(10ms);
        CHECK(net.ask_lease((first + 1) % 8, blob(i)).granted);
    }
}

TEST_CASE("the right to fetch ends by itself, unless it is asked for again") {
    // A node that hangs must not keep a blob from everybody.
    Net net(2);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(3s);
    REQUIRE(net.ask_lease(1, blob(1)).granted);
    for (int i = 0; i < 5; ++i) {
        net.run_for(4s);
        CHECK(net.ask_lease(1, blob(1)).granted);
        CHECK_FALSE(net.ask_lease(2, blob(1)).granted);
    }
    net.run_for(11s);
    CHECK(net.ask_lease(2, blob(1)).granted);
    CHECK_FALSE(net.ask_lease(1, blob(1)).granted);
}

TEST_CASE("when the fetcher dies, or starts anew, the next one may at once") {
    Net net(3);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(3s);
    REQUIRE(net.ask_lease(1, blob(1)).granted);
    REQUIRE_FALSE(net.ask_lease(2, blob(1)).granted);
    SUBCASE("it dies") {
        net.declare(1, MemberState::dead);
    }
    SUBCASE("it starts anew") {
        net.kill(1);
        net.start(1);
    }
    CHECK(net.ask_lease(2, blob(1)).granted);
}

TEST_CASE("a fetcher whose link broke keeps the right for a moment, unless it asks again") {
    // Who was killed is known to be dead only after seconds, in which nobody went on with its blob.
    Net net(6);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(3s);
    REQUIRE(net.ask_lease(1, blob(1)).granted);
    const auto links_break = [&] {
        for (std::uint64_t n = 0; n < 5; ++n) {
            if (n != 1) net.lose_link(n, 1);
        }
    };
    SUBCASE("it lives") {
        links_break();
        net.run_for(1s);
        CHECK(net.ask_lease(1, blob(1)).granted);
        net.run_for(2s);
        CHECK_FALSE(net.ask_lease(2, blob(1)).granted);
    }
    SUBCASE("it does not") {
        links_break();
        net.run_for(1s);
        CHECK_FALSE(net.ask_lease(2, blob(1)).granted);
        net.run_for(1s);
        CHECK(net.ask_lease(2, blob(1)).granted);
    }
    SUBCASE("one that asked again and again is missed sooner") {
        REQUIRE(net.ask_lease(1, blob(1)).granted);
        links_break();
        net.run_for(400ms);
        CHECK_FALSE(net.ask_lease(2, blob(1)).granted);
        net.run_for(400ms);
        CHECK(net.ask_lease(2, blob(1)).granted);
    }
}

TEST_CASE("an owner that is down costs a moment; without any the asker fetches") {
    // The mirror of a node that is cut off still works: bytes are lost then, never a pull.
    Net net(4);
    for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
    net.run_for(3s);
    const auto owners = net.at(0).core->owners(blob(1));
    std::uint64_t asker = 0;
    while (std::ranges::count(owners, node_id(asker)) != 0) ++asker;
    CHECK_FALSE(net.ask_lease(asker, blob(1)).by_deputy);
    net.silent.insert(owners[0]);
    const auto begin = net.now;
    const auto said = net.ask_lease(asker, blob(1));
    CHECK(said.granted);
    CHECK(said.by_deputy);
    CHECK(millis_of(net.now - begin) <= 220);
    net.silent.insert(owners[1]);
    net.silent.insert(owners[2]);
    CHECK(net.ask_lease(asker, blob(1)).granted);
    CHECK(millis_of(net.now - begin) <= 900);
}

TEST_CASE("when all three owners are lost, still one node fetches for all") {
    // Each went to the registry by itself: for one layer in 64, when a quarter of the nodes is lost.
    Net net(4);
    for (std::uint64_t n = 0; n < 9; ++n) net.start(n);
    net.run_for(3s);
    const auto owners = net.at(0).core->owners(blob(1));
    std::vector<std::uint64_t> lost, others;
    for (std::uint64_t n = 0; n < 9; ++n) (std::ranges::contains(owners, node_id(n)) ? lost : others).push_back(n);
    SUBCASE("they hang") { net.silent.insert(owners.begin(), owners.end()); }
    SUBCASE("they are dead") {
        for (const std::uint64_t n : lost) net.kill(n);
        for (const std::uint64_t n : lost) net.declare(n, MemberState::dead);
        net.run_for(100ms);
    }
    for (const std::uint64_t n : others) CHECK(net.ask_lease(n, blob(1)).fetcher == node_id(others[0]));
    net.give_back(others[0], blob(1));
    net.run_for(100ms);
    CHECK(net.ask_lease(others[1], blob(1)).granted);
    net.give_back(others[1], blob(1), {wire::Told::here, 10s});
    net.run_for(100ms);
    for (const std::uint64_t n : others) CHECK(net.ask_lease(n, blob(1)).word.told == wire::Told::here);
}

TEST_CASE("who fetches by a deputy's grant waits longer for the owner, who may know of another fetcher") {
    // Behind the owner's full uplink every answer came too late, and two nodes fetched for seconds.
    Net net(4);
    for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
    net.run_for(3s);
    const auto owners = net.at(0).core->owners(blob(1));
    std::uint64_t asker = 0;
    while (std::ranges::count(owners, node_id(asker)) != 0) ++asker;
    net.silent.insert(owners[0]);
    const auto waits = [&](const Terms& terms, Wait wait = Wait::briefly) {
        const auto begin = net.now;
        CHECK(net.ask_lease(asker, blob(1), terms, wait).by_deputy);
        return millis_of(net.now - begin);
    };
    const auto confirming = waits({.holds = true});
    CHECK(confirming >= 1000);
    CHECK(confirming + 300 < millis_of(Options{}.renewal_overdue));  // or the deputy would take it for one that hangs
    CHECK(waits({.fence = 1, .holds = true}) <= 220);
    CHECK(waits({}, Wait::patiently) >= 1000);  // and so does who says that it can
}

TEST_CASE("what outside said to one is an answer for all, for as long as it was told") {
    Net net(5);
    for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
    net.run_for(3s);
    REQUIRE(net.ask_lease(1, blob(1)).granted);
    net.give_back(1, blob(1), {wire::Told::here, 30s});
    net.run_for(10ms);
    for (std::uint64_t n = 0; n < 6; ++n) {
        const auto said = net.ask_lease(n, blob(1));
        CAPTURE(n);
        CHECK_FALSE(said.granted);
        CHECK(said.word.told == wire::Told::here);
        CHECK(said.word.lives > 29s);
        CHECK(said.word.lives <= 30s);
    }
    SUBCASE("it outlives the one that told it") {
        net.declare(1, MemberState::dead);
        CHECK(net.ask_lease(2, blob(1)).word.told == wire::Told::here);
    }
    SUBCASE("and the owner that answered first") {
        net.silent.insert(net.at(0).core->owners(blob(1))[0]);
        std::uint64_t asker = 0;
        while (net.silent.contains(node_id(asker))) ++asker;
        CHECK(net.ask_lease(asker, blob(1)).word.told == wire::Told::here);
    }
    SUBCASE("then it is anybody's question again") {
        net.run_for(30s);
        CHECK(net.ask_lease(3, blob(1)).granted);
    }
}
