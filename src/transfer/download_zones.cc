// What is asked of other zones: this node's share of the chunks, and more when those of the others do not come.
#include <algorithm>

#include "base/hash.h"
#include "transfer/beyond_share.h"
#include "transfer/download.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kDivideEvery = 250ms;  // and at once when another holder is heard of
constexpr Duration kPatienceMin = 500ms;
constexpr int kSpreadWithin = 8;  // tau: from the node that fetched a chunk to a neighbour of this one
constexpr int kCrossWithin = 3;   // times what a chunk from there takes
/// Times. A gateway that looks too soon has one chunk cross twice, not all.
constexpr int kGatewaysSooner = 2;
/// Times the quickest far peer. Such a one is slow by itself, and not by the link that they share.
constexpr int kSlowByItself = 12;
constexpr std::size_t kManySources = SIZE_MAX;  // none of them gets a whole pipeline
constexpr unsigned kPacedSlack = 2;  // times: who gets half of what its limit allows does not fetch for others

}  // namespace

void Download::take_place_in_zone(const std::vector<Holder>& holders) {
    const auto is_ahead = [&](const Holder& holder) { return !holder.complete && context_.near(holder.node); };
    const auto ahead = static_cast<std::size_t>(std::ranges::count_if(holders, is_ahead));
    zone_place_.on_ahead(ahead, xxh3_64(context_.self.bytes));
    if (zone_place_.counts(context_.near_members, ahead)) behind_gateways_ = !zone_place_.lane();
}

bool Download::whole_nearby(Instant now) const {
    return std::ranges::any_of(swarm_.all(), [&](const auto& entry) {
        const auto& [node, neighbour] = entry;
        const bool whole = neighbour.answered ? neighbour.complete : swarm_.listed_complete(node);
        return whole && is_near_source(now, node, neighbour) && !context_.peer(node).doubtful(now);
    });
}

std::vector<Download::Choice> Download::choices_near_first(Instant now) {
    if (swarm_.far_count() == 0 || now >= near_first_.far_from() || !whole_nearby(now)) return choices(now, sources());
    const auto near = std::ranges::count_if(swarm_.all(), [&](const auto& entry) {
        return !entry.second.far && entry.second.answered && useful(entry.second);
    });
    const std::size_t source_count = near_first_.near_has_given() ? static_cast<std::size_t>(near) : kManySources;
    std::vector<Choice> peers = choices(now, source_count);
    std::erase_if(peers, [](const Choice& choice) { return choice.neighbour->far; });
    if (std::ranges::none_of(peers, [](const Choice& choice) { return choice.neighbour->complete; })) {
        near_first_.on_near_wanted(now);
    }
    return peers;
}

void Download::note_zone_of_chunk(Instant now, const Request& request) {
    const bool more = std::ranges::any_of(requests_.all(), [&](const Request& other) {
        return other.at_peer && other.id != request.id && context_.near(other.from);
    });
    if (context_.near(request.from)) return near_first_.on_near_chunk(now, now - request.sent, more);
    near_first_.on_far_chunk(now - request.sent);
    if (!more) time_near_copies_anew(now);
}

void Download::time_near_copies_anew(Instant now) {
    for (auto& [node, neighbour] : swarm_.all()) {
        const Peer& peer = context_.peer(node);
        if (neighbour.far || !neighbour.complete || neighbour.offering || peer.service() == Duration{}) continue;
        if (peer.doubtful(now) || !peer.usable(now)) continue;
        const bool passed_over = lags(node) || now >= near_first_.far_from();
        if (passed_over && near_first_.time_anew(peer.idle(now), peer.service())) neighbour.was_stale = false;
    }
}

