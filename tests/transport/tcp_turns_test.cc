// Whose window a slow uplink sends next. On shaped links: tests/integration/test_mesh_rig.py.
#include <doctest/doctest.h>

#include <algorithm>
#include <deque>
#include <map>

#include "transport/tcp/window_turns.h"

namespace fastreg::transport::tcp {
namespace {

/// Connections 1 to 3 have the turns. The lower a connection's number, the older its chunk.
struct FullUplink {
    FullUplink() {
        for (const unsigned conn : {1U, 2U, 3U}) REQUIRE(takes(conn));
    }
    bool takes(std::uint64_t conn, bool first = false) {
        return turns.take(now, {conn, Instant{static_cast<std::int64_t>(conn)}, first});
    }
    WindowTurns turns;
    Instant now{100'000'000'000};
};

TEST_CASE_FIXTURE(FullUplink, "a fourth window waits until one of three is acknowledged, or its taker is gone") {
    CHECK(turns.due() == Instant::never());
    CHECK_FALSE(takes(4));
    CHECK_FALSE(takes(4));  // a message for that peer makes it ask again
    CHECK_FALSE(turns.next(now));
    SUBCASE("acknowledged") { turns.on_acknowledged(1); }
    SUBCASE("not written") { turns.give_back(2); }
    SUBCASE("closed") { turns.on_closed(2); }
    SUBCASE("cut off") {
        CHECK(turns.due() == now + 120ms);
        now = turns.due();
    }
    CHECK(turns.next(now) == 4U);
    CHECK(takes(4));
    CHECK(turns.due() == Instant::never());
}

TEST_CASE_FIXTURE(FullUplink, "takers that look far wait in line, and hold one turn between them") {
    // In the first fan-out of a mesh three connections in ten looked so, and filled the link's queue.
    const auto far_takes = [&](unsigned conn) { return turns.take(now, {.conn = conn, .begun = now, .far = true}); };
    CHECK_FALSE(far_takes(10));
    turns.on_acknowledged(3);
    for (unsigned conn = 10; conn < 20; ++conn) CHECK(far_takes(conn));
    CHECK(takes(1));
    CHECK(takes(2));
    CHECK_FALSE(takes(3));
}

TEST_CASE_FIXTURE(FullUplink, "the oldest chunk goes first, but for a taker that has had no answer") {
    CHECK_FALSE(takes(5));
    CHECK_FALSE(takes(4));
    CHECK(takes(1));  // its next window
    CHECK_FALSE(takes(6, true));
    CHECK_FALSE(takes(1));
    CHECK(turns.next(now) == 6U);
    for (const unsigned conn : {6U, 1U}) turns.on_closed(conn);
    CHECK(turns.next(now) == 4U);
}

TEST_CASE_FIXTURE(FullUplink, "slow takers with older chunks do not keep an idle link from a quick one") {
    turns.on_acknowledged(1);
    REQUIRE(takes(4, true));
    for (unsigned window = 0; window < 9; ++window) {
        turns.on_acknowledged(4);
        CHECK(takes(1 + window % 3));
        CHECK(takes(4));
    }
}

TEST_CASE_FIXTURE(FullUplink, "of twenty takers of 10 Mbit/s one gets ahead, and none calls the sender silent") {
    // All had the same share: a chunk that one node alone had was at no second one after 2 s.
    std::map<std::uint64_t, int> windows;
    std::deque<std::uint64_t> on_the_link{1, 2, 3};
    std::map<std::uint64_t, Instant> last_bytes;
    for (unsigned conn = 1; conn <= 20; ++conn) last_bytes[conn] = now;
    for (unsigned conn = 4; conn <= 20; ++conn) REQUIRE_FALSE(takes(conn, true));
    Duration longest{};
    for (int window = 0; window < 200; ++window) {
        now = now + 15ms;
        for (const auto& [conn, at] : last_bytes) longest = std::max<Duration>(longest, now - at);
        std::uint64_t conn = on_the_link.front();
        on_the_link.pop_front();
        last_bytes[conn] = now;
        ++windows[conn];
        if (!takes(conn)) {
            conn = turns.next(now).value();
            REQUIRE(takes(conn));
        }
        on_the_link.push_back(conn);
    }
    CHECK(millis_of(longest) < 400);
    CHECK(windows[1] >= 3 * windows[20]);
}

}  // namespace
}  // namespace fastreg::transport::tcp
