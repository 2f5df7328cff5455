// The words of the repo room: ids, options and what its core asks the node to do. Values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/hlc.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/digest.h"
#include "base/result.h"
#include "base/shard_map.h"
#include "wire/repo.h"

namespace fastreg::repo {

using wire::Row;

/// Chosen by the caller of put() and get(); comes back in PutDone or GetDone. Not reused while open.
using Token = std::uint64_t;
/// Chosen by the core.
using PersistToken = std::uint64_t;

/// One new value of one key; none deletes.
struct Change {
    std::string key;
    std::optional<Bytes> value;
    /// Not 0: the stamp of the row that this replaces, and nothing newer. The change gets the very next stamp, so
    /// whoever wrote the key meanwhile, or writes it now, wins. A delete gets one of half an hour ago where that is
    /// later: by its stamp it is kept for seven days.
    HlcTime replaces = 0;
};

/// Stands for the writer in the tombstone of a link that `replaces` one: it went with a manifest, and nobody has asked
/// for that blob to be deleted.
inline constexpr NodeId kReleased{{std::byte{}, std::byte{}, std::byte{}, std::byte{1}}};

/// A manifest is there and names a blob whose link was released: by a delete that did not see this manifest, in the
/// other part of a split mesh.
struct Severed {
    std::string repository;
    Digest manifest;
    Digest blob;
    HlcTime released = 0;  // the stamp of the link's tombstone
};

/// One key, a tag with its manifest, or a range of keys.
struct Query {
    bool range = false;
    std::string key;      // the key, or the prefix of the range (may be empty)
    std::string after;    // range: keys behind this one; empty: from the start
    std::size_t limit = 1;  // rows at most, 1..kQueryLimitMax
    bool follow = false;    // one key: a tag's, see tag()
    bool deleted = false;   // rows that say "deleted" are answered, too, as tombstones
    bool one_will_do = false;  // see or_of_one()
    bool hurried = false;      // see in_a_hurry()
    bool none_will_do = false;  // see or_of_none()
    bool lack_will_do = false;  // see or_whatever_one_has()

    [[nodiscard]] static Query one(std::string key) { return {false, std::move(key), {}, 1, false}; }
    [[nodiscard]] static Query one_even_deleted(std::string key) {
        return {false, std::move(key), {}, 1, false, true};
    }
    [[nodiscard]] static Query prefix(std::string prefix, std::string after, std::size_t limit) {
        return {true, std::move(prefix), std::move(after), limit, false};
    }
    /// The row of a tag, behind that of the manifest it points at if the same owners agree on both: one question
    /// instead of two. Else the tag's alone; whether there is a manifest is then a question of its own.
    [[nodiscard]] static Query tag(std::string key) { return {false, std::move(key), {}, 2, true}; }

