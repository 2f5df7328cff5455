// Requests that are not needed any more, and that their peer had not begun to answer: another copy came first, the
// peer took the chunk out of its map, or the chain was left. To cancel them at once would hide who withholds a chunk.
// So a few for each peer stay open, also beyond the end of their download, until they are answered or overdue. They
// count in no limit, and their bytes are not stored (docs/decisions/0031 and 0050). So do those that stand still half
// way, until they show whether their peer has paused or is slow (docs/decisions/0072). A value inside the core.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "transfer/actions.h"

namespace fastreg::transfer {

class Unanswered {
  public:
    using PatienceWith = std::function<Duration(const NodeId&)>;

    /// Calls the request off now, or when its peer has shown what it does with it. One that has begun to come is waited
    /// for only with `slow_at`: its peer is slow if it has not ended by then.
    void call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out,
                  std::optional<Instant> slow_at = {});
    /// Of any request, as Transfer::on_bytes(). True: they are a sign of life, and of a request that is open here.
    bool on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n);
    /// Another chunk has come whole. It tells how quick its peer is, and may have held up those that are half way.
    void on_chunk_given(Instant now, const NodeId& from);
    /// Any request has ended, however.
    void on_end(const NodeId& from, RequestId request);
    /// This node has stood still: nobody is to blame for that time.
    void on_pause(Instant now) {
        for (auto& [node, open] : open_) open.excuse(now);
    }
    void on_node_gone(const NodeId& node) { open_.erase(node); }

    struct Verdicts {
        std::vector<NodeId> overdue;  // have had `patience`, and not begun
        std::vector<NodeId> slow;
    };
    /// Calls off those of which there is no more to learn.
    [[nodiscard]] Verdicts on_deadline(Instant now, const PatienceWith& patience, Outbox& out);
    [[nodiscard]] Instant next_deadline(const PatienceWith& patience) const;

    static constexpr std::size_t kPerPeer = 2;  // as many as it is asked for at a time in a swarm

  private:
    struct Open {
        RequestId request = 0;
        std::uint64_t got = 0;  // bytes
        Instant since;          // that nothing excuses its peer
        std::optional<Instant> slow_at;

        [[nodiscard]] bool answered() const;
        [[nodiscard]] Instant due(Duration patience) const;
        /// The time until now tells nothing of its peer.
        void excuse(Instant now);
    };

    std::multimap<NodeId, Open> open_;
};

}  // namespace fastreg::transfer
