// Whom a download could ask: look-ups, the nodes it dials, when it needs more of them, when one goes.
#include <algorithm>

#include "transfer/download.h"
#include "transfer/download_times.h"
#include "transfer/succession.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kInVain = 2s;  // without a source; it leaves time to try others before the download is given up
/// Without a source, as all neighbours may be while a busy whole copy sends other blobs.
constexpr Duration kDialWholeCopyAfter = 4s;
constexpr Duration kForEachOtherBlob = 1s;  // that a whole copy which does not answer is waited for longer

/// A whole copy that has lost its links hashes its file for them, maybe behind other files and on a slow disk.
Duration time_to_hash(std::uint64_t size) {
    constexpr std::uint64_t kBytesPerSecond = 20'000'000;
    return 30s + std::chrono::seconds(size / kBytesPerSecond);
}

}  // namespace

void Download::look_up(Instant now, Outbox& out) {
    out.push_back(LookUp{digest_, now >= alive_at_ + kInVain});
    next_lookup_ = now + context_.options.lookup_max;  // should the answer get lost
}

void Download::on_holders(Instant now, std::optional<std::uint64_t> size,
                          const std::vector<Holder>& holders, Outbox& out) {
    if (over_) return;
    on_lookup_ended(now);
    for (const Holder& holder : holders) on_holder(holder);
    take_place_in_zone(holders);
    if (size && !size_) {
        size_claims_.clear();
        set_size(now, *size, out);
    }
}

void Download::on_holder(const Holder& holder) {
    if (!over_ && holder.node != context_.self) swarm_.on_candidate(holder.node, holder.complete, holder.guessed);
}

void Download::on_others(const std::vector<NodeId>& nodes) {
    for (const NodeId& node : nodes) {
        if (node.known() && swarm_.takes_hearsay(node)) on_holder({node, false});
    }
}

void Download::on_lookup_ended(Instant now) {
    in_line_until_ = {};
    next_lookup_ = now + lookup_wait_;
    lookup_wait_ = std::min(lookup_wait_ * 2, context_.options.lookup_max);
}

// Pauses double, so the last try may be 5 s old when a download is given up: who has just come would be refused
// though a holder is back.
void Download::try_again(Instant now, Outbox& out) {
    if (over_ || now < std::max(alive_at_, tried_again_) + kRedial || has_source(now)) return;
    tried_again_ = now;
    lookup_wait_ = context_.options.lookup_first;
    look_up(now, out);
    swarm_.dial_all_again_by(now);
    dial(now, out);
}

bool Download::is_jammed(Instant now) const {
    return context_.jam.holds_up(now, now - alive_at_, context_.standstill.stood(now));
}

void Download::dial_in_jam(Instant now, Outbox& out) {
    not_given_up_before_ = std::max(not_given_up_before_, now + Jam::kRecovery);
    while (context_.jam.may_dial(now, context_.downloads, context_.rng)) {
        const auto node = swarm_.dial_any(now, context_, context_.jam.named_first(context_.rng));
        if (!node) return;
        context_.jam.on_dialled(now);
        on_dialled(*node, false, out);
    }
}

void Download::dial(Instant now, Outbox& out) {
    if (is_jammed(now)) return dial_in_jam(now, out);
    std::vector<NodeId> nodes = swarm_.dial(now, context_, behind_gateways_);
    if (!source_in_sight_ && now >= alive_at_ + kDialWholeCopyAfter) {
        if (const auto node = swarm_.dial_whole_copy(now, context_)) nodes.push_back(*node);
    }
    // A blob that passes through is given to nobody: the displaced would get nothing here.
    for (const NodeId& node : nodes) on_dialled(node, window_ == 0 && preemption_.claim(node, swarm_, context_), out);
}

