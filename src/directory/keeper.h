// The owner's side of the directory: takes announcements, answers look-ups, copies newly owned shards
// from another owner and says "not yet" until then.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/shard_map.h"
#include "directory/ledger.h"
#include "directory/mesh.h"

namespace fastreg::directory {

class Keeper {
  public:
    explicit Keeper(Mesh& mesh);

    void on_owner_changes(Instant now, const std::vector<OwnerChange>& changes, Outbox& out);
    void on_member(Instant now, const Member& member);
    void on_announce(Instant now, const NodeId& from, const wire::Announce& message, Outbox& out);
    void on_summary(Instant now, const NodeId& from, const wire::ShardSummary& message, Outbox& out);
    void on_lookup(Instant now, const NodeId& from, const wire::Lookup& message, Outbox& out);
    void on_pull(const NodeId& from, const wire::ShardPull& message, Outbox& out);
    void on_page(Instant now, const NodeId& from, const wire::ShardPage& message, Outbox& out);
    /// This node itself asked `holder` and it does not have the blob.
    void withdraw(const Digest& digest, const NodeId& holder) { ledger_.forget(digest, holder); }
    /// `from` says so. One member's word removes nothing: the holder is asked, and answers with a comparison.
    void on_wrong_hint(Instant now, const NodeId& from, const wire::WrongHint& message, Outbox& out);
    void on_unreachable(Instant now, const NodeId& node, Outbox& out);
    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;

    /// This node as a holder of its own shards.
    void apply_local(Instant now, const wire::Announce::Entry& entry);
    void reset_local(ShardId shard);
    /// See Ledger: this node's own homes.
    [[nodiscard]] bool has_room_again(ShardId shard) const { return ledger_.has_room_again(mesh_.self, shard); }
    /// This node as an asker of its own shards.
    [[nodiscard]] wire::LookupReply answer(Instant now, const NodeId& asker, const Digest& digest,
                                           bool download);

    [[nodiscard]] const Ledger& ledger() const { return ledger_; }
    [[nodiscard]] std::size_t owned() const { return owned_.size(); }
    [[nodiscard]] std::size_t copying() const { return copying_.size(); }

  private:
    /// A shard that is being copied: whom to ask, and who was asked already.
    struct Copy {
        std::vector<NodeId> sources;
        std::size_t next = 0;
    };
    /// One question at a time to one source, for all shards it is to give.
    struct Pull {
        ShardSet waiting;
        std::vector<ShardId> active;
        ShardSet not_yet;
        std::optional<Digest> after;
        RequestId request = 0;
        Instant retry_at = Instant::never();
        int attempts = 0;
    };

    /// Those who say that a holder lacks a blob, since `begin`.
    struct Doubt {
        std::set<NodeId> accusers;
        Instant begin;
    };

    /// A member that was taken for dead, so that what it has is no longer named here. It does not know, and has to be
    /// told when it is back in the same life.
    struct Dropped {
        BootEpoch epoch = 0;
        Instant tell_at;  // never: it is not back
        int told = 0;
        std::set<ShardId> shards;  // in which it had blobs, and that it has not compared since
    };

    void tell_dropped(Instant now, Outbox& out);
    void note_compared(const NodeId& holder, const wire::ShardSummary& summary);
    void start_copy(ShardId shard, const std::vector<NodeId>& before);
    void next_source(ShardId shard);
    void give_up(const NodeId& source);
    void step(Instant now, Outbox& out);
    void ask(Instant now, const NodeId& source, Pull& pull, Outbox& out);
    [[nodiscard]] bool accepts(const NodeId& node, BootEpoch epoch) const;
    void keep_for_now(Instant now, ShardId shard);

    Mesh& mesh_;
    Ledger ledger_;
    ShardSet owned_;
    ShardMap<Copy> copying_;
    std::map<NodeId, Pull> pulls_;
    ShardMap<Instant> drop_at_;  // shards of others, kept a while for the new owners
    std::map<std::pair<Digest, NodeId>, Doubt> doubts_;
    std::map<NodeId, Dropped> dropped_;
    Instant next_tell_ = Instant::never();
    Instant next_drop_ = Instant::never();
    Instant next_sweep_{};
};

}  // namespace fastreg::directory
