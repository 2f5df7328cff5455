#include "transfer/chain_pause.h"

#include <algorithm>

#include "transfer/download_times.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kChainLeft = 6s;       // without a chunk, until one that was left is heard again
constexpr Duration kChunkWithin = 30s;    // longer, a chunk on its way says nothing for the links
constexpr std::size_t kManyWithdrew = 3;  // neighbours, and a third of all

}  // namespace

bool ChainPause::at_dead_end() const {
    // Who has left one chain already has many withdrawals around it, and its client has had a body cut.
    const Duration pause = trust.has_left() ? kChainWithin : kChainPause;
    if (trust.givers().empty() || first_hand || now < stored_at + pause) return false;
    const auto withdrew = [](const auto& one) { return one.second.withdrew; };
    const auto withdrawn = static_cast<std::size_t>(std::ranges::count_if(swarm.all(), withdrew));
    if (withdrawn >= std::max(kManyWithdrew, (swarm.all().size() + 2) / 3)) return true;
    if (taken_again) return !has_source;
    return !source_in_sight && now >= stored_at + kChainWithin;
}

bool ChainPause::in_doubt() const {
    if (!chunk_against || trust.givers().empty() || now < stored_at + kChainStall || waits_for_its_turn()) return false;
    return std::ranges::none_of(requests.all(), [&](const Request& request) {
        return request.got > 0 && now < request.sent + kChunkWithin;
    });
}

bool ChainPause::leads_nowhere() const {
    using Objection = ChainTrust::Objection;
    const Objection objection = trust.objection();
    if (trust.givers().empty() || objection == Objection::none) return false;
    if (trust.whole()) return at_dead_end() && objection != Objection::one_voice;
    const bool relayed = std::ranges::none_of(trust.givers(), [](const auto& giver) { return giver.second; });
    const bool outranked = relayed && objection == Objection::authority;
    if (outranked && !has_chunks && requests.all().empty()) return true;
    return now >= stood_since() + (outranked ? kChainWithin : kChainStall);
}

bool ChainPause::hears_again() const { return now >= stood_since() + kChainLeft; }

bool ChainPause::waits_for_its_turn() const {
    return source_in_sight && now < any_stored_at + kChainStall && now < stored_at + kChunkWithin;
}

Instant ChainPause::stood_since() const { return std::clamp(any_stored_at, stored_at, stored_at + kChunkWithin); }

}  // namespace fastreg::transfer
