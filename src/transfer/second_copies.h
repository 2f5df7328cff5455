// Which chunks are asked of a second peer while the first one has not answered: the last ones of a blob (end-game), and
// the one that a reader waits for (hedge), each within a share of the blob's bytes. The rules are in docs/PROTOCOL.md,
// "Transfer". A value inside the core.
#pragma once

#include <cstdint>
#include <vector>

#include "base/grid.h"
#include "transfer/options.h"
#include "transfer/requests.h"

namespace fastreg::transfer {

class SecondCopies {
  public:
    /// Of one download, at one moment.
    struct Situation {
        Instant now;
        Duration tau;  // see Pacing
        const Requests& requests;
        const ChunkGrid& grid;
        const Options& options;
    };

    /// When all of the `missing` chunks are asked for. The one that is waited for longest comes first.
    [[nodiscard]] std::vector<ChunkIndex> for_endgame(const Situation& at, ChunkIndex missing) const;
    /// Of a request for the chunk in front of a reader. `p90`: of its peer; zero when that has given nothing yet.
    [[nodiscard]] bool for_hedge(const Situation& at, const Request& request, Duration p90) const;
    /// How old such a request has to be.
    [[nodiscard]] static Duration hedge_after(Duration tau, Duration p90, const Options& options);

    /// So many bytes were asked for a second time.
    void on_endgame(std::uint64_t bytes) { endgame_bytes_ += bytes; }
    void on_hedge(std::uint64_t bytes) { hedge_bytes_ += bytes; }

    static constexpr int kEndgameAfter = 2;  // tau

  private:
    std::uint64_t endgame_bytes_ = 0;
    std::uint64_t hedge_bytes_ = 0;
};

}  // namespace fastreg::transfer
