// Finding a holder: what every pull of a cold node starts with.
#include "net.h"

using namespace fastreg;
using namespace fastreg::directory;
using namespace fastreg::directory::test;

TEST_CASE("what one node has every node finds") {
    // The first promise of the mesh.
    Net net(1);
    for (std::uint64_t n = 0; n < 8; ++n) net.start(n);
    net.run_for(1s);
    for (std::uint64_t i = 0; i < 20; ++i) net.have(i % 8, blob(i), HolderKind::cache, 1000 + i);
    net.run_for(200ms);
    for (std::uint64_t i = 0; i < 20; ++i) {
        for (std::uint64_t n = 0; n < 8; ++n) {
            if (n == i % 8) continue;
            const auto found = net.look_up(n, blob(i));
            CAPTURE(i);
            CAPTURE(n);
            CHECK(names(found, i % 8));
            CHECK(found.size == 1000 + i);
            CHECK(found.authoritative);
        }
    }
}

TEST_CASE("a home is known within a round trip") {
    // A client that pushed to one node may pull from the next at once.
    Net net(2);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(1s);
    net.have(0, blob(1), HolderKind::home);
    net.run_for(10ms);
    CHECK(names(net.look_up(1, blob(1)), 0));
    CHECK(names(net.look_up(2, blob(1)), 0));
}

TEST_CASE("nobody has it is an answer, not a failure") {
    // Only then may the node go to the upstream registry.
    Net net(3);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(3s);
    const auto found = net.look_up(4, blob(1));
    CHECK(found.authoritative);
    CHECK(found.holders.empty());
}

TEST_CASE("a node alone answers itself") {
    Net net(4);
    net.start(0);
    net.run_for(10ms);
    const auto before = net.frames;
    const auto found = net.look_up(0, blob(1));
    CHECK(found.authoritative);
    CHECK(found.holders.empty());
    CHECK(net.frames == before);
}

TEST_CASE("who asks in order to download is named to the next asker") {
    // This is what makes a crowd of cold nodes a swarm.
    Net net(5);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(3s);
    CHECK(net.look_up(1, blob(1), Intent::download).holders.empty());
    const auto second = net.look_up(2, blob(1), Intent::download);
    REQUIRE(names(second, 1));
    CHECK(second.holders.front().kind == HolderKind::partial);
    CHECK_FALSE(names(second, 2));  // never oneself
    CHECK_FALSE(names(net.look_up(3, blob(1), Intent::ask), 3));

    // It gave up without a word: it is not named for ever.
    net.run_for(70s);
    CHECK(net.look_up(4, blob(1)).holders.empty());
}

/// Node 0 has the blobs, and their owners know it.
static void start_with_one_holder(Net& net, std::uint64_t nodes, std::uint64_t blobs) {
    for (std::uint64_t n = 0; n < nodes; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t i = 0; i < blobs; ++i) net.have(0, blob(i), HolderKind::cache);
    net.run_for(1s);
}

TEST_CASE("a dead owner costs a moment, not the answer") {
    Net net(6);
    start_with_one_holder(net, 6, 30);
    SUBCASE("its link breaks") { net.kill(3); }
    SUBCASE("it hangs") { net.silent.insert(node_id(3)); }
    for (std::uint64_t i = 0; i < 30; ++i) {
        const auto begin = net.now;
        CHECK(names(net.look_up(1, blob(i)), 0));
        CHECK(millis_of(net.now - begin) <= 220);
    }
}

TEST_CASE("an owner that hangs costs that moment once, and a suspected one nothing") {
    Net net(6);
    start_with_one_holder(net, 6, 30);
    net.silent.insert(node_id(3));
    int expected = 1;
    SUBCASE("nobody has noticed") {}
    SUBCASE("it is suspected") {
        net.declare(3, MemberState::suspect);
        expected = 0;
    }
    int waited = 0;
    for (std::uint64_t i = 0; i < 30; ++i) {
        const auto begin = net.now;
        CHECK(names(net.look_up(1, blob(i)), 0));
        waited += net.now - begin >= Options{}.owner_timeout ? 1 : 0;
    }
    CHECK(waited == expected);
}

