// The network of the simulated swarm: messages, and chunks quantum by quantum through sockets and links.
#include <algorithm>
#include <utility>

#include "swarm_sim_state.h"
#include "transport/tcp/window_turns.h"

namespace fastreg::transfer {
namespace {
constexpr unsigned kQuantaOfWindow = 2;  // of the least chunk
constexpr std::uint64_t kFrameHead = 16;   // bytes
constexpr std::uint64_t kPacketHead = 66;  // Ethernet, IP, TCP with time stamps
constexpr std::uint64_t kAcknowledged = 17'896;  // bytes: two packets on an MTU of 9,000
}  // namespace

std::size_t SwarmSim::zone_of(std::size_t node) const {
    return node / std::max<std::size_t>(options_.rack, 1) % options_.zones;
}

Instant SwarmSim::carry(std::size_t from, std::size_t to, Duration quantum) {
    if (zone_of(from) == zone_of(to)) return now_ + round_trip(from, to) / 2;
    ++(zone_of(to) != 0 ? quanta_crossed_ : quanta_back_);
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
    flow->in_turns = options_.window_turns && serve.window_rate.has_value();
    const std::size_t to = flow->to;
    node.flows.push_back(std::move(flow));
    fill_socket(from, to);
    pump_uplink(from);
}

void SwarmSim::stop_flow(std::size_t from, const CancelServe& stop) {
    const std::size_t to = index_of(stop.to);
    for (const auto& flow : nodes_[from]->flows) {
        if (flow->to == to && flow->request == stop.request) flow->cancelled = true;
    }
    std::erase_if(nodes_[from]->flows, [](const auto& flow) { return flow->cancelled; });
    fill_socket(from, to);
    pump_uplink(from);
}

void SwarmSim::fill_socket(std::size_t n, std::size_t to) {
    if (options_.socket_buffer == 0) return;
    constexpr std::uint64_t kQuantum = kChunkSizeMin / kQuanta;
    std::uint64_t held = 0;
    for (const auto& flow : nodes_[n]->flows) {
        FR_ASSERT(flow->sent <= flow->written);
        if (flow->to == to) held += (flow->written - flow->sent) * kQuantum;
    }
    for (const auto& flow : nodes_[n]->flows) {
        if (flow->to != to) continue;
        for (; flow->written < kQuanta && held < options_.socket_buffer; held += kQuantum) {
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
    std::erase_if(node.flows, [](const auto& flow) { return flow->sent == kQuanta; });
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
        fill_socket(n, next->to);
        if (options_.socket_buffer == 0 && next->sent == kQuanta && !next->cancelled) {
            me.core->on_served(now_, id(next->to), next->request, true, me.out);
            drain(n);
        }
        at(carry(n, next->to, quantum), [this, n, next, quantum] {
            Node& to = *nodes_[next->to];
            const auto download = std::chrono::duration_cast<Duration>(quantum / to.fault.downlink);
            to.downlink_free = std::max(to.downlink_free, now_) + download;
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

}  // namespace fastreg::transfer
