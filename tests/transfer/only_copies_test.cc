// The chunks that a node owes the others, since their source gave them to it alone.
#include "transfer/only_copies.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("a first copy is owed to two takers, and of many the last eight") {
    OnlyCopies only;
    for (ChunkIndex chunk = 0; chunk <= 8; ++chunk) only.on_got(chunk);
    CHECK_FALSE(only.has(0));
    only.on_given(1);
    CHECK(only.has(1));
    only.on_given(1);
    CHECK_FALSE(only.has(1));
    CHECK(only.has(2));
}

}  // namespace fastreg::transfer
