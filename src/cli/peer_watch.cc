#include "cli/peer_watch.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

namespace fastreg::cli {
namespace {

/// Bytes count when a chunk ends, and a large one takes several frames.
constexpr std::size_t kRateFrames = 5;

using PeerRank = std::tuple<bool, bool, std::uint64_t, bool>;

PeerRank rank_of(const Json& peer) {
    const bool named = flag_at(peer, {"quarantined"}) || flag_at(peer, {"blamed"}) || flag_at(peer, {"silent"}) ||
                       flag_at(peer, {"slow"});
    return {flag_at(peer, {"self"}), named, number_at(peer, {"rate_in"}) + number_at(peer, {"rate_out"}),
            text_at(peer, {"state"}) != "alive"};
}

Json highest_ranked(const Json& peers, std::size_t rows) {
    using Place = std::pair<PeerRank, std::size_t>;
    std::vector<Place> places;
    for (const Json& peer : peers) places.emplace_back(rank_of(peer), places.size());
    std::ranges::stable_sort(places, std::greater<>(), &Place::first);
    places.resize(std::min(rows, places.size()));
    std::ranges::sort(places, {}, &Place::second);
    Json kept = Json::array();
    for (const auto& [rank, index] : places) kept.push_back(peers[index]);
    return kept;
}

}  // namespace

Json PeerWatch::frame(Instant now, const Json& peers, std::size_t rows) {
    auto before = std::exchange(before_, {});
    Json rated = Json::array();
    for (Json peer : peers) {
        if (!peer.is_object()) continue;
        const std::string id = text_at(peer, {"node_id"});
        const Totals is{now, number_at(peer, {"bytes_in"}), number_at(peer, {"bytes_out"})};
        std::deque<Totals>& frames = before_[id] = std::exchange(before[id], {});
        frames.push_back(is);
        const Totals was = frames.front();
        if (frames.size() > kRateFrames) frames.pop_front();
        const double seconds = seconds_of(std::max<Duration>(now - was.at, 1ms));
        const auto rate = [seconds](std::uint64_t from, std::uint64_t to) {
            return static_cast<std::uint64_t>(static_cast<double>(to - std::min(from, to)) / seconds);
        };
        peer["rate_in"] = rate(was.in, is.in);
        peer["rate_out"] = rate(was.out, is.out);
        rated.push_back(std::move(peer));
    }
    return highest_ranked(rated, rows);
}

}  // namespace fastreg::cli
