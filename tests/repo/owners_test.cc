// Owners come and go; what is true of a name stays.
#include "net.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

TEST_CASE("of three nodes one is killed and one is replaced by an empty one: the tag is there") {
    // An operator loses one machine and swaps the disk of another in the same hour.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(6); ++seed) {
        CAPTURE(seed);
        Net net(seed);
        for (std::uint64_t n = 1; n <= 3; ++n) net.start(n);
        net.run_for(2s);
        for (int i = 0; i < 20; ++i) {
            REQUIRE(net.put(1, "app" + std::to_string(i), {set("t/v", std::to_string(i))}).has_value());
        }
        net.kill(1);
        net.kill(3);
        if (seed % 2 == 0) net.declare(1, MemberState::dead);  // else it is not noticed yet
        net.run_for(500ms);
        if (seed % 3 == 0) {  // gossip may say the two things in either order
            net.start(4);
            net.declare(3, MemberState::left);
        } else {
            net.declare(3, MemberState::left);
            net.start(4);
        }
        const auto begin = net.now;
        for (int i = 0; i < 20; ++i) {
            const auto repository = "app" + std::to_string(i);
            CHECK(net.value(4, repository, "t/v") == std::to_string(i));
            CHECK(net.value(2, repository, "t/v") == std::to_string(i));
        }
        CHECK(millis_of(net.now - begin) < 2000);
        // And it can be written again, with one owner dead and in grace.
        REQUIRE(net.put(4, "app0", {set("t/v", "new")}).has_value());
        CHECK(net.value(2, "app0", "t/v") == "new");
    }
}

TEST_CASE("a node that joins asks before it answers") {
    // Alone for its first moments, it would say "no such tag" with the voice of an owner.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(6); ++seed) {
        CAPTURE(seed);
        Net net(seed);
        net.start(1);
        for (int i = 0; i < 10; ++i) {
            REQUIRE(net.put(1, "app" + std::to_string(i), {set("t/v", "x")}).has_value());
        }
        for (std::uint64_t n = 2; n <= 6; ++n) {
            net.start(n);
            for (int i = 0; i < 10; ++i) {
                const auto repository = "app" + std::to_string(i);
                CHECK(net.value(n, repository, "t/v") == "x");
                CHECK(net.value(1, repository, "t/v") == "x");
            }
        }
    }
}

TEST_CASE("a new mesh answers soon after its members have heard of each other") {
    // Who had been told that it was no owner yet asked again after a second, and the first pull waited for that.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(4); ++seed) {
        CAPTURE(seed);
        Net net(seed);
        for (std::uint64_t n = 1; n <= 8; ++n) net.start_knowing(n, [](const NodeId& id) { return id == node_id(1); });
        for (std::uint64_t n = 2; n <= 8; ++n) {
            net.run_for(40ms);
            for (std::uint64_t other = 2; other < n; ++other) net.inform(node_id(n), net.at(other).member);
        }
        const auto begin = net.now;
        for (int i = 0; i < 20; ++i) CHECK(net.value(1, "app" + std::to_string(i), "t/v").empty());
        CHECK(millis_of(net.now - begin) < 500);
    }
}

TEST_CASE("all first owners die one after the other and nothing is forgotten") {
    Net net(3);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 40; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/v", std::to_string(i))}).has_value());
    }
    for (std::uint64_t dead = 0; dead < 4; ++dead) {
        net.start(4 + dead);
        net.run_for(3s);
        net.kill(dead);
        net.declare(dead, MemberState::dead);
        net.run_for(125s);
    }
    for (int i = 0; i < 40; ++i) {
        CHECK(net.value(4 + static_cast<std::uint64_t>(i % 4), "app" + std::to_string(i), "t/v") ==
              std::to_string(i));
    }
}

TEST_CASE("who no longer owns a repository gives it away and then drops it") {
    // Rows kept for ever would come back as ghosts when the node owns them again.
    Net net(4);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 60; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/v", "x")}).has_value());
    }
    for (std::uint64_t n = 3; n < 9; ++n) net.start(n);
    net.run_for(60s);
    CHECK(net.at(0).disk.size() == 60);  // kept a while
    net.run_for(700s);
    std::size_t copies = 0;
    for (std::uint64_t n = 0; n < 9; ++n) {
        copies += net.at(n).disk.size();
        CHECK(net.at(n).core->stats().rows == net.at(n).disk.size());
        CHECK(net.at(n).core->stats().shards_copying == 0);
    }
    CHECK(copies == 180);
    for (int i = 0; i < 60; ++i) CHECK(net.value(0, "app" + std::to_string(i), "t/v") == "x");
}

