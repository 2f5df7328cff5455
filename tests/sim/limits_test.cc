// Where seeds went beyond what is promised (docs/PROTOCOL.md) and the campaign looks away since: what holds even there.
#include <doctest/doctest.h>

#include "tests/sim/small_mesh.h"

namespace fastreg::sim {

namespace {

bool start_beside(SmallMesh& mesh, std::size_t node, std::size_t seed) {
    return mesh.nodes[node]->start({mesh.nodes[seed]->gossip()});
}

}  // namespace

TEST_CASE("of three nodes one missed a tag, one is away and one has a new disk: the tag comes back with the second") {
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    mesh.clients.expect_old_answers();
    mesh.network.split_off({0});
    mesh.tag(1, 1s);
    REQUIRE(mesh.all_acknowledged());
    for (const std::size_t i : {1U, 2U}) mesh.nodes[i]->power_cut();
    mesh.nodes[2]->wipe();
    mesh.network.split_off({});
    REQUIRE(start_beside(mesh, 2, 0));
    mesh.world.run_for(30s);
    REQUIRE(start_beside(mesh, 1, 0));
    mesh.world.run_for(60s);
    CHECK(mesh.seen() == 3);
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("an owner is back after its grace beside nodes of the version before: soon all say the tag it missed") {
    SmallMesh mesh(1, 5);
    REQUIRE(mesh.start_all());
    const auto owners = mesh.owners_at(0);
    for (std::size_t i = 0; i < 5; ++i) mesh.network.set_old(i, i != owners[0]);
    mesh.tag(owners[1], 1s);
    mesh.nodes[owners[0]]->power_cut();
    mesh.world.run_for(200s);
    REQUIRE(start_beside(mesh, owners[0], owners[1]));
    mesh.tag(owners[1], 60s);
    REQUIRE(mesh.all_acknowledged());
    CHECK(mesh.seen() == 5);
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a node leaves while another is away: the one that is there has all, and makes the second copy later") {
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    REQUIRE(mesh.push(0));
    const std::size_t stays = mesh.homes().back(), away = 3 - stays;
    mesh.nodes[away]->stop([] {});
    mesh.world.run_for(5s);
    REQUIRE(mesh.nodes[0]->core().hand_off());
    mesh.world.run_for(20s);
    REQUIRE(mesh.nodes[0]->core().handoff().done());
    mesh.nodes[0]->leave([] {});
    mesh.world.run_for(5s);
    CHECK(mesh.homes() == std::vector{stays});
    CHECK(mesh.nodes[stays]->core().homes().under_replicated() > 0);
    REQUIRE(start_beside(mesh, away, stays));
    mesh.world.run_for(60s);
    CHECK(mesh.homes().size() == 2);
    CHECK(mesh.nodes[stays]->core().homes().under_replicated() == 0);
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a mesh of two is cut and a third joins one half: the other half has that half's tag after the cut") {
    SmallMesh mesh(1, 3);
    for (const std::size_t i : {0U, 1U}) REQUIRE(start_beside(mesh, i, 0));
    mesh.world.run_for(20s);
    mesh.tag(1, 1s);
    mesh.clients.expect_old_answers();
    mesh.network.split_off({1});
    REQUIRE(start_beside(mesh, 2, 0));
    mesh.world.run_for(5s);
    mesh.tag(0, 1s);
    REQUIRE(mesh.all_acknowledged());
    mesh.network.split_off({});
    mesh.world.run_for(60s);
    CHECK(mesh.seen() == 3);
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("the seed is off and the others move at once: each goes on alone; when it is back the last tag wins") {
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    mesh.tag(0, 1s);
    mesh.clients.expect_old_answers();
    for (const auto& node : mesh.nodes) node->power_cut();
    for (const std::size_t i : {1U, 2U}) {
        mesh.nodes[i]->move();
        REQUIRE(start_beside(mesh, i, 0));
    }
    mesh.world.run_for(150s);
    REQUIRE(mesh.nodes[1]->core().gossip().counts().alive == 0);
    for (const std::size_t i : {1U, 2U}) mesh.tag(i, 1s);
    REQUIRE(mesh.all_acknowledged());
    REQUIRE(start_beside(mesh, 0, 0));
    mesh.world.run_for(120s);
    CHECK(mesh.seen() == 3);
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("both seeds are replaced at once and take a tag by themselves: the others find them, and it is seen") {
    SmallMesh mesh(1, 5);
    REQUIRE(mesh.start_all());
    mesh.tag(2, 1s);
    mesh.clients.expect_old_answers();
    mesh.network.split_off({0, 1});
    for (const std::size_t i : {0U, 1U}) {
        mesh.nodes[i]->power_cut();
        mesh.nodes[i]->wipe();
    }
    for (const std::size_t i : {0U, 1U}) REQUIRE(start_beside(mesh, i, 1 - i));
    mesh.world.run_for(35s);
    mesh.tag(0, 6s);
    REQUIRE(mesh.all_acknowledged());
    mesh.network.split_off({});
    mesh.world.run_for(180s);
    CHECK(mesh.seen() == 5);
    CHECK_FALSE(mesh.world.failure());
}

}  // namespace fastreg::sim
