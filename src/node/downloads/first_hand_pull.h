// One blob that FirstHand wants of a registry: its fetch, its turn, and what is known of its lease. Core thread; for
// the files of FirstHand alone, of which first_hand_lease.cc decides who fetches.
#pragma once

#include <optional>
#include <utility>

#include "node/downloads/first_hand.h"
#include "node/downloads/first_owner.h"
#include "node/downloads/uptake.h"

namespace fastreg::node {

/// One blob that this node wants and no member has whole.
class FirstHand::Pull final : public OutsideFetch {
  public:
    Pull(FirstHand& owner, const Digest& digest, Origin::Place place)
        : OutsideFetch(owner.parts_, digest, std::move(place)),
          lease(digest),
          terms{.scope = place_.scope()},
          moved(owner.parts_.now()),
          owner_(owner),
          number_(owner.pulls_begun_++) {}

    /// Begins, or goes on behind the chunks that are here.
    void begin();
    [[nodiscard]] bool came_after(const Pull& other) const { return other.number_ < number_; }
    /// Also while another node has the lease and no chunk has come: each that waits has it for a moment, now and then.
    [[nodiscard]] bool has_no_turn() const { return queued || (!granted && queued_until > moved); }
    [[nodiscard]] bool hurries() const override { return true; }

    /// Those whom the holder of the blob's lease gives nothing choose one of themselves, by a lease of another subject.
    void go_apart();
    unsigned apart = 0;      // how often it did
    Digest lease;            // its subject
    directory::Terms terms;  // as they were asked for last, with the fence that was told then

    /// With the lease it would fetch, and keep the chunks for others.
    [[nodiscard]] bool would_fetch_for_all() const { return partial && !passes && !beside && !aside; }
    /// Asked with each renewal; see uptake.h.
    [[nodiscard]] std::optional<ChunkIndex> yields_at();
    /// It may have yielded to the node that an owner names, or been too slow for it; and that one has yet to get on, or
    /// to answer: the registry may refuse it, or its links be broken.
    [[nodiscard]] bool waits_to_hand_over(const directory::LeaseSaid& said);
    /// Its owner has renewed it: what this node offered before that was not taken up.
    void keep_lease() { offered_ = terms.yields_at.has_value(); }
    /// A successor has the lease.
    void lose_lease();
    /// It has just handed the lease over. A fetch that it begins for its client pauses when that has had a chunk.
    [[nodiscard]] bool lets_catch_up() const;
    /// Ends that one when chunks come from members.
    void stop_if_caught_up();
    std::optional<Instant> handed_over;  // once: where no node reaches another, the lease would go round
    Uptake uptake;
    struct Successor {
        NodeId node;
        ChunkIndex first = 0;  // when this node heard of it,
        Instant heard{};       // which was then
    } successor;

