// When a fetcher lets another node have its lease, and which.
#include "node/downloads/uptake.h"

#include <doctest/doctest.h>

using namespace fastreg;
using namespace fastreg::node;

namespace {
constexpr Instant kFetchedFirst{10'000'000'000};
}

TEST_CASE("a fetcher yields when it has had a new chunk for a second, and nobody has taken any") {
    Uptake uptake;
    uptake.on_fetched(kFetchedFirst);
    uptake.on_taken(kFetchedFirst + 500ms);
    CHECK_FALSE(uptake.yields_at(kFetchedFirst + 3s, 1, 10));  // it waits for its registry
    uptake.on_fetched(kFetchedFirst + 3s);
    uptake.on_fetched(kFetchedFirst + 3500ms);
    CHECK_FALSE(uptake.yields_at(kFetchedFirst + 3999ms, 3, 10));
    CHECK(uptake.yields_at(kFetchedFirst + 4s, 3, 10) == 0U);
}

TEST_CASE("a neighbour that takes seconds for each pair of chunks is still taking them") {
    Uptake uptake;
    for (const Duration after : {0s, 0s, 2s, 2s}) uptake.on_taken(kFetchedFirst + after);
    uptake.on_fetched(kFetchedFirst + 2s);
    CHECK_FALSE(uptake.yields_at(kFetchedFirst + 3999ms, 30, 10));
    CHECK(uptake.yields_at(kFetchedFirst + 4s, 30, 10));
}

TEST_CASE("a fetcher yields only to one that catches up within 8 s") {
    // One that had fetched alone for a minute stood still for a newcomer.
    Uptake uptake;
    uptake.on_fetched(kFetchedFirst);
    CHECK(uptake.yields_at(kFetchedFirst + 60s, 600, 10) == 520U);
}
