// Who takes its turn at a first source's offers.
#include "transfer/offer_turn.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("the offers that may wait are shared evenly, and each node has one at least") {
    CHECK(OfferTurn{.places = 4, .nodes = 2}.of({.open = 1}) == OfferTurn::Is::now);
    CHECK(OfferTurn{.places = 4, .nodes = 2}.of({.open = 2}) == OfferTurn::Is::left_out);
    CHECK(OfferTurn{.places = 4, .nodes = 50}.of({}) == OfferTurn::Is::now);
    CHECK(OfferTurn{.places = 4, .nodes = 50}.of({.open = 1}) == OfferTurn::Is::left_out);
}

TEST_CASE("a node that says nothing is offered nothing while another speaks") {
    CHECK(OfferTurn{.any_speaks = true}.of({.mute = true}) == OfferTurn::Is::left_out);
    CHECK(OfferTurn{}.of({.mute = true}) == OfferTurn::Is::now);
}

TEST_CASE("one that keeps its chunks is better than nobody; one that takes none is not") {
    CHECK(OfferTurn{}.of({.passes_on = false}) == OfferTurn::Is::if_nobody_else);
    CHECK(OfferTurn{}.of({.takes = false, .passes_on = false}) == OfferTurn::Is::left_out);
}

}  // namespace fastreg::transfer
