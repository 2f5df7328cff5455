// Homes that are gone or lost their bytes: which blobs are looked over for it, when, and what is made anew.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "node/homes/homes.h"

namespace fastreg::node {

namespace {
/// A home without its bytes looks for them this often.
constexpr Duration kRestoreAgain = 30s;
constexpr Duration kNotHealedAgain = 600s;  // said of one blob
/// Copies that nobody waits for are given up after this, and those that a look-over failed to make are begun anew.
constexpr Duration kCatchUp = 600s;
/// One that died, or that stops, may come back with its copies.
constexpr Duration kReplaceDead = 600s;
/// Who starts, or takes over a shard, is told of the homes there are within this: the directory is not asked earlier.
constexpr Duration kSettle = 5s;
/// So many blobs at a time are looked over, so that pushes and pulls go on beside it.
constexpr std::size_t kLookOverMax = 16;
/// The same for those that were lost here: a disk may lose all of them at once.
constexpr std::size_t kRestoringMax = 16;
}  // namespace

void Homes::on_start() {
    std::set<Digest> unsorted;
    for (const auto& entry : parts_.store.list()) {
        if (entry.info.pushed && !entry.info.home) unsorted.insert(entry.digest);
    }
    doubt(unsorted);
    if (parts_.options.replicas < 2) return;
    for (const auto& home : parts_.store.homes()) note_short(home.digest);
    doubt_own();
}

void Homes::on_gone(const Member& member) {
    if (parts_.options.replicas < 2) return;  // there is no other copy
    if (member.state != MemberState::left) {
        gone_.try_emplace(member.id, parts_.now() + kReplaceDead);  // since it stopped, not since it was given up
        return;
    }
    gone_.erase(member.id);
    for (const auto& home : parts_.store.homes()) note_short(home.digest);
    doubt_own();
}

void Homes::note_short(const Digest& digest) {
    if (short_.contains(digest)) return;
    if (short_.size() >= parts_.options.short_blobs) {
        short_is_full_ = true;
        return;
    }
    short_.insert(digest);
    short_unsure_ = false;
}

bool Homes::misses_partner(const Digest& digest, const std::vector<NodeId>& partners) const {
    const auto there = static_cast<std::size_t>(std::ranges::count_if(partners, [&](const NodeId& id) {
        const Member* member = parts_.member(id);
        return member != nullptr && member->reachable();
    }));
    if (there == partners.size() || there + 1 >= parts_.options.replicas) return false;
    const auto info = parts_.store.find(digest);
    return info && info->home;
}

std::size_t Homes::under_replicated() const {
    const auto counts = parts_.gossip.counts();
    if (counts.dead + counts.stopping == 0) return short_.size();
    return short_.size() + static_cast<std::size_t>(std::ranges::count_if(partners_, [&](const auto& blob) {
               return misses_partner(blob.first, blob.second) && !short_.contains(blob.first);
           }));
}

void Homes::doubt(const std::set<Digest>& digests) {
    unsure_.insert(digests.begin(), digests.end());
    if (unsure_.empty()) return;
    unsure_since_ = std::min(unsure_since_, parts_.now());
    settle_at_ = parts_.now() + kSettle;
}

/// Members come in crowds, and there may be tens of thousands of blobs: they are gone through for the first one only.
void Homes::doubt_short() {
    if (std::exchange(short_is_full_, false)) return doubt_own();
    if (!std::exchange(short_unsure_, true)) return doubt(short_);
    if (!unsure_.empty()) settle_at_ = parts_.now() + kSettle;
}

void Homes::doubt_own() {
    std::set<Digest> all;
    for (const auto& home : parts_.store.homes()) all.insert(home.digest);
    doubt(all);
}

bool Homes::anybody_away() const {
    const auto all = parts_.owners.ranked(0, parts_.owners.size());
    return std::ranges::any_of(
        all, [&](const NodeId& id) { return id != parts_.self && !parts_.owners.reachable(id); });
}

// The directory does not name the homes that are away, though they come back with their copies: a restart of one
// node while another one starts would have every blob of both copied, and nothing removes a copy too many.
void Homes::settle_doubts(Instant now) {
    const bool long_enough = now >= unsure_since_ + kReplaceDead;
    if (now < settle_at_ && !long_enough) return;
    if (anybody_away() && !long_enough) {
        settle_at_ = now + kSettle;
        return;
    }
    for (const Digest& digest : unsure_) enqueue(digest, now);
    unsure_.clear();
    short_unsure_ = false;
    unsure_since_ = settle_at_ = Instant::never();
}

void Homes::look_over_some(Instant now) {
    if (leaving_) return;
    if (std::erase_if(gone_, [&](const auto& member) { return member.second <= now; }) > 0) doubt_own();
    settle_doubts(now);
    for (std::size_t n = 0; n < kLookOverMax && looking_over_ < kLookOverMax; ++n) {
        if (queue_.empty() || queue_.begin()->first > now) return;
        const Digest digest = queue_.extract(queue_.begin()).value().second;
        queued_.erase(digest);
        if (garbage_.condemned && garbage_.condemned(digest)) {
            short_.erase(digest);  // no repository links it: a new copy would only begin the grace anew
        } else if (const auto info = parts_.store.find(digest)) {
            const bool unsorted = info->pushed && !info->home && !short_.contains(digest);
            unsorted ? sort_out(digest, info->size) : look_over(digest, info->size);
        } else if (!lost_.contains(digest)) {
            short_.erase(digest);
        }
    }
}

void Homes::enqueue(const Digest& digest, Instant due) {
    if (mutant(Mutant::lost_home_not_replaced)) return;
    const auto [at, is_new] = queued_.try_emplace(digest, due);
    if (!is_new && at->second <= due) return;
    queue_.erase({at->second, digest});
    at->second = due;
    queue_.emplace(due, digest);
}

void Homes::look_over(const Digest& digest, std::uint64_t size) {
    if (placings_.contains(digest)) return;  // it is counted at the end of that
    Placing& placing = placings_[digest];
    placing.size = size;
    placing.look_first = placing.looked_over = true;
    ++looking_over_;
    placing.waiters.emplace_back(parts_.now() + kCatchUp, [this, digest](const Copies& copies) {
        --looking_over_;
        // Behind all that was not tried yet: those whose members refuse must not keep out the others.
        if (!copies.enough()) enqueue(digest, parts_.now() + kCatchUp);
    });
    advance(digest, placing);
}

void Homes::sort_out(const Digest& digest, std::uint64_t size) {
    if (placings_.contains(digest)) return;
    Placing& placing = placings_[digest];
    placing.size = size;
    placing.release = placing.sorts_out = placing.looked_over = true;
    ++looking_over_;
    placing.waiters.emplace_back(parts_.now() + kCatchUp, [this, digest](const Copies& copies) {
        --looking_over_;
        const auto info = parts_.store.find(digest);
        if (!info || (info->home && copies.enough())) return;
        if (info->home || copies.kept < parts_.options.replicas) return enqueue(digest, parts_.now() + kCatchUp);
        parts_.store.forget_push(digest, [](const Status&) {});  // else at the next start
    });
    advance(digest, placing);
}

void Homes::forget(const Digest& digest) {
    short_.erase(digest);
    partners_.erase(digest);
    unsure_.erase(digest);
    if (const auto lost = lost_.find(digest); lost != lost_.end()) {
        to_restore_.erase({lost->second.again, digest});
        lost_.erase(lost);
    }
    if (const auto queued = queued_.find(digest); queued != queued_.end()) {
        queue_.erase({queued->second, digest});
        queued_.erase(queued);
    }
    // Nobody has it to take it over.
    if (const auto at = placings_.find(digest); at != placings_.end() && at->second.release) finish(at, false);
}

void Homes::restore(const Digest& digest, std::uint64_t size) {
    note_short(digest);
    // Before those that were asked for in vain.
    if (lost_.try_emplace(digest, Lost{size, Instant{}}).second) to_restore_.emplace(Instant{}, digest);
}

void Homes::tell_not_healed(const Digest& digest, std::uint64_t size, const Error& why) {
    const Instant* before = not_healed_.find(digest);
    if (before != nullptr && parts_.now() < *before + kNotHealedAgain) return;
    not_healed_.put(digest, parts_.now());
    log::error("home.not_healed",
               {{"digest", digest.str()},
                {"bytes", size},
                {"why", describe(why)},
                {"do", "this may have been the last whole copy: start the members that are away, or push it again; "
                       "it is asked for again and again"}});
}

void Homes::restore_some(Instant now) {
    while (restoring_ < kRestoringMax && !to_restore_.empty() && to_restore_.begin()->first <= now) {
        const Digest digest = to_restore_.extract(to_restore_.begin()).value().second;
        Lost& lost = lost_.at(digest);
        lost.again = now + kRestoreAgain;
        ++restoring_;
        become_home(digest, lost.size, std::nullopt, [this, digest, size = lost.size](const Status& status) {
            --restoring_;
            const auto at = lost_.find(digest);
            if (at == lost_.end()) return;  // collected meanwhile
            if (!status) {
                to_restore_.emplace(at->second.again, digest);
                return tell_not_healed(digest, size, status.error());
            }
            to_restore_.erase({at->second.again, digest});  // it was lost once more meanwhile, and is here now
            lost_.erase(at);
            doubt({digest});
        });
    }
}

Instant Homes::next_look_over() const {
    Instant next = Instant::never();
    if (!to_restore_.empty() && restoring_ < kRestoringMax) next = to_restore_.begin()->first;
    if (leaving_) return next;
    for (const auto& [id, due] : gone_) next = std::min(next, due);
    if (!queue_.empty() && looking_over_ < kLookOverMax) next = std::min(next, queue_.begin()->first);
    return std::min({next, settle_at_, unsure_since_ + kReplaceDead});
}

}  // namespace fastreg::node
