// Keeps the owners of a shard equal: compares {count, hash} with each other owner when members change
// and now and then, and copies what differs, both ways. A shard newly owned is not answered for until
// the owners before were compared with (see readiness.h).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/node_set.h"
#include "base/rare_line.h"
#include "base/shard_map.h"
#include "repo/absence.h"
#include "repo/mesh.h"
#include "repo/readiness.h"
#include "repo/replica.h"

namespace fastreg::repo {

inline constexpr Duration kRetryUnready = 1s;

class Sync {
  public:
    Sync(Mesh& mesh, Replica& replica) : mesh_(mesh), replica_(replica) {}

    void on_owner_changes(Instant now, const std::vector<OwnerChange>& changes, Outbox& out);
    void on_member(Instant now, const Member& member, bool was_reachable, Outbox& out);
    void on_summary(Instant now, const NodeId& from, const wire::RepoSummary& message, Outbox& out);
    void on_pull(Instant now, const NodeId& from, const wire::RepoPull& message, Outbox& out);
    void on_page(Instant now, const NodeId& from, const wire::RepoPage& message, Outbox& out);
    /// A page copied from `from` is durable, or not.
    void on_copied(Instant now, const NodeId& from, RequestId request, const Status& status,
                   Outbox& out);
    /// Rows of these shards are durable. Those of a shard that went to others while they were on their way to the
    /// disk are given away, too.
    void on_landed(Instant now, const ShardSet& shards, Outbox& out);
    void on_unreachable(Instant now, const NodeId& node, Outbox& out);
    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;

    /// See Repo.
    void hand_over(Instant now, bool alone, Outbox& out);
    [[nodiscard]] std::size_t to_hand_over() const { return handing_over_.size(); }
    [[nodiscard]] std::size_t kept_alone() const { return kept_alone_.size(); }
    [[nodiscard]] std::vector<NodeId> hand_over_waits_for() const;
    /// This node stood still for so long that others may have taken its places: each is to be earned again.
    void on_stood_still(Instant now, Outbox& out);
    void remember(const Memory& memory);
    [[nodiscard]] Memory memory();
    [[nodiscard]] std::uint64_t memory_changes() const { return memory_changes_; }

    /// This node owns the shard and may answer for it.
    [[nodiscard]] bool ready(ShardId shard) const;
    [[nodiscard]] std::size_t owned() const { return owned_.size(); }
    [[nodiscard]] std::size_t copying() const { return copying_; }
    [[nodiscard]] std::uint64_t refused() const { return refused_; }

  private:
    struct Owned {
        Readiness right;
        NodeSet waiting;  // being compared with
        NodeSet whole;    // owners that vouched for the shard and have owned it since
        NodeSet stood;    // not firm yet: those at the last stop of this node
        Instant owners_changed_at;
    };
    /// Rows of a shard that others own now, kept until all of them have copied it; after an hour, until a quorum has.
    struct Former {
        Instant drop_at;
        Voice voice = Voice::none;
        NodeSet handed;
    };
    /// One question at a time to one other owner.
    struct Peer {
        ShardSet compare;
        ShardSet pull;
        std::vector<ShardId> active;  // shards of the open question, ascending
        ShardMap<std::optional<Voice>> voices;  // what it said of those to be copied, as complete() takes it
        /// Those of the shards being copied, as said before the copy began: a later word may be of rows that it lacks.
        ShardMap<std::optional<Voice>> active_voices;
        /// Of the shards being copied from it, those that this node gives away: nothing was found yet that it lacks.
        ShardSet has_ours;
        bool pulling = false;         // else comparing
        std::optional<Replica::Cursor> after;
        RequestId request = 0;
        bool more = false;
        bool as_one_back = false;  // the open question says when this node was there last
        Instant retry_at = Instant::never();
        int attempts = 0;
    };

