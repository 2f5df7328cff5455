#include "node/downloads/outside_fetch.h"

#include <algorithm>
#include <utility>

#include "base/log.h"

namespace fastreg::node {
namespace {

constexpr Duration kRetryFirst = 50ms;
constexpr Duration kRetryMax = 4s;
/// That a client waits for when it has the beginning. Others that want the blob fetch it as well after 15 s.
constexpr Duration kRestMost = 12s;
constexpr Duration kLookAgain = 1s;  // meanwhile: who owns it keeps its lease
constexpr unsigned kTries = 6;  // without a chunk in between: about three seconds
constexpr unsigned kTriesOfSilence = 3;  // that a registry uses up which gives nothing at all: it has cost seconds
constexpr std::size_t kBlockSize = 256U << 10U;
constexpr std::size_t kPage = 4096;
/// Where a limit holds all back, each takes a turn's bytes at a time. By one of them a pull may be ahead of its limit.
constexpr std::uint64_t kTurnsASecond = 50;
constexpr std::uint64_t kTurnBytesMin = 16U << 10U;  // libcurl gives so many at once
constexpr double kMadeUpMax = 1U << 20U;  // bytes, in one turn
constexpr std::uint64_t kWorthWaiting = 512U << 10U;  // within the patience of a client
constexpr Duration kTrickleMost = 120s;

}  // namespace

void OutsideFetch::stop() {
    end_turn();
    fetch_.reset();
    ready_.clear();
    filling_ = {};
    landing_ = nullptr;
    life_ = std::make_shared<bool>();
}

void OutsideFetch::fetch_from(ChunkIndex first) {
    stop();
    if (parts_.now() < again_) {
        wake = std::min(again_, parts_.now() + kLookAgain);
        return;
    }
    chunk_ = stored_to_ = first;
    at_ = 0;
    paused_ = false;
    const std::size_t chunk_size = grid().size_of(first);
    const std::size_t block = std::clamp<std::size_t>((chunk_size + kPage - 1) / kPage * kPage, kPage, kBlockSize);
    // The chunk that is being stored, the one behind it, the beginning of a third, and what the lanes are done with.
    pool_ = BlockPool::create(block, 3 * ((grid().chunk_size() + block - 1) / block) + 4);
    if (!pool_) return failed({Errc::network, 0, "no memory to fetch " + digest_.str()});
    if (partial->size() == 0) {
        ready_.push_back({0, 0, pool_->try_take()});
        chunk_ = grid().count();
        return store_next();
    }
    log::info("upstream.fetch",
              {{"digest", digest_.brief()},
               {"repository", place_.repository},
               {"from", grid().offset_of(first)},
               {"bytes", partial->size()}});
    since_ = parts_.now();
    answered_ = false;
    fetch_ = place_.origin->fetch(place_, digest_, partial->size(), grid().offset_of(first), *this);
}

bool OutsideFetch::take_progress() {
    return std::exchange(got_on_, false) || (fetch_ && !answered_) || waits_for_its_turn() || rests();
}

void OutsideFetch::end_trickle() {
    if (!fetch_ || paused_ || parts_.now() < std::max(since_, gave_) + kTrickleMost) return;
    failed({Errc::timeout, 0, "upstream sends next to nothing of " + digest_.str()});
}

void OutsideFetch::pay(std::uint64_t bytes) {
    each_pacer([&](Pacer& pacer) { pacer.pay(parts_.now(), bytes); });
}

/// Paid for at once, as a chunk is: all that wait would else begin before the first bytes have come.
void OutsideFetch::begin_turn() {
    std::optional<std::uint64_t> rate;
    each_pacer([&](const Pacer& pacer) {
        if (pacer.limited()) rate = std::min(rate.value_or(pacer.rate()), pacer.rate());
    });
    if (!rate) return;
    make_up_for_wait();
    const std::uint64_t bytes = std::max(*rate / kTurnsASecond, kTurnBytesMin);
    pay(bytes);
    turn_left_ += bytes;
    parts_.transfer.on_outside_turn(tag_, turn_left_);
}

/// While a member's chunk takes `download-limit`, the lower limit of the registry goes unused, and saves nothing up.
void OutsideFetch::make_up_for_wait() {
    Pacer* const all = parts_.options.transfer_options.receiving.get();
    Pacer* const own = place_.origin->pacer();
    if (all == nullptr || own == nullptr || !own->limited() || own->rate() >= all->rate()) return;
    const Instant since = std::max(paused_at_, own->ready());
    if (since >= parts_.now()) return;
    const double unused = static_cast<double>(own->rate()) * seconds_of(parts_.now() - since);
    turn_left_ = static_cast<std::uint64_t>(std::min(unused, kMadeUpMax));
    own->pay(since, turn_left_);
    all->pay(parts_.now(), turn_left_);
}

void OutsideFetch::end_turn() {
    if (turn_left_ > 0) each_pacer([&](Pacer& pacer) { pacer.give_back(turn_left_); });
    turn_left_ = 0;
}

void OutsideFetch::on_arrived(std::uint64_t bytes) {
    if (Meters* meters = parts_.options.meters) meters->upstream_bytes.add(bytes);
    const std::uint64_t unpaid = bytes - std::min(turn_left_, bytes);
    if (unpaid > 0) pay(unpaid);
    if (turn_left_ == 0) {
        parts_.transfer.on_outside_turn(tag_, unpaid);
    } else {
        tag_ += unpaid;  // of the same turn: with a second one, those that waited for it would lose their lead
    }
    turn_left_ -= bytes - unpaid;
    got_on_ = answered_ = true;
    since_gave_ += bytes;
    if (since_gave_ < kWorthWaiting) return;
    since_gave_ = 0;
    gave_ = parts_.now();
}

/// The registry is there, and its line is in use, though nothing of it is of use yet.
bool OutsideFetch::on_skipped(std::uint64_t bytes) {
    on_arrived(bytes);
    return on_kept({});
}

bool OutsideFetch::on_bytes(ByteView bytes) {
    on_arrived(bytes.size());
    return on_kept(bytes);
}

bool OutsideFetch::on_kept(ByteView bytes) {
    while (!bytes.empty()) {
        if (chunk_ >= grid().count()) {
            failed({Errc::protocol, 0, "upstream sends more bytes of " + digest_.str() + " than it has"});
            return true;
        }
        if (!filling_) filling_ = pool_->try_take();
        if (!filling_) {
            failed({Errc::internal, 0, "no block left for " + digest_.str()});
            return true;
        }
        const std::uint64_t chunk_left = grid().size_of(chunk_) - at_ - filling_.size();
        const std::size_t part =
            std::min<std::uint64_t>({bytes.size(), filling_.room().size() - filling_.size(), chunk_left});
        copy_bytes(bytes.first(part), filling_.room().subspan(filling_.size()));
        filling_.set_filled(filling_.size() + part);
        bytes = bytes.subspan(part);
        if (part == chunk_left || filling_.size() == filling_.room().size()) take_block();
    }
    parts_.transfer.on_upstream_bytes(parts_.now(), digest_);
    const std::weak_ptr<bool> life = life_;
    const bool was_paused = std::exchange(paused_, false);  // until go_on(): another connection brought this
    store_next();
    if (!life.expired()) paused_ = was_paused || full() || held_back();
    if (!life.expired() && !was_paused) paused_at_ = full() ? Instant::never() : parts_.now();
    parts_.drain();  // and says when to look again
    return life.expired() || !paused_;
}

bool OutsideFetch::held_back() const {
    bool held = false;
    each_pacer([&](const Pacer& pacer) { held = held || !pacer.allows(parts_.now()); });
    return held && turn_left_ == 0;
}

Instant OutsideFetch::turn() const {
    Instant when{};
    each_pacer([&](const Pacer& pacer) { when = std::max(when, pacer.ready()); });
    return when;
}

void OutsideFetch::go_on() {
    if (!paused_ || !fetch_ || full()) return;
    if (held_back()) {  // its source is there all the same
        parts_.transfer.on_upstream_bytes(parts_.now(), digest_);
        paused_at_ = std::min(paused_at_, parts_.now());
        return;
    }
    if (turn_left_ == 0) begin_turn();
    paused_ = false;
    gave_ = parts_.now();  // what waited for this
    fetch_->resume();
}

void OutsideFetch::take_block() {
    const std::size_t size = filling_.size();
    ready_.push_back({chunk_, at_, std::exchange(filling_, {})});
    at_ += size;
    if (at_ < grid().size_of(chunk_)) return;
    ++chunk_;
    at_ = 0;
}

/// A chunk begins at the link where the one before it ended, so that they are stored one after the other.
void OutsideFetch::store_next() {
    while (!ready_.empty() && ready_.front().chunk <= stored_to_) {
        Piece piece = std::move(ready_.front());
        ready_.pop_front();
        if (piece.chunk < stored_to_) continue;  // it came from a peer meanwhile, and ended its landing at once
        if (!landing_) {
            auto landing = store::ChunkLanding::first_hand(partial, piece.chunk, partial->link_before(piece.chunk));
            if (!landing) return failed(landing.error());
            landing_ = std::move(*landing);
        }
        parts_.store.land(landing_,
                          piece.offset,
                          std::move(piece.block),
                          std::nullopt,
                          [this, life = std::weak_ptr(life_)](store::ChunkOutcome outcome) {
                              if (life.expired()) return;
                              on_stored(outcome);
                              parts_.drain();
                          });
    }
}

void OutsideFetch::on_stored(store::ChunkOutcome outcome) {
    const int os_errno = landing_->os_errno();
    landing_ = nullptr;
    if (outcome == store::ChunkOutcome::no_descriptor) {
        return failed({Errc::network, 0, "no file descriptor was left for a chunk of " + digest_.str()});
    }
    if (outcome != store::ChunkOutcome::stored) {
        stop();
        return on_not_stored(outcome, os_errno);
    }
    failures_ = 0;
    given_ = true;
    gave_ = parts_.now();
    const std::weak_ptr<bool> life = life_;
    on_chunk(stored_to_++);
    if (life.expired()) return;  // it was the last one
    store_next();
    go_on();
}

void OutsideFetch::on_end(Status status, Duration rest) {
    const auto fetch = std::move(fetch_);            // ends with this call
    end_turn();
    if (status && chunk_ >= grid().count()) return;  // what is left is stored, and then it is over
    failed(status ? Error{Errc::network, 0, "upstream sent a part of " + digest_.str() + " only"} : status.error(),
           rest);
}

void OutsideFetch::note_failure(const Error& error) {
    parts_.note(digest_, {.what = Happened::registry_failed, .code = error.code, .text = describe_outside(error),
                          .said = place_.site.substr(0, place_.site.find('@'))});
}

void OutsideFetch::failed(const Error& error, Duration rest) {
    stop();
    // A connection that broke is made anew, and one that fell silent if it had given something or was crowded out. Who
    // refuses, or does not answer at all, is not asked again for this client.
    const bool broke = error.code == Errc::network || error.code == Errc::protocol;
    const bool silent = error.code == Errc::timeout || error.code == Errc::unavailable;
    const bool crowded_out = error.code == Errc::timeout && siblings_came(since_);
    const bool hopeless = rest > kRestMost || (!broke && !crowded_out && !(silent && given_));
    const bool trickled = parts_.now() >= std::max(since_, gave_) + kTrickleMost;
    failures_ += error.code == Errc::timeout && (!crowded_out || trickled) ? kTriesOfSilence : 1;
    const bool again = !hopeless && failures_ < kTries;
    log::warn("upstream.fetch_failed", {{"digest", digest_.brief()}, {"why", describe(error)}, {"again", again}});
    note_failure(error);
    if (!again) {
        wake = parts_.now() + std::max<Duration>(kRetryMax, rest);
        return on_refused(error, rest);
    }
    again_ = parts_.now() + std::max(std::min<Duration>(kRetryFirst * (1U << failures_), kRetryMax), rest);
    wake = std::min(again_, parts_.now() + kLookAgain);
}

}  // namespace fastreg::node
