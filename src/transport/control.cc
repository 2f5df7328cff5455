#include "transport/control.h"

#include <malloc.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/rare_line.h"
#include "transport/control_link.h"
#include "transport/dial.h"
#include "transport/reception.h"
#include "uv/loop.h"
#include "uv/timer.h"

namespace fastreg::transport {

namespace {

constexpr Duration kTick = 1s;
constexpr std::size_t kDialsMax = 512;
/// Of those: a holder of many blobs dials thousands of owners at once, and no probe may fail for that.
constexpr std::size_t kDialsOfGossip = 64;
/// Only so many get the time in line, for all of which a host that has vanished keeps a dial open.
constexpr std::size_t kDialsInLine = 128;
/// Of the links that a new key makes old, closed in one tick: a mesh shall not dial all its links anew at once.
constexpr std::size_t kRemadeAtOnce = 4;
/// A retired link whose peer does not hang up.
constexpr Duration kRetiredMax = 5s;
/// One of a key that was given up, whatever is under way on it.
constexpr Duration kOldKeyMax = 30s;
/// Inbound, of one peer and purpose. One is in use; others are what a peer left without hanging up.
constexpr std::size_t kInboundOfPeerMax = 4;
constexpr std::size_t kCrowd = 256;  // inbound links

bool is_retired(const ControlLink* link) { return link->retired().has_value(); }

SendFailure failure_of(const GreetError& error) {
    if (!error.refused) return SendFailure::unreachable;
    if (error.foreign()) return SendFailure::foreign;
    if (error.code == wire::CloseCode::copy) return SendFailure::copy;
    return error.code == wire::CloseCode::itself ? SendFailure::itself : SendFailure::refused;
}

}  // namespace

std::string_view name_of(SendFailure failure) {
    switch (failure) {
        case SendFailure::unreachable: return "unreachable";
        case SendFailure::refused: return "refused";
        case SendFailure::foreign: return "foreign";
        case SendFailure::itself: return "itself";
        case SendFailure::copy: return "copy";
        case SendFailure::overflow: return "overflow";
        case SendFailure::link_lost: return "link_lost";
    }
    return "link_lost";
}

struct ControlMesh::Impl final : ControlLinkOwner {
    using Side = std::pair<NodeId, wire::Purpose>;
    using Links = std::vector<std::unique_ptr<ControlLink>>;

    /// Frames that wait for a link to come up.
    struct Dialling {
        std::deque<wire::Frame> frames;
        std::size_t bytes = 0;
        std::unique_ptr<Dial> dial;
    };
    using DialKey = std::tuple<NodeId, Endpoint, wire::Purpose>;

    Impl(uv::Loop& l, Options o, ControlHandler& h)
        : loop(l),
          options(std::move(o)),
          handler(&h),
          reception(
              loop,
              {.identity = options.identity,
               .listen = options.listen,
               .flag = options.listen_flag,
               .purposes = {wire::Purpose::gossip, wire::Purpose::directory},
               .handshakes_max = options.handshakes_max,
               .handshake_timeout = options.handshake_timeout},
              [this] { return finds_room_inbound(); },
              [this](Greeted greeted) { add_link(std::move(greeted), {}); }),
          tick(loop, [this] { on_tick(); }),
          alive(std::make_shared<bool>(true)) {
        tick.set(kTick);
    }

    ~Impl() override {
        *alive = false;
        for (auto& [side, list] : links) {
            for (auto& link : list) link->close(wire::CloseCode::going_away, "this node stops");
        }
    }

    /// Later, and only while the mesh lives: nothing is told from inside a call of the caller.
    void later(uv::Job job) {
        loop.post([still = alive, job = std::move(job)] {
            if (*still) job();
        });
    }

    ControlLink* find(NodeId peer, wire::Purpose purpose) {
        const auto found = links.find({peer, purpose});
        if (found == links.end()) return nullptr;
        // The newest first: of a peer that came back, the older link may be dead without a sign.
        for (auto at = found->second.rbegin(); at != found->second.rend(); ++at) {
            if (!(*at)->closed() && !(*at)->retired()) return at->get();
        }
        return nullptr;
    }

    /// What an earlier boot of the same node left behind.
    void close_older_boots(const Side& side, BootEpoch epoch) {
        const auto found = links.find(side);
        if (found == links.end()) return;
        for (const auto& link : found->second) {
            if (link->theirs().boot_epoch < epoch) {
                link->close(wire::CloseCode::going_away, "the peer has started anew");
            }
        }
    }

