#include "transfer/preemption.h"

#include <algorithm>
#include <vector>

namespace fastreg::transfer {
namespace {

constexpr std::size_t kLargeSwarm = 33;  // nodes heard of; of fewer, most are neighbours of each other

}  // namespace

bool Preemption::claim(const NodeId& node, const Swarm& swarm, const Context& context) {
    if (swarm.heard_of() < kLargeSwarm || swarm.listed_complete(node) || !context.near(node)) return false;
    return swarm.has_place(context.options) && ++claims_ <= context.options.places();
}

std::optional<NodeId> Preemption::displaced_by(const NodeId& newcomer, const Swarm& swarm, Context& context) {
    if (swarm.has_place(context.options) || !swarm.is_new(newcomer)) return {};
    // Anybody can call itself a newcomer: ten liars could else cut every link of a swarm that works.
    const auto proven = [](const auto& one) { return !one.second.dialled && one.second.gave_chunk; };
    const bool few_proven =
        static_cast<std::size_t>(std::ranges::count_if(swarm.all(), proven)) <= context.options.places() / 2;
    std::vector<NodeId> nodes;
    for (const auto& [node, neighbour] : swarm.all()) {
        const bool needed = neighbour.far || neighbour.authority() || context.peer(node).outstanding() > 0;
        if (!neighbour.dialled && !needed && !(neighbour.gave_chunk && few_proven)) nodes.push_back(node);
    }
    if (nodes.empty()) return {};
    return nodes[context.rng.below(nodes.size())];
}

}  // namespace fastreg::transfer
