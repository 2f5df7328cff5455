// When a node that stands asks another zone for more than its share.
#include "transfer/beyond_share.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {
namespace {

std::optional<Duration> beyond_share_after(bool gateway, std::optional<Duration> crossing) {
    return BeyondShare{gateway, crossing, 400ms, 250ms}.after();
}

}  // namespace

TEST_CASE("over a link with room a node asks beyond its share after two crossings, within bounds") {
    for (const bool gateway : {false, true}) {
        CHECK(beyond_share_after(gateway, 80ms) == 160ms);
        CHECK(beyond_share_after(gateway, 1ms) == 100ms);
        CHECK(beyond_share_after(gateway, 250ms) == 400ms);
    }
}

TEST_CASE("over a link that is full or untried only the few gateways do so soon") {
    CHECK(beyond_share_after(false, 1s) == 4s);
    CHECK_FALSE(beyond_share_after(false, {}));
    CHECK(beyond_share_after(true, 1s) == 400ms);
    CHECK(beyond_share_after(true, {}) == 400ms);
}

}  // namespace fastreg::transfer
