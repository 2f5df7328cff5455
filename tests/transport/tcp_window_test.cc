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

TEST_CASE("one window carries more than the link was measured to, on any path") {
    // Else a fast link would look slow for ever, and keep its window.
    for (const Duration round_trip : {200us, 1000us, 2500us, 6000us, 12'000us}) {
        for (std::uint32_t mbit = 5; mbit < 350; mbit += 15) {
            CAPTURE(mbit);
            const auto bytes = WriteSize().of(kSomeMoment, mbit * kMbit, {8948, round_trip});
            CHECK((!bytes || static_cast<double>(*bytes) / seconds_of(round_trip) > 1.1 * mbit * kMbit));
        }
    }
}

TEST_CASE("a taker that is further than the link's queue explains does not get a near one's window") {
    WriteSize size;
    REQUIRE(size.of(kSomeMoment, 0, {8948, 50us}));
    CHECK(size.of(kSomeMoment, 10 * kMbit, {8948, 20ms}) == 2 * 8948U);
    CHECK_FALSE(size.of(kSomeMoment, 100 * kMbit, {8948, 20ms}));
}

}  // namespace
}  // namespace fastreg::transport::tcp
