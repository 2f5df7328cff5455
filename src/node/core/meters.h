// The metrics of the mesh side of a node, registered once at start (docs/OPERATIONS.md, "Metrics").
// Updated from the loop thread; the simulator runs without them.
#pragma once

#include <array>
#include <cstdint>

#include "base/instant.h"
#include "base/metrics.h"
#include "transfer/transfer.h"

namespace fastreg::node {

struct Meters {
    explicit Meters(Metrics& metrics);

    void blob_fetched(std::uint64_t size, Duration took, bool ok);
    void chunk_ended(const transfer::ChunkEnd& end, Duration took);

    enum class Lookup { found, nobody, failed };
    void looked_up(Lookup result, Duration took);

    /// By a mirrored registry or its token server; 0: not at all.
    void upstream_answered(int status);

    /// A cached copy made room.
    void evicted(std::uint64_t bytes) {
        evictions.add();
        evicted_bytes.add(bytes);
    }

    /// A look for garbage, and what it freed; `whole`: every shard of repositories was answered for.
    void gc_ended(bool whole, std::uint64_t blobs, std::uint64_t bytes) {
        (whole ? gc_whole : gc_not_whole).add();
        gc_blobs.add(blobs);
        gc_bytes.add(bytes);
    }

    Counter& evictions;
    Counter& evicted_bytes;
    Counter& suspicions_raised;
    Counter& suspicions_confirmed;  // the member was dead
    Counter& suspicions_refuted;
    Counter& identity_conflicts;
    Counter& gossip_in;
    Counter& gossip_out;
    Counter& peers_blamed;
    Counter& disk_full;
    Counter& passed;          // streams of blobs that there was no room to keep
    Counter& passed_refused;  // for lack of memory
    Counter& read_ahead;      // layers
    Counter& chunks_hedged;
    Counter& duplicate_bytes;
    SecondsCounter& stalls;
    Counter& upstream_bytes;
    Counter& upstream_leases;  // granted to this node; no renewals
    Histogram& ttfb;
    Histogram& probe_rtt;
    Counter& gc_whole;
    Counter& gc_not_whole;
    Counter& gc_blobs;
    Counter& gc_bytes;
    Counter& tags_fresh;
    Counter& tags_stale;

  private:
    std::array<Histogram*, 6> blob_;    // size class x outcome
    std::array<Histogram*, 2> chunk_;   // by road
    std::array<Counter*, 6> retries_;   // by reason
    std::array<Histogram*, 3> lookup_;  // by result
    std::array<Counter*, 7> upstream_;  // by code
};

}  // namespace fastreg::node
