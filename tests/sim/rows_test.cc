// Rows of a repository through losses that chance meets too rarely: of a disk while another owner is away, and of
// power everywhere after two owners were away together.
#include <doctest/doctest.h>

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "tests/sim/rows_story.h"
#include "tests/sim/small_mesh.h"

namespace fastreg::sim {

namespace {

using Mesh = SmallMesh;

/// A mesh that keeps tombstones for half an hour, and so "days" are longer than that.
struct MeshOfDays : SmallMesh {
    static constexpr Duration kDays = 55min;

    MeshOfDays(std::uint64_t seed, std::size_t count) : SmallMesh(seed, count, 2, 100'000'000, 24h, half_an_hour()) {}

    static repo::Options half_an_hour() {
        repo::Options options;
        options.tombstone_keep_ms = 30ULL * 60 * 1000;
        return options;
    }
    /// With a tag that has long been everywhere; the owners of its repository in any order.
    std::vector<std::size_t> begin(std::uint64_t seed) {
        if (!start_all()) return {};
        world.run_for(5min);
        auto owners = owners_at(0);
        tag(owners[0], 9min);
        std::rotate(owners.begin(), owners.begin() + static_cast<std::ptrdiff_t>(seed % 3), owners.end());
        return all_acknowledged() ? owners : std::vector<std::size_t>{};
    }
    bool start_again(std::size_t i) { return nodes[i]->start({nodes[(i + 1) % nodes.size()]->gossip()}); }
    /// Asked for a minute, nobody tells of the tag that was deleted.
    Broken stays_deleted() {
        read_for(60);
        if (world.failure()) return world.failure();
        std::size_t count = 0;
        for (const auto& node : nodes) {
            clients.read_tag(node->index(), kStoryRepo, "v1", [&](const auto& got) { count += got && !*got ? 1 : 0; });
        }
        world.run_for(5s);
        if (count != nodes.size()) return "not all nodes say that the tag is deleted";
        return world.failure();
    }
};

}  // namespace

Broken lost_disk_while_another_is_away(std::uint64_t seed) {
    constexpr std::size_t kNodes = 4;
    Mesh mesh(seed, kNodes);
    auto& nodes = mesh.nodes;
    if (!mesh.start_all()) return "a node does not start";
    auto owners = mesh.owners_at(0);
    std::rotate(owners.begin(), owners.begin() + static_cast<std::ptrdiff_t>(seed % 3), owners.end());
    const std::size_t away = owners[0], missed = owners[1], lost = owners[2];
    const std::size_t fourth = 6 - away - missed - lost;
    const auto cut = [&](bool is_cut) {
        for (const std::size_t other : {away, lost, fourth}) {
            mesh.network.block(missed, other, is_cut);
            mesh.network.block(other, missed, is_cut);
        }
    };
    mesh.tag(away, 1s);
    cut(true);
    mesh.tag(away, 1s);
    if (!mesh.all_acknowledged()) return "a write was not acknowledged by two of three owners";
    nodes[away]->power_cut();
    nodes[lost]->power_cut();
    nodes[lost]->wipe();
    cut(false);
    mesh.world.run_for(500ms);
    if (!nodes[lost]->start({nodes[missed]->gossip(), nodes[fourth]->gossip()})) return "a new disk does not start";
    mesh.read_for(20);
    if (!nodes[away]->start({nodes[missed]->gossip()})) return "who was away does not start";
    mesh.world.run_for(20s);
    const bool all = mesh.seen() == kNodes;
    if (!mesh.world.failure() && !all) return "an acknowledged tag is not seen when all are back: " + mesh.unseen;
    return mesh.world.failure();
}

Broken power_goes_after_two_owners_were_away(std::uint64_t seed) {
    constexpr std::size_t kNodes = 6;
    Mesh mesh(seed, kNodes);
    auto& nodes = mesh.nodes;
    if (!mesh.start_all()) return "a node does not start";
    auto owners = mesh.owners_at(0);
    std::rotate(owners.begin(), owners.begin() + static_cast<std::ptrdiff_t>(seed % 3), owners.end());
    const std::size_t first = owners[0], second = owners[1], third = owners[2];
    mesh.tag(first, 10s);
    nodes[first]->power_cut();
    nodes[second]->power_cut();
    mesh.world.run_for(160s);  // noticed, and given up
    mesh.tag(third, 10s);
    if (!mesh.all_acknowledged()) return "a write was not acknowledged by two of three owners";
    const auto later = mesh.owners_at(third);
    for (auto& node : nodes) {
        if (node->running()) node->power_cut();
    }
    const auto start = [&](bool successors) {
        for (std::size_t i = 0; i < kNodes; ++i) {
            const bool successor = std::ranges::find(later, i) != later.end();
            if (i == third || successor != successors) continue;
            if (!nodes[i]->start({nodes[first]->gossip(), nodes[second]->gossip()})) return false;
        }
        return true;
    };
    if (!start(false)) return "a node does not start again";
    mesh.read_for(20);
    if (!start(true)) return "a node does not start again";
    mesh.read_for(20);
    const bool all = mesh.seen() == kNodes - 1;
    if (!mesh.world.failure() && !all) return "all but one are back, and a tag is not seen: " + mesh.unseen;
    return mesh.world.failure();
}

Broken deleted_while_one_was_away_for_days(std::uint64_t seed) {
    constexpr std::size_t kNodes = 4;
    MeshOfDays mesh(seed, kNodes);
    const auto owners = mesh.begin(seed);
    if (owners.empty()) return "a node does not start, or a tag was not acknowledged";
    const std::size_t away = owners[0];
    mesh.nodes[away]->power_cut();
    mesh.world.run_for(160s);
    if (!mesh.remove_tag(owners[1])) return "a delete was not acknowledged";
    mesh.world.run_for(MeshOfDays::kDays);
    if (seed % 2 == 0) {  // nobody remembers by having run on
        for (auto& node : mesh.nodes) {
            if (node->index() == away) continue;
            node->power_cut();
            if (!mesh.start_again(node->index())) return "a node does not start again";
        }
    }
    if (!mesh.start_again(away)) return "who was away does not start";
    return mesh.stays_deleted();
}

TEST_CASE("a tag that was deleted while a node was away for days stays deleted when it is back" *
          doctest::test_suite("long")) {
    survives(deleted_while_one_was_away_for_days);
}

TEST_CASE("a mesh that was switched off for days has all its tags" * doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        INFO(seed);
        constexpr std::size_t kNodes = 5;
        MeshOfDays mesh(seed, kNodes);
        REQUIRE_FALSE(mesh.begin(seed).empty());
        for (auto& node : mesh.nodes) node->power_cut();
        mesh.world.run_for(MeshOfDays::kDays);
        for (std::size_t i = 0; i < kNodes; ++i) {
            REQUIRE(mesh.start_again(i));
            if (seed > 2) mesh.world.run_for(30s);
        }
        mesh.read_for(20);
        CHECK(mesh.seen() == kNodes);
        INFO(mesh.unseen);
        CHECK_FALSE(mesh.world.failure());
    }
}

