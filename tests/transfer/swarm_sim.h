// A small swarm in virtual time: real transfer cores, a fluid-like network, a directory and a store
// that are always right, and nodes that lie or die on demand. Seeded; one run is one replay.
//
// Network as in the study the rules come from: every node has an uplink and a downlink, a chunk moves
// in 16 quanta, an uplink serves its transfers round robin, each with a window of 4 quanta.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <queue>
#include <set>
#include <vector>

#include "transfer/transfer.h"

namespace fastreg::transfer {

struct SimOptions {
    std::size_t nodes = 16;  // downloaders; one source more
    ChunkIndex chunks = 256;
    Duration blob_time = 2147ms;  // of the blob at line rate
    Duration rtt = 500us;
    std::size_t rack = 0;        // so many neighbouring nodes have a shorter way to each other
    Duration rtt_in_rack = 100us;
    /// Messages, and TCP's acknowledgements of chunks, take room on the links, in the size that they are encoded to.
    bool messages_have_size = false;
    /// Chunks that the core gives a window go as over TCP, the oldest first; else all share the uplink evenly.
    bool window_turns = false;
    std::uint64_t chunk_bytes = kChunkSizeMin;  // what a chunk stands for there
    Duration message_time{};     // that a node's processor is busy with each it gets
    std::uint64_t seed = 1;
    Duration start_spread = 1ms;
    Duration head_start{};  // of node 1
    Options options{};
    std::uint64_t download_limit = 0;  // bytes a second, of each node; 0: that of `options`, which all share
    /// What a node's kernel takes for each peer before it is sent: a chunk in there counts as served.
    std::uint64_t socket_buffer = 0;  // bytes, of chunks of kChunkSizeMin
    bool names_downloaders = true;  // the directory does, besides complete holders
    /// Not 0: node 0 has nothing at first, and gets the blob in order from a registry, at so many times the line rate.
    /// Should it die, the next honest node goes on after `take_over`.
    double registry = 0;
    Duration take_over = 700ms;  // directory::Options::renewed_after_link
    /// Racks, or nodes where there are none, are in them by turns. What leaves a zone takes one link of `zone_link`
    /// times the line rate. Chunks queue there; messages do not, as under fair queueing.
    std::size_t zones = 1;
    double zone_link = 1;
    std::size_t idle_members = 0;  // more of them in the zones, which have nothing to do with the blob
    Duration rtt_between_zones = 2ms;
};

/// How a node misbehaves.
struct Fault {
    bool bad_chunks = false;     // what it serves does not hold
    bool forged_chain = false;   // a complete holder with other bytes and links that fit them, but for one chunk:
    std::optional<ChunkIndex> forged_to;  // this, or the last. Those behind it are true
    bool silent = false;         // takes requests, sends no byte
    bool trickles = false;       // one byte per 300 ms, true map
    bool withholds_last = false; // takes requests for the last chunk, and sends no byte of it
    double uplink = 1;           // times the line rate
    double downlink = 1;
    double bad_share = 1;        // of its chunks, with bad_chunks
    std::optional<Instant> dies; // seen one RTT later by those that have a link to it, or dial it
    std::optional<Instant> stops;      // or is cut off: nothing comes from it, and nobody is told
    std::optional<Instant> disk_full;  // from then on the blob passes through to its reader
    Duration late{};                   // it begins so much later than the others
    ChunkIndex has_first = 0;          // chunks that it has when it begins
    [[nodiscard]] bool gives_wrong_bytes() const { return bad_chunks || forged_chain; }
    [[nodiscard]] bool lies() const { return gives_wrong_bytes() || silent || trickles || withholds_last; }
};

class SwarmSim {
  public:
    explicit SwarmSim(SimOptions options);
    ~SwarmSim();

    /// Node 0 is the source; 1..nodes download. Set before run().
    Fault& fault(std::size_t node);
    /// Additional complete holders from the start.
    void make_complete(std::size_t node);
    /// A reader that consumes what is verified, from 0 on.
    void add_reader(std::size_t node, std::uint64_t offset = 0, std::uint64_t end = UINT64_MAX);
    /// Called after every event until it says true.
    std::function<bool()> stop_when;
    void kill(std::size_t node);
    /// Until everybody that can has ended, or `limit`.
    void run(Duration limit);
    /// After run(): for what falls due when all have ended.
    void go_on(Duration span);

