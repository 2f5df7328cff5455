#include "transfer/source_lead.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <ranges>
#include <utility>

namespace fastreg::transfer {
namespace {

constexpr std::size_t kRound = 16;  // first copies, times the lead
constexpr Duration kCrowdGone = 1s;

}  // namespace

void SourceLead::on_first_copy(Instant now, const NodeId& at, std::uint64_t bytes) {
    on_asked(now);
    round_.passed_on.try_emplace(at);
    round_.first_bytes += bytes;
    if (++round_.first_copies >= kRound * times_) end_round(now);
}

void SourceLead::on_passed_on(const NodeId& to, std::uint64_t bytes) { round_.passed_on[to] += bytes; }

void SourceLead::on_asked(Instant now) {
    if (now >= until_) *this = {};
    until_ = now + kCrowdGone;
}

/// A crowd that keeps up passes on to each node all that went to the others. The node that got most stands for all:
/// slow, dead and lying ones make no lead.
double SourceLead::Round::lead() const {
    const auto nodes = static_cast<double>(passed_on.size());
    const auto most = static_cast<double>(std::ranges::max(passed_on | std::views::values));
    return static_cast<double>(first_bytes) * (nodes - 1) / nodes / std::max(most, 1.0);
}

SourceLead::Intake SourceLead::intake(Instant now) const {
    const std::uint64_t passed_on = std::ranges::fold_left(round_.passed_on | std::views::values, 0UL, std::plus{});
    const double seconds = seconds_of(std::max<Duration>(now - round_.since, 1us));
    const double each = 1 / seconds / static_cast<double>(round_.passed_on.size());
    return {.from_here = static_cast<double>(round_.first_bytes) * each,
            .from_others = static_cast<double>(passed_on) * each};
}

void SourceLead::end_round(Instant now) {
    const Intake got = intake(now);
    if (times_ == 1) without_ = got;
    // Where the downlinks are full, what this node sends more the others send less, and the lead would feed itself.
    const bool crowds_out = without_.from_others - got.from_others > (got.from_here - without_.from_here) / 2;
    const double lead = std::exchange(begun_, true) && !crowds_out ? round_.lead() : 0;
    const double sure = std::min(lead, std::exchange(before_, lead));
    times_ = static_cast<std::size_t>(std::clamp<double>(std::round(sure), 1, kMost));
    round_ = {.since = now};
}

}  // namespace fastreg::transfer
