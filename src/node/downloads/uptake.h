// Whether other nodes take the chunks that this one fetches from a registry. A fetcher whose chunks get to nobody only
// takes the registry's link from the one that the others would choose, so it lets them have its lease
// (docs/decisions/0073). A value.
#pragma once

#include <map>
#include <optional>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::node {

class Uptake {
  public:
    /// How many chunks this node has, and each of its neighbours.
    void look(Instant now, ChunkIndex own, std::map<NodeId, ChunkIndex> neighbours);

    /// While nobody gets on: the chunk that a successor has to have come to, or this node would wait long for it.
    /// This node has come to `first`, at `rate` chunks a second.
    [[nodiscard]] std::optional<ChunkIndex> yields_at(Instant now, ChunkIndex first, double rate) const;

  private:
    Instant taken_at_ = Instant::never();
    std::map<NodeId, ChunkIndex> neighbours_;  // at the last look
};

}  // namespace fastreg::node
