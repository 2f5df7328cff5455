// Who is offered a first copy last.
#include "transfer/keepers.h"

#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("who keeps two chunks to itself is a keeper, whatever it passed on before") {
    Keepers keepers;
    for (int i = 0; i < 100; ++i) keepers.on_passed_on(node(1));
    keepers.on_kept(node(1));
    CHECK_FALSE(keepers.contains(node(1)));
    keepers.on_kept(node(1));
    CHECK(keepers.contains(node(1)));
    CHECK_FALSE(keepers.contains(node(2)));
}

TEST_CASE("the worst keeper is none after seven chunks that it passes on") {
    Keepers keepers;
    for (int i = 0; i < 100; ++i) keepers.on_kept(node(1));
    for (int i = 0; i < 6; ++i) keepers.on_passed_on(node(1));
    CHECK(keepers.contains(node(1)));
    keepers.on_passed_on(node(1));
    CHECK_FALSE(keepers.contains(node(1)));
}

}  // namespace fastreg::transfer
