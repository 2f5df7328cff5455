// Who fetches a blob from its registry: asking for its lease, and what each answer leads to. The rules are in
// docs/PROTOCOL.md, "Leases".
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "node/core/meters.h"
#include "node/downloads/first_hand_pull.h"
#include "node/downloads/lease_times.h"

namespace fastreg::node {
namespace {

constexpr Duration kLeaseAgain = 300ms;  // while it fetches; a lease lives 10 s, and 700 ms when the link broke
/// A node without room waits so long for one with room to take the lease, where it would fetch so many bytes.
constexpr Duration kOthersFirst = 300ms;
constexpr std::uint64_t kOthersFirstFrom = 8U << 20U;
/// A holder is trusted for longer than kTrustOther where a chunk takes that on a line of so many bytes a second.
constexpr std::uint64_t kSlowLine = 100'000;
constexpr Duration kTrustLimited = 60s;       // where the registry has a limit: its blobs wait for each other
constexpr Duration kTrustSuccessor = 5s;      // by who has yielded to it: a client waits 8 s for a chunk
constexpr Duration kLookAtSuccessor = 100ms;  // in its first second: until it is seen to get on, both fetch
constexpr Duration kLookAtMembers = 20ms;     // by a successor that waits for their chunks
constexpr unsigned kApartMost = 4;            // holders, one after the other, that lie or are mute

}  // namespace

/// What this node fetches without room reaches nobody else, and would take half of the registry's line from all.
bool FirstHand::lets_others_first(const Digest& digest, Pull& pull) {
    if (parts_.gossip.counts().alive == 0 || events_.read_up_to(digest) < kOthersFirstFrom) return false;
    if (std::exchange(pull.granted, false)) pull.give_back_lease();
    pull.wake = pull.others_first_until = parts_.now() + kOthersFirst;
    return true;
}

void FirstHand::ask_lease(const Digest& digest, Pull& pull) {
    pull.wake = Instant::never();
    const directory::LookupId id = next_ask_++;
    asked_.emplace(id, digest);
    if (!pull.terms.holds || !pull.unproven) pull.terms.first = pull.partial ? pull.partial->map().first_missing() : 0;
    pull.terms.quicker = std::exchange(pull.is_quicker, false);
    if (!pull.terms.holds) pull.unproven = pull.terms.quicker;
    const bool got_on = pull.take_progress() || pull.aside || pull.look_at_members != Instant::never();
    if (!pull.terms.holds && is_ahead(digest, pull.fetcher)) pull.owed = std::min(pull.owed, parts_.now());
    const bool mute = follows_mute(digest, pull);
    const bool accuses = std::exchange(pull.accuses, false) || mute;
    pull.terms.stalled = pull.terms.holds ? !got_on : accuses;
    pull.terms.unserved = !pull.terms.holds && pull.would_fetch_for_all() && (mute || unreachable(pull.fetcher));
    pull.terms.yields_at = pull.terms.holds ? pull.yields_at() : std::nullopt;
    const bool waits = pull.first_owner.on_question(!is_in_no_hurry(pull));
    pull.told_of_silence = pull.terms.stalled;
    pull.terms.stalled |= follows_quiet(digest, pull);  // no reason to hurry: its registry may be what is quiet
    parts_.directory.ask_lease(parts_.now(), id, pull.lease, pull.terms, parts_.directory_out,
                               waits ? directory::Wait::patiently : directory::Wait::briefly);
}

void FirstHand::on_lease(const directory::LeaseSaid& said) {
    if (rates_.on_lease(said)) return;
    const auto asked = asked_.find(said.id);
    if (asked == asked_.end()) return;
    const Digest digest = asked->second;
    asked_.erase(asked);
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || at->second->lease != said.subject) {
        if (said.granted) parts_.directory.give_back_lease(parts_.now(), said.subject, {}, {}, parts_.directory_out);
        return;
    }
    Pull& pull = *at->second;
    if (parts_.now() < pull.others_first_until) {  // it asked before it knew that there is no room
        if (said.granted) pull.give_back_lease();
        pull.wake = pull.others_first_until;
        return;
    }
    pull.first_owner.on_answer(said.by_deputy);
    const bool both_hang = pull.first_owner.hangs() && follows_quiet(digest, pull);
    pull.queued = false;
    const ChunkIndex here = pull.partial ? pull.partial->map().set_count() : 0;
    const bool got_on = here > std::exchange(pull.seen, here);
    if (got_on || (pull.passes && events_.waits_for_readers(digest))) pull.has_moved();
    if (follows_whole(digest, pull)) events_.fetched_by_other(digest);
    if (said.word.told == wire::Told::not_now || said.word.told == wire::Told::missing) {
        return hear_word(digest, pull, said.word);
    }
    // Another one has the lease, and chunks come: whether a registry is wanted later is another question.
    const bool follows = !pull.granted && !said.granted && said.fetcher == pull.fetcher;
    if (pull.beside && follows && got_on) return over(digest, false);
    if (!said.granted) return follow(digest, pull, said);
    // A deputy has not heard of the holder; and the lease of one that has it all runs out while it shares it out.
    const bool doubtful = (said.by_deputy && !both_hang) || whole_at_neighbour(digest);
    if (doubtful && still_follows(digest, pull)) {
        pull.give_back_lease();
        pull.wake = next_look_at_fetcher(digest, pull);
        return;
    }
    // What a deputy grants anew succeeds nobody: the owner itself may know of a holder.
    if (!said.by_deputy) {
        pull.terms.fence = said.fence;
        pull.keep_lease();
    } else if (!pull.terms.holds) {
        pull.terms.fence = 0;
        log::info("upstream.owner_late", {{"digest", digest.brief()}});
    }
    const bool anew = !std::exchange(pull.terms.holds, true);
    if (Meters* meters = parts_.options.meters; meters != nullptr && anew) meters->upstream_leases.add();
    lead(digest, pull);
}

