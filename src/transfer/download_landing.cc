// What happens as a chunk arrives, from a peer or from upstream: measured, stored or refused.
#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "transfer/download.h"

namespace fastreg::transfer {
namespace {

constexpr unsigned kDamagedMax = 3;

}  // namespace

bool Download::on_bytes(Instant now, const NodeId& from, RequestId id, std::uint64_t n) {
    Request* request = requests_.find(from, id);
    if (request == nullptr) return false;
    if (n == 0) {  // nothing came, and the peer is not to blame for it yet
        context_.peer(from).on_pause(now);
        context_.standstill.on_bytes(now);
        return true;
    }
    const std::uint64_t before = std::exchange(request->got, request->got + n);
    const bool all = request->got >= grid_.size_of(request->chunk);
    if (!all && request->got / kSignOfLife == before / kSignOfLife) return true;
    Peer& peer = context_.peer(from);
    // Of a chunk that is told of as a whole, as by RDMA, nobody knows when it began.
    if (before < kSignOfLife && !all && request->at_peer) {
        context_.patience.on_answer(now - peer.silent_since(), context_.options);
    }
    if (before < kSignOfLife && !context_.near(from)) {
        context_.patience.on_far_answer(now - request->sent, context_.options);
    }
    peer.on_byte(now);
    context_.standstill.on_bytes(now);
    if (request->abandoned && picker_.is_open(request->chunk)) {
        request->abandoned = false;  // it moves again before another was asked
        picker_.close(request->chunk);
    }
    if (request->at_peer && all) {
        on_sample(now, *request);
        requests_.landed(context_, *request);
    }
    return true;
}

void Download::on_sample(Instant now, const Request& request) {
    context_.peer(request.from).on_chunk_given();
    const std::uint64_t bytes = grid_.size_of(request.chunk);
    if (bytes * 2 < grid_.chunk_size() && grid_.count() > 1) return;  // a short last chunk
    const Duration took = now - request.sent;
    context_.peer(request.from).on_chunk_arrived(took);
    pacing_.on_sample(took);
    context_.peer(request.from).judge_speed(now, took, 1, pacing_.tau());
    context_.unanswered.on_chunk_given(now, request.from);
    pacing_.on_arrival(now);
    note_zone_of_chunk(now, request);
    context_.send_window.on_received(now, bytes);
    if (!few_sources() && !in_order()) pacing_.on_served_by_swarm();
    if (bytes < kChunkSizeMin) return;
    const double per_byte = seconds_of(took) / static_cast<double>(bytes);
    double& average = context_.seconds_per_byte;
    average = average == 0 ? per_byte : average + (per_byte - average) / 16;
}

bool Download::on_chunk(Instant now, const NodeId& from, RequestId id, const ChunkEnd& end, Outbox& out) {
    Request* request = requests_.find(from, id);
    if (request == nullptr || over_) return false;
    const ChunkIndex chunk = request->chunk;
    Peer& peer = context_.peer(from);
    if (request->trial && (end.outcome == ChunkOutcome::stored || end.outcome == ChunkOutcome::bad_link)) {
        const bool held = end.outcome == ChunkOutcome::stored;
        if (held && window_ == 0) {
            won_ = *request;
            credit(now, from, end);
        }
        peer.on_byte(now);
        end_request(id);
        on_trial(now, from, chunk, held, out);
        return true;
    }
    if (request->kept) {  // if it does not fit, a third chain was taken meanwhile: no fault of its sender's
        end_request(id);
        if (end.outcome == ChunkOutcome::stored) on_stored(now, from, chunk, out);
        return true;
    }
    if (mutant(Mutant::have_before_verified)) fresh_since_ = std::min(fresh_since_, now), fresh_.push_back(chunk);
    switch (end.outcome) {
        case ChunkOutcome::stored: {
            peer.on_byte(now);
            if (request->at_peer) on_sample(now, *request);
            credit(now, from, end);
            swarm_.note(from, Said::answers);
            if (Neighbour* giver = swarm_.find(from)) {
                giver->gave_chunk = true;
                // Whatever it withdrew before, it goes by these links now. A fetcher's may part from them further on.
                if (!giver->first_hand) giver->withdrew = false;
            }
            requests_.remove(context_, id);
            on_stored(now, from, chunk, out);
            break;
        }
        case ChunkOutcome::bad_checksum:
            peer.on_byte(now);
            end_request(id);
            peer.avoid(now + 1s);
            if (++damaged_[from] >= kDamagedMax) blame(now, from, "sends damaged chunks", out);
            break;
        case ChunkOutcome::bad_link:
            peer.on_byte(now);
            mutant(Mutant::bad_chunk_not_fetched_again) ? requests_.remove(context_, id) : end_request(id);
            on_bad_chunk(now, from, chunk, out);
            break;
        case ChunkOutcome::disk_full:
            on_not_stored({Errc::no_space, 0, "storing a chunk of " + digest_.str() +
                                                  ": the disk is full; free space or raise the quota"},
                          out);
            break;
        case ChunkOutcome::disk_error:
            on_not_stored(
                {Errc::io, end.os_errno, "storing a chunk of " + digest_.str() + ": the disk reports an error"}, out);
            break;
        case ChunkOutcome::other_links:  // the sender did nothing wrong; on_unlike() follows
            peer.on_byte(now);
            end_request(id);
            break;
        case ChunkOutcome::link_lost:
        case ChunkOutcome::refused:
        case ChunkOutcome::cancelled:
            mutant(Mutant::lost_chunk_not_fetched_again) ? requests_.remove(context_, id) : end_request(id);
            peer.avoid(now + std::clamp<Duration>(pacing_.tau() / 2, 5ms, 500ms));
            break;
    }
    return true;
}

/// A peer's chunk that is in the file and not known here would outlive its chain (docs/decisions/0038).
bool Download::on_late_chunk(Instant now, const NodeId& from, const LateChunk& late, Outbox& out) {
    const ChunkIndex chunk = late.chunk;
    if (over_ || !opened_ || window_ > 0 || have_.has(chunk) || limbo_.has(chunk)) return false;
    if (!trust_.usable(chunk) || !std::ranges::equal(trust_.start_of(chunk), late.start_link) ||
        !std::ranges::equal(trust_.end_of(chunk), late.end_link)) {
        on_unlike({chunk}, out);
        return false;
    }
    credit(now, from, late.end);
    on_stored(now, from, chunk, out);
    return true;
}

void Download::credit(Instant now, const NodeId& from, const ChunkEnd& end) {
    SourceShare& share = share_of(from, end.road);
    ++share.chunks;
    share.bytes += end.bytes;
    rate_.add(now, end.bytes);
}

/// Each chunk under way would meet the same end: all are given up until the driver knows where to put them.
void Download::on_not_stored(Error error, Outbox& out) {
    while (!requests_.all().empty()) cancel_request(requests_.all().front(), out);
    if (window_ > 0) return fail_with(std::move(error), out);
    if (std::exchange(waiting_for_room_, true)) return;
    out.push_back(NoRoom{digest_, std::move(error)});
}

void Download::on_first_hand(Instant now, ChunkIndex chunk, Bytes end_link, Outbox& out) {
    if (!size_ || !opened_ || over_ || chunk >= grid_.count()) return;
    const bool was_first_hand = first_hand();
    if (!grid_.is_last(chunk)) {
        if (trust_.refuted_by(chunk, end_link)) remember_links();
        if (!trust_.add_own(chunk, end_link)) chain_dropped(now, out);
    }
    ++upstream_chunks_;
    registry_lead_.on_chunk(now, chunk);
    if (!was_first_hand) send_map_to_all(out);
    settle_limbo(out);
    if (!trust_.usable(chunk) || have_.has(chunk)) return;
    if (!grid_.is_last(chunk) && !std::ranges::equal(trust_.end_of(chunk), end_link)) return;
    SourceShare& share = share_of(context_.self, Road::tcp);
    ++share.chunks;
    share.bytes += grid_.size_of(chunk);
    on_stored(now, context_.self, chunk, out);
}

void Download::on_overtaken(Instant now, const Request& request, Outbox& out) {
    const Duration took = now - request.sent;
    if (!request.at_peer || took <= pacing_.tau()) return call_off(now, request, out);
    const double share = static_cast<double>(request.got) / static_cast<double>(grid_.size_of(request.chunk));
    Peer& late = context_.peer(request.from);
    late.on_overtaken(took, share);
    if (request.got < kSignOfLife || !pacing_.measured()) return call_off(now, request, out);
    late.judge_speed(now, took, share, pacing_.tau());
    call_off(now, request, out, late.slow_if_unfinished(now, took, pacing_.tau()));
}

void Download::on_stored(Instant now, const NodeId& from, ChunkIndex chunk, Outbox& out) {
    stored_at_ = context_.any_chunk_stored_at = now;
    context_.standstill.on_bytes(now);
    if (!passed_.has(chunk)) alive_at_ = now;  // else it takes no reader further than one has been
    if (!have_.set(chunk)) return;
    trust_.forget_objections();
    picker_.close(chunk);
    limbo_.clear(chunk);
    urgent_.on_stored(chunk);
    if (!trust_.givers().contains(from)) warn_suspects(chunk, out);
    for (bool found = true; found;) {
        found = false;
        for (const Request& request : requests_.all()) {
            if (request.chunk != chunk) continue;
            on_overtaken(now, request, out);
            found = true;
            break;
        }
    }
    if (window_ > 0) {
        held_.insert(chunk);
        passed_.clear(chunk);
        limbo_passed_.clear(chunk);
        end_giving_behind(chunk, out);
    } else {
        fresh_since_ = std::min(fresh_since_, now);
        fresh_.push_back(chunk);
        // Who has the first copy besides its source says so at once: all others wait for it. The rest may be batched.
        const auto gives_it = [&](const auto& one) {
            return one.first != from && !one.second.offering && one.second.has.has(chunk);
        };
        const bool only_copy = std::ranges::none_of(swarm_.all(), gives_it);
        // So does a fetcher that offers, unless chunks come quickly. The taker asks for the link; were it the only
        // one to have it when the fetcher hangs, nobody would believe it (docs/decisions/0090).
        const bool in_a_burst = context_.offering.contains(digest_) && now < told_at_once_ + Pacing::kBatchShort;
        if (only_copy && !in_a_burst) {
            told_at_once_ = now;
            flush_haves(out);
        }
        // A first source waits for it, and offers the next one.
        const Neighbour* source = swarm_.find(from);
        if (source != nullptr && source->offering) {
            context_.send(out, from, wire::Have{digest_, {chunk}});
            if (only_copy) only_copies_.on_got(chunk);
        }
    }
    out.push_back(Have{digest_, chunk});
    report_progress(out);
    finish_if_complete(out);
}

}  // namespace fastreg::transfer
