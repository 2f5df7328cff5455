// Which neighbour is demoted as slow, and when that ends.
#include "transfer/lag.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("a neighbour lags while a request to it is stale or it is on probation, however quick it has been") {
    CHECK(Lag::stale_after(10ms) == 40ms);
    CHECK_FALSE(Lag{.service = 1ms}.lags(10ms));
    CHECK(Lag{.stale_now = true, .service = 1ms}.lags(10ms));
    CHECK(Lag{.on_probation = true, .service = 1ms}.lags(10ms));
}

TEST_CASE("between two requests it goes on lagging, until it is quicker or the others are as slow") {
    CHECK(Lag{.was_stale = true, .service = 41ms}.lags(10ms));
    CHECK_FALSE(Lag{.was_stale = true, .service = 40ms}.lags(10ms));
    CHECK_FALSE(Lag{.was_stale = true, .service = 41ms}.lags(11ms));
}

TEST_CASE("the large chunks of another blob do not make it lag") { CHECK_FALSE(Lag{.service = 1s}.lags(10ms)); }

}  // namespace fastreg::transfer
