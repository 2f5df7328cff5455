// When a fetcher lets another node have its lease, and which.
#include "node/downloads/uptake.h"

#include <doctest/doctest.h>

using namespace fastreg;
using namespace fastreg::node;

namespace {

constexpr Instant kLookedFirst{10'000'000'000};
constexpr NodeId kQuick{{std::byte{1}}};
constexpr NodeId kBehind{{std::byte{2}}};

}  // namespace

TEST_CASE("a fetcher yields a second after the last neighbour got on, whichever that is") {
    Uptake uptake;
    CHECK_FALSE(uptake.yields_at(kLookedFirst, 10, 10));
    uptake.look(kLookedFirst, 10, {{kQuick, 8}, {kBehind, 1}});
    uptake.look(kLookedFirst + 1s, 20, {{kQuick, 8}, {kBehind, 2}});
    uptake.look(kLookedFirst + 1500ms, 25, {});             // their links broke
    uptake.look(kLookedFirst + 1800ms, 28, {{kQuick, 8}});  // and one is back
    CHECK_FALSE(uptake.yields_at(kLookedFirst + 1999ms, 30, 10));
    CHECK(uptake.yields_at(kLookedFirst + 2s, 30, 10) == 0U);
}

TEST_CASE("it yields only to one that catches up within 8 s") {
    // One that had fetched alone for a minute stood still for a newcomer.
    Uptake uptake;
    uptake.look(kLookedFirst, 1, {});
    CHECK(uptake.yields_at(kLookedFirst + 60s, 600, 10) == 520U);
}

TEST_CASE("who waits for its registry has nothing that could be taken") {
    Uptake uptake;
    uptake.look(kLookedFirst, 0, {});
    uptake.look(kLookedFirst + 2s, 0, {});
    CHECK_FALSE(uptake.yields_at(kLookedFirst + 2s, 0, 0));
    uptake.look(kLookedFirst + 4s, 5, {{kQuick, 5}});
    uptake.look(kLookedFirst + 6s, 5, {{kQuick, 5}});
    CHECK_FALSE(uptake.yields_at(kLookedFirst + 6s, 5, 1));
}
