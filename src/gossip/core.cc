#include "gossip/core.h"

#include <algorithm>
#include <functional>
#include <variant>

#include "gossip/sync.h"

namespace fastreg::gossip {

namespace {

constexpr std::size_t kWarningsKept = 256;
constexpr std::size_t kExpiriesSpare = 1'024;

/// A label as the wire takes it: no blanks or control characters, at most `max` bytes.
std::string clean(std::string text, std::size_t max) {
    if (text.size() > max) text.resize(max);
    for (char& c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte <= 0x20 || byte == 0x7f) c = '-';
    }
    return text;
}

}  // namespace

std::string zone_as_seen(std::string zone) { return clean(std::move(zone), wire::kMemberZoneMax); }

namespace {

Member member_of(Self self) {
    Member m;
    m.id = self.id;
    m.boot_epoch = std::max<BootEpoch>(1, self.boot_epoch);
    m.name = clean(std::move(self.name), wire::kMemberNameMax);
    m.zone = zone_as_seen(std::move(self.zone));
    m.gossip = std::move(self.gossip);
    m.transfer = std::move(self.transfer);
    m.rdma = std::move(self.rdma);
    m.http = std::move(self.http);
    return m;
}

}  // namespace

bool RateLimit::allow(Instant now) {
    if (now >= window_ + 1s) {
        window_ = now;
        used_ = 0;
    }
    return used_++ < per_second_;
}

Gossip::Core::Core(Self self, Options options, Rng rng, std::shared_ptr<Records> records)
    : options_(options),
      rng_(rng),
      table_(member_of(std::move(self)), std::move(records)),
      suspicions_(options_),
      joiner_(options_),
      health_(options_.local_health_max),
      rings_(options_.rings),
      join_replies_(options_.join_replies_per_second) {}

void Gossip::Core::start(Instant now, const std::vector<Endpoint>& seeds,
                         const std::vector<Member>& last_known, Outbox& out) {
    if (started_) return;
    started_ = true;
    if (auto ok = wire::check_claim(self_claim()); !ok) {
        warn(now, "other members will refuse this node's own record: " + ok.error().what +
                      "; check the node's name, zone and advertised addresses", out);
    }
    joiner_.skip(table_.self().gossip);
    joiner_.set_seeds(seeds);
    std::vector<Endpoint> hints;
    for (const Member& peer : last_known) {
        if (peer.id != table_.self().id && !peer.gossip.empty()) hints.push_back(peer.gossip);
    }
    rng_.shuffle(hints);
    joiner_.set_hints(std::move(hints));
    joiner_.begin(now, rng_);
    const auto within = [&](Duration span) {
        return now + Duration{static_cast<std::int64_t>(rng_.unit() * static_cast<double>(span.count()))};
    };
    probe_at_ = within(options_.probe_interval);
    dead_at_ = within(options_.dead_redial);
    sync_at_ = within(options_.fast_sync_interval);
    fast_sync_until_ = joining_until_ = now + options_.fast_sync_for;
}

void Gossip::Core::add_seed(Instant now, const Endpoint& seed, Outbox& out) {
    if (seed.empty() || departed()) return;
    joiner_.add_seed(seed);
    if (started_ && seed != table_.self().gossip) send_join(NodeId{}, seed, true, out);
    fast_sync_until_ = std::max(fast_sync_until_, now + options_.fast_sync_for);
}

void Gossip::Core::update_self(Instant now, Self self, Outbox& out) {
    Member next = member_of(std::move(self));
    const Member& me = table_.self();
    if (next.id != me.id || next.boot_epoch != me.boot_epoch || departed()) {
        warn(now, "a change of this node's record was not taken: id and epoch must stay", out);
        return;
    }
    next.incarnation = me.incarnation + 1;
    table_.put(std::move(next));
    joiner_.skip(table_.self().gossip);
    rings_.forget();
    links_at_ = std::min(links_at_, now + options_.links_settle);
    spread_self(now);
}

void Gossip::Core::renew(Instant now, BootEpoch epoch, Outbox& out) {
    Member me = table_.self();
    if (epoch <= me.boot_epoch || departed()) {
        warn(now, "a new epoch was not taken: it must be over " + std::to_string(me.boot_epoch), out);
        return;
    }
    me.boot_epoch = epoch;
    me.incarnation = 0;
    table_.put(std::move(me));
    later_ = {};
    spread_self(now);
    tell_neighbours(out);
}

