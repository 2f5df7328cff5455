#include "node/downloads/slow_members.h"

#include <algorithm>

#include "base/grid.h"

namespace fastreg::node {
namespace {

constexpr Duration kSilent = 2s;   // no member that has a missing chunk answers; at 10 s the pull would fail
constexpr Duration kSettled = 5s;  // until the pace of the members tells something: a crowd begins slowly
constexpr double kTimesFaster = 4;
constexpr double kSecondsLeft = 10;  // at the pace of the members; less is not worth a request

}  // namespace

bool slower_than_registry(const transfer::DownloadView& pull, Instant now, double registry) {
    if (pull.without_source >= kSilent) {
        // In a crowd a whole copy has no place for everybody at first, and says so. Of a neighbour with a part it is
        // the last word on some chunk, however long ago.
        return std::ranges::none_of(pull.peers, [](const transfer::PeerView& peer) {
            return peer.said == transfer::Said::busy && (peer.complete || peer.chunks == 0);
        });
    }
    if (!pull.size || pull.bytes_per_second < 1 || now < pull.since + kSettled) return false;
    const auto chunk = static_cast<double>(ChunkGrid(*pull.size).chunk_size());
    // Large chunks come seconds apart: between two of them the last seconds say little.
    const double since_it_began = static_cast<double>(pull.came) / seconds_of(now - pull.since);
    const double pace = std::max(pull.bytes_per_second, since_it_began);
    const double left = static_cast<double>(pull.chunks - pull.have) * chunk;
    return pace * kTimesFaster < registry && left > pace * kSecondsLeft;
}

}  // namespace fastreg::node
