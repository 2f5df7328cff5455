// A client of the registry's service on a simulated node: asks what HTTP would, and reads the answer.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/sim_node.h"

namespace fastreg::sim {

inline constexpr const char* kManifestType = "application/vnd.oci.image.manifest.v1+json";

/// `warning`: the answer's header, empty without one.
using ServiceTold = std::function<void(unsigned status, const std::string& warning)>;

/// Calls `done` with the last word of the answer; never when the node dies before it. A body is sent in one block. A
/// manifest that was asked for by its digest must have it.
void ask_service(World& world, SimNode& node, registry::Route route, std::string body, ServiceTold done);

/// The manifest of an image of these layers, of which the first is the config, too. Another `number`, another digest.
[[nodiscard]] std::string manifest_of(const std::vector<std::pair<Digest, std::size_t>>& layers, std::size_t number);

/// Whether a file of that name and size is on the disk of some node, whether or not it runs.
[[nodiscard]] bool on_some_disk(const std::vector<std::unique_ptr<SimNode>>& nodes, const Digest& digest,
                                std::uint64_t size);

}  // namespace fastreg::sim
