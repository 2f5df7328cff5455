// The nodes of the swarm, and the network that moves their chunks quantum by quantum.
#include "swarm_sim.h"

#include <algorithm>
#include <utility>

#include "transport/tcp/window_turns.h"

namespace fastreg::transfer {
namespace {
constexpr Duration kRevokeTakes = 5ms;  // a store gives the chunks of a refuted chain up
constexpr unsigned kQuanta = 16;
constexpr unsigned kQuantaOfWindow = 2;  // of the least chunk
constexpr unsigned kWindow = 4;  // quanta, and what fills the way there and back: TCP opens its window so far
constexpr ChunkIndex kPassingWindow = 16;
constexpr std::size_t kNearMembersTold = 200;  // who is unknown is near, too: that halves the memory of 10,000
constexpr std::size_t kWholeForSure = 8;       // of the 50 in a look-up, as directory/mesh.cc has it
constexpr std::size_t kSampled = 512;          // downloaders that an owner keeps, as directory/ledger.cc has it
constexpr std::uint64_t kFrameHead = 16;   // bytes
constexpr std::uint64_t kPacketHead = 66;  // Ethernet, IP, TCP with time stamps
constexpr std::uint64_t kAcknowledged = 17'896;  // bytes: two packets on an MTU of 9,000
}  // namespace

struct SwarmSim::Flow {
    std::size_t from = 0;
    std::size_t to = 0;
    RequestId request = 0;
    ChunkIndex chunk = 0;
    ChunkIndex version = 0;  // of its bytes, as for link()
    std::uint64_t length = 0;
    unsigned written = 0;  // to the socket
    unsigned sent = 0;
    unsigned received = 0;
    unsigned under_way = 0;
    bool cancelled = false;
    bool in_turns = false;
    Instant overdue{};  // its next window; the first one is at once
};

struct SwarmSim::Node : LocalBlobs {
    explicit Node(const SwarmSim& s) : sim(s) {}
    std::optional<std::uint64_t> complete_size(const Digest&) const override {
        if (complete) return sim.grid_.blob_size();
        return {};
    }

