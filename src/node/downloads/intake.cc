#include "node/downloads/intake.h"

#include <algorithm>

namespace fastreg::node {
namespace {

constexpr std::uint64_t kBurst = 64 << 10;  // that a shaped link which was idle lets through at once

}  // namespace

void Intake::on_chunk_of_member(std::uint64_t bytes, Duration took) {
    if (bytes <= kBurst || took <= Duration{}) return;
    line_ = std::max(line_, static_cast<double>(bytes - kBurst) / seconds_of(took));
}

std::optional<Pace> Intake::look(Instant now, std::uint64_t under_way) {
    if (!line_since_) line_since_ = now;
    if (now >= *line_since_ + kLineLives) {
        line_before_ = now < *line_since_ + 2 * kLineLives ? line_ : 0;
        line_ = 0;
        line_since_ = now;
    }
    if (!looks_.empty() && now > looks_.back().at + 2 * kLookEvery) on_held_up();  // it stood still, or pulled nothing
    looks_.push_back({now, stored_ + under_way});
    while (looks_.size() > 1 && looks_[1].at + kWindow <= now) looks_.pop_front();
    const Look& first = looks_.front();
    if (now < first.at + kWindow) return std::nullopt;
    const std::uint64_t came = std::max(looks_.back().came, first.came) - first.came;  // a request may be called off
    const double pace = static_cast<double>(came) / seconds_of(now - first.at);
    line_ = std::max(line_, pace);
    return Pace{pace, std::max(line_, line_before_)};
}

}  // namespace fastreg::node