void Gossip::Core::on_link_up(Instant now, NodeId peer, BootEpoch epoch, Outbox& out) {
    if (peer == table_.self().id || !peer.known()) return;
    const auto place = std::lower_bound(warm_.begin(), warm_.end(), peer);
    if (warm_.size() < options_.members_max && (place == warm_.end() || *place != peer)) warm_.insert(place, peer);
    if (!broadcasts_.empty()) gossip_at_ = std::min(gossip_at_, now + options_.gossip_interval);
    // It started anew, and introduces itself within half a second. By then it may have done much, and be gone: nobody
    // would know that this epoch was used, if its directory were set back to an older one.
    const Member* member = table_.find(peer);
    if (member != nullptr && epoch > member->boot_epoch && !departed()) send_join(peer, member->gossip, false, out);
}

void Gossip::Core::cool(const NodeId& id) {
    const auto place = std::lower_bound(warm_.begin(), warm_.end(), id);
    if (place != warm_.end() && *place == id) warm_.erase(place);
}

void Gossip::Core::depart(Instant now, MemberState how, Outbox& out) {
    Member me = table_.self();
    if (me.state == MemberState::left || me.state == how) return;
    me.state = how;
    // Nothing of this epoch may come after a farewell; what stops may still have to refute.
    me.incarnation = how == MemberState::left ? wire::kFinalIncarnation : me.incarnation + 1;
    table_.put(std::move(me));
    probe_at_ = sync_at_ = dead_at_ = links_at_ = Instant::never();
    prober_.probes.clear();
    joiner_.stop();
    spread_self(now);
    tell_neighbours(out);
}

bool Gossip::Core::departed() const {
    const MemberState state = table_.self().state;
    return state == MemberState::left || state == MemberState::stopping;
}

Instant Gossip::Core::next_deadline() const {
    if (!started_) return Instant::never();
    const Instant expiry = expiry_.empty() ? Instant::never() : expiry_.front().first;
    return std::min({probe_at_, gossip_at_, links_at_, sync_at_, dead_at_, expiry, later_.ask_at,
                     prober_.next_deadline(), suspicions_.next_deadline(), suspicions_.next_retelling(),
                     joiner_.next_deadline()});
}

void Gossip::Core::on_deadline(Instant now, Outbox& out) {
    const Instant due = next_deadline();
    if (due > now) return;
    table_.records().sweep();
    if (now - due > options_.slept_after) {
        // Stopped, starved or suspended: the answers may be waiting unread, so nobody is to blame.
        prober_.postpone(now - due);
        suspicions_.postpone(now, now - due);
        health_.add(1);
    }
    probes_overdue(now, out);
    for (const NodeId& id : suspicions_.expired(now)) accuse(now, id, MemberState::dead, out);
    // The first telling may have gone into links that were cut, or the refutation may have passed this node by.
    for (const auto& [id, accuser] : suspicions_.to_retell(now)) spread(short_claim(*table_.find(id), accuser), now);
    if (probe_at_ <= now) probe_turn(now, out);
    if (gossip_at_ <= now) gossip_turn(now, out);
    if (sync_at_ <= now) sync_turn(now, out);
    if (joiner_.next_deadline() <= now) join_turn(now, out);
    if (dead_at_ <= now) dead_turn(now, out);
    if (links_at_ <= now) links_turn(now, out);
    if (later_.ask_at <= now) look_for_later_life(now, out);
    expire(now, out);
}

/// What a kind of message does once its sender's own record and the claims on it were heard.
struct Gossip::Core::Receive {
    Core& core;
    Instant now;
    NodeId from;
    Outbox& out;

    void operator()(const wire::Ping& m) { core.on_ping(from, m, out); }
    void operator()(const wire::Ack& m) { core.on_ack(now, from, m.sequence, out); }
    void operator()(const wire::PingRequest& m) { core.on_ping_request(now, from, m, out); }
    void operator()(const wire::Nack& m) { core.on_nack(from, m.sequence); }
    void operator()(const wire::Updates&) {}
    void operator()(const wire::SyncDigest& m) { core.on_sync_digest(now, from, m, out); }
    void operator()(const wire::SyncBuckets& m) { core.on_sync_buckets(now, from, m, out); }
    void operator()(const wire::Join& m) { core.on_join(now, from, m, out); }
    void operator()(const wire::JoinReply& m) { core.on_join_reply(now, from, m, out); }
};