    /// The same, but it fails with Errc::network as soon as all owners are gone or late, and none has said anything:
    /// for who can do without them (docs/decisions/0088).
    [[nodiscard]] Query or_of_none(this Query query) {
        query.none_will_do = true;
        return query;
    }
    /// The same, but where all owners but one are gone or late, that one's word is taken, though it may have missed a
    /// write (docs/decisions/0087). Of a key only that it is there; of a range whatever it has, with GetDone::more.
    [[nodiscard]] Query or_of_one(this Query query) {
        query.one_will_do = true;
        return query;
    }
    /// As or_of_one(), but also when that one lacks the key: for who has another way to find out (docs/decisions/0093).
    /// GetDone::more says that the answer is the word of one.
    [[nodiscard]] Query or_whatever_one_has(this Query query) {
        query.one_will_do = query.lack_will_do = true;
        return query;
    }
    /// The same, but all owners are asked at once, unless the mesh is so large that they have a line of questions.
    [[nodiscard]] Query in_a_hurry(this Query query) {
        query.hurried = true;
        return query;
    }
};

inline constexpr std::size_t kQueryLimitMax = 10'000;
inline constexpr std::size_t kChangesMax = 4'096;  // of one put

struct Options {
    Duration write_timeout = 5s;       // until the quorum has it durable
    Duration restart_takes = 5s;       // a write waits for an owner that stops until it has been away for so long
    Duration read_timeout = 2s;        // until the quorum has answered
    Duration hedge_delay = 200ms;      // then one more owner is asked
    Duration retry_delay = 500ms;      // of what was not answered
    Duration peer_timeout = 700ms;     // of one question between owners
    Duration compare_interval = 30s;   // between owners; jittered by half
    Duration former_owner_keeps = 600s;  // rows of a shard that others own and have copied
    std::uint64_t tombstone_keep_ms = 7ULL * 24 * 3600 * 1000;
    /// What is known of images of other registries, which can be asked again. Who pulls one writes its rows anew
    /// (Mirror::renew).
    std::uint64_t mirrored_keep_ms = 30ULL * 24 * 3600 * 1000;
};

/// What survives a stop beside the rows.
struct Memory {
    /// Bit s of a node's set says that this node and that one vouched for shard s (see readiness.h) and have both owned
    /// it ever since. Of the last run only.
    std::map<NodeId, Bytes> whole;
    /// Since when this node has kept the rows of a shard, by its own clock. Of the last run only.
    ShardMap<std::uint64_t> since = {};
    struct Told {
        std::uint64_t theirs = 0;
        std::uint64_t mine = 0;
        std::uint64_t wall = 0;  // this node's, as far as others do not say that it is ahead
    };
    /// What each member told last of its own clock, and this node's then; of any run, as those below. See absence.h.
    std::map<NodeId, Told> told = {};
    std::uint64_t clock_ms = 0;    // of this node
    std::uint64_t contact_ms = 0;  // by that clock: when a member was heard last; 0: never
    std::uint64_t ran_ms = 0;      // by that clock: until when it ran; 0: not known
    struct Gap {
        std::uint64_t from = 0;
        std::uint64_t to = 0;
        bool operator==(const Gap&) const = default;
    };
    /// By that clock, ascending: when it does not remember to have run, though it may have. At most kGapsMax.
    std::vector<Gap> gaps = {};
    static constexpr std::size_t kGapsMax = 64;
};

/// For the metrics page.
struct Stats {
    std::size_t rows = 0;  // tombstones included
    std::size_t repositories = 0;
    std::size_t shards_owned = 0;
    std::size_t shards_copying = 0;  // owned, not answered for yet
    std::size_t open_requests = 0;
    std::uint64_t rows_refused = 0;  // from a clock too far ahead
};

/// Actions. Never to this node itself.
struct Send {
    NodeId to;
    wire::RepoMessage message;
};
/// Make these rows durable (insert or replace by (repository, key), in the order of the tokens), then
/// call on_persisted().
struct Persist {
    PersistToken token = 0;
    std::vector<Row> rows;
};
/// These rows are no longer needed on disk. Nothing waits for it, but it has to be done in the end: one that is left
/// there comes back with a later start, when nobody remembers any more that it was deleted.
struct Drop {
    struct Key {
        std::string repository;
        std::string key;
        HlcTime hlc = 0;  // a later row of that name stays
    };
    std::vector<Key> keys;
};
struct PutDone {
    Token token = 0;
    Status status;
};
struct GetDone {
    Token token = 0;
    /// Live rows (unless Query::deleted), ascending by key; a key that is not there is an empty list, not an error.
    Result<std::vector<Row>> rows;
    bool more = false;  // there may be rows behind the last one of a range, or at owners that did not answer
};

using Action = std::variant<Send, Persist, Drop, PutDone, GetDone>;
using Outbox = std::vector<Action>;

/// Owners that must have a write durable, and owners that must answer a read: any two such sets
/// share one. Of three: 2 and 2; of two: 2 and 1; alone: 1 and 1.
[[nodiscard]] constexpr std::size_t write_quorum(std::size_t owners) { return owners < 2 ? 1 : 2; }
[[nodiscard]] constexpr std::size_t read_quorum(std::size_t owners) { return owners < 3 ? 1 : 2; }

}  // namespace fastreg::repo
