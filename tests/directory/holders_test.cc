// What holders say stays true: announcements, withdrawals, epochs, limits, changes of owners.
#include "directory/ledger.h"
#include "net.h"
#include "tests/support/seeds.h"

using namespace fastreg;
using namespace fastreg::directory;
using namespace fastreg::directory::test;

TEST_CASE("a withdrawn blob is named no more") {
    Net net(1);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(1s);
    net.have(1, blob(1), HolderKind::cache);
    net.run_for(200ms);
    CHECK(names(net.look_up(2, blob(1)), 1));
    net.gone(1, blob(1));
    net.run_for(200ms);
    for (std::uint64_t n : {0U, 2U, 3U, 4U}) CHECK(net.look_up(n, blob(1)).holders.empty());
}

TEST_CASE("a dead node's blobs vanish at once, and come back with it") {
    // Hints at dead nodes cost every puller a timeout each.
    Net net(2);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(1s);
    net.have(1, blob(1), HolderKind::cache);
    net.run_for(200ms);
    net.declare(1, MemberState::dead);
    for (std::uint64_t n : {2U, 3U, 4U}) CHECK_FALSE(names(net.look_up(n, blob(1)), 1));

    // It was alive all the time and refutes: nobody needs to restart anything. Once it had been away for so long that
    // nobody counted it as a member any more, its blobs stayed unnamed for minutes.
    SUBCASE("at once") {}
    SUBCASE("after minutes") { net.run_for(200s); }
    net.declare(1, MemberState::alive);
    net.run_for(3s);
    for (std::uint64_t n : {0U, 2U, 3U, 4U}) CHECK(names(net.look_up(n, blob(1)), 1));
}

TEST_CASE("what an older life of a node said is void") {
    // A node that lost its disk and came back must not be asked for what it had.
    Net net(3);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(1s);
    net.have(1, blob(1), HolderKind::cache);
    net.have(1, blob(2), HolderKind::cache);
    net.run_for(200ms);
    net.kill(1);
    net.start(1);
    CHECK_FALSE(names(net.look_up(2, blob(1)), 1));
    net.have(1, blob(2), HolderKind::cache);
    net.run_for(3s);
    for (std::uint64_t n : {0U, 2U, 3U, 4U}) {
        CHECK_FALSE(names(net.look_up(n, blob(1)), 1));
        CHECK(names(net.look_up(n, blob(2)), 1));
    }
}

TEST_CASE("a wrong hint is withdrawn for everybody, by the word of the holder") {
    // Else every node of the mesh would ask in vain, one after the other.
    Net net(4);
    for (std::uint64_t n = 0; n < 6; ++n) net.start(n);
    net.run_for(1s);
    const auto missing = blob(1);
    net.have(2, missing, HolderKind::cache);
    net.run_for(1s);
    // Owners believe of node 1 what it never said: an announcement of the blob's loss went astray.
    for (const auto& owner : net.at(3).core->owners(missing)) {
        if (owner == node_id(1)) continue;
        const wire::Announce::Entry entry{missing, 1000, HolderKind::none, HolderKind::cache};
        net.hear(owner, 1, wire::Announce{77, net.at(1).member.boot_epoch, 1, {}, {entry}});
    }
    net.run_for(10ms);
    REQUIRE(names(net.look_up(4, missing), 1));
    net.wrong_hint(3, missing, 1);
    net.run_for(50ms);
    for (std::uint64_t n : {0U, 3U, 4U, 5U}) {
        CAPTURE(n);
        const auto found = net.look_up(n, missing);
        CHECK_FALSE(names(found, 1));
        CHECK(names(found, 2));
    }
}