    /// A name is asked anew after a while: it may lead to other members, and to the other half of a split mesh.
    ControlLink* find_dialled(const Endpoint& address, wire::Purpose purpose) {
        const auto found = seeds.find({address, purpose});
        if (found == seeds.end()) return nullptr;
        ControlLink* link = find(found->second, purpose);
        if (link == nullptr || link->dialled() != address) return nullptr;
        return uv::is_numeric(address) || loop.now() < link->since() + options.name_holds ? link : nullptr;
    }

    [[nodiscard]] Dial::Setup dial_for(const wire::Frame& frame, const Endpoint& address, wire::Purpose purpose) const {
        const auto type = static_cast<wire::FrameType>(frame.type);
        const bool to_owner = type >= wire::FrameType::directory_first && type <= wire::FrameType::repo_last;
        const Duration more = to_owner && dials.size() <= kDialsInLine ? time_in_line : Duration{};
        return {address, purpose, options.connect_timeout, options.handshake_timeout, more};
    }

    void send(NodeId to, const Endpoint& address, wire::Purpose purpose, wire::Frame frame) {
        ControlLink* link = to.known() ? find(to, purpose) : find_dialled(address, purpose);
        if (link != nullptr) return link->push(std::move(frame));
        const DialKey key{to, address, purpose};
        auto found = dials.find(key);
        if (found == dials.end()) {
            const std::size_t most = kDialsMax - (purpose == wire::Purpose::gossip ? 0 : kDialsOfGossip);
            if (address.empty() || dials.size() >= most) {
                return send_failed(key, SendFailure::unreachable,
                                   address.empty() ? "no address is known for " + to.brief()
                                                   : "too many nodes are being dialled at once",
                                   std::move(frame));
            }
            found = dials.try_emplace(key).first;
            found->second.dial = std::make_unique<Dial>(
                loop, options.identity, dial_for(frame, address, purpose),
                [this, key](auto outcome) { on_dialled(key, std::move(outcome)); });
        }
        Dialling& dialling = found->second;
        if (dialling.frames.size() >= options.queue_frames_max ||
            dialling.bytes + frame.body.size() > options.queue_bytes_max) {
            return send_failed(key, SendFailure::overflow,
                               "too many frames wait for the link to " + address.str(),
                               std::move(frame));
        }
        dialling.bytes += frame.body.size();
        dialling.frames.push_back(std::move(frame));
    }

    void send_failed(const DialKey& key, SendFailure failure, std::string why, wire::Frame frame) {
        later([this, key, failure, why = std::move(why), frame = std::move(frame)]() mutable {
            handler->on_send_failed(std::get<0>(key), std::get<1>(key), std::get<2>(key), failure, why,
                                    std::move(frame));
        });
    }

    void on_dialled(const DialKey& key, std::expected<Greeted, GreetError> outcome) {
        const auto found = dials.find(key);
        Dialling done = std::move(found->second);  // ends with this call
        dials.erase(found);
        const auto& [to, address, purpose] = key;
        SendFailure failure = SendFailure::unreachable;
        std::string why;
        if (outcome) {
            const NodeId who = outcome->theirs.node_id;
            ControlLink* link = add_link(std::move(*outcome), address);
            if (!to.known() || to == who) return hand_over(key, done, *link);
            failure = SendFailure::refused;
            why = address.str() + " is now node " + who.brief() + ", not " + to.brief();
            later([this, expected = to, at = address, who] { handler->on_wrong_peer(expected, at, who); });
        } else {
            failure = failure_of(outcome.error());
            why = outcome.error().why;
            if (outcome.error().refused) {
                refusals.say(loop.now(), address.str(), outcome.error());
            } else {
                log::debug("link.not_made", {{"remote", address.str()}, {"why", why}});
            }
        }
        for (wire::Frame& frame : done.frames) send_failed(key, failure, why, std::move(frame));
    }

    void hand_over(const DialKey& key, Dialling& dialling, ControlLink& link) {
        dialling.bytes = 0;
        for (wire::Frame& frame : std::exchange(dialling.frames, {})) {
            if (!link.closed()) {
                link.push(std::move(frame));
            } else {
                send_failed(key, SendFailure::link_lost, "the link broke", std::move(frame));
            }
        }
    }

