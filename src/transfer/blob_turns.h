// How the downloads of a node share its requests; under a download limit limit_share.h says who is next. A value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

namespace fastreg::transfer {

class BlobTurns {
  public:
    /// Requests that are outstanding.
    struct Load {
        std::size_t of_blob = 0;
        std::size_t of_node = 0;
        std::size_t wanted = 0;  // of the node, as this blob's pacing has it
        std::size_t most = 0;    // of the node, ever
    };
    [[nodiscard]] static bool has_room(const Load& load) {
        return load.of_node < load.most && (load.of_node < load.wanted || load.of_blob < kEachBlob);
    }

    /// The one with the least under way goes first, so that a place that comes free changes hands; equal ones by turns.
    /// `waiting` is not empty.
    template <class Blob, class UnderWay>
    void line_up(std::vector<Blob>& waiting, UnderWay under_way) {
        std::ranges::rotate(waiting, waiting.begin() + static_cast<std::ptrdiff_t>(turn_++ % waiting.size()));
        std::ranges::stable_sort(waiting, {}, under_way);
    }

  private:
    static constexpr std::size_t kEachBlob = 2;  // whatever the others hold

    std::size_t turn_ = 0;
};

}  // namespace fastreg::transfer
