// How fast blobs come to a node, and what it has seen of its line.
#include "node/downloads/intake.h"

#include <doctest/doctest.h>

using namespace fastreg;
using namespace fastreg::node;

namespace {

struct Watched {
    Intake intake;
    Instant now{100'000'000'000};

    /// What the last look says.
    std::optional<Pace> comes(double bytes_per_second, Duration time) {
        std::optional<Pace> pace;
        for (const Instant end = now + time; now < end;) {
            now = now + Intake::kLookEvery;
            intake.on_stored(static_cast<std::uint64_t>(bytes_per_second * seconds_of(Intake::kLookEvery)));
            pace = intake.look(now, 0);
        }
        return pace;
    }
};

}  // namespace

TEST_CASE("the pace is that of the last two seconds, and the line the best one so far") {
    Watched node;
    CHECK_FALSE(node.comes(8e6, 2s));
    CHECK(node.comes(8e6, 1s).value().now == doctest::Approx(8e6));
    const Pace later = node.comes(1e6, 2s).value();
    CHECK(later.now == doctest::Approx(1e6));
    CHECK(later.line == doctest::Approx(8e6));
}

TEST_CASE("what a line has carried long ago is forgotten") {
    // A node whose link had become slow took the members for slow, and tried the registry, for as long as it ran.
    Watched node;
    REQUIRE(node.comes(8e6, 3s));
    CHECK(node.comes(1e6, Intake::kLineLives).value().line == doctest::Approx(8e6));
    SUBCASE("while blobs come") { (void)node.comes(1e6, Intake::kLineLives); }
    SUBCASE("or none") { node.now = node.now + Intake::kLineLives; }
    CHECK(node.comes(1e6, 3s).value().line == doctest::Approx(1e6));
}

TEST_CASE("a large chunk counts as it comes, and one that is called off takes the pace no lower than nothing") {
    Watched node;
    std::optional<Pace> pace;
    for (std::uint64_t i = 0; i <= 8; ++i) pace = node.intake.look(node.now = node.now + 250ms, (4 + i) * 250'000);
    CHECK(pace.value().now == doctest::Approx(1e6));
    CHECK(node.comes(0, 250ms).value().now == 0);
}

TEST_CASE("a quick chunk shows the line, but for what a shaper lets through at once") {
    Watched node;
    node.intake.on_chunk_of_member(2'000, 1us);
    CHECK(node.comes(1e5, 3s).value().line == doctest::Approx(1e5));
    node.intake.on_chunk_of_member(128 << 10, 10ms);
    CHECK(node.comes(1e5, 1s).value().line == doctest::Approx((64 << 10) * 100));
}

TEST_CASE("time in which the node itself stood still, or its disk, says nothing of the members") {
    Watched node;
    REQUIRE(node.comes(8e6, 3s));
    SUBCASE("the process") { node.now = node.now + 1500ms; }
    SUBCASE("the disk") { node.intake.on_held_up(); }
    CHECK_FALSE(node.comes(8e6, 2s));
    CHECK(node.comes(8e6, 250ms).value().now == doctest::Approx(8e6));
}
