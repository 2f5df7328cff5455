// What must hold whatever happens, looked at after every event. What must hold once the faults have stopped is in
// ending.cc.
#pragma once

#include <map>
#include <unordered_map>

#include "tests/sim/clients.h"
#include "tests/sim/gc_clients.h"

namespace fastreg::sim {

class Invariants {
  public:
    Invariants(World& world, Network& network, Nodes& nodes, Clients& clients, GcClients& gc_clients);

    /// After every event: all of the node that it spoke to, and that no request is open for too long.
    void check_step();
    /// The node has just started again on the disk it had.
    void check_durable(std::size_t node);
    /// Everybody who runs sees everybody who runs, and nobody else; else who does not.
    [[nodiscard]] std::string disagreement() const;

    /// Its disk failed, filled up or flipped: what it acknowledged alone may be gone.
    void distrust_disk(std::size_t node) { bad_disks_.insert(node); }
    [[nodiscard]] bool trusts_disk(std::size_t node) const { return !bad_disks_.contains(node); }
    /// For so long some nodes do not reach others, and a pull may be refused though a copy lives.
    void expect_trouble(Duration span);
    /// What it acknowledged may be on another disk from now on.
    void expect_handoff(std::size_t node) { handed_off_.insert(node); }
    /// Peers may blame it and be right.
    void expect_blame(std::size_t node) { liars_.insert(node); }
    /// Who deals no more with whom that did nothing wrong. Only while a chain is in doubt.
    [[nodiscard]] std::optional<std::string> shuns_honest() const;

  private:
    struct Seen {
        std::uint64_t life = 0;
        BootEpoch epoch = 0;
        std::uint64_t incarnation = 0;
        bool confirmed = false;  // by the member in its present life, in which its incarnation only grows
    };
    struct Subject {
        std::uint64_t life = ~std::uint64_t{0};
        NodeId id;
    };
    struct Stored {
        std::uint64_t life = 0, disk_life = 0, removals = 0, blobs = 0;
        bool operator==(const Stored&) const = default;
    };
    void on_sent(std::size_t node, const wire::TransferMessage& message);
    void on_heard(std::size_t node, const wire::Frame& frame, const std::function<void()>& hear);
    [[nodiscard]] std::optional<std::string> honest_with(SimNode& node,
                                                         bool (*wrong)(const transfer::PeerTotals&)) const;
    [[nodiscard]] std::function<void()> watch_pull(std::size_t node, const BlobTruth& blob);
    [[nodiscard]] bool could_give(SimNode& home, SimNode& to, const Digest& digest) const;
    [[nodiscard]] bool store_changed(SimNode& node);
    void check_node(SimNode& node);
    void check_sums(SimNode& node);
    void check_room(SimNode& node);
    void check_view(SimNode& node);
    void check_queues(SimNode& node);
    void check_catalog(SimNode& node);

    World& world_;
    Network& network_;
    Nodes& nodes_;
    Clients& clients_;
    GcClients& gc_clients_;
    std::map<std::size_t, Stored> stored_;  // by number of the node, as of the last look
    std::vector<std::unordered_map<NodeId, Seen>> seen_;  // by number of the node that saw it
    std::vector<Subject> subjects_;       // by number of the node, as of the last look
    std::unordered_map<NodeId, SimNode*> by_id_;  // those that run
    std::set<std::size_t> bad_disks_;
    std::set<std::size_t> handed_off_;
    std::set<std::size_t> liars_;
    Instant calm_from_;
};

}  // namespace fastreg::sim
