// Times that more than one part of a download keeps to.
#pragma once

#include "base/instant.h"

namespace fastreg::transfer {

inline constexpr Duration kChainWithin = 400ms;    // a ChainRequest
inline constexpr Duration kChainPause = 100ms;     // without a chunk, under links of which there is bad news
inline constexpr Duration kChainStall = 2s;        // without a chunk, under links that others contradict
inline constexpr Duration kRedial = 1s;
inline constexpr Duration kRedialNotHere = 30s;

}  // namespace fastreg::transfer