/// What its registry said to another node.
void FirstHand::hear_word(const Digest& digest, Pull& pull, directory::Word word) {
    pull.wake = parts_.now() + std::max<Duration>(word.lives, kWaitForOther);
    if (pull.fetching() && pull.lets_catch_up()) return lead(digest, pull);  // its successor is refused
    if (pull.fetching()) return;
    pull.terms.holds = false;
    if (word.told == wire::Told::missing) {
        const std::string what = "upstream has no " + digest.str() + ", as it told a node just now";
        return pull.hear_refusal({Errc::not_found, 0, what});
    }
    const std::string left = std::to_string(millis_of(word.lives) / 1000 + 1);
    const std::string what = "upstream wants nobody to ask for " + digest.str() + " for another ";
    pull.hear_refusal({Errc::unavailable, 0, what + left + " s"});
}

void FirstHand::lead(const Digest& digest, Pull& pull) {
    pull.granted = true;
    pull.wake = parts_.now() + kLeaseAgain;
    if (parts_.now() >= pull.moved + kTrustOther) pull.aside = false;
    if (pull.passes) return events_.nobody_keeps(digest);
    if (pull.fetching()) {
        pull.wait_for_registry();
        return pull.end_trickle();
    }
    begin_in_time(digest, pull);
}

void FirstHand::begin_in_time(const Digest& digest, Pull& pull) {
    const Instant now = parts_.now();
    pull.look_at_members = Instant::never();
    if (!pull.granted || !pull.partial || pull.fetching()) return;
    if (now < pull.succeeds_by && !pull.beside && !pull.alone && parts_.transfer.successor_waits(now, digest)) {
        pull.look_at_members = now + kLookAtMembers;
        return;
    }
    pull.succeeds_by = {};
    pull.begin();
}

