#include "transfer/send_window.h"

#include <algorithm>

#include "base/grid.h"

namespace fastreg::transfer {
namespace {

constexpr double kFast = 350e6 / 8;     // bytes a second; above it windows gain little, and each costs a wake
constexpr std::size_t kWindowFrom = 3;  // downloaders: fewer reach the bound without
constexpr std::uint64_t kStretch = 32;  // chunks: four times what the sockets of all slots take at once
constexpr unsigned kQuickInARow = 16;   // chunks: more than the burst of a shaper lets through
constexpr Duration kLately = 1s;
constexpr double kFillsLink = 0.3;  // of its speed: as much as windows still carry while the downlink is full

double speed_of(std::uint64_t bytes, Duration took) {
    return static_cast<double>(bytes) / seconds_of(std::max<Duration>(took, 1us));
}

}  // namespace

void SendWindow::on_asked(Instant now, std::size_t downloaders) {
    if (downloaders >= kWindowFrom) crowd_until_ = now + kLately;
}

void SendWindow::on_registry_bytes(Instant now, std::uint64_t bytes, bool first) {
    Stretch& stretch = from_registry_;
    const bool begins = first && now >= stretch.last + kLately;
    stretch.last = now;
    stretch.bytes += bytes;
    if (!begins && now < stretch.since + kLately) return;
    registry_fills_link_ = begins || speed_of(stretch.bytes, now - stretch.since) >= kFillsLink * fastest_;
    stretch = {.since = now, .last = now};
}

void SendWindow::on_served(Instant now, std::uint64_t bytes) { measure(served_, now, bytes); }

void SendWindow::on_received(Instant now, std::uint64_t bytes) { measure(received_, now, bytes); }

void SendWindow::measure(Stretch& stretch, Instant now, std::uint64_t bytes) {
    const bool after_pause = now >= stretch.last + kLately;
    stretch.last = now;
    if (!after_pause) {
        stretch.bytes += bytes;
        stretch.largest = std::max(stretch.largest, bytes);
        if (stretch.bytes < kStretch * std::max<std::uint64_t>(stretch.largest, kChunkSizeMin)) return;
        fastest_ = std::max(fastest_, speed_of(stretch.bytes, now - stretch.since));
    }
    stretch = {.since = now, .last = now};
}

/// A fast link that is seldom busy for a whole stretch shows itself so.
void SendWindow::on_served_by_window(std::uint64_t bytes, Duration took) {
    if (bytes < kChunkSizeMin) return;
    quick_ = speed_of(bytes, took) >= kFast ? quick_ + 1 : 0;
    if (quick_ >= kQuickInARow) fastest_ = kFast;
}

std::optional<std::uint32_t> SendWindow::rate(Instant now, std::uint64_t length) const {
    const bool behind_registry = registry_fills_link_ && now < from_registry_.last + kLately;
    if (fastest_ >= kFast || now >= crowd_until_ || behind_registry || length > kShortUpTo) return {};
    return static_cast<std::uint32_t>(fastest_);
}

}  // namespace fastreg::transfer
