#include "transfer/source_choice.h"

#include <algorithm>

#include "transfer/fetcher_choice.h"

namespace fastreg::transfer {
namespace {

constexpr std::size_t kFewSources = 2;
constexpr int kAsQuickAsOffers = 2;  // times
constexpr double kRiskyCost = 64;  // times
constexpr Duration kOffersQuiet = 500ms;

}  // namespace

std::optional<double> SourceChoice::cost(const Neighbour& neighbour, const Peer& peer, bool stale) const {
    // What a fetcher has to spare is for those that stand still.
    if (spares_fetcher && FetcherChoice::is_fetcher(neighbour)) return {};
    // A source that offers each chunk once is asked for none while others give something: the first copies would go to
    // those that ask most, and whoever is refused has lost a turn. In a large swarm a node's offers are seconds apart.
    if (!passes_through && neighbour.offering && !(starving && quiet(now, neighbour, peer))) return {};
    if (!passes_through && neighbour.far && !room_abroad) return {};
    const bool few = gets_pipeline(peer, stale);
    if (!peer.usable(now) || peer.outstanding() >= options.per_peer + (few ? outstanding : 0)) return {};
    if (stale && !few) return {};
    // Who was silent gets its next chance while there is something else to fetch meanwhile.
    const bool risky = stale || (peer.on_probation() && open <= options.endgame_chunks);
    const auto vain = static_cast<double>(peer.asked_in_vain(now));
    return peer.cost(tau) * (risky ? kRiskyCost : 1) * std::max(vain * vain, 1.0);
}

bool SourceChoice::gets_pipeline(const Peer& peer, bool stale) const {
    if (sources > kFewSources || others_to_answer) return false;
    if (passes_through || !offer_takes) return true;
    // A slow one would leave no room to take offers (docs/decisions/0056).
    return !stale && peer.service().count() > 0 && peer.service() / kAsQuickAsOffers <= *offer_takes;
}

bool SourceChoice::quiet(Instant now, const Neighbour& source, const Peer& peer) {
    return now >= std::max(source.quiet_since, peer.refused_at()) + kOffersQuiet;
}

}  // namespace fastreg::transfer
