// A node whose own uplink is jammed. On shaped links: tests/integration/test_mesh_rig.py.
#include "transfer/jam.h"

#include <set>

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// A download with twelve holders, of which none answers.
struct Unheard : CoreRig {
    Unheard() {
        start();
        for (unsigned n = 1; n <= 12; ++n) core.on_holder(now, digest, {node(n), true}, out);
        wait(5s);
        out.clear();
    }
    void wait_under_suspicion(Duration span) {
        for (const Instant end = now + span; now < end; wait(10s)) core.on_suspected(now);
    }
};

TEST_CASE("a node that the members cannot hear dials seldom, and has its blob when they can again") {
    // At 130 kbit/s its dials kept its uplink's queue full, and after 10 s it cut its client's body.
    Unheard rig;
    rig.wait_under_suspicion(60s);
    REQUIRE(rig.all<Failed>().empty());
    const auto dials = rig.sent<wire::Interest>();
    REQUIRE(dials.size() >= 25);
    CHECK(dials.size() <= 31);
    const DownloadView view = *rig.core.explain(rig.now, rig.digest);
    CHECK(view.jammed);
    CHECK(view.patience > view.without_source);

    rig.map(static_cast<unsigned>(dials.back().first.bytes[0]), rig.grid.blob_size());
    rig.finish();
    CHECK(rig.all<Completed>().size() == 1);
}

TEST_CASE("a node whose cable is back has asked all of 64 members within a second") {
    // It had been suspected, so it asked one of them every 2 s, however quickly they answered.
    CoreRig rig;
    rig.start();
    rig.wait(5s);
    rig.core.on_suspected(rig.now);
    for (unsigned n = 1; n <= 64; ++n) rig.core.on_holder(rig.now, rig.digest, {node(n), false, true}, rig.out);
    SUBCASE("nobody was named") {}
    SUBCASE("those that are named are dead") {
        rig.wait(100ms);
        for (unsigned n = 65; n <= 70; ++n) rig.core.on_holder(rig.now, rig.digest, {node(n), true}, rig.out);
    }
    std::set<NodeId> asked;
    for (const Instant end = rig.now + 1s; rig.now < end;) {
        const auto dials = rig.sent<wire::Interest>();
        rig.out.clear();
        rig.wait(10ms);
        for (const auto& [to, interest] : dials) {
            if (node(64) < to) continue;
            asked.insert(to);
            rig.core.on_message(rig.now, to, wire::NotHere{0, rig.digest, true}, rig.out);
        }
    }
    CHECK(asked.size() == 64);
}

TEST_CASE("the answers of better times pay for few dials in a jam") {
    Jam jam;
    Rng rng(1);
    for (unsigned i = 0; i < 1000; ++i) jam.on_answer();
    unsigned dials = 0;
    for (; jam.may_dial({}, 1, rng); ++dials) jam.on_dialled({});
    CHECK(dials == 10);
}

TEST_CASE("in a jam most dials go to holders that were named, and some to guesses") {
    Unheard rig;
    rig.core.on_suspected(rig.now);
    for (unsigned n = 13; n <= 64; ++n) rig.core.on_holder(rig.now, rig.digest, {node(n), false, true}, rig.out);
    rig.wait_under_suspicion(80s);
    const auto dials = rig.sent<wire::Interest>();
    const auto guesses = std::ranges::count_if(dials, [](const auto& dial) { return node(12) < dial.first; });
    CHECK(guesses > 0);
    CHECK(guesses < std::ssize(dials) / 2);
}

TEST_CASE("a download is given up all the same") {
    Unheard rig;
    SUBCASE("soon where nobody suspects its node") { rig.wait(6s); }
    SUBCASE("a while after the last suspicion") {
        rig.core.on_suspected(rig.now);
        rig.wait(34s);
        CHECK(rig.all<Failed>().empty());
        rig.wait(2s);
    }
    SUBCASE("when the suspicions never end") { rig.wait_under_suspicion(110s); }
    CHECK(rig.all<Failed>().size() == 1);
}

TEST_CASE("a jam holds up no download that has a source, and none at a node to which bytes come") {
    const Instant now{100'000'000'000};
    Jam jam;
    jam.on_suspected(now);
    CHECK(jam.holds_up(now, 5s, 5s));
    CHECK_FALSE(jam.holds_up(now, 250ms, 5s));
    CHECK_FALSE(jam.holds_up(now, 5s, 250ms));
}

TEST_CASE("in a jam many downloads dial no more often than one, and each has its turns") {
    Jam jam;
    Rng rng(1);
    std::vector<unsigned> dials(4);
    for (Instant now{}; now < Instant{} + 100s; now = now + 100ms) {
        for (unsigned& of_one : dials) {
            if (!jam.may_dial(now, dials.size(), rng)) continue;
            jam.on_dialled(now);
            ++of_one;
        }
    }
    CHECK(dials[0] + dials[1] + dials[2] + dials[3] <= 50);
    CHECK(std::ranges::min(dials) >= 3);
}

TEST_CASE("a node that the members suspect calls nobody silent") {
    // At a hundredth of its uplink it named all six of its peers, whom its requests had not reached.
    CoreRig rig;
    const auto named = [&] {
        const auto peers = rig.core.peers(rig.now);
        const bool told = std::ranges::any_of(peers, [&](const PeerTotals& p) { return p.silent_until > rig.now; });
        CHECK(rig.core.stays_silent(rig.now, node(1)) == told);
        return told;
    };
    rig.core.on_greeted(rig.now, node(1), false);
    CHECK(named());
    SUBCASE("nor for what it finds in the next seconds") {
        rig.wait(9s);
        rig.core.on_suspected(rig.now);
        CHECK_FALSE(named());
        rig.wait(9s);
        rig.core.on_greeted(rig.now, node(1), false);
        rig.wait(2s);
        CHECK_FALSE(named());
        rig.core.on_greeted(rig.now, node(1), false);
        CHECK(named());
    }
    SUBCASE("but what it had found well before stands") {
        rig.wait(11s);
        rig.core.on_suspected(rig.now);
        CHECK(named());
    }
}

}  // namespace
}  // namespace fastreg::transfer
