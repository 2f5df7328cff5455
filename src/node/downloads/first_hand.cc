#include "node/downloads/first_hand.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "base/hash.h"
#include "base/log.h"
#include "node/downloads/first_hand_pull.h"
#include "transfer/succession.h"

namespace fastreg::node {
namespace {

constexpr Duration kLeaseAgain = 300ms;  // while it fetches; a lease lives 10 s, and 700 ms when the link broke
constexpr Duration kWaitForOther = 1s;   // another node fetches: how long without a new chunk before it is asked again
constexpr Duration kGivenBack = 100ms;   // the one that fetches has stopped: when its lease is free
constexpr Duration kLeaseFreed = 750ms;  // the link to the one that fetches broke: when its lease is free if it died
/// A node without room waits so long for one with room to take the lease, where it would fetch so many bytes.
constexpr Duration kOthersFirst = 300ms;
constexpr std::uint64_t kOthersFirstFrom = 8U << 20U;
/// Before the holder of a lease is given up, whatever its owner says; or what a large chunk takes on a slow line.
constexpr Duration kTrustOther = 15s;         // the lease of one that died is free after 10
constexpr std::uint64_t kSlowLine = 100'000;  // bytes a second
constexpr Duration kTrustLimited = 60s;       // where the registry has a limit: its blobs wait for each other
constexpr Duration kTrustOverGrant = 4s;      // since the last chunk: a lease that seems needless is given back
constexpr Duration kTrustSuccessor = 5s;      // by who has yielded to it: a client waits 8 s for a chunk
constexpr Duration kLookAtSuccessor = 100ms;  // in its first second: until it is seen to get on, both fetch
constexpr Duration kLookAtMembers = 20ms;     // by a successor that waits for their chunks
constexpr std::size_t kPassagesMax = 16;      // each keeps a connection for as long as its client takes
/// Links to a node keep failing for so long, with no longer pause: had it died, its lease would be free by then.
constexpr Duration kUnreachable = 2500ms;
constexpr Duration kOutagePause = 5s;
constexpr Duration kTrustMute = 1500ms;  // without a chunk, of a holder that has left requests unanswered
constexpr Duration kOwedFor = 500ms;     // and has more chunks than this node: it does not wait for its registry
constexpr unsigned kApartMost = 4;       // holders, one after the other, that lie or are mute

std::uint64_t repository_of(const Origin::Place& place) {
    return xxh3_64(as_bytes(place.repository), xxh3_64(as_bytes(place.site)));
}

}  // namespace

FirstHand::FirstHand(Parts& parts, Events events) : parts_(parts), events_(std::move(events)), rates_(parts) {
    parts_.transfer.set_outside_line([this](Instant at) { return first_in_line(at); });
}
FirstHand::~FirstHand() { parts_.transfer.set_outside_line(nullptr); }

void FirstHand::found_at(const Digest& digest, Origin::Place place) {
    places_->put(digest, std::move(place));
}

void FirstHand::close() {
    for (const auto& [digest, pull] : pulls_) pull->stop();
    pulls_.clear();
    passages_.clear();
    ended_.clear();
    rates_.close();
    places_.emplace(kPlacesMax);
}

void FirstHand::nobody_has(const Digest& digest, std::shared_ptr<store::Partial> partial, bool passes) {
    const auto* place = places_->find(digest);
    if (place == nullptr) return;
    const auto [at, is_new] = pulls_.try_emplace(digest);
    if (!is_new) {  // it may have been asked beside members that are gone
        Pull& pull = *at->second;
        pull.aside = false;
        if (std::exchange(pull.beside, false) && pull.wake != Instant::never()) pull.wake = parts_.now();
        return;
    }
    at->second = std::make_unique<Pull>(*this, digest, *place);
    at->second->partial = std::move(partial);
    at->second->passes = passes;
    if (!passes || !lets_others_first(digest, *at->second)) ask_lease(digest, *at->second);
}

/// What this node fetches without room reaches nobody else, and would take half of the registry's line from all.
bool FirstHand::lets_others_first(const Digest& digest, Pull& pull) {
    if (parts_.gossip.counts().alive == 0 || events_.read_up_to(digest) < kOthersFirstFrom) return false;
    if (std::exchange(pull.granted, false)) pull.give_back_lease();
    pull.wake = pull.others_first_until = parts_.now() + kOthersFirst;
    return true;
}

void FirstHand::ask_beside(const Digest& digest, std::shared_ptr<store::Partial> partial) {
    if (const auto at = pulls_.find(digest); at != pulls_.end()) {
        at->second->aside = false;  // with the next renewal
        return;
    }
    if (wrong_.find(digest) != nullptr) return;
    nobody_has(digest, std::move(partial), false);
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->beside = true;
}

void FirstHand::stop_following(const Digest& digest) {
    const auto at = pulls_.find(digest);
    if (at != pulls_.end() && follows_whole(digest, *at->second)) over(digest, false);
}

bool FirstHand::asks(const Digest& digest) const {
    const auto at = pulls_.find(digest);
    return at != pulls_.end() && !at->second->aside && !follows_whole(digest, *at->second);
}

bool FirstHand::fetches_sibling(const Digest& digest) {
    const Origin::Place* const place = places_->find(digest);
    return place != nullptr && std::ranges::any_of(pulls_, [&, scope = place->scope()](const auto& other) {
        const Pull& pull = *other.second;
        return pull.terms.scope == scope && !pull.beside && !pull.has_no_turn() && asks(other.first);
    });
}

bool FirstHand::has_given_for(const Digest& digest, Duration time) const {
    const auto at = pulls_.find(digest);
    return at != pulls_.end() && at->second->beside && at->second->has_given_for(time);
}

void FirstHand::came_beside(const Digest& digest, double speed) {
    const auto at = pulls_.find(digest);
    // What it sends may be here already.
    if (at != pulls_.end()) speeds_.put(at->second->site(), {std::max(speed, at->second->speed()), parts_.now()});
}

/// One of many connections tells little: they may share the line, or the registry give each of them the same.
void FirstHand::note_speed(const Pull& ended) {
    double speed = ended.speed();
    if (speed == 0 || ended.beside) return;
    for (const auto& [digest, other] : pulls_) {
        if (other->fetching() && other->site() == ended.site()) speed += other->speed();
    }
    const Measured* const before = speeds_.find(ended.site());
    if (before != nullptr && before->at > ended.gives_since()) speed = std::max(speed, before->speed);
    speeds_.put(ended.site(), {speed, parts_.now()});
}

void FirstHand::set_aside(const Digest& digest) {
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->set_aside();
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
    parts_.directory.ask_lease(parts_.now(), id, pull.lease, pull.terms, parts_.directory_out);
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
    if (still_follows(digest, pull) && (said.by_deputy || whole_at_neighbour(digest))) {
        pull.give_back_lease();
        pull.wake = parts_.now() + kWaitForOther;
        return;
    }
    // What a deputy grants anew succeeds nobody: the owner itself may know of a holder.
    if (!said.by_deputy) {
        pull.terms.fence = said.fence;
        pull.keep_lease();
    } else if (!pull.terms.holds) {
        pull.terms.fence = 0;
    }
    pull.terms.holds = true;
    lead(digest, pull);
}

bool FirstHand::still_follows(const Digest& digest, const Pull& pull) {
    const Instant moved = std::clamp(sibling_came(digest), pull.moved, pull.moved + kTrustOther);
    return !pull.terms.holds && pull.fetcher.known() && outage_of(pull.fetcher) == nullptr &&
           parts_.now() < moved + kTrustOverGrant;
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
    const bool mute = pull.terms.stalled && said.fetcher == pull.fetcher && !limited && follows_mute(digest, pull);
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
        pull.is_quicker = false;
    }
    pull.wake = now + kWaitForOther;
    parts_.transfer.on_upstream_bytes(now, digest);  // no longer than `trust`
    parts_.transfer.on_holder(now, digest, {said.fetcher, false}, parts_.transfer_out);
}

