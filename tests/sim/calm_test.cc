// A mesh without faults in virtual time: what a push must not wait for.
#include <doctest/doctest.h>

#include <algorithm>

#include "base/log.h"
#include "tests/sim/clients.h"
#include "tests/support/seeds.h"

namespace fastreg::sim {

namespace {

struct CalmMesh {
    explicit CalmMesh(std::uint64_t seed, std::size_t count)
        : world(seed, counts, false), network(world, NetOptions{}, count), clients(world, nodes, 100'000, 2) {
        log::set_level(log::Level::off);
        for (std::size_t i = 0; i < count; ++i) {
            node::CoreOptions options;
            options.name = "node" + std::to_string(i);
            nodes.push_back(std::make_unique<SimNode>(world, network, i, options));
        }
        for (auto& node : nodes) REQUIRE(node->start({nodes[0]->gossip()}));
        world.run_for(10s);
    }
    ~CalmMesh() { nodes.clear(); }  // before the network and the clients they speak to
    CalmMesh(const CalmMesh&) = delete;
    CalmMesh& operator=(const CalmMesh&) = delete;

    /// Pushes an image and says how long it took until its tag was acknowledged.
    Duration push(std::size_t node) {
        const auto acknowledged = [this] {
            std::size_t done = 0;
            for (const auto& [key, writes] : clients.keys()) {
                done += static_cast<std::size_t>(std::ranges::count_if(
                    writes, [](const WriteTruth& write) { return write.end != Instant::never(); }));
            }
            return done;
        };
        const std::size_t before = acknowledged();
        const Instant start = world.now();
        clients.push_image(node);
        while (acknowledged() == before && world.now() < start + 10s) world.run_for(1ms);
        return world.now() - start;
    }

    Counts counts;
    World world;
    Nodes nodes;
    Network network;
    Clients clients;
};

}  // namespace

TEST_CASE("the second copy of a push comes from the node that asks for it, before the directory knows who has it") {
    // A home that asked only the directory found nobody, the news of the push being 50 ms behind it, and
    // asked again after half a second: every second push in a mesh of eight took that long.
    for (std::uint64_t seed = 1; seed <= test::seeds(15); ++seed) {
        CalmMesh mesh(seed, 8);
        Duration longest{};
        for (std::size_t push = 0; push < 40; ++push) {
            longest = std::max(longest, mesh.push(push % mesh.nodes.size()));
        }
        CAPTURE(seed);
        CHECK(millis_of(longest) < 100);
    }
}

}  // namespace fastreg::sim
