#include "node/downloads/slow_members.h"

#include <algorithm>

namespace fastreg::node {
namespace {

constexpr Duration kSilent = 2s;  // at 10 s the pull would fail
constexpr double kTimesFaster = 2;
constexpr double kSecondsLeft = 5;  // at the pace of the members; less is not worth a request
constexpr double kTimesHelps = 1.25;
constexpr Duration kBadDayLasts = 120s;  // a registry that was slow is not tried, and so not measured again
// Bytes a second, while nothing is measured.
constexpr double kRegistryGuess = 100e6;
constexpr double kLineGuess = 4e6;
/// Neighbours that download, too, or did. Among them no guess is needed: Intake sees what the line can do.
constexpr std::ptrdiff_t kCrowd = 3;

/// What this node's line is known, or taken, to carry at least.
double line_of(const transfer::DownloadView& pull, const Pace& pace, const RegistrySpeed& registry) {
    const auto downloads = [](const transfer::PeerView& peer) { return peer.chunks > 0 && peer.downloaded; };
    const double guess = std::ranges::count_if(pull.peers, downloads) >= kCrowd ? 0 : kLineGuess;
    return std::max({guess, pace.line, registry.measured.value_or(0)});
}

}  // namespace

bool members_are_silent(const transfer::DownloadView& pull) {
    // In a crowd a whole copy has no place for everybody at first, and says so. Of a neighbour with a part it is the
    // last word on some chunk, however long ago.
    return pull.without_source >= kSilent && std::ranges::none_of(pull.peers, [](const transfer::PeerView& peer) {
               return peer.said == transfer::Said::busy && (peer.complete || peer.chunks == 0);
           });
}

bool is_worth_a_request(double pace, double could, std::uint64_t left) {
    if (pace < 1) return false;  // it waits for its turn
    return pace * kTimesFaster < could && static_cast<double>(left) > pace * kSecondsLeft;
}

bool members_are_slow(const transfer::DownloadView& pull, const Pace& pace, std::uint64_t left,
                      const RegistrySpeed& registry) {
    double gives = registry.measured.value_or(kRegistryGuess);
    if (registry.age >= kBadDayLasts) gives = std::max(gives, kRegistryGuess);
    return is_worth_a_request(pace.now, std::min({gives, registry.limit, line_of(pull, pace, registry)}), left);
}

bool registry_helps(double before, double with_it) { return with_it >= before * kTimesHelps; }

}  // namespace fastreg::node
