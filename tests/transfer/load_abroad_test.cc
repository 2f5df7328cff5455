// The requests of all downloads that are in other zones.
#include "transfer/load_abroad.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("a request for the share of one among four stands for four, until it ends") {
    LoadAbroad load;
    const std::size_t first = load.on_asked(0.25);
    CHECK(load.has_room(4));
    (void)load.on_asked(0.25);
    CHECK_FALSE(load.has_room(4));
    CHECK_FALSE(load.was_freed());
    load.on_ended(first);
    CHECK(load.has_room(4));
    CHECK(load.was_freed());
    CHECK_FALSE(load.was_freed());
}

TEST_CASE("a blob that no other node of the zone wants holds up none that they share") {
    LoadAbroad load;
    load.on_ended(load.on_asked(1));
    (void)load.on_asked(1);
    CHECK_FALSE(load.any());
    CHECK_FALSE(load.was_freed());
}

}  // namespace fastreg::transfer
