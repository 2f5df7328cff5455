// What an owner knows of the leases that it gave: who fetches which chunks of a subject from outside the mesh, and what
// outside said. A value inside the directory core. docs/PROTOCOL.md, "Leases".
#pragma once

#include <map>
#include <optional>
#include <utility>

#include "directory/types.h"

namespace fastreg::directory {

/// A subject has one lease in order at most, and one over a range further on, whatever the scopes of those who ask:
/// each byte is fetched once. What outside said holds for the scope that it was said to.
class LeaseBook {
  public:
    explicit LeaseBook(const Options& options) : options_(options) {}

    struct Verdict {
        NodeId holder;  // none where there is a word
        std::uint64_t fence = 0;
        bool covered = false;  // of a range: the holder has it, or is about to, by its lease in order
        Word word = {};
        ChunkIndex first = 0;  // of another holder, to one that thinks it holds the lease
        bool succeeds = false;  // likewise: see wire::LeaseReply
    };
    /// Who may fetch it from now on, or why nobody has to. A full book grants without keeping it: others may then, too.
    [[nodiscard]] Verdict judge(Instant now, const NodeId& asker, const Digest& subject, Terms terms);
    /// Ends the lease of `from` that `terms` name, and no later one. A `word` ends that of anybody whom it is about,
    /// unless that one's fetch is under way.
    void give_back(Instant now, const NodeId& from, const Digest& subject, const Terms& terms, Word word);
    /// Its leases are free.
    void on_gone(const NodeId& node);
    /// Its leases are free soon, unless it asks again.
    void on_unreachable(Instant now, const NodeId& node);
    /// This node has stood still: renewals may be waiting unread.
    void on_pause(Instant now) { woke_ = now; }
    /// Subjects with a lease or a word; those that are over count until room is needed.
    [[nodiscard]] std::size_t size() const { return in_order_.size() + ranges_.size() + words_.size(); }
    /// See base/owners.h.
    void set_time_in_line(Duration span) { time_in_line_ = span; }

  private:
    struct Lease {
        NodeId holder;
        Instant until;
        Terms terms;            // its fence stays when it has ended: the next one is higher
        bool renewed = false;   // the holder asks again and again
        Instant asked{};        // last
        bool succeeds = false;  // it was yielded to this holder, or won by it, from one that is ahead
        bool fenced = false;    // the holder knew its fence when it asked last
    };
    struct Said {
        wire::Told told = wire::Told::nothing;
        Instant until;
    };
    using Shelf = std::map<Digest, Lease>;
    using WordKey = std::pair<Digest, wire::LeaseScope>;

    [[nodiscard]] static const Lease* live(Instant now, const Shelf& shelf, const Digest& subject);
    /// By the word of two: it no longer asks here, and answers nothing to the node that asks with `terms`.
    [[nodiscard]] bool hangs(Instant now, const Lease& lease, const Terms& terms) const;
    /// By its own word and that of the node that asks with `terms`: what it fetches gets to no other.
    [[nodiscard]] static bool yields(const Lease& lease, const Terms& terms);
    /// By the word of the node that asks with `terms` alone: its holder loses nothing before that one gets on.
    [[nodiscard]] static bool is_outpaced(const Lease& lease, const Terms& terms);
    [[nodiscard]] std::optional<Word> word_for(Instant now, const Digest& subject, wire::LeaseScope scope) const;
    [[nodiscard]] Verdict grant(Instant now, Shelf& shelf, const NodeId& asker, const Digest& subject, Terms terms);
    [[nodiscard]] bool has_room_for_lease(Instant now);
    /// Words live up to an hour, so they have a limit of their own: no flood of them takes the room of leases.
    [[nodiscard]] bool has_room_for_word(Instant now);
    [[nodiscard]] Duration lifetime(const Terms& terms) const;

    const Options& options_;
    Duration time_in_line_{};
    Instant woke_{};
    Shelf in_order_;
    Shelf ranges_;
    std::map<WordKey, Said> words_;
};

}  // namespace fastreg::directory
