// The messages of the directory (who holds which blob; docs/PROTOCOL.md, "Directory"), as bytes and
// back. Frame types 0x20..0x2f. Hostile input expected. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "base/digest.h"
#include "base/ids.h"
#include "base/owners.h"
#include "base/result.h"
#include "wire/frame.h"

namespace fastreg::wire {

/// How much of a blob a holder has, and for how long it means to keep it.
enum class HolderKind : std::uint8_t {
    none = 0,
    partial = 1,  // in progress: some verified chunks, more to come
    cache = 2,    // whole, may go any time
    home = 3,     // whole, durable, counts as a copy
};

inline constexpr std::size_t kAnnounceEntriesMax = 256;
inline constexpr std::size_t kHoldersPerReplyMax = 50;
inline constexpr std::size_t kSummaryItemsMax = 2048;
inline constexpr std::size_t kPageHoldersMax = 1024;  // of one digest

/// What changed at the sender. The receiver owns the shard of every entry.
struct Announce {
    struct Entry {
        Digest digest;
        std::uint64_t size = 0;
        HolderKind was = HolderKind::none;  // what the sender last told this owner
        HolderKind now = HolderKind::none;  // none: no longer held
        bool operator==(const Entry&) const = default;
    };
    RequestId request = 0;
    BootEpoch epoch = 0;    // of the sender: what an older one said is void
    std::uint64_t seq = 0;  // grows by one with every batch to this owner, from 1; 0 is never used
    std::vector<ShardId> resets;  // first forget all the sender said of these shards
    std::vector<Entry> entries;
    bool operator==(const Announce&) const = default;
};

struct AnnounceAck {
    RequestId request = 0;
    bool unknown = false;      // the owner has no record of this sender: compare everything again
    std::uint64_t enough = 0;  // entries not kept, because the digest has holders enough
    bool operator==(const AnnounceAck&) const = default;
};

/// What the sender holds, per shard, so that nothing is announced twice for nothing.
struct ShardSummary {
    struct Item {
        ShardId shard = 0;
        std::uint64_t count = 0;
        std::uint64_t hash = 0;  // XOR over entries of XXH3-64(digest, kind)
        bool operator==(const Item&) const = default;
    };
    RequestId request = 0;
    BootEpoch epoch = 0;
    std::uint64_t seq = 0;
    std::vector<Item> items;
    bool operator==(const ShardSummary&) const = default;
};

struct ShardSummaryReply {
    RequestId request = 0;
    std::vector<ShardId> want;   // differ: reset and announce them
    std::vector<ShardId> later;  // still being copied from another owner: compare again in a second
    bool operator==(const ShardSummaryReply&) const = default;
};

struct Lookup {
    RequestId request = 0;
    Digest digest;
    bool download = false;  // registers the asker as in progress
    bool operator==(const Lookup&) const = default;
};

struct LookupReply {
    struct Holder {
        NodeId node;
        HolderKind kind = HolderKind::none;
        bool operator==(const Holder&) const = default;
    };
    RequestId request = 0;
    Digest digest;
    bool not_yet = false;  // the owner is still copying this shard; it says what it knows
    std::optional<std::uint64_t> size;
    std::vector<Holder> holders;
    bool operator==(const LookupReply&) const = default;
};

/// A new owner asks another one for shards; entries come in order of (shard, digest).
struct ShardPull {
    RequestId request = 0;
    std::vector<ShardId> shards;  // ascending
    std::optional<Digest> after;  // go on behind this one
    bool operator==(const ShardPull&) const = default;
};

struct ShardPage {
    struct Holder {
        NodeId node;
        BootEpoch epoch = 0;
        HolderKind kind = HolderKind::none;
        bool operator==(const Holder&) const = default;
    };
    struct Entry {
        Digest digest;
        std::optional<std::uint64_t> size;
        std::vector<Holder> holders;
        bool operator==(const Entry&) const = default;
    };
    RequestId request = 0;
    std::vector<Entry> entries;
    std::vector<ShardId> not_yet;  // the asked one is still copying these itself
    bool more = false;             // ask again after the last entry
    bool operator==(const ShardPage&) const = default;
};

/// "I asked that holder and it does not have it."
struct WrongHint {
    Digest digest;
    NodeId holder;
    bool operator==(const WrongHint&) const = default;
};

/// What outside said to the one that asked, for those who would ask the same.
enum class Told : std::uint8_t {
    nothing,  // nobody asked, or the answer is of no use to others
    here,     // the mesh has it now
    missing,  // outside has no such thing
    not_now,  // no answer, or "leave me alone for a while"
};
inline constexpr std::uint64_t kToldForMax = 3'600'000;  // ms
inline constexpr std::uint64_t kWholeShare = 1'000'000;  // shares are millionths
inline constexpr std::uint64_t kFenceMax = std::uint64_t{1} << 62U;

/// By whose right, and under which name, a blob is asked for outside. XXH3-64 of each; 0: the subject says it all.
struct LeaseScope {
    std::uint64_t site = 0;  // the registry, and the account that it is seen with
    std::uint64_t repository = 0;
    auto operator<=>(const LeaseScope&) const = default;
};

/// Which lease of a subject is meant.
struct LeaseTerms {
    LeaseScope scope = {};
    std::uint64_t fence = 0;  // the highest that the asker was told for the subject, at most kFenceMax
    bool holds = false;       // that was its own lease, which it renews or gives back
    bool stalled = false;     // with `holds`: it has not got on since it asked last; else: who has `fence` hangs
    ChunkIndex first = 0;     // the first chunk that it has yet to fetch
    ChunkIndex end = 0;       // behind the last one of a range; 0: all the rest, in order
    bool unserved = false;    // no chunk comes from who has `fence`, and the asker would fetch them itself
    /// With `holds`: no node takes its chunks. One that is `unserved`, and whose `first` is no less, gets the lease.
    std::optional<ChunkIndex> yields_at = {};
    bool quicker = false;  // the uplink of who has `fence` holds all up, and the asker's would not: it gets the lease
    [[nodiscard]] bool is_range() const { return end != 0; }
    bool operator==(const LeaseTerms&) const = default;
};

/// "May I fetch this from outside the mesh?" Asked again while the fetch goes on. `done`: the right is given back, and
/// nothing is answered. `shared`: the subject is a rate that all who fetch keep together, and each gets a share of it.
struct LeaseAsk {
    RequestId request = 0;
    Digest subject;
    bool done = false;
    Told told = Told::nothing;       // with `done`
    std::uint64_t told_for_ms = 0;   // how long that is true, at most kToldForMax
    bool shared = false;
    LeaseTerms terms = {};
    bool operator==(const LeaseAsk&) const = default;
};

struct LeaseReply {
    RequestId request = 0;
    Digest subject;
    NodeId holder;  // who may: the asker itself, or another one
    Told told = Told::nothing;      // then nobody has to, for told_for_ms
    std::uint64_t told_for_ms = 0;
    std::uint64_t share = 0;        // of what is shared, kWholeShare at most
    std::uint64_t fence = 0;        // of the holder's lease: higher than that of each one before it
    bool covered = false;           // of a range: the holder has it, or is about to, by its lease in order
    ChunkIndex first = 0;           // that the holder has yet to fetch, by its last word; told to other holders
    bool succeeds = false;          // likewise: it has the lease of one that is to fetch until this one gets on
    bool operator==(const LeaseReply&) const = default;
};

using DirectoryMessage = std::variant<Announce, AnnounceAck, ShardSummary, ShardSummaryReply, Lookup,
                                      LookupReply, ShardPull, ShardPage, WrongHint, LeaseAsk, LeaseReply>;

/// The request id travels in the frame's header.
[[nodiscard]] Frame encode(const DirectoryMessage& message);
/// Errc::unsupported for a frame type this version does not know, Errc::protocol for a malformed one.
[[nodiscard]] Result<DirectoryMessage> decode_directory(const Frame& frame);

/// Bytes one entry of a page takes at most, for cutting pages below the frame limit.
[[nodiscard]] std::size_t encoded_size(const ShardPage::Entry& entry);

}  // namespace fastreg::wire
