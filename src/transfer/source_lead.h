// How many times as quickly as the uplinks of its crowd a first source sends. Slots, offers and windows are made for a
// link like all others; where the nodes pass on much less, the source has to send most copies itself, and its link is
// the one to fill (docs/decisions/0085). Of all blobs together. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::transfer {

class SourceLead {
  public:
    /// A node says that it has a chunk of so many bytes which it was offered,
    void on_first_copy(Instant now, const NodeId& at, std::uint64_t bytes);
    /// or which it got elsewhere.
    void on_passed_on(const NodeId& to, std::uint64_t bytes);
    /// A chunk is asked for, of a blob that was offered. Nobody tells of copies when that is over: the lead holds for
    /// as long as the crowd keeps asking.
    void on_asked(Instant now);

    /// 1 to kMost.
    [[nodiscard]] std::size_t times(Instant now) const { return now < until_ ? times_ : 1; }

    static constexpr std::size_t kMost = 8;

  private:
    /// So many first copies that a node gets about 16 chunks from others meanwhile.
    struct Round {
        Instant since{};
        std::size_t first_copies = 0;
        std::uint64_t first_bytes = 0;
        std::map<NodeId, std::uint64_t> passed_on{};  // bytes, by who got them

        [[nodiscard]] double lead() const;
    };
    /// Bytes a second that a node got in one.
    struct Intake {
        double from_here = 0;
        double from_others = 0;
    };

    [[nodiscard]] Intake intake(Instant now) const;
    void end_round(Instant now);

    std::size_t times_ = 1;
    Instant until_{};
    Round round_;
    bool begun_ = false;  // one is over: in the first nobody has anything to pass on
    double before_ = 0;   // the lead of the last one
    Intake without_;      // of the last one without a lead
};

}  // namespace fastreg::transfer
