// For how long a plain name stays the registry's without the word of two owners.
#include "node/service/mirrored_names.h"

#include <doctest/doctest.h>

using namespace fastreg;

TEST_CASE("that nobody had pushed to a name counts for half an hour, and for that name alone") {
    node::MirroredNames names;
    const Instant heard{1'000'000'000};
    names.on_never_pushed(heard, "team/app");
    CHECK(names.contains(heard + 29min, "team/app"));
    CHECK_FALSE(names.contains(heard + 30min, "team/app"));
    CHECK_FALSE(names.contains(heard, "team/other"));
}