    struct Outcome {
        bool completed = false;
        bool failed = false;
        Duration took{};
        Duration first_byte{};
        Duration first_payload{};          // until a piece of any chunk came, which is no stall
        Duration stall{};                  // the longest from one piece to the next, while another had a chunk more
        std::uint64_t bytes = 0;           // of chunks, that crossed the downlink
        std::uint64_t prefix = 0;          // streamable
        std::uint64_t prefix_before_end = 0;  // the largest one reported before completion
        std::size_t deceived = 0;          // forged chunks that it took for true, and may have passed on
        std::vector<NodeId> blamed;
        std::vector<NodeId> dropped;
    };
    [[nodiscard]] const Outcome& outcome(std::size_t node) const;
    [[nodiscard]] const ChunkMap& have(std::size_t node) const;
    [[nodiscard]] NodeId id(std::size_t node) const;
    [[nodiscard]] Duration bound() const { return options_.blob_time; }
    [[nodiscard]] std::uint64_t blob_size() const;
    [[nodiscard]] ChunkIndex chunks() const { return options_.chunks; }
    /// Distinct chunks held by honest downloaders that are alive.
    [[nodiscard]] ChunkIndex spread() const;
    [[nodiscard]] std::uint64_t messages() const { return messages_; }
    [[nodiscard]] std::uint64_t busy() const { return busy_; }
    /// How often a node asked another to be its neighbour: in a real mesh each may need a new link.
    [[nodiscard]] std::uint64_t dials() const { return dials_; }
    /// The nodes that took a request of one that still lives, and sent nothing of the chunk, or next to nothing.
    [[nodiscard]] std::set<NodeId> withholders() const;
    [[nodiscard]] bool withheld(std::size_t by, std::size_t from) const;
    /// Now, by any node that lives.
    [[nodiscard]] std::set<NodeId> called_silent() const;
    /// How often a node sent the blob.
    [[nodiscard]] double sent(std::size_t node) const;
    /// How often the blob went to another zone than the source's, for each such zone.
    [[nodiscard]] double crossed() const;
    /// And from those to the source's.
    [[nodiscard]] double came_back() const;
    [[nodiscard]] Instant now() const { return now_; }
    [[nodiscard]] const Transfer& core(std::size_t node) const;

    struct Ratios {
        double p50 = 0;
        double p99 = 0;
        double max = 0;
        std::size_t unfinished = 0;
        double duplicates = 0;  // bytes over what was needed, of all honest downloaders
    };
    [[nodiscard]] Ratios ratios() const;

  private:
    struct Node;
    struct Flow;
    struct Event {
        Instant at;
        std::uint64_t order = 0;
        std::function<void()> run;
        bool operator<(const Event& other) const {  // the earliest on top of the queue
            return at != other.at ? at > other.at : order > other.order;
        }
    };
    void at(Instant when, std::function<void()> what);
    void break_link(std::size_t n, std::size_t to);
    void choose_next_fetcher();
    void fetch_from_registry(std::size_t n, ChunkIndex chunk);
    void pass_on(std::size_t n);
    /// Since when another node has a chunk that this one lacks.
    [[nodiscard]] Instant behind_since(const Node& node) const;
    void note_payload(Node& node) const;
    void step();
    void drain(std::size_t n);
    void handle(std::size_t n, Action& action);
    void say(std::size_t from, std::size_t to, wire::TransferMessage message);
    void take_room(std::size_t from, std::size_t to, std::uint64_t bytes);
    [[nodiscard]] std::size_t zone_of(std::size_t node) const;
    /// When a quantum that leaves `from` now is at the downlink of `to`.
    [[nodiscard]] Instant carry(std::size_t from, std::size_t to, Duration quantum);
    [[nodiscard]] Duration round_trip(std::size_t a, std::size_t b) const;
    void start_flow(std::size_t from, const ServeChunk& serve);
    void stop_flow(std::size_t from, const CancelServe& stop);
    void fill_socket(std::size_t n, std::size_t to);
    [[nodiscard]] static bool first_of_its_socket(const Node& node, const Flow& flow);
    void trickle(std::size_t to, std::size_t from, RequestId request);
    [[nodiscard]] bool may_send(const Node& node, const Flow& flow) const;
    [[nodiscard]] bool has_turn(const Node& node, const Flow& flow) const;
    void pump_uplink(std::size_t n);
    /// `bytes`: that crossed the network for it.
    void land(std::size_t to, std::shared_ptr<Flow> flow, const FetchChunk& fetch, std::uint64_t bytes);
    void land_kept(std::size_t n, const FetchChunk& fetch);
    void on_quantum(std::size_t to, const std::shared_ptr<Flow>& flow);
    /// The chunk at which the chain of this node joins the true one; 0 for who forges nothing.
    [[nodiscard]] ChunkIndex forged_to(const Node& node) const;
    /// S_i of the truth (version 0), or of the forgery that is wrong up to chunk `version`.
    [[nodiscard]] static Bytes link(ChunkIndex version, ChunkIndex i);
    [[nodiscard]] Chain chain(ChunkIndex version) const;
    [[nodiscard]] bool holds(const Flow& flow, const FetchChunk& fetch);
    [[nodiscard]] std::size_t index_of(const NodeId& id) const;
    [[nodiscard]] std::vector<Holder> holders_for(std::size_t n);
    void sample(std::size_t n);

    SimOptions options_;
    Digest digest_;
    ChunkGrid grid_;
    Rng rng_;
    Instant now_{1'000'000'000};
    std::uint64_t order_ = 0;
    std::uint64_t messages_ = 0;
    std::uint64_t busy_ = 0;
    std::uint64_t dials_ = 0;
    std::priority_queue<Event> events_;
    std::vector<std::unique_ptr<Node>> nodes_;
    std::vector<std::size_t> holders_;
    std::uint64_t askers_ = 0;  // that the directory did not have
    std::vector<Instant> zone_link_free_;  // by the zone that sends
    std::vector<Instant> in_mesh_since_;   // by chunk of a registry; never() while no live node has it
    std::uint64_t quanta_crossed_ = 0;
    std::uint64_t quanta_back_ = 0;
    unsigned window_ = 0;  // quanta of one chunk that may be under way
    std::size_t fetcher_ = 0;     // from the registry
    std::size_t first_open_ = 0;  // all nodes before it have ended
};

}  // namespace fastreg::transfer
