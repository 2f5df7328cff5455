// The requests of all downloads of a node that are in other zones for its share of a blob (zone_share.h). Each stands
// for one of every node that shares with it, and all of them queue at one link (docs/decisions/0079). A value.
#pragma once

#include <cstddef>
#include <map>
#include <utility>

#include "base/ids.h"

namespace fastreg::transfer {

class LoadAbroad {
  public:
    /// `fraction`: the share of its download, above 0. Gives what on_ended() takes.
    [[nodiscard]] std::size_t on_asked(const NodeId& peer, double fraction) {
        const std::size_t weight = fraction < 1 ? static_cast<std::size_t>(1 / fraction) : 0;
        if (weight > 0) load_[peer] += weight;
        return weight;
    }
    void on_ended(const NodeId& peer, std::size_t weight) {
        if (weight == 0) return;
        if ((load_.at(peer) -= weight) == 0) load_.erase(peer);
        freed_ = true;
    }
    /// In requests of the whole zone.
    [[nodiscard]] const std::map<NodeId, std::size_t>& by_peer() const { return load_; }
    /// Since the last call: any download may ask now.
    [[nodiscard]] bool was_freed() { return std::exchange(freed_, false); }

  private:
    std::map<NodeId, std::size_t> load_;  // none is zero
    bool freed_ = false;
};

}  // namespace fastreg::transfer
