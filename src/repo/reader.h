// Reads of this node: a quorum of owners is asked, the larger stamp wins, who lags is repaired.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "repo/mesh.h"
#include "repo/replica.h"
#include "repo/sync.h"

namespace fastreg::repo {

class Reader {
  public:
    Reader(Mesh& mesh, Replica& replica, Sync& sync)
        : mesh_(mesh), replica_(replica), sync_(sync) {}

    void get(Instant now, Token token, std::string_view repository, Query query, Outbox& out);
    void on_reply(Instant now, const NodeId& from, const wire::RepoGetReply& reply, Outbox& out);
    void on_unreachable(Instant now, const NodeId& node, Outbox& out);
    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;
    [[nodiscard]] std::size_t open() const { return open_.size() + behind_; }

  private:
    struct Read {
        std::vector<Token> tokens;  // who wants to know
        bool leads = false;         // those who come with the same question wait behind it, see questions_
        std::string repository;
        ShardId shard = 0;
        Query query;  // `after` moves on from round to round
        std::vector<Row> rows;
        std::size_t cost = 0;
        std::map<NodeId, Replica::Answer> answers;  // of this round
        std::map<NodeId, std::vector<NodeId>> views;  // the owners as those who answered counted them
        std::map<NodeId, Instant> asked;  // last
        std::set<NodeId> waiting;  // of those asked
        int hedges = 0;
        std::map<NodeId, std::string> trouble;  // asked, and could not answer
        Instant deadline;
        Instant last_round;  // of a range: no further one begins then
        Instant hedge_at;
    };
    using Open = std::map<RequestId, Read>;  // by the request id of the running round
    using Winners = std::map<std::string_view, const Row*>;  // by key; points into the answers

    /// A question that is sent from now on, so that it sees all that was acknowledged before `tokens` came.
    void begin(Instant now, std::vector<Token> tokens, std::string repository, Query query, Outbox& out);
    void round(Instant now, Read read, Outbox& out);
    void end(const Read& read, Result<std::vector<Row>> rows, bool more, Outbox& out);
    /// Those who came while this read was under way wait for it no longer: the next question is theirs. It is asked by
    /// the next on_deadline(), at once, when what the loop had to do already has brought more of them.
    void let_next(const Read& read);
    void ask_next(Instant now, Outbox& out);
    void note_late(Instant now, const Read& read);
    void ask_self(Read& read) const;
    /// Asks until as many owners as the quorum needs have answered or are waited for, plus `extra`. Late ones do
    /// not count.
    void ask(Instant now, RequestId request, Read& read, std::size_t extra, Outbox& out);
    [[nodiscard]] bool enough(const Read& read) const;
    /// Query::or_of_one(): what it asks for was said, and no more owners are to be expected.
    [[nodiscard]] bool one_does(Instant now, const Read& read) const;
    /// Query::or_of_none(): no owner has said anything, and none is to be expected.
    [[nodiscard]] bool none_does(Instant now, const Read& read) const;
    /// Each owner that has not answered is gone or late.
    [[nodiscard]] bool rest_is_away(Instant now, const Read& read) const;
    /// What was said by another count of the owners than this node's is asked for again: the counts meet.
    void forget_others(Read& read) const;
    /// Too many owners are gone for this read to end well. Ends it.
    bool give_up(Instant now, Open::iterator it, Outbox& out);
    void end_unanswered(Instant now, Open::iterator it, Outbox& out);
    /// Ends the read, well or not, or asks who is needed and `extra` more.
    void go_on(Instant now, Open::iterator it, std::size_t extra, Outbox& out);
    /// Joins the answers of a round; ends the read or starts the next round.
    void join(Instant now, Open::iterator it, Outbox& out);
    /// A manifest's row counts when all who answered gave one: else somebody's tag points elsewhere, or it does not
    /// have the row, or does not know the question.
    static void drop_unagreed(const Read& read, Winners& winners);
    void repair(const std::map<NodeId, std::vector<Row>>& repairs, Outbox& out);
    [[nodiscard]] static bool plausible(const Read& read, const Replica::Answer& answer);
    [[nodiscard]] Error missing(const Read& read) const;

    Mesh& mesh_;
    Replica& replica_;
    Sync& sync_;
    Open open_;
    /// A shared question that is under way, and who came since. What is on its way may be older than a write that was
    /// acknowledged before they came, so that its answer is not for them.
    std::map<std::string, std::vector<Token>, std::less<>> questions_;
    std::size_t behind_ = 0;  // of all questions
    std::vector<std::pair<std::string, Query>> next_;  // questions to be asked now
};

}  // namespace fastreg::repo
