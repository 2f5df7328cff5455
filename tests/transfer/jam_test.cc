// A node whose own uplink is jammed. On shaped links: tests/integration/test_mesh_rig.py.
#include "transfer/jam.h"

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

}  // namespace
}  // namespace fastreg::transfer
