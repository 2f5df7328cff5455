// Requests that are not needed any more, and that their peer had not begun to answer. To call one off at once would
// hide who withholds a chunk: another node's copy always comes first. So one for each peer stays open, also beyond the
// end of its download, until it is answered or overdue. It counts in no limit and keeps no link from being used.
// A value inside the core.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "transfer/actions.h"

namespace fastreg::transfer {

class Overtaken {
  public:
    /// Calls the request off now, or when its peer has shown what it does with it.
    void call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out);
    /// Of any request, as Transfer::on_bytes().
    void on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n);
    /// Any request has ended, however.
    void on_end(const NodeId& from, RequestId request);
    void on_node_gone(const NodeId& node) { open_.erase(node); }

    /// Calls off those that were answered, and those that have had `patience`; returns the peers of the latter.
    [[nodiscard]] std::vector<NodeId> on_deadline(Instant now, Duration patience, Outbox& out);
    [[nodiscard]] Instant next_deadline(Duration patience) const;

  private:
    struct Open {
        RequestId request = 0;
        std::uint64_t got = 0;  // bytes
        Instant since;          // that nothing excuses its peer

        [[nodiscard]] bool answered() const;
        [[nodiscard]] Instant due(Duration patience) const { return answered() ? since : since + patience; }
    };

    std::map<NodeId, Open> open_;
};

}  // namespace fastreg::transfer
