// How much is written at a time of a chunk that has a window. On shaped links: tests/integration/test_mesh_rig.py.
#include <doctest/doctest.h>

#include "transport/tcp/write_size.h"

namespace fastreg::transport::tcp {
namespace {

constexpr Instant kSomeMoment{100'000'000'000};
constexpr std::uint32_t kMbit = 125'000;  // bytes a second

TEST_CASE("a window is written in whole segments, and never in less than two") {
    WriteSize size;
    CHECK(size.of(kSomeMoment, 0, {8948, 50us}) == 2 * 8948U);
    CHECK(size.of(kSomeMoment, 0, {9164, 50us}) == 2 * 9164U);
    CHECK(size.of(kSomeMoment, 0, {1448, 50us}) == 12 * 1448U);
    CHECK_FALSE(size.of(kSomeMoment, 0, {65'483, 50us}));
    CHECK_FALSE(size.of(kSomeMoment, 0, {}));
}

TEST_CASE("a long path has a larger window or none, unless a near node has just been sent to") {
    WriteSize size;
    CHECK_FALSE(size.of(kSomeMoment, 0, {1000, 50ms}));
    CHECK(size.of(kSomeMoment, 0, {1000, 5ms}) == 37'000U);
    CHECK(size.of(kSomeMoment, 0, {1000, 50us}) == 18'000U);
    CHECK(size.of(kSomeMoment + 999ms, 0, {1000, 50ms}) == 18'000U);
    CHECK_FALSE(size.of(kSomeMoment + 1s, 0, {1000, 50ms}));
}

TEST_CASE("one window carries more than the link was measured to, on the way to the nearest taker") {
    // Else a fast link would look slow for ever, and keep its window.
    for (const Duration round_trip : {200us, 1000us, 2500us, 6000us, 12'000us}) {
        for (std::uint32_t mbit = 5; mbit < 350; mbit += 15) {
            CAPTURE(mbit);
            const auto bytes = WriteSize().of(kSomeMoment, mbit * kMbit, {8948, round_trip});
            CHECK((!bytes || static_cast<double>(*bytes) / seconds_of(round_trip) > 1.1 * mbit * kMbit));
        }
    }
}

TEST_CASE("beside a near taker, three windows to further ones carry more than the link was measured to") {
    // They got the near one's window, and a network of 10 Gbit/s with 4 ms between its rooms looked like one of 0.2.
    for (const Duration round_trip : {500us, 1000us, 2000us, 4000us, 12'000us}) {
        for (std::uint32_t mbit = 35; mbit < 350; mbit += 15) {
            CAPTURE(mbit);
            WriteSize size;
            REQUIRE(size.of(kSomeMoment, 0, {1448, 50us}));
            const auto bytes = size.of(kSomeMoment, mbit * kMbit, {1448, round_trip});
            CHECK((!bytes || 3 * static_cast<double>(*bytes) / seconds_of(round_trip) > 1.1 * mbit * kMbit));
        }
    }
}

TEST_CASE("a taker that only looks far, behind full queues, keeps a near one's window") {
    WriteSize size;
    REQUIRE(size.of(kSomeMoment, 0, {8948, 50us}));
    CHECK(size.of(kSomeMoment, 25 * kMbit, {8948, 100ms}) == 2 * 8948U);
    CHECK(size.of(kSomeMoment, 50 * kMbit, {8948, 6ms}) == 2 * 8948U);
}

}  // namespace
}  // namespace fastreg::transport::tcp
