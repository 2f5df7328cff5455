// What is known of another node that fetches a blob for all: whether it is ahead, done, mute or out of reach.
#include <algorithm>
#include <limits>

#include "node/downloads/first_hand_pull.h"
#include "node/downloads/lease_times.h"
#include "transfer/succession.h"

namespace fastreg::node {
namespace {

constexpr Duration kGivenBack = 100ms;    // it has stopped: when its lease is free
constexpr Duration kLeaseFreed = 750ms;   // the link to it broke: when its lease is free if it died
constexpr Duration kTrustOverGrant = 4s;  // since the last chunk: a lease that seems needless is given back
/// Links to a node keep failing for so long, with no longer pause: had it died, its lease would be free by then.
constexpr Duration kUnreachable = 2500ms;
constexpr Duration kOutagePause = 5s;
constexpr Duration kOwedFor = 500ms;  // it has more chunks than this node: it does not wait for its registry

}  // namespace

bool FirstHand::still_follows(const Digest& digest, const Pull& pull) {
    const Instant moved = std::clamp(sibling_came(digest), pull.moved, pull.moved + kTrustOther);
    return !pull.terms.holds && pull.fetcher.known() && outage_of(pull.fetcher) == nullptr &&
           parts_.now() < moved + kTrustOverGrant;
}

bool FirstHand::is_in_no_hurry(const Pull& pull) {
    const directory::Terms& asked = pull.terms;
    const bool succeeds = asked.stalled || asked.unserved || asked.quicker || parts_.now() < pull.succeeds_by;
    return !asked.holds && !succeeds && outage_of(pull.fetcher) == nullptr;
}

std::optional<Instant> FirstHand::fetcher_heard(const Digest& digest, const Pull& pull) const {
    if (pull.terms.holds || pull.queued || pull.beside) return std::nullopt;
    return parts_.transfer.last_heard(digest, pull.fetcher);
}

bool FirstHand::follows_quiet(const Digest& digest, const Pull& pull) const {
    return fetcher_heard(digest, pull) && parts_.transfer.is_quiet(parts_.now(), digest, pull.fetcher);
}

Instant FirstHand::next_look_at_fetcher(const Digest& digest, const Pull& pull) const {
    const Instant now = parts_.now();
    return now + (kWaitForOther - (now - fetcher_heard(digest, pull).value_or(now)) % kWaitForOther);
}

bool FirstHand::follows_mute(const Digest& digest, const Pull& pull) {
    const Instant now = parts_.now();
    if (pull.terms.holds || pull.owed > now - kOwedFor || !parts_.transfer.overdue(now, pull.fetcher)) return false;
    return now >= std::max(pull.moved, sibling_came(digest)) + kTrustMute;
}

bool FirstHand::is_ahead(const Digest& digest, const NodeId& node) const {
    const auto view = parts_.transfer.status(digest);
    return view && std::ranges::any_of(view->neighbours, [&](const auto& one) {
        return one.first == node && one.second > view->chunks.set_count();
    });
}

bool FirstHand::whole_at_neighbour(const Digest& digest) const {
    const auto view = parts_.transfer.status(digest);
    return view && view->size &&
           std::ranges::any_of(view->neighbours, [&](const auto& one) { return one.second == view->chunks.count(); });
}

bool FirstHand::is_whole_at(const Digest& digest, const NodeId& neighbour) const {
    const auto view = parts_.transfer.status(digest);
    if (!view || !view->size) return false;
    const auto at = view->neighbours.find(neighbour);
    return at != view->neighbours.end() && at->second == view->chunks.count();
}

bool FirstHand::follows_whole(const Digest& digest, const Pull& pull) const {
    return !pull.terms.holds && !pull.fetching() && !pull.alone && is_whole_at(digest, pull.fetcher);
}

const FirstHand::Outage* FirstHand::outage_of(const NodeId& node) {
    const Outage* const outage = outages_.find(node);
    return outage != nullptr && parts_.now() < outage->last + kOutagePause ? outage : nullptr;
}

bool FirstHand::unreachable(const NodeId& node) {
    const Outage* const outage = outage_of(node);
    return outage != nullptr && outage->last >= std::max(outage->first, self_back_) + kUnreachable;
}

void FirstHand::on_link_down(const NodeId& node) {
    const Outage* const outage = outage_of(node);
    outages_.put(node, {outage != nullptr ? outage->first : parts_.now(), parts_.now()});
    for (const auto& [digest, pull] : pulls_) {
        if (pull->fetcher == node) ask_lease_within(*pull, kLeaseFreed);
    }
}

void FirstHand::on_gives_no_more(const Digest& digest, const NodeId& node) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || at->second->fetcher != node) return;
    // Before its first chunk a fetcher has an empty map, too.
    if (at->second->partial && at->second->partial->map().set_count() > 0) ask_lease_within(*at->second, kGivenBack);
}

void FirstHand::ask_lease_within(Pull& pull, Duration time) {
    if (pull.granted || pull.wake == Instant::never()) return;
    pull.wake = std::min(pull.wake, parts_.now() + time);
    pull.succeeds_by = pull.wake + transfer::Succession::kWaitsMost;
    pull.seen = std::numeric_limits<ChunkIndex>::max();  // chunks that still go round are no word of the fetcher
}

void FirstHand::on_silent(const NodeId& node) {
    for (const auto& [digest, pull] : pulls_) {
        if (pull->granted || pull->fetcher != node) continue;
        pull->accuses = true;
        if (pull->wake != Instant::never()) pull->wake = parts_.now();
    }
}

}  // namespace fastreg::node
