#include "node/homes/homes.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "node/gc/touches.h"

namespace fastreg::node {

namespace {
/// A home that has not answered is asked again; it may have lost the question, or be fetching still.
constexpr Duration kAskAgain = 3s;
/// A member that leaves may be restarted instead, and stay.
constexpr Duration kLeaverStays = 60s;
/// Nobody but a node that leaves waits for it.
constexpr Duration kReleaseAgain = 15s;
/// A large blob may take longer to hash than the asker waits: its next question must not begin that anew.
constexpr Duration kHashHolds = 10min;
/// Look-ups of this file; those of downloads count from 1 (node/downloads/downloads.cc).
constexpr directory::LookupId kLookupBase = directory::LookupId{1} << 62U;
}  // namespace

std::size_t Homes::wanted(bool elsewhere) const {
    const std::size_t alive = parts_.gossip.counts().alive;
    const auto leave = static_cast<std::size_t>(std::ranges::count_if(leavers_, [&](const auto& entry) {
        const Member* member = parts_.member(entry.first);
        return entry.second > parts_.now() && member != nullptr && member->state == MemberState::alive;
    }));
    return std::min(parts_.options.replicas, (elsewhere ? 0 : 1) + alive - std::min(alive, leave));
}

void Homes::ensure(const Digest& digest, std::uint64_t size, Instant deadline, Done done) {
    Placing& placing = placings_[digest];
    placing.size = size;
    placing.waiters.emplace_back(deadline, std::move(done));
    if (std::exchange(placing.sorts_out, false)) placing.release = false;
    if (!placing.release) {
        placing.confirm = true;
        if (garbage_.touched) garbage_.touched(digest);
        confirm(digest, placing);
    }
    advance(digest, placing);
}

void Homes::confirm(const Digest& digest, Placing& placing) {
    // This node's own copy may have gone since it was counted.
    const auto info = parts_.store.find(digest);
    if (placing.here && !(info && info->home)) placing.here = placing.here_asked = false;
    std::vector<NodeId> unsure(placing.named.begin(), placing.named.end());
    placing.named.clear();
    for (const auto& [id, kept] : placing.homes) {
        if (parts_.now() >= kept.asked + kept.promised / 2) unsure.push_back(id);
    }
    for (const NodeId& id : unsure) {
        placing.homes.erase(id);
        if (may_ask(placing, id)) ask(digest, placing, id);
    }
}

void Homes::release(const Digest& digest, std::uint64_t size, Instant deadline, Done done) {
    FR_ASSERT(!placing(digest));
    placings_[digest].release = true;
    ensure(digest, size, deadline, std::move(done));
}

void Homes::become_home(const Digest& digest, std::uint64_t size, std::optional<NodeId> holder,
                        std::function<void(Status)> done, bool last) {
    // Others may give up theirs for this copy, and it may have lain here for months. A bad one is fetched anew.
    const auto info = parts_.store.find(digest);
    const bool just_pushed = info && info->pushed && !holder;
    const Instant* hashed = hashed_.find(digest);
    const bool just_hashed = hashed != nullptr && parts_.now() < *hashed + kHashHolds;
    if (!info || !info->verified || just_hashed || (!last && (info->home || just_pushed))) {
        return fetch_and_mark(digest, size, holder, std::move(done));
    }
    downloads_.verify(digest, [=, this, done = std::move(done)](const Result<store::VerifyReport>& report) {
        if (!report && parts_.store.find(digest)) return done(std::unexpected<Error>(report.error()));
        if (report && report->good) hashed_.put(digest, parts_.now());
        fetch_and_mark(digest, size, holder, done);
    });
}

void Homes::fetch_and_mark(const Digest& digest, std::uint64_t size, std::optional<NodeId> holder,
                           std::function<void(Status)> done) {
    if (const auto info = parts_.store.find(digest); info && info->home && info->verified) {
        done({});
        return;
    }
    const bool as_home = !mutant(Mutant::home_told_before_durable);
    downloads_.acquire(digest, size, as_home, holder, [this, digest, size, done = std::move(done)](Status status) {
        if (!status) {
            done(std::move(status));
            return;
        }
        const auto info = parts_.store.find(digest);
        const std::uint64_t hashed = info ? info->size : size;  // what was asked for is a claim
        if (mutant(Mutant::home_told_before_durable)) return done({});
        parts_.store.set_home(digest, hashed, true, [this, digest, hashed, done](Status kept) {
            if (kept && !parts_.store.find(digest)) {
                kept = fail(Errc::not_found, "the blob left this node before it was a home of it");
                restore(digest, hashed);  // the row wants it
            }
            if (kept) {
                parts_.directory.on_have(parts_.now(), digest, hashed, directory::HolderKind::home,
                                         parts_.directory_out);
            }
            done(std::move(kept));
            parts_.drain();
        });
    });
}

void Homes::advance(const Digest& digest, Placing& placing) {
    const std::size_t need = wanted(placing.release);
    if (!placing.here && !placing.here_asked && !placing.look_first && !placing.release && parts_.store.find(digest)) {
        placing.here_asked = true;
        become_home(digest, placing.size, std::nullopt, [this, digest](Status status) {
            const auto at = placings_.find(digest);
            // A release has begun since the one who asked gave up: the copy here is none of those it counts.
            if (at == placings_.end() || at->second.release) return;
            at->second.here = status.has_value();
            if (!status) {
                log::error("home.not_kept", {{"digest", digest.brief()}, {"why", describe(status.error())}});
                at->second.here_asked = false;
                at->second.again = parts_.now() + kAskAgain;
                return;
            }
            advance(digest, at->second);
        });
        if (!placings_.contains(digest)) return;  // it finished inside the call
    } else if (!placing.here && !placing.here_asked && !placing.looked_up) {
        // Its homes are known to the directory.
        placing.looked_up = true;
        const directory::LookupId id = kLookupBase + next_request_++;
        lookups_[id] = digest;
        parts_.directory.look_up(parts_.now(), id, digest, directory::Intent::ask, parts_.directory_out);
        parts_.drain();
        return;
    } else if (!placing.here && !placing.here_asked && !lookups_.empty() &&
               std::any_of(lookups_.begin(), lookups_.end(),
                           [&](const auto& open) { return open.second == digest; })) {
        return;
    }
    const std::size_t kept = placing.homes.size() + placing.named.size() + (placing.here ? 1 : 0);
    if (kept >= need) {
        // Who leaves may stay after all, restarted, and who was away comes back: the homes that are left see to it.
        // They have to know before the copy here is given up, for this node may die then.
        const bool tells = placing.release && !placing.few && !placing.homes.empty() && kept < parts_.options.replicas;
        if (!tells) return finish(placings_.find(digest), false);
        placing.few = true;
        for (const auto& [id, home] : std::exchange(placing.homes, {})) ask(digest, placing, id);
        return;
    }
    std::size_t pending = 0;
    for (const auto& [id, asked] : placing.asked) {
        const Member* member = parts_.member(id);
        if (member != nullptr && member->reachable()) ++pending;
    }
    const std::size_t here = (placing.here || placing.here_asked) ? 1 : 0;
    std::vector<NodeId> ranked = parts_.owners.ranked(shard_of(digest), parts_.owners.size());
    std::erase_if(ranked, [&](const NodeId& id) { return !may_ask(placing, id); });
    std::set<std::string> zones = zones_of(placing);
    while (placing.homes.size() + placing.named.size() + pending + here < need && !ranked.empty()) {
        // By weight; those of zones without a copy first, so that one zone's loss does not take every copy.
        auto next = std::ranges::find_if(ranked, [&](const NodeId& id) { return !zones.contains(zone_of(id)); });
        if (next == ranked.end()) next = ranked.begin();
        zones.insert(zone_of(*next));
        ask(digest, placing, *next);
        ranked.erase(next);
        ++pending;
    }
    // Everybody refused. Only a client waits for a change of mind; a look-over has others to see to.
    const bool idle = pending == 0 && (placing.here || !placing.here_asked);
    if (idle && patient(placing)) finish(placings_.find(digest), false);
}

std::string Homes::zone_of(const NodeId& node) const {
    const Member* member = parts_.member(node);
    return member == nullptr ? std::string() : member->zone;
}

std::set<std::string> Homes::zones_of(const Placing& placing) const {
    std::set<std::string> zones;
    if (placing.here || placing.here_asked) zones.insert(parts_.gossip.self().zone);
    for (const auto& [id, kept] : placing.homes) zones.insert(zone_of(id));
    for (const NodeId& id : placing.named) zones.insert(zone_of(id));
    for (const auto& [id, asked] : placing.asked) zones.insert(zone_of(id));
    return zones;
}

bool Homes::may_ask(const Placing& placing, const NodeId& node) const {
    const Member* member = parts_.member(node);
    if (node == parts_.self || member == nullptr || member->state != MemberState::alive) return false;
    return !placing.homes.contains(node) && !placing.named.contains(node) && !placing.asked.contains(node) &&
           !placing.refused.contains(node);
}

void Homes::ask(const Digest& digest, Placing& placing, const NodeId& node) {
    const RequestId request = next_request_++;
    placing.asked[node] = {request, parts_.now() + kAskAgain, parts_.now()};
    parts_.send_directory(node, wire::encode(wire::HomeRequest{request, digest, placing.size, placing.few}));
}

// Membership may go by the word of others that it is alive: a cut between two nodes is none between them and the rest.
// What is sent may fail while it is sent, so the change waits for the deadline.
void Homes::on_send_failed(const NodeId& node) {
    for (auto& [digest, placing] : placings_) {
        const auto asked = placing.asked.find(node);
        if (asked == placing.asked.end() || patient(placing)) continue;
        asked->second.failed = true;
        asked->second.again = parts_.now();
    }
}

bool Homes::ask_again(const Digest& digest, Placing& placing, Instant now) {
    std::vector<NodeId> unreached;
    for (auto& [id, asked] : placing.asked) {
        if (asked.again > now) continue;
        if (asked.failed) {
            unreached.push_back(id);
            continue;
        }
        asked.again = now + kAskAgain;
        parts_.send_directory(id, wire::encode(wire::HomeRequest{asked.request, digest, placing.size, placing.few}));
    }
    for (const NodeId& id : unreached) {
        placing.asked.erase(id);
        placing.refused.insert(id);
        placing.refusals[id] = "cannot be reached from this node";
        placing.again = now + (placing.release ? kReleaseAgain : kAskAgain);
    }
    return !unreached.empty();
}

std::vector<std::string> Homes::missing(const Placing& placing) const {
    std::set<NodeId> all;
    for (const auto& [id, asked] : placing.asked) all.insert(id);
    for (const auto& [id, said] : placing.refusals) all.insert(id);
    std::vector<std::string> names;
    for (const NodeId& id : all) {
        const Member* member = parts_.member(id);
        std::string name = member != nullptr ? member->name : id.brief();
        const auto said = placing.refusals.find(id);
        if (said != placing.refusals.end() && !said->second.empty()) name += " (" + said->second + ")";
        names.push_back(std::move(name));
    }
    return names;
}

std::vector<std::string> Homes::waits_for(const Digest& digest) const {
    const auto at = placings_.find(digest);
    return at == placings_.end() ? std::vector<std::string>{} : missing(at->second);
}

void Homes::finish(std::map<Digest, Placing>::iterator at, bool late) {
    if (at == placings_.end()) return;
    const Digest digest = at->first;
    Placing& placing = at->second;
    Copies copies;
    copies.kept = placing.homes.size() + placing.named.size() + (placing.here ? 1 : 0);
    copies.wanted = wanted(placing.release);
    copies.since = parts_.now();
    if (placing.here) copies.promised = parts_.options.gc_grace;
    for (const auto& [id, home] : placing.homes) {
        copies.since = std::min(copies.since, home.asked);
        copies.promised = std::min(copies.promised, home.promised);
    }
    copies.missing = missing(placing);
    if (const auto info = parts_.store.find(digest); info && info->home && copies.kept > 1) {
        auto& partners = partners_[digest] = {placing.named.begin(), placing.named.end()};
        for (const auto& [id, home] : placing.homes) partners.push_back(id);
    }
    if (copies.kept < parts_.options.replicas) {
        if (!placing.release) note_short(digest);
        // Who is suspected is not counted, may be alive a moment later, and is nobody new then.
        if (!placing.release && parts_.gossip.counts().suspect > 0) doubt({digest});
    } else {
        short_.erase(digest);
    }
    std::vector<Done> told;
    if (late) {
        const Instant now = parts_.now();
        std::erase_if(placing.waiters, [&](auto& waiter) {
            if (waiter.first > now) return false;
            told.push_back(std::move(waiter.second));
            return true;
        });
        if (placing.waiters.empty()) placings_.erase(at);
    } else {
        for (auto& waiter : placing.waiters) told.push_back(std::move(waiter.second));
        placings_.erase(at);
    }
    for (const Done& done : told) done(copies);
    parts_.drain();
}

void Homes::on_wanted(const Digest& digest, bool few) {
    if (garbage_.touched) garbage_.touched(digest);
    if (!few) return;
    note_short(digest);
    doubt({digest});
}

void Homes::on_message(NodeId from, const wire::NodeMessage& message) {
    if (const auto* ask = std::get_if<wire::HomeRequest>(&message)) {
        // Who leaves still answers touches: they count no replica, and what is here is handed off before it goes.
        const auto info = parts_.store.find(ask->digest);
        const bool is_touch = Touches::is_touch(ask->request);
        if (leaving_ && !(is_touch && info && info->home && info->verified)) {
            parts_.send_directory(from, wire::encode(wire::HomeReply{ask->request, false, "it leaves the mesh", true}));
            return;
        }
        // Of what is not here nothing is noted before it has come: anybody may ask for anything.
        const bool is_kept = parts_.store.kept(ask->digest).has_value();
        if (is_kept) on_wanted(ask->digest, ask->few);
        const auto [at, is_new] = keeping_.try_emplace({from, ask->digest});
        at->second[is_touch ? 1 : 0] = ask->request;
        if (!is_new) return;  // asked again; one answer is enough, and one to whoever touches it
        become_home(ask->digest, ask->size, from, [this, from, digest = ask->digest, is_kept,
                                                   few = ask->few](Status status) {
            const auto asked = keeping_.extract({from, digest}).mapped();
            if (status && !is_kept) on_wanted(digest, few);
            if (status && parts_.options.replicas > 1) partners_.try_emplace(digest, std::vector{from});
            if (!status) {
                log::warn("home.not_kept", {{"digest", digest.brief()}, {"why", describe(status.error())}});
            }
            for (const RequestId request : asked) {
                if (request == 0) continue;
                wire::HomeReply reply{request, status.has_value(), status ? "" : describe_outside(status.error())};
                reply.kept_ms = static_cast<std::uint64_t>(millis_of(parts_.options.gc_grace));
                parts_.send_directory(from, wire::encode(reply));
            }
        }, ask->few);
        return;
    }
    const auto* said = std::get_if<wire::HomeReply>(&message);
    if (said == nullptr) return;
    const wire::HomeReply& reply = *said;
    for (auto& [digest, placing] : placings_) {
        const auto asked = placing.asked.find(from);
        if (asked == placing.asked.end() || asked->second.request != reply.request) continue;
        const Instant since = asked->second.since;
        placing.asked.erase(asked);
        if (reply.kept) {
            const auto most = static_cast<std::uint64_t>(millis_of(Copies::kForEver));
            const std::uint64_t ms = reply.kept_ms == 0 ? most : std::min(reply.kept_ms, most);
            placing.homes[from] = {since, std::chrono::milliseconds(ms)};
            placing.refusals.erase(from);
        } else {
            placing.refused.insert(from);
            placing.refusals[from] = reply.text;
            if (reply.leaving) leavers_[from] = parts_.now() + kLeaverStays;
            placing.again = parts_.now() + (placing.release ? kReleaseAgain : kAskAgain);
            log::warn("home.refused",
                      {{"digest", digest.brief()}, {"by", from.brief()}, {"why", reply.text}});
        }
        advance(Digest(digest), placing);
        return;
    }
}

void Homes::on_member(const Member& member) {
    if (member.state == MemberState::alive) {
        gone_.erase(member.id);
        const bool stays = leavers_.erase(member.id) > 0;  // a new life, or a new address
        if (met_.insert(member.id).second || stays) doubt_short();  // here is somebody to keep what was missing
        return;
    }
    if (member.reachable()) return;
    met_.erase(member.id);
    on_gone(member);
    std::vector<Digest> touched;
    for (auto& [digest, placing] : placings_) {
        const bool lost = placing.homes.erase(member.id) + placing.named.erase(member.id) > 0;
        placing.refusals.erase(member.id);
        if (placing.asked.contains(member.id) || lost) touched.push_back(digest);
        placing.asked.erase(member.id);
    }
    for (const Digest& digest : touched) {
        if (const auto at = placings_.find(digest); at != placings_.end()) advance(digest, at->second);
    }
}

void Homes::on_found(const directory::Found& found) {
    const auto open = lookups_.find(found.id);
    if (open == lookups_.end()) return;
    const Digest digest = open->second;
    lookups_.erase(open);
    const auto at = placings_.find(digest);
    if (at == placings_.end()) return;
    if (std::exchange(at->second.sorts_out, false)) {
        const auto homes = static_cast<std::size_t>(std::ranges::count_if(found.holders, [&](const auto& holder) {
            return holder.kind == directory::HolderKind::home && holder.node != parts_.self;
        }));
        // The last copy of a push, or one of a mirrored blob: it is neither copied nor given up.
        if (homes == 0) {
            --looking_over_;
            placings_.erase(at);
            if (!found.authoritative) doubt({digest});
            return;
        }
        at->second.release = homes >= parts_.options.replicas;
    }
    for (const auto& holder : found.holders) {
        const bool home = holder.kind == directory::HolderKind::home;
        if (!home || holder.node == parts_.self) continue;
        const bool takes_word = !at->second.confirm || mutant(Mutant::gc_takes_the_directorys_word);
        if (!at->second.release && takes_word) {
            if (may_ask(at->second, holder.node)) at->second.named.insert(holder.node);
        } else if (may_ask(at->second, holder.node)) {
            // A directory's word is none to give up a copy on, or to promise that one stays.
            ask(digest, at->second, holder.node);
        }
    }
    at->second.look_first = false;
    const std::size_t known = at->second.homes.size() + at->second.named.size() + at->second.asked.size();
    if (!at->second.release && known < wanted() && !parts_.store.find(digest)) {
        // Too few: this node fetches it and becomes one itself.
        at->second.here_asked = true;
        become_home(digest, at->second.size, std::nullopt, [this, digest](Status status) {
            const auto placing = placings_.find(digest);
            if (placing == placings_.end() || placing->second.release) return;  // as in advance()
            placing->second.here = status.has_value();
            placing->second.here_asked = status.has_value();
            if (status) {
                advance(digest, placing->second);
            } else {
                placing->second.looked_up = false;
                placing->second.again = parts_.now() + kAskAgain;
            }
        });
        return;
    }
    advance(digest, at->second);
}

void Homes::on_lookup_failed(const directory::LookupFailed& failed) {
    const auto open = lookups_.find(failed.id);
    if (open == lookups_.end()) return;
    const Digest digest = open->second;
    lookups_.erase(open);
    if (const auto at = placings_.find(digest); at != placings_.end()) {
        at->second.looked_up = false;
        at->second.again = parts_.now() + 1s;
    }
}

void Homes::on_deadline(Instant now) {
    std::vector<Digest> all;
    for (const auto& [digest, placing] : placings_) all.push_back(digest);
    for (const Digest& digest : all) {
        auto at = placings_.find(digest);
        if (at == placings_.end()) continue;
        if (ask_again(digest, at->second, now)) {
            advance(digest, at->second);
            at = placings_.find(digest);
            if (at == placings_.end()) continue;
        }
        const bool late = std::any_of(at->second.waiters.begin(), at->second.waiters.end(),
                                      [&](const auto& waiter) { return waiter.first <= now; });
        if (late) {
            finish(at, true);
        } else if (at->second.again <= now) {
            at->second.again = Instant::never();
            at->second.refused.clear();
            advance(digest, at->second);
        }
    }
    restore_some(now);
    look_over_some(now);
}

Homes::State Homes::state_of(const Digest& digest) const {
    State state;
    state.wanted = wanted();
    state.too_few = short_.contains(digest);
    state.waits_for = waits_for(digest);
    if (const auto at = placings_.find(digest); at != placings_.end()) {
        state.placing = true;
        state.kept = at->second.homes.size() + at->second.named.size() + (at->second.here ? 1 : 0);
    }
    if (const auto at = lost_.find(digest); at != lost_.end()) state.restore_at = at->second.again;
    return state;
}

bool Homes::asked_for(const Digest& digest) const {
    return std::ranges::any_of(keeping_, [&](const auto& entry) { return entry.first.second == digest; });
}

bool Homes::wants(const Digest& digest) const {
    return placings_.contains(digest) || lost_.contains(digest) || asked_for(digest);
}

bool Homes::lost(const Digest& digest) const {
    const auto placing = placings_.find(digest);
    const bool placed = placing != placings_.end() && !placing->second.release;
    return lost_.contains(digest) && !placed && !asked_for(digest) && !parts_.store.find(digest);
}

Instant Homes::next_deadline() const {
    Instant next = Instant::never();
    for (const auto& [digest, placing] : placings_) {
        for (const auto& waiter : placing.waiters) next = std::min(next, waiter.first);
        for (const auto& [id, asked] : placing.asked) next = std::min(next, asked.again);
        next = std::min(next, placing.again);
    }
    return std::min(next, next_look_over());
}

}  // namespace fastreg::node
