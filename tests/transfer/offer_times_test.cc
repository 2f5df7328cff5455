// What a first source remembers of how long its offers took.
#include "transfer/offer_times.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("the last offer of a node counts, for chunks of its size, until the node is gone") {
    const NodeId one{{std::byte{1}}};
    const NodeId other{{std::byte{2}}};
    OfferTimes times;
    times.on_taken(one, 128 << 10, 90ms);
    times.on_taken(one, 128 << 10, 10ms);
    times.on_taken(one, 4 << 20, 300ms);
    times.on_taken(other, 128 << 10, 20ms);
    CHECK(times.of(one, 128 << 10) == 10ms);
    CHECK(times.of(other, 4 << 20) == 0ms);

    times.on_node_gone(one);
    CHECK(times.of(one, 128 << 10) == 0ms);
    CHECK(times.of(one, 4 << 20) == 0ms);
    CHECK(times.of(other, 128 << 10) == 20ms);
}

}  // namespace fastreg::transfer