    /// Rows of a shard that this node brought back from so long an absence that their deletion may be forgotten. It
    /// neither answers with them nor gives them away until an owner that was there has said which of them are left, or
    /// none such is an owner now.
    struct Doubt {
        NodeSet cannot_tell;  // owners that were asked
        std::optional<NodeId> copied_from;
        std::set<Replica::Key> alive;  // keys of that one's live rows
        Instant since;
    };

    void begin(Instant now, ShardId shard, Owned& owned, const std::vector<NodeId>& before);
    void ask_voices(ShardId shard, Owned& owned);
    void want(ShardId shard, const NodeId& node);
    /// This node and that one have the same rows of the shard. `voice`: what its word is worth; none if it does not
    /// count this node as an owner yet, and so may help to acknowledge rows that are not here.
    void complete(Instant now, ShardId shard, const NodeId& node, std::optional<Voice> voice);
    void note_vouch(ShardId shard, const NodeId& node);
    /// What the word of this node is worth.
    [[nodiscard]] Voice voice(ShardId shard) const;
    void settle(Instant now, ShardId shard, Owned& owned);
    void fail(Instant now, const NodeId& node);
    void step(Instant now, Outbox& out);
    void ask(Instant now, const NodeId& node, Peer& peer, Outbox& out);
    void answer_summary(Instant now, const NodeId& from, const wire::RepoSummary& message, Outbox& out);
    void compare_all(Outbox& out);
    void retry_unready(Instant now);
    void drop_former(Instant now, Outbox& out);
    /// Its rows are for others to keep: it owns the shard no more, or leaves.
    [[nodiscard]] bool gives_away(ShardId shard) const {
        return former_.contains(shard) || handing_over_.contains(shard);
    }
    /// It has, on its disk, every row of the shard that is here, or a newer one.
    void note_taken(ShardId shard, const NodeId& node);
    [[nodiscard]] bool acceptable(const Row& row);
    void look_for_ours(const NodeId& from, Peer& peer, const wire::RepoPage& page,
                       const std::optional<Replica::Cursor>& last);
    /// Nobody needs it from here: its time is over, or will be within the hour, by this clock or by that of `node`.
    [[nodiscard]] std::function<bool(const Row&)> needless_to(const NodeId& node);

    // sync_doubt.cc
    void doubt_all(Instant now);
    void look_at_clocks(Instant now, const NodeId& from, std::uint64_t theirs);
    /// Asks the owners that may tell; ends the doubt when there is none.
    void ask_who_was_there(Instant now, ShardId shard);
    void ask_who_was_there(Instant now);
    /// The answer of one of them. `kept`: it was there, and has kept the shard. `differs`: has other rows, so many.
    void hear_in_doubt(Instant now, ShardId shard, const NodeId& from, bool kept,
                       std::optional<std::uint64_t> differs, Outbox& out);
    /// Its rows are here: what it had and has no longer was deleted.
    void discard_deleted(Instant now, ShardId shard, const NodeId& from, Outbox& out);
    void end_doubt(Instant now, ShardId shard);

    Mesh& mesh_;
    Replica& replica_;
    Absence absence_;
    ShardMap<Doubt> doubts_;
    std::set<NodeId> also_back_;  // of those that were heard while this node doubts
    ShardMap<Owned> owned_;
    ShardMap<NodeSet> remembered_;  // of the run before, until this node knows itself
    std::uint64_t memory_changes_ = 0;
    ShardMap<Former> former_;
    /// Since hand_over() was called first: shards that this node has rows of, and who was found to have them all.
    ShardMap<NodeSet> handing_over_;
    bool handing_over_begun_ = false;
    ShardSet kept_alone_;
    std::set<NodeId> leavers_;  // others that hand over
    std::map<NodeId, Peer> peers_;
    std::size_t copying_ = 0;
    Instant next_compare_ = Instant::never();
    Instant next_retry_ = Instant::never();
    std::uint64_t refused_ = 0;
    bool told_of_clocks_ = false;
    RareLine copy_failed_;
};

}  // namespace fastreg::repo
