// How fast one node of a preheat gets on, and how long it will take yet, by its own reports. The speed of all nodes
// together says little of the end: the slowest one has most of its way before it when the others are done. And what is
// reported in a second says little of their speed: thousands report seldom. A value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/instant.h"

namespace fastreg::node {

class Progress {
  public:
    /// `came`: bytes so far, by a report of that moment. Fewer than before: it has begun anew.
    void on_report(Instant at, std::uint64_t came) {
        if (!reports_.empty() && came < reports_.back().came) reports_.clear();
        if (reports_.size() == kReportsMax) reports_.erase(reports_.begin() + 1);
        reports_.push_back({at, came});
        while (reports_.size() > 2 && tells_enough(reports_[1], kTimeLeftOver)) reports_.erase(reports_.begin());
    }
    /// Over the last 2 s, or between its last two reports. Nothing until some are far enough apart.
    [[nodiscard]] std::optional<double> bytes_per_second() const {
        if (reports_.empty() || reports_.back().at - reports_.front().at < kRateAfter) return std::nullopt;
        const auto is_old = [&](const Report& one) { return reports_.back().at - one.at >= kRateOver; };
        const auto from = std::find_if(reports_.rbegin(), reports_.rend(), is_old);
        return speed_since(from == reports_.rend() ? reports_.front() : *from);
    }
    /// For so many bytes, at its speed of the last 20 s; 0 while too little has been seen of it.
    [[nodiscard]] double seconds_for(std::uint64_t bytes) const {
        const auto from = std::ranges::find_if(reports_, [](const Report& one) { return one.came > 0; });
        if (from == reports_.end() || !tells_enough(*from, kSeenFor)) return 0;
        return static_cast<double>(bytes) / speed_since(*from);
    }

  private:
    struct Report {
        Instant at;
        std::uint64_t came = 0;
    };
    static constexpr Duration kRateAfter = 400ms;
    static constexpr Duration kRateOver = 2s;
    static constexpr Duration kTimeLeftOver = 20s;
    // A node that has its manifest and waits for its first chunk is not one that takes days.
    static constexpr Duration kSeenFor = 4s;
    static constexpr std::uint64_t kSeenBytes = 1U << 20U;
    static constexpr std::size_t kReportsMax = 64;

    [[nodiscard]] bool tells_enough(const Report& from, Duration span) const {
        return reports_.back().at - from.at >= span && reports_.back().came - from.came >= kSeenBytes;
    }
    [[nodiscard]] double speed_since(const Report& from) const {
        return static_cast<double>(reports_.back().came - from.came) / seconds_of(reports_.back().at - from.at);
    }

    std::vector<Report> reports_;  // the oldest first
};

}  // namespace fastreg::node
