// Whether a neighbour that has chunks is asked for one now, and before which others. The rules are in docs/PROTOCOL.md,
// "Transfer". A value inside the core.
#pragma once

#include <cstddef>
#include <optional>

#include "base/instant.h"
#include "transfer/options.h"
#include "transfer/peer.h"
#include "transfer/swarm.h"

namespace fastreg::transfer {

/// Of one download, at one moment.
struct SourceChoice {
    Instant now;
    const Options& options;
    Duration tau{};               // see Pacing
    std::size_t outstanding = 0;  // requests that it may have in all
    std::size_t sources = 0;      // neighbours that are of use
    ChunkIndex open = 0;          // chunks that are missing, and asked of nobody
    bool passes_through = false;  // the blob is not kept here
    bool starving = false;        // nothing is asked of a node that does not offer
    bool spares_fetcher = false;  // a chunk has come lately
    bool room_abroad = true;      // for one more request to another zone
    /// Whole copies, and no chunk has come. The first to answer may be slow, and nothing is stale before a measure.
    bool others_to_answer = false;
    /// What a chunk takes from the quickest neighbour that offers; the most before the first; nothing if none offers.
    std::optional<Duration> offer_takes{};

    /// Less is better; nothing for one that is not asked now. `stale`: a request to it is overdue.
    [[nodiscard]] std::optional<double> cost(const Neighbour& neighbour, const Peer& peer, bool stale) const;

    /// For want of other sources it may have all requests of the download.
    [[nodiscard]] bool gets_pipeline(const Peer& peer, bool stale) const;

    /// It offers each chunk once, and has offered and refused nothing to this node for a while.
    [[nodiscard]] static bool quiet(Instant now, const Neighbour& source, const Peer& peer);
};

}  // namespace fastreg::transfer
