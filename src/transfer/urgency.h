// Which requests are called urgent. Senders keep half of their slots for those, so the word must not be given to all
// at once (docs/decisions/0042). The rules are in docs/PROTOCOL.md, "Transfer". A value.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/ids.h"
#include "base/instant.h"

namespace fastreg::transfer {

struct Urgency {
    bool awaited = false;         // a reader waits for the chunk
    bool source_offers = false;   // the node that is asked: each chunk once
    ChunkIndex chunks = 0;        // of the blob
    std::size_t downloaders = 0;  // among the neighbours
    Duration age{};               // of the download
    Duration tau{};               // see Pacing; zero until a chunk has come from a peer
    Duration stood{};             // without a byte of any chunk, and none of this blob is half way

    [[nodiscard]] bool is_urgent() const {
        if (source_offers) return awaited;
        // Where chunks take so long, a few refusals in a row are half a second.
        if (tau.count() > 0) return awaited || (tau >= kStands && stood >= kStands);
        // In a crowd every reader waits for the first chunk, and eight at a time would each get it late.
        return awaited && (chunks < kLarge || downloaders < kCrowd || age >= kBeginsWithin);
    }

    static constexpr Duration kStands = 50ms;
    static constexpr Duration kBeginsWithin = 1s;
    static constexpr ChunkIndex kLarge = 8;
    static constexpr std::size_t kCrowd = 3;
};

/// Which requests are called stalled. Neighbours do not turn those away, so that a chunk which one node alone has
/// reaches all that have nothing else to fetch (docs/decisions/0047, 0051).
struct Stall {
    bool source_offers = false;  // the node that is asked: its uplink is what all wait for
    Duration age{};              // of the download
    Duration stood{};            // without a byte of any chunk
    Duration refusal{};          // how long the last one took to come; zero while a chunk is half way
    Duration since_last = Duration::max();  // request of the download that was called so, and is still open

    /// How long it has to stand. Behind full queues the word is needed sooner: one more refusal would take long, and
    /// so will the answer.
    [[nodiscard]] Duration after() const { return kAfter - std::min(refusal, kRefusalMax) * (source_offers ? 1 : 2); }
    /// Not before the first byte: a crowd would all get that late. But liars may keep all other slots of a holder.
    [[nodiscard]] bool is_stalled() const {
        return stood >= after() && (stood < age || age >= kFirstByteWithin) && since_last >= kAgainAfter;
    }

    static constexpr Duration kAfter = 200ms;
    static constexpr Duration kRefusalMax = 75ms;
    static constexpr Duration kAgainAfter = 100ms;
    static constexpr Duration kFirstByteWithin = 10s;
};

}  // namespace fastreg::transfer
