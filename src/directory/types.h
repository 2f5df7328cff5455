// The words of the directory room: ids, options and what its core asks the node to do. Values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/digest.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/result.h"
#include "wire/directory.h"

namespace fastreg::directory {

using wire::HolderKind;
using Terms = wire::LeaseTerms;

/// Chosen by the caller of look_up(); comes back in Found or LookupFailed. Not reused while open.
using LookupId = std::uint64_t;

enum class Intent : std::uint8_t {
    ask,       // who has it?
    download,  // the same, and name me to others as one who is fetching it
};

/// A hint, never a truth.
struct Holder {
    NodeId node;
    HolderKind kind = HolderKind::none;
    bool operator==(const Holder&) const = default;
};

struct Options {
    Duration batch_delay = 100ms;         // at most this long before an owner is told; homes at once
    Duration owner_timeout = 200ms;       // then the next owner is asked; longer with over 500 members
    Duration confirm_timeout = 1s;        // the same for who loses nothing by waiting
    Duration retry_delay = 1s;            // of announcements, comparisons and copies
    Duration summary_interval = 600s;     // comparisons with unchanged owners; jittered by half
    Duration asker_lifetime = 60s;        // of an asker that registered itself by a look-up only
    std::size_t holders_max = 512;        // of one digest; homes apart
    std::size_t entries_max = 2'000'000;  // (digest, holder) pairs an owner keeps in total
    std::size_t lookups_max = 65'536;     // open at a time
    Duration lease_lifetime = 10s;        // of a right to fetch from outside without progress
    Duration lease_after_link = 2s;       // to the one that has it broke: who lives asks again by then
    Duration renewed_after_link = 700ms;  // the same of one that was renewed, as fetchers do every 300 ms
    Duration renewal_overdue = 1500ms;    // then a lease is free for one to whom its holder is silent, too
    std::size_t leases_max = 32'768;      // kept by an owner
    std::size_t words_max = 32'768;       // the same of what registries said
    Duration share_lifetime = 2s;         // of a part of a rate that is not asked for again
};

/// For the metrics page.
struct Stats {
    std::size_t local_blobs = 0;
    std::size_t entries = 0;        // kept for others, as an owner
    std::size_t shards_owned = 0;
    std::size_t shards_copying = 0;  // owned, not answered for yet
    std::uint64_t entries_sent = 0;  // announced to other owners since start
    std::uint64_t entries_declined = 0;
    std::size_t lookups_open = 0;
    std::size_t leases = 0;  // given, as an owner
};

/// Actions. Never to this node itself.
struct Send {
    NodeId to;
    wire::DirectoryMessage message;
};
/// The end of one look-up. Holders: at most 50, same zone first, random among equals, never this node. Who only
/// asks is told of the homes first.
struct Found {
    LookupId id = 0;
    Digest digest;
    std::optional<std::uint64_t> size;  // as announced: a claim
    std::vector<Holder> holders;        // empty: nobody is known to have it
    /// False when no owner that answered knows its whole shard yet: "nobody" may be wrong.
    bool authoritative = false;
};
/// No owner of the digest answered.
struct LookupFailed {
    LookupId id = 0;
    Digest digest;
    Error why;
};

/// What outside said to one member, for all.
struct Word {
    wire::Told told = wire::Told::nothing;
    Duration lives{};  // from now on; an hour at most
};

/// How long a question for a lease waits for the first owner before it goes to a deputy.
enum class Wait : bool { briefly, patiently };  // owner_timeout, confirm_timeout

/// The answer to ask_lease(): this node fetches it from outside the mesh, or `fetcher` does, or nobody has to. And that
/// to ask_share(): `share` is this node's, in millionths.
struct LeaseSaid {
    LookupId id = 0;
    Digest subject;
    bool granted = false;
    NodeId fetcher;
    Word word = {};
    std::uint64_t share = 0;
    std::uint64_t fence = 0;  // of the fetcher's lease; who holds one with a lower fence has lost it
    bool covered = false;     // of a range: the fetcher has it, or is about to
    bool by_deputy = false;   // an owner of higher rank did not answer in time, and may say otherwise
    ChunkIndex first = 0;     // see wire::LeaseReply
    bool succeeds = false;    // likewise
};

using Action = std::variant<Send, Found, LookupFailed, LeaseSaid>;
using Outbox = std::vector<Action>;

}  // namespace fastreg::directory