const FirstHand::Outage* FirstHand::outage_of(const NodeId& node) {
    const Outage* const outage = outages_.find(node);
    return outage != nullptr && parts_.now() < outage->last + kOutagePause ? outage : nullptr;
}

bool FirstHand::unreachable(const NodeId& node) {
    const Outage* const outage = outage_of(node);
    return outage != nullptr && outage->last >= outage->first + kUnreachable;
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

void FirstHand::opened(const Digest& digest, std::shared_ptr<store::Partial> partial) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end()) return;
    at->second->partial = std::move(partial);
    at->second->passes = at->second->revoked = false;
    if (at->second->granted && !at->second->fetching()) at->second->begin();
}

void FirstHand::revoked(const Digest& digest) {
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->revoked = true;
}

void FirstHand::passes(const Digest& digest) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end()) return;
    Pull& pull = *at->second;
    if (pull.beside) return over(digest, false);  // what passes through comes as its client takes it
    pull.stop();
    pull.partial = nullptr;
    pull.passes = true;
    if (!lets_others_first(digest, pull)) pull.wake = Instant{};  // who else fetches it is asked once more
}

void FirstHand::moves(const Digest& digest) {
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->has_moved();
}

void FirstHand::take_over(const Digest& digest) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || at->second->granted || !at->second->would_fetch_for_all()) return;
    if (at->second->handed_over) return;  // its own uplink was the slow one, however quick its downlink is
    log::info("upstream.take_over", {{"digest", digest.brief()}, {"from", at->second->fetcher.brief()}});
    at->second->is_quicker = true;
    if (at->second->wake != Instant::never()) at->second->wake = parts_.now();
}

