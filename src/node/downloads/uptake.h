// Whether other nodes take the chunks that this one fetches from a registry. A fetcher whose chunks get to nobody only
// takes the registry's link from the one that the others would choose, so it lets them have its lease
// (docs/decisions/0073). A value.
#pragma once

#include <algorithm>
#include <optional>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::node {

class Uptake {
  public:
    static constexpr Duration kLeadMost = 8s;                // of a fetcher over a successor, at its own speed
    static constexpr Duration kCatchUpMost = 2 * kLeadMost;  // the successor may be slower

    /// A chunk has come from the registry.
    void on_fetched(Instant now) { untaken_since_ = std::min(untaken_since_, now); }
    /// One begins to go to a member. The maps of neighbours would not show it: none tells of a chunk to who has it.
    void on_taken(Instant now) {
        if (taken_at_) interval_ = std::max(now - *taken_at_, interval_ / 2);
        taken_at_ = now;
        untaken_since_ = Instant::never();
    }

    /// While nobody takes any: the chunk that a successor has to have come to, or this node would wait long for it.
    /// This node has come to `first`, at `rate` chunks a second.
    [[nodiscard]] std::optional<ChunkIndex> yields_at(Instant now, ChunkIndex first, double rate) const {
        if (untaken_since_ > now - std::max(kUntakenAfter, 2 * interval_)) return std::nullopt;
        return first - static_cast<ChunkIndex>(std::min<double>(first, rate * seconds_of(kLeadMost)));
    }

  private:
    static constexpr Duration kUntakenAfter = 1s;  // the others give a fetcher up after 1.5 s; it tells every 300 ms

    Instant untaken_since_ = Instant::never();
    std::optional<Instant> taken_at_;
    Duration interval_{};  // the longest of late between two that were taken
};

}  // namespace fastreg::node