namespace {

struct SelfOf {
    const wire::Claim* operator()(const wire::Ping& m) { return &m.self; }
    const wire::Claim* operator()(const wire::Join& m) { return &m.self; }
    const wire::Claim* operator()(const wire::JoinReply& m) { return &m.self; }
    template <class Other>
    const wire::Claim* operator()(const Other&) { return nullptr; }
};

}  // namespace

void Gossip::Core::on_message(Instant now, NodeId from, const wire::GossipMessage& message,
                              Outbox& out) {
    if (!started_ || !from.known() || from == table_.self().id) return;
    table_.records().sweep();
    told_sender_ = false;
    if (const wire::Claim* self = std::visit(SelfOf{}, message.body)) {
        if (self->subject.id != from || !self->first_hand() || !self->full()) {
            warn(now, "member " + from.brief() + " sent the record of " + self->subject.id.brief() +
                          " as its own; the message was dropped", out);
            return;
        }
        apply(now, from, *self, Source::first_hand, out);
    }
    apply_all(now, from, message.updates, Source::relayed, out);
    answer_old_accusations(from, message.updates, out);
    std::visit(Receive{*this, now, from, out}, message.body);
}

void Gossip::Core::send_message(NodeId to, const Endpoint& address, wire::GossipMessage message,
                                Outbox& out) {
    if (const Member* member = table_.find(to)) {
        std::size_t used = wire::body_size(message);
        NodeId not_about;
        // Whoever is taken for less than alive hears it first, and can refute at once.
        if (member->state != MemberState::alive && member->state != MemberState::stopping) {
            wire::Claim claim = short_claim(*member, table_.self().id);
            used += wire::claim_size(claim);
            message.updates.push_back(std::move(claim));
            not_about = to;
        }
        if (used < options_.frame_budget) {
            const unsigned limit = transmit_limit(options_.retransmit_mult, table_.live());
            for (wire::Claim& claim :
                 broadcasts_.take(options_.frame_budget - used, limit, not_about)) {
                message.updates.push_back(std::move(claim));
            }
        }
    }
    out.emplace_back(Send{to, address, std::move(message)});
}

void Gossip::Core::warn(Instant now, std::string text, Outbox& out) {
    const auto said = warned_.find(text);
    if (said != warned_.end() && now < said->second + options_.warn_every) return;
    if (warned_.size() >= kWarningsKept) warned_.clear();
    warned_[text] = now;
    out.emplace_back(Warn{std::move(text)});
}

wire::Claim Gossip::Core::self_claim() const { return {table_.self(), table_.self().id}; }

void Gossip::Core::spread(wire::Claim claim, Instant now) {
    broadcasts_.add(std::move(claim));
    if (gossip_at_ == Instant::never()) gossip_at_ = now + options_.gossip_interval;
}

void Gossip::Core::spread_self(Instant now) { spread(self_claim(), now); }

void Gossip::Core::tell_neighbours(Outbox& out) {
    for (const NodeId& id : links_) {
        const Member* member = table_.find(id);
        if (member == nullptr || !member->reachable()) continue;
        send_message(id, member->gossip, {wire::Updates{}, {}}, out);
    }
}

std::vector<NodeId> Gossip::Core::audience() {
    // Open links, then those that are wanted and not open.
    const std::size_t all = warm_.size() + links_.size();
    std::vector<NodeId> chosen;
    std::size_t tries = all == 0 ? 0 : 2 * all + 16;
    for (; tries > 0 && chosen.size() < options_.gossip_fanout; --tries) {
        const auto at = static_cast<std::size_t>(rng_.below(all));
        const NodeId& id = at < warm_.size() ? warm_[at] : links_[at - warm_.size()];
        if (at >= warm_.size() && warm(id)) continue;  // it is among the open ones
        const Member* member = table_.find(id);
        if (member == nullptr || !member->reachable()) continue;
        if (!std::ranges::contains(chosen, id)) chosen.push_back(id);
    }
    if (!chosen.empty()) return chosen;
    return table_.reachable().pick(rng_, options_.gossip_fanout, [](const NodeId&) { return true; });
}

void Gossip::Core::gossip_turn(Instant now, Outbox& out) {
    gossip_at_ = Instant::never();
    if (table_.reachable().size() == 0) {
        broadcasts_.clear();  // nobody to tell; whoever comes asks
        return;
    }
    for (const NodeId& id : audience()) {
        if (broadcasts_.empty()) break;
        send_message(id, table_.find(id)->gossip, {wire::Updates{}, {}}, out);
    }
    if (!broadcasts_.empty()) gossip_at_ = now + options_.gossip_interval;
}

