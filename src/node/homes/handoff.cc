#include "node/homes/handoff.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"

namespace fastreg::node {
namespace {

constexpr Duration kStep = 250ms;
constexpr Duration kRowsEvery = 1s;
/// So many blobs are copied at once.
constexpr std::size_t kOpenMax = 16;
/// What a copy may take before its blob gives way to the next one.
constexpr Duration kPatience = 60s;
constexpr Duration kTryAgain = 5s;
/// A restart takes less.
constexpr Duration kWaitForAway = 15s;

std::string joined(const std::vector<std::string>& names) {
    std::string all;
    for (const auto& name : names) all += (all.empty() ? "" : ", ") + name;
    return all;
}

}  // namespace

Status Handoff::begin(std::function<bool()> busy) {
    if (begun_) return {};
    left_.clear();
    collect();
    if (alone()) {  // those that are away are waited for
        return fail(Errc::unavailable, "no other member is known: nobody is there to take what this node keeps");
    }
    begun_ = true;
    busy_ = std::move(busy);
    homes_.take_no_more();
    const Progress all = progress();
    parts_.repo.hand_over(parts_.now(), false, parts_.repo_out);
    shards_ = parts_.repo.to_hand_over();
    log::info("handoff.begun", {{"blobs", all.blobs}, {"bytes", all.bytes}, {"shards", shards_}});
    due_ = parts_.now();
    parts_.drain();
    return {};
}

/// No other member is known that is there or may come back.
bool Handoff::alone() const {
    const auto counts = parts_.gossip.counts();
    return counts.alive + counts.suspect + counts.stopping + counts.dead == 0;
}

/// In a small mesh the copies and rows would be left to fewer nodes than there are in a moment.
bool Handoff::expects_somebody() const {
    const auto counts = parts_.gossip.counts();
    if (counts.suspect + counts.stopping == 0) return false;
    if (counts.alive >= std::max<std::size_t>(parts_.options.replicas, kOwnersPerShard)) return false;
    return std::ranges::any_of(parts_.gossip.members(), [this](const Member& member) {
        const bool away = member.state == MemberState::suspect || member.state == MemberState::stopping;
        return away && parts_.now() < member.state_since + kWaitForAway;
    });
}

/// What is kept for others, and what was pushed here and has no home yet.
void Handoff::collect() {
    for (const auto& home : parts_.store.homes()) left_.try_emplace(home.digest, home.size);
    for (const auto& entry : parts_.store.list()) {
        if (entry.info.pushed && !handed_.contains(entry.digest)) left_.try_emplace(entry.digest, entry.info.size);
    }
}

/// What may end as one more home.
bool Handoff::has_in_hand() const { return homes_.busy() || (busy_ && busy_()); }

void Handoff::on_deadline(Instant now) {
    if (now < due_) return;
    due_ = now + kStep;
    const bool waits = !done_ && expects_somebody();
    if (!waits && now >= rows_due_ && parts_.repo.to_hand_over() > 0) {
        rows_due_ = now + kRowsEvery;
        parts_.repo.hand_over(now, alone(), parts_.repo_out);
    }
    std::erase_if(later_, [&](const auto& entry) { return entry.second <= now; });
    const bool in_hand = has_in_hand();
    if (left_.empty() && !in_hand) collect();
    const bool quiet = left_.empty() && !in_hand;
    const bool all = quiet && !waits && parts_.repo.to_hand_over() == 0;
    const bool was_done = std::exchange(done_, all || mutant(Mutant::left_before_handed_off));
    if (done_ && !was_done) log::info("handoff.done", {{"blobs", handed_.size()}, {"bytes", handed_bytes_}});
    go_on();
}

void Handoff::go_on() {
    std::vector<std::pair<Digest, std::uint64_t>> next;
    // Round and round: from the first each time, blobs that nobody takes would keep all others waiting.
    auto at = left_.upper_bound(begun_last_);
    for (std::size_t seen = 0; seen < left_.size() && open_.size() + next.size() < kOpenMax; ++seen, ++at) {
        if (at == left_.end()) at = left_.begin();
        const auto& [digest, size] = *at;
        if (open_.contains(digest) || later_.contains(digest) || homes_.placing(digest)) continue;
        next.emplace_back(digest, size);
        begun_last_ = digest;
    }
    for (const auto& [digest, size] : next) {
        if (mutant(Mutant::copy_let_go_unasked) && open_.insert(digest).second) {
            let_go(digest, size);
            continue;
        }
        // The one before may have ended inside its call, and led on to this.
        if (homes_.placing(digest) || !left_.contains(digest) || !open_.insert(digest).second) continue;
        homes_.release(digest, size, parts_.now() + kPatience,
                       [this, digest, size](const Copies& copies) { on_copied(digest, size, copies); });
    }
}

void Handoff::on_copied(const Digest& digest, std::uint64_t size, const Copies& copies) {
    const bool too_soon = copies.kept < parts_.options.replicas && expects_somebody();
    if (copies.enough() && copies.kept > 0 && left_.contains(digest) && !too_soon) return let_go(digest, size);
    open_.erase(digest);
    if (!left_.contains(digest)) return;
    if (too_soon) {
        later_[digest] = parts_.now() + 1s;
        return;
    }
    later_[digest] = parts_.now() + kTryAgain;
    waits_for_ = copies.missing.empty() ? "another member" : joined(copies.missing);
    log::warn("handoff.waits", {{"digest", digest.brief()}, {"for", waits_for_}});
}

/// Its copies elsewhere are acknowledged: here it is cache now.
void Handoff::let_go(const Digest& digest, std::uint64_t size) {
    parts_.store.set_home(digest, size, false, [this, digest, size](const Status& kept) {
        open_.erase(digest);
        if (!kept) {
            later_[digest] = parts_.now() + kTryAgain;
            waits_for_ = describe(kept.error());
            return;
        }
        left_.erase(digest);
        parts_.note(digest, {.what = Happened::handed_off, .bytes = size});
        if (handed_.insert(digest).second) handed_bytes_ += size;
        if (left_.empty() || later_.empty()) waits_for_.clear();
        if (parts_.store.find(digest)) {
            parts_.directory.on_have(parts_.now(), digest, size, directory::HolderKind::cache, parts_.directory_out);
        }
        go_on();
        parts_.drain();
    });
}

Handoff::Progress Handoff::progress() const {
    Progress progress;
    progress.blobs_left = left_.size();
    progress.blobs = left_.size() + handed_.size();
    for (const auto& [digest, size] : left_) progress.bytes_left += size;
    progress.bytes = progress.bytes_left + handed_bytes_;
    progress.shards_left = parts_.repo.to_hand_over() + parts_.repo.kept_alone();
    progress.shards = std::max(shards_, progress.shards_left);  // others that left made this node an owner of more
    progress.waits_for = waits_for_;
    for (const Digest& digest : open_) {
        if (!progress.waits_for.empty()) break;
        progress.waits_for = joined(homes_.waits_for(digest));
    }
    if (progress.waits_for.empty()) {
        std::vector<std::string> owners;
        for (const NodeId& owner : parts_.repo.hand_over_waits_for()) {
            const Member* member = parts_.member(owner);
            owners.push_back(member != nullptr ? member->name : owner.brief());
        }
        progress.waits_for = joined(owners);
    }
    if (progress.waits_for.empty() && !done_ && expects_somebody()) progress.waits_for = "a member that is away";
    if (progress.waits_for.empty() && begun_ && !done_ && left_.empty() && has_in_hand()) {
        progress.waits_for = "a push or a copy that is under way";
    }
    return progress;
}

}  // namespace fastreg::node
