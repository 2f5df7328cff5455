// How much is written at a time of a chunk that has a window. On shaped links: tests/integration/test_mesh_rig.py.
#include <doctest/doctest.h>

#include "transport/tcp/write_size.h"

namespace fastreg::transport::tcp {
namespace {

constexpr Instant kSomeMoment{100'000'000'000};

TEST_CASE("a window is written in whole segments, and never in less than two") {
    WriteSize size;
    CHECK(size.of(kSomeMoment, 18'500, {8948, 50us}) == 2 * 8948U);
    CHECK(size.of(kSomeMoment, 18'500, {9164, 50us}) == 2 * 9164U);
    CHECK(size.of(kSomeMoment, 18'500, {1448, 50us}) == 12 * 1448U);
    CHECK_FALSE(size.of(kSomeMoment, 18'500, {65'483, 50us}));
    CHECK_FALSE(size.of(kSomeMoment, 0, {1448, 50us}));
    CHECK_FALSE(size.of(kSomeMoment, 18'500, {}));
}

TEST_CASE("a long path has a larger window or none, unless a near node has just been sent to") {
    WriteSize size;
    CHECK_FALSE(size.of(kSomeMoment, 20'000, {1000, 50ms}));
    CHECK(size.of(kSomeMoment, 20'000, {1000, 5ms}) == 40'000U);
    CHECK(size.of(kSomeMoment, 20'000, {1000, 50us}) == 20'000U);
    CHECK(size.of(kSomeMoment + 999ms, 20'000, {1000, 50ms}) == 20'000U);
    CHECK_FALSE(size.of(kSomeMoment + 1s, 20'000, {1000, 50ms}));
}

}  // namespace
}  // namespace fastreg::transport::tcp
