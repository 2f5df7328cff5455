// All that one run of the campaign has: the nodes, their network, their clients, and who watches them.
#pragma once

#include <optional>
#include <vector>

#include "tests/sim/faults.h"
#include "tests/sim/gc_clients.h"
#include "tests/sim/invariants.h"

namespace fastreg::sim {

class Stage {
  public:
    /// No node runs yet.
    Stage(World& in, const Plan& by);
    ~Stage();
    Stage(const Stage&) = delete;
    Stage& operator=(const Stage&) = delete;

    /// Unless it runs; again each second while its store does not open.
    void start(std::size_t node);
    /// After half a second to six and a half.
    void start_later(std::size_t node);
    [[nodiscard]] std::vector<Endpoint> seeds() const { return {nodes[0]->gossip(), nodes[1]->gossip()}; }
    [[nodiscard]] bool all_running() const;
    [[nodiscard]] bool honest(std::size_t node) const { return network.lie_of(node) == Lie::none; }

    World& world;
    const Plan& plan;
    Nodes nodes;
    Network network;
    Clients clients;
    GcClients gc_clients;
    Invariants invariants;
    std::optional<std::size_t> switched_off;  // does not start
    bool healed = false;      // the faults have stopped
    bool handed_off = false;  // some node has begun to
};

}  // namespace fastreg::sim
