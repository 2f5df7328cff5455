#include "transport/tcp/window_turns.h"

#include <algorithm>
#include <utility>

namespace fastreg::transport::tcp {

bool WindowTurns::take(Instant now, const Window& window) {
    const std::lock_guard lock(mutex_);
    end_turn(window.conn);
    auto place = std::ranges::find(waiting_, window.conn, &Waiting::conn);
    if (place == waiting_.end()) {
        place = waiting_.insert(place, {window.conn, window.begun, window.first ? now : now + kWaitMax, window.first});
    }
    if (first_in_line(now) != window.conn) return false;
    waiting_.erase(place);
    if (held_.size() == kAtOnce) held_.erase(held_.begin());  // its time is over
    if (window.far) std::erase_if(held_, [](const Held& held) { return held.far; });
    held_.push_back({window.conn, window.begun, now + kHoldMax, window.far});
    return true;
}

void WindowTurns::on_acknowledged(std::uint64_t conn) {
    const std::lock_guard lock(mutex_);
    const auto held = std::ranges::find(held_, conn, &Held::conn);
    if (held != held_.end()) held_.erase(held_.begin(), held + 1);
}

void WindowTurns::give_back(std::uint64_t conn) {
    const std::lock_guard lock(mutex_);
    end_turn(conn);
}

void WindowTurns::end_turn(std::uint64_t conn) {
    std::erase_if(held_, [&](const Held& held) { return held.conn == conn; });
}

void WindowTurns::on_closed(std::uint64_t conn) {
    const std::lock_guard lock(mutex_);
    end_turn(conn);
    std::erase_if(waiting_, [&](const Waiting& waiting) { return waiting.conn == conn; });
}

std::optional<std::uint64_t> WindowTurns::next(Instant now) const {
    const std::lock_guard lock(mutex_);
    return first_in_line(now);
}

std::optional<std::uint64_t> WindowTurns::first_in_line(Instant now) const {
    if (now < free_from()) return {};
    const Waiting longest = std::ranges::min(waiting_, {}, &Waiting::overdue);
    const auto age = [](const auto& one) { return std::pair(one.begun, one.conn); };
    const Waiting oldest = std::ranges::min(waiting_, {}, age);
    // Of twenty takers one is always overdue. The oldest of all keeps its turn, or they would all end together.
    const bool leads =
        !longest.first && std::ranges::all_of(held_, [&](const Held& held) { return age(oldest) < age(held); });
    return now >= longest.overdue + (leads ? kLeadMax : 0ms) ? longest.conn : oldest.conn;
}

Instant WindowTurns::due() const {
    const std::lock_guard lock(mutex_);
    return free_from();
}

Instant WindowTurns::free_from() const {
    if (waiting_.empty()) return Instant::never();
    return held_.size() < kAtOnce ? Instant{} : held_.front().until;
}

}  // namespace fastreg::transport::tcp
