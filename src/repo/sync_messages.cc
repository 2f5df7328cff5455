// What owners ask each other and answer: sums of shards, then the rows that differ, page by page.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "repo/sync.h"

namespace fastreg::repo {

namespace {

void say(Voice voice, wire::RepoSummary& message, std::size_t index) {
    if (voice == Voice::vouched) wire::RepoSummary::set_bit(message.vouched, index);
    if (voice != Voice::none) wire::RepoSummary::set_bit(message.served, index);
}

Voice voice_in(const wire::RepoSummary& message, std::size_t index) {
    if (wire::RepoSummary::bit(message.vouched, index)) return Voice::vouched;
    return wire::RepoSummary::bit(message.served, index) ? Voice::served : Voice::none;
}

/// None if the sender does not count this node as an owner: see Sync::complete().
std::optional<Voice> counted_voice(const wire::RepoSummary& message, std::size_t index) {
    if (wire::RepoSummary::bit(message.behind, index) && !mutant(Mutant::unsealed_voice_heard)) return std::nullopt;
    return voice_in(message, index);
}

}  // namespace

void Sync::step(Instant now, Outbox& out) {
    for (auto it = peers_.begin(); it != peers_.end();) {
        Peer& peer = it->second;
        if (!peer.active.empty()) {
            ++it;
            continue;
        }
        auto& todo = peer.pull.empty() ? peer.compare : peer.pull;
        if (todo.empty()) {
            it = peers_.erase(it);
            continue;
        }
        peer.pulling = !peer.pull.empty();
        if (!peer.pulling && !mesh_.met_half()) {  // a question tells as much as an answer
            ++it;
            continue;
        }
        while (!todo.empty() && peer.active.size() < wire::kRepoSummaryItemsMax) {
            peer.active.push_back(*todo.begin());
            todo.erase(peer.active.back());
        }
        peer.after.reset();
        peer.has_ours.clear();
        if (peer.pulling) {
            for (const auto shard : peer.active) {
                if (gives_away(shard)) peer.has_ours.insert(shard);
                if (const auto said = peer.voices.extract(shard)) peer.active_voices[shard] = *said;
            }
        }
        peer.attempts = 0;
        ask(now, it->first, peer, out);
        ++it;
    }
}

void Sync::ask(Instant now, const NodeId& node, Peer& peer, Outbox& out) {
    peer.request = mesh_.new_request();
    peer.retry_at = now + mesh_.options.peer_timeout;
    if (peer.pulling) {
        wire::RepoPull pull{peer.request, peer.active, false, 0, {}, {}};
        if (peer.after) {
            pull.has_after = true;
            pull.after_shard = peer.after->shard;
            pull.after_repository = peer.after->repository;
            pull.after_key = peer.after->key;
        }
        out.emplace_back(Send{node, std::move(pull)});
        return;
    }
    peer.as_one_back = !doubts_.empty();
    wire::RepoSummary summary{peer.request, false, {}, {}, {}, {}, {}, {}, mesh_.table.candidates().size()};
    summary.clock = absence_.clock(mesh_);
    summary.leaving = handing_over_begun_;
    for (const auto shard : peer.active) {
        const auto sum = replica_.sum(shard);
        const bool doubted = doubts_.contains(shard);
        if (doubted) summary.last = absence_.told_by(node);
        say(voice(shard), summary, summary.items.size());
        if (doubted || !mesh_.table.owns(shard, node)) {
            wire::RepoSummary::set_bit(summary.behind, summary.items.size());
        }
        summary.items.push_back({shard, sum.count, sum.hash});
    }
    out.emplace_back(Send{node, std::move(summary)});
}

void Sync::on_summary(Instant now, const NodeId& from, const wire::RepoSummary& message,
                      Outbox& out) {
    using wire::RepoSummary;
    mesh_.counted[from] = message.members;  // 0 also of one that said it once, and runs an older version now
    if (message.leaving) {
        leavers_.insert(from);
    } else {
        leavers_.erase(from);
    }
    look_at_clocks(now, from, message.clock);
    if (!message.reply) {
        answer_summary(now, from, message, out);
        step(now, out);
        return;
    }
    const auto found = peers_.find(from);
    if (found == peers_.end()) return;
    Peer& peer = found->second;
    if (peer.pulling || peer.active.empty() || peer.request != message.request) return;
    const auto asked = std::move(peer.active);
    peer.active.clear();
    peer.retry_at = Instant::never();
    ShardMap<std::uint64_t> differ;  // and how many rows of it are there
    for (const auto& item : message.items) differ.try_emplace(item.shard, item.count);
    for (std::size_t i = 0; i < asked.size(); ++i) {
        const auto shard = asked[i];
        auto* owned = owned_.find(shard);
        if (voice_in(message, i) == Voice::vouched) note_vouch(shard, from);
        if (owned != nullptr && RepoSummary::bit(message.known, i)) owned->right.remembered();
        if (owned != nullptr && RepoSummary::bit(message.stood, i) && owned->stood.contains(from)) {
            owned->right.stood_with(from);
        }
        const auto* rows = differ.find(shard);
        if (doubts_.contains(shard)) {
            if (!peer.as_one_back) continue;
            const auto other = rows == nullptr ? std::nullopt : std::optional(*rows);
            hear_in_doubt(now, shard, from, RepoSummary::bit(message.kept, i), other, out);
            continue;
        }
        if (rows != nullptr && *rows > 0) {
            // Of what this node gives away the other one may lack rows, or just have more: its rows tell.
            if (owned == nullptr && !gives_away(shard)) continue;
            peer.pull.insert(shard);
            peer.voices[shard] = counted_voice(message, i);
            continue;
        }
        complete(now, shard, from, counted_voice(message, i));
        // It has nothing, and what is here may be over for it.
        const bool taken = rows == nullptr || replica_.lacking({shard}, {}, {}, {}, needless_to(from)).empty();
        if (taken) note_taken(shard, from);
    }
    step(now, out);
}

void Sync::answer_summary(Instant now, const NodeId& from, const wire::RepoSummary& message, Outbox& out) {
    using wire::RepoSummary;
    RepoSummary reply{message.request, true, {}, {}, {}, {}, {}, {}, mesh_.table.candidates().size()};
    reply.clock = absence_.clock(mesh_);
    reply.leaving = handing_over_begun_;
    if (message.last != 0 && !doubts_.empty()) also_back_.insert(from);
    for (std::size_t i = 0; i < message.items.size(); ++i) {
        const auto& item = message.items[i];
        const auto shard = item.shard;
        if (voice_in(message, i) == Voice::vouched) note_vouch(shard, from);
        const auto* owned = owned_.find(shard);
        if (owned != nullptr && owned->whole.contains(from)) RepoSummary::set_bit(reply.known, i);
        if (owned != nullptr && owned->stood.contains(from)) RepoSummary::set_bit(reply.stood, i);
        const auto sum = replica_.sum(shard);
        const bool equal = sum == Replica::Sum{item.count, item.hash};
        if (equal) note_taken(shard, from);
        const bool doubted = doubts_.contains(shard);
        if (message.last != 0 && owned != nullptr && !(doubted && absence_.was_off()) &&
            absence_.kept_since(mesh_, shard, message.last)) {
            RepoSummary::set_bit(reply.kept, i);
        }
        const bool counts = owned != nullptr && owned->right.hears_unasked(from);
        if (doubted) {
            // Its rows are asked for when this node knows what its own are worth.
        } else if (equal || item.count == 0) {
            if (counts) complete(now, shard, from, counted_voice(message, i));
        } else if (owned != nullptr) {
            peers_[from].pull.insert(shard);
            if (counts) peers_[from].voices[shard] = counted_voice(message, i);
        }
        say(voice(shard), reply, i);
        if (doubted || !mesh_.table.owns(shard, from)) RepoSummary::set_bit(reply.behind, i);
        if (!equal) reply.items.push_back({shard, sum.count, sum.hash});
    }
    if (mesh_.met_half()) out.emplace_back(Send{from, std::move(reply)});  // else it asks again
}

void Sync::on_pull(Instant now, const NodeId& from, const wire::RepoPull& message, Outbox& out) {
    look_at_clocks(now, from, 0);
    std::optional<Replica::Cursor> after;
    if (message.has_after) {
        after = Replica::Cursor{message.after_shard, message.after_repository, message.after_key};
    }
    // Whoever counts the word of this node must not take that for all there is.
    const bool asks_what_is_left = also_back_.contains(from) && !absence_.was_off();
    if (!asks_what_is_left && std::ranges::any_of(message.shards, [&](const ShardId shard) {
            return doubts_.contains(shard);
        })) {
        return;
    }
    auto page = replica_.page(message.shards, after);
    out.emplace_back(Send{from, wire::RepoPage{message.request, std::move(page.rows), page.more}});
}

/// What an owner has stored is true, whatever its stamp: who has a clock that is behind must not answer without it.
bool Sync::acceptable(const Row& row) {
    mesh_.hear(row.hlc);
    if (mesh_.outlived(row)) return false;
    if (row.hlc >= kHlcNever) {
        ++refused_;
        return false;
    }
    // Follows the stamp only if it is near: one node that was ahead must not take all others along.
    const auto status = mesh_.hlc.observe(mesh_.wall_ms, row.hlc);
    if (!status && !std::exchange(told_of_clocks_, true)) {
        log::warn("repo.clocks_apart", {{"copied", row.repository}, {"why", status.error().what}});
    }
    return true;
}

std::function<bool(const Row&)> Sync::needless_to(const NodeId& node) {
    const auto here = mesh_.sober_ms();
    // A clock that was once far ahead is remembered so, also when it is right again.
    const auto there = std::min(absence_.clock_of(mesh_, node), here + mesh_.options.tombstone_keep_ms / 2);
    const auto latest = std::max(here, there) + mesh_.sweep_ms();
    return [this, latest](const Row& row) { return mesh_.outlived(row, latest); };
}

void Sync::look_for_ours(const NodeId& from, Peer& peer, const wire::RepoPage& page,
                         const std::optional<Replica::Cursor>& last) {
    if (peer.has_ours.empty()) return;
    const std::vector<ShardId> shards(peer.has_ours.begin(), peer.has_ours.end());
    for (const auto shard : replica_.lacking(shards, peer.after, page.rows, last, needless_to(from))) {
        peer.has_ours.erase(shard);
    }
}

void Sync::on_page(Instant now, const NodeId& from, const wire::RepoPage& message, Outbox& out) {
    const auto found = peers_.find(from);
    if (found == peers_.end()) return;
    Peer& peer = found->second;
    if (!peer.pulling || peer.active.empty() || peer.request != message.request) return;
    if (peer.retry_at == Instant::never()) return;  // this page is on its way to the disk
    peer.more = message.more;
    std::optional<Replica::Cursor> last;
    if (message.more) {
        if (!message.rows.empty()) {
            const auto& row = message.rows.back();
            last = {shard_of_name(row.repository), row.repository, row.key};
        }
        if (!last || (peer.after && *last <= *peer.after)) {
            fail(now, from);  // it would go on for ever
            step(now, out);
            return;
        }
    }
    look_for_ours(from, peer, message, last);
    if (last) peer.after = std::move(last);
    std::vector<Row> rows;
    for (const auto& row : message.rows) {
        const auto shard = shard_of_name(row.repository);
        const bool asked = std::ranges::binary_search(peer.active, shard);
        auto* doubt = doubts_.find(shard);
        if (doubt != nullptr && doubt->copied_from == from && !row.tombstone) {
            doubt->alive.emplace(row.repository, row.key);
        }
        if (!asked || !owned_.contains(shard) || mutant(Mutant::rows_not_copied)) continue;
        if (acceptable(row)) {
            rows.push_back(row);
        } else if (!row.tombstone && !mesh_.outlived(row)) {
            absence_.drop(shard);  // a row is missing here
        }
    }
    peer.retry_at = Instant::never();
    const auto request = peer.request;
    const auto accepted =
        replica_.accept(std::move(rows), {Waiter::Kind::copy, from, request}, out);
    if (accepted.durable) on_copied(now, from, request, {}, out);
}

void Sync::on_copied(Instant now, const NodeId& from, RequestId request, const Status& status,
                     Outbox& out) {
    const auto found = peers_.find(from);
    if (found == peers_.end() || found->second.request != request) return;
    Peer& peer = found->second;
    if (!status) {
        if (const auto unsaid = copy_failed_.pass(now)) {  // a broken disk fails for each owner, each second
            log::error("repo.copy_failed",
                       {{"from", from.brief()}, {"why", describe(status.error())}, {"repeats", *unsaid}});
        }
        for (const auto shard : peer.active) absence_.drop(shard);  // rows are missing here
        fail(now, from);
    } else if (peer.more) {
        peer.attempts = 0;
        ask(now, from, peer, out);
        return;
    } else {
        const auto done = std::move(peer.active);
        peer.active.clear();
        for (const auto shard : done) {
            const auto said = peer.active_voices.extract(shard);
            if (peer.has_ours.contains(shard)) note_taken(shard, from);
            const auto* doubt = doubts_.find(shard);
            if (doubt != nullptr && doubt->copied_from == from) {
                discard_deleted(now, shard, from, out);
                continue;
            }
            if (said) complete(now, shard, from, *said);
        }
    }
    step(now, out);
}

}  // namespace fastreg::repo