TEST_CASE("a quarter that hangs costs that moment once, too, and nothing where reads have found one of them late") {
    // Each was waited for when it was first asked: a layer stood still for 200 ms for its rows, and then for 400 more.
    Net net(6);
    start_with_one_holder(net, 16, 60);
    for (std::uint64_t n = 12; n < 16; ++n) net.silent.insert(node_id(n));
    Duration expected = Options{}.owner_timeout;
    SUBCASE("nobody has noticed") {}
    SUBCASE("a read has") {
        LateOwners of_reads;
        of_reads.on_late(net.now, node_id(12));
        net.at(1).core->on_late(net.now, of_reads);
        expected = {};
    }
    Duration waited{};
    for (std::uint64_t i = 0; i < 60; ++i) {
        const auto hangs = [&](const NodeId& owner) { return net.silent.contains(owner); };
        if (std::ranges::all_of(net.at(1).core->owners(blob(i)), hangs)) continue;
        const auto begin = net.now;
        CHECK(names(net.look_up(1, blob(i)), 0));
        waited += (net.now - begin) / Options{}.owner_timeout * Options{}.owner_timeout;
    }
    CHECK(millis_of(waited) == millis_of(expected));
}

TEST_CASE("owners that were late are given up no sooner than others") {
    // They may seem so because this node's questions stand behind its chunks.
    Net net(6);
    for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
    net.run_for(3s);
    const auto owners = net.at(0).core->owners(blob(1));
    std::uint64_t asker = 0;
    while (std::ranges::contains(owners, node_id(asker))) ++asker;
    net.silent.insert(owners.begin(), owners.end());
    for (int time = 0; time < 2; ++time) {
        const auto begin = net.now;
        net.look_up(asker, blob(1));
        CHECK(net.now - begin == 3 * Options{}.owner_timeout);
    }
}

TEST_CASE("no owner answers: the error says who was asked") {
    Net net(7);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(3s);
    std::uint64_t i = 0;
    const auto mine = [&](const Digest& d) {
        const auto& owners = net.at(0).core->owners(d);
        return std::ranges::count(owners, node_id(0)) != 0;
    };
    while (mine(blob(i))) ++i;
    for (std::uint64_t n = 1; n < 4; ++n) net.silent.insert(node_id(n));
    const auto begin = net.now;
    net.look_up(0, blob(i));
    CHECK(millis_of(net.now - begin) <= 1000);
    REQUIRE(net.at(0).failed.size() == 1);
    const auto& why = net.at(0).failed.front().why;
    CHECK(why.code == Errc::unavailable);
    CHECK(why.what.contains("n1"));
}

TEST_CASE("near holders come first and at most fifty are named" * doctest::test_suite("long")) {
    // Bytes between zones cost money; a list of ten thousand holders helps nobody.
    Net net(8);
    for (std::uint64_t n = 0; n < 80; ++n) net.start(n, n % 3 == 0 ? "here" : "there");
    net.run_for(3s);
    for (std::uint64_t n = 1; n < 80; ++n) net.have(n, blob(1), HolderKind::partial);
    net.have(50, blob(1), HolderKind::home);
    net.run_for(1s);
    const auto found = net.look_up(0, blob(1), Intent::download);
    REQUIRE(found.holders.size() == 50);
    CHECK(names(found, 50));  // the only one that has it all, from the other zone
    bool far = false;
    for (const auto& h : found.holders) {
        const bool here = net.nodes.at(h.node).member.zone == "here";
        CHECK_FALSE((here && far));
        far = far || !here;
    }
}

TEST_CASE("who has more than fifty near downloaders is told of some far ones, too" * doctest::test_suite("long")) {
    // Its share of the chunks is for it to fetch from there.
    Net net(8);
    for (std::uint64_t n = 0; n < 75; ++n) net.start(n, n < 60 ? "here" : "there");
    net.run_for(3s);
    for (std::uint64_t n = 1; n < 75; ++n) net.have(n, blob(1), HolderKind::partial);
    net.run_for(1s);
    const auto found = net.look_up(0, blob(1), Intent::download);
    REQUIRE(found.holders.size() == 50);
    const auto far = [&](const Holder& h) { return net.nodes.at(h.node).member.zone == "there"; };
    CHECK(std::ranges::count_if(found.holders, far) == 10);
}