TEST_CASE("who no longer owns a repository keeps it while the disks of the new owners are full" *
          doctest::test_suite("long")) {
    // Rows counted as given away once they were sent, and after ten minutes they were nowhere.
    Net net(4);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 60; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/v", "x")}).has_value());
    }
    for (std::uint64_t n = 3; n < 9; ++n) {
        net.start(n);
        net.at(n).disk_fails = true;
    }
    net.run_for(700s);
    for (std::uint64_t n = 0; n < 3; ++n) CHECK(net.at(n).disk.size() == 60);
    for (std::uint64_t n = 3; n < 9; ++n) net.at(n).disk_fails = false;
    net.run_for(60s);
    for (int i = 0; i < 60; ++i) CHECK(net.value(0, "app" + std::to_string(i), "t/v") == "x");
    net.run_for(700s);
    std::size_t copies = 0;
    for (std::uint64_t n = 0; n < 9; ++n) copies += net.at(n).disk.size();
    CHECK(copies == 180);
}

TEST_CASE("who leaves has handed over its rows when others have them on disk, not when they were sent") {
    // `fastreg leave` ended well while the only other node had no room for a single tag.
    Net net(4);
    net.start(0);
    net.run_for(1s);
    for (int i = 0; i < 20; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/v", "x"), set("t/w", "x")}).has_value());
    }
    net.start(1);
    net.at(1).disk_fails = true;
    net.run_for(1s);
    for (int i = 0; i < 20; ++i) {
        net.hand_over(0);
        net.run_for(1s);
    }
    CHECK(net.at(0).core->to_hand_over() == 20);
    CHECK(net.at(0).core->hand_over_waits_for() == std::vector{node_id(1)});
    net.at(1).disk_fails = false;
    for (int i = 0; i < 5; ++i) {
        net.hand_over(0);
        net.run_for(1s);
    }
    CHECK(net.at(0).core->to_hand_over() == 0);
    CHECK(net.at(0).core->hand_over_waits_for().empty());
    CHECK(net.at(1).disk.size() == 40);
}

TEST_CASE("all owners of a repository leave at one time: its rows stay") {
    // Each found them with the two others, which left as well.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(8); ++seed) {
        CAPTURE(seed);
        Net net(seed);
        for (std::uint64_t n = 0; n < 7; ++n) net.start(n);
        net.run_for(2s);
        const std::string repository = "app" + std::to_string(seed);
        REQUIRE(net.put(0, repository, {set("t/v", "x")}).has_value());
        net.run_for(1s);
        std::vector<std::uint64_t> leave;
        const auto owners = net.at(0).core->owners(repository);
        for (std::uint64_t n = 0; n < 7; ++n) {
            if (std::ranges::count(owners, node_id(n)) > 0) leave.push_back(n);
        }
        for (int i = 0; i < 60 && !leave.empty(); ++i) {
            for (const std::uint64_t n : leave) net.hand_over(n);
            net.run_for(1s);
            const auto over = std::ranges::partition(
                leave, [&](std::uint64_t n) { return net.at(n).core->to_hand_over() > 0; });
            for (const std::uint64_t n : over) net.kill(n);
            for (const std::uint64_t n : over) net.declare(n, MemberState::left);
            leave.erase(over.begin(), over.end());
        }
        CHECK(leave.empty());
        net.run_for(3s);
        for (std::uint64_t n = 0; n < 7; ++n) {
            if (net.at(n).up) CHECK(net.value(n, repository, "t/v") == "x");
        }
    }
}

TEST_CASE("a whole mesh leaves at one time: the last one has the rows, and waits for nobody") {
    for (const std::uint64_t count : {3U, 7U}) {
        CAPTURE(count);
        Net net(5);
        for (std::uint64_t n = 0; n < count; ++n) net.start(n);
        net.run_for(2s);
        REQUIRE(net.put(0, "app", {set("t/v", "x")}).has_value());
        net.run_for(1s);
        std::uint64_t up = count;
        std::uint64_t last = 0;
        std::size_t kept = 0;
        for (int i = 0; i < 100 && up > 0; ++i) {
            for (std::uint64_t n = 0; n < count; ++n) {
                if (net.at(n).up) net.hand_over(n);
            }
            net.run_for(1s);
            for (std::uint64_t n = 0; n < count; ++n) {
                if (!net.at(n).up || net.at(n).core->to_hand_over() > 0) continue;
                last = n;
                kept = net.at(n).core->kept_alone();
                net.kill(n);
                net.declare(n, MemberState::left);
                --up;
            }
        }
        CHECK(up == 0);
        CHECK(kept == 1);  // its operator hears of it
        CHECK(net.at(last).disk.contains({"app", "t/v"}));
    }
}

