// Who brings the front of a blob that comes from its registry and from members at once: whoever has it here sooner. The
// registry sends in order; while it leads, members are asked from the far end, so that no chunk comes twice and the
// speeds add up (docs/decisions/0070). A value.
#pragma once

#include <algorithm>
#include <utility>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::transfer {

class RegistryLead {
  public:
    /// The registry has sent this chunk, whether it was here already or not. A fetch begins by telling those in front
    /// of it, all in one moment, which shows no pace.
    void on_chunk(Instant now, ChunkIndex chunk) {
        const Duration since = now - std::exchange(last_, now);
        if (std::exchange(next_, chunk + 1) != chunk || chunk == 0) {
            each_ = Duration::max();
        } else if (since > Duration{}) {
            each_ = since;
        }
    }

    /// `front`: the first missing chunk. `member_takes`: from a request to its last byte. False as soon as the
    /// registry has been silent for that long, or for kSilence and four of its chunks.
    [[nodiscard]] bool leads(Instant now, ChunkIndex front, Duration member_takes) const {
        if (front < next_ || now >= last_ + member_takes) return false;
        return each_ <= member_takes / (front - next_ + 1) && now < last_ + std::max(kSilence, each_ * 4);
    }

  private:
    static constexpr Duration kSilence = 100ms;  // `member_takes` has a queue in it, which a reader's chunk overtakes

    ChunkIndex next_ = 0;  // that it sends
    Instant last_{};
    Duration each_ = Duration::max();  // between its last two chunks; max(): not known yet
};

}  // namespace fastreg::transfer
