#include "node/gc/gc.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"

namespace fastreg::node {

namespace {

/// A look begins this often by itself: often enough that little is added to the grace.
constexpr int kLooksPerGrace = 8;
constexpr Duration kIntervalMax = 3h;
constexpr Duration kIntervalMin = 1s;
/// A member is asked this often before it counts as silent.
constexpr int kTriesMax = 3;
constexpr Duration kAnswerWithin = 3s;
/// So many members are asked at once, and so many blobs go at once.
constexpr std::size_t kAskedMax = 16;
constexpr std::size_t kCollectingMax = 16;
/// Owners of a shard that must not know of a link; all of them where there are fewer.
constexpr std::size_t kOwnersHeard = 2;
/// With one member away each acknowledged row is on an owner that is here: it was on two.
constexpr std::size_t kAwayMax = 1;
/// Rows of a node that was away for longer do not count any more (docs/PROTOCOL.md, "Repositories").
constexpr Duration kMissedFor = 7 * 24h;
constexpr std::size_t kMissedMax = 64;

constexpr auto when_of = [](const auto& entry) { return entry.second.when; };

}  // namespace

std::string_view name_of(GcItem::What what) {
    switch (what) {
        case GcItem::What::collected: return "collected";
        case GcItem::What::waits: return "waits";
        case GcItem::What::wanted: return "wanted";
        case GcItem::What::pinned: return "pinned";
    }
    return "unknown";
}

Gc::Gc(Parts& parts, Busy busy, Lost lost, Gone gone, Ready ready)
    : parts_(parts),
      busy_(std::move(busy)),
      lost_(std::move(lost)),
      gone_(std::move(gone)),
      ready_(std::move(ready)),
      ledger_(parts.options.gc_grace),
      next_look_(parts.now() + interval()),
      next_request_(first_request(parts.epoch)) {}

Duration Gc::interval() const {
    return std::clamp(ledger_.grace() / kLooksPerGrace, kIntervalMin, kIntervalMax);
}

Status Gc::begin(bool dry_run) {
    if (leaving_) return fail(Errc::unavailable, "this node leaves: it hands off what it keeps and judges nothing");
    return look(dry_run, true);
}

Status Gc::look(bool dry_run, bool by_hand) {
    if (report_.running) return fail(Errc::busy, "a look is under way; try again in a moment");
    report_ = {};
    report_.dry_run = dry_run;
    report_.by_hand = by_hand;
    report_.running = true;
    report_.began = parts_.now();
    if (!dry_run) next_look_ = parts_.now() + interval();
    open_.clear();
    asking_.clear();
    most_away_ = 0;
    ledger_.drop_touches_before(parts_.now());
    std::erase_if(missed_, [&](const auto& member) {
        return member.second.before + (parts_.now() - member.second.since) > kMissedFor;
    });
    std::erase_if(left_, [&](const auto& member) { return parts_.now() - member.second.when > kMissedFor; });
    for (const auto& entry : parts_.store.list()) {
        if (!leaving_ && (entry.info.home || entry.info.pushed)) look_at(entry.digest, entry.info.size);
    }
    for (const auto& home : parts_.store.homes()) {
        if (!parts_.store.find(home.digest)) look_at(home.digest, 0);  // it takes no room
    }
    std::erase_if(knew_, [&](const auto& known) { return !open_.contains(known.first); });
    ask_those_who_knew();
    return {};
}

void Gc::save() const {
    std::vector<store::UnlinkedBlob> blobs;
    for (const auto& [digest, span] : ledger_.all(parts_.now())) {
        blobs.push_back({digest, static_cast<std::uint64_t>(millis_of(span))});
    }
    parts_.store.save_unlinked(std::move(blobs));
}

void Gc::resume() {
    for (const auto& blob : parts_.store.take_unlinked()) {
        if (!parts_.store.kept(blob.digest)) continue;
        ledger_.remember(blob.digest, std::chrono::milliseconds(blob.ms));
    }
}

void Gc::look_at(const Digest& digest, std::uint64_t size) {
    report_.kept.add(size);
    if (parts_.repo.linked(digest)) {
        report_.linked.add(size);
        if (!report_.dry_run) ledger_.linked(digest);
    } else {
        open_.emplace(digest, size);
    }
}

/// Most blobs are linked where they were the last time: one question to one node instead of one to each.
void Gc::ask_those_who_knew() {
    all_ = false;
    std::map<NodeId, std::vector<Digest>> known_by;
    for (const auto& [digest, size] : open_) {
        const auto knew = knew_.find(digest);
        if (knew == knew_.end()) continue;
        const Member* member = parts_.member(knew->second);
        if (member != nullptr && member->reachable()) known_by[knew->second].push_back(digest);
    }
    for (auto& [node, digests] : known_by) {
        asking_[node].todo = std::make_shared<const std::vector<Digest>>(std::move(digests));
    }
    go_on();
}

void Gc::ask_everybody() {
    all_ = true;
    asking_.clear();
    std::vector<Digest> digests;
    digests.reserve(open_.size());
    for (const auto& [digest, size] : open_) digests.push_back(digest);
    const auto todo = std::make_shared<const std::vector<Digest>>(std::move(digests));
    for (const Member& member : parts_.gossip.members()) {
        if (member.reachable()) asking_[member.id].todo = todo;
    }
    report_.asked = asking_.size();
    go_on();
}

void Gc::go_on() {
    if (!report_.running) return;
    std::size_t waiting = 0;
    for (auto& [node, asking] : asking_) {
        if (!asking.done && asking.request == 0 && waiting < kAskedMax) ask_next(node, asking);
        if (!asking.done) ++waiting;
    }
    if (waiting > 0) return;
    if (all_ || open_.empty()) return finish_asking();
    ask_everybody();
}

void Gc::ask_next(const NodeId& node, Asking& asking) {
    asking.batch.clear();
    const auto& todo = *asking.todo;
    for (; asking.next < todo.size() && asking.batch.size() < wire::kLinkDigestsMax; ++asking.next) {
        if (open_.contains(todo[asking.next])) asking.batch.push_back(todo[asking.next]);
    }
    if (asking.batch.empty()) {
        asking.done = true;
        return;
    }
    asking.request = ++next_request_;
    asking.tries = 1;
    asking.again = parts_.now() + kAnswerWithin;
    parts_.send_directory(node, wire::encode(wire::LinkQuery{asking.request, asking.batch, left()}));
}

void Gc::on_query(NodeId from, const wire::LinkQuery& query) {
    on_left(query.left);
    wire::LinkReply reply{query.request, Bytes((query.digests.size() + 7) / 8), parts_.repo.answers_for(), away(),
                          left()};
    for (std::size_t i = 0; i < query.digests.size(); ++i) {
        if (!parts_.repo.linked(query.digests[i])) continue;
        reply.linked[i / 8] |= std::byte{1} << (i % 8);
    }
    parts_.send_directory(from, wire::encode(reply));
}

void Gc::on_reply(NodeId from, const wire::LinkReply& reply) {
    const auto at = asking_.find(from);
    if (!report_.running || at == asking_.end() || at->second.done || at->second.request != reply.request) return;
    on_left(reply.left);
    Asking& asking = at->second;
    for (std::size_t i = 0; i < asking.batch.size(); ++i) {
        if (!wire::LinkReply::bit(reply.linked, i)) continue;
        const auto open = open_.find(asking.batch[i]);
        if (open == open_.end()) continue;
        report_.linked.add(open->second);
        knew_[open->first] = from;
        if (!report_.dry_run) ledger_.linked(open->first);
        open_.erase(open);
    }
    most_away_ = std::max(most_away_, reply.away);
    if (asking.shards.empty()) asking.shards.resize(kShardCount / 8, std::byte{0xff});
    for (std::size_t i = 0; i < asking.shards.size(); ++i) {
        asking.shards[i] &= i < reply.shards.size() ? reply.shards[i] : std::byte{};
    }
    asking.request = 0;
    go_on();
}

/// All members that answer have answered everything.
void Gc::finish_asking() {
    report_.answered = static_cast<std::size_t>(
        std::ranges::count_if(asking_, [](const auto& entry) { return !entry.second.silent; }));
    if (open_.empty()) return end(true, {});
    if (std::string why = missing_answers(); !why.empty()) return end(false, std::move(why));
    report_.whole = true;
    judge();
}

/// Empty when of each shard two owners said what they know; else who did not.
std::string Gc::missing_answers() const {
    if (const auto status = ready_(); !status) return status.error().what;
    if (std::max<std::uint64_t>(away(), most_away_) > kAwayMax && !mutant(Mutant::gc_forgets_who_is_away)) {
        std::string names;
        for (const auto& [node, member] : missed_) names += (names.empty() ? "" : ", ") + member.name;
        return "more than one member is away and did not leave" + (names.empty() ? names : " (" + names + ")") +
               ": what they know of is not known here; start them again, or wait for 7 days";
    }
    const Bytes own = parts_.repo.answers_for();
    std::set<std::string> missing;
    std::size_t shards = 0;
    for (std::uint32_t shard = 0; shard < kShardCount; ++shard) {
        const auto& owners = parts_.repo.owners_of(static_cast<ShardId>(shard));
        const std::size_t need = mutant(Mutant::gc_hears_one_owner) ? 1 : std::min(owners.size(), kOwnersHeard);
        std::size_t heard = 0;
        for (const NodeId& owner : owners) {
            const auto at = asking_.find(owner);
            const bool asked = at != asking_.end() && !at->second.silent;
            heard += wire::LinkReply::bit(owner == parts_.self ? own : asked ? at->second.shards : Bytes{}, shard);
        }
        if (heard >= need && heard > 0) continue;
        ++shards;
        for (const NodeId& owner : owners) {
            const auto at = asking_.find(owner);
            const bool answers = owner == parts_.self ? wire::LinkReply::bit(own, shard)
                                                      : at != asking_.end() && !at->second.silent &&
                                                            wire::LinkReply::bit(at->second.shards, shard);
            if (answers || missing.size() >= 8) continue;
            const Member* member = parts_.member(owner);
            missing.insert(owner == parts_.self ? "this node" : member != nullptr ? member->name : owner.brief());
        }
    }
    if (shards == 0) return {};
    std::string names;
    for (const auto& name : missing) names += (names.empty() ? "" : ", ") + name;
    return "of " + std::to_string(shards) + " shards of repositories fewer than two owners answered; missing: " +
           (names.empty() ? "an owner" : names);
}

void Gc::judge() {
    for (const auto& [digest, size] : open_) {
        const auto kept = parts_.store.kept(digest);
        if (!kept) continue;
        if (kept->pinned) {
            note(digest, GcItem::What::pinned);
            continue;
        }
        const auto verdict = report_.dry_run ? ledger_.judge(report_.began, digest)
                                             : ledger_.unlinked(report_.began, digest);
        if (verdict == GcLedger::Verdict::wanted || in_use(digest)) {
            note(digest, GcItem::What::wanted);
        } else if (verdict == GcLedger::Verdict::waits) {
            note(digest, GcItem::What::waits);
        } else if (report_.dry_run) {
            note(digest, GcItem::What::collected);
        } else {
            to_collect_.push_back(digest);
        }
    }
    collect_some();
}

/// Copied, made a home, or handed off at this moment. What is lost is not, though others may be asked for it.
bool Gc::in_use(const Digest& digest) const {
    return !lost_(digest) && (leaving_ || !parts_.store.find(digest) || busy_(digest));
}

/// Asked in the deleting transaction.
bool Gc::may_go(const Digest& digest) const {
    const auto kept = parts_.store.kept(digest);
    return kept && !kept->pinned && !in_use(digest) && !parts_.repo.linked(digest) &&
           ledger_.may_go(report_.began, digest);
}

/// What may not go any more is answered at once, from inside the question: thousands must not be as many calls deep.
void Gc::collect_some() {
    if (stepping_) return;
    stepping_ = true;
    while (!to_collect_.empty() && collecting_ < kCollectingMax) {
        const Digest digest = to_collect_.front();
        to_collect_.pop_front();
        ++collecting_;
        collect_one(digest);
    }
    stepping_ = false;
    report_.to_collect = to_collect_.size() + collecting_;
    if (report_.running && collecting_ == 0 && to_collect_.empty()) end(true, {});
}

void Gc::collect_one(const Digest& digest) {
    const auto size = open_.at(digest);
    const auto since = ledger_.since(digest);
    const bool lost = !parts_.store.find(digest);
    parts_.store.collect(digest, [this, digest] { return may_go(digest); },
                         [this, digest, size, since, lost](const Status& status) {
        if (status) {
            report_.collected.add(size);
            collected_.add(size);
            if (report_.items.size() < GcReport::kItemsMax) {
                report_.items.push_back({digest, size, GcItem::What::collected, since});
            }
            log::info("gc.collected", {{"digest", digest.brief()}, {"bytes", size}, {"was_lost", lost}});
        } else if (status.error().code == Errc::busy) {
            note(digest, GcItem::What::wanted);
        } else if (status.error().code != Errc::not_found) {
            log::error("gc.not_collected", {{"digest", digest.brief()}, {"why", describe(status.error())}});
        }
        // One that was here is unseen even after an error of the disk; the row of one that was lost stays then.
        const auto code = status ? Errc::not_found : status.error().code;
        const bool stays = code != Errc::not_found && (lost || code == Errc::busy);
        if (!stays && !parts_.store.find(digest)) {
            ledger_.forget(digest);
            gone_(digest, size);
        }
        --collecting_;
        collect_some();
    });
}

void Gc::note(const Digest& digest, GcItem::What what) {
    const std::uint64_t size = open_.at(digest);
    GcReport::Sum& sum = what == GcItem::What::collected ? report_.collected
                         : what == GcItem::What::waits   ? report_.waits
                         : what == GcItem::What::wanted  ? report_.wanted
                                                         : report_.pinned;
    sum.add(size);
    if (report_.items.size() >= GcReport::kItemsMax) return;
    report_.items.push_back({digest, size, what, ledger_.since(digest)});
}

void Gc::end(bool whole, std::string why) {
    report_.running = false;
    report_.whole = whole;
    report_.why = std::move(why);
    report_.ended = parts_.now();
    asking_.clear();
    if (report_.by_hand) by_hand_ = report_;
    if (Meters* meters = parts_.options.meters; meters != nullptr && !report_.dry_run) {
        meters->gc_ended(whole, report_.collected.blobs, report_.collected.bytes);
    }
    if (!whole) {
        log::warn("gc.not_whole", {{"why", report_.why}, {"unlinked", open_.size()}});
    } else if (!open_.empty()) {
        log::info("gc.looked", {{"kept", report_.kept.blobs},
                                {"unlinked", open_.size()},
                                {"collected", report_.collected.blobs},
                                {"bytes", report_.collected.bytes},
                                {"dry_run", report_.dry_run}});
    }
}

void Gc::on_member(const Member& member) {
    if (member.id == parts_.self) return;
    if (member.state == MemberState::left) {
        if (left_.size() >= wire::kLeftMax) left_.erase(std::ranges::min_element(left_, {}, when_of));
        left_[member.id] = {member.boot_epoch, parts_.now()};
    } else {
        left_.erase(member.id);
    }
    if (member.reachable() || member.state == MemberState::left) {
        missed_.erase(member.id);
    } else if (missed_.size() < kMissedMax) {
        missed_.try_emplace(member.id, Missed{member.name, {}, parts_.now(), member.gossip, member.boot_epoch});
    }
    const auto at = asking_.find(member.id);
    if (at == asking_.end() || member.reachable() || at->second.done) return;
    at->second.done = at->second.silent = true;
    go_on();
}

/// Not of a run that is over: it may have come back, and died with what it knew then.
void Gc::on_left(const std::vector<wire::Departure>& left) {
    for (const wire::Departure& one : left) {
        const auto missed = missed_.find(one.node);
        if (missed != missed_.end() && missed->second.epoch <= one.epoch) missed_.erase(missed);
    }
}

std::vector<wire::Departure> Gc::left() const {
    std::vector<wire::Departure> all;
    for (const auto& [node, left] : left_) all.push_back({node, left.epoch});
    return all;
}

void Gc::remember_missed(const NodeId& node, const std::string& name, Duration before, const Endpoint& gossip,
                         BootEpoch epoch) {
    if (missed_.size() < kMissedMax) missed_.try_emplace(node, Missed{name, before, parts_.now(), gossip, epoch});
}

void Gc::on_deadline(Instant now) {
    std::vector<NodeId> late;
    for (auto& [node, asking] : asking_) {
        if (asking.done || asking.request == 0 || asking.again > now) continue;
        if (asking.tries++ >= kTriesMax) {
            late.push_back(node);
            continue;
        }
        asking.again = now + kAnswerWithin;
        parts_.send_directory(node, wire::encode(wire::LinkQuery{asking.request, asking.batch, left()}));
    }
    for (const NodeId& node : late) asking_[node].done = asking_[node].silent = true;
    if (!late.empty()) go_on();
    if (now >= next_look_ && !report_.running) {
        if (const auto begun = look(false, false); !begun) next_look_ = now + interval();
    }
}

Instant Gc::next_deadline() const {
    Instant next = report_.running ? Instant::never() : next_look_;
    for (const auto& [node, asking] : asking_) {
        if (!asking.done && asking.request != 0) next = std::min(next, asking.again);
    }
    return next;
}

}  // namespace fastreg::node
