#include "transfer/uploader.h"

#include <algorithm>

#include "base/grid.h"

namespace fastreg::transfer {
namespace {

constexpr int kSlowServe = 16;  // times the usual time of a chunk
constexpr Duration kSlowServeMin = 2s;
constexpr Duration kRefusalsStall = 250ms;  // where a chunk takes so long, a few refusals in a row are half a second

}  // namespace

bool Uploader::on_get_chunk(Instant now, const NodeId& from, const wire::GetChunk& message, Precedence precedence,
                            const std::vector<NodeId>& instead, Outbox& out) {
    if (find(from, message.request) != serves_.end()) return true;
    start_waiting(now, out);  // slots come free with time alone, too
    const auto of_asker = static_cast<std::size_t>(std::ranges::count(serves_, from, &Serve::to));
    Serve serve{.to = from,
                .ask = message,
                .size_class = size_class_of(message.size),
                .offered = precedence.offered,
                .pressing = message.stalled || precedence.only_copy,
                .started = now};
    const auto waits = static_cast<std::size_t>(
        std::ranges::count_if(serves_, [&](const Serve& s) { return !s.active && s.same_node_and_class(serve); }));
    const bool starts = may_start(now, slots_in_use(now)[serve.size_class], serve);
    const bool may_wait = serve.offered || (!crowded(now, serve) && waits < context_.options.waiting_per_peer);
    if (of_asker >= context_.options.inbound_max || (!starts && !may_wait)) {
        wire::Busy busy{message.request, message.digest, instead};
        if (busy.try_instead.size() > wire::kTryMax) busy.try_instead.resize(wire::kTryMax);
        context_.send(out, from, std::move(busy));
        return false;
    }
    serves_.push_back(std::move(serve));
    if (starts) start(now, serves_.end() - 1, out);
    return true;
}

/// Who takes its chunk much more slowly than others, or not at all, keeps no slot from them.
bool Uploader::holds_slot(Instant now, const Serve& serve) const {
    return serve.active && now < serve.started + slow_after(serve.size_class);
}

bool Uploader::stands(Instant now, const NodeId& node) const {
    for (auto serve = serves_.begin(); serve != serves_.end() && serve->active; ++serve) {
        if (serve->to == node && !holds_slot(now, *serve)) return true;
    }
    return false;
}

Duration Uploader::slow_after(SizeClass size_class) const {
    return std::max<Duration>(kSlowServeMin, usual_[size_class] * kSlowServe);
}

BySizeClass<std::size_t> Uploader::slots_in_use(Instant now) const {
    BySizeClass<std::size_t> in_use{};
    for (const Serve& serve : serves_) {
        if (holds_slot(now, serve)) ++in_use[serve.size_class];
    }
    return in_use;
}

/// The readers of a crowd all wait for the same chunk. If it filled the slots for urgent ones, no other would leave
/// this node until they wait for that one (docs/decisions/0044).
bool Uploader::is_urgent(Instant now, const Serve& serve) const {
    const wire::GetChunk& ask = serve.ask;
    const auto sends_it = [&](const Serve& s) {
        return s.ask.chunk == ask.chunk && s.ask.digest == ask.digest && holds_slot(now, s);
    };
    return ask.urgent && (usual_[serve.size_class] >= kRefusalsStall || std::ranges::none_of(serves_, sends_it));
}

bool Uploader::may_start(Instant now, std::size_t in_use, const Serve& serve) const {
    if (stands(now, serve.to)) return false;
    const std::size_t more = context_.options.upload_slots * (context_.lead.times(now) - 1);
    if (in_use < context_.options.upload_slots + more) return true;
    const bool has_slot =
        std::ranges::any_of(serves_, [&](const Serve& s) { return s.active && s.same_node_and_class(serve); });
    if (serve.pressing && !has_slot && in_use < context_.options.upload_slots_stalled + more) return true;
    if (serve.offered) {  // all nodes wait for it, and stalled ones could keep coming
        const auto others = std::ranges::count_if(serves_, [&](const Serve& s) {
            return s.size_class == serve.size_class && holds_slot(now, s) && (s.offered || !s.pressing);
        });
        return static_cast<std::size_t>(others) < context_.options.upload_slots_max + more;
    }
    if (in_use >= context_.options.upload_slots_max + more) return false;
    // An urgent chunk (urgency.h), or the first of a node that would wait behind one other node's queue.
    if (is_urgent(now, serve)) return true;
    return !has_slot && !crowded(now, serve);
}

bool Uploader::serving(const Digest& digest) const {
    return std::ranges::any_of(serves_, [&](const Serve& serve) { return serve.ask.digest == digest; });
}

bool Uploader::crowded(Instant now, const Serve& asked) const {
    std::vector<NodeId> nodes{asked.to};
    for (const Serve& serve : serves_) {
        if (serve.size_class != asked.size_class) continue;
        if (!std::ranges::contains(nodes, serve.to) && !stands(now, serve.to)) nodes.push_back(serve.to);
        if (nodes.size() > 2) return true;
    }
    return false;
}

bool Uploader::large_chunks_move(Instant now) const {
    const auto is_large = [](SizeClass size_class) { return chunk_size_of(size_class) > SendWindow::kShortUpTo; };
    for (SizeClass size_class = 0; size_class < kSizeClasses; ++size_class) {
        if (is_large(size_class) && context_.in_flight[size_class] > 0) return true;
    }
    return std::ranges::any_of(serves_, [&](const Serve& s) { return is_large(s.size_class) && holds_slot(now, s); });
}

void Uploader::start(Instant now, std::vector<Serve>::iterator next, Outbox& out) {
    const auto first_waiting = std::ranges::find(serves_, false, &Serve::active);
    const auto others = first_waiting + 1;
    std::rotate(first_waiting, next, next + 1);
    Serve& serve = *first_waiting;
    // Its node goes to the end of the line with all that it still waits for. In order of arrival, a node could get
    // nothing for as long as the requests of all others take, and would drop the link for that silence.
    std::stable_partition(others, serves_.end(), [&](const Serve& other) { return other.to != serve.to; });
    serve.active = true;
    serve.started = now;
    const ChunkGrid grid(serve.ask.size);
    serve.by_lead = context_.lead.times(now) > 1;
    const bool may_have_window = context_.near(serve.to) && !serve.by_lead && !large_chunks_move(now);
    const auto window_rate = may_have_window ? context_.send_window.rate(now, grid.chunk_size()) : std::nullopt;
    serve.by_window = window_rate.has_value();
    out.push_back(ServeChunk{serve.to, serve.ask.request, serve.ask.digest, serve.ask.size, serve.ask.chunk,
                             grid.offset_of(serve.ask.chunk), grid.size_of(serve.ask.chunk), serve.ask.urgent,
                             window_rate});
}

std::vector<Uploader::Serve>::iterator Uploader::next_in_turn(Instant now) {
    const BySizeClass<std::size_t> in_use = slots_in_use(now);
    const auto waiting = std::ranges::find(serves_, false, &Serve::active);
    auto best = serves_.end();
    auto best_active = PTRDIFF_MAX;
    for (auto it = waiting; it != serves_.end(); ++it) {
        if (!may_start(now, in_use[it->size_class], *it)) continue;
        const auto active_there =
            std::count_if(serves_.begin(), waiting, [&](const Serve& s) { return s.same_node_and_class(*it); });
        const bool same_node = best != serves_.end() && best->to == it->to;
        const bool before_its_others = same_node && it->ask.urgent && !best->ask.urgent;
        if (active_there >= best_active && !before_its_others) continue;
        best = it;
        best_active = active_there;
    }
    return best;
}

void Uploader::start_waiting(Instant now, Outbox& out) {
    for (auto next = next_in_turn(now); next != serves_.end(); next = next_in_turn(now)) start(now, next, out);
}

std::optional<Uploader::Served> Uploader::on_cancel(Instant now, const NodeId& from, RequestId request, Outbox& out) {
    const auto it = find(from, request);
    if (it == serves_.end()) return {};
    if (it->active) out.push_back(CancelServe{from, request});
    const Served cancelled{it->ask.digest, it->ask.chunk, 0};
    serves_.erase(it);
    start_waiting(now, out);
    return cancelled;
}

std::optional<Uploader::Served> Uploader::on_served(Instant now, const NodeId& to, RequestId request, bool ok,
                                                    Outbox& out) {
    const auto it = find(to, request);
    if (it == serves_.end() || !it->active) return {};
    const Served served{it->ask.digest, it->ask.chunk, ChunkGrid(it->ask.size).size_of(it->ask.chunk)};
    const Duration took = std::min(now - it->started, slow_after(it->size_class));
    // What stood still until it was given up is not usual, or the next ones would stand still for as long.
    if (ok) {
        Duration& usual = usual_[it->size_class];
        usual = usual.count() == 0 ? took : usual + (took - usual) / 8;
        // Twenty that end together would look like a fast link.
        if (!it->pressing && !it->by_lead) context_.send_window.on_served(now, served.bytes);
        if (it->by_window) context_.send_window.on_served_by_window(served.bytes, took);
    }
    serves_.erase(it);
    start_waiting(now, out);
    return served;
}

void Uploader::on_node_gone(Instant now, const NodeId& node, Outbox& out) {
    for (const Serve& serve : serves_) {
        if (serve.to == node && serve.active) out.push_back(CancelServe{node, serve.ask.request});
    }
    std::erase_if(serves_, [&](const Serve& serve) { return serve.to == node; });
    start_waiting(now, out);
}

void Uploader::on_blob_gone(Instant now, const Digest& digest, Outbox& out) {
    for (const Serve& serve : serves_) {
        if (serve.ask.digest != digest) continue;
        if (serve.active) out.push_back(CancelServe{serve.to, serve.ask.request});
        context_.send(out, serve.to, wire::NotHere{serve.ask.request, digest, true});
    }
    std::erase_if(serves_, [&](const Serve& serve) { return serve.ask.digest == digest; });
    start_waiting(now, out);
}

std::size_t Uploader::active() const {
    return static_cast<std::size_t>(std::ranges::count(serves_, true, &Serve::active));
}

std::vector<Uploader::Serve>::iterator Uploader::find(const NodeId& to, RequestId request) {
    return std::ranges::find_if(
        serves_, [&](const Serve& serve) { return serve.to == to && serve.ask.request == request; });
}

}  // namespace fastreg::transfer
