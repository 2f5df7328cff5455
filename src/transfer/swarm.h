// Who the neighbours of one download are: whom to dial among the holders the directory named, whom to
// let in, and what each has. About 20 mutual neighbours, half dialled, half let in; five in other
// zones, and more only for want of near ones. A value inside the core.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/chunk_map.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/node_map.h"
#include "transfer/context.h"
#include "transfer/explain.h"

namespace fastreg::transfer {

struct Neighbour {
    Instant since;          // when we asked, or let it in
    bool dialled = false;
    bool far = false;       // in another zone
    bool answered = false;  // its map is known, or assumed for a blob of one chunk
    ChunkMap has;
    bool complete = false;
    bool downloaded = false;  // it was seen to, though it may be complete by now
    bool offering = false;  // pull only what it offers
    bool first_hand = false;
    bool gave_chunk = false;  // that held
    bool was_stale = false;   // a request to it
    std::vector<ChunkIndex> offered;
    Instant quiet_since;    // its last offer or map
    // The chain.
    Instant chain_asked = Instant::never();  // never(): no question under way
    Instant links_owed_since = Instant::never();  // the first question since it last gave a new link
    Instant chain_retry{};
    Duration chain_backoff{};
    /// It has asked for the links that were known here, and is told of the next ones unasked.
    struct Told {
        std::uint32_t generation = 0;  // ChainTrust's
        std::size_t bytes = 0;         // 0: it has not asked
    } told;
    bool compared = false;  // its links with those of another giver
    bool withdrew = false;  // chunks, and may go by other links since
    bool won_trial = false;  // as a whole copy: it stays a source though it has no place for this node
    bool had_all = false;   // by its word: then it has no excuse for its links

    [[nodiscard]] bool authority() const { return complete || first_hand; }
    [[nodiscard]] bool owes_links(Instant now, Duration for_as_long) const {
        return links_owed_since != Instant::never() && now >= links_owed_since + for_as_long;
    }
};

class Swarm {
  public:
    /// A holder, by the directory or by a busy node's word; or `guessed`, by nobody's.
    void on_candidate(const NodeId& node, bool complete, bool guessed = false);
    /// A busy node's word of it would not take the room of those that the directory may yet name.
    [[nodiscard]] bool takes_hearsay(const NodeId& node) const {
        return candidates_.size() < kHearsayUpTo || candidates_.contains(node);
    }
    /// Nobody has named it, and it has not said that it has anything.
    [[nodiscard]] bool guessed(const NodeId& node) const;
    /// Whom to dial now; each becomes a neighbour that has not answered. `behind_gateways`: see ZonePlace.
    [[nodiscard]] std::vector<NodeId> dial(Instant now, Context& context, bool behind_gateways = false);
    /// One more, whatever its back-off: up to two beyond the limits, and one a second at most.
    [[nodiscard]] std::optional<NodeId> dial_whole_copy(Instant now, Context& context);
    /// One candidate by lot, as by dial_this(); with `named_first` a guess only if there is no other.
    [[nodiscard]] std::optional<NodeId> dial_any(Instant now, Context& context, bool named_first);
    /// That candidate, also up to two beyond the limits; false when it is not to be dialled now.
    [[nodiscard]] bool dial_this(Instant now, const NodeId& node, const Context& context);
    /// A whole copy that had no place for a neighbour, and may be asked for a chunk all the same.
    [[nodiscard]] std::optional<NodeId> distant_seed(Instant now, Context& context) const;
    /// A node that asked to be a neighbour; false when there is no room.
    bool let_in(Instant now, const NodeId& node, const Context& context);
    /// Gone; may be dialled again after `back_off`, doubled with every failure.
    void remove(Instant now, const NodeId& node, Duration back_off);
    /// One that was dialled had none. After many such, who has as many neighbours as it dials pauses its search.
    void on_no_place(Instant now);
    /// Shortens its back-off.
    void dial_again_by(const NodeId& node, Instant latest);
    void dial_all_again_by(Instant latest);
    /// Never dial it again (it has not got the blob, or lied about it); forgiven by forgive().
    void ban(const NodeId& node);
    void forgive(const NodeId& node);

    /// What it said, or did not say, last; for those who ask why.
    void note(const NodeId& node, Said said);
    void note_busy(Instant now, const NodeId& node);
    /// Of everybody that could be a source, but for guesses; those that answer first.
    [[nodiscard]] std::vector<PeerSaid> said() const;

    [[nodiscard]] Neighbour* find(const NodeId& node) { return neighbours_.find(node); }
    [[nodiscard]] const Neighbour* find(const NodeId& node) const { return neighbours_.find(node); }
    [[nodiscard]] NodeMap<Neighbour>& all() { return neighbours_; }
    [[nodiscard]] const NodeMap<Neighbour>& all() const { return neighbours_; }
    [[nodiscard]] bool banned(const NodeId& node) const;
    /// It never was a neighbour, nor dialled; and there is room to remember it.
    [[nodiscard]] bool is_new(const NodeId& node) const;
    /// For one more that dials this node.
    [[nodiscard]] bool has_place(const Options& options) const {
        return neighbours_.size() - dialled() < options.places();
    }
    /// The directory said that it has the whole blob.
    [[nodiscard]] bool listed_complete(const NodeId& node) const;
    /// It is listed_complete(), and was neither lost nor mute when it was last dialled.
    [[nodiscard]] bool likely_complete(const NodeId& node) const;
    /// Complete holders known of.
    [[nodiscard]] std::uint32_t seeds() const;
    /// How many of them come before `node`, by id: they share out by it who offers what.
    [[nodiscard]] std::uint32_t place_of(const NodeId& node) const;
    /// Nodes that could be a source, neighbours included.
    [[nodiscard]] std::size_t known() const;
    /// Grows with each node that is heard of.
    [[nodiscard]] std::size_t heard_of() const { return candidates_.size(); }
    /// Neighbours that have said that they lack chunks.
    [[nodiscard]] std::size_t downloaders() const;
    /// Neighbours in other zones.
    [[nodiscard]] std::size_t far_count() const;
    /// Nodes of the own zone that are not known to have the whole blob, or to have stopped.
    [[nodiscard]] std::vector<NodeId> near_downloaders(const Context& context) const;
    /// When a candidate that had to wait may be dialled; never() when none waits.
    [[nodiscard]] Instant next_dial(const Options& options) const;

  private:
    static constexpr std::size_t kCandidatesMax = 512;
    static constexpr std::size_t kHearsayUpTo = 384;
    struct Candidate {
        bool complete = false;
        bool banned = false;
        Said said = Said::not_asked;
        bool named = true;  // by somebody, or by its own map
        unsigned failures = 0;
        Instant not_before{};
        Instant busy_at{};
    };
    [[nodiscard]] bool may_dial(Instant now, const NodeId& node, const Candidate& candidate,
                                const Context& context) const;
    void add_dialled(Instant now, const NodeId& node, const Context& context);
    [[nodiscard]] std::size_t dialled() const;
    [[nodiscard]] bool is_seed(const NodeId& node, const Candidate& candidate) const;

    NodeMap<Candidate> candidates_;
    NodeMap<Neighbour> neighbours_;
    Instant next_whole_copy_{};  // of dial_whole_copy()
    unsigned refusals_ = 0;      // for want of a place
    Instant search_again_{};
};

}  // namespace fastreg::transfer
