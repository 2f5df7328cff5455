// What is asked of other zones: this node's share of the chunks, and more when those of the others do not come.
#include <algorithm>

#include "transfer/download.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kDivideEvery = 250ms;  // and at once when another holder is heard of
constexpr Duration kPatienceMin = 500ms;
constexpr int kSpreadWithin = 8;  // tau: from the node that fetched a chunk to a neighbour of this one
constexpr int kCrossWithin = 3;   // times what a chunk from there takes

}  // namespace

void Download::share_with_zone(Instant now) {
    if (!opened_ || window_ > 0 || swarm_.far_count() == 0) return;
    if (now < divided_at_ + kDivideEvery && swarm_.heard_of() == divided_among_) return;
    const Duration crossing = crossing_time();
    if (now >= abroad_.at + std::max(kPatienceMin, pacing_.tau() * kSpreadWithin + crossing * kCrossWithin)) {
        if (faster_alone(now, crossing)) zone_share_.widen();
        look_abroad(now);
    }
    zone_share_.divide(digest_, grid_.count(), context_.self, swarm_.near_downloaders(context_));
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

void Download::look_abroad(Instant now) {
    abroad_ = {now, ChunkMap(grid_.count()), have_.set_count(), have_.first_missing()};
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.far) continue;
        for (ChunkIndex i = neighbour.has.first_set(); i < neighbour.has.count(); i = neighbour.has.first_set(i + 1)) {
            abroad_.chunks.set(i);
        }
    }
}

bool Download::faster_alone(Instant now, Duration crossing) const {
    const ChunkIndex first = have_.first_missing();
    if (!abroad_.chunks.has(first) || zone_share_.has(first) || asked_abroad() > 0) return false;
    // On a link that is full each chunk takes long, and many arrive meanwhile: more fetchers would only slow it down.
    const auto alone = crossing.count() == 0 ? 1 : (now - abroad_.at) / crossing;
    if (have_.set_count() < abroad_.had + alone) return true;
    // Much comes, but readers wait for the share of one that is gone.
    if (first >= abroad_.first_missing + alone || !picker_.is_open(first)) return false;
    return std::ranges::none_of(swarm_.all(), [&](const auto& entry) {
        const Neighbour& neighbour = entry.second;
        return !neighbour.far && !neighbour.offering && neighbour.has.has(first);
    });
}

/// Those that seem silent, too: they may wait at the link between the zones, and others would wait behind them.
std::size_t Download::asked_abroad() const {
    return static_cast<std::size_t>(std::ranges::count_if(requests_.all(), [&](const Request& request) {
        return request.at_peer && !context_.near(request.from);
    }));
}

/// Whole pipelines of all nodes would queue at the link between the zones, for longer than a peer may be silent.
bool Download::room_abroad() const {
    return static_cast<double>(asked_abroad()) < 2 * zone_share_.fraction() * static_cast<double>(outstanding_limit());
}

bool Download::gives(const Neighbour& neighbour, ChunkIndex chunk) const {
    return neighbour.has.has(chunk) && (!neighbour.far || window_ > 0 || zone_share_.has(chunk));
}

std::optional<ChunkIndex> Download::first_of_share(const Neighbour& far, ChunkPicker::Range range) const {
    for (auto chunk = picker_.first(far.has, range); chunk; chunk = picker_.first(far.has, {*chunk + 1, range.end})) {
        if (zone_share_.has(*chunk)) return chunk;
    }
    return {};
}

}  // namespace fastreg::transfer