TEST_CASE("one member that lies about a holder hides it from nobody, and three for a moment only") {
    // Else a single bad node could make every blob of the mesh look lost, and send all to the upstream.
    Net net(40);
    for (std::uint64_t n = 0; n < 8; ++n) net.start(n);
    net.run_for(1s);
    for (std::uint64_t i = 0; i < 30; ++i) net.have(1, blob(i), HolderKind::home);
    net.run_for(1s);
    for (int again = 0; again < 5; ++again) {
        for (std::uint64_t i = 0; i < 30; ++i) net.wrong_hint(3, blob(i), 1);
        for (std::uint64_t i = 0; i < 30; ++i) {
            CAPTURE(i);
            const auto& owners = net.at(5).core->owners(blob(i));
            if (std::ranges::count(owners, node_id(3)) != 0) continue;  // the liar is asked itself
            CHECK(names(net.look_up(5, blob(i)), 1));
        }
    }
    for (std::uint64_t liar : {2U, 3U, 4U}) net.wrong_hint(liar, blob(0), 1);
    net.run_for(50ms);
    CHECK(names(net.look_up(5, blob(0)), 1));
    CHECK(names(net.look_up(7, blob(0)), 1));
}

TEST_CASE("a holder that insists on a blob it does not give is dropped by the word of three") {
    // It may be broken in a way that it does not know of.
    Net net(41);
    for (std::uint64_t n = 0; n < 8; ++n) net.start(n);
    net.run_for(1s);
    net.have(1, blob(1), HolderKind::cache);
    net.have(2, blob(1), HolderKind::cache);
    net.run_for(1s);
    net.cut.clear();
    for (const auto& [id, node] : net.nodes) {
        if (id != node_id(1)) net.cut.insert({node_id(1), id});  // nobody hears it
    }
    for (std::uint64_t n : {3U, 4U}) net.wrong_hint(n, blob(1), 1);
    net.run_for(20ms);
    CHECK(names(net.look_up(7, blob(1)), 1));
    net.wrong_hint(5, blob(1), 1);
    net.run_for(20ms);
    for (const auto& owner : net.at(7).core->owners(blob(1))) {
        if (owner == node_id(1) || owner == node_id(7)) continue;
        CHECK_FALSE(names(net.look_up(7, blob(1)), 1));
        break;
    }
}

TEST_CASE("announcements survive broken links") {
    // Every third frame is lost; the sender sees a broken link, or nothing when the answer is lost.
    Net net(5);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.loss = 0.3;
    for (std::uint64_t i = 0; i < 200; ++i) {
        net.have(i % 5, blob(i), HolderKind::partial);
        net.run_for(20ms);
        if (i % 3 == 0) net.gone(i % 5, blob(i));
        if (i % 3 == 1) net.have(i % 5, blob(i), HolderKind::cache);
    }
    net.run_for(60s);
    net.loss = 0;
    net.run_for(10s);
    for (std::uint64_t i = 0; i < 200; ++i) {
        CAPTURE(i);
        const auto found = net.look_up((i + 1) % 5, blob(i));
        CHECK(names(found, i % 5) == (i % 3 != 0));
        if (i % 3 == 1) CHECK(found.holders.front().kind == HolderKind::cache);
    }
}

TEST_CASE("fifty thousand blobs are told once" * doctest::test_suite("long")) {
    // A flapping member or a comparison must not send a whole node's content again.
    Net net(6);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(3s);
    constexpr std::uint64_t kBlobs = 50'000;
    for (std::uint64_t i = 0; i < kBlobs; ++i) net.have(0, blob(i), HolderKind::cache);
    net.run_for(20s);
    CHECK(net.at(0).core->stats().entries_sent == 2 * kBlobs);
    CHECK(net.at(1).core->stats().entries == kBlobs);
    const auto sent = net.at(0).core->stats().entries_sent;

    // Comparisons with unchanged owners find nothing to say.
    net.run_for(1300s);
    CHECK(net.at(0).core->stats().entries_sent == sent);

    // An owner restarts: it copies from the other one before the holder compares.
    net.kill(2);
    net.start(2);
    net.run_for(20s);
    CHECK(net.at(2).core->stats().entries == kBlobs);
    CHECK(net.at(2).core->stats().shards_copying == 0);
    CHECK(net.at(0).core->stats().entries_sent == sent);

    // Three hours with an owner that is taken for dead now and then, and is back at once.
    for (int hour = 0; hour < 3; ++hour) {
        net.declare(1, MemberState::dead);
        net.run_for(5s);
        net.declare(1, MemberState::alive);
        net.run_for(3600s);
        CHECK(net.at(0).core->stats().entries_sent == sent);
        CHECK(net.at(1).core->stats().entries == kBlobs);
    }

    // What is new is told alone, once to each owner.
    net.have(0, blob(kBlobs), HolderKind::cache);
    net.run_for(1300s);
    CHECK(net.at(0).core->stats().entries_sent == sent + 2);
}

