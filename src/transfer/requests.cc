#include "transfer/requests.h"

#include <algorithm>
#include <utility>

namespace fastreg::transfer {
namespace {

std::size_t as_count(std::ptrdiff_t n) { return static_cast<std::size_t>(n); }

}  // namespace

Request& Requests::add(Instant now, Context& context, const NodeId& from, ChunkIndex chunk, SizeClass size_class) {
    Request request;
    request.id = ++context.last_request;
    request.from = from;
    request.chunk = chunk;
    request.size_class = size_class;
    request.sent = now;
    request.doubtful = context.peer(from).doubtful(now);
    ++context.in_flight[size_class];
    context.on_request(now, from);
    all_.push_back(request);
    return all_.back();
}

void Requests::remove(Context& context, RequestId id) {
    const auto it = std::ranges::find(all_, id, &Request::id);
    if (it == all_.end()) return;
    uncount(context, *it);
    if (it->at_peer) context.on_request_ended(it->from);
    context.abroad.on_ended(it->from, it->abroad);
    all_.erase(it);
}

Request* Requests::find(const NodeId& from, RequestId id) {
    const auto it = std::ranges::find(all_, id, &Request::id);
    return it == all_.end() || it->from != from ? nullptr : &*it;
}

void Requests::landed(Context& context, Request& request) {
    uncount(context, request);
    if (request.at_peer) context.on_request_ended(request.from);
    context.abroad.on_ended(request.from, std::exchange(request.abroad, 0));
    request.at_peer = false;
    request.stale = false;
}

void Requests::uncount(Context& context, Request& request) {
    if (request.counted) --context.in_flight[request.size_class];
    request.counted = false;
}

std::size_t Requests::copies(ChunkIndex chunk) const {
    return as_count(std::ranges::count(all_, chunk, &Request::chunk));
}

std::size_t Requests::live_copies(ChunkIndex chunk) const {
    return as_count(std::ranges::count_if(
        all_, [&](const Request& r) { return r.chunk == chunk && !r.abandoned; }));
}

Instant Requests::last_sent(ChunkIndex chunk) const {
    Instant last = Instant::never();
    for (const Request& request : all_) {
        if (request.chunk != chunk) continue;
        if (!request.at_peer) return Instant::never();
        if (last == Instant::never() || request.sent > last) last = request.sent;
    }
    return last;
}

bool Requests::asked(const NodeId& from, ChunkIndex chunk) const {
    return std::ranges::any_of(
        all_, [&](const Request& r) { return r.chunk == chunk && r.from == from; });
}

bool Requests::stale_at(const NodeId& from) const {
    return std::ranges::any_of(all_, [&](const Request& r) { return r.stale && r.from == from; });
}

bool Requests::any_half_way() const {
    return std::ranges::any_of(all_, [](const Request& r) { return r.at_peer && !r.abandoned && r.got > 0; });
}

std::size_t Requests::counted() const { return as_count(std::ranges::count(all_, true, &Request::counted)); }

std::size_t Requests::landed_count() const {
    return as_count(std::ranges::count(all_, false, &Request::at_peer));
}

}  // namespace fastreg::transfer
