// Which chunks are asked for before the rarest, because a reader is about to need them; and when one of them is asked
// of a source that offers others. The rules are in docs/PROTOCOL.md, "Transfer". A value inside the core.
#pragma once

#include <map>

#include "base/chunk_map.h"
#include "transfer/options.h"
#include "transfer/picker.h"
#include "transfer/requests.h"
#include "transfer/swarm.h"

namespace fastreg::transfer {

class UrgentWindow {
  public:
    /// At most one request at a time is driven by readers: more makes a swarm convoy on one chunk.
    [[nodiscard]] static bool has_room(const Requests& requests);
    /// Of a reader that waits for `head`, where links are known up to `usable_end`.
    [[nodiscard]] static ChunkPicker::Range chunks(ChunkIndex head, ChunkIndex usable_end, const Options& options);
    /// No downloader among the neighbours has three of the chunks right before it, so that it is not offered soon.
    [[nodiscard]] static bool out_of_turn(ChunkIndex head, const ChunkMap& have, const Swarm& swarm);

    /// No neighbour can be asked for the chunk that a reader waits for; true when that was first said long ago. In a
    /// large swarm every reader's next chunk is a few hops away, and each second copy that the source sends is a
    /// chunk's time for all nodes. So it is asked only for a chunk that does not come.
    [[nodiscard]] bool is_overdue(Instant now, ChunkIndex head);
    void on_stored(ChunkIndex chunk) { awaited_.erase(chunk); }

  private:
    std::map<ChunkIndex, Instant> awaited_;
};

}  // namespace fastreg::transfer
