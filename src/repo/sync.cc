#include "repo/sync.h"

#include <algorithm>
#include <utility>

namespace fastreg::repo {

namespace {

constexpr int kAttempts = 2;
/// So many times as long as former_owner_keeps, a former owner waits for every new one; then for a quorum.
constexpr int kWaitForAll = 6;
/// For so long after a change of owners others may just not have heard of it, and clients wait: they are asked soon.
constexpr Duration kNewsSpreads = 2s;
constexpr Duration kRetryWhileItSpreads = 100ms;

bool contains(const std::vector<NodeId>& nodes, const NodeId& node) {
    return std::ranges::contains(nodes, node);
}

}  // namespace

bool Sync::ready(ShardId shard) const {
    const auto* owned = owned_.find(shard);
    return owned != nullptr && owned->right.ready() && !doubts_.contains(shard);
}

Voice Sync::voice(ShardId shard) const {
    const auto least = mesh_.returns ? Voice::served : Voice::none;
    if (const auto* owned = owned_.find(shard)) {
        const auto& right = owned->right;
        if (right.firm()) return Voice::vouched;
        return right.served() || (right.ready() && replica_.holds(shard)) ? Voice::served : least;
    }
    const auto* former = former_.find(shard);
    return former == nullptr ? least : former->voice;
}

// What is written down.

void Sync::remember(const Memory& memory) {
    absence_.remember(mesh_, memory);
    for (const auto& [node, shards] : memory.whole) {
        for (std::uint32_t shard = 0; shard < kShardCount; ++shard) {
            if (wire::RepoSummary::bit(shards, shard)) remembered_[static_cast<ShardId>(shard)].insert(node);
        }
    }
}

Memory Sync::memory() {
    Memory memory;
    absence_.write(mesh_, memory);
    for (const auto [shard, owned] : owned_) {
        for (const auto& node : owned.right.firm() ? owned.whole : owned.stood) {
            wire::RepoSummary::set_bit(memory.whole[node], shard);
        }
    }
    return memory;
}

// Ownership.

void Sync::on_owner_changes(Instant now, const std::vector<OwnerChange>& changes, Outbox& out) {
    if (next_compare_ == Instant::never()) next_compare_ = now + mesh_.options.compare_interval;
    for (const auto& change : changes) {
        const auto shard = change.shard;
        const auto& owners = mesh_.table.of(shard);
        const bool was_mine = contains(change.before, mesh_.self);
        if (handing_over_begun_ && replica_.holds(shard)) {
            handing_over_[shard];  // a new owner has to have it, too
            kept_alone_.erase(shard);
        }
        if (!contains(owners, mesh_.self)) {
            // Of what was acknowledged since it was an owner it may have nothing.
            const auto said = was_mine ? voice(shard) : std::min(voice(shard), Voice::served);
            if (const auto* owned = owned_.find(shard)) {
                if (!owned->right.ready()) --copying_;
                owned_.erase(shard);
                absence_.drop(shard);  // rows go to others now
                ++memory_changes_;
            }
            if (!replica_.holds(shard)) continue;
            // They copy from here when they know of it; a comparison makes sure that they do.
            former_[shard] = Former{now + mesh_.options.former_owner_keeps, said, {}};
            for (const auto& owner : owners) want(shard, owner);
            continue;
        }
        const bool served = voice(shard) != Voice::none;
        former_.erase(shard);
        auto [owned, added] = owned_.try_emplace(shard);
        owned.owners_changed_at = now;
        if (served) owned.right.set_served();
        if (added) {
            ++copying_;
            if (auto known = remembered_.extract(shard)) owned.stood = std::move(*known);
        }
        for (const auto& node : change.before) {
            if (contains(owners, node)) continue;
            const bool was_whole = owned.whole.erase(node);
            if (owned.stood.erase(node) || was_whole) ++memory_changes_;
        }
        if (added || !owned.right.firm()) {
            // Who was alone until now may have been alone only because it had met nobody yet.
            const bool alone = was_mine && change.before.size() == 1;
            if (alone && owned.right.ready() && replica_.rows() > 0 && !mesh_.newcomer) owned.right.keep();
            begin(now, shard, owned, change.before);
            continue;
        }
        for (const auto& owner : owners) {
            if (!contains(change.before, owner)) want(shard, owner);
        }
    }
    if (mesh_.table.candidates().contains(mesh_.self)) {  // until then it owns nothing
        remembered_.clear();
        absence_.drop_unless([&](const ShardId shard) { return owned_.contains(shard) || replica_.holds(shard); });
    }
    if (mesh_.table.candidates().size() > 1) mesh_.newcomer = false;
    if (doubts_.empty() && absence_.may_be_too_long(mesh_)) doubt_all(now);
    ask_who_was_there(now);
    step(now, out);
}

void Sync::on_stood_still(Instant now, Outbox& out) {
    // What has waited in its sockets meanwhile is read next, and is as old as its own rows.
    while (!peers_.empty()) fail(now, NodeId(peers_.begin()->first));
    for (auto [shard, owned] : owned_) {
        if (mesh_.table.of(shard).size() <= 1) continue;
        owned.right.stood_still();
        begin(now, shard, owned, {});
    }
    step(now, out);
}

void Sync::begin(Instant now, ShardId shard, Owned& owned, const std::vector<NodeId>& before) {
    if (owned.right.ready()) ++copying_;
    owned.right.begin(mesh_, shard, before);
    owned.waiting.clear();
    if (doubts_.contains(shard)) return;  // begins anew behind the doubt
    ask_voices(shard, owned);
    settle(now, shard, owned);
}

void Sync::ask_voices(ShardId shard, Owned& owned) {
    for (const auto& node : owned.right.to_ask(mesh_)) {
        owned.waiting.insert(node);
        want(shard, node);
    }
}

void Sync::want(ShardId shard, const NodeId& node) {
    if (node != mesh_.self && mesh_.table.reachable(node)) peers_[node].compare.insert(shard);
}

void Sync::settle(Instant now, ShardId shard, Owned& owned) {
    if (!owned.waiting.empty() || doubts_.contains(shard)) return;
    if (owned.right.firm()) return absence_.keep(mesh_, shard);
    const bool was_ready = owned.right.ready();
    owned.right.settle(mesh_, shard);
    if (owned.right.ready()) absence_.keep(mesh_, shard);
    if (owned.right.ready() && !was_ready) --copying_;
    if (!owned.right.ready() && was_ready) ++copying_;
    if (owned.right.firm() || (owned.right.ready() && !was_ready)) {
        for (const auto& owner : mesh_.table.of(shard)) want(shard, owner);  // so that they know
    }
    if (owned.right.firm()) {
        owned.stood.clear();
        ++memory_changes_;
        return;
    }
    if (!owned.right.ready() || !owned.right.to_ask(mesh_).empty()) {
        const bool soon = !owned.right.ready() && now < owned.owners_changed_at + kNewsSpreads;
        next_retry_ = std::min(next_retry_, now + (soon ? kRetryWhileItSpreads : kRetryUnready));
    }
}

void Sync::complete(Instant now, ShardId shard, const NodeId& node, std::optional<Voice> voice) {
    auto* owned = owned_.find(shard);
    if (owned == nullptr || doubts_.contains(shard)) return;
    owned->waiting.erase(node);
    if (voice) {
        owned->right.hear(node, *voice);
    } else {
        owned->right.is_behind(node);
    }
    settle(now, shard, *owned);
}

void Sync::note_vouch(ShardId shard, const NodeId& node) {
    auto* owned = owned_.find(shard);
    if (owned == nullptr || !owned->right.firm() || !mesh_.table.owns(shard, node)) return;
    if (owned->whole.insert(node)) ++memory_changes_;
}

void Sync::fail(Instant now, const NodeId& node) {
    if (peers_.erase(node) == 0) return;
    for (auto [shard, doubt] : doubts_) {
        if (doubt.copied_from != node) continue;
        doubt.copied_from.reset();
        doubt.alive.clear();
        next_retry_ = std::min(next_retry_, now + kRetryUnready);
    }
    for (auto [shard, owned] : owned_) {
        if (owned.waiting.erase(node)) settle(now, shard, owned);
    }
}

void Sync::retry_unready(Instant now) {
    next_retry_ = Instant::never();
    std::optional<ShardId> unready;
    for (auto [shard, owned] : owned_) {
        if (owned.right.firm() || !owned.waiting.empty() || doubts_.contains(shard)) continue;
        if (!owned.right.ready()) unready = shard;
        ask_voices(shard, owned);
        settle(now, shard, owned);
    }
    if (!unready) return ask_who_was_there(now);
    // Whoever said to count more members may have counted one that died, and own nothing with this node since.
    const std::size_t known = mesh_.table.candidates().size();
    for (const auto& [node, members] : mesh_.counted) {
        if (members > known) want(*unready, node);
    }
    ask_who_was_there(now);
}

void Sync::on_member(Instant now, const Member& member, bool was_reachable, Outbox& out) {
    if (member.id == mesh_.self) return;
    if (!member.reachable()) {
        fail(now, member.id);
    } else if (!was_reachable) {
        for (auto [shard, owned] : owned_) {
            if (mesh_.table.owns(shard, member.id)) want(shard, member.id);
            if (!owned.right.lacks(member.id)) continue;
            // A survivor's word was taken because this one was away.
            if (owned.right.ready()) {
                owned.right.withdraw();
                ++copying_;
            }
            owned.waiting.insert(member.id);
            want(shard, member.id);
        }
        for (const auto [shard, former] : former_) {
            if (mesh_.table.owns(shard, member.id)) want(shard, member.id);
        }
        if (next_retry_ != Instant::never()) retry_unready(now);
    }
    step(now, out);
}

void Sync::on_unreachable(Instant now, const NodeId& node, Outbox& out) {
    fail(now, node);
    step(now, out);
}

void Sync::hand_over(Instant now, bool alone, Outbox& out) {
    if (!std::exchange(handing_over_begun_, true)) {
        for (const auto [shard, owned] : owned_) {
            if (replica_.sum(shard).count > 0) handing_over_[shard];
        }
        for (const auto [shard, former] : former_) handing_over_[shard] = former.handed;
    }
    handing_over_.erase_if([&](const ShardId shard, const NodeSet& taken) {
        if (replica_.sum(shard).count == 0) return true;
        if (alone) return kept_alone_.insert(shard);  // the last one of a mesh that leaves as a whole
        // One that is away has no say; what it missed it gets from the others when it is back. But one must be there.
        // Of those that leave together each waits for those behind it, and the last one for who takes their places.
        bool any = false;
        bool all = true;
        for (const auto& owner : mesh_.table.of(shard)) {
            if (owner == mesh_.self || !mesh_.table.reachable(owner)) continue;
            if (leavers_.contains(owner) && owner < mesh_.self) continue;
            any = true;
            if (taken.contains(owner)) continue;
            all = false;
            want(shard, owner);
        }
        return any && all;
    });
    step(now, out);
}

std::vector<NodeId> Sync::hand_over_waits_for() const {
    std::set<NodeId> nodes;
    for (const auto [shard, taken] : handing_over_) {
        for (const auto& owner : mesh_.table.of(shard)) {
            if (owner != mesh_.self && !taken.contains(owner)) nodes.insert(owner);
        }
    }
    return {nodes.begin(), nodes.end()};
}

void Sync::note_taken(ShardId shard, const NodeId& node) {
    if (auto* former = former_.find(shard)) former->handed.insert(node);
    if (auto* taken = handing_over_.find(shard)) taken->insert(node);
}

void Sync::on_landed(Instant now, const ShardSet& shards, Outbox& out) {
    for (const auto shard : shards) {
        if (owned_.contains(shard)) continue;
        former_[shard] = Former{now + mesh_.options.former_owner_keeps, voice(shard), {}};
        for (auto& [node, peer] : peers_) peer.has_ours.erase(shard);  // its pages may be past the new row
        for (const auto& owner : mesh_.table.of(shard)) want(shard, owner);
    }
    step(now, out);
}

// Time.

void Sync::compare_all(Outbox&) {
    for (const auto [shard, owned] : owned_) {
        for (const auto& owner : mesh_.table.of(shard)) {
            if (mesh_.self < owner) want(shard, owner);  // one side is enough
        }
    }
    for (const auto [shard, former] : former_) {
        for (const auto& owner : mesh_.table.of(shard)) {
            if (!former.handed.contains(owner)) want(shard, owner);
        }
    }
}

void Sync::drop_former(Instant now, Outbox& out) {
    for (const auto shard : former_.keys()) {
        const auto& former = *former_.find(shard);
        const auto& owners = mesh_.table.of(shard);
        const auto copied = std::ranges::count_if(owners, [&](const NodeId& owner) {
            return former.handed.contains(owner);
        });
        // One whose disk takes nothing must not hold them here until the others forget what was deleted. Without a
        // quorum nothing was.
        const bool late = now >= former.drop_at + (kWaitForAll - 1) * mesh_.options.former_owner_keeps;
        const auto needed = late ? write_quorum(owners.size()) : owners.size();
        if (former.drop_at > now || owners.empty() || static_cast<std::size_t>(copied) < needed) continue;
        absence_.drop(shard);
        ++memory_changes_;
        replica_.drop_shard(shard, out);
        former_.erase(shard);
    }
}

void Sync::on_deadline(Instant now, Outbox& out) {
    std::vector<NodeId> silent;
    for (auto& [node, peer] : peers_) {
        if (peer.retry_at > now) continue;
        if (++peer.attempts >= kAttempts) {
            silent.push_back(node);
        } else {
            ask(now, node, peer, out);
        }
    }
    for (const auto& node : silent) fail(now, node);
    if (next_retry_ <= now) retry_unready(now);
    if (next_compare_ <= now) {
        const auto half = mesh_.options.compare_interval.count() / 2;
        const auto jitter = mesh_.rng.below(static_cast<std::uint64_t>(half) + 1);
        next_compare_ = now + Duration(half + static_cast<std::int64_t>(jitter));
        compare_all(out);
        drop_former(now, out);
    }
    step(now, out);
}

Instant Sync::next_deadline() const {
    Instant next = std::min(next_compare_, next_retry_);
    for (const auto& [node, peer] : peers_) next = std::min(next, peer.retry_at);
    return next;
}

}  // namespace fastreg::repo
