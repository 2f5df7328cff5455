// A few nodes, as of the owners of one shard: in one piece of memory, where a tree would take one a node. A value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "base/ids.h"

namespace fastreg {

/// In the order in which they came, until one is erased.
class NodeSet {
  public:
    [[nodiscard]] bool contains(const NodeId& node) const { return std::ranges::contains(nodes_, node); }
    /// True: it was not there.
    bool insert(const NodeId& node) {
        if (contains(node)) return false;
        nodes_.push_back(node);
        return true;
    }
    /// True: it was there.
    bool erase(const NodeId& node) {
        const auto found = std::ranges::find(nodes_, node);
        if (found == nodes_.end()) return false;
        *found = nodes_.back();
        nodes_.pop_back();
        return true;
    }
    void clear() { nodes_.clear(); }
    [[nodiscard]] bool empty() const { return nodes_.empty(); }
    [[nodiscard]] std::size_t size() const { return nodes_.size(); }
    [[nodiscard]] auto begin() const { return nodes_.begin(); }
    [[nodiscard]] auto end() const { return nodes_.end(); }

  private:
    std::vector<NodeId> nodes_;
};

}  // namespace fastreg