TEST_CASE("most nodes were away for days: what the others deleted stays deleted, and what they never had is kept" *
          doctest::test_suite("long")) {
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        INFO(seed);
        const bool third_is_there = seed <= 2;
        MeshOfDays mesh(seed, third_is_there ? 3 : 6);
        const auto owners = mesh.begin(seed);
        REQUIRE_FALSE(owners.empty());
        std::vector<std::size_t> away(owners.begin(), owners.begin() + (third_is_there ? 2 : 3));
        for (std::size_t i = 0; i < mesh.nodes.size() && !third_is_there && away.size() < 4; ++i) {
            if (std::ranges::find(away, i) == away.end()) away.push_back(i);  // four of six
        }
        for (const auto i : away) mesh.nodes[i]->power_cut();
        mesh.world.run_for(160s);
        if (third_is_there) REQUIRE(mesh.remove_tag(owners[2]));
        mesh.world.run_for(MeshOfDays::kDays);
        for (const auto i : away) {
            REQUIRE(mesh.start_again(i));
            mesh.world.run_for(5s);
        }
        if (third_is_there) {
            const auto broken = mesh.stays_deleted();
            INFO((broken ? *broken : std::string()));
            CHECK_FALSE(broken);
            continue;
        }
        mesh.world.run_for(60s);
        CHECK(mesh.seen() == mesh.nodes.size());
        INFO(mesh.unseen);
    }
}

