// Getting in and staying one mesh, each way by itself: where two ways lead to one end, a story of the whole mesh does
// not notice that one of them is closed.
#include <doctest/doctest.h>

#include "gossip/joiner.h"
#include "tests/gossip/bench.h"

using namespace fastreg;
using namespace fastreg::gossip;
using namespace fastreg::gossip::test;

namespace {

/// Lets time pass in small steps while all members answer their pings; the times at which a Body was sent.
template <class Body>
std::vector<Instant> times_sent_in(Bench& bench, Duration span) {
    std::vector<Instant> times;
    for (const Instant end = bench.now + span; bench.now < end;) {
        bench.clear();
        bench.pass(50ms);
        for (std::size_t i = 0; i < bench.sent<Body>().size(); ++i) times.push_back(bench.now);
        for (const auto& [to, ping] : bench.sent<wire::Ping>()) {
            bench.core.on_message(bench.now, to, {wire::Ack{ping.sequence}, {}}, bench.out);
        }
    }
    return times;
}

std::set<Endpoint> set_of(const std::vector<Endpoint>& places) { return {places.begin(), places.end()}; }

bool joins_at(const Bench& bench, const Endpoint& address) {
    const auto sends = bench.all<Send>();
    return std::any_of(sends.begin(), sends.end(), [&](const Send& send) {
        return send.address == address && std::holds_alternative<wire::Join>(send.message.body);
    });
}

}  // namespace

TEST_CASE("halves of a split mesh that have no seed heal by dialling their dead") {
    // The seeds of the configuration were taken away long ago; everybody knows everybody.
    Mesh mesh(31);
    mesh.grow(20, 10s);
    for (std::size_t n = 0; n < 20; ++n) mesh.tell(n, [](Gossip& core, Outbox&) { core.set_seeds({}); });
    mesh.split([](std::size_t n) { return n < 8 ? 1 : 2; });
    mesh.run(120s);
    REQUIRE(mesh.view(0, 15) == MemberState::dead);
    mesh.heal();
    const auto took = mesh.run_until(180s, [&] { return mesh.all_alive(); });
    REQUIRE(took);
    CHECK(*took < 60s);
}

TEST_CASE("peers of the run before are dialled like seeds while alone, and each once more after the join") {
    // Nobody else may know of this node: it has to find them, and not only one half of a split mesh.
    Joiner joiner{Options{}};
    Rng rng(1);
    joiner.set_hints({{"a", 1}, {"b", 1}, {"c", 1}, {"d", 1}, {"e", 1}});
    joiner.begin(Instant{0}, rng);
    std::set<Endpoint> places;
    for (int i = 0; i < 12; ++i) {
        places.merge(set_of(joiner.turn(joiner.next_deadline(), true, rng)));
    }
    CHECK(places.size() == 5);
    std::vector<Endpoint> after;
    for (int i = 0; i < 4; ++i) {
        const auto some = joiner.turn(joiner.next_deadline(), false, rng);
        CHECK(some.size() <= 3);
        after.insert(after.end(), some.begin(), some.end());
    }
    CHECK(after.size() == 5);
    CHECK(set_of(after) == places);

    Outbox out;
    Gossip core(self_of(0), {}, Rng(1));
    core.start(Instant{0}, {}, {record(7).subject}, out);
    core.on_deadline(Instant{0} + 1s, out);
    CHECK(std::any_of(out.begin(), out.end(), [](const Action& action) {
        const auto* send = std::get_if<Send>(&action);
        return send != nullptr && send->address == address_of(7);
    }));
}

