#include "transfer/second_copies.h"

#include <algorithm>

namespace fastreg::transfer {
namespace {

using Situation = SecondCopies::Situation;

constexpr int kHedgeAfter = 3;  // p90 of the peer
constexpr int kStuckAfter = 8;  // tau
constexpr Duration kStuckMin = 500ms;

bool all_older(const Situation& at, ChunkIndex chunk, Duration age) {
    const Instant sent = at.requests.last_sent(chunk);
    return sent != Instant::never() && at.now >= sent + age;
}

/// Every request for it is so old that no share holds another one back: a node that trickles must not keep chunks for
/// ever, however many it was given.
bool stuck(const Situation& at, ChunkIndex chunk) {
    return all_older(at, chunk, std::max(kStuckMin, at.tau * kStuckAfter));
}

/// `share` of the blob has room for it; for the first duplicate it always has.
bool within_share(const Situation& at, ChunkIndex chunk, double share, std::uint64_t spent) {
    const std::uint64_t after = spent + at.grid.size_of(chunk);
    return spent == 0 || static_cast<double>(after) <= share * static_cast<double>(at.grid.blob_size());
}

}  // namespace

std::vector<ChunkIndex> SecondCopies::for_endgame(const Situation& at, ChunkIndex missing) const {
    const bool near_end = missing <= at.options.endgame_chunks;
    std::vector<std::pair<Instant, ChunkIndex>> old;
    for (const Request& request : at.requests.all()) {
        if (!all_older(at, request.chunk, at.tau * kEndgameAfter)) continue;  // a second peer may be slow, too
        const bool within = near_end && within_share(at, request.chunk, at.options.endgame_share, endgame_bytes_);
        if (within || stuck(at, request.chunk)) old.emplace_back(request.sent, request.chunk);
    }
    std::ranges::sort(old);
    std::vector<ChunkIndex> chunks;
    for (const auto& [sent, chunk] : old) chunks.push_back(chunk);
    return chunks;
}

bool SecondCopies::for_hedge(const Situation& at, const Request& request, Duration p90) const {
    if (!request.at_peer || at.now < request.sent + hedge_after(at.tau, p90, at.options)) return false;
    if (stuck(at, request.chunk)) return true;
    return at.requests.copies(request.chunk) == 1 &&
           within_share(at, request.chunk, at.options.hedge_share, hedge_bytes_);
}

Duration SecondCopies::hedge_after(Duration tau, Duration p90, const Options& options) {
    return std::max(options.hedge_floor, (p90.count() > 0 ? p90 : tau) * kHedgeAfter);
}

}  // namespace fastreg::transfer
