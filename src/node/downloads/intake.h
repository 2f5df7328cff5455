// How fast blobs come to this node, all together, and how fast its line has been seen to be. A value.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "base/instant.h"

namespace fastreg::node {

/// Bytes a second.
struct Pace {
    double now = 0;   // over the last Intake::kWindow, from members and registries; a chunk that came twice counts once
    double line = 0;  // at least: the best window, or the quickest chunk, of the last one or two Intake::kLineLives
};

class Intake {
  public:
    static constexpr Duration kWindow = 2s;
    static constexpr Duration kLookEvery = 250ms;
    static constexpr Duration kLineLives = 600s;

    void on_stored(std::uint64_t bytes) { stored_ += bytes; }
    /// From its request to the disk. Behind a slow source the links of a crowd are idle, and some chunk shows it.
    void on_chunk_of_member(std::uint64_t bytes, Duration took);

    /// To be called every kLookEvery; nothing until such calls span a window. `under_way`: bytes that have come of
    /// chunks which are not stored yet, for large ones come seconds apart.
    [[nodiscard]] std::optional<Pace> look(Instant now, std::uint64_t under_way);
    /// This node itself holds the bytes up: the window begins anew.
    void on_held_up() { looks_.clear(); }

  private:
    struct Look {
        Instant at;
        std::uint64_t came = 0;
    };
    std::deque<Look> looks_;  // the first one is the last that is a window ago
    std::uint64_t stored_ = 0;
    double line_ = 0;  // since line_since_
    double line_before_ = 0;
    std::optional<Instant> line_since_;
};

}  // namespace fastreg::node
