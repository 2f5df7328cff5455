#include "node/downloads/first_hand.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "base/hash.h"
#include "base/log.h"

namespace fastreg::node {
namespace {

constexpr Duration kLeaseAgain = 300ms;  // while it fetches; a lease lives 10 s, and 700 ms when the link broke
constexpr Duration kWaitForOther = 1s;   // another node fetches: how long without a new chunk before it is asked again
constexpr Duration kLeaseFreed = 750ms;  // the link to the one that fetches broke: when its lease is free if it died
/// Before the holder of a lease is given up, whatever its owner says; or what a large chunk takes on a slow line.
constexpr Duration kTrustOther = 15s;         // the lease of one that died is free after 10
constexpr std::uint64_t kSlowLine = 100'000;  // bytes a second
constexpr Duration kTrustLimited = 60s;       // where the registry has a limit: its blobs wait for each other
constexpr Duration kTrustOverGrant = 4s;      // since the last chunk: a lease that seems needless is given back
constexpr std::size_t kFetchesMax = 24;       // at once; the next ones wait for their turn
constexpr std::size_t kPassagesMax = 16;      // each keeps a connection for as long as its client takes
/// Links to a node keep failing for so long, with no longer pause: had it died, its lease would be free by then.
constexpr Duration kUnreachable = 2500ms;
constexpr Duration kOutagePause = 5s;
constexpr Duration kTurn = 1s;
constexpr Duration kMissingLives = 3s;  // who has just pushed it there waits no longer
constexpr Duration kBesideAgain = 60s;  // a registry that refused what members have is asked again
constexpr std::uint64_t kTellingBytes = 4 << 20;  // fewer say little of a registry's speed
/// Of who has no byte yet: then its client is told to come again. While the others get on it waits longer.
constexpr Duration kTurnMost = 30s;
constexpr Duration kTurnLongest = 300s;

std::uint64_t repository_of(const Origin::Place& place) {
    return xxh3_64(as_bytes(place.repository), xxh3_64(as_bytes(place.site)));
}

}  // namespace

/// One blob that this node wants and no member has whole.
class FirstHand::Pull final : public OutsideFetch {
  public:
    Pull(FirstHand& owner, const Digest& digest, Origin::Place place)
        : OutsideFetch(owner.parts_, digest, std::move(place)),
          lease(digest),
          terms{.scope = place_.scope()},
          moved(owner.parts_.now()),
          since(moved),
          owner_(owner) {}

    /// Begins, or goes on behind the chunks that are here.
    void begin();
    [[nodiscard]] bool hurries() const override { return true; }

    /// Those whom the holder of the blob's lease gives nothing choose one of themselves, by a lease of another subject.
    void go_apart();
    [[nodiscard]] bool is_apart() const { return lease != digest_; }
    Digest lease;            // its subject
    directory::Terms terms;  // as they were asked for last, with the fence that was told then

    bool granted = false;
    bool queued = false;  // for its turn
    bool passes = false;  // there is no room for it
    bool beside = false;  // members have it, and are slow
    bool alone = false;   // what members gave was forged, or the registry lies: all of it comes from there
    NodeId fetcher;       // another node, by the last word of the directory
    bool accuses = false;  // that one was silent, and the directory has yet to hear it
    Instant moved;        // when a new chunk was last seen
    const Instant since;  // who came first has its turn first, also when its fetch broke off
    ChunkIndex seen = 0;  // chunks that were here when the wake was set
    /// The registry counts as a source that may yet give something, unless it refused since the last chunk: then the
    /// pull ends when no member gives more either.
    void count_registry();
    void has_moved();
    /// Bytes a second of its registry, from the first chunk to the last; 0: too little came to tell.
    [[nodiscard]] double speed() const;
    [[nodiscard]] const std::string& site() const { return place_.site; }
    void give_back_lease(directory::Word word = {});
    /// Without `holds`: its owner expects no more renewals, and takes their end for no sign of a node that hangs.
    void renew_for_the_last_time();
    /// The registry gives nothing now, to whatever node. From another member it may still come: the transfer core knows
    /// when nobody is left.
    void refuse(const Error& error);

