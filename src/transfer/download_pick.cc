// The next request: each kind of it, in the order of ask_order.h, to the peers of source_choice.h.
#include <algorithm>
#include <tuple>

#include "transfer/blob_turns.h"
#include "transfer/download.h"
#include "transfer/laggard.h"
#include "transfer/source_choice.h"

namespace fastreg::transfer {

std::size_t Download::outstanding_limit() const { return pacing_.outstanding(context_.options, round_trip_); }

bool Download::has_room(Instant now, std::size_t crowded) const {
    // Neither its first chunk waits, nor one that is offered: all nodes wait for that.
    const auto offers = [](const auto& entry) { return !entry.second.offered.empty(); };
    const bool rests = is_crowded(now) && pacing_.measured() &&
                       now < stored_at_ + BlobTurns::rest(crowded, pacing_.tau()) &&
                       std::ranges::none_of(swarm_.all(), offers);
    return BlobTurns::has_room({.of_blob = counted(),
                                .of_class = context_.in_flight[size_class()],
                                .of_node = context_.all_in_flight(),
                                .wanted = outstanding_limit(),
                                .most = context_.options.outstanding_max,
                                .rests = rests,
                                .owed = is_owed(now)});
}

/// The shortest path measured to a neighbour stands for the network.
void Download::measure_round_trip() {
    Duration least = Duration::max();
    for (const auto& [node, neighbour] : swarm_.all()) {
        const Peer* peer = context_.find_peer(node);
        if (peer != nullptr && peer->rtt().count() > 0) least = std::min(least, peer->rtt());
    }
    round_trip_ = least == Duration::max() ? context_.options.rtt_guess : least;
}

bool Download::in_order() const {
    // While no neighbour downloads, spreading chunks helps nobody and order helps the reader.
    return std::ranges::all_of(swarm_.all(), [](const auto& entry) {
        return !entry.second.answered || (entry.second.complete && !entry.second.offering);
    });
}

bool Download::registry_leads(Instant now) const {
    return upstream_chunks_ > 0 && in_order() && registry_lead_.leads(now, have_.first_missing(), pacing_.tau());
}

Duration Download::best_for_readers(Instant now) const {
    Duration best{};
    if (readers_.empty() || window_ > 0 || !in_order()) return best;
    for (const auto& [node, neighbour] : swarm_.all()) {
        const Peer& peer = context_.peer(node);
        if (!neighbour.answered || neighbour.far || !peer.usable(now) || requests_.stale_at(node)) continue;
        if (peer.service() > Duration{} && (best == Duration{} || peer.service() < best)) best = peer.service();
    }
    return best;
}

std::optional<Duration> Download::offer_takes() const {
    std::optional<Duration> least;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.offering) continue;
        if (!least) least = Duration::max();
        if (const Duration took = context_.peer(node).service(); took.count() > 0) least = std::min(*least, took);
    }
    return least;
}

std::vector<Download::Choice> Download::choices(Instant now, std::size_t source_count) {
    const bool starving = std::ranges::none_of(requests_.all(), [&](const Request& request) {
        const Neighbour* source = swarm_.find(request.from);
        return request.counted && source != nullptr && !source->offering &&
               context_.peer(request.from).asked_in_vain(now) == 0;
    });
    const bool others_to_answer = !pacing_.measured() && std::ranges::any_of(swarm_.all(), [&](const auto& entry) {
        return !entry.second.answered && swarm_.listed_complete(entry.first);
    });
    const SourceChoice choice{.now = now,
                              .options = context_.options,
                              .tau = pacing_.tau(),
                              .outstanding = outstanding_limit(),
                              .sources = source_count,
                              .open = picker_.open_count(),
                              .passes_through = window_ > 0,
                              .starving = starving,
                              .spares_fetcher = pacing_.measured() && now < stored_at_ + context_.silent_after() / 2,
                              .room_abroad = swarm_.far_count() == 0 || room_abroad(),
                              .others_to_answer = others_to_answer,
                              .offer_takes = offer_takes()};
    std::vector<Choice> peers;
    for (auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.answered || neighbour.has.set_count() == 0 || goes_by_old_chain(neighbour)) continue;
        const auto cost = choice.cost(neighbour, context_.peer(node), requests_.stale_at(node));
        if (cost) peers.push_back({*cost, context_.rng.next(), &node, &neighbour});
    }
    std::ranges::sort(peers, [](const Choice& a, const Choice& b) {
        return std::tie(a.cost, a.tie) < std::tie(b.cost, b.tie);
    });
    return peers;
}