TEST_CASE("a seed is dialled in each turn, however many peers of the run before are not where they were") {
    // All pods were made anew. With 3 of 65 places a turn, two nodes in three were alone when their 120 s were over.
    Joiner joiner{Options{}};
    Rng rng(1);
    const Endpoint seed{"seed", 1};
    std::vector<Endpoint> peers;
    for (std::uint16_t n = 1; n <= 64; ++n) peers.push_back({"peer", n});
    joiner.set_seeds({seed});
    joiner.set_hints(peers);
    joiner.begin(Instant{0}, rng);
    for (int turn = 0; turn < 8; ++turn) {
        const auto places = set_of(joiner.turn(joiner.next_deadline(), true, rng));
        CHECK(places.contains(seed));
        CHECK(places.size() == 4);
    }
}

TEST_CASE("in a small mesh a name is asked three more times soon, and an address is not") {
    for (const std::string host : {"seeds.example", "10.0.0.1", "fe80::1"}) {
        CAPTURE(host);
        Joiner joiner{Options{}};
        Rng rng(1);
        joiner.set_seeds({{host, 1}, {"10.0.0.2", 1}, {"10.0.0.3", 1}});
        joiner.begin(Instant{0}, rng);
        std::size_t dials = 0;
        for (Instant now = joiner.next_deadline(); now < Instant{0} + 30s; now = joiner.next_deadline()) {
            const std::vector<Endpoint> places = joiner.turn(now, false, rng);
            REQUIRE(places.size() == 1);
            if (dials++ > 0) CHECK(places[0].host == host);
            joiner.on_few_met(now);
        }
        CHECK(dials == (host == "seeds.example" ? 4 : 1));
    }
}