TEST_CASE("who leaves waits for a member that is being mended, though another one left long ago") {
    // It took itself for the last one of a mesh that leaves as a whole, and left at once.
    Net net(6);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    const auto leave = [&](std::uint64_t n) {
        for (int i = 0; i < 5; ++i) {
            net.hand_over(n);
            net.run_for(1s);
        }
    };
    leave(1);
    net.kill(1);
    net.declare(1, MemberState::left);
    net.kill(2);
    net.declare(2, MemberState::dead);
    net.run_for(10min);
    REQUIRE(net.put(0, "app", {set("t/v", "x")}).has_value());
    leave(0);
    CHECK(net.at(0).core->to_hand_over() == 1);
    CHECK(net.at(0).core->kept_alone() == 0);
    net.start(2);
    leave(0);
    CHECK(net.at(0).core->to_hand_over() == 0);
    CHECK(net.at(2).disk.contains({"app", "t/v"}));
}

TEST_CASE("rows that were kept alone are handed over to whoever joins before the end") {
    Net net(7);
    net.start(0);
    net.run_for(1s);
    REQUIRE(net.put(0, "app", {set("t/v", "x")}).has_value());
    net.hand_over(0);
    CHECK(net.at(0).core->kept_alone() == 1);
    net.start(1);
    for (int i = 0; i < 5; ++i) {
        net.run_for(1s);
        net.hand_over(0);
    }
    CHECK(net.at(0).core->to_hand_over() == 0);
    CHECK(net.at(0).core->kept_alone() == 0);  // the operator was told that rows had stayed behind
    CHECK(net.at(1).disk.contains({"app", "t/v"}));
}

TEST_CASE("a row that reaches the disk when its shard has other owners already is given away, too") {
    // It stayed for ever where the shard had been empty when it was handed over, and was dropped with the others ten
    // minutes later, ungiven, where it had not been.
    Net net(23'753);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    bool empty = false;
    SUBCASE("the shard was empty until then") { empty = true; }
    SUBCASE("the shard had rows") {}
    std::vector<Token> writes;
    for (int i = 0; i < 60 && !empty; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/before", "x")}).has_value());
    }
    for (int i = 0; i < 60; ++i) writes.push_back(net.begin_put(0, "app" + std::to_string(i), {set("t/v", "x")}));
    net.run_for(6ms);  // on their way to the disks of the owners
    for (std::uint64_t n = 3; n < 9; ++n) net.start(n);
    net.run_for(60s);
    std::size_t late = 0;  // on disks of nodes that had it when the shard was no longer theirs
    for (std::uint64_t n = 0; n < 3; ++n) {
        for (const auto& [key, row] : net.at(n).disk) {
            const auto& owners = net.at(8).core->owners(key.first);
            late += key.second == "t/v" && std::ranges::find(owners, node_id(n)) == owners.end() ? 1 : 0;
        }
    }
    CHECK(late > 0);
    net.run_for(740s);
    for (const auto token : writes) CHECK(net.at(0).puts.at(token).has_value());
    std::size_t copies = 0;
    for (std::uint64_t n = 0; n < 9; ++n) copies += net.at(n).disk.size();
    CHECK(copies == (empty ? 180 : 360));
    for (int i = 0; i < 60; ++i) CHECK(net.value(8, "app" + std::to_string(i), "t/v") == "x");
}

TEST_CASE("two halves of a split mesh become one again") {
    Net net(5);
    for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 30; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/base", "x")}).has_value());
    }
    for (std::uint64_t a = 0; a < 3; ++a) {
        for (std::uint64_t b = 3; b < 6; ++b) {
            net.cut.insert({node_id(a), node_id(b)});
            net.cut.insert({node_id(b), node_id(a)});
        }
    }
    const auto half_says = [&](std::uint64_t from, std::uint64_t of, MemberState state) {
        for (std::uint64_t n = from; n < from + 3; ++n) {
            for (std::uint64_t m = of; m < of + 3; ++m) {
                auto member = net.at(m).member;
                member.state = state;
                net.inform(node_id(n), member);
            }
        }
    };
    half_says(0, 3, MemberState::dead);
    half_says(3, 0, MemberState::dead);
    net.run_for(130s);  // both halves go on alone
    for (int i = 0; i < 30; ++i) {
        const auto repository = "app" + std::to_string(i);
        CHECK(net.put(1, repository, {set("t/left", "l"), set("t/both", "l")}).has_value());
        CHECK(net.put(4, repository, {set("t/right", "r"), set("t/both", "r")}).has_value());
    }
    net.cut.clear();
    half_says(0, 3, MemberState::alive);
    half_says(3, 0, MemberState::alive);
    net.run_for(3s);
    for (int i = 0; i < 30; ++i) {
        const auto repository = "app" + std::to_string(i);
        for (std::uint64_t n = 0; n < 6; ++n) {
            CAPTURE(i);
            CAPTURE(n);
            CHECK(net.value(n, repository, "t/base") == "x");
            CHECK(net.value(n, repository, "t/left") == "l");
            CHECK(net.value(n, repository, "t/right") == "r");
            CHECK(net.value(n, repository, "t/both") == "r");  // the later one, everywhere
        }
    }
}