TEST_CASE("other askers are told of other holders of a popular blob" * doctest::test_suite("long")) {
    // Else ten thousand nodes would all ask the same fifty.
    Net net(10);
    for (std::uint64_t n = 0; n < 81; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t n = 1; n < 81; ++n) net.have(n, blob(1), HolderKind::cache);
    net.run_for(1s);
    std::map<NodeId, int> times;
    for (int again = 0; again < 40; ++again) {
        const auto found = net.look_up(0, blob(1), Intent::download);
        REQUIRE(found.holders.size() == 50);
        for (const auto& holder : found.holders) ++times[holder.node];
    }
    CHECK(times.size() == 80);
    for (const auto& [node, named] : times) {
        CAPTURE(named);  // 25 of 40 on average, with a deviation of 3
        CHECK(named > 9);
        CHECK(named < 40);
    }
}

TEST_CASE("the nearest owner is asked first, and its word is enough") {
    // A look-up across zones costs every cold pull the longest way there is.
    Net net(11);
    for (std::uint64_t n = 0; n < 12; ++n) net.start(n, n < 6 ? "here" : "there");
    net.run_for(3s);
    int tried = 0;
    for (std::uint64_t i = 0; i < 60; ++i) {
        const auto& owners = net.at(0).core->owners(blob(i));
        if (std::ranges::count(owners, node_id(0)) != 0) continue;
        net.have(1, blob(i), HolderKind::home);
        net.run_for(50ms);
        net.silent.clear();
        int near = 0;
        for (const NodeId& owner : owners) {
            if (net.nodes.at(owner).member.zone == "there") net.silent.insert(owner);
            near += net.silent.contains(owner) ? 0 : 1;
        }
        if (near == 0 || net.silent.empty()) continue;
        ++tried;
        const auto begin = net.now;
        CHECK(names(net.look_up(0, blob(i)), 1));
        CHECK(millis_of(net.now - begin) <= 10);  // one round trip; the next owner is asked after 200 ms
    }
    net.silent.clear();
    CHECK(tried > 20);
}

TEST_CASE("each downloader of a zone is told of all that came before it") {
    // Their number is its place among those that fetch from other zones. Each of three owners gave the same places.
    Net net(11);
    for (std::uint64_t n = 0; n < 20; ++n) net.start(n, "here");
    net.run_for(3s);
    net.have(0, blob(1), HolderKind::home);
    net.run_for(200ms);
    std::size_t ahead = 0;
    for (std::uint64_t n = 1; n < 20; ++n) {
        if (std::ranges::count(net.at(0).core->owners(blob(1)), node_id(n)) != 0) continue;
        CHECK(net.look_up(n, blob(1), Intent::download).holders.size() == 1 + ahead++);
    }
    CHECK(ahead >= 16);
}

TEST_CASE("who asks for the copies of a popular blob is told of all of its homes") {
    // Two among sixty that pulled it: a home that is not named counts as lost, and another copy is made.
    Net net(9);
    for (std::uint64_t n = 0; n < 60; ++n) net.start(n, n % 2 == 0 ? "here" : "there");
    net.run_for(3s);
    for (std::uint64_t n = 0; n < 60; ++n) net.have(n, blob(1), HolderKind::cache);
    net.have(31, blob(1), HolderKind::home);
    net.have(32, blob(1), HolderKind::home);
    net.run_for(1s);
    for (std::uint64_t n = 0; n < 20; ++n) {
        const auto found = net.look_up(n, blob(1), Intent::ask);
        CAPTURE(n);
        REQUIRE(found.holders.size() == 50);
        CHECK(found.holders[0].kind == HolderKind::home);
        CHECK(found.holders[1].kind == HolderKind::home);
    }
}