  private:
    void on_chunk(ChunkIndex chunk) override;
    void on_not_stored(store::ChunkOutcome outcome, int os_errno) override;
    void on_refused(const Error& error, Duration rest) override;
    bool siblings_came(Instant after) override { return !beside && owner_.sibling_came(digest_) > after; }
    void tell_chunk(ChunkIndex chunk);
    /// Chunks are here that this pull has not taken from the registry.
    [[nodiscard]] bool has_second_hand() const;

    FirstHand& owner_;
    bool refused_ = false;
    ChunkIndex fetched_ = 0;  // chunks that it has taken from the registry
    Instant first_ = Instant::never();  // chunk that the registry gave
    Instant last_{};
    std::uint64_t bytes_ = 0;  // behind the first
};

void FirstHand::Pull::count_registry() {
    if (!refused_) parts_.transfer.on_upstream_bytes(parts_.now(), digest_);
}

void FirstHand::Pull::has_moved() {
    moved = parts_.now();
    refused_ = false;
}

void FirstHand::Pull::begin() {
    stop();
    // Who has waited longer comes first.
    const auto is_before = [this](const auto& other) {
        return other.second->fetching() || (other.second->queued && other.second->since < since);
    };
    queued = static_cast<std::size_t>(std::ranges::count_if(owner_.pulls_, is_before)) >= kFetchesMax;
    count_registry();
    if (queued) {  // another node may have its turn now
        granted = false;
        give_back_lease();
        wake = parts_.now() + kTurn;
        const Instant patient = std::min(std::max(moved, owner_.came_) + kTurnMost, moved + kTurnLongest);
        if (beside || parts_.now() < patient || partial->map().first_missing() > 0) return;
        const std::string what = "too many blobs are being fetched from upstream; " + digest_.str() + " had no turn";
        return owner_.events_.failed(digest_, {Errc::busy, 0, what + ", ask again"});
    }
    const ChunkIndex here = partial->map().first_missing();
    if (rests()) return fetch_from(here);  // when that is over
    // The links of what was here before are this node's own word, as far as the transfer core can know. It may not have
    // heard yet of a chunk that landed as a fetch ended.
    for (ChunkIndex i = 0; i < here; ++i) tell_chunk(i);
    if (here < grid().count()) fetch_from(here);
}

void FirstHand::Pull::tell_chunk(ChunkIndex chunk) {
    const ByteView link = grid().is_last(chunk) ? ByteView{} : partial->link_before(chunk + 1);
    parts_.transfer.on_first_hand(
        parts_.now(), digest_, chunk, Bytes(link.begin(), link.end()), parts_.transfer_out);
}

double FirstHand::Pull::speed() const {
    return bytes_ < kTellingBytes || last_ <= first_ ? 0 : static_cast<double>(bytes_) / seconds_of(last_ - first_);
}

void FirstHand::Pull::on_chunk(ChunkIndex chunk) {
    has_moved();
    ++fetched_;
    last_ = moved;
    if (first_ == Instant::never()) {
        first_ = moved;
    } else {
        bytes_ += grid().size_of(chunk);
    }
    owner_.came_ = moved;
    tell_chunk(chunk);
}

bool FirstHand::Pull::has_second_hand() const {
    if (partial && partial->map().set_count() > fetched_) return true;
    const auto view = parts_.transfer.status(digest_);  // one that a member was faster with counts as fetched, too
    return view && std::ranges::any_of(view->sources, [&](const auto& source) { return source.node != parts_.self; });
}

void FirstHand::Pull::on_not_stored(store::ChunkOutcome outcome, int os_errno) {
    using store::ChunkOutcome;
    if (outcome == ChunkOutcome::closed) {  // another partial takes its place, or has: opened() says when
        if (partial && !partial->closed()) return begin();
        partial = nullptr;
        return;
    }
    if (outcome == ChunkOutcome::disk_full || outcome == ChunkOutcome::disk_error) {
        const Errc code = outcome == ChunkOutcome::disk_full ? Errc::no_space : Errc::io;
        const std::string what = "storing " + digest_.str() + " as it comes from upstream";
        return owner_.events_.no_room(digest_, {code, os_errno, what});
    }
    if (!alone && has_second_hand()) {
        log::warn("upstream.fetch_anew", {{"digest", digest_.brief()}, {"why", "it does not fit what members gave"}});
        alone = true;
        partial = nullptr;  // opened() brings an empty one
        return parts_.transfer.start_anew_alone(parts_.now(), digest_, parts_.transfer_out);
    }
    // Which of its chunks are wrong nobody can say: the next pull begins anew.
    if (beside) owner_.wrong_.put(digest_, true);
    parts_.store.drop_partial(digest_, [](const Status&) {});
    const std::string what = "what upstream sent of " + digest_.str() + " does not have this digest; ask again";
    owner_.events_.failed(digest_, {Errc::corrupt, 0, what});
}

void FirstHand::Pull::go_apart() {
    lease = digest_of(HashAlg::sha256, as_bytes(digest_.str() + " apart"));
    terms = {.scope = terms.scope};
    moved = parts_.now();
}

void FirstHand::Pull::give_back_lease(directory::Word word) {
    if (terms.fence == 0) terms.holds = false;  // a deputy's: it goes by its holder alone
    parts_.directory.give_back_lease(parts_.now(), lease, terms, word, parts_.directory_out);
    terms.holds = false;
    if (!is_apart() || word.told == wire::Told::nothing) return;
    parts_.directory.give_back_lease(parts_.now(), digest_, {.scope = terms.scope}, word, parts_.directory_out);
}

void FirstHand::Pull::renew_for_the_last_time() {
    terms.holds = terms.stalled = false;
    parts_.directory.ask_lease(parts_.now(), owner_.next_ask_++, lease, terms, parts_.directory_out);
}

/// Whoever else waits for the lease would ask the same at once.
void FirstHand::Pull::on_refused(const Error& error, Duration rest) {
    directory::Word word;
    if (error.code == Errc::not_found) word = {wire::Told::missing, kMissingLives};
    if (rest > Duration{}) word = {wire::Told::not_now, rest};
    give_back_lease(word);
    refuse(error);
}

void FirstHand::Pull::refuse(const Error& error) {
    granted = false;
    refused_ = true;
    if (beside) {
        wake = parts_.now() + kBesideAgain;
        return;
    }
    const auto view = parts_.transfer.status(digest_);
    const bool nobody = !view || std::ranges::all_of(view->neighbours, [](const auto& n) { return n.second == 0; });
    if (nobody) owner_.events_.failed(digest_, error);
}

FirstHand::FirstHand(Parts& parts, Events events) : parts_(parts), events_(std::move(events)), rates_(parts) {}
FirstHand::~FirstHand() = default;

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
        if (std::exchange(pull.beside, false) && pull.wake != Instant::never()) pull.wake = parts_.now();
        return;
    }
    at->second = std::make_unique<Pull>(*this, digest, *place);
    at->second->partial = std::move(partial);
    at->second->passes = passes;
    ask_lease(digest, *at->second);
}

