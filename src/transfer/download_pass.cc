// A blob that is not kept, since there is no room for it: its chunks come in order, a window ahead of each reader,
// and go when no reader needs them any more. Peers are told of none of them; but a fetcher whose disk
// has filled up goes on giving what is there, since it may have the only copies.
#include <algorithm>

#include "transfer/download.h"
#include "transfer/spare_source.h"

namespace fastreg::transfer {

void Download::pass(Instant now, const ChunkMap& begun, ChunkIndex window, Outbox& out) {
    if (!size_ || over_ || window_ > 0) return;
    FR_ASSERT(window > 0);
    while (!requests_.all().empty()) cancel_request(requests_.all().front(), out);
    const bool told = opened_ && have_.set_count() != 0;
    const bool gives_on = told && first_hand() && !have_.has_beyond(begun);
    if (gives_on) {
        flush_haves(out);  // with the links of its last chunks
        left_on_disk_ = have_;
    }
    opened_ = true;
    window_ = window;
    waiting_for_room_ = false;
    passed_ = limbo_passed_ = ChunkMap(grid_.count());
    fresh_.clear();
    fresh_since_ = Instant::never();
    for (ChunkIndex i = 0; i < grid_.count(); ++i) {
        if (limbo_.has(i)) continue;
        if (begun.has(i)) {
            have_.set(i);
            picker_.close(i);
        } else {
            have_.clear(i);
            picker_.reopen(i);
        }
    }
    if (told) send_map_to_all(out);  // nothing more comes from here
    for (auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.offering) decline_offers(node, neighbour, out);
    }
    alive_at_ = now;
    report_progress(out);
}

void Download::keep(Instant now, const ChunkMap& have, Outbox& out) {
    if (window_ == 0 || over_) return;
    if (limbo_.set_count() != 0) {  // who was given such a chunk is to hear how that ends
        return fail_with(Errc::corrupt, "downloading " + digest_.str() + ": its chain is in doubt; ask again", out);
    }
    while (!requests_.all().empty()) cancel_request(requests_.all().front(), out);
    window_ = 0;
    resumed_ = true;
    held_.clear();
    passed_ = limbo_passed_ = left_on_disk_ = ChunkMap();
    for (ChunkIndex i = 0; i < grid_.count(); ++i) {
        if (have.has(i)) {
            have_.set(i);
            picker_.close(i);
        } else {
            have_.clear(i);
            picker_.reopen(i);
        }
    }
    send_map_to_all(out);
    alive_at_ = now;
    report_progress(out);
    finish_if_complete(out);
}

bool Download::in_window(ChunkIndex chunk) const {
    return std::ranges::any_of(readers_, [&](const auto& entry) {
        const Reader& reader = entry.second;
        if (reader.offset >= std::min(reader.end, *size_)) return false;
        const ChunkIndex head = grid_.index_at(reader.offset);
        return chunk >= head && chunk - head < window_ && grid_.offset_of(chunk) < reader.end;
    });
}

std::vector<ChunkIndex> Download::heads_passing() const { return window_ > 0 ? heads() : std::vector<ChunkIndex>{}; }

bool Download::spares_source(Instant now) const {
    SpareSource spare{.stood = context_.standstill.stood(now), .without_chunk = now - stored_at_};
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.authority()) {
            ++spare.first_sources;
        } else if (neighbour.has.set_count() > 0 && is_near_source(now, node, neighbour)) {
            ++spare.relays;
        }
    }
    return spare.applies();
}

bool Download::is_left_to_relays(Instant now, ChunkIndex chunk, ChunkIndex head) const {
    SpareSource::Chunk where{.out_of_turn = UrgentWindow::out_of_turn(head, have_, swarm_)};
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.authority() || !neighbour.has.has(chunk)) continue;
        (is_near_source(now, node, neighbour) ? where.at_relay : where.at_other) = true;
    }
    return SpareSource::is_left_to_relays(where);
}

bool Download::ask_passing(Instant now, const std::vector<Choice>& peers, Outbox& out) {
    if (peers.empty()) return false;
    const ChunkIndex end = trust_.usable_end();
    const bool spares = spares_source(now);
    for (ChunkIndex ahead = 0; ahead < window_; ++ahead) {
        for (const auto& [id, reader] : readers_) {
            if (reader.offset >= std::min(reader.end, *size_)) continue;
            const ChunkIndex chunk = grid_.index_at(reader.offset) + ahead;
            if (chunk >= end || grid_.offset_of(chunk) >= reader.end || !picker_.is_open(chunk)) continue;
            for (const Choice& choice : peers) {
                if (!choice.neighbour->has.has(chunk) || requests_.asked(*choice.node, chunk)) continue;
                const bool spared = spares && choice.neighbour->authority();
                if (spared && is_left_to_relays(now, chunk, chunk - ahead)) continue;
                ask(now, *choice.node, chunk, false, false, out);
                return true;
            }
        }
    }
    return false;
}

/// A registry sends in order: whoever has fetched that chunk has all that is on this disk.
void Download::end_giving_behind(ChunkIndex stored, Outbox& out) {
    if (left_on_disk_.set_count() == 0 || left_on_disk_.first_set(stored) < grid_.count()) return;
    left_on_disk_ = ChunkMap();
    send_map_to_all(out);
}

/// What no window covers: chunks in memory, and requests for such.
void Download::let_go(Outbox& out) {
    for (auto at = held_.begin(); at != held_.end();) {
        const ChunkIndex chunk = *at;
        if (in_window(chunk)) {
            ++at;
            continue;
        }
        at = held_.erase(at);
        // One whose chain is in doubt may turn out to be wrong, and be told to those who were given it.
        if (have_.clear(chunk)) {
            passed_.set(chunk);
            picker_.reopen(chunk);
        } else if (limbo_.has(chunk)) {
            limbo_passed_.set(chunk);
        }
        out.push_back(LetGo{digest_, chunk});
    }
    for (bool found = true; found;) {
        found = false;
        for (const Request& request : requests_.all()) {
            if (request.trial || in_window(request.chunk)) continue;
            cancel_request(request, out);
            found = true;
            break;
        }
    }
}

/// The chain was dropped: what was let go is in doubt as well, for who was given it.
void Download::doubt_passed() {
    for (ChunkIndex i = passed_.first_set(); i < passed_.count(); i = passed_.first_set(i + 1)) {
        if (trust_.same_links(limbo_links_, i)) continue;
        passed_.clear(i);
        limbo_.set(i);
        limbo_passed_.set(i);
    }
}

}  // namespace fastreg::transfer
