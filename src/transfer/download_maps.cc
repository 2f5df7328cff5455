// Who has which chunk: the maps, haves and offers of the neighbours, and our own to them.
#include <algorithm>
#include <utility>

#include "transfer/download.h"
#include "transfer/download_times.h"

namespace fastreg::transfer {
namespace {

constexpr std::size_t kOffersKept = 32;
constexpr std::uint32_t kScarceSeeds = 2;  // their uplinks are what all wait for

}  // namespace

void Download::send_map(const NodeId& node, Outbox& out) const {
    if (!size_) return;
    wire::Map map;
    map.digest = digest_;
    map.size = *size_;
    map.complete = whole();
    map.first_hand = first_hand() && window_ == 0;
    map.offering = context_.offering.contains(digest_);
    const ChunkMap& given = window_ == 0 ? have_ : left_on_disk_;
    map.chunks = opened_ && given.count() != 0 ? given : ChunkMap(grid_.count());
    context_.send(out, node, std::move(map));
}

void Download::send_map_to_all(Outbox& out) const {
    for (const auto& [node, neighbour] : swarm_.all()) send_map(node, out);
}

void Download::on_interest(Instant now, const NodeId& from, const wire::Interest& message, Outbox& out) {
    if (over_) return;
    if (size_ && message.size != 0 && message.size != *size_) return;  // see on_map()
    const bool known = swarm_.find(from) != nullptr;
    const bool shunned = context_.peer(from).quarantined(now);
    if (message.newcomer && !shunned) make_place_for(now, from, out);
    if (shunned || !swarm_.let_in(now, from, context_)) {
        context_.send(out, from, wire::Busy{0, digest_, others_with(grid_.count(), from)});
        return;
    }
    Neighbour& neighbour = *swarm_.find(from);
    if (!size_) return;  // answered by set_size()
    if (!known) {
        neighbour.answered = neighbour.downloaded = true;
        neighbour.has = ChunkMap(grid_.count());
    }
    send_map(from, out);
}

void Download::on_map(Instant now, const NodeId& from, const wire::Map& message, Outbox& out) {
    Neighbour* neighbour = swarm_.find(from);
    if (neighbour == nullptr || over_) return;
    on_others(message.others);
    note_answer(*neighbour);
    if (neighbour->dialled && !neighbour->answered) {
        context_.peer(from).on_round_trip(now - neighbour->since);
        measure_round_trip();
    }
    if (!size_) {
        if (message.size <= kBlobSizeMax) size_claims_[from] = message.size;
        neighbour->answered = true;
        settle_size(now, out);
        return;
    }
    // Who of the two is wrong is not known: sizes come from manifests, and those of other registries may say anything.
    if (message.size != *size_) {
        other_size_ = message.size;
        remove_neighbour(now, from, kRedialNotHere, out);
        swarm_.ban(from);  // from this blob only
        return;
    }
    if (!message.complete && message.chunks.count() != grid_.count()) return;
    if (stays_apart(now, from, message, out)) return;
    // It was not told of chunks that it had.
    const bool lost_some = neighbour->answered && !message.complete && neighbour->has.has_beyond(message.chunks);
    if (lost_some && opened_ && have_.set_count() > 0) send_map(from, out);
    if (neighbour->answered) picker_.on_map_gone(neighbour->has);
    neighbour->answered = true;
    neighbour->complete = message.complete;
    neighbour->had_all |= message.complete;
    neighbour->downloaded |= !message.complete;
    neighbour->offering = message.offering;
    neighbour->first_hand = message.first_hand;
    neighbour->has = message.complete ? ChunkMap(grid_.count(), true) : message.chunks;
    neighbour->quiet_since = now;
    neighbour->chain_retry = now;
    if (!message.offering) neighbour->offered.clear();
    if (message.offering && !takes_offers(*neighbour)) decline_offers(from, *neighbour, out);
    picker_.on_map(neighbour->has);
    if (!lost_some) return;
    call_off_withdrawn(now, from, neighbour->has, out);
    if (neighbour->had_all) return;
    neighbour->withdrew = true;
    trust_.on_withdrawn(from);
}

void Download::on_have(Instant now, const NodeId& from, const wire::Have& message, Outbox& out) {
    Neighbour* neighbour = swarm_.find(from);
    if (neighbour == nullptr || !neighbour->answered || !size_ || over_) return;
    if (!message.links.empty()) {
        take_new_links(now, from, *neighbour, message);
        take_deciding_links(now, from, message, out);
    }
    ChunkMap* const apart = kept_apart(from);
    for (const ChunkIndex chunk : message.chunks) {
        if (chunk >= grid_.count()) {
            blame(now, from, "claims chunk " + std::to_string(chunk) + " of " +
                                 std::to_string(grid_.count()), out);
            return;
        }
        if (apart != nullptr) {
            apart->set(chunk);
        } else if (neighbour->has.set(chunk)) {
            picker_.on_copy(chunk);
        }
    }
    neighbour->chain_retry = now;
    neighbour->chain_backoff = {};
}

/// Of a blob that passes through, what is offered is not what a reader waits for next, and nobody would get it from
/// here. Many whole copies in another zone would each send all of it across, and so would one beside the gateways.
bool Download::takes_offers(const Neighbour& neighbour) const {
    return window_ == 0 && (!neighbour.far || (swarm_.seeds() <= kScarceSeeds && !behind_gateways_));
}

/// It forgets this node then, and does not say when it is a source like any other again.
void Download::decline_offers(const NodeId& node, Neighbour& neighbour, Outbox& out) {
    context_.send(out, node, wire::Done{digest_});
    neighbour.offering = false;
    neighbour.offered.clear();
}

void Download::on_offer(Instant now, const NodeId& from, const wire::Offer& message, Outbox& out) {
    Neighbour* neighbour = swarm_.find(from);
    if (neighbour == nullptr || !neighbour->answered || !size_ || message.size != *size_ || over_) return;
    if (message.chunk >= grid_.count() || kept_apart(from) != nullptr) return;
    neighbour->quiet_since = now;
    if (!takes_offers(*neighbour)) return decline_offers(from, *neighbour, out);
    if (has(message.chunk)) {
        context_.send(out, from, wire::Have{digest_, {message.chunk}});
        return;
    }
    context_.peer(from).on_offer();
    if (neighbour->has.set(message.chunk)) picker_.on_copy(message.chunk);
    neighbour->chain_retry = now;
    neighbour->chain_backoff = {};
    auto& offered = neighbour->offered;
    if (offered.size() >= kOffersKept || std::ranges::contains(offered, message.chunk)) return;
    offered.push_back(message.chunk);
}

Instant Download::haves_due() const {
    if (fresh_since_ == Instant::never()) return fresh_since_;
    const Duration batch = pacing_.have_batch(context_.options);
    // No offer of a fetcher can be taken before its link is there.
    return fresh_since_ + (context_.offering.contains(digest_) ? std::min(batch, Pacing::kBatchShort) : batch);
}

void Download::flush_haves(Outbox& out) {
    fresh_since_ = Instant::never();
    for (auto& [node, neighbour] : swarm_.all()) {
        // Who offers counts copies; another complete holder needs to know nothing.
        if (neighbour.complete && !neighbour.offering) continue;
        wire::Have have{digest_, {}};
        add_new_links(neighbour, have);
        for (const ChunkIndex chunk : fresh_) {
            // Nor does anybody ask for what he has.
            if (!neighbour.offering && neighbour.has.has(chunk)) continue;
            have.chunks.push_back(chunk);
            if (chunk == deciding_) add_deciding_links(have);
            if (have.chunks.size() < wire::kHaveMax) continue;
            context_.send(out, node, std::exchange(have, {digest_, {}}));
        }
        if (!have.chunks.empty() || !have.links.empty()) context_.send(out, node, std::move(have));
    }
    fresh_.clear();
}

}  // namespace fastreg::transfer
