#include "node/downloads/uptake.h"

#include <algorithm>
#include <utility>

namespace fastreg::node {
namespace {

constexpr Duration kUntakenAfter = 1s;  // the others give a fetcher up after 1.5 s, and it tells every 300 ms
constexpr Duration kLeadMost = 8s;      // so long a successor takes to catch up; it is waited for 15 s

}  // namespace

void Uptake::look(Instant now, ChunkIndex own, std::map<NodeId, ChunkIndex> neighbours) {
    const auto keeps_up = [&](const auto& one) {
        const auto before = neighbours_.find(one.first);
        return one.second == own || (before != neighbours_.end() && one.second > before->second);
    };
    if (own == 0 || taken_at_ == Instant::never() || std::ranges::any_of(neighbours, keeps_up)) taken_at_ = now;
    neighbours_ = std::move(neighbours);
}

std::optional<ChunkIndex> Uptake::yields_at(Instant now, ChunkIndex first, double rate) const {
    if (taken_at_ > now - kUntakenAfter) return std::nullopt;
    return first - static_cast<ChunkIndex>(std::min<double>(first, rate * seconds_of(kLeadMost)));
}

}  // namespace fastreg::node
