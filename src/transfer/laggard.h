// Which holder is too slow for the chunks that a reader needs next, where another one is quick. It is asked from the
// far end of the blob: the speeds add up, and nobody waits for it (docs/decisions/0076). A rule.
#pragma once

#include "base/instant.h"

namespace fastreg::transfer {

/// `takes`, `best`: from a request to its last byte, of this holder and of the quickest; zero: not known.
[[nodiscard]] constexpr bool is_laggard(Duration takes, Duration best) {
    constexpr Duration kNoticed = 300ms;  // by a client, for whom half a second is a stall
    return best > Duration{} && takes >= kNoticed && takes >= best * 2;
}

}  // namespace fastreg::transfer
