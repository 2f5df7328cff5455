// The requests of all downloads of a node that are in other zones for its share of a blob (zone_share.h). Each stands
// for one of every node that shares with it, and all of them queue at one link (docs/decisions/0079). A value.
#pragma once

#include <cstddef>
#include <utility>

namespace fastreg::transfer {

class LoadAbroad {
  public:
    /// `fraction`: the share of its download, above 0. Gives what on_ended() takes.
    [[nodiscard]] std::size_t on_asked(double fraction) {
        const std::size_t weight = fraction < 1 ? static_cast<std::size_t>(1 / fraction) : 0;
        load_ += weight;
        return weight;
    }
    void on_ended(std::size_t weight) {
        load_ -= weight;
        freed_ = freed_ || weight > 0;
    }
    /// The zone has two pipelines of `requests` there, however many blobs it wants.
    [[nodiscard]] bool has_room(std::size_t requests) const { return load_ < 2 * requests; }
    [[nodiscard]] bool any() const { return load_ > 0; }
    /// Since the last call: any download may ask now.
    [[nodiscard]] bool was_freed() { return std::exchange(freed_, false); }

  private:
    std::size_t load_ = 0;
    bool freed_ = false;
};

}  // namespace fastreg::transfer