std::vector<Download::Choice> Download::offering_sources(Instant now) {
    std::vector<Choice> peers;
    for (auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.offering && context_.peer(node).usable(now)) peers.push_back({0, 0, &node, &neighbour});
    }
    return peers;
}

std::optional<NodeId> Download::source_for_reader(Instant now, ChunkIndex head) {
    const bool alone = UrgentWindow::out_of_turn(head, have_, swarm_);
    const bool overdue = urgent_.is_overdue(now, head);
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.offering || !neighbour.has.has(head) || requests_.asked(node, head)) continue;
        const Peer& peer = context_.peer(node);
        if (!peer.usable(now) || peer.outstanding() >= context_.options.per_peer) continue;
        if (alone || (overdue && SourceChoice::quiet(now, neighbour, peer))) return node;
    }
    return alone ? swarm_.distant_seed(now, context_) : std::nullopt;
}

bool Download::request_one(Instant now, Outbox& out) {
    if (over_ || !opened_ || has_all_chunks() || waiting_for_room_) return false;
    if (requests_.landed_count() >= context_.options.outstanding_max) return false;
    std::optional<std::vector<Choice>> sorted;
    const auto peers = [&]() -> const std::vector<Choice>& {
        if (!sorted) sorted = choices_near_first(now);
        return *sorted;
    };
    const auto asks = [&](Ask kind) {
        switch (kind) {
            case Ask::trial: return land_kept(now, out) || ask_trial(now, out);
            case Ask::passing: return ask_passing(now, peers(), out);
            case Ask::offered: return take_offer(now, out);
            case Ask::deciding: return ask_deciding(now, peers(), out);
            case Ask::reader: return ask_window(now, peers(), out);
            case Ask::rarest: return !peers().empty() && ask_next(now, peers(), out);
            case Ask::endgame: return ask_endgame(now, peers(), out);
            case Ask::abroad: return ask_beyond_share(now, peers(), out);
            case Ask::spare: return ask_fetcher(now, out);
            case Ask::stalled: return ask_first_source(now, out);
        }
        return false;
    };
    const AskOrder order{.passes_through = window_ > 0, .all_asked_for = picker_.open_count() == 0};
    for (const Ask kind : order.kinds()) {
        if (asks(kind)) return true;
    }
    // Else a chunk that is left to a near node which cannot be asked would wait for the next probe.
    if (window_ == 0 && requests_.all().empty() && swarm_.far_count() > 0) near_first_.on_near_wanted(now);
    return false;
}

bool Download::has_likelier_giver(Instant now, const NodeId& node, ChunkIndex chunk) const {
    const std::size_t vain = context_.peer(node).offered_in_vain(now);
    return vain > 0 && std::ranges::any_of(swarm_.all(), [&](const auto& other) {
        return other.second.answered && other.second.has.has(chunk) &&
               context_.peer(other.first).offered_in_vain(now) < vain;
    });
}

