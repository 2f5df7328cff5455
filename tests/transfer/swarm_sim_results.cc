// What a run of the simulated swarm came to.
#include <algorithm>

#include "swarm_sim_state.h"

namespace fastreg::transfer {

ChunkIndex SwarmSim::spread() const {
    ChunkMap all(grid_.count());
    for (std::size_t n = 1; n < nodes_.size(); ++n) {
        if (nodes_[n]->dead || nodes_[n]->fault.forged_chain) continue;
        for (ChunkIndex i = 0; i < grid_.count(); ++i) {
            if (nodes_[n]->have.has(i)) all.set(i);
        }
    }
    return all.set_count();
}

std::set<NodeId> SwarmSim::withholders() const {
    std::set<NodeId> found;
    for (const auto& node : nodes_) {
        if (!node->dead) found.insert(node->let_down_by.begin(), node->let_down_by.end());
    }
    return found;
}

bool SwarmSim::withheld(std::size_t by, std::size_t from) const { return nodes_[from]->let_down_by.contains(id(by)); }

std::set<NodeId> SwarmSim::called_silent() const {
    std::set<NodeId> found;
    for (const auto& node : nodes_) {
        for (const PeerTotals& peer : node->core->peers(now_)) {
            if (!node->dead && peer.silent_until > now_) found.insert(peer.node);
        }
    }
    return found;
}

SwarmSim::Ratios SwarmSim::ratios() const {
    Ratios ratios;
    std::vector<double> times;
    double bytes = 0;
    for (std::size_t n = 1; n < nodes_.size(); ++n) {
        const Node& node = *nodes_[n];
        if (node.started == Instant{} || node.dead || node.fault.forged_chain) continue;
        if (!node.result.completed) {
            ++ratios.unfinished;
            continue;
        }
        bytes += static_cast<double>(node.result.bytes);
        times.push_back(seconds_of(node.result.took) / seconds_of(options_.blob_time));
    }
    if (times.empty()) return ratios;
    std::ranges::sort(times);
    ratios.p50 = times[times.size() / 2];
    ratios.p99 = times[(times.size() * 99) / 100];
    ratios.max = times.back();
    const double needed = static_cast<double>(grid_.blob_size()) * static_cast<double>(times.size());
    ratios.duplicates = bytes / needed - 1;
    return ratios;
}

}  // namespace fastreg::transfer
