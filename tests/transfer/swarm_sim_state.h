// What the files of SwarmSim share: a node, and a chunk on its way.
#pragma once

#include "swarm_sim.h"

namespace fastreg::transfer {

inline constexpr unsigned kQuanta = 16;  // of a chunk

struct SwarmSim::Flow {
    std::size_t from = 0;
    std::size_t to = 0;
    RequestId request = 0;
    ChunkIndex chunk = 0;
    ChunkIndex version = 0;  // of its bytes, as for link()
    std::uint64_t length = 0;
    unsigned written = 0;  // to the socket
    unsigned sent = 0;
    unsigned received = 0;
    unsigned under_way = 0;
    bool cancelled = false;
    bool in_turns = false;
    Instant overdue{};  // its next window; the first one is at once
};

struct SwarmSim::Node : LocalBlobs {
    explicit Node(const SwarmSim& s) : sim(s) {}
    std::optional<std::uint64_t> complete_size(const Digest&) const override {
        if (complete) return sim.grid_.blob_size();
        return {};
    }

    const SwarmSim& sim;
    std::unique_ptr<Transfer> core;
    Outbox out;
    Fault fault;
    bool complete = false;
    bool dead = false;
    bool killed = false;
    std::vector<bool> linked;  // by node: a message has gone one way or the other
    bool reads = false;
    bool passes = false;  // its disk is full
    std::uint64_t read_from = 0;
    std::uint64_t read_to = UINT64_MAX;
    Instant started;
    Instant moved = Instant::never();  // a piece of a chunk came
    Instant timer = Instant::never();
    ChunkMap have;
    std::map<ChunkIndex, ChunkIndex> forged;  // of these, with their version
    std::shared_ptr<Flow> kept;               // of the last trial that held
    std::vector<std::shared_ptr<Flow>> flows;
    std::size_t turn = 0;
    bool uplink_busy = false;
    std::uint64_t quanta = 0;  // sent
    Duration uplink_owed{};    // for messages that passed while chunks were on their way
    Instant downlink_free{};
    Instant processor_free{};
    std::map<RequestId, FetchChunk> fetches;
    std::set<RequestId> discarded;  // their bytes end no stall
    std::set<NodeId> let_down_by;
    Outcome result;
};

}  // namespace fastreg::transfer