    static Side side_of(const DialKey& key) { return {std::get<NodeId>(key), std::get<wire::Purpose>(key)}; }

    ControlLink* add_link(Greeted greeted, const Endpoint& dialled) {
        auto made = std::make_unique<ControlLink>(
            loop, std::move(greeted), dialled,
            ControlLink::Limits{options.queue_frames_max, options.queue_bytes_max}, *this);
        ControlLink* link = made.get();
        const Side side{link->peer(), link->purpose()};
        close_older_boots(side, link->theirs().boot_epoch);
        links[side].push_back(std::move(made));
        if (dialled.empty()) {
            make_room_inbound();
            inbound.insert(link);
            inbound_most = std::max(inbound_most, inbound.size());
            limit_inbound(links[side]);
        } else {
            // By a name that was resolved anew, and led to the same member.
            for (const auto& older : links[side]) {
                if (older.get() != link && older->dialled() == dialled) older->retire("dialled anew");
            }
            seeds[{dialled, side.second}] = side.first;
            retire_oldest(outbound, options.outbound_idle_max - (kept.contains(side.first) ? 0 : 1));
            outbound.insert(link);
        }
        // Later frames take this link. The dials go on: two that dial each other would else both hang up.
        for (auto& [key, dialling] : dials) {
            if (side_of(key) == side) hand_over(key, dialling, *link);
        }
        if (!dialled.empty()) handler->on_dialled(dialled);
        up.insert(side);
        log::debug("link.up", {{"node", side.first.brief()},
                               {"purpose", wire::name_of(side.second)},
                               {"remote", link->remote().str()},
                               {"inbound", dialled.empty()}});
        handler->on_link_up(side.first, side.second, link->theirs(), link->remote());
        link->start();
        return link;
    }

    void on_link_frame(ControlLink& link, wire::Frame frame) override {
        handler->on_frame(link.peer(), link.purpose(), std::move(frame));
    }

    void on_link_closed(ControlLink& link, bool overflow, const std::string& why,
                        std::deque<wire::Frame> unsent) override {
        const Side side{link.peer(), link.purpose()};
        if (!*alive) return;
        log::debug("link.down", {{"node", side.first.brief()},
                                 {"purpose", wire::name_of(side.second)},
                                 {"why", why}});
        (link.dialled().empty() ? inbound : outbound).erase(&link);
        if (link.tampered()) {
            ++tampered;
            if (const auto quiet = tampered_line.pass(loop.now())) {
                log::warn("link.tampered", {{"remote", link.remote().str()},
                                            {"node", side.first.brief()},
                                            {"why", why},
                                            {"repeats", *quiet}});
            }
        }
        const auto seed = seeds.find({link.dialled(), side.second});
        const bool another = std::ranges::any_of(links[side], [&](const auto& other) {
            return !other->closed() && !other->retired() && other->dialled() == link.dialled();
        });
        if (seed != seeds.end() && seed->second == side.first && !another) seeds.erase(seed);
        const auto failure = overflow ? SendFailure::overflow : SendFailure::link_lost;
        const DialKey key{side.first, link.dialled(), side.second};
        for (wire::Frame& frame : unsent) send_failed(key, failure, why, std::move(frame));
        later([this, side] { bury(side); });
    }

    [[nodiscard]] bool waits_for_dial(const Side& side) const {
        return std::ranges::any_of(dials, [&](const auto& entry) {
            return side_of(entry.first) == side && !entry.second.frames.empty();
        });
    }

    /// Forgets closed links and tells of the last one.
    void bury(const Side& side) {
        const auto found = links.find(side);
        if (found == links.end()) return;
        std::erase_if(found->second, [](const auto& link) { return link->closed(); });
        if (!found->second.empty()) return;
        links.erase(found);
        // Questions wait for the next link already; if that cannot be made, they are told so.
        const bool redialled = side.second == wire::Purpose::directory && waits_for_dial(side);
        if (up.erase(side) != 0 && !redialled) handler->on_link_down(side.first, side.second);
    }

