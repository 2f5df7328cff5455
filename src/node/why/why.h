// Why a blob or a reference is here, not here, slow or stuck: from facts to sentences. Pure: the facts are gathered by
// node/why/collect.h, and printed by node/admin/why.cc. Every cause has a stable code (node/why/codes.h), a row in
// docs/OPERATIONS.md ("Why") and a test that produces it; tools/check-why holds the three together.
//
// To add a cause of another part: a code, the fact it needs in one of the structs below, one function that adds it to
// a Causes, called in why.cc.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/member.h"
#include "directory/directory.h"
#include "node/core/trail.h"
#include "node/homes/homes.h"
#include "store/store.h"
#include "transfer/transfer.h"

namespace fastreg::node {

/// A fact beside the sentence, for programs.
using CauseValue = std::variant<bool, std::uint64_t, std::string, std::vector<std::string>>;

struct Cause {
    enum class Weight : std::uint8_t { good, plain, problem };
    std::string_view code;
    Weight weight = Weight::plain;
    std::string text;  // one or two sentences
    std::string act;   // what the operator can do; empty: nothing to be done
    std::vector<std::pair<std::string, CauseValue>> facts;

    Cause& with(std::string name, CauseValue value);
};

/// The causes found so far. A reference stays good until the next add.
class Causes {
  public:
    Cause& good(std::string_view code, std::string text) { return add(code, Cause::Weight::good, std::move(text)); }
    Cause& plain(std::string_view code, std::string text, std::string act = {}) {
        return add(code, Cause::Weight::plain, std::move(text), std::move(act));
    }
    Cause& problem(std::string_view code, std::string text, std::string act) {
        return add(code, Cause::Weight::problem, std::move(text), std::move(act));
    }
    [[nodiscard]] const std::vector<Cause>& all() const { return all_; }
    [[nodiscard]] std::vector<Cause>& all() { return all_; }
    [[nodiscard]] bool has(std::string_view code) const;

  private:
    Cause& add(std::string_view code, Cause::Weight weight, std::string text, std::string act = {});
    std::vector<Cause> all_;
};

/// A member as people know it.
struct KnownNode {
    NodeId id;
    std::string name;
    MemberState state = MemberState::alive;
    Duration since{};  // in that state
    [[nodiscard]] bool reachable() const { return state == MemberState::alive || state == MemberState::suspect; }
};

/// An image that this node is bringing to others.
struct PreheatFacts {
    std::uint64_t id = 0;
    std::vector<Digest> manifests;  // and the index, if its name means one
    std::size_t nodes = 0;
    std::size_t open = 0;              // of those: neither done nor failed
    std::vector<std::string> slowest;  // names
};

/// What is true of this node, whatever is asked for.
struct NodeFacts {
    std::string name;
    std::string state = "alive";           // as `fastreg status` says it
    std::optional<std::string> not_ready;  // it may not answer for repositories, and why
    std::vector<std::string> warnings;     // of `fastreg status`
    std::size_t members = 0;               // others that are known and have not left
    std::size_t reachable = 0;             // of those
    std::vector<KnownNode> away;           // of those: the others, kAwayMax at most
    std::uint64_t rows_refused = 0;        // stamped by a clock too far ahead of this node's
    std::size_t downloads = 0;
    std::size_t downloads_max = 0;
    std::size_t blocks = 0;                // of the receive pool
    std::size_t blocks_free = 0;
    std::uint64_t download_limit = 0;      // bytes a second; 0: none
    std::uint64_t upload_limit = 0;        // the same
    std::string handoff_waits_for;         // of a node that drains
    std::vector<PreheatFacts> preheats;    // that have not ended
    static constexpr std::size_t kAwayMax = 16;
};

/// What this node, its peers and the directory know of one blob.
struct BlobFacts {
    Digest digest;
    Instant now;
    std::uint64_t wall_ms = 0;  // the same moment, since 1970
    std::size_t replicas = 0;
    std::function<KnownNode(const NodeId&)> who;