void FirstHand::members_are_slow(const Digest& digest, std::shared_ptr<store::Partial> partial) {
    if (pulls_.contains(digest) || wrong_.find(digest) != nullptr) return;
    nobody_has(digest, std::move(partial), false);
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->beside = true;
}

void FirstHand::ask_lease(const Digest& digest, Pull& pull) {
    pull.wake = Instant::never();
    const directory::LookupId id = next_ask_++;
    asked_.emplace(id, digest);
    pull.terms.first = pull.partial ? pull.partial->map().first_missing() : 0;
    const bool got_on = pull.take_progress();
    const bool accuses = std::exchange(pull.accuses, false);
    pull.terms.stalled = pull.terms.holds ? !got_on : accuses;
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
    pull.queued = false;
    const ChunkIndex here = pull.partial ? pull.partial->map().set_count() : 0;
    if (here > std::exchange(pull.seen, here)) pull.has_moved();
    if (said.word.told == wire::Told::not_now || said.word.told == wire::Told::missing) {
        return hear_word(digest, pull, said.word);
    }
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

bool FirstHand::whole_at_neighbour(const Digest& digest) const {
    const auto view = parts_.transfer.status(digest);
    return view && view->size &&
           std::ranges::any_of(view->neighbours, [&](const auto& one) { return one.second == view->chunks.count(); });
}

/// What its registry said to another node.
void FirstHand::hear_word(const Digest& digest, Pull& pull, directory::Word word) {
    pull.wake = parts_.now() + std::max<Duration>(word.lives, kWaitForOther);
    if (pull.fetching()) return;
    pull.terms.holds = false;
    if (word.told == wire::Told::missing) {
        return pull.refuse({Errc::not_found, 0, "upstream has no " + digest.str() + ", as it told a node just now"});
    }
    const std::string left = std::to_string(millis_of(word.lives) / 1000 + 1);
    const std::string what = "upstream wants nobody to ask for " + digest.str() + " for another ";
    pull.refuse({Errc::unavailable, 0, what + left + " s"});
}

void FirstHand::lead(const Digest& digest, Pull& pull) {
    pull.granted = true;
    pull.wake = parts_.now() + kLeaseAgain;
    if (pull.passes) return events_.nobody_keeps(digest);
    if (pull.fetching()) return pull.end_trickle();
    if (pull.partial) pull.begin();
}

/// Another node has the lease.
void FirstHand::follow(const Digest& digest, Pull& pull, const directory::LeaseSaid& said) {
    const Instant now = parts_.now();
    if (pull.alone) return lead(digest, pull);
    if (pull.terms.holds) {
        if (said.by_deputy || said.fence < pull.terms.fence) return lead(digest, pull);
        // This node stood still, or got nothing, and its successor fetches the rest.
        log::info("upstream.lease_lost", {{"digest", digest.brief()}, {"to", said.fetcher.brief()}});
        pull.stop();
        pull.has_moved();
    }
    pull.terms.holds = false;
    pull.terms.fence = std::max(pull.terms.fence, said.fence);
    // A node that holds the lease and gives nothing holds up nobody for long.
    const std::uint64_t chunk = pull.partial ? pull.partial->grid().chunk_size() : 0;
    Duration trust = std::max<Duration>(kTrustOther, std::chrono::milliseconds(chunk * 1000 / kSlowLine));
    if (const Pacer* pacer = pull.origin().pacer(); pacer != nullptr && pacer->limited()) trust = kTrustLimited;
    const bool in_vain = now >= pull.moved + trust;
    const bool lies = parts_.transfer.convicted(now, said.fetcher);
    if (!pull.is_apart() && (in_vain || lies || unreachable(said.fetcher))) {
        pull.go_apart();
        return ask_lease(digest, pull);
    }
    if (in_vain || lies) return lead(digest, pull);
    pull.granted = false;
    pull.fetcher = said.fetcher;
    pull.wake = now + kWaitForOther;
    parts_.transfer.on_upstream_bytes(now, digest);  // no longer than `trust`
    parts_.transfer.on_holder(now, digest, {said.fetcher, false}, parts_.transfer_out);
    // That one has it soon, and gives it: whether a registry is wanted then is another question.
    if (pull.beside && !pull.fetching()) over(digest, false);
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
        if (pull->granted || pull->fetcher != node || pull->wake == Instant::never()) continue;
        pull->wake = std::min(pull->wake, parts_.now() + kLeaseFreed);
        pull->seen = std::numeric_limits<ChunkIndex>::max();  // chunks that still go round are no word of it
    }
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
    at->second->passes = false;
    if (at->second->granted && !at->second->fetching()) at->second->begin();
}