    void on_tick() {
        tick.set(kTick);
        const Instant now = loop.now();
        std::vector<ControlLink*> stale;
        for (const auto& [side, list] : links) {
            for (const auto& link : list) {
                const Duration limit =
                    link->dialled().empty() ? options.inbound_idle : options.outbound_idle;
                if (link->closed() || !link->idle() || kept.contains(side.first)) continue;
                if (now - link->last_used() > limit) stale.push_back(link.get());
            }
        }
        for (ControlLink* link : stale) link->close(wire::CloseCode::going_away, "idle");
        remake_outdated();
        give_back_memory_of_a_crowd();
    }

    /// What set_keys() promises.
    void remake_outdated() {
        std::vector<ControlLink*> old;
        std::vector<ControlLink*> lingering;
        std::vector<ControlLink*> spent;
        for (const auto& [side, list] : links) {
            for (const auto& link : list) {
                if (link->closed()) continue;
                if (link->retired()) {
                    if (loop.now() - *link->retired() > kRetiredMax) lingering.push_back(link.get());
                } else if (loop.now() - keys_since > kOldKeyMax && is_spent(*link)) {
                    spent.push_back(link.get());
                } else if (link->idle() && outdated(*link)) {
                    old.push_back(link.get());
                }
            }
        }
        for (ControlLink* link : lingering) link->close(wire::CloseCode::going_away, "retired");
        for (ControlLink* link : spent) link->close(wire::CloseCode::wrong_key, "its cluster key was replaced");
        if (old.size() > kRemadeAtOnce) old.resize(kRemadeAtOnce);
        for (ControlLink* link : old) link->retire("the cluster key or gossip.tls changed: dial again");
    }

    /// Its key opens nothing any more. Who has it may keep something waiting on the link, and would stay for ever.
    [[nodiscard]] bool is_spent(const ControlLink& link) const {
        return link.key() != options.identity.key && link.key() != options.identity.terms.second_key;
    }

    [[nodiscard]] bool outdated(const ControlLink& link) const {
        const Identity& now = options.identity;
        if (now.terms.seal == wire::Seal::require && !link.sealed()) return true;
        if (link.key() == now.key) return false;
        return !link.dialled().empty() || !now.terms.second_key || link.key() != now.terms.second_key;
    }

    /// Closes the oldest inbound link when one peer has too many for one purpose.
    static void limit_inbound(const Links& list) {
        std::size_t count = 0;
        ControlLink* oldest = nullptr;
        for (const auto& link : list) {
            if (link->closed() || !link->dialled().empty()) continue;
            ++count;
            if (oldest == nullptr) oldest = link.get();
        }
        if (count > kInboundOfPeerMax) {
            oldest->close(wire::CloseCode::going_away, "a newer link of this peer took its place");
        }
    }

    /// The least recently used of them make room, down to `stay` beside the kept ones. Retired, not closed: the answer
    /// to their last frame may be on its way.
    void retire_oldest(const std::set<ControlLink*>& among, std::size_t stay) {
        std::vector<ControlLink*> open;
        std::ranges::copy_if(among, std::back_inserter(open),
                             [&](const ControlLink* link) { return !link->retired() && !kept.contains(link->peer()); });
        if (open.size() <= stay) return;
        std::ranges::sort(open, {}, [](const ControlLink* one) { return std::pair(!one->idle(), one->last_used()); });
        open.resize(open.size() - stay);
        for (ControlLink* link : open) link->retire("not among the most recently used links");
    }

    /// Before they are all taken: a link is gone only when its peer has hung up. Many at a time, for that sorts them.
    void make_room_inbound() {
        const std::size_t eighth = options.links_max / 8;
        if (eighth == 0 || inbound.size() < options.links_max - eighth || --until_next_retiring > 0) return;
        until_next_retiring = static_cast<std::ptrdiff_t>(eighth / 4);
        retire_oldest(inbound, options.links_max - 2 * eighth);
    }

    /// A crowd comes faster than the peers of retired links hang up.
    bool finds_room_inbound() {
        if (inbound.size() < options.links_max) return true;
        std::vector<ControlLink*> retired;
        std::ranges::copy_if(inbound, std::back_inserter(retired), is_retired);
        for (ControlLink* link : retired) link->close(wire::CloseCode::going_away, "retired");
        return inbound.size() < options.links_max;
    }

    /// A sealed link takes 20 KiB, in pieces that the allocator would keep for ever.
    void give_back_memory_of_a_crowd() {
        if (inbound_most < kCrowd || inbound.size() > inbound_most / 2) return;
        inbound_most = inbound.size();
        later([] { ::malloc_trim(0); });  // behind the burial of those that were closed just now
    }

