// How long one node of a preheat will take yet, at the speed that it has had since its first bytes came. The speed of
// all nodes together says little of the end: the slowest one has most of its way before it when the others are done.
#pragma once

#include <cstdint>

#include "base/instant.h"

namespace fastreg::node {

class TimeLeft {
  public:
    /// `came`: bytes so far, by a report of that moment. Fewer than before: it has begun anew.
    void on_report(Instant at, std::uint64_t came) {
        if (came < last_came_ || first_came_ == 0) {
            first_ = at;
            first_came_ = came;
        }
        last_ = at;
        last_came_ = came;
    }
    /// Seconds for so many bytes; 0 while too little has been seen of it.
    [[nodiscard]] double seconds_for(std::uint64_t bytes) const {
        if (last_ - first_ < kSeenFor || last_came_ - first_came_ < kSeenBytes) return 0;
        return seconds_of(last_ - first_) * static_cast<double>(bytes) / static_cast<double>(last_came_ - first_came_);
    }

  private:
    // A node that has its manifest and waits for its first chunk is not one that takes days.
    static constexpr Duration kSeenFor = 4s;
    static constexpr std::uint64_t kSeenBytes = 1U << 20U;

    Instant first_, last_;
    std::uint64_t first_came_ = 0, last_came_ = 0;
};

}  // namespace fastreg::node