void Gossip::Core::links_turn(Instant, Outbox& out) {
    links_at_ = Instant::never();
    std::vector<NodeId> wanted = rings_.wanted(table_);
    if (wanted == links_) return;
    links_ = std::move(wanted);
    out.emplace_back(KeepLinks{links_});
}

Instant Gossip::Core::expiry_of(const Member& member, Instant since) const {
    switch (member.state) {
        case MemberState::stopping: return since + options_.stopping_for;
        case MemberState::dead:
        case MemberState::left: return since + options_.dead_for;
        default: return Instant::never();
    }
}

void Gossip::Core::store(Instant now, Member member) {
    const NodeId id = member.id;
    const Member* old = table_.find(id);
    const bool was = old != nullptr && old->reachable();
    const bool zone_changed = old != nullptr && old->zone != member.zone;
    const Instant end = expiry_of(member, member.state_since);
    if (end != Instant::never() && (old == nullptr || expiry_of(*old, table_.since(id)) != end)) {
        expiry_.emplace_back(end, id);
        std::push_heap(expiry_.begin(), expiry_.end(), std::greater<>());
    }
    const bool is = member.reachable();
    table_.put(std::move(member));
    if (expiry_.size() > 2 * table_.size() + kExpiriesSpare) tidy_expiries();
    if (is) {
        prober_.ring.add(table_.number_of(id), rng_);
    } else {
        prober_.ring.remove(table_.number_of(id));
    }
    if (was == is && !zone_changed) return;
    if (was) rings_.remove(id);
    if (is) rings_.add(table_, id);
    if (!departed()) links_at_ = std::min(links_at_, now + options_.links_settle);
    if (was && table_.reachable().size() == 0 && !departed()) joiner_.begin(now, rng_);
}

void Gossip::Core::tidy_expiries() {
    std::erase_if(expiry_, [&](const auto& item) {
        const Member* member = table_.find(item.second);
        return member == nullptr || expiry_of(*member, table_.since(item.second)) != item.first;
    });
    std::sort(expiry_.begin(), expiry_.end());  // a heap as well, the earliest in front
    expiry_.erase(std::unique(expiry_.begin(), expiry_.end()), expiry_.end());
}

void Gossip::Core::expire(Instant now, Outbox& out) {
    while (!expiry_.empty() && expiry_.front().first <= now) {
        const auto [end, id] = expiry_.front();
        std::pop_heap(expiry_.begin(), expiry_.end(), std::greater<>());
        expiry_.pop_back();
        const Member* member = table_.find(id);
        if (member == nullptr || expiry_of(*member, table_.since(id)) != end) continue;  // changed meanwhile
        if (member->state == MemberState::stopping) {
            accuse(now, id, MemberState::dead, out);
        } else {
            forget(id, out);
        }
    }
}

std::optional<std::string> Gossip::Core::broken_invariant() const {
    if (!table_.consistent()) return "the table's sums differ from a recount";
    if (table_.size() > options_.members_max) return "more members than the limit";
    if (table_.self().state == MemberState::suspect || table_.self().state == MemberState::dead) {
        return "this node takes itself for dead";
    }
    if (prober_.ring.size() != table_.reachable().size()) return "the probe ring misses somebody";
    if (prober_.forwards.size() > options_.forwards_max) return "too many probes for others";
    if (expiry_.size() > 2 * options_.members_max + kExpiriesSpare) return "more expiries than members can have";
    if (table_.any([this](const Member& m) { return suspicions_.has(m.id) != (m.state == MemberState::suspect); })) {
        return "a suspect without a clock, or a clock without a suspect";
    }
    const auto never_expires = [this](const Member& m) {
        if (m.reachable() || m.id == table_.self().id) return false;
        const std::pair item(expiry_of(m, table_.since(m.id)), m.id);
        return item.first != Instant::never() && !std::ranges::contains(expiry_, item);
    };
    if (table_.any(never_expires)) return "a member that never expires";
    if (!broadcasts_.empty() && started_ && gossip_at_ == Instant::never()) {
        return "news that nobody will tell";
    }
    return std::nullopt;
}

}  // namespace fastreg::gossip
