// What goes wrong in one run, drawn from its seed. Values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/instant.h"
#include "base/random.h"

namespace fastreg::sim {

enum class Fault : std::uint8_t {
    loss,
    link_break,
    partition,
    one_way_cut,
    crash,
    power_cut,
    restart,
    move,
    wipe,
    slow_node,
    slow_disk,
    wrong_bytes,
    forged_chain,
    claims_all,
    silent,  // when asked for chunks, or for the links of what it claims to have whole
    disk_full,
    disk_error,
    bit_flip,
    clock_skew,
    tight_store,
    leave,
    pause,
    flap,
    clock_jump,
    clock_drift,
    old_version,
    withholds_last,
    forged_members,
    blackout,
    duplication,
    gc,  // a look for garbage begins, and the node may die in the middle; only in the runs of Plan::gc
};
inline constexpr std::array<std::string_view, 31> kFaultNames = {
    "loss",        "link_break",   "partition",  "one_way_cut", "crash",     "power_cut",  "restart",
    "move",        "wipe",         "slow_node",  "slow_disk",   "wrong_bytes", "forged_chain", "claims_all",
    "silent",      "disk_full",    "disk_error", "bit_flip",    "clock_skew", "tight_store", "leave",
    "pause",       "flap",         "clock_jump", "clock_drift", "old_version", "withholds_last", "forged_members",
    "blackout", "duplication", "gc"};
[[nodiscard]] constexpr std::string_view name_of(Fault fault) {
    return kFaultNames[static_cast<std::size_t>(fault)];
}
/// Those that any run may draw.
inline constexpr std::size_t kDrawnFaults = kFaultNames.size() - 1;

/// These take bytes away for good: at most one of them in a run, or what was promised may be lost.
[[nodiscard]] constexpr bool destroys(Fault fault) {
    return fault == Fault::wipe || fault == Fault::bit_flip || fault == Fault::disk_error ||
           fault == Fault::wrong_bytes || fault == Fault::silent || fault == Fault::forged_chain ||
           fault == Fault::withholds_last;
}

/// Sizes of which every kAllSizesIn seeds in a row have one at least: chance alone, at the price of a large run, would
/// leave them out. What is promised of large meshes (several links of gossip, owners that are few among many) needs
/// them.
inline constexpr std::array<std::string_view, 3> kLargeSizes = {"nodes.19-29", "nodes.30-40", "nodes.41-50"};
[[nodiscard]] constexpr std::string_view size_class(std::size_t nodes) {
    if (nodes > 50) return "nodes.51-200";
    return nodes < 19 ? "nodes.3-18" : kLargeSizes[nodes < 30 ? 0 : nodes < 41 ? 1 : 2];
}

/// A fault that outlasts the grace of owners, and now and then the ten minutes after which homes are replaced.
enum class Outage : std::uint8_t {
    split,    // both parts go on
    absence,  // a node is off, and comes back with what it had
    death,    // it comes back with a new disk
};
inline constexpr std::array<std::string_view, 3> kOutageNames = {"outage.split", "outage.absence", "outage.death"};

struct Plan {
    static constexpr std::uint64_t kLargeEvery = 40;
    static constexpr std::uint64_t kAllSizesIn = 5 * kLargeEvery;
    /// Of so many seeds one has 67 to 200 nodes, and takes as long as some hundred others; the first of them has 200.
    static constexpr std::uint64_t kHugeEvery = 5'000;
    /// Of so many one wants three copies of each blob, if it has the nodes for it.
    static constexpr std::uint64_t kThreeCopiesEvery = 7;
    struct Event {
        Duration at;  // after the mesh has formed
        Fault fault;
    };
    std::size_t nodes = 3;
    std::size_t replicas = 2;
    std::uint64_t blob_max = 0;
    Duration latency{};
    std::uint64_t rate = 0;
    Duration active{};  // how long clients and faults go on
    Duration between_clients{};
    std::vector<Event> events;
    /// Of so many seeds one is a run of garbage collection: images are pushed, deleted and collected all the time.
    static constexpr std::uint64_t kGcEvery = 3;
    bool gc = false;
    Duration gc_grace{};

    /// Of so many seeds one has an outage, beside its other faults; the kinds take turns.
    static constexpr std::uint64_t kOutageEvery = 25;
    std::optional<Outage> outage;
    Duration outage_from{}, outage_until{};

    [[nodiscard]] static Plan draw(std::uint64_t seed, Rng& rng);
    /// So many times as long as otherwise clients wait between their turns: little happens in the midst of an outage.
    [[nodiscard]] std::int64_t slowness(Duration at) const;
    /// Some node does not hear the others about when the outage ends.
    [[nodiscard]] bool cuts_at_the_end() const;
};

}  // namespace fastreg::sim
