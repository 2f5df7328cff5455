// Whom a source that offers serves without an offer.
#include "transfer/unoffered.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("a chunk that nobody has is served when there is room, when a reader waits, or when its taker is stuck") {
    CHECK_FALSE(UnofferedRequest{}.is_served());
    CHECK(UnofferedRequest{.room = true}.is_served());
    CHECK(UnofferedRequest{.urgent = true}.is_served());
    CHECK(UnofferedRequest{.stuck = true}.is_served());
}

TEST_CASE("a chunk that is on its way to another node is not sent twice, whoever waits") {
    CHECK_FALSE(UnofferedRequest{.urgent = true, .room = true, .all_offered = true, .under_way = true}.is_served());
}

TEST_CASE("a chunk that a neighbour keeps to itself is sent again for a reader, or by an idle source") {
    UnofferedRequest request{.room = true, .has_copy = true};
    CHECK_FALSE(request.is_served());
    SUBCASE("a reader waits") { request.urgent = true; }
    SUBCASE("idle") { request.all_offered = true; }
    CHECK(request.is_served());
    request.just_taken = true;
    CHECK_FALSE(request.is_served());
}

TEST_CASE("one node cannot take all of a source by calling its requests urgent") {
    CHECK(UnofferedRequest{.urgent = true, .open_to_asker = 3}.is_served());
    CHECK_FALSE(UnofferedRequest{.urgent = true, .open_to_asker = 4}.is_served());
}

TEST_CASE("spare copies are given behind a registry alone, while few offers are open, one to a node") {
    UnofferedRequest request{.waits_for_registry = true, .open = 3, .under_way = true};
    CHECK(request.gets_spare_copy());
    SUBCASE("a whole copy is what all wait for") { request.waits_for_registry = false; }
    SUBCASE("the uplink is busy") { request.open = 4; }
    SUBCASE("all wait for a new chunk that is on its way") { request.young_one_open = true; }
    SUBCASE("it has one") { request.asker_has_open = true; }
    CHECK_FALSE(request.gets_spare_copy());
}

TEST_CASE("with no offer open, one copy goes to whoever asks first, unless the blob waits for its turn") {
    UnofferedRequest request{.urgent = true, .room = true, .between_offers = true};
    CHECK_FALSE(request.is_served());
    CHECK(request.gets_spare_copy());
    request.waits_for_turn = true;
    CHECK_FALSE(request.gets_spare_copy());
}

TEST_CASE("a taker has less time to pass a chunk on when the source is idle, and more when other blobs wait") {
    const OfferPace pace;
    const Duration usual = UnofferedRequest{}.time_to_pass_on(pace, false);
    CHECK(usual == 500ms);
    CHECK(UnofferedRequest{.room = true, .all_offered = true}.time_to_pass_on(pace, false) < usual);
    CHECK(UnofferedRequest{}.time_to_pass_on(pace, true) > usual);
}

TEST_CASE("a few stalled nodes get a chunk out of turn, if that wastes nothing") {
    CHECK(UnofferedRequest{.stalled = true, .room = true, .all_offered = true, .has_copy = true}.ends_stall());
    UnofferedRequest request{.stalled = true, .stalls_ended = 3};
    CHECK(request.ends_stall());
    SUBCASE("it is not stalled") { request.stalled = false; }
    SUBCASE("all are, behind a slow source") { request.stalls_ended = 4; }
    SUBCASE("another node is being sent the chunk") { request.under_way = true; }
    SUBCASE("another node has it") { request.has_copy = true; }
    SUBCASE("other blobs have their turn") { request.between_offers = true; }
    CHECK_FALSE(request.ends_stall());
}

}  // namespace fastreg::transfer
