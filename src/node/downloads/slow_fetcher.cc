#include "node/downloads/slow_fetcher.h"

#include <algorithm>

#include "node/downloads/slow_members.h"
#include "node/downloads/uptake.h"

namespace fastreg::node {
namespace {

constexpr double kChunksQueued = 2;       // at an uplink that is full
constexpr std::uint64_t kBehindMost = 8;  // chunks; a node that lacks more of a neighbour's is slow by itself

bool holds_all_up(const SlowFetcher::Look& look, const transfer::PeerView& fetcher) {
    // Behind a thin link between zones any fetcher would be as slow for the other side.
    if (!fetcher.neighbour || fetcher.far) return false;
    if (!is_worth_a_request(look.pace.now, std::min(look.pace.line, look.limit), look.all.left)) return false;
    const double between_chunks = static_cast<double>(look.all.chunk_size) / look.pace.now;
    if (seconds_of(fetcher.chunk_takes) < kChunksQueued * between_chunks) return false;
    return std::ranges::none_of(look.pull.peers, [&](const transfer::PeerView& peer) {
        return peer.node != fetcher.node && peer.ahead > kBehindMost;
    });
}

}  // namespace

bool SlowFetcher::should_take_over(Instant now, const Look& look) {
    const auto fetcher = std::ranges::find(look.pull.peers, look.fetcher, &transfer::PeerView::node);
    if (fetcher_.known() && fetcher_ != look.fetcher) catches_up_until_ = now + Uptake::kCatchUpMost;
    fetcher_ = look.fetcher;
    if (tried_ || now < catches_up_until_ || fetcher == look.pull.peers.end() || !holds_all_up(look, *fetcher)) {
        since_ = Instant::never();
        return false;
    }
    since_ = std::min(since_, now);
    tried_ = now >= since_ + 2 * fetcher->chunk_takes;
    return tried_;
}

}  // namespace fastreg::node
