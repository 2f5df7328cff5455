#include "node/downloads/first_hand_pull.h"

#include <algorithm>

#include "base/hash.h"
#include "base/log.h"

namespace fastreg::node {
namespace {

constexpr std::size_t kFetchesMax = 24;  // at once; the next ones wait for their turn
constexpr Duration kTurn = 1s;
constexpr Duration kMissingLives = 3s;  // who has just pushed it there waits no longer
constexpr Duration kBesideAgain = 60s;  // a registry that refused what members have is asked again
constexpr Duration kBesideFirst = 2s;   // the same, doubling, where it has only failed
constexpr std::uint64_t kTellingBytes = 4 << 20;  // fewer say little of a registry's speed
constexpr std::uint64_t kTellingChunks = 4;       // and of whether it helps members
constexpr double kSecondsBehindMost = 4;          // a successor; after 5 s without a chunk this node would ask again
/// Of who has no byte yet: then its client is told to come again. While the others get on it waits longer.
constexpr Duration kTurnMost = 30s;
constexpr Duration kTurnLongest = 300s;
constexpr Duration kBehindMeshMost = 240s;  // so what other nodes fetch sends no client away
/// Tries are counted as they fail. But two nodes that get next to nothing take the lease from each other before that.
constexpr Duration kWithoutChunkMost = 90s;

}  // namespace

void FirstHand::Pull::count_registry() {
    if (!refused_) parts_.transfer.on_upstream_bytes(parts_.now(), digest_);
}

void FirstHand::Pull::wait_for_registry() {
    const Instant now = parts_.now();
    const ChunkIndex here = partial->map().set_count();
    if (std::exchange(waits_with_, here) != here) waits_until_ = now + kWithoutChunkMost;
    if (!refused_ && now < waits_until_) parts_.transfer.on_upstream_asked(now, digest_);
}

void FirstHand::Pull::has_moved() {
    moved = parts_.now();
    owed = Instant::never();
    refused_ = false;
}

bool FirstHand::Pull::is_behind_in_node(const Pull& other) const {
    return other.fetching() || (other.queued && !other.behind_image_ && came_after(other));
}

/// Nodes that want the same image each see all of its blobs. So together they keep to the limit of one, without a word
/// (docs/decisions/0071).
bool FirstHand::Pull::is_behind_in_image(const Pull& other) const {
    if (other.terms.scope != terms.scope || other.passes) return false;
    if (other.fetching()) return true;
    if (other.queued) return came_after(other);
    return !other.granted && (came_after(other) || other.seen > 0);
}

void FirstHand::Pull::begin() {
    stop();
    if (aside || revoked) return;
    std::size_t in_node = 0;
    std::size_t in_image = 0;
    for (const auto& [digest, other] : owner_.pulls_) {
        if (is_behind_in_node(*other)) ++in_node;
        if (is_behind_in_image(*other)) ++in_image;
    }
    behind_image_ = in_image >= kFetchesMax && parts_.now() < moved + kBehindMeshMost;
    queued = behind_image_ || in_node >= kFetchesMax;
    count_registry();
    if (queued) {  // another node may have its turn now
        granted = false;
        give_back_lease();
        queued_until = parts_.now();
        wake = queued_until + kTurn;
        const Instant others = std::max(owner_.came_, owner_.sibling_came(digest_));
        const Instant patient = std::min(std::max(moved, others) + kTurnMost, moved + kTurnLongest);
        if (beside || parts_.now() < patient || partial->map().first_missing() > 0) return;
        const std::string what = "too many blobs are being fetched from upstream; " + digest_.str() + " had no turn";
        return owner_.events_.failed(digest_, {Errc::busy, 0, what + ", ask again"});
    }
    not_fetched_at_begin_ = not_fetched();
    const ChunkIndex here = partial->map().first_missing();
    if (rests()) return fetch_from(here);  // when that is over
    // Once: below they become its own links. Again only if chunks of another chain have replaced those since.
    if (here > fetched_ && (heard_.empty() || refutes_members(here - 1))) {
        const ByteView links = parts_.transfer.links_of_chunks(digest_);
        heard_.assign(links.begin(), links.end());
    }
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

bool FirstHand::Pull::has_given_for(Duration time) const {
    return partial && first_ <= parts_.now() - time && bytes_ >= kTellingChunks * grid().chunk_size();
}

void FirstHand::Pull::set_aside() {
    if (alone) return;  // what the members gave was forged
    stop();
    aside = true;
    first_ = Instant::never();
    bytes_ = 0;
}

void FirstHand::Pull::on_chunk(ChunkIndex chunk) {
    has_moved();
    ++fetched_;
    unproven = false;
    if (first_ == Instant::never()) {
        first_ = last_ = moved;
    } else if (!handed_over) {  // its pauses are not the registry's
        last_ = moved;
        bytes_ += grid().size_of(chunk);
    }
    owner_.came_ = moved;
    uptake.on_fetched(moved);
    refutes_members(chunk) ? begin_anew() : tell_chunk(chunk);
}

/// To go on would make a third chain, of their chunks and the registry's. Others would follow it until the
/// last chunk shows that it is wrong, too (docs/decisions/0037).
bool FirstHand::Pull::refutes_members(ChunkIndex chunk) const {
    if (alone || grid().is_last(chunk)) return false;
    const ByteView link = partial->link_before(chunk + 1);
    const std::size_t at = chunk * link.size();
    return at < heard_.size() && !std::ranges::equal(ByteView(heard_).subspan(at, link.size()), link);
}

void FirstHand::Pull::begin_anew() {
    log::warn("upstream.fetch_anew", {{"digest", digest_.brief()}, {"why", "it does not fit what members gave"}});
    stop();
    alone = true;
    partial = nullptr;  // opened() brings an empty one
    parts_.transfer.start_anew_alone(parts_.now(), digest_, parts_.transfer_out);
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
    // Forged chunks may be left of a pull before this one. They say nothing against those in front of them.
    auto strays = partial ? partial->unlike(parts_.transfer.links(digest_)) : std::vector<ChunkIndex>{};
    if (!strays.empty()) {
        partial = nullptr;  // opened() brings one without them
        return parts_.transfer.on_unlike(parts_.now(), digest_, std::move(strays), parts_.transfer_out);
    }
    if (!alone && has_second_hand()) return begin_anew();
    // Which of its chunks are wrong nobody can say: the next pull begins anew.
    if (beside) owner_.wrong_.put(digest_, true);
    parts_.store.drop_partial(digest_, [](const Status&) {});
    const std::string what = "what upstream sent of " + digest_.str() + " does not have this digest; ask again";
    const Error error{Errc::corrupt, 0, what};
    note_failure(error);
    owner_.events_.failed(digest_, error);
}

void FirstHand::Pull::go_apart() {
    lease = digest_of(HashAlg::sha256, as_bytes(lease.str() + " apart"));
    ++apart;
    terms = {.scope = terms.scope};
    first_owner = {};
    moved = parts_.now();
}

std::optional<ChunkIndex> FirstHand::Pull::yields_at() {
    if (!fetching() || !would_fetch_for_all() || alone || handed_over) return std::nullopt;
    const Instant now = parts_.now();
    const double chunks = static_cast<double>(bytes_) / static_cast<double>(grid().chunk_size());
    const auto at = uptake.yields_at(now, terms.first, first_ < now ? chunks / seconds_of(now - first_) : 0);
    offered_ |= at.has_value();
    return at;
}

bool FirstHand::Pull::waits_to_hand_over(const directory::LeaseSaid& said) {
    offered_ |= said.succeeds;
    if (!offered_ || !fetching() || owner_.is_ahead(digest_, said.fetcher)) return false;
    if (successor.node != said.fetcher) successor = {said.fetcher, said.first, parts_.now()};
    // One that was not yielded to may be any way behind, and this node's client would stand until it has caught up.
    const double behind = static_cast<double>(grid().offset_of(terms.first - std::min(terms.first, said.first)));
    const bool far_behind = said.succeeds && !terms.yields_at && speed() > 0 && behind > speed() * kSecondsBehindMost;
    return far_behind || said.first <= successor.first || !has_answered(said.fetcher);
}

bool FirstHand::Pull::has_answered(const NodeId& node) const {
    const auto status = parts_.transfer.status(digest_);
    if (status && status->neighbours.contains(node)) return true;
    const auto view = parts_.transfer.explain(parts_.now(), digest_);
    return view && std::ranges::any_of(view->peers, [&](const transfer::PeerView& peer) {
        return peer.node == node && peer.said == transfer::Said::busy;
    });
}

void FirstHand::Pull::lose_lease() {
    if (std::exchange(offered_, false) && !handed_over) handed_over = parts_.now();
    stop();
    has_moved();
}

bool FirstHand::Pull::lets_catch_up() const {
    return handed_over && parts_.now() < *handed_over + Uptake::kCatchUpMost;
}

void FirstHand::Pull::stop_if_caught_up() {
    if (!granted && lets_catch_up() && partial && not_fetched() > not_fetched_at_begin_) stop();
}

void FirstHand::Pull::give_back_lease(directory::Word word) {
    if (terms.fence == 0) terms.holds = false;  // a deputy's: it goes by its holder alone
    parts_.directory.give_back_lease(parts_.now(), lease, terms, word, parts_.directory_out);
    terms.holds = false;
    if (apart == 0 || word.told == wire::Told::nothing) return;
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
        const bool failed = error.code == Errc::unavailable || error.code == Errc::network ||
                            error.code == Errc::timeout || error.code == Errc::protocol;
        beside_pause_ = failed ? std::clamp<Duration>(beside_pause_ * 2, kBesideFirst, kBesideAgain) : kBesideAgain;
        wake = parts_.now() + beside_pause_;
        return;
    }
    // Behind its own jammed uplink this node reaches no member either: that none has answered says nothing.
    if (is_unreached(error) && parts_.now() < parts_.transfer.jam_excuses_until(moved)) return;
    const auto view = parts_.transfer.status(digest_);
    const bool nobody = !view || std::ranges::all_of(view->neighbours, [](const auto& n) { return n.second == 0; });
    if (nobody) owner_.events_.failed(digest_, error);
}

}  // namespace fastreg::node