TEST_CASE("a new owner says not yet until it has copied the shard, and askers hear the truth") {
    Net net(7);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t i = 0; i < 200; ++i) net.have(i % 4, blob(i), HolderKind::cache);
    net.run_for(1s);
    for (std::uint64_t n = 4; n < 12; ++n) {
        net.start(n);  // takes shards from the old ones; asked in the same moment
        for (std::uint64_t i = 0; i < 200; i += 7) {
            CHECK(names(net.look_up(n, blob(i)), i % 4));
        }
    }
    net.run_for(5s);
    // The old owners are gone for good, the blobs of the living stay known.
    for (std::uint64_t n = 1; n < 4; ++n) {
        net.kill(n);
        net.declare(n, MemberState::dead);
        net.run_for(125s);
    }
    for (std::uint64_t i = 0; i < 200; ++i) {
        CHECK(names(net.look_up(11, blob(i)), i % 4) == (i % 4 == 0));
        CHECK(net.at(11).found.front().authoritative);
    }
}

TEST_CASE("an owner that cannot copy its shard yet does not say that nobody holds a blob") {
    // Homes and `why` take an authoritative "nobody" at its word.
    Net net(7);
    for (std::uint64_t n = 0; n < 2; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t n = 0; n < 2; ++n) net.cut.insert({node_id(n), node_id(2)});
    net.start(2);
    CHECK_FALSE(net.look_up(2, blob(1)).authoritative);
    net.cut.clear();
    net.run_for(30s);
    for (std::uint64_t n = 0; n < 2; ++n) net.cut.insert({node_id(n), node_id(2)});
    CHECK(net.look_up(2, blob(1)).authoritative);
}

TEST_CASE("a restarted mesh of three does not wait for itself") {
    // All owners are new and would say "not yet" to each other for ever.
    Net net(8);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(1s);
    for (std::uint64_t n = 0; n < 3; ++n) net.kill(n);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.have(0, blob(1), HolderKind::cache);
    net.run_for(3s);
    for (std::uint64_t n = 0; n < 3; ++n) CHECK(net.at(n).core->stats().shards_copying == 0);
    CHECK(names(net.look_up(2, blob(1)), 0));
    CHECK(net.at(2).found.front().authoritative);
}