    const SwarmSim& sim;
    std::unique_ptr<Transfer> core;
    Outbox out;
    Fault fault;
    bool complete = false;
    bool dead = false;
    bool killed = false;
    std::vector<bool> linked;  // by node: a message has gone one way or the other
    bool reads = false;
    bool passes = false;  // its disk is full
    std::uint64_t read_from = 0;
    std::uint64_t read_to = UINT64_MAX;
    Instant started;
    Instant moved = Instant::never();  // a piece of a chunk came
    Instant timer = Instant::never();
    ChunkMap have;
    std::map<ChunkIndex, ChunkIndex> forged;  // of these, with their version
    std::shared_ptr<Flow> kept;               // of the last trial that held
    std::vector<std::shared_ptr<Flow>> flows;
    std::size_t turn = 0;
    bool uplink_busy = false;
    std::uint64_t quanta = 0;  // sent
    Duration uplink_owed{};    // for messages that passed while chunks were on their way
    Instant downlink_free{};
    Instant processor_free{};
    std::map<RequestId, FetchChunk> fetches;
    std::set<NodeId> let_down_by;
    Outcome result;
};

SwarmSim::SwarmSim(SimOptions options)
    : options_(options), grid_(std::uint64_t{options.chunks} * kChunkSizeMin), rng_(options.seed),
      zone_link_free_(options.zones), in_mesh_since_(options.chunks, Instant::never()) {
    FR_ASSERT(grid_.count() == options.chunks);
    const double quantum = seconds_of(options_.blob_time) / options_.chunks / kQuanta;
    window_ = kWindow + static_cast<unsigned>(seconds_of(options_.rtt) / quantum);
    for (std::size_t i = 0; i < 32; ++i) digest_.value[i] = static_cast<std::byte>(rng_.below(256));
    for (std::size_t n = 0; n <= options_.nodes; ++n) {
        auto node = std::make_unique<Node>(*this);
        node->complete = n == 0 && options_.registry == 0;
        node->linked.resize(options_.nodes + 1);
        node->have = ChunkMap(grid_.count(), node->complete);
        const std::string zone = std::to_string(zone_of(n));
        node->core = std::make_unique<Transfer>(id(n), zone, options_.options, *node, rng_.fork());
        const std::size_t members = options_.zones > 1 ? 1 + options_.nodes + options_.idle_members : 0;
        for (std::size_t other = 0, near = 0; other < members; ++other) {
            if (zone_of(other) == zone_of(n) && ++near > kNearMembersTold) continue;
            Member member;
            member.id = id(other);
            member.zone = std::to_string(zone_of(other));
            node->core->on_member(now_, member, node->out);
        }
        nodes_.push_back(std::move(node));
    }
    holders_.push_back(0);
}

SwarmSim::~SwarmSim() = default;

Fault& SwarmSim::fault(std::size_t node) { return nodes_[node]->fault; }

void SwarmSim::make_complete(std::size_t node) {
    nodes_[node]->complete = true;
    nodes_[node]->have.set_all();
    holders_.push_back(node);
}

void SwarmSim::add_reader(std::size_t node, std::uint64_t offset, std::uint64_t end) {
    nodes_[node]->reads = true;
    nodes_[node]->read_from = offset;
    nodes_[node]->read_to = end;
}

NodeId SwarmSim::id(std::size_t node) const {
    NodeId id;
    // Spread over the id space so that order by id is not order by number.
    const std::uint64_t mixed = (node + 1) * 0x9e3779b97f4a7c15ULL;
    for (std::size_t i = 0; i < 8; ++i) id.bytes[i] = static_cast<std::byte>(mixed >> (8 * i));
    id.bytes[15] = static_cast<std::byte>(node);
    id.bytes[14] = static_cast<std::byte>(node >> 8U);
    return id;
}

std::size_t SwarmSim::index_of(const NodeId& id) const {
    return std::to_integer<std::size_t>(id.bytes[15]) + (std::to_integer<std::size_t>(id.bytes[14]) << 8U);
}

std::uint64_t SwarmSim::blob_size() const { return grid_.blob_size(); }
const ChunkMap& SwarmSim::have(std::size_t node) const { return nodes_[node]->have; }
const SwarmSim::Outcome& SwarmSim::outcome(std::size_t node) const { return nodes_[node]->result; }
double SwarmSim::sent(std::size_t node) const {
    return static_cast<double>(nodes_[node]->quanta) / kQuanta / options_.chunks;
}
double SwarmSim::crossed() const {
    const auto others = static_cast<double>(std::max<std::size_t>(options_.zones - 1, 1));
    return static_cast<double>(quanta_crossed_) / kQuanta / options_.chunks / others;
}
const Transfer& SwarmSim::core(std::size_t node) const { return *nodes_[node]->core; }

ChunkIndex SwarmSim::forged_to(const Node& node) const {
    return node.fault.forged_chain ? node.fault.forged_to.value_or(grid_.count() - 1) : 0;
}

Bytes SwarmSim::link(ChunkIndex version, ChunkIndex i) {
    if (i > version) version = 0;
    Bytes link(32);
    for (std::size_t b = 0; b < 32; ++b) link[b] = static_cast<std::byte>((i * 31 + b * 7) & 255U);
    link[0] = static_cast<std::byte>(i);
    link[1] = static_cast<std::byte>(i >> 8U);
    link[2] = static_cast<std::byte>(version);
    link[3] = static_cast<std::byte>(version >> 8U);
    return link;
}

Chain SwarmSim::chain(ChunkIndex version) const {
    Bytes links;
    for (ChunkIndex i = 1; i < grid_.count(); ++i) {
        const Bytes one = link(version, i);
        links.insert(links.end(), one.begin(), one.end());
    }
    return *Chain::from_bytes(HashAlg::sha256, grid_, std::move(links));
}

void SwarmSim::at(Instant when, std::function<void()> what) {
    events_.push({std::max(when, now_), order_++, std::move(what)});
}

void SwarmSim::kill(std::size_t n) {
    nodes_[n]->dead = true;
    std::erase(holders_, n);
    if (options_.registry > 0 && n == fetcher_ && !nodes_[n]->complete && n < options_.nodes) {
        for (ChunkIndex i = 0; i < grid_.count(); ++i) {
            const auto has_it = [&](const auto& node) { return !node->dead && node->have.has(i); };
            if (std::ranges::none_of(nodes_, has_it)) in_mesh_since_[i] = Instant::never();
        }
        at(now_ + options_.take_over, [this] {
            ++fetcher_;
            fetch_from_registry(fetcher_, nodes_[fetcher_]->have.first_missing());
        });
    }
    nodes_[n]->killed = true;
    for (std::size_t other = 0; other < nodes_.size(); ++other) {
        if (nodes_[n]->linked[other]) break_link(other, n);
    }
}

void SwarmSim::break_link(std::size_t n, std::size_t to) {
    if (nodes_[n]->dead) return;
    at(now_ + options_.rtt, [this, n, to] {
        Node& node = *nodes_[n];
        node.core->on_link_down(now_, id(to), node.out);
        drain(n);
    });
}

void SwarmSim::run(Duration limit) {
    const Instant end = now_ + limit;
    for (std::size_t n = 0; n < nodes_.size(); ++n) {
        Node& node = *nodes_[n];
        if (node.fault.dies) at(*node.fault.dies, [this, n] { kill(n); });
        if (node.fault.stops) at(*node.fault.stops, [&node] { node.dead = true; });
        if (node.complete) continue;
        const auto late = static_cast<std::int64_t>(rng_.unit() * static_cast<double>(options_.start_spread.count()));
        const Duration waits = n > 1 ? options_.head_start : Duration{};
        at(now_ + waits + node.fault.late + Duration(late), [this, n] {
            Node& me = *nodes_[n];
            me.started = now_;
            for (ChunkIndex i = 0; i < me.fault.has_first; ++i) me.have.set(i);
            me.core->want(now_, digest_, grid_.blob_size(), me.have, {}, me.out);
            if (n == 0) fetch_from_registry(0, 0);
            if (me.reads) me.core->add_reader(now_, digest_, 1, me.read_from, me.read_to, me.out);
            drain(n);
        });
    }
    while (!events_.empty() && events_.top().at <= end) {
        step();
        if (stop_when && stop_when()) stop_when = nullptr;
        const auto over = [](const Node& node) {
            return node.complete || node.dead || node.result.failed || node.result.completed;
        };
        while (first_open_ < nodes_.size() && over(*nodes_[first_open_])) ++first_open_;
        if (first_open_ == nodes_.size()) break;
    }
}

void SwarmSim::go_on(Duration span) {
    const Instant end = now_ + span;
    while (!events_.empty() && events_.top().at <= end) step();
    now_ = end;
}

void SwarmSim::step() {
    const auto run = std::move(const_cast<Event&>(events_.top()).run);
    now_ = events_.top().at;
    events_.pop();
    run();
}

void SwarmSim::fetch_from_registry(std::size_t n, ChunkIndex chunk) {
    const double takes = seconds_of(options_.blob_time) / options_.chunks / options_.registry;
    at(now_ + Duration(static_cast<std::int64_t>(takes * 1e9)), [this, n, chunk] {
        Node& me = *nodes_[n];
        if (me.dead || me.complete) return;
        note_payload(me);
        in_mesh_since_[chunk] = std::min(in_mesh_since_[chunk], now_);
        me.core->on_first_hand(now_, digest_, chunk, grid_.is_last(chunk) ? Bytes{} : link(0, chunk + 1), me.out);
        drain(n);
        if (!grid_.is_last(chunk)) fetch_from_registry(n, chunk + 1);
    });
}

Instant SwarmSim::behind_since(const Node& node) const {
    if (options_.registry == 0) return {};
    Instant since = now_;
    for (ChunkIndex i = node.have.first_missing(); i < grid_.count(); i = node.have.first_missing(i + 1)) {
        since = std::min(since, in_mesh_since_[i]);
    }
    return since;
}

void SwarmSim::note_payload(Node& node) const {
    if (node.result.completed) return;  // a slow peer's answer may still come
    if (node.moved != Instant::never() && now_ - node.moved > node.result.stall) {
        node.result.stall = std::max(node.result.stall, now_ - std::max(node.moved, behind_since(node)));
    }
    node.moved = now_;
}

/// Its reader takes what has come; with the last byte the node is done, and has nothing for others.
void SwarmSim::pass_on(std::size_t n) {
    Node& node = *nodes_[n];
    if (node.result.completed) return;
    node.read_from = node.core->verified_run(digest_, node.read_from);
    if (node.read_from < blob_size()) return node.core->move_reader(now_, digest_, 1, node.read_from, node.out);
    node.result.completed = true;
    node.result.took = now_ - node.started;
    node.core->cancel(now_, digest_, node.out);
}

void SwarmSim::drain(std::size_t n) {
    Node& node = *nodes_[n];
    while (!node.out.empty()) {
        Outbox actions;
        actions.swap(node.out);
        for (Action& action : actions) handle(n, action);
    }
    const Instant next = node.core->next_deadline();
    if (next < node.timer) {
        node.timer = next;
        at(next, [this, n, next] {
            Node& me = *nodes_[n];
            if (me.timer != next || me.dead) return;
            me.timer = Instant::never();
            if (me.core->next_deadline() <= now_) me.core->on_deadline(now_, me.out);
            drain(n);
        });
    }
}

std::vector<Holder> SwarmSim::holders_for(std::size_t n) {
    std::vector<std::size_t> others;
    for (const std::size_t h : holders_) {
        if (!options_.names_downloaders && !nodes_[h]->complete) continue;
        if (h != n) others.push_back(h);
    }
    rng_.shuffle(others);
    const auto far = std::ranges::stable_partition(others, [&](std::size_t h) { return zone_of(h) == zone_of(n); });
    std::rotate(others.begin(), far.begin(), far.begin() + std::min<std::ptrdiff_t>(10, std::ssize(far)));  // for sure
    const auto whole = [&](std::size_t h) { return nodes_[h]->complete || nodes_[h]->fault.forged_chain; };
    std::size_t for_sure = 0;
    std::vector<Holder> holders, rest;
    for (const std::size_t h : others) {
        (whole(h) && ++for_sure <= kWholeForSure ? holders : rest).push_back({id(h), whole(h)});
    }
    rest.resize(std::min(rest.size(), 50 - holders.size()));
    holders.insert(holders.end(), rest.begin(), rest.end());
    if (std::ranges::find(holders_, n) == holders_.end()) sample(n);
    return holders;
}

/// Those that had the blob from the start are in front, and stay, as homes do.
void SwarmSim::sample(std::size_t n) {
    const auto has_asked = [&](std::size_t h) { return h != 0 && nodes_[h]->started != Instant{}; };
    const auto first = std::ranges::find_if(holders_, has_asked);
    ++askers_;
    if (static_cast<std::size_t>(holders_.end() - first) < kSampled) return holders_.push_back(n);
    if (const auto place = rng_.below(askers_); place < kSampled) first[static_cast<std::ptrdiff_t>(place)] = n;
}

std::size_t SwarmSim::zone_of(std::size_t node) const {
    return node / std::max<std::size_t>(options_.rack, 1) % options_.zones;
}

Instant SwarmSim::carry(std::size_t from, std::size_t to, Duration quantum) {
    if (zone_of(from) == zone_of(to)) return now_ + round_trip(from, to) / 2;
    if (zone_of(to) != 0) ++quanta_crossed_;
    Instant& free = zone_link_free_[zone_of(from)];
    free = std::max(free, now_) + std::chrono::duration_cast<Duration>(quantum / options_.zone_link);
    return free + round_trip(from, to) / 2;
}

Duration SwarmSim::round_trip(std::size_t a, std::size_t b) const {
    if (zone_of(a) != zone_of(b)) return options_.rtt_between_zones;
    return options_.rack > 0 && a / options_.rack == b / options_.rack ? options_.rtt_in_rack : options_.rtt;
}

void SwarmSim::take_room(std::size_t from, std::size_t to, std::uint64_t bytes) {
    const double chunks = static_cast<double>(bytes) / static_cast<double>(options_.chunk_bytes);
    const double seconds = chunks / options_.chunks * seconds_of(options_.blob_time);
    const auto time = Duration(static_cast<std::int64_t>(seconds * 1e9));
    if (nodes_[from]->uplink_busy) nodes_[from]->uplink_owed += time;  // else there is room enough
    Instant& free = nodes_[to]->downlink_free;
    if (free > now_) free = free + time;
}

void SwarmSim::say(std::size_t from, std::size_t to, wire::TransferMessage message) {
    ++messages_;
    if (nodes_[to]->killed && !nodes_[to]->linked[from]) break_link(from, to);
    nodes_[to]->linked[from] = nodes_[from]->linked[to] = true;
    if (std::holds_alternative<wire::Busy>(message)) ++busy_;
    if (std::holds_alternative<wire::Interest>(message)) ++dials_;
    if (options_.messages_have_size) {
        take_room(from, to, wire::to_frame(message).body.size() + kFrameHead + kPacketHead);
        take_room(to, from, kPacketHead);  // its acknowledgement
    }
    // Everything crosses the wire as bytes now and then, so that both sides of the codec are used.
    if (messages_ % 64 == 0) FR_ASSERT(wire::decode_transfer(wire::to_frame(message)).has_value());
    const auto said = std::make_shared<wire::TransferMessage>(std::move(message));
    const auto hear = [this, from, to, said] {
        Node& peer = *nodes_[to];
        if (peer.dead || nodes_[from]->dead) return;
        peer.core->on_message(now_, id(from), *said, peer.out);
        drain(to);
    };
    const Instant arrives = now_ + round_trip(from, to) / 2;
    if (options_.message_time.count() == 0) return at(arrives, hear);
    at(arrives, [this, to, hear] {
        Instant& free = nodes_[to]->processor_free;
        free = std::max(free, now_) + options_.message_time;
        at(free, hear);
    });
}

void SwarmSim::handle(std::size_t n, Action& action) {
    Node& node = *nodes_[n];
    if (node.dead) return;
    if (auto* send = std::get_if<Send>(&action)) {
        say(n, index_of(send->to), std::move(send->message));
    } else if (auto* fetch = std::get_if<FetchChunk>(&action)) {
        if (fetch->kept) return at(now_ + kRevokeTakes, [this, n, order = *fetch] { land_kept(n, order); });
        node.fetches[fetch->request] = *fetch;
        say(n, index_of(fetch->from),
            wire::GetChunk{fetch->request, fetch->digest, fetch->size, fetch->chunk, fetch->urgent, fetch->stalled});
    } else if (auto* cancel = std::get_if<CancelFetch>(&action)) {
        node.fetches.erase(cancel->request);
        say(n, index_of(cancel->from), wire::Cancel{cancel->request});
    } else if (auto* serve = std::get_if<ServeChunk>(&action)) {
        start_flow(n, *serve);
    } else if (auto* stop = std::get_if<CancelServe>(&action)) {
        for (const auto& flow : node.flows) {
            if (flow->to == index_of(stop->to) && flow->request == stop->request) flow->cancelled = true;
        }
        pump_uplink(n);
    } else if (std::holds_alternative<LookUp>(action)) {
        at(now_ + options_.rtt, [this, n] {
            Node& me = *nodes_[n];
            me.core->on_holders(now_, digest_, {}, holders_for(n), me.out);
            drain(n);
        });
    } else if (std::holds_alternative<OpenPartial>(action)) {
        node.core->on_opened(now_, digest_, {}, {}, node.out);
    } else if (std::holds_alternative<NeedChain>(action)) {
        node.core->on_chain(now_, digest_, chain(forged_to(node)), node.out);
    } else if (auto* have = std::get_if<Have>(&action)) {
        node.have.set(have->chunk);
        if (node.passes) pass_on(n);
    } else if (std::holds_alternative<NoRoom>(action)) {
        node.passes = true;
        node.core->pass(now_, digest_, node.have, kPassingWindow, node.out);
        pass_on(n);
    } else if (auto* lost = std::get_if<Unverify>(&action)) {
        for (const ChunkIndex i : lost->chunks) {
            node.have.clear(i);
            node.forged.erase(i);
        }
    } else if (auto* progress = std::get_if<Progress>(&action)) {
        if (node.result.prefix == 0 && progress->verified_prefix > 0) {
            node.result.first_byte = now_ - node.started;
        }
        node.result.prefix = progress->verified_prefix;
        if (!progress->complete) {
            node.result.prefix_before_end = std::max(node.result.prefix_before_end, progress->verified_prefix);
        }
        if (node.reads && !node.passes && node.core->downloading(digest_)) {
            node.core->move_reader(now_, digest_, 1, node.core->verified_run(digest_, node.read_from), node.out);
        }
    } else if (std::holds_alternative<Completed>(action)) {
        FR_ASSERT(node.forged.empty());
        node.result.completed = true;
        node.result.took = now_ - node.started;
        node.complete = true;
    } else if (std::holds_alternative<Failed>(action)) {
        node.result.failed = true;
        node.result.took = now_ - node.started;
    } else if (auto* blame = std::get_if<Blame>(&action)) {
        node.result.blamed.push_back(blame->node);
    } else if (auto* drop = std::get_if<DropLink>(&action)) {
        node.result.dropped.push_back(drop->node);
        break_link(index_of(drop->node), n);
    }
}

void SwarmSim::start_flow(std::size_t from, const ServeChunk& serve) {
    Node& node = *nodes_[from];
    if (node.fault.silent || node.fault.trickles || (node.fault.withholds_last && grid_.is_last(serve.chunk))) {
        nodes_[index_of(serve.to)]->let_down_by.insert(id(from));
        if (node.fault.trickles) trickle(index_of(serve.to), from, serve.request);
        return;
    }
    auto flow = std::make_shared<Flow>();
    flow->from = from;
    flow->to = index_of(serve.to);
    flow->request = serve.request;
    flow->chunk = serve.chunk;
    const auto forged = node.forged.find(serve.chunk);
    flow->version = forged != node.forged.end() ? forged->second : forged_to(node);
    flow->length = serve.length;
    flow->in_turns = options_.window_turns && serve.window != 0;
    const std::size_t to = flow->to;
    node.flows.push_back(std::move(flow));
    fill_socket(from, to);
    pump_uplink(from);
}

void SwarmSim::fill_socket(std::size_t n, std::size_t to) {
    std::uint64_t held = 0;
    for (const auto& flow : nodes_[n]->flows) {
        if (flow->to == to) held += (flow->written - flow->sent) * flow->length / kQuanta;
    }
    for (const auto& flow : nodes_[n]->flows) {
        if (flow->to != to) continue;
        for (; flow->written < kQuanta && held < options_.socket_buffer; held += flow->length / kQuanta) {
            if (++flow->written < kQuanta) continue;
            at(now_, [this, n, flow] {
                if (flow->cancelled) return;
                Node& me = *nodes_[n];
                me.core->on_served(now_, id(flow->to), flow->request, true, me.out);
                drain(n);
            });
        }
    }
}

void SwarmSim::trickle(std::size_t to, std::size_t from, RequestId request) {
    at(now_ + 300ms, [this, to, from, request] {
        Node& node = *nodes_[to];
        if (node.dead || !node.fetches.contains(request)) return;
        node.core->on_bytes(now_, id(from), request, 1);
        drain(to);
        trickle(to, from, request);
    });
}

bool SwarmSim::first_of_its_socket(const Node& node, const Flow& flow) {
    const auto first = std::ranges::find_if(node.flows, [&](const auto& f) { return f->to == flow.to; });
    return first->get() == &flow;
}

bool SwarmSim::may_send(const Node& node, const Flow& flow) const {
    return flow.under_way < window_ && (options_.socket_buffer == 0 || first_of_its_socket(node, flow));
}

/// As transport/tcp/window_turns.h, but without the lead of the oldest of all.
bool SwarmSim::has_turn(const Node& node, const Flow& flow) const {
    if (!flow.in_turns || now_ >= flow.overdue) return true;
    std::size_t older = 0;
    for (const auto& other : node.flows) {
        if (other.get() == &flow) break;
        if (other->in_turns && may_send(node, *other)) ++older;
    }
    return older < transport::tcp::WindowTurns::kAtOnce;
}

void SwarmSim::pump_uplink(std::size_t n) {
    Node& node = *nodes_[n];
    std::erase_if(node.flows, [](const auto& flow) { return flow->cancelled || flow->sent == kQuanta; });
    if (node.uplink_busy || node.dead || node.flows.empty()) return;
    std::shared_ptr<Flow> next;
    for (std::size_t i = 0; i < node.flows.size() && !next; ++i) {
        const auto& flow = node.flows[(node.turn + i) % node.flows.size()];
        if (may_send(node, *flow) && has_turn(node, *flow)) {
            next = flow;
            node.turn = (node.turn + i + 1) % node.flows.size();
        }
    }
    if (!next) return;
    node.uplink_busy = true;
    const double share = seconds_of(options_.blob_time) / options_.chunks / kQuanta;
    const auto quantum = Duration(static_cast<std::int64_t>(share * 1e9));
    const auto upload = Duration(static_cast<std::int64_t>(share * 1e9 / node.fault.uplink)) +
                        std::exchange(node.uplink_owed, {});
    ++next->sent;
    if (next->sent % kQuantaOfWindow == 0) next->overdue = now_ + transport::tcp::WindowTurns::kWaitMax;
    ++node.quanta;
    ++next->under_way;
    at(now_ + upload, [this, n, next, quantum] {
        Node& me = *nodes_[n];
        me.uplink_busy = false;
        if (options_.socket_buffer > 0) fill_socket(n, next->to);
        if (options_.socket_buffer == 0 && next->sent == kQuanta && !next->cancelled) {
            me.core->on_served(now_, id(next->to), next->request, true, me.out);
            drain(n);
        }
        at(carry(n, next->to, quantum), [this, n, next, quantum] {
            Node& to = *nodes_[next->to];
            to.downlink_free = std::max(to.downlink_free, now_) + quantum;
            at(to.downlink_free, [this, n, next] {
                on_quantum(next->to, next);
                if (options_.messages_have_size) {
                    take_room(next->to, n, options_.chunk_bytes / kQuanta * kPacketHead / kAcknowledged);
                }
                at(now_ + round_trip(n, next->to) / 2, [this, n, next] {
                    --next->under_way;
                    pump_uplink(n);
                });
            });
        });
        pump_uplink(n);
    });
}

bool SwarmSim::holds(const Flow& flow, const FetchChunk& fetch) {
    const Fault& fault = nodes_[flow.from]->fault;
    if (fault.bad_chunks && rng_.chance(fault.bad_share)) return false;
    if (flow.version != 0 && flow.version == fetch.chunk) return false;  // from a forged link to a true one
    return (fetch.chunk == 0 || fetch.start_link == link(flow.version, fetch.chunk)) &&
           (grid_.is_last(fetch.chunk) || fetch.end_link == link(flow.version, fetch.chunk + 1));
}

void SwarmSim::on_quantum(std::size_t to, const std::shared_ptr<Flow>& flow) {
    Node& node = *nodes_[to];
    if (node.dead || nodes_[flow->from]->dead) return;
    node.result.bytes += flow->length / kQuanta;
    const auto it = node.fetches.find(flow->request);
    if (it == node.fetches.end()) return;
    ++flow->received;
    note_payload(node);
    node.core->on_bytes(now_, id(flow->from), flow->request, flow->length / kQuanta);
    if (flow->received < kQuanta) return;

    const FetchChunk fetch = std::move(it->second);
    node.fetches.erase(it);
    land(to, flow, fetch, flow->length);
}

void SwarmSim::land_kept(std::size_t n, const FetchChunk& fetch) {
    if (!nodes_[n]->dead) land(n, nodes_[n]->kept, fetch, 0);
}

void SwarmSim::land(std::size_t to, std::shared_ptr<Flow> flow, const FetchChunk& fetch, std::uint64_t bytes) {
    Node& node = *nodes_[to];
    const bool sound = holds(*flow, fetch);
    if (sound && fetch.trial) node.kept = flow;
    const bool full = !node.passes && !fetch.trial && now_ >= node.fault.disk_full.value_or(Instant::never());
    const auto outcome = full ? ChunkOutcome::disk_full : sound ? ChunkOutcome::stored : ChunkOutcome::bad_link;
    const bool awaited =
        node.core->on_chunk(now_, fetch.from, fetch.request, digest_, fetch.chunk, {outcome, bytes}, node.out);
    // One that was overtaken replaces no other: a partial file keeps the chunks that it has.
    if (awaited && outcome == ChunkOutcome::stored && !fetch.trial && fetch.chunk < flow->version) {
        node.forged[fetch.chunk] = flow->version;
        ++node.result.deceived;
    }
    drain(to);
}

ChunkIndex SwarmSim::spread() const {
    ChunkMap all(grid_.count());
    for (std::size_t n = 1; n < nodes_.size(); ++n) {
        if (nodes_[n]->dead || nodes_[n]->fault.forged_chain) continue;
        for (ChunkIndex i = 0; i < grid_.count(); ++i) {
            if (nodes_[n]->have.has(i)) all.set(i);
        }
    }
    return all.set_count();
}

std::set<NodeId> SwarmSim::withholders() const {
    std::set<NodeId> found;
    for (const auto& node : nodes_) {
        if (!node->dead) found.insert(node->let_down_by.begin(), node->let_down_by.end());
    }
    return found;
}

std::set<NodeId> SwarmSim::called_silent() const {
    std::set<NodeId> found;
    for (const auto& node : nodes_) {
        for (const PeerTotals& peer : node->core->peers(now_)) {
            if (!node->dead && peer.silent_until > now_) found.insert(peer.node);
        }
    }
    return found;
}

SwarmSim::Ratios SwarmSim::ratios() const {
    Ratios ratios;
    std::vector<double> times;
    double bytes = 0;
    for (std::size_t n = 1; n < nodes_.size(); ++n) {
        const Node& node = *nodes_[n];
        if (node.started == Instant{} || node.dead || node.fault.forged_chain) continue;
        if (!node.result.completed) {
            ++ratios.unfinished;
            continue;
        }
        bytes += static_cast<double>(node.result.bytes);
        times.push_back(seconds_of(node.result.took) / seconds_of(options_.blob_time));
    }
    if (times.empty()) return ratios;
    std::ranges::sort(times);
    ratios.p50 = times[times.size() / 2];
    ratios.p99 = times[(times.size() * 99) / 100];
    ratios.max = times.back();
    const double needed = static_cast<double>(grid_.blob_size()) * static_cast<double>(times.size());
    ratios.duplicates = bytes / needed - 1;
    return ratios;
}

}  // namespace fastreg::transfer
