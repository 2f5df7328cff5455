// The life of one request: asked, turned away, cancelled, forgotten with its node.
#include <algorithm>

#include "transfer/blob_turns.h"
#include "transfer/download.h"
#include "transfer/download_times.h"
#include "transfer/urgency.h"

namespace fastreg::transfer {

Request& Download::ask(Instant now, const NodeId& node, ChunkIndex chunk, bool window, bool extra, Outbox& out) {
    Request& request = begin_request(now, node, chunk, extra, out);
    request.window = window;
    out.push_back(order_for(request));
    return request;
}

Request& Download::begin_request(Instant now, const NodeId& node, ChunkIndex chunk, bool extra, Outbox& out) {
    // A copy asked of a node that fell silent is given up now, except the one that probes it.
    if (!extra) {
        std::vector<Request> given_up;
        for (const Request& request : requests_.all()) {
            if (request.chunk == chunk && request.abandoned &&
                context_.peer(request.from).outstanding() > 1) {
                given_up.push_back(request);
            }
        }
        for (const Request& request : given_up) call_off(now, request, out);
    }
    context_.pay_for(now, grid_.size_of(chunk));
    context_.near(node) ? near_first_.on_near_wanted(now) : near_first_.on_far_asked(now);
    picker_.close(chunk);
    Request& request = requests_.add(now, context_, node, chunk, size_class());
    request.extra = extra;
    if (!context_.near(node)) request.abroad = context_.abroad.on_asked(node, zone_share_.fraction());
    request.stalled = is_stalled(now, node);
    return request;
}

/// It offers each chunk once, or had no place for this node.
bool Download::is_rationed(const NodeId& source) const {
    const Neighbour* neighbour = swarm_.find(source);
    return neighbour == nullptr || neighbour->offering;
}

bool Download::is_stalled(Instant now, const NodeId& at) const {
    const bool rationed = is_rationed(at);
    const Neighbour* source = swarm_.find(at);
    if (rationed && (source == nullptr || !source->complete)) return false;
    Stall stall{.source_offers = rationed,
                .age = now - since_,
                .stood = context_.standstill.stood(now),
                .refusal = requests_.any_half_way() ? Duration{} : context_.standstill.refusal()};
    for (const Request& other : requests_.all()) {
        if (!other.stalled || is_rationed(other.from) != rationed) continue;
        stall.since_last = std::min<Duration>(stall.since_last, now - other.sent);
    }
    return stall.is_stalled();
}

bool Download::is_urgent(const Request& request) const {
    const Urgency urgency{
        .awaited = std::ranges::count(heads(), request.chunk) > 0,
        .source_offers = is_rationed(request.from),
        .chunks = grid_.count(),
        .downloaders = swarm_.downloaders(),
        .age = request.sent - since_,
        .tau = pacing_.measured() ? pacing_.tau() : Duration{},
        .stood = requests_.any_half_way() ? Duration{} : context_.standstill.stood(request.sent)};
    return urgency.is_urgent();
}

FetchChunk Download::order_for(const Request& request) const {
    const ByteView start = trust_.start_of(request.chunk);
    const ByteView end = trust_.end_of(request.chunk);
    return {.from = request.from,
            .request = request.id,
            .digest = digest_,
            .size = *size_,
            .chunk = request.chunk,
            .start_link = Bytes(start.begin(), start.end()),
            .end_link = Bytes(end.begin(), end.end()),
            .urgent = is_urgent(request),
            .stalled = request.stalled,
            .second_copy = request.extra,
            .trial = request.trial,
            .kept = request.kept};
}

void Download::on_busy(Instant now, const NodeId& from, const wire::Busy& message, Outbox& out) {
    if (over_) return;
    on_others(message.try_instead);
    if (message.request == 0) return on_no_place(now, from, message, out);
    const Request* request = requests_.find(from, message.request);
    if (request == nullptr) return;
    swarm_.note_busy(now, from);
    Peer& peer = context_.peer(from);
    peer.on_round_trip(now - request->sent);
    // A source that offers is alive: asked again at once by all who wait, it would send refusals and nothing else.
    const Neighbour* source = swarm_.find(from);
    const bool offers = source != nullptr && source->offering;
    if (offers) {
        peer.on_refusal(now);
    } else if (request->extra) {
        context_.standstill.on_second_copy_refused();
    }
    pacing_.on_busy();
    crowded_until_ = now + BlobTurns::kCrowdedFor;
    context_.standstill.on_refusal_after(now - request->sent);
    const bool other_blobs_come = context_.all_in_flight() > requests_.counted();
    peer.avoid(now + pacing_.pause_after_busy(!offers && !requests_.any_half_way() && !other_blobs_come));
    end_request(message.request);
}

void Download::on_not_here(Instant now, const NodeId& from, const wire::NotHere& message, Outbox& out) {
    if (over_) return;
    Neighbour* neighbour = swarm_.find(from);
    if (message.request == 0) {
        if (neighbour == nullptr) return;
        note_answer(*neighbour);
    } else {
        const Request* request = requests_.find(from, message.request);
        if (request == nullptr) return;
        const ChunkIndex chunk = request->chunk;
        end_request(message.request);
        if (!message.whole && neighbour != nullptr) {
            if (neighbour->complete) {
                neighbour->complete = false;
            }
            if (neighbour->has.clear(chunk)) picker_.on_copy_gone(chunk);
            return;
        }
    }
    swarm_.note(from, Said::not_here);
    if (!swarm_.guessed(from)) out.push_back(WrongHint{digest_, from});
    remove_neighbour(now, from, kRedialNotHere, out);
}

void Download::end_request(RequestId id) {
    const auto it = std::ranges::find(requests_.all(), id, &Request::id);
    if (it == requests_.all().end()) return;
    const ChunkIndex chunk = it->chunk;
    if (it->at_peer) context_.refund(grid_.size_of(chunk) - it->got);
    requests_.remove(context_, id);
    if (!have_.has(chunk) && !limbo_.has(chunk) && requests_.live_copies(chunk) == 0) picker_.reopen(chunk);
}

void Download::cancel_request(const Request& request, Outbox& out) {
    out.push_back(CancelFetch{request.from, request.id});
    end_request(request.id);
}

void Download::call_off(Instant now, const Request& request, Outbox& out, std::optional<Instant> slow_at) {
    if (request.kept) return cancel_request(request, out);  // its peer was not asked
    context_.unanswered.call_off(now, request.from, request.id, request.got, out, slow_at);
    end_request(request.id);
}

/// What is on its way may be of the chain that the node gave up, and would be held against its new one.
void Download::call_off_withdrawn(Instant now, const NodeId& node, const ChunkMap& has, Outbox& out) {
    for (const Request& request : std::vector(requests_.all())) {
        if (request.from == node && !has.has(request.chunk)) call_off(now, request, out);
    }
}

void Download::forget_requests_of(const NodeId& node, bool tell, Outbox& out) {
    for (const Request& request : std::vector(requests_.all())) {
        if (request.from == node) tell ? cancel_request(request, out) : end_request(request.id);
    }
}

}  // namespace fastreg::transfer
