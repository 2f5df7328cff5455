// Who of the mesh fetches a thing from outside, so that one node does it for all: the right is a lease, given by the
// highest owner in rank that answers. Two owners that give it in a split cost bytes, never truth. Here are the
// questions and their answers; what an owner decides is in lease_book.h. docs/PROTOCOL.md, "Leases".
#pragma once

#include <map>

#include "base/recent.h"
#include "directory/lease_book.h"
#include "directory/mesh.h"
#include "directory/shares.h"

namespace fastreg::directory {

class Leases {
  public:
    explicit Leases(Mesh& mesh) : mesh_(mesh), book_(mesh.options), shares_(mesh) {}

    /// Ends in exactly one LeaseSaid. Where no owner answers, two members that are next in rank stand in; without
    /// those the asker may: waiting would help nobody. The request of `ask` is chosen here.
    void ask(Instant now, LookupId id, wire::LeaseAsk ask, Wait wait, Outbox& out);
    /// The fetch has ended. With a `word` nobody of that scope fetches it again before that has lived.
    void give_back(Instant now, const Digest& subject, const Terms& terms, Word word, Outbox& out);

    void on_ask(Instant now, const NodeId& from, const wire::LeaseAsk& message, Outbox& out);
    void on_reply(const NodeId& from, const wire::LeaseReply& message, Outbox& out);
    /// Its leases are free.
    void on_gone(const NodeId& node);
    void on_unreachable(Instant now, const NodeId& node, Outbox& out);
    void on_pause(Instant now) { book_.on_pause(now); }
    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;
    [[nodiscard]] std::size_t given() const { return book_.size(); }

  private:
    struct Question {
        LookupId id = 0;
        wire::LeaseAsk ask;
        std::vector<NodeId> to_ask;  // highest in rank first
        std::vector<NodeId> asked;   // the last one is waited for; a late answer of another is as good
        Instant next_at = Instant::never();
        bool by_deputy = false;
        std::vector<NodeId> pending{};  // of those asked: the link to them has not failed
        Instant in_line_until{};        // at one of these, perhaps
        bool owners_failed = false;
        Wait wait = Wait::briefly;
    };

    /// Reachable, highest in rank first. Takes time by the number of members.
    [[nodiscard]] std::vector<NodeId> stand_ins(const Digest& subject) const;

    /// As an owner.
    [[nodiscard]] wire::LeaseReply answer(Instant now, const NodeId& asker, const wire::LeaseAsk& ask);
    /// What a node goes by when no owner answers.
    [[nodiscard]] wire::LeaseReply answer_alone(const wire::LeaseAsk& ask) const;
    [[nodiscard]] LeaseSaid said(const Question& question, const wire::LeaseReply& reply) const;
    /// True when the question was answered, and is over.
    bool ask_next(Instant now, Question& question, Outbox& out);

    Mesh& mesh_;
    LeaseBook book_;
    Shares shares_;
    std::map<RequestId, Question> open_;
    Recent<Digest, bool> at_stand_ins_{4'096};  // subjects: those are told when a lease is given back
};

}  // namespace fastreg::directory