TEST_CASE("owners compare now and then, and a healthy mesh copies nothing") {
    Net net(6);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 50; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/v", "x")}).has_value());
    }
    net.run_for(1s);
    const auto pages = net.pages;
    net.run_for(300s);
    CHECK(net.pages == pages);
    // Node 2 misses writes that nobody ever reads.
    net.cut.insert({node_id(0), node_id(2)});
    for (int i = 0; i < 50; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/w", "y")}).has_value());
    }
    net.cut.clear();
    net.run_for(65s);
    CHECK(net.at(2).disk.size() == 100);
}

TEST_CASE("a whole mesh that restarts at once answers within seconds") {
    Net net(7);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(2s);
    for (int i = 0; i < 50; ++i) {
        REQUIRE(net.put(0, "app" + std::to_string(i), {set("t/v", "x")}).has_value());
    }
    for (std::uint64_t n = 0; n < 5; ++n) net.kill(n);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(2s);
    for (std::uint64_t n = 0; n < 5; ++n) CHECK(net.at(n).core->stats().shards_copying == 0);
    for (int i = 0; i < 50; ++i) {
        CHECK(net.value(static_cast<std::uint64_t>(i % 5), "app" + std::to_string(i), "t/v") == "x");
    }
}

TEST_CASE("thousands of rows are copied page by page") {
    Net net(8);
    net.start(0);
    for (int r = 0; r < 20; ++r) {
        std::vector<Change> changes;
        for (int i = 0; i < 200; ++i) {
            changes.push_back(set("t/" + std::to_string(1000 + i), std::string(500, 'v')));
        }
        REQUIRE(net.put(0, "app" + std::to_string(r), std::move(changes)).has_value());
    }
    net.start(1);
    net.run_for(3s);
    CHECK(net.at(1).disk.size() == 4000);
    CHECK(net.pages > 30);
    const auto done = net.get(1, "app7", Query::prefix("t/", "", 1000));
    REQUIRE(done.rows.has_value());
    CHECK(done.rows->size() == 200);
}

namespace {

/// Node 0 with an empty disk, whose members and messages are played by hand.
struct ByHand {
    explicit ByHand(BootEpoch epoch) : core(node_id(0), epoch, {}, Rng(1)) { core.load(wall, {}); }

    void tell(std::uint64_t n, MemberState state = MemberState::alive) {
        Member member;
        member.id = node_id(n);
        member.boot_epoch = 1;
        member.state = state;
        core.on_member(now, member, out);
    }
    void hear(std::uint64_t n, const wire::RepoMessage& message) {
        core.on_message(now, wall, node_id(n), message, out);
    }

