// The nodes of the swarm: their cores, stores and directory.
#include "swarm_sim.h"

#include <algorithm>
#include <utility>

#include "swarm_sim_state.h"
#include "transfer/pass_window.h"

namespace fastreg::transfer {
namespace {
constexpr Duration kRevokeTakes = 5ms;  // a store gives the chunks of a refuted chain up
constexpr unsigned kWindow = 4;  // quanta, and what fills the way there and back: TCP opens its window so far
constexpr std::size_t kNearMembersTold = 200;  // who is unknown is near, too: that halves the memory of 10,000
constexpr std::size_t kWholeForSure = 8;       // of the 50 in a look-up, as directory/mesh.cc has it
constexpr std::size_t kSampled = 512;          // downloaders that an owner keeps, as directory/ledger.cc has it

/// Of the least chunks where that gives so many, else of the largest.
ChunkGrid grid_of(std::uint64_t chunks) {
    const ChunkGrid least(chunks * kChunkSizeMin);
    return least.count() == chunks ? least : ChunkGrid(chunks * kChunkSizeMax);
}
}  // namespace

SwarmSim::SwarmSim(SimOptions options)
    : options_(options), grid_(grid_of(options.chunks)), rng_(options.seed),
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
        Options own = options_.options;
        if (options_.download_limit != 0) {
            own.receiving = std::make_shared<Pacer>();
            own.receiving->set_rate(options_.download_limit);
        }
        node->core = std::make_unique<Transfer>(id(n), zone, own, *node, rng_.fork());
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
double SwarmSim::came_back() const { return static_cast<double>(quanta_back_) / kQuanta / options_.chunks; }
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
        at(now_ + options_.take_over, [this] { choose_next_fetcher(); });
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

/// One that is honest: how others get past a fetcher that lies is not the transfer core's matter (node/downloads).
void SwarmSim::choose_next_fetcher() {
    const auto fits = [&](const Node& node) {
        return !node.dead && !node.fault.lies() && !node.fault.stops && node.core->downloading(digest_);
    };
    while (++fetcher_ < nodes_.size()) {
        if (fits(*nodes_[fetcher_])) return fetch_from_registry(fetcher_, nodes_[fetcher_]->have.first_missing());
    }
}

void SwarmSim::fetch_from_registry(std::size_t n, ChunkIndex chunk) {
    const double takes = seconds_of(options_.blob_time) / options_.chunks / options_.registry;
    at(now_ + Duration(static_cast<std::int64_t>(takes * 1e9)), [this, n, chunk] {
        Node& me = *nodes_[n];
        if (me.dead || me.complete) return;
        note_payload(me);
        if (!me.forged.empty()) {  // as node/downloads/first_hand_pull.cc, when the registry refutes the members
            me.core->start_anew_alone(now_, digest_, me.out);
            drain(n);
            return fetch_from_registry(n, 0);
        }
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
    if (node.moved == Instant::never()) {
        node.result.first_payload = now_ - node.started;
    } else if (now_ - node.moved > node.result.stall) {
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
    } else if (auto* discard = std::get_if<DiscardFetch>(&action)) {
        node.discarded.insert(discard->request);
    } else if (auto* serve = std::get_if<ServeChunk>(&action)) {
        start_flow(n, *serve);
    } else if (auto* stop = std::get_if<CancelServe>(&action)) {
        stop_flow(n, *stop);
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
        node.core->pass(now_, digest_, node.have, pass_window(options_.chunk_bytes), node.out);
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
    if (!node.discarded.contains(flow->request)) note_payload(node);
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

}  // namespace fastreg::transfer