    bool granted = false;
    bool queued = false;  // for its turn
    bool passes = false;  // there is no room for it
    bool revoked = false;  // chunks of `partial` are wrong, and no fetch begins behind them
    bool beside = false;  // members have it, and are slow
    bool aside = false;   // and the registry was no faster
    bool alone = false;   // what members gave was forged, or the registry lies: all of it comes from there
    NodeId fetcher;       // another node, by the last word of the directory
    Instant moved;        // when a new chunk was last seen
    ChunkIndex seen = 0;  // chunks that were here when the wake was set
    /// It `passes`, and leaves the lease to nodes that have room.
    Instant others_first_until{};
    /// The fetcher that it followed has stopped: so long it may wait, with the lease, for chunks that members have.
    Instant succeeds_by{};
    /// While it does.
    Instant look_at_members = Instant::never();
    /// When it last gave the lease back for want of a turn.
    Instant queued_until{};
    /// When `fetcher` was first seen to be ahead, since `moved`.
    Instant owed = Instant::never();
    FirstOwner first_owner;  // of `lease`
    /// `fetcher` was silent, and the directory has yet to hear it.
    bool accuses = false;
    /// The last question has told it that, and not just that nothing comes.
    bool told_of_silence = false;
    /// `fetcher` is slow.
    bool is_quicker = false;
    /// It asks for the lease of a slow fetcher, or has it, and has had no chunk of the registry since. That one takes
    /// a higher `first` for the sign to stop, so the chunks that it still gives must not raise it.
    bool unproven = false;
    /// The registry counts as a source that may yet give something, unless it refused since the last chunk: then the
    /// pull ends when no member gives more either.
    void count_registry();
    /// It fetches, and may get nothing: a silent connection is made anew, which the download has to live to see.
    /// Not after a refusal, nor for over 90 s without a chunk.
    void wait_for_registry();
    void has_moved();
    /// Bytes a second of its registry, from the first chunk to the last; 0: too little came to tell.
    [[nodiscard]] double speed() const;
    [[nodiscard]] Instant gives_since() const { return first_; }
    /// See those of FirstHand.
    [[nodiscard]] bool has_given_for(Duration time) const;
    void set_aside();
    [[nodiscard]] const std::string& site() const { return place_.site; }
    void give_back_lease(directory::Word word = {});
    /// Without `holds`: its owner expects no more renewals, and takes their end for no sign of a node that hangs.
    void renew_for_the_last_time();
    /// The registry gives nothing now, to whatever node. From another member it may still come: the transfer core knows
    /// when nobody is left.
    void refuse(const Error& error);
    /// The same, by what it said to another node.
    void hear_refusal(const Error& error) {
        note_failure(error);
        refuse(error);
    }
    /// It waits to try again; the chunks that come meanwhile are of the slow members.
    [[nodiscard]] bool was_refused_beside() const { return beside && refused_; }

  private:
    void on_chunk(ChunkIndex chunk) override;
    void on_not_stored(store::ChunkOutcome outcome, int os_errno) override;
    void on_refused(const Error& error, Duration rest) override;
    [[nodiscard]] bool wants(ChunkIndex) const override { return granted || !lets_catch_up(); }
    bool siblings_came(Instant after) override { return !beside && owner_.sibling_came(digest_) > after; }
    /// That one has a place among the fetches of this node, or a right to the next.
    [[nodiscard]] bool is_behind_in_node(const Pull& other) const;
    /// The same among those of its repository, by whichever node.
    [[nodiscard]] bool is_behind_in_image(const Pull& other) const;
    /// As a neighbour, or that it has no place for one more: then its chunks come by way of others.
    [[nodiscard]] bool has_answered(const NodeId& node) const;
    void tell_chunk(ChunkIndex chunk);
    /// Chunks are here that this pull has not taken from the registry.
    [[nodiscard]] bool has_second_hand() const;
    [[nodiscard]] std::int64_t not_fetched() const { return std::int64_t{partial->map().set_count()} - fetched_; }
    /// The registry's chunk ends in another link than the chain by which those in front of it came.
    [[nodiscard]] bool refutes_members(ChunkIndex chunk) const;
    /// From the first chunk on, `alone`.
    void begin_anew();

    FirstHand& owner_;
    const std::uint64_t number_;  // who came first has its turn first, also when its fetch broke off
    bool behind_image_ = false;   // queued for that reason: a free place of this node is of no use to it
    bool refused_ = false;
    Duration beside_pause_{};  // after the last refusal
    bool offered_ = false;  // its lease, by yields_at()
    std::optional<ChunkIndex> waits_with_;  // so many chunks, in wait_for_registry()
    Instant waits_until_{};                 // for one more
    ChunkIndex fetched_ = 0;  // chunks that it has taken from the registry
    std::int64_t not_fetched_at_begin_ = 0;
    Bytes heard_;             // the links by which members' chunks came, if it goes on behind such
    Instant first_ = Instant::never();  // chunk that the registry gave
    Instant last_{};
    std::uint64_t bytes_ = 0;  // behind the first
};

}  // namespace fastreg::node
