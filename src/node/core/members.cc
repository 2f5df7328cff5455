// Membership: joining the mesh, what the gossip core wants done and says of others, and the peers that are
// remembered over a restart.
#include <algorithm>

#include "base/log.h"
#include "node/core/core.h"
#include "node/core/peer_records.h"
#include "wire/gossip.h"

namespace fastreg::node {

namespace {

constexpr Duration kSavePeersEvery = 60s;
constexpr Duration kSavePeersSoon = 1s;  // after a change
/// A new node that was given seeds and has met none of them may be the first of its mesh.
constexpr Duration kAloneAfter = 30s;
/// By then a seed that runs has been dialled twice.
constexpr Duration kJoinsWithin = 3s;
constexpr std::size_t kJoinedByHandMax = 16;
constexpr std::size_t kPeersSaved = 64;
constexpr std::size_t kOwnersSaved = 256;  // with whom this node owns rows, beside them
/// Who is away since before the start is given up by then, and the shards copied. A member that hangs must not keep
/// this node from its clients for longer.
constexpr Duration kCatchUpWithin = kDeadOwnerGrace + 10s;
static_assert(kDeadOwnerGrace == 120s, "Core::ready() says so");
/// Until it is said that no seed leads to another member.
constexpr Duration kMeetWithin = 10s;

/// Who has met another process with its own id.
constexpr std::string_view kStopTheCopy =
    "one of the two runs on a copy of the other's data directory: stop that one, empty the copy, not the original, and "
    "start it again; it joins under an id of its own";

std::string names_of(const std::set<Endpoint>& seeds) {
    std::string names;
    for (const Endpoint& seed : seeds) names += (names.empty() ? "" : ", ") + seed.str();
    return names;
}

}  // namespace

gossip::Self Core::self_of(const store::Store& store, const CoreOptions& options) {
    const auto identity = store.identity();
    return {identity.node,   identity.boot_epoch, options.name, options.zone,
            options.gossip,  options.transfer,    options.rdma, options.http};
}

void Core::set_rdma(const Endpoint& address) {
    const Endpoint before = parts_.gossip.self().rdma;
    if (before == address) return;
    log::info("rdma.address", {{"now", address.str()}, {"before", before.str()}});
    CoreOptions options = parts_.options;
    options.rdma = address;
    parts_.gossip.update_self(parts_.now(), self_of(parts_.store, options), parts_.gossip_out);
    drain();
}

void Core::start(const std::vector<Endpoint>& seeds) {
    const Member self = parts_.gossip.self();
    for (const auto& home : parts_.store.homes()) {
        if (!parts_.store.find(home.digest)) homes_.restore(home.digest, home.size);
    }
    homes_.on_start();
    relink_soon();
    std::vector<Member> known;
    std::vector<Member> missed_long;  // to be dialled, and no more than that
    repo::Memory memory;
    for (const auto& record : parts_.store.take_peers()) {
        if (record.node == self.id) {
            decode_presence(record, parts_.epoch - 1, memory);
            continue;
        }
        if (const auto missed = decode_missed(record)) {
            gc_.remember_missed(record.node, missed->name, missed->missed, missed->gossip, missed->epoch);
            Member& member = missed_long.emplace_back();
            member.id = record.node;
            member.gossip = missed->gossip;
            continue;
        }
        auto member = decode_peer(record);
        if (!member) continue;
        known.push_back(std::move(*member));
        if (auto shards = decode_whole(record, parts_.epoch - 1); !shards.empty()) {
            memory.whole.emplace(record.node, shards);
        }
    }
    parts_.repo.remember(memory);
    // Who owned rows and shards with this node when it last ran owns them still, until it answers or its
    // grace ends: a node that has met nobody yet must not speak for a mesh.
    for (Member peer : known) {
        gc_.remember_missed(peer.id, peer.name, {}, peer.gossip, std::exchange(peer.boot_epoch, 0));
        peer.state = MemberState::dead;
        peer.state_since = parts_.now();
        member_changed(peer);
        remembered_[peer.gossip] = peer;
    }
    member_changed(self);
    if (known.empty() && !seeds.empty()) alone_until_ = parts_.now() + kAloneAfter;
    joins_until_ = parts_.now() + kJoinsWithin;
    judge_seeds_until_ = parts_.now() + (known.empty() ? kAloneAfter : kDeadOwnerGrace);
    unmet_from_ = parts_.now() + kMeetWithin;
    later_.emplace(unmet_from_, [this] {
        if (!unmet()) return;
        log::warn("member.none_met", {{"seeds", names_of(seeds_)},
                                      {"why", "no other member has answered there yet"},
                                      {"do", "look at the addresses if others should run; they are dialled on"}});
    });
    catch_up_until_ = parts_.now() + kCatchUpWithin;
    seeds_.insert(seeds.begin(), seeds.end());
    started_ = true;
    for (const auto& entry : parts_.store.list()) {
        const auto kind = entry.info.home ? directory::HolderKind::home : directory::HolderKind::cache;
        parts_.directory.on_have(parts_.now(), entry.digest, entry.info.size, kind, parts_.directory_out);
    }
    // Those who were there at the end come first.
    missed_long.resize(std::min(missed_long.size(), kPeersSaved - std::min(known.size(), kPeersSaved)));
    known.insert(known.end(), missed_long.begin(), missed_long.end());
    parts_.gossip.start(parts_.now(), seeds, known, parts_.gossip_out);
    save_peers_at_ = parts_.now() + kSavePeersSoon;
    drain();
}

void Core::join(const Endpoint& seed) {
    parts_.gossip.add_seed(parts_.now(), seed, parts_.gossip_out);
    drain();
}

void Core::keep_seed(const Endpoint& seed) {
    std::erase(joined_by_hand_, seed);
    if (joined_by_hand_.size() == kJoinedByHandMax) joined_by_hand_.erase(joined_by_hand_.begin());
    joined_by_hand_.push_back(seed);
    set_seeds({seeds_.begin(), seeds_.end()});  // they may have been replaced since join()
}

void Core::withdraw(const Endpoint& seed) {
    if (!seeds_.contains(seed) && std::ranges::count(joined_by_hand_, seed) == 0) parts_.gossip.remove_seed(seed);
}

void Core::set_seeds(const std::vector<Endpoint>& seeds) {
    seeds_ = {seeds.begin(), seeds.end()};
    std::vector<Endpoint> all = seeds;
    std::ranges::copy_if(joined_by_hand_, std::back_inserter(all),
                         [this](const Endpoint& seed) { return !seeds_.contains(seed); });
    parts_.gossip.set_seeds(all);
    const bool refused = !foreign_seeds_.empty();
    std::erase_if(foreign_seeds_, [this](const auto& entry) { return !seeds_.contains(entry.first); });
    if (refused && foreign_seeds_.empty()) held_back_ = false;  // the operator took them away
}

void Core::on_foreign(const Endpoint& address, const std::string& why) {
    const auto counts = parts_.gossip.counts();
    const bool met = counts.alive + counts.suspect + counts.stopping + counts.dead + counts.left > 0;
    // The address of a peer may be another mesh's by now: that holds no node back.
    if (!met && remembered_.contains(address)) foreign_peer_ = why;
    if (!seeds_.contains(address)) return;
    foreign_seeds_[address] = why;
    // One that has long answered for a mesh of its own goes on, with the warning.
    if (!met && parts_.now() < judge_seeds_until_) held_back_ = true;
}

void Core::on_dialled(const Endpoint& address) {
    if (foreign_seeds_.erase(address) > 0) unmet_from_ = parts_.now() + kMeetWithin;
}

void Core::act(gossip::Action& action) {
    if (auto* send = std::get_if<gossip::Send>(&action)) {
        auto frame = wire::encode(send->message);
        if (Meters* meters = parts_.options.meters) {
            meters->gossip_out.add(wire::kFrameHeaderSize + frame.body.size());
        }
        parts_.net.send_control(send->to, send->address, wire::Purpose::gossip, std::move(frame));
    } else if (const auto* change = std::get_if<gossip::MemberChanged>(&action)) {
        const Member& member = change->member;
        log::info("member.changed", {{"name", member.name},
                                     {"id", member.id.brief()},
                                     {"state", name_of(member.state)},
                                     {"was", change->before ? name_of(*change->before) : "unknown"},
                                     {"gossip", member.gossip.str()}});
        if (Meters* meters = parts_.options.meters) {
            const bool was_suspect = change->before == MemberState::suspect;
            if (member.state == MemberState::suspect) meters->suspicions_raised.add();
            if (was_suspect && member.state == MemberState::dead) meters->suspicions_confirmed.add();
            if (was_suspect && member.state == MemberState::alive) meters->suspicions_refuted.add();
        }
        member_changed(member);
    } else if (const auto* forgotten = std::get_if<gossip::MemberForgotten>(&action)) {
        parts_.transfer.on_forgotten(forgotten->id);
    } else if (const auto* keep = std::get_if<gossip::KeepLinks>(&action)) {
        parts_.net.keep_links(keep->members);
    } else if (const auto* refuted = std::get_if<gossip::Refuted>(&action)) {
        log::warn("member.refuted", {{"accused_of", name_of(refuted->accused_of)},
                                     {"by", refuted->by.brief()},
                                     {"incarnation", refuted->incarnation}});
        if (refuted->accused_of != MemberState::alive) {
            parts_.transfer.on_suspected(parts_.now());
            downloads_.first_hand().on_self_back();
        }
    } else if (const auto* conflict = std::get_if<gossip::IdentityConflict>(&action)) {
        report_conflict(*conflict);
    } else if (const auto* spent = std::get_if<gossip::EpochSpent>(&action)) {
        epoch_spent(spent->seen);
    } else if (const auto* answered = std::get_if<gossip::ProbeAnswered>(&action)) {
        if (Meters* meters = parts_.options.meters) meters->probe_rtt.observe(seconds_of(answered->took));
    } else if (std::holds_alternative<gossip::ProbeUnheard>(action)) {
        if (has_sent_chunks_before(parts_.now())) parts_.transfer.on_unheard(parts_.now());
    } else if (const auto* warn = std::get_if<gossip::Warn>(&action)) {
        log::warn("gossip", {{"what", warn->text}});
    }
}

void Core::report_conflict(const gossip::IdentityConflict& conflict) {
    conflict_ = Conflict{conflict.other.str(), conflict.why, parts_.now()};
    if (Meters* meters = parts_.options.meters) meters->identity_conflicts.add();
    log::error("member.identity_conflict",
               {{"node_id", parts_.self.str()},
                {"other", conflict.other.str()},
                {"seen_epoch", conflict.seen_epoch},
                {"why", conflict.why},
                {"do", std::string(kStopTheCopy)}});
}

void Core::epoch_spent(BootEpoch seen) {
    log::warn("member.epoch_spent", {{"node_id", parts_.self.str()},
                                     {"known_in", seen},
                                     {"this_run", parts_.epoch},
                                     {"why", "the data directory is a snapshot: the mesh knows later runs of it"}});
    if (parts_.options.begin_anew && parts_.options.begin_anew(seen)) return;
    report_conflict({{}, seen, "the mesh knows this node in boot epoch " + std::to_string(seen) +
                                   ", and this process runs in " + std::to_string(parts_.epoch)});
}

/// The configuration names other members, and there has been time to meet one.
bool Core::unmet() const {
    const auto counts = parts_.gossip.counts();
    return !seeds_.empty() && counts.alive + counts.suspect + counts.stopping == 0 && parts_.now() >= unmet_from_;
}

std::vector<std::string> Core::warnings() const {
    std::vector<std::string> all;
    // Gossip repeats a conflict that lasts every warn_every.
    if (conflict_ && parts_.now() < conflict_->seen + 2 * parts_.options.gossip_options.warn_every) {
        all.push_back("another process runs with this node's id" +
                      (conflict_->other.empty() ? "" : " at " + conflict_->other) + " (" + conflict_->why +
                      "): " + std::string(kStopTheCopy));
    }
    const std::string& name = parts_.gossip.self().name;
    for (const Member& member : parts_.gossip.members()) {
        if (!member.reachable() || member.name != name) continue;
        all.push_back("member " + member.id.brief() + " at " + member.gossip.str() + " is named " + name +
                      ", too: both are members, but nobody can tell them apart; give each a name of its own");
        break;
    }
    for (const auto& [seed, why] : foreign_seeds_) all.push_back("seed " + seed.str() + " refused this node: " + why);
    if (foreign_seeds_.empty() && !foreign_peer_.empty()) {
        all.push_back("this node is alone, and a peer of its last run refused it: " + foreign_peer_);
    }
    if (foreign_seeds_.empty() && unmet()) {
        all.push_back("no other member has answered at " + names_of(seeds_) +
                      ": this node is alone until one does");
    }
    return all;
}

void Core::forget_replaced(const Member& member) {
    if (!member.reachable()) return;
    std::erase_if(remembered_, [&](const auto& entry) { return entry.second.id == member.id; });
    auto at = remembered_.extract(member.gossip);
    if (!at) return;
    at.mapped().state = MemberState::left;
    member_changed(at.mapped(), true);
}

void Core::member_changed(const Member& member, bool replaced) {
    const Instant now = parts_.now();
    forget_replaced(member);
    const Member* const known = parts_.owners.find(member.id);
    if (member.reachable() && (known == nullptr || known->boot_epoch < member.boot_epoch)) {
        parts_.net.close_older_boots(member.id, member.boot_epoch);
        downloads_.first_hand().on_member_back(member.id);
    } else if (known != nullptr && known->state != MemberState::alive && member.state == MemberState::alive) {
        downloads_.first_hand().on_member_back(member.id);
    }
    // In a larger mesh all that it has written down would have to lose power within the same second.
    const bool is_news = known == nullptr && member.state != MemberState::left && parts_.owners.size() <= kPeersSaved;
    parts_.owners.on_member(now, member);
    parts_.net.set_time_in_line(time_in_line());
    parts_.directory.on_member(now, member, parts_.directory_out);
    parts_.repo.on_member(now, member, parts_.repo_out);
    if (member.id == parts_.self) return;
    if (member.reachable()) {
        held_back_ = false;
        foreign_peer_.clear();
        alone_until_ = {};  // it has met its mesh: who dies now is dead, not unmet
    }
    parts_.transfer.on_member(now, member, parts_.transfer_out);
    homes_.on_member(member);
    touches_.on_member(member);
    // What only a replaced member had may come back with it: a home goes on missing it for as long as it would.
    if (!replaced) gc_.on_member(member);
    if (!started_) return;
    met_new_ = met_new_ || is_news;
    save_peers_at_ = std::min(save_peers_at_, now + kSavePeersSoon);
}

Status Core::may_speak() const {
    if (held_back_ && !foreign_seeds_.empty()) {
        const auto& [seed, why] = *foreign_seeds_.begin();
        return fail(Errc::unavailable, "this node has met no member of its mesh: seed " + seed.str() +
                                           " refused it: " + why);
    }
    const auto counts = parts_.gossip.counts();
    if ((parts_.now() >= alone_until_ && !held_back_) || counts.alive + counts.suspect > 0) return {};
    return fail(Errc::unavailable, "this node has met none of its seeds yet; try again, or look at "
                                   "the seeds of its configuration");
}

bool Core::about_to_join() const { return parts_.now() < joins_until_ && !held_back_ && !may_speak(); }

void Core::note_caught_up() {
    if (caught_up_ || !started_) return;
    caught_up_ = may_speak() && parts_.repo.stats().shards_copying == 0;
}

Status Core::ready() const {
    FR_TRY(may_speak());
    const auto rows = parts_.repo.stats();
    const auto counts = parts_.gossip.counts();
    if (rows.shards_copying > 0 && counts.alive + counts.suspect == 0) {
        return fail(Errc::unavailable, "this node has met no member of its mesh since its start and does not "
                                       "speak for them while they may come back");
    }
    // Only after a start: who takes over a shard later answers for all the others, and for this one in a second.
    if (caught_up_ || parts_.now() >= catch_up_until_) return {};
    return fail(Errc::unavailable, "this node is still copying the rows of " + std::to_string(rows.shards_copying) +
                                       " of the " + std::to_string(rows.shards_owned) +
                                       " shards that it owns; owners that are away are waited for until they "
                                       "can be given up, 120 s at most");
}

void Core::note_whole() {
    if (parts_.repo.memory_changes() == whole_changes_ || !started_) return;
    whole_changes_ = parts_.repo.memory_changes();
    save_peers_at_ = std::min(save_peers_at_, parts_.now() + kSavePeersSoon);
}

/// Who comes back with fewer peers than it had rows from, or gave its word to, takes them for the whole mesh. Rows
/// reach the disk behind this write, and Summaries wait for it.
void Core::save_new_peers() {
    if (!std::exchange(met_new_, false)) return;
    ++saves_awaited_;
    save_peers([this] {
        if (--saves_awaited_ > 0) return;
        for (auto& send : std::exchange(summaries_held_, {})) parts_.repo_out.emplace_back(std::move(send));
        drain();
    });
    save_peers_at_ = parts_.now() + kSavePeersSoon;  // should the disk refuse
}

void Core::save_peers(std::function<void()> then) {
    save_peers_at_ = parts_.now() + kSavePeersEvery;
    const auto memory = parts_.repo.memory();
    const auto& whole = memory.whole;
    std::vector<store::PeerRecord> records{{parts_.self, encode_presence(memory, parts_.epoch)}};
    // The dead, too, while their grace lasts, and those that this run has not met: a cut may end after a restart
    // of this node, and a node that forgets an owner takes fewer than a quorum for one.
    // Those first that own rows with this node: with their word it may answer at once after a loss of power everywhere.
    std::vector<NodeId> saved;
    for (const auto& [id, shards] : whole) {
        if (saved.size() < kOwnersSaved && parts_.owners.find(id) != nullptr) saved.push_back(id);
    }
    for (const NodeId& id : parts_.owners.ranked(0, kPeersSaved)) {
        if (!whole.contains(id)) saved.push_back(id);
    }
    for (const NodeId& id : saved) {
        if (id == parts_.self) continue;
        const auto shards = whole.find(id);
        Member peer = *parts_.owners.find(id);
        const auto missed = gc_.missed().find(id);  // knows the life of one that this run has not met
        if (missed != gc_.missed().end()) peer.boot_epoch = std::max(peer.boot_epoch, missed->second.epoch);
        records.push_back({id, encode_peer(peer, shards == whole.end() ? Bytes{} : shards->second, parts_.epoch)});
    }
    for (const auto& [id, missed] : gc_.missed()) {
        if (parts_.owners.find(id) != nullptr) continue;  // saved above
        const Duration so_long = missed.before + (parts_.now() - missed.since);
        records.push_back({id, encode_missed({missed.name, so_long, missed.gossip, missed.epoch})});
    }
    parts_.store.save_peers(std::move(records), [then = std::move(then)](Status status) {
        if (!status) log::warn("peers.not_saved", {{"why", describe(status.error())}});
        if (then) then();
    });
}

}  // namespace fastreg::node