void Download::share_with_zone(Instant now) {
    if (!opened_ || window_ > 0 || swarm_.far_count() == 0) return;
    if (now < divided_at_ + kDivideEvery && swarm_.heard_of() == divided_among_) return;
    const Duration crossing = paced_crossing_time();
    std::vector<NodeId> others = swarm_.near_downloaders(context_);
    const bool by_place = zone_place_.counts(context_.near_members, others.size());
    gateway_ = by_place && zone_place_.lane();
    behind_gateways_ = by_place && !gateway_;
    const Duration usual = pacing_.tau() * kSpreadWithin + crossing * kCrossWithin;
    if (now >= abroad_.at + std::max(kPatienceMin, gateway_ ? usual / kGatewaysSooner : usual)) {
        if (!by_place) {
            if (faster_alone(now, crossing)) zone_share_.widen();
        } else if (gateway_) {
            note_late_chunks(now);
        } else {
            zone_place_.on_look(have_.set_count() == abroad_.had && abroad_.chunks.has(have_.first_missing()));
        }
        look_abroad(now);
    }
    if (by_place) {
        zone_share_.divide(digest_, grid_.count(), zone_place_.lane(), ZonePlace::kGateways);
    } else {
        std::erase_if(others, [&](const NodeId& node) { return lags(node); });
        zone_share_.divide(digest_, grid_.count(), context_.self, others);
    }
    divided_at_ = now;
    divided_among_ = swarm_.heard_of();
}

Duration Download::crossing_time() const {
    Duration longest{};
    for (const auto& [node, neighbour] : swarm_.all()) {
        const Peer* peer = neighbour.far ? context_.find_peer(node) : nullptr;
        if (peer != nullptr) longest = std::max(longest, peer->service());
    }
    return longest;
}

Duration Download::paced_crossing_time() const {
    const std::uint64_t rate = context_.options.receiving ? context_.options.receiving->rate() : 0;
    if (rate == 0) return crossing_time();
    const std::uint64_t bytes = std::uint64_t{grid_.chunk_size()} * context_.downloads * kPacedSlack;
    return std::max<Duration>(crossing_time(), std::chrono::microseconds(bytes * 1'000'000 / rate));
}

void Download::look_abroad(Instant now) {
    abroad_ = {now, ChunkMap(grid_.count()), have_.set_count(), have_.first_missing()};
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.far) continue;
        for (ChunkIndex i = neighbour.has.first_set(); i < neighbour.has.count(); i = neighbour.has.first_set(i + 1)) {
            abroad_.chunks.set(i);
        }
    }
    const auto to_fetch = [&](ChunkIndex i) { return abroad_.chunks.has(i) && zone_share_.has(i) && !have_.has(i); };
    while (abroad_.own_front < grid_.count() && !to_fetch(abroad_.own_front)) ++abroad_.own_front;
}

/// All gateways fetch in order, over the same link: what this one has passed is not late for want of room there.
void Download::note_late_chunks(Instant now) {
    for (ChunkIndex i = have_.first_missing(); i < abroad_.own_front; i = have_.first_missing(i + 1)) {
        if (abroad_.chunks.has(i) && picker_.is_open(i) && !is_near(now, i)) zone_share_.on_late(i);
    }
}

Instant Download::beyond_share_from() const {
    if (behind_gateways_ || zone_share_.fraction() == 1 || !pacing_.measured()) return Instant::never();
    BeyondShare rule{.gateway = gateway_,
                     .silent_after = context_.silent_after(),
                     .silent_after_least = context_.options.silent_after};
    for (const auto& [node, neighbour] : swarm_.all()) {
        const Peer* peer = neighbour.far ? context_.find_peer(node) : nullptr;
        if (peer == nullptr || peer->service().count() == 0) continue;
        rule.quickest = std::min(rule.quickest.value_or(Duration::max()), peer->service());
    }
    const auto after = rule.after();
    return after ? context_.standstill.from(*after) : Instant::never();
}