    std::optional<store::BlobInfo> info;            // it is here, whole
    std::optional<store::Store::Kept> kept;         // meta.db wants it here
    bool unlinked = false;                          // a look for garbage found no repository that has it
    std::size_t readers = 0;                        // that have its file open
    bool serving = false;                           // chunks of it go to peers now
    std::size_t older_copies = 0;                   // cached copies that would go before this one
    std::uint64_t store_used = 0, store_capacity = 0, store_evicts_above = 0;
    std::vector<Event> trail;
    std::vector<transfer::SourceShare> sources;     // of the last pull: the peers
    std::uint64_t from_registry = 0;                // and the bytes of it that this node fetched from its registry
    std::optional<store::PartialInfo> partial;      // that nobody fills now
    std::optional<transfer::DownloadView> download;
    bool mirrored = false;                          // a registry is known to have it
    std::uint64_t registry_rate = 0;                // bytes a second that its registry gives at most; 0: no limit
    std::optional<NodeId> fetcher;                  // another node, which fetches it from there for all
    bool queued = false;                            // nobody fetches it from there yet: other blobs come first
    bool finishing = false;                         // pulled to the last chunk, and not in its place yet
    std::vector<transfer::Quarantine> quarantines;
    Homes::State copies;
    /// Nothing: it was not asked.
    std::optional<Result<directory::Found>> found;
    std::vector<directory::Holder> away;            // that had it when this node heard of them, and are out of reach
    std::optional<std::uint64_t> size_by_row;       // as the repository says, when that is known
};

/// One row of a repository, as its owners agree on it.
struct RowFacts {
    bool there = false;    // or once was: then it is a tombstone
    bool deleted = false;
    std::uint64_t wall_ms = 0;  // when it was written, by the writer's clock
    NodeId writer;
};

/// A blob or manifest that a manifest names.
struct PartFacts {
    Digest digest;
    std::uint64_t size = 0;
    bool manifest = false;
    bool foreign = false;        // kept by others: it may be absent
    bool here = false;
    bool coming = false;         // being pulled
    bool unlooked = false;       // it is not known who else has it, nor what it names
    std::optional<RowFacts> row; // the repository's; nothing: not asked
    std::optional<std::string> row_error;
    std::optional<Result<directory::Found>> found;  // of those that are not here
};

struct ReferenceFacts {
    std::string repository;
    std::string tag;                 // or empty, and then
    std::optional<Digest> digest;    // what was asked for, or what the tag names
    Instant now;
    std::uint64_t wall_ms = 0;
    std::function<KnownNode(const NodeId&)> who;

    std::vector<KnownNode> owners;
    std::optional<std::string> unanswered;  // why the owners' rows could not be read
    bool any_rows = false;                  // the repository has something
    std::vector<std::string> tags;          // some of its tags, kTagsMax at most
    RowFacts tag_row;
    RowFacts manifest_row;
    RowFacts blob_row;
    std::optional<std::uint64_t> row_size;  // by the row of the manifest or blob
    std::optional<std::string> failed_write;  // the last change through this node that failed
    Duration failed_write_ago{};
    std::optional<std::string> refused;       // by the registry that it is mirrored from, when it was asked last
    Duration refused_ago{};
    std::optional<std::string> manifest_unread;  // why its bytes could not be read
    std::vector<PartFacts> parts;           // each once; of an index also those of its manifests that are here
    bool mirrored = false;                  // what no member has comes from its registry
    static constexpr std::size_t kTagsMax = 8;
};

/// What of this node stands in the way, whatever is asked for.
void why_node(const NodeFacts& node, Causes& causes);
/// The trail of one blob.
void why_blob(const NodeFacts& node, const BlobFacts& blob, Causes& causes);
/// What the owners say of a tag or of a digest in a repository, and what is missing of its image. The trail of its own
/// blob is why_blob()'s.
void why_reference(const NodeFacts& node, const ReferenceFacts& reference, Causes& causes);
/// False: neither this node nor any that was asked knows anything of it.
[[nodiscard]] bool known(const BlobFacts& blob);
[[nodiscard]] bool known(const ReferenceFacts& reference);

// Words that the files of this room's causes share.
/// "2026-12-01 03:40:12 UTC (4 min ago)".
[[nodiscard]] std::string moment(std::uint64_t wall_ms, std::uint64_t now_ms);
/// "3 s", "4 min", "2 h 5 min", "3 d".
[[nodiscard]] std::string span_in_words(Duration span);
/// "node2", or "node2 (dead for 3 min)" when it cannot be reached.
[[nodiscard]] std::string node_in_words(const KnownNode& node);
/// "1 chunk", "3 chunks".
[[nodiscard]] std::string count_of(std::uint64_t count, std::string_view noun);
/// "a, b and 3 more"; `unnamed` are there beyond the words.
[[nodiscard]] std::string listed(const std::vector<std::string>& words, std::size_t most = 8, std::size_t unnamed = 0);

}  // namespace fastreg::node