void FirstHand::lead_until_handed_over(const Digest& digest, Pull& pull) {
    const Instant now = parts_.now();
    parts_.transfer.on_holder(now, digest, {pull.successor.node, false}, parts_.transfer_out);
    lead(digest, pull);
    if (now < pull.successor.heard + kWaitForOther) pull.wake = std::min(pull.wake, now + kLookAtSuccessor);
}

/// Another node has the lease.
void FirstHand::follow(const Digest& digest, Pull& pull, const directory::LeaseSaid& said) {
    const Instant now = parts_.now();
    if (pull.alone) return lead(digest, pull);
    // The slow member itself: a lease outlives its fetch.
    const bool done = pull.beside && is_whole_at(digest, said.fetcher);
    if (pull.terms.holds) {
        if (said.by_deputy || said.fence < pull.terms.fence) return lead(digest, pull);
        if (done && pull.apart == 0) {  // it goes on while it asks: a new request would cost what is on its way
            pull.go_apart();
            pull.terms.holds = true;
            return ask_lease(digest, pull);
        }
        if (pull.waits_to_hand_over(said)) return lead_until_handed_over(digest, pull);
        // This node stood still, got nothing or gave nothing, and its successor fetches the rest.
        log::info("upstream.lease_lost", {{"digest", digest.brief()}, {"to", said.fetcher.brief()}});
        pull.lose_lease();
        on_self_back();
    }
    pull.terms.holds = false;
    pull.terms.fence = std::max(pull.terms.fence, said.fence);
    // A node that holds the lease and gives nothing holds up nobody for long.
    const std::uint64_t chunk = pull.partial ? pull.partial->grid().chunk_size() : 0;
    Duration trust = std::max<Duration>(kTrustOther, std::chrono::milliseconds(chunk * 1000 / kSlowLine));
    const bool limited = pull.origin().pacer() != nullptr && pull.origin().pacer()->limited();
    if (limited) trust = kTrustLimited;
    if (now < sibling_came(digest) + kTrustMute) trust += kTrustOther;  // other layers may have crowded it out
    const bool in_vain = now >= std::max(pull.moved, pull.queued_until) + trust;
    const bool lies = parts_.transfer.convicted(now, said.fetcher);
    // It was accused and keeps its lease: so it does not hang, and yet gives nothing.
    const bool mute =
        pull.told_of_silence && said.fetcher == pull.fetcher && !limited && follows_mute(digest, pull);
    // A successor breaks its links to the node that it finds mute.
    const bool gone = unreachable(said.fetcher) && !pull.lets_catch_up();
    if (((lies || mute) && pull.apart < kApartMost) || (pull.apart == 0 && (in_vain || done || gone))) {
        const char* const why = lies ? "lies" : mute ? "mute" : in_vain ? "no chunk" : done ? "slow" : "unreachable";
        log::info("upstream.apart", {{"digest", digest.brief()}, {"from", said.fetcher.brief()}, {"why", why}});
        pull.go_apart();
        return ask_lease(digest, pull);
    }
    if (in_vain || lies || (pull.handed_over && now >= pull.moved + kTrustSuccessor)) return lead(digest, pull);
    pull.granted = false;
    if (std::exchange(pull.fetcher, said.fetcher) != said.fetcher) {
        pull.owed = Instant::never();
        pull.is_quicker = pull.accuses = false;
    }
    pull.wake = pull.accuses ? now : next_look_at_fetcher(digest, pull);  // it fell silent while this question was out
    parts_.transfer.on_upstream_bytes(now, digest);  // no longer than `trust`
    parts_.transfer.on_holder(now, digest, {said.fetcher, false}, parts_.transfer_out);
}

void FirstHand::take_over(const Digest& digest) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || at->second->granted || !at->second->would_fetch_for_all()) return;
    if (at->second->handed_over) return;  // its own uplink was the slow one, however quick its downlink is
    log::info("upstream.take_over", {{"digest", digest.brief()}, {"from", at->second->fetcher.brief()}});
    at->second->is_quicker = true;
    if (at->second->wake != Instant::never()) at->second->wake = parts_.now();
}

}  // namespace fastreg::node
