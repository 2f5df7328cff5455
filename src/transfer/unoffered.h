// Whether a source that offers each chunk once serves a request for one that it has not offered to that node. Each
// second copy that it sends costs all nodes a chunk's time. The rules are in docs/PROTOCOL.md, "First source". A value.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/instant.h"
#include "transfer/offer_pace.h"

namespace fastreg::transfer {

struct UnofferedRequest {
    bool urgent = false;            // a reader waits for the chunk
    bool stalled = false;           // the node that asks (urgency.h), and it has got no chunk for that yet
    std::size_t open_to_asker = 0;  // offers that the node that asks was not sent yet
    bool asker_hoards = false;      // its unconfirmed offers, of its size class, are half of what may be open

    bool room = false;         // the source may open another offer
    bool all_offered = false;  // and has no chunk, of any blob, to make one of

    bool between_offers = false;  // none of this blob is open
    bool waits_for_turn = false;  // other blobs have the uplink, or this one's last chunk is still being passed on

    bool waits_for_registry = false;  // which has given some of this blob lately; and no blob waits for room to offer
    std::size_t open = 0;             // offers of its size class whose nodes have not yet said that they have it
    bool asker_has_open = false;      // one of them, of this blob, is to the node that asks
    bool young_one_open = false;      // one of them, of this blob, is younger than kCopyAlone

    bool under_way = false;  // the chunk is offered to another node, which has time left to pass it on
    bool stuck = false;      // or to one whose time is over
    bool has_copy = false;   // a neighbour says that it has the chunk
    bool just_taken = false;  // one that has time left to pass it on

    std::size_t stalls_ended = 0;  // by ends_stall(), of this blob

    /// With nothing else to send, a second copy costs nothing.
    [[nodiscard]] bool source_is_idle() const { return room && all_offered; }

    /// How long a node has to pass a chunk on. `blobs_wait`: for their turn at the offers.
    [[nodiscard]] Duration time_to_pass_on(const OfferPace& pace, bool blobs_wait) const {
        const Duration usual = blobs_wait ? pace.slow_after() : OfferPace::kSlowMin;
        return source_is_idle() ? std::min(usual, pace.ignored_after()) : usual;
    }

    [[nodiscard]] bool is_served() const {
        if (between_offers || under_way || open_to_asker >= kOpenEach || asker_hoards) return false;
        // Copies at nodes that do not pass them on are no other source for a reader that waits.
        if (has_copy && (just_taken || !(urgent || source_is_idle()))) return false;
        return urgent || stuck || room;
    }

    /// Not served by that rule, a stalled node gets what wastes nothing: a first copy, or any of an idle source. Only a
    /// few: where all stall this source is too slow, and each one more delays the others (docs/decisions/0051).
    [[nodiscard]] bool ends_stall() const {
        if (!stalled || stalls_ended >= kStallsEndedMax) return false;
        return source_is_idle() || !(between_offers || under_way || has_copy);
    }

    /// Served by neither, it may get a spare copy: the registry is slower than the uplink, and all wait for the
    /// same few chunks. One at a time, and more only beside those of slow takers (docs/decisions/0040).
    [[nodiscard]] bool gets_spare_copy() const {
        // It waits for the registry, and what it was told of copies may be a lie. But if all were served who ask now,
        // the registry's next chunks would queue behind them: this copy is an open offer (docs/decisions/0039).
        if (between_offers) return !waits_for_turn;
        // Beside another copy the uplink has no time to spare (docs/decisions/0046, 0048).
        return waits_for_registry && !young_one_open && open < kOpenSpare && !asker_has_open;
    }

    static constexpr std::size_t kOpenEach = 4;
    static constexpr std::size_t kOpenSpare = 4;
    static constexpr std::size_t kStallsEndedMax = 4;
    static constexpr Duration kCopyAlone = 250ms;  // then its taker may be what is slow
};

}  // namespace fastreg::transfer
