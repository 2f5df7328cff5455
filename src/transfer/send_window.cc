#include "transfer/send_window.h"

#include <algorithm>

#include "base/grid.h"

namespace fastreg::transfer {
namespace {

constexpr double kFast = 34e6 / 8;                 // bytes a second; above it a window gains nothing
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

void SendWindow::on_served(Instant now, std::uint64_t bytes) { measure(served_, now, bytes); }

void SendWindow::on_received(Instant now, std::uint64_t bytes) { measure(received_, now, bytes); }

void SendWindow::measure(Stretch& stretch, Instant now, std::uint64_t bytes) {
    const bool after_pause = now >= stretch.last + kLately;
    stretch.last = now;
    if (!after_pause) {
        stretch.bytes += bytes;
        stretch.largest = std::max(stretch.largest, bytes);
        if (stretch.bytes < kStretch * std::max<std::uint64_t>(stretch.largest, kChunkSizeMin)) return;
        if (static_cast<double>(stretch.bytes) >= kFast * seconds_of(now - stretch.since)) fast_ = true;
    }
    stretch = {.since = now, .last = now};
}

/// A fast link that is seldom busy for a whole stretch shows itself so.
void SendWindow::on_served_by_window(std::uint64_t bytes, Duration took) {
    if (bytes < kChunkSizeMin) return;
    quick_ = took < kQuick ? quick_ + 1 : 0;
    if (quick_ >= kQuickInARow) fast_ = true;
}

std::uint32_t SendWindow::bytes(Instant now, std::uint64_t length) const {
    return fast_ || now >= crowd_until_ || now < registry_until_ || length > kShortUpTo ? 0 : kBytes;
}

}  // namespace fastreg::transfer
