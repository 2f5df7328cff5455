// How long each node took over its last offer, from the offer until it had the chunk. Of all blobs together, or each
// layer of an image would have to find the slow nodes anew; but chunks of unlike sizes are not compared, since on a
// fast link a small one takes little more than its round trips. A value.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::transfer {

class OfferTimes {
  public:
    /// `chunk_size`: of the blob's grid, in bytes.
    void on_taken(const NodeId& node, std::uint64_t chunk_size, Duration took) { took_[{node, chunk_size}] = took; }
    void on_node_gone(const NodeId& node) {
        took_.erase(took_.lower_bound({node, 0}), took_.upper_bound({node, UINT64_MAX}));
    }

    /// Zero before the first.
    [[nodiscard]] Duration of(const NodeId& node, std::uint64_t chunk_size) const {
        const auto found = took_.find({node, chunk_size});
        return found == took_.end() ? Duration{} : found->second;
    }

  private:
    std::map<std::pair<NodeId, std::uint64_t>, Duration> took_;
};

}  // namespace fastreg::transfer
