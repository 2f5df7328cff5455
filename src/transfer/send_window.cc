#include "transfer/send_window.h"

#include <algorithm>

#include "base/grid.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kWindowTime = 6ms;              // at the uplink's best speed; each costs the sender a wake
constexpr std::uint64_t kWindowMax = 64U << 10U;   // from there on none
constexpr std::uint64_t kShortUpTo = 256U << 10U;  // beside a larger chunk the queue is short
constexpr std::size_t kWindowFrom = 3;             // downloaders: the window of one would idle the link each round trip
constexpr std::uint64_t kStretch = 32;             // chunks: four times what the sockets of all slots take at once
constexpr Duration kQuick = 4ms;                   // for the least chunk: 260 Mbit/s
constexpr unsigned kQuickInARow = 16;              // more than the burst of a shaper lets through
constexpr Duration kLately = 1s;

}  // namespace

void SendWindow::on_asked(Instant now, std::size_t downloaders) {
    if (downloaders >= kWindowFrom) crowd_until_ = now + kLately;
}

void SendWindow::on_registry_bytes(Instant now) { registry_until_ = now + kLately; }

void SendWindow::on_served(Instant now, std::uint64_t bytes) {
    const bool after_pause = now >= served_at_ + kLately;
    served_at_ = now;
    if (!after_pause) {
        stretch_ += bytes;
        if (stretch_ < kStretch * std::max<std::uint64_t>(bytes, kChunkSizeMin)) return;
        const double speed = static_cast<double>(stretch_) / seconds_of(std::max<Duration>(now - stretch_since_, 1ms));
        window_ = std::max(window_, static_cast<std::uint64_t>(speed * seconds_of(kWindowTime)));
    }
    stretch_ = 0;
    stretch_since_ = now;
}

/// A fast link that is seldom busy for a whole stretch shows itself so.
void SendWindow::on_served_by_window(std::uint64_t bytes, Duration took) {
    if (bytes < kChunkSizeMin) return;
    quick_ = took < kQuick ? quick_ + 1 : 0;
    if (quick_ >= kQuickInARow) window_ = std::max(window_, kWindowMax);
}

std::uint32_t SendWindow::bytes(Instant now, std::uint64_t length) const {
    if (now >= crowd_until_ || now < registry_until_ || length > kShortUpTo || window_ >= kWindowMax) return 0;
    return static_cast<std::uint32_t>(window_);
}

}  // namespace fastreg::transfer
