// The nodes of a plan, and their starts.
#include "tests/sim/stage.h"

#include <algorithm>

namespace fastreg::sim {

Stage::Stage(World& in, const Plan& by)
    : world(in),
      plan(by),
      network(world, {plan.latency, plan.latency / 2, plan.rate, 0}, plan.nodes),
      clients(world, nodes, plan.blob_max, plan.replicas),
      gc_clients(world, nodes, clients),
      invariants(world, network, nodes, clients, gc_clients) {
    world.after_step = [this] { invariants.check_step(); };
    for (std::size_t i = 0; i < plan.nodes; ++i) {
        node::CoreOptions options;
        options.name = "node" + std::to_string(i);
        options.zone = i % 2 == 0 ? "a" : "b";
        options.replicas = plan.replicas;
        if (plan.gc) options.gc_grace = plan.gc_grace;
        nodes.push_back(std::make_unique<SimNode>(world, network, i, options));
    }
}

/// Processes end before the network and the clients that they speak to.
Stage::~Stage() {
    world.after_step = nullptr;
    nodes.clear();
}

void Stage::start(std::size_t node) {
    if (!nodes[node]->gone() || switched_off == node || world.failure()) return;
    if (!nodes[node]->start(seeds())) {
        world.after(1s, [this, node] { start(node); });
        return;
    }
    invariants.check_durable(node);
}

void Stage::start_later(std::size_t node) {
    world.after(Duration{500'000'000 + static_cast<std::int64_t>(world.rng.below(6'000'000'000))},
                [this, node] { start(node); });
}

bool Stage::all_running() const {
    return std::ranges::all_of(nodes, [](const auto& node) { return node->running(); });
}

}  // namespace fastreg::sim
