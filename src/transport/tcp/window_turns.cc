#include "transport/tcp/window_turns.h"

#include <algorithm>

namespace fastreg::transport::tcp {

bool WindowTurns::take(Instant now, const Window& window) {
    give_back(window.conn);
    auto place = std::ranges::find(waiting_, window.conn, &Waiting::conn);
    if (place == waiting_.end()) {
        place = waiting_.insert(place, {window.conn, window.begun, window.first ? now : now + kWaitMax});
    }
    if (next(now) != window.conn) return false;
    waiting_.erase(place);
    if (held_.size() == kAtOnce) held_.erase(held_.begin());  // its time is over
    held_.push_back({window.conn, now + kHoldMax});
    return true;
}

void WindowTurns::on_acknowledged(std::uint64_t conn) {
    const auto held = std::ranges::find(held_, conn, &Held::conn);
    if (held != held_.end()) held_.erase(held_.begin(), held + 1);
}

void WindowTurns::give_back(std::uint64_t conn) {
    std::erase_if(held_, [&](const Held& held) { return held.conn == conn; });
}

void WindowTurns::on_closed(std::uint64_t conn) {
    give_back(conn);
    std::erase_if(waiting_, [&](const Waiting& waiting) { return waiting.conn == conn; });
}

std::optional<std::uint64_t> WindowTurns::next(Instant now) const {
    if (now < due()) return {};
    const Waiting longest = std::ranges::min(waiting_, {}, &Waiting::overdue);
    return now >= longest.overdue ? longest.conn : std::ranges::min(waiting_, {}, &Waiting::begun).conn;
}

Instant WindowTurns::due() const {
    if (waiting_.empty()) return Instant::never();
    return held_.size() < kAtOnce ? Instant{} : held_.front().until;
}

}  // namespace fastreg::transport::tcp
