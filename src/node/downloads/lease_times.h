// How long a node waits for the one that fetches a blob for all. For the files of FirstHand alone.
#pragma once

#include "base/instant.h"

namespace fastreg::node {

/// Without a new chunk, until the directory is asked again who fetches.
inline constexpr Duration kWaitForOther = 1s;
/// Until the holder of a lease is given up, whatever its owner says. The lease of one that died is free after 10 s.
inline constexpr Duration kTrustOther = 15s;
/// Without a chunk, of a holder that has left requests unanswered.
inline constexpr Duration kTrustMute = 1500ms;

}  // namespace fastreg::node
