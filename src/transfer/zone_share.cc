#include "transfer/zone_share.h"

#include <algorithm>

#include "base/hash.h"

namespace fastreg::transfer {
namespace {

/// The finalizer of SplitMix64.
std::uint64_t weight(std::uint64_t node, ChunkIndex chunk) {
    std::uint64_t z = node + chunk * 0x9e3779b97f4a7c15ULL;
    z = (z ^ (z >> 30U)) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ (z >> 27U)) * 0x94d049bb133111ebULL;
    return z ^ (z >> 31U);
}

}  // namespace

void ZoneShare::divide(const Digest& digest, ChunkIndex count, const NodeId& self, const std::vector<NodeId>& others) {
    const std::uint64_t blob = xxh3_64(digest.bytes());
    std::vector<std::uint64_t> rivals;
    for (const NodeId& node : others) rivals.push_back(xxh3_64(node.bytes, blob));
    take_heaviest(count, xxh3_64(self.bytes, blob), rivals);
}

void ZoneShare::divide(const Digest& digest, ChunkIndex count, std::optional<std::size_t> lane, std::size_t lanes) {
    if (!lane) {
        mine_ = ChunkMap(count);
        return;
    }
    const std::uint64_t blob = xxh3_64(digest.bytes());
    std::vector<std::uint64_t> rivals;
    for (std::size_t other = 0; other < lanes; ++other) {
        if (other != *lane) rivals.push_back(blob + other);
    }
    take_heaviest(count, blob + *lane, rivals);
}

void ZoneShare::take_heaviest(ChunkIndex count, std::uint64_t me, const std::vector<std::uint64_t>& rivals) {
    mine_ = ChunkMap(count);
    for (ChunkIndex chunk = 0; chunk < count; ++chunk) {
        const std::uint64_t own = weight(me, chunk);
        const std::size_t fetchers = fetchers_ << (late_.empty() ? 0 : late_[chunk]);
        std::size_t heavier = 0;
        for (auto rival = rivals.begin(); rival != rivals.end() && heavier < fetchers; ++rival) {
            if (weight(*rival, chunk) > own) ++heavier;
        }
        if (heavier < fetchers) mine_.set(chunk);
    }
}

double ZoneShare::fraction() const {
    if (mine_.count() == 0) return 1;
    return static_cast<double>(std::max<ChunkIndex>(mine_.set_count(), 1)) / mine_.count();
}

void ZoneShare::widen() { fetchers_ = std::min(fetchers_ * 2, kFetchersMax); }

void ZoneShare::on_late(ChunkIndex chunk) {
    late_.resize(mine_.count());
    late_[chunk] = std::min<std::uint8_t>(late_[chunk] + 1, kLateMax);
}

}  // namespace fastreg::transfer