void FirstHand::taken(const Digest& digest) {
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->uptake.on_taken(parts_.now());
}

void FirstHand::came(const Digest& digest) {
    if (const auto* place = places_->find(digest)) came_by_repository_.put(repository_of(*place), parts_.now());
}

Instant FirstHand::sibling_came(const Digest& digest) {
    const auto* place = places_->find(digest);
    const Instant* when = place == nullptr ? nullptr : came_by_repository_.find(repository_of(*place));
    return when == nullptr ? Instant{} : *when;
}

void FirstHand::over(const Digest& digest, bool complete) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end()) return;
    auto pull = std::move(at->second);
    pulls_.erase(at);
    note_speed(*pull);
    // One that came whole keeps its lease to the end: who asks before the directory knows is sent here.
    if (pull->granted && !complete) pull->give_back_lease();
    if (pull->terms.holds && complete) {
        // A renewal that is granted after this would find no pull, and the lease be given back.
        std::erase_if(asked_, [&](const auto& asked) { return asked.second == digest; });
        pull->renew_for_the_last_time();
    }
    pull->stop();
    ended_.push_back(std::move(pull));
    Pull* next = nullptr;  // who has waited longest, and was not woken already
    for (const auto& [other, waiting] : pulls_) {
        const bool sleeps = waiting->queued && waiting->wake > parts_.now() && waiting->wake != Instant::never();
        if (sleeps && (next == nullptr || next->came_after(*waiting))) next = waiting.get();
    }
    if (next != nullptr) next->wake = Instant{};
}

void FirstHand::pass(const Digest& digest,
                     const std::shared_ptr<store::Partial>& begun,
                     ReaderId id,
                     PassingReader reader) {
    const auto* place = places_->find(digest);
    if (passages_.size() >= kPassagesMax && !reader.begun) {  // store.pass-memory bounds those, too
        return reader.tell(nullptr, 0, Error{Errc::busy, 0, "too many bodies pass through; try again in a moment"});
    }
    if (place == nullptr) {
        return reader.tell(nullptr, 0, Error{Errc::unavailable, 0, "which registry has it was forgotten; ask again"});
    }
    auto passage = std::make_unique<Passage>(parts_, digest, *place, begun, std::move(reader));
    passages_.emplace(id, std::move(passage)).first->second->begin();
}

void FirstHand::move_reader(ReaderId id, std::uint64_t offset) {
    if (const auto at = passages_.find(id); at != passages_.end()) at->second->move(offset);
}

void FirstHand::drop_reader(ReaderId id) {
    const auto at = passages_.find(id);
    if (at == passages_.end()) return;
    at->second->close();
    ended_.push_back(std::move(at->second));
    passages_.erase(at);
}

std::uint64_t FirstHand::passing_bytes() const {
    std::uint64_t bytes = 0;
    for (const auto& [id, passage] : passages_) bytes += passage->bytes();
    return bytes;
}

Instant FirstHand::gave(const Digest& digest, ReaderId id) {
    if (const auto at = passages_.find(id); at != passages_.end()) return at->second->gave();
    const auto at = pulls_.find(digest);
    if (at == pulls_.end()) return {};
    const Pull& pull = *at->second;
    // Where a registry has a limit its blobs wait for each other, also on another node that fetches this one.
    const Pacer* const pacer = pull.origin().pacer();
    if (!pull.granted && pacer != nullptr && pacer->limited()) return parts_.now();
    if (!pull.has_no_turn()) return std::max(pull.gave(), pull.queued_until);
    Instant last = std::max(came_, sibling_came(digest));
    each_fetch([&](const OutsideFetch& one) { last = std::max(last, one.gave()); });
    return last;
}

Instant FirstHand::queued_until(const Digest& digest) const {
    const auto at = pulls_.find(digest);
    return at == pulls_.end() ? Instant{} : at->second->queued_until;
}

std::uint64_t FirstHand::rate_of(const Digest& digest) const {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || !at->second->fetching()) return 0;
    const Pacer* const pacer = at->second->origin().pacer();
    return pacer == nullptr ? 0 : pacer->rate();
}

