// Who holds which blob. 4,096 shards by digest, three owners each; holders tell the owners what they
// have, askers ask one of them. Answers are hints. Sans-I/O: told the time and messages, answers with
// actions; one thread. See docs/PROTOCOL.md, "Directory".
#pragma once

#include <memory>
#include <string>

#include "base/late_owners.h"
#include "base/member.h"
#include "base/random.h"
#include "directory/types.h"

namespace fastreg::directory {

class Directory {
  public:
    Directory(NodeId self, BootEpoch epoch, Options options, Rng rng);
    ~Directory();
    Directory(const Directory&) = delete;
    Directory& operator=(const Directory&) = delete;

    /// Every change gossip tells of, this node itself included (once at start, else it owns nothing).
    void on_member(Instant now, const Member& member, Outbox& out);
    void on_message(Instant now, const NodeId& from, const wire::DirectoryMessage& message,
                    Outbox& out);
    /// A send to `node` failed or its link broke: what it was asked is asked elsewhere at once.
    void on_unreachable(Instant now, const NodeId& node, Outbox& out);
    /// They have left other questions unanswered: look-ups do not wait to find that out again.
    void on_late(Instant now, const LateOwners& owners);

    /// This node holds (part of) a blob; again with another kind when that changes. Kind is not none.
    void on_have(Instant now, const Digest& digest, std::uint64_t size, HolderKind kind, Outbox& out);
    void on_gone(Instant now, const Digest& digest, Outbox& out);
    /// `holder` was asked for the blob and does not have it. Its owners ask it, and forget the hint when it says so or
    /// when three members do.
    void on_wrong_hint(Instant now, const Digest& digest, const NodeId& holder, Outbox& out);

    /// Ends in exactly one Found or LookupFailed, often before this returns when this node is an
    /// owner; within owner_timeout * 5 at the latest. "Nobody has it" is said only after every owner
    /// that answers was asked.
    void look_up(Instant now, LookupId id, const Digest& digest, Intent intent, Outbox& out);
    /// Nothing more is said of this look-up.
    void cancel(LookupId id);

    /// May this node fetch `subject` from outside the mesh? Ends in exactly one LeaseSaid, often before this returns;
    /// within owner_timeout * 5 at the latest (confirm_timeout more by `wait`, or for a lease without a fence). One of
    /// all that ask may; it asks again while it fetches, well within lease_lifetime, and gives the right back when the
    /// fetch has ended. `subject` is a blob, or a hash of what has no digest yet; `terms` say which chunks of a blob,
    /// by whose right, and whether the fetch gets on.
    void ask_lease(Instant now, LookupId id, const Digest& subject, const Terms& terms, Outbox& out,
                   Wait wait = Wait::briefly);
    /// This node's part of what all who use `subject` share, such as the rate of a registry: for share_lifetime from
    /// now on, and to be asked for again well within it. Ends like ask_lease(), and is given back like a lease. 0: the
    /// others have yet to hear that they are one more. Without any owner it is as small as if every member had one.
    void ask_share(Instant now, LookupId id, const Digest& subject, Outbox& out);
    /// `word`: what outside said, when others would ask the same; until it has lived nobody of that scope may fetch.
    void give_back_lease(Instant now, const Digest& subject, const Terms& terms, Word word, Outbox& out);

    /// This node has stood still until now: that holders of leases have not asked says nothing of them.
    void on_pause(Instant now);
    /// Early or twice is harmless.
    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;

    [[nodiscard]] Stats stats() const;
    /// All that this node knows of as an owner of the digest's shard, those included that stop, which no look-up names.
    /// Empty when it is no owner; who is dead is forgotten.
    [[nodiscard]] std::vector<Holder> named(Instant now, const Digest& digest) const;
    /// Owners of the digest's shard, highest in rank first; unreachable ones in grace included.
    [[nodiscard]] const std::vector<NodeId>& owners(const Digest& digest) const;

  private:
    struct Parts;
    std::unique_ptr<Parts> parts_;
};

}  // namespace fastreg::directory