bool Download::take_offer(Instant now, Outbox& out) {
    for (auto& [node, neighbour] : swarm_.all()) {
        auto& offered = neighbour.offered;
        if (offered.empty() || context_.peer(node).outstanding() >= context_.options.inbound_max) continue;
        for (auto it = offered.begin(); it != offered.end();) {
            const ChunkIndex chunk = *it;
            if (have_.has(chunk) || requests_.asked(node, chunk)) {
                it = offered.erase(it);
                continue;
            }
            // Another one that is asked for it may refuse.
            const bool again = !picker_.is_open(chunk);
            if ((again && !is_held_up(chunk)) || !trust_.usable(chunk) || !context_.peer(node).usable(now) ||
                has_likelier_giver(now, node, chunk)) {
                ++it;
                continue;
            }
            offered.erase(it);
            compare_chains(node, neighbour, chunk, out);
            Request& request = ask(now, node, chunk, false, again, out);
            request.offered = true;
            context_.peer(node).on_offer_taken(now);
            // One of them has a place among our own requests. More would leave none to ask other nodes, and nodes that
            // ask each other nothing each get the whole blob from its source.
            const auto places = std::ranges::count_if(
                requests_.all(), [](const Request& r) { return r.offered && r.counted; });
            if (places > 1) Requests::uncount(context_, request);
            return true;
        }
    }
    return false;
}

bool Download::ask_window(Instant now, const std::vector<Choice>& peers, Outbox& out) {
    if (!UrgentWindow::has_room(requests_)) return false;
    const Duration best = best_for_readers(now);
    for (const ChunkIndex head : heads()) {
        if (registry_leads(now) && head == have_.first_missing()) continue;
        const ChunkPicker::Range window = UrgentWindow::chunks(head, trust_.usable_end(), context_.options);
        for (ChunkIndex chunk = window.first; chunk < window.end; ++chunk) {
            if (!picker_.is_open(chunk)) continue;
            auto with = std::ranges::find_if(peers, [&](const Choice& c) {
                if (is_laggard(context_.peer(*c.node).service(), best)) return false;
                return gives(*c.neighbour, chunk) && !(c.neighbour->far && is_left_to_near(now, chunk));
            });
            if (with == peers.end() && chunk == head && swarm_.far_count() > 0 &&
                UrgentWindow::out_of_turn(head, have_, swarm_)) {
                with = std::ranges::find_if(peers, [&](const Choice& c) { return c.neighbour->has.has(chunk); });
            }
            std::optional<NodeId> source;
            if (with != peers.end()) source = *with->node;
            if (!source && chunk == head) source = source_for_reader(now, head);
            if (!source) continue;
            ask(now, *source, chunk, true, false, out);
            return true;
        }
    }
    return false;
}

bool Download::ask_next(Instant now, const std::vector<Choice>& peers, Outbox& out) {
    const ChunkIndex end = trust_.usable_end();
    const bool ordered = in_order();
    const bool leaves_front = registry_leads(now);
    const Duration best = best_for_readers(now);
    // Readers of a part come before the rest of the blob.
    std::vector<ChunkPicker::Range> ranges;
    for (const auto& [id, reader] : readers_) {
        if (reader.offset >= std::min(reader.end, *size_)) continue;
        const ChunkIndex first = have_.first_missing(grid_.index_at(reader.offset));
        const ChunkIndex last = grid_.index_at(std::min(reader.end, *size_) - 1);
        if (ordered || last + 1 < grid_.count()) ranges.push_back({first, std::min(end, last + 1)});
    }
    ranges.push_back({0, end});
    for (const ChunkPicker::Range range : ranges) {
        for (const Choice& choice : peers) {
            const bool from_the_end = (leaves_front && range.first <= have_.first_missing()) ||
                                      is_laggard(context_.peer(*choice.node).service(), best);
            const Neighbour& source = *choice.neighbour;
            const bool shared = source.far && zone_share_.fraction() < 1;
            const auto chunk = shared         ? first_of_share(now, source, range)
                               : from_the_end ? picker_.last(source.has, range)
                               : ordered      ? picker_.first(source.has, range)
                                              : picker_.rarest(source.has, range, context_.rng);
            if (!chunk || requests_.asked(*choice.node, *chunk)) continue;
            ask(now, *choice.node, *chunk, false, false, out);
            return true;
        }
    }
    return false;
}

}  // namespace fastreg::transfer