TEST_CASE("a new node loses power as soon as it has a row, and later meets one of four others: it tells no old tag") {
    int owned = 0;
    for (std::uint64_t seed = 1; seed <= 6; ++seed) {
        INFO(seed);
        SmallMesh mesh(seed, 5);
        SimNode& newcomer = *mesh.nodes[4];
        for (std::size_t i = 0; i < 4; ++i) REQUIRE(mesh.nodes[i]->start({mesh.nodes[0]->gossip()}));
        mesh.world.run_for(20s);
        mesh.tag(0, 1s);
        REQUIRE(newcomer.start({mesh.nodes[0]->gossip()}));
        const auto has_row = [&] { return newcomer.core().repo().stats().rows > 0; };
        for (int step = 0; step < 900 && !has_row(); ++step) mesh.world.run_for(1ms);
        if (!has_row()) continue;  // it is no owner
        ++owned;
        mesh.world.run_for(50ms);
        newcomer.power_cut();
        mesh.world.run_for(5s);
        mesh.tag(0, 1s);
        REQUIRE(mesh.all_acknowledged());

        for (std::size_t i = 0; i < 4; ++i) mesh.nodes[i]->power_cut();
        for (const std::size_t i : {1U, 4U}) REQUIRE(mesh.nodes[i]->start({mesh.nodes[0]->gossip()}));
        mesh.read_for(20);
        for (const std::size_t i : {0U, 2U, 3U}) REQUIRE(mesh.nodes[i]->start({mesh.nodes[0]->gossip()}));
        mesh.world.run_for(20s);
        CHECK(mesh.seen() == 5);
        CHECK(mesh.world.failure().value_or("") == "");
    }
    CHECK(owned > 0);
}

TEST_CASE("two nodes lose power when two others have just joined them: back by themselves, they tell no old tag") {
    // They had only each other on their disks, and the newcomers went on with their word.
    int went_on = 0;
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        INFO(seed);
        SmallMesh mesh(seed, 4);
        const auto start = [&](std::size_t i) { REQUIRE(mesh.nodes[i]->start({mesh.nodes[0]->gossip()})); };
        for (const std::size_t i : {0U, 1U}) start(i);
        mesh.world.run_for(20s);
        mesh.tag(0, 5s);
        for (const std::size_t i : {2U, 3U}) start(i);
        const auto has_copied = [&](std::size_t i) {
            const auto rows = mesh.nodes[i]->core().repo().stats();
            return rows.rows > 0 && rows.shards_copying == 0;
        };
        for (int step = 0; step < 900 && !(has_copied(2) && has_copied(3)); ++step) mesh.world.run_for(1ms);
        if (!has_copied(2) || !has_copied(3)) continue;  // not both are owners
        for (const std::size_t i : {0U, 1U}) mesh.nodes[i]->power_cut();
        mesh.tag(2, 10s);
        went_on += mesh.all_acknowledged();

        for (const std::size_t i : {2U, 3U}) mesh.nodes[i]->power_cut();
        for (const std::size_t i : {0U, 1U}) start(i);
        mesh.read_for(20);
        CHECK(mesh.world.failure().value_or("") == "");
    }
    CHECK(went_on > 0);
}

TEST_CASE("two new nodes lose power as soon as they have a row, and later meet only each other: they tell no old tag") {
    // With one peer on their disks they would be two of a mesh of three, whose survivors answer.
    int owned = 0;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        INFO(seed);
        SmallMesh mesh(seed, 6);
        for (std::size_t i = 0; i < 4; ++i) REQUIRE(mesh.nodes[i]->start({mesh.nodes[0]->gossip()}));
        mesh.world.run_for(20s);
        mesh.tag(0, 1s);
        for (const std::size_t i : {4U, 5U}) REQUIRE(mesh.nodes[i]->start({mesh.nodes[0]->gossip()}));
        const auto has_row = [&](std::size_t i) { return mesh.nodes[i]->core().repo().stats().rows > 0; };
        for (int step = 0; step < 900 && !has_row(4) && !has_row(5); ++step) mesh.world.run_for(1ms);
        if (!has_row(4) && !has_row(5)) continue;  // neither is an owner
        mesh.world.run_for(50ms);
        for (const std::size_t i : {4U, 5U}) mesh.nodes[i]->power_cut();
        mesh.world.run_for(5s);
        mesh.tag(0, 10s);
        owned += mesh.all_acknowledged();

        for (std::size_t i = 0; i < 4; ++i) mesh.nodes[i]->power_cut();
        for (const std::size_t i : {4U, 5U}) REQUIRE(mesh.nodes[i]->start({mesh.nodes[4]->gossip()}));
        mesh.read_for(20);
        CHECK(mesh.world.failure().value_or("") == "");
    }
    CHECK(owned > 0);
}

TEST_CASE("one owner missed a tag, one is away, one has a new disk: the tag is seen or nothing is said") {
    survives(lost_disk_while_another_is_away);
}

TEST_CASE("power goes everywhere after two owners missed a tag together: all but one node tell it without the third") {
    survives(power_goes_after_two_owners_were_away, 3);
}

}  // namespace fastreg::sim
