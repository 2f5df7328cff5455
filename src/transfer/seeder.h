// The blobs that are whole here, or come from a registry to here first, and the nodes that download them from us.
// While at least two do, each chunk is offered once, in index order, round robin, so that the first copies go to
// different nodes; several whole copies share the chunks out. Afterwards this node is a source like any other. Blobs
// take turns at the few offers of their class (size_class.h). Which chunk, to whom, how many, for how long and who is
// served without one is decided in first_copies.h, offer_turn.h, offer_pace.h and unoffered.h. Inside the core.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <vector>

#include "base/chunk_map.h"
#include "base/grid.h"
#include "transfer/context.h"
#include "transfer/first_copies.h"
#include "transfer/offer_pace.h"
#include "transfer/offer_times.h"
#include "transfer/offer_turn.h"
#include "transfer/size_class.h"
#include "transfer/swarm.h"

namespace fastreg::transfer {

class Seeder {
  public:
    explicit Seeder(Context& context) : context_(context) {}

    /// A download that just ended well; its neighbours stay.
    void adopt(Instant now, const Digest& digest, std::uint64_t size, const Swarm& swarm);
    /// A download gets its blob from a registry, and `have` of it is here: its neighbours are offered what they lack.
    void on_first_hand(Instant now, const Digest& digest, const ChunkMap& have, std::uint64_t size, const Swarm& swarm,
                       Outbox& out);
    /// It got a chunk from another member, which can give it to others, too.
    void on_second_hand(const Digest& digest, ChunkIndex chunk);
    /// Such a download has another neighbour, or knows more of one. `anew`: it begins, whatever it declined before.
    void on_neighbour(Instant now, const Digest& digest, const NodeId& node, const Neighbour& neighbour, bool anew,
                      Outbox& out);
    /// It ended without the whole blob; its neighbours were told.
    void forget(const Digest& digest);
    /// A node wants to be told; `size` is that of the blob here.
    void on_interest(Instant now, const NodeId& from, const wire::Interest& message, std::uint64_t size,
                     Outbox& out);
    void on_map(Instant now, const NodeId& from, const wire::Map& message, Outbox& out);
    void on_have(Instant now, const NodeId& from, const wire::Have& message, Outbox& out);
    /// It ended, or wants no offers, since it does not keep the blob.
    void on_done(Instant now, const NodeId& from, const Digest& digest, Outbox& out);
    /// It has ended for sure. True if it had said Done before.
    bool on_not_here(Instant now, const NodeId& from, const Digest& digest, Outbox& out);
    void on_node_gone(Instant now, const NodeId& node, Outbox& out);
    void on_blob_gone(const Digest& digest, Outbox& out);
    enum class Asked { freely, offered, elsewhere };
    /// A GetChunk came. While this node offers, it sends each chunk once: who asks for one that another node has or is
    /// being sent shall ask `elsewhere`; so shall who asks when all offers are open, but see unoffered.h.
    Asked on_asked(Instant now, const NodeId& from, const wire::GetChunk& ask);
    void on_served(Instant now, const NodeId& to, const Digest& digest, ChunkIndex chunk, bool ok, Outbox& out);
    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;

    /// Up to three nodes to name in a Busy or Map: the last that finished, then some that have the chunk.
    [[nodiscard]] std::vector<NodeId> others_with(const Digest& digest, ChunkIndex chunk,
                                                  const NodeId& asker);
    /// Neighbours that download it, and were heard of in the last minute.
    [[nodiscard]] std::size_t downloaders(Instant now, const Digest& digest) const;
    [[nodiscard]] std::optional<std::uint64_t> size_of(const Digest& digest) const;
    /// It comes from a registry, and neighbours of its download may be offered what has come.
    [[nodiscard]] bool leads(const Digest& digest) const;

  private:
    /// From the registry: until more comes this node is a source like any other.
    static constexpr Duration kNothingNew = 500ms;

    struct Leech {
        ChunkMap has;
        std::size_t open = 0;      // offers to it that it was not sent yet
        Instant offer_from{};      // it let an offer lapse
        Instant seen;
        bool declined = false;  // it keeps nothing, and takes no offers
        bool deceived = false;  // what it says that it has is of a chain that the registry has refuted
        bool mute = false;      // it has said nothing since an offer that lapsed

        void hear(Instant now) {
            seen = now;
            mute = false;
        }
    };
    struct OpenOffer {
        NodeId to;
        ChunkIndex chunk = 0;
        Instant opened;
        Instant since;  // the same, or when it was served
        bool asked = false;
        bool served = false;
        bool ignored = false;  // for longer than a node takes to ask: it fills no place until that one does
        bool spare = false;    // taken unoffered while there was nothing to offer; a liar could repeat it: no sample
    };
    struct Seed {
        ChunkGrid grid;
        ChunkMap here;  // all, unless it comes from a registry
        std::map<NodeId, Leech> leeches;
        std::deque<NodeId> finished;
        bool offering = false;
        bool was_offered = false;  // to the nodes that want it now
        bool pass_over = false;
        bool refuted = false;       // the registry's bytes did not fit what members had given, and all came anew
        std::size_t newcomers = 0;  // since then
        FirstCopies first_copies;
        std::vector<OpenOffer> open;
        std::optional<NodeId> last_offered;  // each blob goes round all its nodes (docs/decisions/0069)
        SlowTakers slow_takers;              // as of its last turn
        bool in_line = false;  // it may have something to offer, and there is no room
        std::vector<NodeId> stalls_ended;  // whose; see UnofferedRequest
        Instant came{};        // a chunk from the registry, the last time
        bool pass_ended_since = false;  // then no neighbour begins the next, or a liar could with each message
        Instant look_again = Instant::never();  // when nobody can be offered anything now
        Instant used;

