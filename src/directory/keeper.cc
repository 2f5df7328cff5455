#include "directory/keeper.h"

#include <algorithm>
#include <utility>

namespace fastreg::directory {

namespace {

constexpr Duration kFormerOwnerKeeps = 120s;
constexpr Duration kSweepEvery = 60s;
constexpr Duration kSweepPause = 50ms;
constexpr std::size_t kSweepBudget = 4096;  // digests a step: under a millisecond
constexpr int kPullAttempts = 2;
/// So many different members must say that a holder lacks a blob before it is believed against the holder.
constexpr std::size_t kAccusers = 3;
constexpr Duration kDoubtLasts = 60s;
constexpr std::size_t kDoubtsMax = 4096;
/// Of those that were taken for dead and are back: so many are told at once, then a pause; each again until it answers.
constexpr std::size_t kDroppedMax = 16'384;
constexpr std::size_t kToldAtOnce = 32;
constexpr Duration kTellPause = 100ms;
constexpr Duration kTellAgain = 5s;
constexpr Duration kTellLate = 60s;
constexpr int kTellSoon = 5;
constexpr int kTellTimes = 20;

bool contains(const std::vector<NodeId>& nodes, const NodeId& node) {
    return std::ranges::contains(nodes, node);
}

}  // namespace

Keeper::Keeper(Mesh& mesh) : mesh_(mesh), ledger_(mesh.options, mesh.rng.fork()) {
    ledger_.open(mesh.self, mesh.epoch);
}

bool Keeper::accepts(const NodeId& node, BootEpoch epoch) const {
    if (node == mesh_.self) return false;
    const Member* member = mesh_.table.find(node);
    return member != nullptr && member->state != MemberState::dead && epoch >= member->boot_epoch;
}

void Keeper::on_owner_changes(Instant now, const std::vector<OwnerChange>& changes, Outbox& out) {
    for (const auto& change : changes) {
        const auto shard = change.shard;
        const auto& owners = mesh_.table.of(shard);
        const bool mine = contains(owners, mesh_.self);
        const bool was_mine = contains(change.before, mesh_.self);
        if (!mine) {
            owned_.erase(shard);
            copying_.erase(shard);
            for (auto& [node, pull] : pulls_) pull.waiting.erase(shard);
            if (was_mine) keep_for_now(now, shard);
            continue;
        }
        owned_.insert(shard);
        drop_at_.erase(shard);
        // Who was alone until now may have been alone only because it had met nobody yet.
        const bool alone = was_mine && change.before.size() == 1 && owners.size() > 1;
        if (!was_mine || alone) start_copy(shard, change.before);
    }
    step(now, out);
}

void Keeper::keep_for_now(Instant now, ShardId shard) {
    // Anew with each word of a holder: it counts this node as an owner, and will not say it again when that comes true.
    const auto until = now + kFormerOwnerKeeps;
    drop_at_[shard] = until;
    next_drop_ = std::min(next_drop_, until);
}

void Keeper::on_member(Instant now, const Member& member) {
    if (member.id == mesh_.self) return;
    if (member.state == MemberState::dead || member.state == MemberState::left) {
        const auto shards = ledger_.shards_of(member.id);
        const auto spoke_in = ledger_.retire(member.id);  // may be the life after the one that is dead
        if (member.state == MemberState::left && spoke_in.value_or(0) <= member.boot_epoch) {
            dropped_.erase(member.id);
        } else if (spoke_in) {
            if (dropped_.size() >= kDroppedMax) dropped_.erase(dropped_.begin());
            Dropped& dropped = dropped_[member.id];
            dropped = {std::max(*spoke_in, member.boot_epoch), Instant::never(), 0, std::move(dropped.shards)};
            dropped.shards.insert(shards.begin(), shards.end());
        }
        return;
    }
    ledger_.retire_older(member.id, member.boot_epoch);
    const auto dropped = dropped_.find(member.id);
    if (dropped == dropped_.end()) return;
    if (dropped->second.epoch < member.boot_epoch) {
        dropped_.erase(dropped);  // one that starts anew says all by itself
    } else if (member.reachable() && dropped->second.tell_at == Instant::never()) {
        dropped->second.tell_at = now;
        next_tell_ = std::min(next_tell_, now);
    }
}

/// Halves of a mesh come back as crowds: a few at a time, or the connections would not be enough.
void Keeper::tell_dropped(Instant now, Outbox& out) {
    next_tell_ = Instant::never();
    std::size_t told = 0;
    for (auto at = dropped_.begin(); at != dropped_.end();) {
        auto& [node, dropped] = *at;
        if (dropped.tell_at <= now && !mesh_.table.reachable(node)) dropped.tell_at = Instant::never();
        if (dropped.tell_at > now) {
            next_tell_ = std::min(next_tell_, dropped.tell_at);
        } else if (told == kToldAtOnce) {
            next_tell_ = std::min(next_tell_, now + kTellPause);
        } else if (dropped.told == kTellTimes) {  // it does not count this node as an owner
            at = dropped_.erase(at);
            continue;
        } else {
            ++told;
            ++dropped.told;
            dropped.tell_at = now + (dropped.told <= kTellSoon ? kTellAgain : kTellLate);
            next_tell_ = std::min(next_tell_, dropped.tell_at);
            out.emplace_back(Send{node, wire::AnnounceAck{0, true, 0}});
        }
        ++at;
    }
}

/// The word may have been lost, and this be a comparison of some shards for another reason.
void Keeper::note_compared(const NodeId& holder, const wire::ShardSummary& summary) {
    const auto dropped = dropped_.find(holder);
    if (dropped == dropped_.end()) return;
    std::set<ShardId>& shards = dropped->second.shards;
    for (const auto& item : summary.items) shards.erase(item.shard);
    std::erase_if(shards, [this](ShardId shard) { return !owned_.contains(shard); });
    if (shards.empty() && dropped->second.told > 0) dropped_.erase(dropped);
}

void Keeper::on_announce(Instant now, const NodeId& from, const wire::Announce& message,
                         Outbox& out) {
    if (!accepts(from, message.epoch) || !ledger_.open(from, message.epoch)) return;
    auto& last = ledger_.last_seq(from);
    wire::AnnounceAck ack{message.request, false, 0};
    if (message.seq == last + 1) {
        last = message.seq;
        for (const auto shard : message.resets) ledger_.reset(from, shard);
        for (const auto& entry : message.entries) {
            if (!ledger_.apply(now, from, entry)) ++ack.enough;
            const auto shard = shard_of(entry.digest);
            if (!owned_.contains(shard)) keep_for_now(now, shard);
        }
    } else if (message.seq != last || last == 0) {
        ack.unknown = true;
    }
    out.emplace_back(Send{from, ack});
}

void Keeper::on_summary(Instant now, const NodeId& from, const wire::ShardSummary& message, Outbox& out) {
    if (!accepts(from, message.epoch) || !ledger_.open(from, message.epoch)) return;
    // An old one that comes again; so may the changes that followed it, and undo later ones.
    const bool goes_back = message.seq < std::exchange(ledger_.last_seq(from), message.seq);
    if (goes_back) out.emplace_back(Send{from, wire::AnnounceAck{0, true, 0}});
    note_compared(from, message);
    wire::ShardSummaryReply reply{message.request, {}, {}};
    for (const auto& item : message.items) {
        if (!owned_.contains(item.shard)) keep_for_now(now, item.shard);
        if (copying_.contains(item.shard)) {
            reply.later.push_back(item.shard);
        } else if (ledger_.sum(from, item.shard) != Ledger::Sum{item.count, item.hash} ||
                   ledger_.has_room_again(from, item.shard)) {
            reply.want.push_back(item.shard);
        }
    }
    out.emplace_back(Send{from, std::move(reply)});
}

wire::LookupReply Keeper::answer(Instant now, const NodeId& asker, const Digest& digest,
                                 bool download) {
    const auto shard = shard_of(digest);
    auto known = ledger_.find(now, digest);
    wire::LookupReply reply;
    reply.digest = digest;
    reply.not_yet = !owned_.contains(shard) || copying_.contains(shard);
    reply.size = known.size;
    const Intent intent = download ? Intent::download : Intent::ask;
    for (const auto& h : mesh_.choose(std::move(known.holders), asker, intent, wire::kHoldersPerReplyMax)) {
        reply.holders.push_back({h.node, h.kind});
    }
    const Member* member = mesh_.table.find(asker);
    if (download && member != nullptr && member->reachable() && owned_.contains(shard) &&
        ledger_.open(asker, member->boot_epoch)) {
        ledger_.register_asker(now, asker, digest);
    }
    return reply;
}

void Keeper::on_lookup(Instant now, const NodeId& from, const wire::Lookup& message, Outbox& out) {
    auto reply = answer(now, from, message.digest, message.download);
    reply.request = message.request;
    out.emplace_back(Send{from, std::move(reply)});
}

void Keeper::on_wrong_hint(Instant now, const NodeId& from, const wire::WrongHint& message, Outbox& out) {
    const auto& [digest, holder] = message;
    const Member* accuser = mesh_.table.find(from);
    if (holder == mesh_.self || accuser == nullptr || !accuser->reachable()) return;
    if (!owned_.contains(shard_of(digest))) return;
    auto doubt = doubts_.find({digest, holder});
    const bool fresh = doubt == doubts_.end() || now >= doubt->second.begin + kDoubtLasts;
    if (fresh) {
        if (doubt == doubts_.end() && doubts_.size() >= kDoubtsMax) {
            std::erase_if(doubts_, [&](const auto& entry) { return now >= entry.second.begin + kDoubtLasts; });
            if (doubts_.size() >= kDoubtsMax) return;
        }
        doubt = doubts_.insert_or_assign({digest, holder}, Doubt{{}, now}).first;
    }
    const bool news = doubt->second.accusers.size() < kAccusers && doubt->second.accusers.insert(from).second;
    if (!news) return;
    if (doubt->second.accusers.size() >= kAccusers) ledger_.forget(digest, holder);
    // Behind the removal, so that a holder that was right is back at once.
    if (mesh_.table.reachable(holder)) out.emplace_back(Send{holder, message});
}

void Keeper::apply_local(Instant now, const wire::Announce::Entry& entry) {
    ledger_.apply(now, mesh_.self, entry);
}

void Keeper::reset_local(ShardId shard) {
    ledger_.reset(mesh_.self, shard);
}

// Copying shards.

void Keeper::start_copy(ShardId shard, const std::vector<NodeId>& before) {
    Copy copy;
    copy.sources = before;  // who answered for the shard until now knows it best
    for (const auto& node : mesh_.table.of(shard)) {
        if (!contains(before, node)) copy.sources.push_back(node);
    }
    std::erase(copy.sources, mesh_.self);
    copying_[shard] = std::move(copy);
    for (auto& [node, pull] : pulls_) pull.waiting.erase(shard);
    next_source(shard);
}

void Keeper::next_source(ShardId shard) {
    auto* found = copying_.find(shard);
    if (found == nullptr) return;
    Copy& copy = *found;
    while (copy.next < copy.sources.size()) {
        const auto& source = copy.sources[copy.next++];
        if (!mesh_.table.reachable(source)) continue;
        pulls_[source].waiting.insert(shard);
        return;
    }
    copying_.erase(shard);  // nobody left to copy from: the holders will tell
}

void Keeper::on_pull(const NodeId& from, const wire::ShardPull& message, Outbox& out) {
    wire::ShardPage page;
    page.request = message.request;
    page.entries = ledger_.page(message.shards, message.after, page.more);
    for (const auto shard : message.shards) {
        const bool former = drop_at_.contains(shard);
        if ((!owned_.contains(shard) && !former) || copying_.contains(shard)) {
            page.not_yet.push_back(shard);
        }
    }
    out.emplace_back(Send{from, std::move(page)});
}

void Keeper::on_page(Instant now, const NodeId& from, const wire::ShardPage& message, Outbox& out) {
    const auto found = pulls_.find(from);
    if (found == pulls_.end() || found->second.request != message.request) return;
    Pull& pull = found->second;
    // Of a later life than is known here only the holder itself is believed: another's word could shut it out.
    const auto accept = [&](const NodeId& node, BootEpoch epoch) {
        return accepts(node, epoch) && epoch == mesh_.table.find(node)->boot_epoch;
    };
    for (const auto& entry : message.entries) {
        if (std::ranges::binary_search(pull.active, shard_of(entry.digest))) {
            ledger_.merge(now, entry, accept);
        }
    }
    for (const auto shard : message.not_yet) pull.not_yet.insert(shard);
    pull.request = 0;
    pull.retry_at = Instant::never();
    pull.attempts = 0;
    if (message.more && !message.entries.empty()) {
        const auto& last = message.entries.back().digest;
        const auto place = [](const Digest& d) { return std::pair{shard_of(d), d}; };
        if (!pull.after || place(*pull.after) < place(last)) {
            pull.after = last;
            ask(now, from, pull, out);
            return;
        }
    }
    const auto done = std::move(pull.active);
    const auto not_yet = std::move(pull.not_yet);
    pull.active.clear();
    pull.not_yet.clear();
    for (const auto shard : done) {
        if (not_yet.contains(shard)) {
            next_source(shard);
        } else {
            copying_.erase(shard);
        }
    }
    step(now, out);
}

void Keeper::ask(Instant now, const NodeId& source, Pull& pull, Outbox& out) {
    pull.request = mesh_.new_request();
    pull.retry_at = now + mesh_.options.retry_delay;
    out.emplace_back(Send{source, wire::ShardPull{pull.request, pull.active, pull.after}});
}

void Keeper::step(Instant now, Outbox& out) {
    for (auto it = pulls_.begin(); it != pulls_.end();) {
        Pull& pull = it->second;
        if (pull.active.empty() && pull.waiting.empty()) {
            it = pulls_.erase(it);
            continue;
        }
        if (pull.active.empty()) {
            pull.active.assign(pull.waiting.begin(), pull.waiting.end());
            pull.waiting.clear();
            pull.after.reset();
            ask(now, it->first, pull, out);
        }
        ++it;
    }
}

void Keeper::give_up(const NodeId& source) {
    const auto found = pulls_.find(source);
    if (found == pulls_.end()) return;
    const Pull pull = std::move(found->second);
    pulls_.erase(found);
    for (const auto shard : pull.active) next_source(shard);
    for (const auto shard : pull.waiting) next_source(shard);
}

void Keeper::on_unreachable(Instant now, const NodeId& node, Outbox& out) {
    give_up(node);
    step(now, out);
}

void Keeper::on_deadline(Instant now, Outbox& out) {
    std::vector<NodeId> silent;
    for (auto& [node, pull] : pulls_) {
        if (pull.retry_at > now) continue;
        if (++pull.attempts >= kPullAttempts) {
            silent.push_back(node);
        } else {
            ask(now, node, pull, out);
        }
    }
    for (const auto& node : silent) give_up(node);
    step(now, out);
    if (next_tell_ <= now) tell_dropped(now, out);
    if (next_drop_ <= now) {
        next_drop_ = Instant::never();
        for (const auto [shard, at] : drop_at_) {
            if (at > now) {
                next_drop_ = std::min(next_drop_, at);
                continue;
            }
            if (!owned_.contains(shard)) ledger_.drop_shard(shard);
            drop_at_.erase(shard);
        }
    }
    if (next_sweep_ <= now) {
        ledger_.sweep(now, kSweepBudget);
        next_sweep_ = now + (ledger_.dirty() ? kSweepPause : kSweepEvery);
    }
}

Instant Keeper::next_deadline() const {
    Instant next = std::min({next_drop_, next_sweep_, next_tell_});
    for (const auto& [node, pull] : pulls_) next = std::min(next, pull.retry_at);
    return next;
}

}  // namespace fastreg::directory
