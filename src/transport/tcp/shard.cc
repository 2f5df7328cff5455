#include "transport/tcp/shard.h"

#include <algorithm>

#include "base/log.h"
#include "uv/loop.h"
#include "uv/loop_thread.h"

namespace fastreg::transport::tcp {

namespace {

constexpr std::uint64_t kConnsOfShard = 1ULL << 48U;  // ids
constexpr Duration kTick = 100ms;
constexpr Duration kSweepEvery = 5s;
/// After a failed dial: what asks for the same peer meanwhile waits, so that nobody spins.
constexpr Duration kRetryAfter = 250ms;
constexpr Duration kOldKeyMax = 30s;  // of one that was given up, whatever is under way on its connection
constexpr std::size_t kWaitingMessagesMax = 4096;
/// A peer that dials again before its old connection is seen to be dead gets its place.
constexpr std::ptrdiff_t kInboundOfPeerMax = 2;
constexpr std::size_t kScratch = 64U << 10U;

/// The request of ours or theirs that a message ends, 0 for all others.
RequestId answered_by(const wire::TransferMessage& message) {
    if (const auto* busy = std::get_if<wire::Busy>(&message)) return busy->request;
    if (const auto* absent = std::get_if<wire::NotHere>(&message)) return absent->request;
    return 0;
}

/// The sender downloads a blob, and the receiver is to be its neighbour.
bool announces_requests(const wire::TransferMessage& message) {
    const auto* map = std::get_if<wire::Map>(&message);
    return map != nullptr ? !map->complete : std::holds_alternative<wire::Interest>(message);
}

}  // namespace

LoopSide::LoopSide(uv::Loop& loop, DataHandler& handler)
    : loop_(loop), gate_(std::make_shared<DataHandler*>(&handler)) {}

void LoopSide::shut() { *gate_ = nullptr; }

void LoopSide::post_job(uv::Job job) { loop_.post(std::move(job)); }

Shard::Shard(std::size_t index, ShardContext& context)
    : gate_(context.gates[index]),
      context_(context),
      identity_(context.options.identity),
      loop_(gate_->thread->loop()),
      conn_ids_(index * kConnsOfShard),
      scratch_(kScratch),
      tick_(loop_, [this] { on_tick(); }),
      limit_timer_(loop_, [this] { on_limit_due(); }),
      window_timer_(loop_, [this] { on_window_due(); }) {
    gate_->shard = this;
    tick_.set(kTick);
}

Shard::~Shard() {
    gate_->shard = nullptr;
    while (!conns_.empty()) conns_.begin()->second->close("this node stops");
    for (const auto& [id, peer] : peers_) {
        peer->dial.reset();
        fail_waiting(*peer, "this node stops");
    }
}

void Shard::later(uv::Job job) {
    loop_.post([gate = gate_, job = std::move(job)] {
        if (gate->shard != nullptr) job();
    });
}

Shard::Peer& Shard::peer_of(NodeId id) {
    auto& peer = peers_[id];
    if (!peer) peer = std::make_unique<Peer>(id);
    return *peer;
}

Conn* Shard::dialled_conn(const Peer& peer) {
    for (const auto& conn : peer.conns) {
        if (conn->dialled() && !conn->closed()) return conn.get();
    }
    return nullptr;
}

Conn* Shard::asked_conn(const Peer& peer, RequestId request) {
    for (const auto& conn : peer.conns) {
        if (!conn->closed() && conn->was_asked(request)) return conn.get();
    }
    return nullptr;
}

void Shard::send(NodeId to, const Endpoint& address, wire::TransferMessage message) {
    Peer& peer = peer_of(to);
    if (!address.empty()) peer.address = address;
    if (const RequestId request = answered_by(message); request != 0) {
        // Nobody waits for it any more when the connection is gone or the asker cancelled.
        if (Conn* conn = asked_conn(peer, request)) conn->send(message);
        return;
    }
    // Not only for the first request: by then queues are full, and a handshake takes 300 ms (docs/decisions/0049).
    if (announces_requests(message) && !peer.address.empty() && dialled_conn(peer) == nullptr) ensure_dial(peer);
    if (peer.talk == nullptr) {
        peer.talk = dialled_conn(peer);
        if (peer.talk == nullptr && !peer.conns.empty()) peer.talk = peer.conns.front().get();
    }
    if (peer.talk != nullptr) return peer.talk->send(message);
    peer.messages.push_back(std::move(message));
    if (peer.messages.size() > kWaitingMessagesMax) {
        return fail_waiting(peer, "too many messages wait for a connection");
    }
    ensure_dial(peer);
}

void Shard::fetch(FetchOrder order) {
    Peer& peer = peer_of(order.from);
    if (!order.address.empty()) peer.address = order.address;
    if (Conn* conn = dialled_conn(peer)) return conn->fetch(std::move(order));
    peer.fetches.push_back(std::move(order));
    ensure_dial(peer);
}

void Shard::cancel_fetch(NodeId from, RequestId request) {
    const auto found = peers_.find(from);
    if (found == peers_.end()) return;
    Peer& peer = *found->second;
    const auto waiting = std::find_if(peer.fetches.begin(), peer.fetches.end(),
                                      [&](const auto& order) { return order.request == request; });
    if (waiting != peer.fetches.end()) {
        peer.fetches.erase(waiting);
        return context_.loop_side->tell([from, request](DataHandler& handler) {
            handler.on_fetch_done(from, request, FetchEnd::cancelled);
        });
    }
    if (Conn* conn = dialled_conn(peer)) conn->cancel_fetch(request);
}

void Shard::serve(ServeOrder order) {
    const auto found = peers_.find(order.to);
    Conn* conn = found != peers_.end() ? asked_conn(*found->second, order.request) : nullptr;
    if (conn != nullptr) return conn->serve(std::move(order));
    context_.loop_side->tell([to = order.to, request = order.request](DataHandler& handler) {
        handler.on_served(to, request, false, 0);
    });
}

void Shard::cancel_serve(NodeId to, RequestId request) {
    const auto found = peers_.find(to);
    if (found == peers_.end()) return;
    if (Conn* conn = asked_conn(*found->second, request)) conn->cancel_serve(request);
}

void Shard::drop(NodeId id, const std::string& why) {
    const auto found = peers_.find(id);
    if (found == peers_.end()) return;
    Peer& peer = *found->second;
    peer.dial.reset();
    fail_waiting(peer, why);
    while (!peer.conns.empty()) peer.conns.front()->close(why);
}

void Shard::drop_if_up(NodeId id, const std::string& why) {
    if (const auto found = peers_.find(id); found != peers_.end() && found->second->up) drop(id, why);
}

void Shard::ensure_dial(Peer& peer) {
    if (peer.dial || peer.retry) return;
    if (!peer.address.empty()) return dial(peer);
    later([this, id = peer.id] {
        const auto found = peers_.find(id);
        if (found != peers_.end()) fail_waiting(*found->second, "no address is known for this node");
    });
}

void Shard::dial(Peer& peer) {
    peer.dial = std::make_unique<Dial>(
        loop_, identity_,
        Dial::Setup{.address = peer.address,
                    .purpose = wire::Purpose::data,
                    .connect_timeout = context_.options.connect_timeout,
                    .handshake_timeout = context_.options.handshake_timeout,
                    .expected = peer.id},
        [this, id = peer.id](auto outcome) { on_dialled(id, std::move(outcome)); });
}

void Shard::on_dialled(NodeId id, std::expected<Greeted, GreetError> outcome) {
    Peer& peer = peer_of(id);
    const auto done = std::move(peer.dial);  // ends with this call
    if (outcome || outcome.error().mute) {
        context_.loop_side->tell([id, did = outcome.has_value()](DataHandler& to) { to.on_greeted(id, did); });
    }
    if (outcome) return adopt(std::move(*outcome), true);
    if (outcome.error().refused) refusals_.say(loop_.now(), peer.address.str(), outcome.error());
    peer.retry = std::make_unique<uv::Timer>(loop_, [this, id] {
        Peer& again = peer_of(id);
        again.retry.reset();
        if (!again.fetches.empty() || !again.messages.empty()) ensure_dial(again);
    });
    peer.retry->set(kRetryAfter);
    fail_waiting(peer, outcome.error().why);
}

void Shard::fail_waiting(Peer& peer, const std::string& why) {
    const auto fetches = std::exchange(peer.fetches, {});
    const bool lost = !peer.messages.empty() || !fetches.empty();
    peer.messages.clear();
    for (const FetchOrder& order : fetches) {
        context_.loop_side->tell([id = peer.id, request = order.request](DataHandler& handler) {
            handler.on_fetch_done(id, request, FetchEnd::link_lost);
        });
    }
    if (!peer.conns.empty() || (!lost && !peer.up)) return;
    peer.up = false;
    context_.loop_side->tell(
        [id = peer.id, why](DataHandler& handler) { handler.on_link_down(id, why); });
}

void Shard::adopt(Greeted greeted, bool dialled) {
    Peer& peer = peer_of(greeted.theirs.node_id);
    close_older_boots(peer.id, greeted.theirs.boot_epoch);
    const auto is_inbound = [](const auto& conn) { return !conn->dialled(); };
    // Who dials again has given up its links before, though no word of that may have come: answers would be lost there.
    const bool replaces = !dialled && std::ranges::any_of(peer.conns, is_inbound);
    if (!dialled) {
        ++context_.inbound;
        if (std::count_if(peer.conns.begin(), peer.conns.end(), is_inbound) >= kInboundOfPeerMax) {
            (*std::find_if(peer.conns.begin(), peer.conns.end(), is_inbound))
                ->close("the peer made a newer connection");
        }
    }
    auto made = std::make_unique<Conn>(loop_,
                                       Conn::Setup{.id = ++conn_ids_,
                                                   .peer = peer.id,
                                                   .epoch = greeted.theirs.boot_epoch,
                                                   .fd = std::move(greeted.fd),
                                                   .rest = std::move(greeted.rest),
                                                   .dialled = dialled,
                                                   .key = greeted.key,
                                                   .requests_in_max = context_.options.requests_in_max},
                                       *this);
    Conn& conn = *made;
    peer.conns.push_back(std::move(made));
    conns_.emplace(conn.id(), &conn);
    log::debug("data.link_up", {{"node", peer.id.brief()},
                                {"remote", greeted.remote.str()},
                                {"inbound", !dialled}});
    if (!std::exchange(peer.up, true)) {
        context_.loop_side->tell([id = peer.id](DataHandler& handler) { handler.on_link_up(id); });
    }
    conn.start();
    if ((peer.talk == nullptr || replaces) && !conn.closed()) peer.talk = &conn;
    while (!conn.closed() && !peer.messages.empty()) {
        // Taken out first: a link that breaks while it sends empties the queue.
        const wire::TransferMessage message = std::move(peer.messages.front());
        peer.messages.pop_front();
        conn.send(message);
    }
    while (dialled && !conn.closed() && !peer.fetches.empty()) {
        FetchOrder order = std::move(peer.fetches.front());
        peer.fetches.pop_front();
        conn.fetch(std::move(order));
    }
    if (dialled && conn.closed()) fail_waiting(peer, "the new connection broke at once");
}

void Shard::close_older_boots(NodeId id, BootEpoch epoch) {
    const auto found = peers_.find(id);
    if (found == peers_.end()) return;
    std::vector<Conn*> old;
    for (const auto& conn : found->second->conns) {
        if (conn->epoch() < epoch) old.push_back(conn.get());
    }
    for (Conn* conn : old) conn->close("the peer has started anew");
}

void Shard::set_advertised(Endpoint gossip) { identity_.gossip = std::move(gossip); }

void Shard::set_keys(const std::optional<Mac>& key, const wire::Terms& terms) {
    identity_.key = key;
    identity_.terms = terms;
    next_sweep_ = keys_since_ = loop_.now();
}

void Shard::resume_all() {
    // Those who were passed over last time come first: the map goes on from where it stopped.
    std::vector<std::uint64_t> ids;
    ids.reserve(conns_.size());
    for (const auto& [id, conn] : conns_) ids.push_back(id);
    if (ids.empty()) return;
    const std::size_t begin = ++turn_ % ids.size();
    for (std::size_t i = 0; i < ids.size(); ++i) resume(ids[(begin + i) % ids.size()]);
}

void Shard::resume(std::uint64_t conn) {
    const auto found = conns_.find(conn);
    if (found != conns_.end()) found->second->resume();
}

void Shard::warmed(std::uint64_t conn, std::uint64_t serial, bool ok) {
    const auto found = conns_.find(conn);
    if (found != conns_.end()) found->second->on_warmed(serial, ok);
}

void Shard::on_message(Conn& conn, wire::TransferMessage message) {
    const std::shared_ptr<Conn::Told>& told = conn.told();
    if (++told->open >= Conn::Told::kMax) {
        conn.hold();
        told->waits = true;
    }
    context_.loop_side->tell([gate = gate_, told, id = conn.id(), peer = conn.peer(),
                              message = std::move(message)](DataHandler& handler) mutable {
        handler.on_message(peer, std::move(message));
        if (--told->open > Conn::Told::kMax / 2 || !told->waits.exchange(false)) return;
        gate->thread->post([gate, id] {
            if (gate->shard != nullptr) gate->shard->release(id);
        });
    });
}

void Shard::release(std::uint64_t conn) {
    const auto found = conns_.find(conn);
    if (found != conns_.end()) found->second->release();
}

void Shard::on_fetch_done(Conn& conn, RequestId request, FetchEnd end) {
    context_.loop_side->tell([peer = conn.peer(), request, end](DataHandler& handler) {
        handler.on_fetch_done(peer, request, end);
    });
}

void Shard::on_progress(Conn& conn, RequestId request, std::uint64_t bytes) {
    context_.loop_side->tell([peer = conn.peer(), request, bytes](DataHandler& handler) {
        handler.on_progress(peer, request, bytes);
    });
}

void Shard::on_served(Conn& conn, RequestId request, bool ok, std::uint64_t bytes) {
    context_.loop_side->tell([peer = conn.peer(), request, ok, bytes](DataHandler& handler) {
        handler.on_served(peer, request, ok, bytes);
    });
}

void Shard::on_closed(Conn& conn, const std::string& why) {
    Peer& peer = peer_of(conn.peer());
    conns_.erase(conn.id());
    context_.windows.on_closed(conn.id());
    window_timer_.set(context_.windows.due());
    if (!conn.dialled()) --context_.inbound;
    const bool messages_lost = peer.talk == &conn && conn.broken();
    if (peer.talk == &conn) peer.talk = nullptr;
    const auto at = std::find_if(peer.conns.begin(), peer.conns.end(),
                                 [&](const auto& one) { return one.get() == &conn; });
    graveyard_.push_back(std::move(*at));
    peer.conns.erase(at);
    if (gate_->shard != nullptr) later([this] { graveyard_.clear(); });
    log::debug("data.link_down", {{"node", peer.id.brief()}, {"why", why}});
    // The core has to know: a Have is said once.
    if (messages_lost && !peer.conns.empty()) later([this, id = peer.id, why] { drop_if_up(id, why); });
    if (peer.conns.empty() && (messages_lost || !peer.dial || peer.fetches.empty())) fail_waiting(peer, why);
}

void Shard::warm_up(Conn& conn, std::uint64_t serial, const ServeOrder& order) {
    Worker& reader = *context_.readers[conn.id() % context_.readers.size()];
    reader.post([gate = gate_, id = conn.id(), serial, file = order.file, offset = order.file_offset,
                 length = order.length] {
        const bool ok = read_ahead(file->fd(), offset, length);
        gate->thread->post([gate, id, serial, ok] {
            if (gate->shard != nullptr) gate->shard->warmed(id, serial, ok);
        });
    });
}

std::shared_ptr<BlockPool> Shard::make_reserve(Conn& conn) {
    return BlockPool::create(blocks().block_size(), 1, [gate = gate_, id = conn.id()] {
        gate->thread->post([gate, id] {
            if (gate->shard != nullptr) gate->shard->resume(id);
        });
    });
}

std::uint64_t Shard::ask_leave(Conn& conn, std::uint64_t wanted) {
    Pacer* const pacer = context_.options.sending.get();
    if (pacer == nullptr || !pacer->limited()) return wanted;
    // Who has had its turn, or comes while others wait, waits behind them.
    const bool its_turn = std::exchange(turn_of_, 0) == conn.id();
    if (its_turn || waiting_.empty()) {
        if (const std::uint64_t leave = pacer->take(loop_.now(), wanted); leave > 0) return leave;
    }
    if (std::ranges::count(waiting_, conn.id()) == 0) {
        waiting_.insert(its_turn ? waiting_.begin() : waiting_.end(), conn.id());
    }
    spent_ = spent_ || its_turn;
    limit_timer_.set(pacer->ready());
    return 0;
}

void Shard::give_back_leave(std::uint64_t bytes) {
    if (context_.options.sending) context_.options.sending->give_back(bytes);
}

void Shard::on_limit_due() {
    spent_ = false;
    for (std::size_t left = waiting_.size(); left > 0 && !waiting_.empty() && !spent_; --left) {
        const std::uint64_t id = waiting_.front();
        waiting_.erase(waiting_.begin());
        const auto found = conns_.find(id);
        if (found == conns_.end()) continue;
        turn_of_ = id;
        found->second->go_on();
        turn_of_ = 0;
    }
}

bool Shard::take_window_turn(const WindowTurns::Window& window) {
    const bool taken = context_.windows.take(loop_.now(), window);
    window_timer_.set(context_.windows.due());
    return taken;
}

void Shard::end_window_turn(Conn& conn, bool acknowledged) {
    acknowledged ? context_.windows.on_acknowledged(conn.id()) : context_.windows.give_back(conn.id());
    window_timer_.set(context_.windows.due());
}

/// That one takes its turn, which sets the timer for the next.
void Shard::on_window_due() {
    const auto next = context_.windows.next(loop_.now());
    if (!next) return window_timer_.set(context_.windows.due());
    const auto& gate = context_.gates[*next / kConnsOfShard];
    if (gate == gate_) return conns_.at(*next)->go_on();
    gate->thread->post([gate] {
        if (gate->shard != nullptr) gate->shard->on_window_due();
    });
}

void Shard::drop_stuck(Instant now) {
    std::vector<Conn*> stuck;
    for (const auto& [id, conn] : conns_) {
        if (conn->stuck(now)) stuck.push_back(conn);
    }
    for (Conn* conn : stuck) {
        if (conn->closed()) continue;
        const std::string why = "what was sent has not been acknowledged for 3 s or more";
        // Where the messages were lost the core has to know, and the other connection has most likely the same fate.
        peer_of(conn->peer()).talk == conn ? drop(conn->peer(), why) : conn->close(why);
    }
}

void Shard::on_tick() {
    tick_.set(kTick);
    for (auto at = conns_.begin(); at != conns_.end();) (at++)->second->on_tick();  // it may close
    const Instant now = loop_.now();
    drop_stuck(now);
    blocks().release_unused(now);
    if (now < next_sweep_) return;
    next_sweep_ = now + kSweepEvery;
    std::vector<Conn*> idle;
    std::vector<Conn*> spent;
    for (const auto& [id, conn] : conns_) {
        const bool old_key = conn->key() != identity_.key && conn->key() != identity_.terms.second_key;
        // Who has a key that was given up would stay for as long as it asks for chunks.
        if (old_key && now - keys_since_ > kOldKeyMax) {
            spent.push_back(conn);
        } else if (!conn->in_use() && (old_key || now - conn->last_used() > context_.options.idle)) {
            idle.push_back(conn);
        }
    }
    for (Conn* conn : spent) conn->close("its cluster key was replaced: connect again");
    for (Conn* conn : idle) conn->close("idle");
    std::erase_if(peers_, [](const auto& entry) {
        const Peer& peer = *entry.second;
        return peer.conns.empty() && !peer.dial && !peer.retry && peer.fetches.empty() &&
               peer.messages.empty();
    });
}

}  // namespace fastreg::transport::tcp