TEST_CASE("every seed that a configuration may hold is dialled, and no more peers of the run before than are kept") {
    // A list of all nodes is a usual configuration; the ones at its end may be those that are left.
    Joiner joiner{Options{}};
    Rng rng(1);
    std::vector<Endpoint> seeds;
    for (std::uint16_t n = 1; n <= 256; ++n) seeds.push_back({"seed", n});  // the limit of config/keys.cc
    joiner.set_seeds(seeds);
    joiner.begin(Instant{0}, rng);
    std::set<Endpoint> places;
    for (int i = 0; i < 2'000; ++i) places.merge(set_of(joiner.turn(joiner.next_deadline(), true, rng)));
    CHECK(places.size() == 256);
    joiner.set_seeds({});
    joiner.set_hints(seeds);
    places.clear();
    for (int i = 0; i < 500; ++i) places.merge(set_of(joiner.turn(joiner.next_deadline(), true, rng)));
    CHECK(places.size() == 64);
}

TEST_CASE("nodes that start in one moment dial their seed in different ones") {
    // A rack that gets its power back would otherwise fall on one node at once.
    Instant first = Instant::never();
    Instant last{0};
    for (std::uint64_t seed = 0; seed < 50; ++seed) {
        Joiner joiner{Options{}};
        Rng rng(seed);
        joiner.begin(Instant{0}, rng);
        first = std::min(first, joiner.next_deadline());
        last = std::max(last, joiner.next_deadline());
    }
    CHECK(last - first > 300ms);
    CHECK(last <= Instant{0} + 500ms);
}

TEST_CASE("a seed that many ask at once names a few whom to ask instead") {
    // 10,000 nodes that start together must not all copy the table of the one that is in every configuration.
    Bench bench;
    for (std::size_t n = 1; n <= 100; ++n) bench.meet(n);
    bench.clear();
    for (std::size_t n = 200; n < 330; ++n) bench.from(n, wire::Join{record(n), 64});
    const auto replies = bench.sent<wire::JoinReply>();
    REQUIRE(replies.size() == 130);
    CHECK(replies.front().second.members.size() == 64);
    CHECK(replies[127].second.members.size() == 64);
    CHECK(replies[128].second.members.size() == 8);
    CHECK(replies[129].second.members.size() == 8);
    bench.now = bench.now + 1s;
    bench.clear();
    bench.from(330, wire::Join{record(330), 64});
    CHECK(bench.sent<wire::JoinReply>().front().second.members.size() == 64);
}

TEST_CASE("who asks for tables again and again is answered so many times a second") {
    // An answer is up to half a megabyte, for a question of two kilobytes.
    Bench bench;
    bench.meet(1);
    bench.clear();
    for (int i = 0; i < 100; ++i) bench.from(1, wire::SyncDigest{});
    CHECK(bench.sent<wire::SyncBuckets>().size() == 32);
    bench.now = bench.now + 1s;
    bench.from(1, wire::SyncDigest{});
    CHECK(bench.sent<wire::SyncBuckets>().size() == 33);
}

TEST_CASE("tables are compared every second or two in the first half minute, then every half minute") {
    // A joiner knows all soon, and a mesh at rest says little.
    Bench bench;
    for (std::size_t n = 1; n <= 5; ++n) bench.meet(n);
    const auto early = times_sent_in<wire::SyncDigest>(bench, 30s);
    CHECK(early.size() >= 15);
    CHECK(early.size() <= 30);
    std::set<Duration> gaps;
    for (std::size_t i = 1; i < early.size(); ++i) gaps.insert(early[i] - early[i - 1]);
    CHECK(gaps.size() > 4);  // members do not march in step
    const auto late = times_sent_in<wire::SyncDigest>(bench, 300s);
    CHECK(late.size() >= 7);
    CHECK(late.size() <= 14);
}

TEST_CASE("a member whose table differs is compared with at once, and told what it has not heard") {
    // The moment in which the halves of a split mesh meet again.
    Bench bench;
    bench.meet(1);
    bench.told(1, record(2));
    (void)times_sent_in<wire::Ping>(bench, 40s);  // not a joiner any more
    bench.clear();
    bench.from(1, wire::JoinReply{record(1), {}, 4711});
    const auto digests = bench.sent<wire::SyncDigest>();
    REQUIRE(digests.size() == 1);
    CHECK(digests[0].first == id_of(1));
    std::uint64_t own = 0;
    for (const std::uint64_t hash : digests[0].second.hashes) own ^= hash;
    bench.clear();
    bench.from(1, wire::JoinReply{record(1), {}, own});
    CHECK(bench.sent<wire::SyncDigest>().empty());

    bench.told(1, record(2, 1, 3));
    bench.clear();
    bench.from(1, wire::SyncBuckets{{std::to_integer<std::uint8_t>(id_of(2).bytes[0])}, {record(2)}, true});
    const auto answers = bench.sent<wire::SyncBuckets>();
    REQUIRE(answers.size() == 1);
    REQUIRE(answers[0].second.claims.size() == 1);
    CHECK(answers[0].second.claims[0].subject.incarnation == 3);
    CHECK_FALSE(answers[0].second.answer);
}

TEST_CASE("a node that has lost everybody dials its seeds at once, not at the next turn of a quiet mesh") {
    // The seeds are then the only way back.
    Bench bench;
    bench.core.set_seeds({address_of(50)});
    bench.meet(1);
    bench.pass(1s);  // one seed was dialled; the next is due in 30 s at the earliest
    bench.clear();
    bench.told(1, claim(1, 1, MemberState::left));
    REQUIRE(bench.state(1) == MemberState::left);
    bench.pass(1s);
    CHECK(joins_at(bench, address_of(50)));
}

TEST_CASE("a member that runs in a new epoch is asked for its record at once") {
    // One that was killed 170 ms after its start had taken a push in an epoch that nobody had heard of. Its directory
    // was set back to the epoch before, which the others took for the one they knew.
    Bench bench;
    bench.meet(1);
    bench.clear();
    const BootEpoch known = bench.core.find(id_of(1))->boot_epoch;
    bench.core.on_link_up(bench.now, id_of(1), known, bench.out);
    CHECK(bench.sent<wire::Join>().empty());
    bench.core.on_link_up(bench.now, id_of(1), known + 1, bench.out);
    REQUIRE(bench.sent<wire::Join>().size() == 1);
    CHECK(bench.sent<wire::Join>()[0].first == id_of(1));
}
