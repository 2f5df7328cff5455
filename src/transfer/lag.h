// When a neighbour is demoted for one blob because it is slower than the others. What it has then counts as not near,
// what is asked of it alone as held up, and it has no share of its zone's chunks. Of all blobs: peer.h. A value.
#pragma once

#include "base/instant.h"

namespace fastreg::transfer {

/// Everywhere `tau` is what a chunk of this blob usually takes (pacing.h).
struct Lag {
    bool on_probation = false;
    bool stale_now = false;  // a request to it
    bool was_stale = false;  // one of this blob, ever
    Duration service{};      // what its chunks have taken, of any blob

    /// From this age a request is stale, and leaves its place in the pipeline to another.
    [[nodiscard]] static Duration stale_after(Duration tau) { return tau * 4; }

    /// Not for its service alone: that may be of a blob with larger chunks.
    [[nodiscard]] bool lags(Duration tau) const {
        return on_probation || stale_now || (was_stale && service > stale_after(tau));
    }
};

}  // namespace fastreg::transfer