void FirstHand::passes(const Digest& digest) {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end()) return;
    Pull& pull = *at->second;
    if (pull.beside) return over(digest, false);  // what passes through comes as its client takes it
    pull.stop();
    pull.partial = nullptr;
    pull.passes = true;
    pull.wake = Instant{};  // who else fetches it is asked once more
}

void FirstHand::moves(const Digest& digest) {
    if (const auto at = pulls_.find(digest); at != pulls_.end()) at->second->has_moved();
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
    if (const double speed = pull->speed(); speed > 0) speeds_.put(pull->site(), speed);
    // One that came whole keeps its lease to the end: who asks before the directory knows is sent here.
    if (pull->granted && !complete) pull->give_back_lease();
    if (pull->terms.holds && complete) pull->renew_for_the_last_time();
    pull->stop();
    ended_.push_back(std::move(pull));
    Pull* next = nullptr;  // who has waited longest, and was not woken already
    for (const auto& [other, waiting] : pulls_) {
        const bool sleeps = waiting->queued && waiting->wake > parts_.now() && waiting->wake != Instant::never();
        if (sleeps && (next == nullptr || waiting->since < next->since)) next = waiting.get();
    }
    if (next != nullptr) next->wake = Instant{};
}

void FirstHand::pass(const Digest& digest,
                     const std::shared_ptr<store::Partial>& begun,
                     ReaderId id,
                     PassingReader reader) {
    const auto* place = places_->find(digest);
    if (passages_.size() >= kPassagesMax) {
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

Instant FirstHand::gave(const Digest& digest, ReaderId id) const {
    if (const auto at = passages_.find(id); at != passages_.end()) return at->second->gave();
    const auto at = pulls_.find(digest);
    if (at == pulls_.end()) return {};
    const Pull& pull = *at->second;
    if (pull.queued) {
        Instant last = came_;
        each_fetch([&](const OutsideFetch& one) { last = std::max(last, one.gave()); });
        return last;
    }
    // Where a registry has a limit its blobs wait for each other, also on another node that fetches this one.
    const Pacer* const pacer = pull.origin().pacer();
    const bool behind_others = !pull.granted && pacer != nullptr && pacer->limited();
    return behind_others ? parts_.now() : pull.gave();
}

std::uint64_t FirstHand::rate_of(const Digest& digest) const {
    const auto at = pulls_.find(digest);
    if (at == pulls_.end() || !at->second->fetching()) return 0;
    const Pacer* const pacer = at->second->origin().pacer();
    return pacer == nullptr ? 0 : pacer->rate();
}

std::optional<double> FirstHand::speed_of(const Digest& digest) {
    const Origin::Place* const place = places_->find(digest);
    if (place == nullptr) return std::nullopt;
    const double* const speed = speeds_.find(place->site);
    return speed == nullptr ? 0 : *speed;
}

OutsideFetch* FirstHand::fetch_of(const Turn& turn) const {
    if (const auto at = passages_.find(turn.second); at != passages_.end()) return at->second.get();
    const auto at = pulls_.find(turn.first);
    return turn.second != 0 || at == pulls_.end() ? nullptr : at->second.get();
}

void FirstHand::give_turns() {
    std::vector<Turn> waiting;
    for (const auto& [digest, pull] : pulls_) {
        if (pull->waits_for_its_turn()) waiting.emplace_back(digest, 0);
    }
    for (const auto& [id, passage] : passages_) {
        if (passage->waits_for_its_turn()) waiting.emplace_back(Digest{}, id);
    }
    if (waiting.empty()) return;
    std::ranges::sort(waiting);
    // Each time another one is first.
    std::rotate(waiting.begin(), std::ranges::upper_bound(waiting, last_first_), waiting.end());
    last_first_ = waiting.front();
    for (const Turn& turn : waiting) {
        if (OutsideFetch* const one = fetch_of(turn)) one->go_on();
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
        if (pull->wake <= now) due.push_back(digest);
    }
    for (const Digest& digest : due) {
        const auto at = pulls_.find(digest);
        if (at == pulls_.end()) continue;
        Pull& pull = *at->second;
        const ChunkIndex here = pull.partial ? pull.partial->map().set_count() : 0;
        if (!pull.granted && !pull.accuses && here > pull.seen) {  // it comes from the one that fetches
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
    return next;
}

}  // namespace fastreg::node
