// What `peers --watch` shows beyond `peers`: how fast bytes move now, and of a mesh that is taller than the terminal
// the members that matter. Main thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "base/instant.h"
#include "cli/json_view.h"

namespace fastreg::cli {

class PeerWatch {
  public:
    /// At most `rows` of the node's list, in its order, each with `rate_in` and `rate_out`: bytes a second over the
    /// last five calls. Kept first: this node, those that it has named for a fault, the busiest, those that are not
    /// alive.
    [[nodiscard]] Json frame(Instant now, const Json& peers, std::size_t rows);

  private:
    struct Totals {
        Instant at;
        std::uint64_t in = 0, out = 0;
    };

    std::map<std::string, std::deque<Totals>> before_;  // by node id, the oldest first
};

}  // namespace fastreg::cli
