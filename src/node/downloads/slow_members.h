// Whether a blob that members have is worth asking its registry for as well, and whether that has helped. Each byte
// there may cost its operator: the members have to be silent, or much slower than this node could take it
// (docs/decisions/0070). Rules, without state.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>

#include "node/downloads/intake.h"
#include "transfer/explain.h"

namespace fastreg::node {

/// Nobody who has a missing chunk has answered for a while.
[[nodiscard]] bool members_are_silent(const transfer::DownloadView& pull);

/// What this node knows of a registry, in bytes a second.
struct RegistrySpeed {
    std::optional<double> measured;                          // when it last fetched some MiB there, all together
    double limit = std::numeric_limits<double>::infinity();  // of that registry, or of all that the node takes
    Duration age{};                                          // of `measured`
};

/// So many bytes are `left`, and come at `pace` where they `could` come quicker; both in bytes a second.
[[nodiscard]] bool is_worth_a_request(double pace, double could, std::uint64_t left);

/// `pace`: of a window in all of which members gave. `left`: bytes of all blobs that members are giving.
[[nodiscard]] bool members_are_slow(const transfer::DownloadView& pull, const Pace& pace, std::uint64_t left,
                                    const RegistrySpeed& registry);

/// Bytes a second to this node, before the registry was asked and with it.
[[nodiscard]] bool registry_helps(double before, double with_it);

}  // namespace fastreg::node
