// How much of a chunk is written at a time when it goes by windows (transfer/send_window.h): two jumbo frames, and what
// fills the path at the link's speed. So no round trip holds a link to the speed that it was measured to have: the next
// measure is higher, until windows are too large or the link counts as fast. One for each io thread. A value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/instant.h"
#include "uv/narrow.h"
#include "uv/unsent.h"

namespace fastreg::transport::tcp {

class WriteSize {
  public:
    /// For a chunk that begins now, in whole segments. Nothing: the kernel's own window is left to rule.
    /// `rate`: bytes a second of this node's link; 0: not known.
    [[nodiscard]] std::optional<std::uint64_t> of(Instant now, std::uint32_t rate, const uv::Path& path) {
        // One segment alone would wait for a delayed acknowledgement. Those of loopback are larger than any window.
        if (path.segment == 0 || std::uint64_t{2} * path.segment > kLeast) return {};
        // A connection that was made beside full queues looks far. While a near node takes chunks the link is not idle.
        if (path.least_round_trip <= nearest_ || now >= nearest_until_) {
            nearest_ = path.least_round_trip;
            nearest_until_ = now + kNearestFor;
        }
        double seconds = seconds_of(nearest_);
        // Quicker links have short queues: their far takers really are far, and a small window would hide the speed.
        if (rate > kRateLeast) seconds = std::max(seconds, seconds_of(path.least_round_trip) - kQueued / rate);
        const auto bytes = kLeast + static_cast<std::uint64_t>(seconds * std::max<double>(rate, kRateLeast));
        if (bytes > kMost) return {};
        return bytes / path.segment * path.segment;
    }

  private:
    static constexpr std::uint64_t kLeast = uv::NarrowBuffer::kBytes;  // two jumbo frames are acknowledged at once
    static constexpr std::uint64_t kMost = 64U << 10U;                 // a narrow socket takes no more at a time
    static constexpr double kRateLeast = 30e6 / 8;                     // bytes a second
    static constexpr double kQueued = 2 * kLeast;                      // bytes: those of the two other turns
    static constexpr Duration kNearestFor = 1s;

    Duration nearest_{};
    Instant nearest_until_{};
};

}  // namespace fastreg::transport::tcp
