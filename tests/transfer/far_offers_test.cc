// Whether a first source offers chunks to other zones.
#include "transfer/far_offers.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("beside two near nodes other zones have one offer, to see how long it takes") {
    FarOffers offers;
    offers.on_near(40ms);
    offers.on_near({});
    offers.on_far({}, false);
    CHECK(offers.allows({}));
    SUBCASE("it is on its way") { offers.on_far({}, true); }
    SUBCASE("it took half as long as those of near nodes") { offers.on_far(20ms, false); }
    CHECK(offers.none());
    CHECK_FALSE(offers.allows({}));
}

TEST_CASE("far nodes that take offers more than twice as quickly as near ones have their turns") {
    FarOffers offers;
    offers.on_near(40ms);
    offers.on_near(60ms);
    offers.on_far(24ms, false);
    offers.on_far(30ms, false);
    CHECK(offers.allows(24ms));
    CHECK(offers.allows({}));
    CHECK_FALSE(offers.allows(30ms));
}

TEST_CASE("so have all far nodes beside one near node") {
    FarOffers offers;
    offers.on_near(40ms);
    offers.on_far(1s, true);
    CHECK(offers.allows(1s));
}

}  // namespace fastreg::transfer