    uv::Loop& loop;
    Options options;
    ControlHandler* handler;
    std::map<Side, Links> links;
    std::map<std::pair<Endpoint, wire::Purpose>, NodeId> seeds;  // who answered at a dialled address
    std::map<DialKey, Dialling> dials;
    std::set<Side> up;
    std::set<NodeId> kept;
    std::set<ControlLink*> inbound;  // of `links`, until they are closed
    std::set<ControlLink*> outbound;
    std::ptrdiff_t until_next_retiring = 0;  // inbound links
    std::size_t inbound_most = 0;            // since memory was last given back
    Duration time_in_line{};
    std::uint64_t tampered = 0;
    RareLine tampered_line;
    RefusalLog refusals;
    Reception reception;
    uv::Timer tick;
    std::shared_ptr<bool> alive;
    Instant keys_since;  // of options.identity
};

ControlMesh::ControlMesh(uv::Loop& loop, Options options, ControlHandler& handler)
    : impl_(std::make_unique<Impl>(loop, std::move(options), handler)) {}

ControlMesh::~ControlMesh() = default;

Result<std::uint16_t> ControlMesh::listen() {
    FR_TRY_ASSIGN(const Endpoint address, impl_->reception.listen());
    return address.port;
}

void ControlMesh::set_advertised(Endpoint gossip) {
    impl_->reception.set_advertised(gossip);
    impl_->options.identity.gossip = std::move(gossip);
}

void ControlMesh::send(NodeId to, const Endpoint& address, wire::Purpose purpose, wire::Frame frame) {
    impl_->send(to, address, purpose, std::move(frame));
}

void ControlMesh::keep(std::vector<NodeId> nodes) {
    impl_->kept = std::set<NodeId>(nodes.begin(), nodes.end());
}

void ControlMesh::set_time_in_line(Duration span) { impl_->time_in_line = span; }

void ControlMesh::close_older_boots(NodeId peer, BootEpoch epoch) {
    for (const auto purpose : {wire::Purpose::gossip, wire::Purpose::directory}) {
        impl_->close_older_boots({peer, purpose}, epoch);
    }
}

void ControlMesh::drop(NodeId peer, const std::string& why) {
    std::vector<ControlLink*> doomed;
    for (const auto& [side, list] : impl_->links) {
        if (side.first != peer) continue;
        for (const auto& link : list) doomed.push_back(link.get());
    }
    for (ControlLink* link : doomed) link->close(wire::CloseCode::going_away, why);
}

bool ControlMesh::connected(NodeId peer, wire::Purpose purpose) const {
    return impl_->find(peer, purpose) != nullptr;
}

std::optional<NodeId> ControlMesh::answered_at(const Endpoint& address, wire::Purpose purpose) const {
    const auto found = impl_->seeds.find({address, purpose});
    if (found == impl_->seeds.end() || !connected(found->second, purpose)) return std::nullopt;
    return found->second;
}

void ControlMesh::set_keys(const std::optional<Mac>& key, const wire::Terms& terms) {
    impl_->options.identity.key = key;
    impl_->options.identity.terms = terms;
    impl_->keys_since = impl_->loop.now();
    impl_->reception.set_keys(key, terms);
}

ControlMesh::Counts ControlMesh::counts() const {
    Counts counts;
    counts.tampered = impl_->tampered;
    counts.not_greeted = impl_->reception.failed();
    for (const auto& [side, list] : impl_->links) {
        for (const auto& link : list) {
            if (link->closed() || link->retired()) continue;
            ++(link->sealed() ? counts.sealed : counts.clear);
            if (link->key()) ++counts.by_key[wire::fingerprint_of(*link->key())];
        }
    }
    return counts;
}

bool ControlMesh::has_dials_to_spare() const {
    const auto retired = std::ranges::count_if(impl_->outbound, is_retired);
    return impl_->dials.size() + static_cast<std::size_t>(retired) < std::min(kDialsMax, impl_->options.links_max) / 2;
}

std::size_t ControlMesh::link_count() const {
    std::size_t count = 0;
    for (const auto& [side, list] : impl_->links) {
        count += static_cast<std::size_t>(
            std::count_if(list.begin(), list.end(), [](const auto& link) { return !link->closed(); }));
    }
    return count;
}

}  // namespace fastreg::transport