void Download::on_dialled(const NodeId& node, bool as_newcomer, Outbox& out) {
    Neighbour& neighbour = *swarm_.find(node);
    if (size_) neighbour.has = ChunkMap(grid_.count());
    greet(node, out, as_newcomer);
    // A blob of one chunk: ask at once, the map would cost a round trip. A wrong guess costs a NotHere.
    // Not of one that was out of reach: each guess would count as a source, and the download never be given up.
    if (size_ && grid_.count() == 1 && swarm_.likely_complete(node)) assume_whole(neighbour);
}

void Download::note_answer(const Neighbour& neighbour) {
    if (neighbour.dialled && !neighbour.answered) context_.jam.on_answer();
}

void Download::make_place_for(Instant now, const NodeId& newcomer, Outbox& out) {
    if (upstream_chunks_ > 0) return;  // everybody dials a fetcher, and its neighbours have offers open
    const auto displaced = Preemption::displaced_by(newcomer, swarm_, context_);
    if (!displaced || kept_apart(*displaced) != nullptr) return;  // that one may have the true chain
    remove_neighbour(now, *displaced, kRedial, out);
    context_.send(out, *displaced, wire::Busy{0, digest_, {newcomer}});
}

void Download::on_no_place(Instant now, const NodeId& at, const wire::Busy& message, Outbox& out) {
    const Neighbour* neighbour = swarm_.find(at);
    if (neighbour == nullptr || !neighbour->dialled || neighbour->won_trial) return;
    note_answer(*neighbour);
    const bool displaced = neighbour->answered && message.try_instead.size() == 1;
    if (message.whole) on_no_place_at_whole_copy(now);
    swarm_.note_busy(now, at);
    remove_neighbour(now, at, kRedial, out);
    if (displaced && swarm_.dial_this(now, message.try_instead.front(), context_)) {
        on_dialled(message.try_instead.front(), false, out);
    } else {
        swarm_.on_no_place(now);
    }
}

void Download::on_no_place_at_whole_copy(Instant now) {
    alive_at_ = now;
    // Its uplink is full, too: TCP may have to send its next word several times.
    not_given_up_before_ = now + 2 * context_.options.no_source_timeout;
}

void Download::on_upstream_asked(Instant now) {
    not_given_up_before_ = std::max(not_given_up_before_, now + context_.options.no_source_timeout);
}

void Download::on_no_answer_of_whole_copy() {
    const Duration usual = context_.options.no_source_timeout;
    const Duration for_others = std::min<Duration>(kForEachOtherBlob * (context_.downloads - 1), 2 * usual);
    not_given_up_before_ = std::max(not_given_up_before_, alive_at_ + usual + for_others);
}

void Download::assume_whole(Neighbour& neighbour) {
    neighbour.answered = true;
    neighbour.complete = true;
    neighbour.has = ChunkMap(grid_.count(), true);
    picker_.on_map(neighbour.has);
}

void Download::greet(const NodeId& node, Outbox& out, bool as_newcomer) {
    context_.send(out, node,
                  wire::Interest{digest_, size_.value_or(0), swarm_.seeds(), swarm_.place_of(node), as_newcomer});
    if (size_ && opened_ && window_ == 0 && have_.set_count() != 0) send_map(node, out);
}

void Download::on_done(Instant now, const NodeId& from, Outbox& out) {
    if (swarm_.find(from) == nullptr) return;
    swarm_.note(from, Said::ended);
    remove_neighbour(now, from, kRedialNotHere, out);
}

void Download::remove_neighbour(Instant now, const NodeId& node, Duration back_off, Outbox& out) {
    forget_requests_of(node, true, out);
    Neighbour* neighbour = swarm_.find(node);
    if (neighbour != nullptr && neighbour->answered && size_) picker_.on_map_gone(neighbour->has);
    if (neighbour != nullptr) dissent_.erase(node);
    swarm_.remove(now, node, back_off);
    if (few_sources()) {
        lookup_wait_ = context_.options.lookup_first;
        next_lookup_ = std::min(next_lookup_, now + lookup_wait_);
    }
    settle_size(now, out);
}

