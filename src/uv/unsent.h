// How much of what was written to a stream the kernel may hold unsent: as much as leaves within a millisecond.
#pragma once

#include <cstdint>

#include "base/instant.h"

namespace fastreg::uv {

/// What the kernel knows of the way to the other end of a stream.
struct Path {
    std::uint32_t segment = 0;  // bytes; 0: nothing is known
    Duration least_round_trip{};
};

/// Without it the kernel takes megabytes at once, and a chunk counts as served long before it leaves: a node then takes
/// on requests that another one would have answered sooner. 16 nodes took 1.2 times as long as they may when a whole
/// chunk fitted in there, and 1.04 times when half of one did (tests/transfer/swarm_sim.h). One a socket; its thread.
class UnsentLimit {
  public:
    /// Sets TCP_NOTSENT_LOWAT after the speed that the kernel measured last, from 32 KiB to 4 MiB. Call before each
    /// chunk; it costs a system call, and a second one when the speed has doubled or halved. Failures only cost time.
    Path follow(int fd);

  private:
    std::uint64_t limit_ = 0;  // bytes; 0: not set yet
};

}  // namespace fastreg::uv
