// Requests that are not needed any more, and that their peer had not begun to answer: another copy came first, the
// peer took the chunk out of its map, or the chain was left. To cancel them at once would hide who withholds a chunk.
// So a few for each peer stay open, also beyond the end of their download, until they are answered or overdue. They
// count in no limit, and their bytes are not stored (docs/decisions/0031 and 0050). A value inside the core.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "transfer/actions.h"

namespace fastreg::transfer {

class Unanswered {
  public:
    using PatienceWith = std::function<Duration(const NodeId&)>;

    /// Calls the request off now, or when its peer has shown what it does with it.
    void call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out);
    /// Of any request, as Transfer::on_bytes().
    void on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n);
    /// Any request has ended, however.
    void on_end(const NodeId& from, RequestId request);
    /// This node has stood still: nobody is to blame for that time.
    void on_pause(Instant now) {
        for (auto& [node, open] : open_) open.since = now;
    }
    void on_node_gone(const NodeId& node) { open_.erase(node); }

    /// Calls off those that were answered, and those that have had `patience`; returns the peers of the latter.
    [[nodiscard]] std::vector<NodeId> on_deadline(Instant now, const PatienceWith& patience, Outbox& out);
    [[nodiscard]] Instant next_deadline(const PatienceWith& patience) const;

    static constexpr std::size_t kPerPeer = 2;  // as many as it is asked for at a time in a swarm

  private:
    struct Open {
        RequestId request = 0;
        std::uint64_t got = 0;  // bytes
        Instant since;          // that nothing excuses its peer

        [[nodiscard]] bool answered() const;
        [[nodiscard]] Instant due(Duration patience) const { return answered() ? since : since + patience; }
    };

    std::multimap<NodeId, Open> open_;
};

}  // namespace fastreg::transfer
