// Who is offered a first copy last: the nodes that had chunks first and passed them on to nobody. A value.
#pragma once

#include <algorithm>
#include <map>

#include "base/ids.h"

namespace fastreg::transfer {

class Keepers {
  public:
    /// Of a chunk that this node had first.
    void on_kept(const NodeId& node) { kept_[node] = std::min(kept_[node] + 1, kMost); }
    void on_passed_on(const NodeId& node) {
        if (--kept_[node] <= 0) kept_.erase(node);
    }
    [[nodiscard]] bool contains(const NodeId& node) const {
        const auto kept = kept_.find(node);
        return kept != kept_.end() && kept->second >= kKeeper;
    }

  private:
    static constexpr int kKeeper = 2;
    static constexpr int kMost = 8;

    std::map<NodeId, int> kept_;  // chunks kept, less those passed on
};

}  // namespace fastreg::transfer