void Download::on_node_gone(Instant now, const NodeId& node, Outbox& out) {
    if (over_) return;
    forget_requests_of(node, false, out);
    dissent_.erase(node);
    swarm_.note(node, Said::link_lost);
    if (swarm_.find(node) != nullptr) lose_neighbour(now, node, out);
}

void Download::lose_neighbour(Instant now, const NodeId& node, Outbox& out) {
    // The pauses between tries double; those of the last source would outlast its absence, and the download.
    remove_neighbour(now, node, kRedial, out);
    if (!has_source(now)) swarm_.dial_again_by(node, now + kRedial);
}

std::size_t Download::sources() const {
    std::size_t count = 0;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.answered && !neighbour.offering && useful(neighbour)) ++count;
    }
    return count;
}

bool Download::few_sources() const {
    std::size_t count = 0;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.answered && useful(neighbour) && ++count >= 3) return false;
    }
    return true;
}

/// They may all be slow, and another holder or a registry quicker. A crowd does not ask: it is thousands.
bool Download::is_long_from_whole_copies(Instant now) const {
    const auto whole = std::ranges::count_if(swarm_.all(), [](const auto& entry) { return entry.second.complete; });
    return now >= since_ + context_.options.lookup_max && whole * 2 >= std::ssize(swarm_.all());
}

bool Download::useful(const Neighbour& neighbour) const {
    if (neighbour.complete) return true;
    const std::vector<ChunkIndex> waited_for = heads_passing();
    if (waited_for.empty()) return neighbour.has.has_beyond(have_);
    return std::ranges::any_of(waited_for, [&](ChunkIndex head) { return neighbour.has.has(head); });
}

bool Download::has_source(Instant now) const {
    const std::vector<ChunkIndex> waited_for = heads_passing();
    if (waited_for.empty()) return has_source_of(now, {0, grid_.count()});
    // For each: readers that begin anew, and have sources, would keep one that has none waiting for ever.
    return std::ranges::all_of(waited_for, [&](ChunkIndex head) { return has_source_of(now, {head, head + 1}); });
}

bool Download::has_source_of(Instant now, ChunkPicker::Range range) const {
    // Who has a chunk has its links, and those that come count as progress. One that tells only of chunks that still
    // need them may just say so; a whole copy alone has a reason to be late.
    const auto only_words = [&](const NodeId& node, const Neighbour& neighbour) {
        const bool late = neighbour.owes_links(now, time_to_hash(size_.value_or(0)));
        if (neighbour.complete && !late && trust_.may_give(node, true)) return false;
        const ChunkMap& has = neighbour.has;
        for (ChunkIndex i = has.first_set(range.first); i < range.end && trust_.usable(i); i = has.first_set(i + 1)) {
            if (!have_.has(i)) return false;
        }
        return true;
    };
    return std::ranges::any_of(swarm_.all(), [&](const auto& entry) {
        const Peer* peer = context_.find_peer(entry.first);
        if (peer != nullptr && (peer->on_probation_after(since_) || peer->quarantined(now))) return false;
        return entry.second.answered && !only_words(entry.first, entry.second);
    });
}

bool Download::successor_waits(Instant now) const {
    Succession succession{.without_chunk = now - stored_at_, .chunk_takes = pacing_.tau()};
    for (ChunkIndex i = have_.first_missing(); trust_.usable(i) && (have_.has(i) || is_near(now, i)); ++i) {
        if (++succession.in_vain == Succession::kWorthWaiting) break;
    }
    return succession.waits();
}

std::vector<NodeId> Download::others_with(ChunkIndex chunk, const NodeId& asker) {
    std::vector<NodeId> nodes;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (node == asker || !neighbour.answered || neighbour.offering) continue;
        if (chunk >= grid_.count() || neighbour.has.has(chunk)) nodes.push_back(node);
    }
    context_.rng.shuffle(nodes);
    if (nodes.size() > wire::kTryMax) nodes.resize(wire::kTryMax);
    return nodes;
}

}  // namespace fastreg::transfer
