// When a node that does not keep a blob leaves its source to the others.
#include "transfer/spare_source.h"

#include <doctest/doctest.h>

#include "swarm_sim.h"

namespace fastreg::transfer {

TEST_CASE("the only source is spared while two others bring the blob") {
    SpareSource spare{.first_sources = 1, .relays = 2};
    CHECK(spare.applies());
    SUBCASE("there are two sources") { spare.first_sources = 2; }
    SUBCASE("one other downloads") { spare.relays = 1; }
    SUBCASE("nothing comes") { spare.stood = 100ms; }
    SUBCASE("only other blobs come") { spare.without_chunk = 1s; }
    CHECK_FALSE(spare.applies());
}

TEST_CASE("it is still asked for what no relay has, or will have soon") {
    CHECK(SpareSource::is_left_to_relays({}));
    CHECK(SpareSource::is_left_to_relays({.at_relay = true, .at_other = true, .out_of_turn = true}));
    CHECK_FALSE(SpareSource::is_left_to_relays({.at_other = true}));
    CHECK_FALSE(SpareSource::is_left_to_relays({.out_of_turn = true}));
}

TEST_CASE("a full disk in a crowd does not make the source send more") {
    SwarmSim sim({.nodes = 12});
    for (std::size_t n = 1; n <= 12; ++n) sim.add_reader(n);
    sim.fault(1).disk_full = sim.now() + sim.bound() / 5;
    sim.run(20s);
    CHECK(sim.ratios().unfinished == 0);
    CHECK(sim.sent(0) < 1.07);
}

}  // namespace fastreg::transfer
