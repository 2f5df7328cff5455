#include "node/downloads/first_hand.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "node/downloads/first_hand_pull.h"

namespace fastreg::node {
namespace {

constexpr std::size_t kPassagesMax = 16;  // each keeps a connection for as long as its client takes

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

}  // namespace fastreg::node