        [[nodiscard]] SizeClass size_class() const { return size_class_of(grid.blob_size()); }
        [[nodiscard]] bool still_comes(Instant now) const { return !here.full() && now < came + kNothingNew; }
    };

    /// Of one size class.
    struct Offering {
        std::set<Digest> blobs;
        std::deque<Digest> line;  // of those that are in_line
        Digest first;             // with another one after a pause the pace is measured anew
        OfferPace pace;
    };

    [[nodiscard]] Offering& class_of(const Seed& seed) { return classes_[seed.size_class()]; }
    [[nodiscard]] const Offering& class_of(const Seed& seed) const { return classes_[seed.size_class()]; }
    Seed& seed_for(Instant now, const Digest& digest, std::uint64_t size);
    void erase(std::map<Digest, Seed>::iterator it);
    void add_leech(const Digest& digest, Seed& seed, const NodeId& node, const Neighbour& neighbour, Outbox& out);
    static void begin_anew(Seed& seed);
    void send_map(const NodeId& to, const Digest& digest, const Seed& seed, Outbox& out);
    /// False if it is no news.
    static bool note_copy(Seed& seed, Leech& leech, ChunkIndex chunk);
    static void forget_copy(Seed& seed, Leech& leech, ChunkIndex chunk);
    static void forget_copies(Seed& seed, Leech& leech);
    static void on_refuted(Seed& seed);
    static void note_map(Seed& seed, const NodeId& node, Leech& leech, const ChunkMap& has);
    static void leave(Seed& seed, const NodeId& node, bool finished);

    // seeder_offers.cc
    [[nodiscard]] bool crowd(const Seed& seed) const;
    void consider_offering(const Digest& digest, Seed& seed, Outbox& out);
    /// Not `for_good`: it begins again with the next crowd.
    void end_pass(const Digest& digest, Seed& seed, bool for_good, Outbox& out);
    void stop_offering(const Digest& digest, Seed& seed);
    /// Of its class; until that is measured, of the next larger one that is. A blob of few chunks never measures it.
    [[nodiscard]] const OfferPace& pace_of(const Seed& seed) const;
    /// For their turn, in any size class.
    [[nodiscard]] bool blobs_wait() const;
    /// Each chunk has had its offer, and no other blob waits for its turn.
    [[nodiscard]] bool all_offered(const Seed& seed) const { return !blobs_wait() && seed.first_copies.all_given(); }
    [[nodiscard]] Instant lapses(const Seed& seed, const OpenOffer& offer) const;
    /// When one that was asked for is taken back, since its node has said nothing more.
    [[nodiscard]] Instant counts_as_lost(const Seed& seed, const OpenOffer& offer) const;
    /// Never, for one that was asked for or is ignored already.
    [[nodiscard]] Instant counts_as_ignored(const Seed& seed, const OpenOffer& offer) const;
    [[nodiscard]] std::size_t offers_that_wait(Instant now, const Seed& seed) const;
    /// Of all blobs of its size class.
    [[nodiscard]] std::size_t open_offers(const Seed& seed) const;
    [[nodiscard]] bool hoards(Instant now, const Seed& seed, const NodeId& node) const;
    [[nodiscard]] bool may_offer(Instant now, const Seed& seed) const;
    [[nodiscard]] bool slow_one_is_tried(const Offering& offering) const;
    [[nodiscard]] bool passes_on(Instant now, const NodeId& node) const;
    [[nodiscard]] OfferTurn::Node standing_of(Instant now, const Seed& seed, const NodeId& node,
                                              const Leech& leech) const;
    [[nodiscard]] OfferTurn turn_of(Instant now, const Seed& seed) const;
    [[nodiscard]] std::map<NodeId, Leech>::iterator next_leech(Instant now, Seed& seed, const OfferTurn& turn,
                                                               const NodeId& previous) const;
    static void open_offer(Instant now, Seed& seed, const NodeId& to, Leech& leech, ChunkIndex chunk, bool asked);
    static Asked give_spare_copy(Instant now, Seed& seed, const NodeId& to, Leech& leech, ChunkIndex chunk);
    /// False when no neighbour can be offered anything now.
    bool offer_one(Instant now, const Digest& digest, Seed& seed, Outbox& out);
    /// While other blobs wait for the uplink, the pass lasts until its last chunk had time to be passed on. Else all
    /// would ask for that one here.
    [[nodiscard]] Instant spreads_until(const Seed& seed) const;
    void on_nothing_to_offer(Instant now, const Digest& digest, Seed& seed, Outbox& out);
    /// After every event of a blob: it gets in line, and the blobs in line make offers while there is room.
    void pump(Instant now, const Digest& digest, Seed& seed, Outbox& out);
    void on_lapsed(Instant now, Seed& seed, const OpenOffer& offer);
    /// A node has a chunk that it had not; before on_arrived().
    void measure_lead(Instant now, const Seed& seed, const NodeId& at, ChunkIndex chunk);
    void on_arrived(Instant now, Seed& seed, const NodeId& at, ChunkIndex chunk);
    static void close_offers(Seed& seed, const NodeId& to, std::optional<ChunkIndex> chunk, bool given);

    static constexpr std::size_t kSeedsMax = 1024;
    static constexpr std::size_t kFinishedMax = 8;

    Context& context_;
    std::map<Digest, Seed> seeds_;
    BySizeClass<Offering> classes_;
    Keepers keepers_;  // until no blob is offered any more
    OfferTimes offer_times_;  // likewise
    NodeId last_offered_;   // of any blob; a new blob's round begins after that node
};

}  // namespace fastreg::transfer
