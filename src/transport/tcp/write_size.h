// How much of a chunk is written at a time when its order has a window (transfer/send_window.h): that window, and more
// on a long path. One for all connections of an io thread. A value.
#pragma once

#include <cstdint>
#include <optional>

#include "base/instant.h"
#include "uv/narrow.h"
#include "uv/unsent.h"

namespace fastreg::transport::tcp {

class WriteSize {
  public:
    /// For a chunk that begins now, in whole segments. Nothing: the kernel's own window is left to rule.
    [[nodiscard]] std::optional<std::uint64_t> of(Instant now, std::uint32_t window, const uv::Path& path) {
        // One segment alone would wait for a delayed acknowledgement. Those of loopback are larger than any window.
        const std::uint64_t two = std::uint64_t{2} * path.segment;
        if (two == 0 || two > window || two > uv::NarrowBuffer::kBytes) return {};
        // A connection that was made beside full queues looks far. While a near node takes chunks the link is not idle.
        if (path.least_round_trip <= nearest_ || now >= nearest_until_) {
            nearest_ = path.least_round_trip;
            nearest_until_ = now + kNearestFor;
        }
        const auto bytes = static_cast<std::uint64_t>(window * (1 + seconds_of(nearest_) / seconds_of(kDoubles)));
        if (bytes > kMost) return {};
        return bytes / path.segment * path.segment;
    }

  private:
    static constexpr Duration kDoubles = 5ms;  // so that one window fills any path at 30 Mbit/s
    static constexpr Duration kNearestFor = 1s;
    static constexpr std::uint64_t kMost = 64U << 10U;  // a narrow socket takes no more at a time

    Duration nearest_{};
    Instant nearest_until_{};
};

}  // namespace fastreg::transport::tcp