/// Each node asks for one chunk at a time, drawn by lot.
bool Download::ask_beyond_share(Instant now, const std::vector<Choice>& peers, Outbox& out) {
    if (now < beyond_share_from() || asked_abroad() > 0) return false;
    for (const Choice& choice : peers) {
        if (!choice.neighbour->far) continue;
        const auto chunk = picker_.rarest(choice.neighbour->has, {0, trust_.usable_end()}, context_.rng);
        if (!chunk || is_near(now, *chunk)) continue;
        ask(now, *choice.node, *chunk, false, false, out);
        return true;
    }
    return false;
}

bool Download::is_near_source(Instant now, const NodeId& node, const Neighbour& neighbour) const {
    return !neighbour.far && !neighbour.offering && !goes_by_old_chain(neighbour) && !lags(node) &&
           !context_.peer(node).quarantined(now);
}

bool Download::is_near(Instant now, ChunkIndex chunk) const {
    return std::ranges::any_of(swarm_.all(), [&](const auto& entry) {
        return entry.second.has.has(chunk) && is_near_source(now, entry.first, entry.second);
    });
}

bool Download::faster_alone(Instant now, Duration crossing) const {
    const ChunkIndex first = have_.first_missing();
    if (!abroad_.chunks.has(first) || zone_share_.has(first)) return false;
    if (asked_abroad() > 0 || load_abroad() > 0) return false;
    // On a link that is full each chunk takes long, and many arrive meanwhile: more fetchers would only slow it down.
    const auto alone = crossing.count() == 0 ? 1 : (now - abroad_.at) / crossing;
    if (have_.set_count() < abroad_.had + alone) return true;
    // Much comes, but readers wait for the share of one that is gone.
    return first < abroad_.first_missing + alone && picker_.is_open(first) && !is_near(now, first);
}

/// Those that seem silent, too: they may wait at the link between the zones, and others would wait behind them.
std::size_t Download::asked_abroad() const {
    return static_cast<std::size_t>(std::ranges::count_if(requests_.all(), [&](const Request& request) {
        return request.at_peer && !context_.near(request.from);
    }));
}

std::size_t Download::load_abroad() const {
    const auto service_of = [&](const NodeId& node) {
        const Peer* peer = context_.find_peer(node);
        return peer == nullptr ? Duration{} : peer->service();
    };
    Duration quickest = Duration::max();
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (neighbour.far && service_of(node).count() > 0) quickest = std::min(quickest, service_of(node));
    }
    std::size_t load = 0;
    for (const auto& [node, requests] : context_.abroad.by_peer()) {
        if (swarm_.find(node) != nullptr && service_of(node) / kSlowByItself <= quickest) load += requests;
    }
    return load;
}

/// Whole pipelines of all nodes would queue at the link between the zones, for longer than a peer may be silent.
bool Download::room_abroad() const {
    if (zone_share_.fraction() < 1 && load_abroad() >= 2 * outstanding_limit()) return false;
    return static_cast<double>(asked_abroad()) < 2 * zone_share_.fraction() * static_cast<double>(outstanding_limit());
}

bool Download::gives(const Neighbour& neighbour, ChunkIndex chunk) const {
    return neighbour.has.has(chunk) && (!neighbour.far || window_ > 0 || zone_share_.has(chunk));
}

bool Download::is_left_to_near(Instant now, ChunkIndex chunk) const {
    return now < near_first_.far_from() && is_near(now, chunk);
}

std::optional<ChunkIndex> Download::first_of_share(Instant now, const Neighbour& far, ChunkPicker::Range range) const {
    ChunkMap wanted = far.has;
    if (now < near_first_.far_from()) {
        for (const auto& [node, neighbour] : swarm_.all()) {
            if (is_near_source(now, node, neighbour)) wanted.clear_all_of(neighbour.has);
        }
    }
    for (auto chunk = picker_.first(wanted, range); chunk; chunk = picker_.first(wanted, {*chunk + 1, range.end})) {
        if (zone_share_.has(*chunk)) return chunk;
    }
    return {};
}

void Download::on_zone_known(const NodeId& node) {
    if (Neighbour* const neighbour = swarm_.find(node)) neighbour->far = !context_.near(node);
}

}  // namespace fastreg::transfer
