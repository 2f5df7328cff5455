// Who takes its turn at a first source's offers.
#include "transfer/offer_turn.h"

#include <doctest/doctest.h>

#include <vector>

namespace fastreg::transfer {
namespace {

OfferTurn four_places_for(std::size_t count, OfferTurn::Node each = {}) { return {4, std::vector(count, each)}; }

}  // namespace

TEST_CASE("the offers that may wait are shared evenly, and each node has one at least") {
    CHECK(four_places_for(2).of({.open = 1}) == OfferTurn::Is::now);
    CHECK(four_places_for(2).of({.open = 2}) == OfferTurn::Is::left_out);
    CHECK(four_places_for(50).of({}) == OfferTurn::Is::now);
    CHECK(four_places_for(50).of({.open = 1}) == OfferTurn::Is::left_out);
}

TEST_CASE("so are the offers whose chunk is on its way: a slow node does not gather them all") {
    CHECK(four_places_for(3).of({.unconfirmed = 3}) == OfferTurn::Is::now);
    CHECK(four_places_for(3).of({.unconfirmed = 4}) == OfferTurn::Is::left_out);
    CHECK(four_places_for(50).of({.unconfirmed = 2}) == OfferTurn::Is::now);
}

TEST_CASE("a node that says nothing is offered nothing while another speaks") {
    CHECK(four_places_for(2).of({.mute = true}) == OfferTurn::Is::left_out);
    CHECK(four_places_for(2, {.mute = true}).of({.mute = true}) == OfferTurn::Is::now);
}

TEST_CASE("one that keeps its chunks is better than nobody; one that takes none is not") {
    CHECK(four_places_for(2).of({.passes_on = false}) == OfferTurn::Is::if_nobody_else);
    CHECK(four_places_for(2).of({.takes = false, .passes_on = false}) == OfferTurn::Is::left_out);
    CHECK(four_places_for(2).of({.wants = false}) == OfferTurn::Is::left_out);
}

TEST_CASE("the places of one that keeps its chunks go to one that passes them on") {
    OfferTurn::Node keeper{.passes_on = false, .took = 40ms};
    OfferTurn::Node other{.open = 3, .took = 80ms};
    const auto turn_of_other = [&] { return OfferTurn(4, std::vector{keeper, other}).of(other); };
    CHECK(turn_of_other() == OfferTurn::Is::now);
    SUBCASE("unless that one is slow to take chunks") { other.took = 81ms; }
    SUBCASE("or tells of none that it was sent") { other.unconfirmed = 8; }
    SUBCASE("or has taken none yet") { other.took = {}; }
    SUBCASE("or the first gets nothing from it") { keeper.quiet = 201ms; }
    CHECK(turn_of_other() == OfferTurn::Is::left_out);
}

TEST_CASE("slow nodes have one offer between them, and the quick ones their places") {
    const OfferTurn::Node quick{.open = 1, .took = 40ms};
    const OfferTurn::Node slow{.took = 81ms};
    const std::vector nodes{quick, slow, quick, slow, slow};
    CHECK(OfferTurn(4, nodes, false).of(slow) == OfferTurn::Is::now);
    CHECK(OfferTurn(4, nodes, true).of(slow) == OfferTurn::Is::if_nobody_else);
    CHECK(OfferTurn(4, nodes, true).of(quick) == OfferTurn::Is::now);
}

TEST_CASE("quick nodes that keep their chunks make no other one slow") {
    const OfferTurn::Node keeper{.passes_on = false, .took = 40ms};
    const OfferTurn::Node other{.took = 400ms};
    CHECK(OfferTurn(4, std::vector{keeper, keeper, other, other}, true).of(other) == OfferTurn::Is::now);
}

}  // namespace fastreg::transfer
