// Who of a large zone is a gateway, and who steps in for them.
#include "transfer/zone_place.h"

#include <doctest/doctest.h>

using namespace fastreg::transfer;

namespace {

ZonePlace behind(std::size_t ahead, std::uint64_t lot = 0) {
    ZonePlace place;
    place.on_ahead(ahead, lot);
    return place;
}

int looks_until_it_steps_in(ZonePlace place) {
    int looks = 0;
    for (; !place.lane() && looks < 100; ++looks) place.on_look(true);
    return looks;
}

}  // namespace

TEST_CASE("the first sixteen of a zone have a lane each, whatever a later look-up says") {
    for (std::size_t ahead = 0; ahead < 40; ++ahead) {
        ZonePlace place = behind(ahead);
        place.on_ahead(3, 0);
        CHECK(place.lane() == (ahead < 16 ? std::optional(ahead) : std::nullopt));
    }
}

TEST_CASE("places count in a crowd of a large zone, for a node that was given one") {
    CHECK(behind(3).counts(100, 16));
    CHECK_FALSE(behind(3).counts(99, 99));
    CHECK_FALSE(behind(40).counts(5000, 15));  // those ahead have gone, and their lanes would be empty
    CHECK_FALSE(ZonePlace().counts(5000, 99));
}

TEST_CASE("when nothing comes the next in line step in first, and the last of a crowd much later") {
    CHECK(looks_until_it_steps_in(behind(16)) == 4);
    CHECK(looks_until_it_steps_in(behind(40, 0)) == 6);
    CHECK(looks_until_it_steps_in(behind(40, 4000)) == 18);
}

TEST_CASE("nobody steps in while a chunk comes now and then") {
    ZonePlace place = behind(16);
    for (int look = 0; look < 100; ++look) place.on_look(look % 4 != 0);
    CHECK_FALSE(place.lane());
}
