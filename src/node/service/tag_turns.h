// Pushes of immutable tags to one repository take turns, in the whole mesh: each looks whether its tags are free and
// writes them before the next one looks. By a lease (docs/PROTOCOL.md, "Leases"), which two owners may give while they
// are apart. Loop thread only.
#pragma once

#include <functional>
#include <set>
#include <string>

#include "node/core/core.h"

namespace fastreg::node {

class TagTurns {
  public:
    /// The core outlives this.
    explicit TagTurns(Core& core) : core_(core) {}

    /// Errc::busy: others had their turns until `deadline`. A success must be followed by end() within seconds.
    void take(const std::string& repository, Instant deadline, std::function<void(const Status&)> then);
    void end(const std::string& repository);

  private:
    Core& core_;
    std::set<std::string> taken_;  // or asked for: a lease is of a node, not of one of its pushes
};

}  // namespace fastreg::node
