#include "transfer/source_lead.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace fastreg::transfer {
namespace {

constexpr std::size_t kRound = 16;  // first copies, times the lead
constexpr double kKeepsUp = 0.75;   // of what is handed out
constexpr Duration kCrowdGone = 1s;

}  // namespace

void SourceLead::on_first_copy(Instant now, const NodeId& at, std::uint64_t bytes, std::span<const NodeId> crowd) {
    on_asked(now);
    for (const NodeId& node : crowd) round_.nodes[node].due += bytes;
    round_.nodes[at].own += bytes;
    round_.first_bytes += bytes;
    if (++round_.first_copies >= kRound * times_) end_round(now);
}

void SourceLead::on_passed_on(const NodeId& to, std::uint64_t bytes) { round_.nodes[to].got += bytes; }

void SourceLead::on_asked(Instant now) {
    if (now >= until_) *this = {};
    until_ = now + kCrowdGone;
}

/// The node that keeps up best stands for all: slow and dead ones make no lead.
double SourceLead::Round::lead() const {
    double least = kMost;
    for (const auto& [node, bytes] : nodes) {
        if (bytes.due == 0) continue;
        // A quick node among slow ones takes most first copies itself, and gets little from them.
        if (static_cast<double>(bytes.own + bytes.got) >= kKeepsUp * static_cast<double>(bytes.due)) return 1;
        if (bytes.got == 0) continue;
        least = std::min(least, static_cast<double>(bytes.due - bytes.own) / static_cast<double>(bytes.got));
    }
    return least;
}

SourceLead::Intake SourceLead::intake(Instant now) const {
    std::uint64_t got = 0;
    for (const auto& [node, bytes] : round_.nodes) got += bytes.got;
    const double seconds = seconds_of(std::max<Duration>(now - round_.since, 1us));
    const double each = 1 / seconds / static_cast<double>(round_.nodes.size());
    return {static_cast<double>(round_.first_bytes) * each, static_cast<double>(got) * each};
}

void SourceLead::end_round(Instant now) {
    const Intake got = intake(now);
    if (times_ == 1) intake_without_lead_ = got;
    // Where the downlinks are full, what this node sends more the others send less, and the lead would feed itself.
    const double more_from_here = got.from_here - intake_without_lead_.from_here;
    const double less_from_others = intake_without_lead_.from_others - got.from_others;
    const bool crowds_out = less_from_others > more_from_here / 2;
    if (crowds_out) rounds_to_skip_ = 1 + times_ / 2;  // until the offers that are on their way have arrived
    const double lead = rounds_to_skip_ > 0 ? 1 : round_.lead();
    if (rounds_to_skip_ > 0) --rounds_to_skip_;
    const double sure = std::min(lead, std::exchange(last_lead_, lead));
    times_ = std::max(1UZ, static_cast<std::size_t>(std::round(sure)));
    round_ = {.since = now};
}

}  // namespace fastreg::transfer
