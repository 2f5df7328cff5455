// What a slow request leads to: stale (lag.h), a second copy (second_copies.h, standstill.h), its chunk open to others.
#include <algorithm>

#include "transfer/download.h"
#include "transfer/fetcher_choice.h"
#include "transfer/first_source_choice.h"
#include "transfer/lag.h"

namespace fastreg::transfer {

void Download::mark_stale(Instant now) {
    if (!pacing_.measured()) return;
    for (Request& request : requests_.all()) {
        if (request.stale || !request.at_peer) continue;
        if (now < request.sent + Lag::stale_after(pacing_.tau())) continue;
        request.stale = true;
        if (Neighbour* source = swarm_.find(request.from)) source->was_stale = true;
        Requests::uncount(context_, request);
    }
}

bool Download::lags(const NodeId& node) const {
    const Peer* peer = context_.find_peer(node);
    if (peer == nullptr) return false;
    const Neighbour* neighbour = swarm_.find(node);
    const Lag lag{.on_probation = peer->on_probation(),
                  .stale_now = requests_.stale_at(node),
                  .was_stale = neighbour != nullptr && neighbour->was_stale,
                  .service = peer->service()};
    return lag.lags(pacing_.tau());
}

bool Download::is_held_up(ChunkIndex chunk) const {
    return requests_.copies(chunk) > 0 && std::ranges::all_of(requests_.all(), [&](const Request& request) {
        return request.chunk != chunk || (request.at_peer && lags(request.from));
    });
}

void Download::on_node_silent(Instant now, const NodeId& node, Outbox&) {
    for (Request& request : requests_.all()) {
        if (request.from != node || !request.at_peer || request.abandoned) continue;
        if (request.got > 0 && request.got < kSignOfLife) context_.peer(node).name_as_silent(now);
        request.abandoned = true;
        Requests::uncount(context_, request);
        if (requests_.live_copies(request.chunk) == 0) picker_.reopen(request.chunk);
    }
}

SecondCopies::Situation Download::situation(Instant now) const {
    return {now, pacing_.tau(), requests_, grid_, context_.options};
}

Duration Download::p90_of(const NodeId& node) const {
    const Peer* peer = context_.find_peer(node);
    return peer == nullptr ? Duration{} : peer->p90();
}

bool Download::ask_again(Instant now, const std::vector<Choice>& peers, ChunkIndex chunk, bool window, Outbox& out) {
    const auto may_give = [&](const Choice& choice) {
        return gives(*choice.neighbour, chunk) && !requests_.asked(*choice.node, chunk);
    };
    // A chunk that is late already is no chance for one that was silent.
    auto other = std::ranges::find_if(
        peers, [&](const Choice& choice) { return may_give(choice) && !context_.peer(*choice.node).was_silent(now); });
    if (other == peers.end()) other = std::ranges::find_if(peers, may_give);
    if (other == peers.end()) return false;
    ask(now, *other->node, chunk, window, true, out);
    return true;
}

bool Download::ask_endgame(Instant now, const std::vector<Choice>& peers, Outbox& out) {
    if (!pacing_.measured()) return false;
    for (const ChunkIndex chunk : second_copies_.for_endgame(situation(now), missing())) {
        if (!ask_again(now, peers, chunk, false, out)) continue;
        second_copies_.on_endgame(grid_.size_of(chunk));
        return true;
    }
    return false;
}

void Download::hedge(Instant now, Outbox& out) {
    if (readers_.empty() || !opened_) return;
    for (const ChunkIndex head : heads()) {
        const auto it = std::ranges::find(requests_.all(), head, &Request::chunk);
        if (it == requests_.all().end() || !second_copies_.for_hedge(situation(now), *it, p90_of(it->from))) continue;
        if (ask_again(now, choices(now, sources()), head, true, out)) second_copies_.on_hedge(grid_.size_of(head));
    }
}

/// Its peer has been silent before, or is a fetcher that did not offer the chunk: that refuses most.
bool Download::is_in_doubt(const Request& request) const {
    if (request.got >= kSignOfLife) return false;
    if (request.doubtful) return true;
    const Neighbour* source = swarm_.find(request.from);
    return !request.offered && source != nullptr && FetcherChoice::is_fetcher(*source);
}

Instant Download::standstill_due(const Request& request, CopyFrom whom) const {
    if (!request.at_peer || !pacing_.measured()) return Instant::never();
    if (whom == CopyFrom::neighbour && is_in_doubt(request)) {
        return context_.standstill.due_if_doubtful(request.sent, context_.silent_after());
    }
    return context_.standstill.due(request.sent, context_.silent_after(), context_.patience.usual_wait());
}

bool Download::is_fetcher_to_ask(const Neighbour& neighbour) const {
    return FetcherChoice::is_fetcher(neighbour) && !goes_by_old_chain(neighbour) && pacing_.measured();
}

bool Download::ask_fetcher(Instant now, Outbox& out) {
    if (now < context_.standstill.due_at_fetcher(context_.silent_after())) return false;
    const std::vector<ChunkIndex> awaited = heads();
    const FetcherChoice choice{
        now, swarm_, picker_, requests_, context_.standstill, context_.silent_after(), trust_.usable_end(), awaited};
    const Peer* best = nullptr;
    ChunkIndex wanted = 0;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!is_fetcher_to_ask(neighbour) || !choice.prefers(context_.peer(node), best)) continue;
        if (const auto chunk = choice.chunk_of(neighbour)) {
            best = &context_.peer(node);
            wanted = *chunk;
        }
    }
    if (best == nullptr) return false;
    ask(now, best->id(), wanted, false, !picker_.is_open(wanted), out);
    context_.standstill.on_fetcher_asked(now);
    return true;
}

bool Download::ask_first_source(Instant now, Outbox& out) {
    if (!context_.standstill.may_ask_source() || std::ranges::any_of(requests_.all(), &Request::stalled)) return false;
    const FirstSourceChoice choice{now, picker_, trust_.usable_end()};
    const Peer* best = nullptr;
    for (const auto& [node, source] : swarm_.all()) {
        if (!source.offering || source.far || !is_stalled(now, node)) continue;
        if (choice.prefers(context_.peer(node), best)) best = &context_.peer(node);
    }
    if (best == nullptr || (!requests_.all().empty() && sources() > 0)) return false;
    const auto chunk = choice.chunk_of(swarm_.find(best->id())->has, context_.rng);
    if (!chunk || requests_.asked(best->id(), *chunk)) return false;
    ask(now, best->id(), *chunk, false, false, out);
    context_.standstill.on_source_asked();
    return true;
}

void Download::end_standstill(Instant now, Outbox& out) {
    for (const Request& request : requests_.all()) {
        if (request.trial || now < standstill_due(request, CopyFrom::neighbour)) continue;
        const ChunkIndex chunk = request.chunk;
        const auto all_due = [&](CopyFrom whom) {
            return std::ranges::all_of(requests_.all(), [&](const Request& copy) {
                return copy.chunk != chunk || now >= standstill_due(copy, whom);
            });
        };
        if ((all_due(CopyFrom::neighbour) && ask_again(now, choices(now, sources()), chunk, false, out)) ||
            (all_due(CopyFrom::offering_source) && ask_again(now, offering_sources(now), chunk, false, out))) {
            return context_.standstill.on_second_copy(now);
        }
    }
}

}  // namespace fastreg::transfer
