// How many offers a first source keeps open, and how long it waits for each step of one. All follows three measured
// times: that of a chunk on its uplink, the least from an offer to the request, and that from a chunk's first copy to
// its second. Of all its blobs of one size class together. A value.
#pragma once

#include <cstddef>
#include <optional>

#include "base/instant.h"

namespace fastreg::transfer {

class OfferPace {
  public:
    /// An offer was asked for, so long after it was made.
    void on_answer(Duration took);
    /// A node says that it has the chunk of an offer that was made at `opened`. With a `lead` (source_lead.h) so
    /// many times the usual offers share the uplink, and a chunk time is that of so many chunks.
    void on_arrived(Instant now, Instant opened, std::size_t lead = 1);
    /// A second neighbour has a chunk, not from here, so long after the first one.
    void on_passed_on(Duration took);
    /// The uplink has nothing to send: the time until the next chunk arrives tells nothing of it.
    void on_pause() { arrived_ = {}; }

    /// False until two chunks have arrived in a row.
    [[nodiscard]] bool measured() const { return samples_ > 1 && chunk_time_.count() > 0; }
    /// Offers that may wait for their chunk, where `least` do for a way without a round trip.
    [[nodiscard]] std::size_t places(std::size_t least) const;
    /// Until an offer that is not asked for fills no place, and until it lapses.
    [[nodiscard]] Duration ignored_after() const;
    [[nodiscard]] Duration ask_within() const;
    /// From then on a node that was given a chunk is slow: others may have it, too, and its offer fills no place.
    [[nodiscard]] Duration slow_after() const;
    /// Without a word from a node that has asked, until its offer is taken back. Nothing unless measured().
    [[nodiscard]] std::optional<Duration> lost_after() const;
    /// Until an offer that was asked for lapses, whatever else its node says.
    [[nodiscard]] Duration arrive_within() const;
    /// Until a chunk that its first taker has not passed on is offered again: 27 chunk times, and up to 81
    /// where second copies are seen to take long. Nothing unless measured().
    [[nodiscard]] std::optional<Duration> pass_on_within() const;

    /// slow_after() is never less.
    static constexpr Duration kSlowMin = 500ms;

  private:
    Instant arrived_{};      // a chunk that was offered, the last time
    Duration chunk_time_{};  // from one such chunk to the next
    int samples_ = 0;        // of that
    Duration pass_on_time_{};  // from a chunk's first copy to its second
    int pass_on_samples_ = 0;
    Duration answer_ = Duration::max();
};

}  // namespace fastreg::transfer
