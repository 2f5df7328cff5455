// When a node that joins a large swarm gets the place of another neighbour, and whose. Else the first to come fill each
// other's places, and every chunk has to work its way out from among them. Who loses its place dials the newcomer, so
// the link between two nodes becomes two links through it, and the graph stays a random one. After Al Hamra, Liogkas,
// Legout and Barakat, "Swarming Overlay Construction Strategies"; figures in docs/decisions/0045. A value.
#pragma once

#include <cstddef>
#include <optional>

#include "transfer/context.h"
#include "transfer/swarm.h"

namespace fastreg::transfer {

class Preemption {
  public:
    /// Whether this node dials that one as a newcomer. It does so once for each place that it has for the displaced:
    /// more, and nodes would displace each other for ever.
    [[nodiscard]] bool claim(const NodeId& node, const Swarm& swarm, const Context& context);

    /// Whose place the newcomer gets; nothing when there is a free one, or none for it.
    [[nodiscard]] static std::optional<NodeId> displaced_by(const NodeId& newcomer, const Swarm& swarm,
                                                            Context& context);

  private:
    std::size_t claims_ = 0;
};

}  // namespace fastreg::transfer
