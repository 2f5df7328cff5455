// How many times as quickly a first source hands a blob out as its crowd passes it on. Slots, offers and windows are
// made for a link like all others; where the nodes pass on much less, the source has to send most copies itself, and
// its link is the one to fill (docs/decisions/0085). Of all blobs together. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::transfer {

class SourceLead {
  public:
    /// A node says that it has the first copy of a chunk of so many bytes, which was sent to it from here.
    /// `crowd`: who downloads that blob, that node too.
    void on_first_copy(Instant now, const NodeId& at, std::uint64_t bytes, std::span<const NodeId> crowd);
    /// A node says that it has got a chunk elsewhere.
    void on_passed_on(const NodeId& to, std::uint64_t bytes);
    /// One of a crowd asks for a chunk of a blob that was offered. Nobody tells of copies when that is over: the lead
    /// holds for as long as they keep asking.
    void on_asked(Instant now);

    /// 1 to kMost.
    [[nodiscard]] std::size_t times(Instant now) const { return now < until_ ? times_ : 1; }

    static constexpr std::size_t kMost = 8;

  private:
    /// Bytes, of one node.
    struct Account {
        std::uint64_t due = 0;  // first copies of its blobs, to whichever node
        std::uint64_t own = 0;  // those that came to it
        std::uint64_t got = 0;  // from others
    };
    /// So many first copies that a node gets about 16 chunks from others meanwhile.
    struct Round {
        Instant since{};
        std::size_t first_copies = 0;
        std::uint64_t first_bytes = 0;
        std::map<NodeId, Account> nodes{};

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
    std::size_t rounds_to_skip_ = 1;  // in the first nobody has anything to pass on
    double last_lead_ = 0;
    Intake intake_without_lead_;
};

}  // namespace fastreg::transfer
