// Which chunks of a blob this node fetches from other zones, for all downloaders of its own: those for which it weighs
// most among them (rendezvous hashing). Nodes that know different downloaders still leave no chunk out, since the
// heaviest of all is that in its own eyes, too. docs/decisions/0025-each-chunk-crosses-once.md. In a large zone a few
// lanes stand for the nodes (zone_place.h). A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/chunk_map.h"
#include "base/digest.h"
#include "base/ids.h"

namespace fastreg::transfer {

class ZoneShare {
  public:
    /// Anew, among this node and the `others` of its zone that download. About count * ln(others) steps.
    void divide(const Digest& digest, ChunkIndex count, const NodeId& self, const std::vector<NodeId>& others);
    /// The same in a large zone, among its gateways (zone_place.h); without a lane there is no share.
    void divide(const Digest& digest, ChunkIndex count, std::optional<std::size_t> lane, std::size_t lanes);
    /// The others do not bring theirs: twice as many nodes fetch each chunk, from the next divide() on.
    void widen();
    /// The same for one chunk. After a divide() only.
    void on_late(ChunkIndex chunk);

    /// Every chunk before the first divide().
    [[nodiscard]] bool has(ChunkIndex chunk) const { return mine_.count() == 0 || mine_.has(chunk); }
    /// Of all chunks; that of one chunk at least.
    [[nodiscard]] double fraction() const;

  private:
    static constexpr std::size_t kFetchersMax = 1024;  // more than a download knows of
    static constexpr std::uint8_t kLateMax = 10;

    void take_heaviest(ChunkIndex count, std::uint64_t me, const std::vector<std::uint64_t>& rivals);

    ChunkMap mine_;
    std::size_t fetchers_ = 1;        // of each chunk
    std::vector<std::uint8_t> late_;  // by chunk, how often; empty until one is
};

}  // namespace fastreg::transfer
