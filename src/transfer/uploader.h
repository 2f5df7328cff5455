// The serving side: which request gets a slot, which waits, which is told to go elsewhere. Four active
// chunks and no queue is within 0.005 of the best that was simulated; while at most two nodes ask,
// requests wait instead, so that one reader of one source keeps its pipeline. All that is for each class of
// size_class.h by itself. Inside the core only.
#pragma once

#include <cstdint>
#include <vector>

#include "transfer/context.h"
#include "transfer/size_class.h"

namespace fastreg::transfer {

class Uploader {
  public:
    explicit Uploader(Context& context) : context_(context) {}

    /// What this node knows of a request, beside what that says itself.
    struct Precedence {
        bool offered = false;    // waits rather than be refused
        bool only_copy = false;  // see only_copies.h
    };

    /// A request for a chunk that is here. `instead`: others to name in a Busy.
    /// False when it was answered Busy.
    bool on_get_chunk(Instant now, const NodeId& from, const wire::GetChunk& message, Precedence precedence,
                      const std::vector<NodeId>& instead, Outbox& out);

    struct Served {
        Digest digest;
        ChunkIndex chunk = 0;
        std::uint64_t bytes = 0;
    };
    /// What will not be served, if it was not yet.
    std::optional<Served> on_cancel(Instant now, const NodeId& from, RequestId request, Outbox& out);
    /// Nothing for a request that ended before.
    std::optional<Served> on_served(Instant now, const NodeId& to, RequestId request, bool ok, Outbox& out);
    void on_node_gone(Instant now, const NodeId& node, Outbox& out);
    void on_blob_gone(Instant now, const Digest& digest, Outbox& out);

    [[nodiscard]] std::size_t active() const;
    [[nodiscard]] bool serving(const Digest& digest) const;
    [[nodiscard]] std::size_t waiting() const { return serves_.size() - active(); }

  private:
    struct Serve {
        NodeId to;
        wire::GetChunk ask;
        SizeClass size_class = 0;
        bool active = false;
        bool offered = false;
        bool pressing = false;  // its node is stalled, or all soon are: it may have a slot beyond the usual ones
        Instant started;
        bool by_window = false;  // see send_window.h
        bool by_lead = false;    // see source_lead.h

        [[nodiscard]] bool same_node_and_class(const Serve& other) const {
            return to == other.to && size_class == other.size_class;
        }
    };
    [[nodiscard]] bool holds_slot(Instant now, const Serve& serve) const;
    /// It has a chunk under way that holds no slot any more: what else it asks for would stand behind that.
    [[nodiscard]] bool stands(Instant now, const NodeId& node) const;
    [[nodiscard]] Duration slow_after(SizeClass size_class) const;
    [[nodiscard]] BySizeClass<std::size_t> slots_in_use(Instant now) const;
    [[nodiscard]] bool is_urgent(Instant now, const Serve& serve) const;
    /// `in_use`: slots of its size class.
    [[nodiscard]] bool may_start(Instant now, std::size_t in_use, const Serve& serve) const;
    [[nodiscard]] bool crowded(Instant now, const Serve& asked) const;
    /// To or from this node. They have no window, and keep the queues full: one beside them would get next to nothing.
    [[nodiscard]] bool large_chunks_move(Instant now) const;
    /// Of those that wait and may start: of the first node in line with the fewest slots, an urgent one before others.
    [[nodiscard]] std::vector<Serve>::iterator next_in_turn(Instant now);
    void start(Instant now, std::vector<Serve>::iterator next, Outbox& out);
    void start_waiting(Instant now, Outbox& out);
    [[nodiscard]] std::vector<Serve>::iterator find(const NodeId& to, RequestId request);

    Context& context_;
    std::vector<Serve> serves_;  // the active ones, then the line of those that wait
    BySizeClass<Duration> usual_{};  // from a chunk's start to its end; zero before the first
};

}  // namespace fastreg::transfer