TEST_CASE("what an owner lost of a holder comes back by the next comparison, and nothing else is told again") {
    // A bit that flipped in its memory, a mistake of an older version: nobody would ever notice.
    Net net(42);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t i = 0; i < 2'000; ++i) net.have(0, blob(i), HolderKind::cache);
    net.run_for(5s);
    const auto sent = net.at(0).core->stats().entries_sent;
    const auto known = [&] {
        const auto named = net.at(1).core->named(net.now, blob(7));
        return std::ranges::count(named, node_id(0), &Holder::node) == 1;
    };
    REQUIRE(known());
    // Owner 1 takes a word for the holder's that the holder never gave.
    const wire::Announce::Entry gone{blob(7), 0, HolderKind::cache, HolderKind::none};
    for (std::uint64_t seq = 1; known(); ++seq) {
        REQUIRE(seq < 1'000);
        net.hear(node_id(1), 0, wire::Announce{77, net.at(0).member.boot_epoch, seq, {}, {gone}});
    }
    net.run_for(1000s);
    CHECK(known());
    std::size_t in_shard = 0;
    for (std::uint64_t i = 0; i < 2'000; ++i) in_shard += shard_of(blob(i)) == shard_of(blob(7)) ? 1 : 0;
    CHECK(net.at(0).core->stats().entries_sent == sent + in_shard);
}

TEST_CASE("an owner has as many blobs of a holder as it should, but not the right ones: the hash tells") {
    Net net(42);
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(3s);
    net.have(0, blob(0), HolderKind::cache);
    net.run_for(5s);
    std::uint64_t other = 1;
    while (shard_of(blob(other)) != shard_of(blob(0))) ++other;
    const auto known = [&](std::uint64_t n) { return !net.at(1).core->named(net.now, blob(n)).empty(); };
    const wire::Announce::Entry gone{blob(0), 0, HolderKind::cache, HolderKind::none};
    const wire::Announce::Entry instead{blob(other), 1000, HolderKind::none, HolderKind::cache};
    for (std::uint64_t seq = 1; known(0); ++seq) {
        REQUIRE(seq < 1'000);
        net.hear(node_id(1), 0, wire::Announce{77, net.at(0).member.boot_epoch, seq, {}, {gone, instead}});
    }
    REQUIRE(known(other));
    net.run_for(1000s);
    CHECK(known(0));
    CHECK_FALSE(known(other));
}

TEST_CASE("an owner that has enough holders of a blob says so, and is not told again") {
    Options options;
    options.holders_max = 2;
    Net net(43, options);
    for (std::uint64_t n = 0; n < 8; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t n = 0; n < 8; ++n) net.have(n, blob(1), HolderKind::cache);
    net.run_for(1s);
    std::uint64_t sent = 0, declined = 0;
    for (std::uint64_t n = 0; n < 8; ++n) {
        sent += net.at(n).core->stats().entries_sent;
        declined += net.at(n).core->stats().entries_declined;
    }
    CHECK(declined >= 3);  // three owners, each with room for two of eight
    CHECK(net.look_up(0, blob(1)).holders.size() <= 2);
    net.run_for(2000s);
    std::uint64_t later = 0;
    for (std::uint64_t n = 0; n < 8; ++n) later += net.at(n).core->stats().entries_sent;
    CHECK(later == sent);
}

TEST_CASE("an owner keeps 512 caches of a digest, all homes, and a fair sample") {
    // A base image on 10,000 nodes must not fill every owner.
    Options options;
    Ledger ledger(options, Rng(1));
    const auto announce = [&](std::uint64_t n, HolderKind kind) {
        ledger.open(node_id(n), 1);
        return ledger.apply({}, node_id(n), {blob(1), 10, HolderKind::none, kind});
    };
    std::size_t declined = 0;
    for (std::uint64_t n = 0; n < 2048; ++n) declined += announce(n, HolderKind::cache) ? 0 : 1;
    for (std::uint64_t n = 5000; n < 5003; ++n) CHECK(announce(n, HolderKind::home));
    const auto answer = ledger.find({}, blob(1));
    CHECK(answer.holders.size() == 515);
    CHECK(ledger.size() == 515);
    CHECK(declined > 500);
    std::size_t late = 0;
    for (std::uint64_t n = 1024; n < 2048; ++n) {
        for (const auto& h : answer.holders) late += h.node == node_id(n) ? 1 : 0;
    }
    CHECK(late > 200);  // half of 512, give or take
    CHECK(late < 312);

    // A declined holder's shard still compares as equal, else it would be told again for ever.
    CHECK(ledger.sum(node_id(0), shard_of(blob(1))).count == 1);
    CHECK(ledger.sum(node_id(2047), shard_of(blob(1))).count == 1);
}

TEST_CASE("thousands that download a blob do not push its few whole copies out of the sample") {
    // Of a mirrored one, which has no homes: the mesh then went to the registry for what it had.
    const Options options;
    Ledger ledger(options, Rng(1));
    for (std::uint64_t n = 0; n < 5000; ++n) {
        ledger.open(node_id(n), 1);
        const HolderKind kind = n % 500 == 0 ? HolderKind::cache : HolderKind::partial;
        (void)ledger.apply({}, node_id(n), {blob(1), 10, HolderKind::none, kind});
    }
    const auto holders = ledger.find({}, blob(1)).holders;
    CHECK(holders.size() == 512);
    CHECK(std::ranges::count(holders, HolderKind::cache, &Holder::kind) == 10);
}

TEST_CASE("an owner's memory has an end, and the dead are swept out of it") {
    Options options;
    options.entries_max = 1000;
    Ledger ledger(options, Rng(1));
    for (std::uint64_t n = 0; n < 20; ++n) {
        ledger.open(node_id(n), 1);
        for (std::uint64_t i = 0; i < 100; ++i) {
            ledger.apply({}, node_id(n), {blob(i + 1000 * n), 1, HolderKind::none, HolderKind::home});
        }
    }
    CHECK(ledger.size() == 1000);
    for (std::uint64_t n = 0; n < 5; ++n) ledger.retire(node_id(n));
    CHECK(ledger.find({}, blob(0)).holders.empty());
    while (ledger.dirty()) ledger.sweep({}, 10);
    CHECK(ledger.size() == 500);
    CHECK(ledger.find({}, blob(9000)).holders.size() == 1);
}

TEST_CASE("a full directory makes room for homes, and asks again for those that it had to refuse") {
    // Cached copies filled it, and no home was ever found again: its blobs were copied anew, and refused again.
    Options options;
    options.entries_max = 200;
    Net net(44, options);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t i = 0; i < 400; ++i) net.have(1, blob(i), HolderKind::cache);
    net.run_for(3s);
    const auto found = [&](std::uint64_t from, std::uint64_t to) {
        std::size_t count = 0;
        for (auto i = from; i < to; ++i) count += names(net.look_up(0, blob(i)), 2) ? 1 : 0;
        return count;
    };
    for (std::uint64_t i = 1000; i < 1120; ++i) net.have(2, blob(i), HolderKind::home);
    net.run_for(3s);
    CHECK(found(1000, 1120) == 120);
    for (std::uint64_t i = 1120; i < 1500; ++i) net.have(2, blob(i), HolderKind::home);
    net.run_for(3s);
    CHECK(found(1000, 1120) == 120);
    CHECK(found(1120, 1500) < 380);  // each owner has room for 200 of about 375
    for (std::uint64_t i = 1000; i < 1400; ++i) net.gone(2, blob(i));
    net.run_for(1800s);
    CHECK(found(1400, 1500) == 100);
}

TEST_CASE("a cached copy that made room for a home is known again when there is room") {
    Options options;
    options.entries_max = 200;
    Net net(45, options);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(3s);
    for (std::uint64_t i = 0; i < 150; ++i) net.have(1, blob(i), HolderKind::cache);
    net.run_for(3s);
    const auto found = [&] {
        std::size_t count = 0;
        for (std::uint64_t i = 0; i < 150; ++i) count += names(net.look_up(0, blob(i)), 1) ? 1 : 0;
        return count;
    };
    REQUIRE(found() == 150);
    for (std::uint64_t i = 1000; i < 1200; ++i) net.have(2, blob(i), HolderKind::home);
    net.run_for(3s);
    CHECK(found() < 150);
    for (std::uint64_t i = 1000; i < 1200; ++i) net.gone(2, blob(i));
    net.run_for(1800s);
    CHECK(found() == 150);
}

TEST_CASE("a message full of homes looks through a full directory once, not once for each of them") {
    // 256 of them were 256 looks at 4,096 digests each, on the thread that answers probes.
    Options options;
    options.entries_max = 9000;
    Ledger ledger(options, Rng(1));
    ledger.open(node_id(0), 1);
    ledger.open(node_id(1), 1);
    std::uint64_t last = 0;  // in the order of the search
    for (std::uint64_t i = 0; i < 9000; ++i) last = blob(last) < blob(i) ? i : last;
    for (std::uint64_t i = 0; i < 9000; ++i) {
        const auto kind = i == last ? HolderKind::cache : HolderKind::home;
        ledger.apply({}, node_id(0), {blob(i), 1, HolderKind::none, kind});
    }
    const auto kept = [&](Instant now, std::uint64_t from) {
        std::size_t count = 0;
        for (auto i = from; i < from + 256; ++i) {
            count += ledger.apply(now, node_id(1), {blob(i), 1, HolderKind::none, HolderKind::home}) ? 1 : 0;
        }
        return count;
    };
    CHECK(kept(Instant{} + 1s, 10'000) == 0);
    CHECK(kept(Instant{} + 2s, 11'000) == 0);
    CHECK(kept(Instant{} + 3s, 12'000) == 1);  // where the one before stopped
    CHECK(ledger.size() == 9000);
}

TEST_CASE("a seeded storm of changes ends with every node telling the truth") {
    // Joins, crashes, cuts and loss at once; then the faults stop and hints must converge.
    for (std::uint64_t seed = 1; seed <= fastreg::test::seeds(12); ++seed) {
        CAPTURE(seed);
        Net net(seed * 7919);
        std::map<std::uint64_t, std::set<std::uint64_t>> truth;
        for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
        net.loss = 0.05;
        std::uint64_t next_node = 4;
        for (int i = 0; i < 150; ++i) {
            std::vector<std::uint64_t> up;
            for (std::uint64_t n = 0; n < next_node; ++n) {
                if (net.at(n).up) up.push_back(n);
            }
            const auto n = up[static_cast<std::size_t>(net.rng.below(up.size()))];
            const auto b = net.rng.below(60);
            const auto dice = net.rng.below(100);
            if (dice < 55) {
                net.have(n, blob(b), net.rng.chance(0.5) ? HolderKind::cache : HolderKind::home);
                truth[n].insert(b);
            } else if (dice < 80) {
                net.gone(n, blob(b));
                truth[n].erase(b);
            } else if (dice < 86 && next_node < 9) {
                net.start(next_node++);
            } else if (dice < 91 && up.size() > 3) {
                net.kill(n);
                truth.erase(n);
                net.declare(n, MemberState::dead);
            } else if (dice < 95) {
                net.kill(n);
                truth.erase(n);
                net.start(n);
            } else {
                net.look_up(n, blob(b), Intent::download);
            }
            net.run_for(Duration(static_cast<std::int64_t>(net.rng.below(400'000'000))));
        }
        net.loss = 0;
        net.run_for(200s);  // askers that only asked are forgotten, dead owners are replaced
        for (std::uint64_t asker = 0; asker < next_node; ++asker) {
            if (!net.at(asker).up) continue;
            for (std::uint64_t b = 0; b < 60; ++b) {
                const auto found = net.look_up(asker, blob(b));
                REQUIRE(found.authoritative);
                for (std::uint64_t n = 0; n < next_node; ++n) {
                    CAPTURE(b);
                    CAPTURE(n);
                    if (n == asker) continue;
                    REQUIRE(names(found, n) == (truth[n].contains(b)));
                }
            }
        }
    }
}

TEST_CASE("an owner that itself asked a holder in vain hears of it again when the holder has the blob after all") {
    // A node that hashes its files after a power cut says "not here" for a while; it must not stay unknown for minutes.
    Net net(31);
    for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
    net.run_for(3s);
    net.have(2, blob(1), HolderKind::home);
    net.run_for(1s);
    for (std::uint64_t n = 0; n < 5; ++n) {
        if (n == 2) continue;
        CAPTURE(n);
        REQUIRE(names(net.look_up(n, blob(1)), 2));
        net.wrong_hint(n, blob(1), 2);
        net.run_for(100ms);
        for (const auto& owner : net.at(n).core->owners(blob(1))) {
            if (owner == node_id(2)) continue;
            const auto named = net.nodes.at(owner).core->named(net.now, blob(1));
            CHECK(std::ranges::count(named, node_id(2), &Holder::node) == 1);
        }
    }
}

TEST_CASE("what a holder told a node that it counts as an owner is there when that node becomes one") {
    // Seed 81267: the node had owned the shard before, and when that was forgotten the holder's new word went with it.
    Net net(32);
    for (std::uint64_t n = 0; n < 4; ++n) net.start(n);
    net.run_for(3s);
    const auto owns = [&](const Digest& digest, std::uint64_t n) {
        return std::ranges::count(net.at(0).core->owners(digest), node_id(n)) == 1;
    };
    std::map<std::uint64_t, std::uint64_t> before;  // blob, the one of 0..3 that is no owner
    for (std::uint64_t i = 0; i < 200; ++i) {
        for (std::uint64_t n = 0; n < 4; ++n) {
            if (!owns(blob(i), n)) before[i] = n;
        }
    }
    net.start(4);
    std::uint64_t i = 0;
    while (!owns(blob(i), 4)) ++i;
    const std::uint64_t holder = before.at(i);
    std::uint64_t former = 0;
    while (former == holder || owns(blob(i), former)) ++former;
    net.run_for(110s);
    net.have(holder, blob(i), HolderKind::home);
    Member left = net.at(4).member;
    left.state = MemberState::left;
    net.inform(node_id(holder), left);  // first of all, and it counts the former owner again
    for (std::uint64_t n = 0; n < 4; ++n) {
        if (n == holder || n == former) continue;
        net.cut.insert({node_id(former), node_id(n)});  // nobody to copy the shard from
        net.cut.insert({node_id(n), node_id(former)});
    }
    net.run_for(15s);
    net.declare(4, MemberState::left);
    net.run_for(5s);
    const auto named = net.at(former).core->named(net.now, blob(i));
    CHECK(std::ranges::count(named, node_id(holder), &Holder::node) == 1);
}

TEST_CASE("a holder hears late that an owner has started anew: its next word is not taken for a repetition") {
    // Seed 202846: the holder began to count anew, and the owner acknowledged a new home as a repetition.
    Net net(1);
    net.start(0);
    net.start(1);
    net.run_for(1s);
    net.have(0, blob(1), HolderKind::home);
    net.run_for(1s);
    Member later = net.at(1).member;
    ++later.boot_epoch;
    net.inform(node_id(0), later);
    net.have(0, blob(2), HolderKind::home);
    net.run_for(5s);
    CHECK(net.at(1).core->named(net.now, blob(2)).size() == 1);
}

TEST_CASE("an owner hears of a holder's death after the first words of its next life") {
    // Seed 2875: they were void with the rest, and one that has started anew is not asked to say all again.
    Net net(1);
    net.start(0);
    net.start(1);
    net.run_for(1s);
    Member before = net.at(0).member;
    Member next = before;
    ++next.boot_epoch;
    net.at(0).core = std::make_unique<Directory>(next.id, next.boot_epoch, Options{}, net.rng.fork());
    net.inform(next.id, next);
    net.inform(next.id, net.at(1).member);
    net.have(0, blob(1), HolderKind::home);
    net.run_for(1s);
    REQUIRE(net.at(1).core->named(net.now, blob(1)).size() == 1);
    SUBCASE("dead") { before.state = MemberState::dead; }
    SUBCASE("left, as is said of one whose address another has") { before.state = MemberState::left; }
    net.inform(node_id(1), before);
    net.inform(node_id(1), next);
    net.run_for(5s);
    CHECK(net.at(1).core->named(net.now, blob(1)).size() == 1);
}

TEST_CASE("a holder that was taken for dead misses the word of it and compares one shard: it is told again") {
    // Seed 54687: that comparison passed for its answer, and its other blobs had no holder for ten minutes.
    Net net(1);
    net.start(0);
    net.start(1);
    REQUIRE(shard_of(blob(1)) != shard_of(blob(2)));
    for (const std::uint64_t n : {1U, 2U}) net.have(0, blob(n), HolderKind::home);
    net.run_for(1s);
    Member dead = net.at(0).member;
    dead.state = MemberState::dead;
    net.inform(node_id(1), dead);
    net.cut.insert({node_id(1), node_id(0)});
    net.inform(node_id(1), net.at(0).member);
    net.run_for(1s);
    net.cut.clear();
    net.hear(node_id(0), 1, wire::WrongHint{blob(1), node_id(0)});
    net.run_for(10s);
    for (const std::uint64_t n : {1U, 2U}) CHECK(net.at(1).core->named(net.now, blob(n)).size() == 1);
    const auto frames = net.frames;
    net.run_for(100s);
    CHECK(net.frames == frames);  // and no more than that
}

TEST_CASE("a late answer to a holder's life before is not taken for one to this life") {
    // Seed 15807: both questions had the number 5, and the one of this life was not asked again.
    Net net(1);
    net.start(0);
    net.start(1);
    net.run_for(1s);
    net.recorded = node_id(0);
    for (std::uint64_t n = 1; n <= 10; ++n) {
        net.have(0, blob(n), HolderKind::home);
        net.run_for(1s);
    }
    net.kill(0);
    net.start(0);
    net.run_for(1s);
    net.silent.insert(node_id(1));
    net.have(0, blob(11), HolderKind::home);
    net.run_for(50ms);
    net.replay();
    net.silent.clear();
    net.run_for(10s);
    CHECK(net.at(1).core->named(net.now, blob(11)).size() == 1);
}

TEST_CASE("a comparison and what followed it come a second time, behind later words") {
    // Seed 3389: the owner went back to that number, forgot the shard as it was told, and the holder never knew.
    Net net(1);
    net.start(0);
    net.start(1);
    net.run_for(1s);
    for (std::uint64_t n = 1; n <= 3; ++n) {
        net.have(0, blob(n), HolderKind::home);
        net.run_for(1s);
    }
    const BootEpoch epoch = net.at(0).member.boot_epoch;
    net.hear(node_id(1), 0, wire::ShardSummary{1'000, epoch, 1, {}});
    net.hear(node_id(1), 0, wire::Announce{1'001, epoch, 2, {shard_of(blob(3))}, {}});
    net.run_for(5s);
    CHECK(net.at(1).core->named(net.now, blob(3)).size() == 1);
}

TEST_CASE("the size of a whole copy replaces the one that a download has claimed") {
    // A mirrored blob has no homes, and a registry's HEAD may be wrong.
    const Options options;
    Ledger ledger(options, Rng(1));
    const auto size_after = [&](std::uint64_t n, HolderKind kind, std::uint64_t size) {
        ledger.open(node_id(n), 1);
        ledger.apply({}, node_id(n), {blob(1), size, HolderKind::none, kind});
        return ledger.find({}, blob(1)).size;
    };
    CHECK(size_after(1, HolderKind::partial, 99) == 99);
    CHECK(size_after(2, HolderKind::cache, 10) == 10);
    CHECK(size_after(3, HolderKind::partial, 98) == 10);
    CHECK(size_after(4, HolderKind::cache, 97) == 10);
}