    const std::uint64_t wall = 1'700'000'000'000;
    const Instant now{1'000'000'000};
    Repo core;
    Outbox out;
};

}  // namespace

TEST_CASE("a node that has met less than half of its mesh does not speak for it") {
    // A newcomer that knows of nobody else would take its empty word for that of the owners, and say that a
    // tag which was acknowledged is not there.
    ByHand node(2);
    const auto answers_newcomer = [&] {
        node.out.clear();
        wire::RepoSummary question;
        question.request = 1;
        question.items.push_back({5, 0, 0});
        node.hear(4, question);
        return std::ranges::any_of(node.out, [](const Action& action) {
            const auto* send = std::get_if<Send>(&action);
            const auto* summary = send != nullptr ? std::get_if<wire::RepoSummary>(&send->message) : nullptr;
            return summary != nullptr && send->to == node_id(4);  // an answer, or a question that says as much
        });
    };
    node.tell(0, MemberState::alive);
    for (const std::uint64_t n : {1U, 2U, 3U}) node.tell(n, MemberState::dead);
    node.tell(4, MemberState::alive);
    CHECK_FALSE(answers_newcomer());
    node.tell(1, MemberState::alive);
    CHECK(answers_newcomer());
}

TEST_CASE("a new node that was given a row before it knew of anybody does not answer as a mesh of its own") {
    // Seed 94579: it then heard of one member that did not answer, and said that an acknowledged tag was not there.
    ByHand node(1);
    node.tell(0);
    wire::RepoPut put;
    put.rows.push_back({"app", "t/v1", {}, node.wall << 16U, node_id(4), false});
    node.hear(4, put);
    // Nor after a loss of power, which would leave it with that row and no peer.
    CHECK(std::ranges::none_of(node.out, [](const Action& action) { return std::holds_alternative<Persist>(action); }));
    node.tell(1);
    node.core.on_unreachable(node.now, node_id(1), node.out);
    CHECK(node.core.stats().shards_copying == node.core.stats().shards_owned);
}

TEST_CASE("a peer that answers nonsense is not believed and does not stop a read") {
    Net net(9);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(2s);
    REQUIRE(net.put(0, "app", {set("t/v", "x")}).has_value());
    net.run_for(1s);
    Row foreign{"other", "t/v", bytes("evil"), UINT64_MAX, node_id(1), false};
    for (RequestId request = 1; request < 200; ++request) {
        net.inject(1, 0, wire::RepoGetReply{request, wire::RepoGetReply::Answer::rows, {foreign}, true});
        net.inject(1, 0, wire::RepoPutAck{request, wire::RepoPutAck::Answer::stored, UINT64_MAX, ""});
        net.inject(1, 0, wire::RepoPage{request, {foreign}, true});
        net.inject(1, 0, wire::RepoSummary{request, true, {{5, 1, 1}}});
    }
    net.inject(1, 0, wire::RepoPut{0, {foreign}});  // a stamp from the end of time
    CHECK(net.at(0).core->stats().rows == 1);
    CHECK(net.value(0, "app", "t/v") == "x");
    CHECK(net.value(0, "other", "t/v").empty());
}

TEST_CASE("a seeded storm: what was acknowledged is read back on every node") {
    // One writer a key, so that the last acknowledged value is the truth. At most one node is down at
    // a time, links break at random; then the faults stop.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(8); ++seed) {
        CAPTURE(seed);
        Net net(seed * 104729);
        for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
        net.run_for(2s);
        net.loss = 0.03;
        std::map<std::string, std::string> truth;
        std::set<std::string> unsure;  // a write that failed may be there or not
        constexpr std::uint64_t kNone = 99;
        std::uint64_t down = kNone;
        for (int i = 0; i < 120; ++i) {
            const auto dice = net.rng.below(100);
            if (dice < 6 && down == kNone) {
                down = net.rng.below(5);
                net.kill(down);
                if (net.rng.chance(0.5)) net.declare(down, MemberState::dead);
            } else if (dice < 14 && down != kNone) {
                net.start(down);
                net.run_for(3s);
                down = kNone;
            }
            std::uint64_t n = net.rng.below(5);
            if (down == n) n = (n + 1) % 5;
            const auto key = "t/" + std::to_string(net.rng.below(12));
            if (net.rng.chance(0.6)) {
                const auto value = std::to_string(i);
                if (net.put(n, "app", {set(key, value)})) {
                    truth[key] = value;
                    unsure.erase(key);
                } else {
                    unsure.insert(key);
                }
            } else if (!unsure.contains(key)) {
                const auto value = net.value(n, "app", key);
                if (!value.starts_with("!")) REQUIRE(value == truth[key]);
            }
        }
        net.loss = 0;
        if (down != kNone) net.start(down);
        net.run_for(10s);
        for (const auto& [key, value] : truth) {
            if (unsure.contains(key)) continue;
            for (std::uint64_t n = 0; n < 5; ++n) REQUIRE(net.value(n, "app", key) == value);
        }
    }
}
