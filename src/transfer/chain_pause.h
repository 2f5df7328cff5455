// When a pause of a download speaks against the chain of links that it has taken from others. While chunks come a mere
// word is too little, whoever gives it: clients have been sent them, and would have their bodies cut
// (docs/decisions/0034). The rules are in docs/PROTOCOL.md, "Chain". A value inside the core.
#pragma once

#include "base/instant.h"
#include "transfer/chain_trust.h"
#include "transfer/requests.h"
#include "transfer/swarm.h"

namespace fastreg::transfer {

/// Of one download, at one moment.
struct ChainPause {
    Instant now;
    const ChainTrust& trust;
    const Swarm& swarm;
    const Requests& requests;
    Instant stored_at{};           // a chunk of this blob, the last time
    Instant any_stored_at{};       // of any blob
    bool has_chunks = false;       // verified by these links
    bool first_hand = false;       // a registry gives the blob to this node
    bool source_in_sight = false;  // at the last look, a neighbour had a missing chunk
    bool taken_again = false;      // these links are those that were dropped last
    bool has_source = false;       // one has a missing chunk now; asked for only when `taken_again`
    bool chunk_against = false;    // one did not fit the links, of a node that is no proven liar

    /// Of a whole chain. It may be forged if nobody has the missing chunks, or if many have left it: all others would
    /// queue at the forger, each for its own proof. Those that left are then asked for their links.
    [[nodiscard]] bool at_dead_end() const;
    /// A chunk did not fit the links, and since then none came at all: who gave them may be the liar, and silent.
    [[nodiscard]] bool in_doubt() const;
    /// Others contradict the links, and nothing comes by them.
    [[nodiscard]] bool leads_nowhere() const;
    /// So long without a chunk that a chain which was left is heard again.
    [[nodiscard]] bool hears_again() const;

  private:
    /// Other blobs come meanwhile, so that a pause of this one says nothing against its links.
    [[nodiscard]] bool waits_for_its_turn() const;
    /// Since when no chunk has come: of any blob, as long as that may explain a pause of this one.
    [[nodiscard]] Instant stood_since() const;
};

}  // namespace fastreg::transfer