std::optional<NodeId> FirstHand::fetcher_of(const Digest& digest) const {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || at->second->granted || at->second->queued) return std::nullopt;
    if (!at->second->fetcher.known()) return std::nullopt;
    return at->second->fetcher;
}

bool FirstHand::is_queued(const Digest& digest) const {
    const auto at = pulls_.find(digest);
    return at != pulls_.end() && at->second->queued;
}

RegistrySpeed FirstHand::speed_of(const Digest& digest) {
    const Origin::Place* const place = places_->find(digest);
    if (place == nullptr) return {.measured = {}, .limit = 0};
    RegistrySpeed speed;
    if (const Measured* const measured = speeds_.find(place->site)) {
        speed.measured = measured->speed;
        speed.age = parts_.now() - measured->at;
    }
    for (const Pacer* pacer : {place->origin->usable_pacer(), parts_.options.transfer_options.receiving.get()}) {
        if (pacer == nullptr || !pacer->limited()) continue;
        speed.limit = std::min(speed.limit, static_cast<double>(pacer->rate()));
    }
    return speed;
}

OutsideFetch* FirstHand::fetch_of(const Turn& turn) const {
    if (const auto at = passages_.find(turn.second); at != passages_.end()) return at->second.get();
    const auto at = pulls_.find(turn.first);
    return turn.second != 0 || at == pulls_.end() ? nullptr : at->second.get();
}

transfer::LimitShare::Tag FirstHand::first_in_line(Instant at) const {
    auto first = transfer::LimitShare::kLast;
    each_fetch([&](const OutsideFetch& one) {
        if (one.waits_for_its_turn() && one.turn() <= at) first = std::min(first, one.limit_tag());
    });
    return first;
}

void FirstHand::give_turns() {
    std::vector<Turn> waiting;
    for (const auto& [digest, pull] : pulls_) {
        if (pull->waits_for_its_turn()) waiting.emplace_back(digest, 0);
    }
    for (const auto& [id, passage] : passages_) {
        if (passage->waits_for_its_turn()) waiting.emplace_back(Digest{}, id);
    }
    std::ranges::sort(waiting, {}, [this](const Turn& turn) { return fetch_of(turn)->limit_tag(); });
    for (const Turn& turn : waiting) {
        OutsideFetch* const one = fetch_of(turn);
        if (one == nullptr) continue;
        parts_.transfer.ask_held_back(parts_.now(), parts_.transfer_out);  // for those that are ahead of it
        one->go_on();
    }
}

void FirstHand::on_deadline(Instant now) {
    ended_.clear();
    std::set<Origin*> in_use;
    each_fetch([&](const OutsideFetch& one) {
        if (one.fetching()) in_use.insert(&one.origin());
    });
    rates_.look(now, in_use);
    give_turns();
    std::vector<ReaderId> again;
    for (const auto& [id, passage] : passages_) {
        if (passage->wake <= now) again.push_back(id);
    }
    for (const ReaderId id : again) {
        if (const auto at = passages_.find(id); at != passages_.end()) at->second->begin();
    }
    std::vector<Digest> due;
    for (const auto& [digest, pull] : pulls_) {
        if (std::min(pull->wake, pull->look_at_members) <= now) due.push_back(digest);
    }
    for (const Digest& digest : due) {
        const auto at = pulls_.find(digest);
        if (at == pulls_.end()) continue;
        Pull& pull = *at->second;
        if (pull.wake > now && pull.look_at_members <= now) {
            begin_in_time(digest, pull);
            continue;
        }
        pull.stop_if_caught_up();
        const ChunkIndex here = pull.partial ? pull.partial->map().set_count() : 0;
        const bool follows = !pull.granted && !pull.accuses && !pull.is_quicker && !pull.was_refused_beside();
        if (follows && here > pull.seen) {  // it comes from the one that fetches
            pull.seen = here;
            pull.has_moved();
            pull.wake = now + kWaitForOther;
            continue;
        }
        ask_lease(digest, pull);
    }
}

Instant FirstHand::next_deadline() const {
    Instant next = ended_.empty() ? Instant::never() : Instant{};  // at once
    each_fetch([&](const OutsideFetch& one) {
        next = std::min(next, one.wake);
        if (one.fetching()) next = std::min(next, rates_.next_look(one.origin()));
        if (one.waits_for_its_turn()) next = std::min(next, one.turn());
    });
    for (const auto& [digest, pull] : pulls_) next = std::min(next, pull->look_at_members);
    return next;
}

}  // namespace fastreg::node
