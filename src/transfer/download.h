// One blob in progress: its neighbours, its chain, what is here, what is asked for, who reads it. Each
// kind of decision has its own source file, download_*.cc; the private members below are in their order.
// Inside the core only; the facade (transfer.h) documents the events.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/chunk_map.h"
#include "transfer/ask_order.h"
#include "transfer/chain_pause.h"
#include "transfer/chain_trust.h"
#include "transfer/context.h"
#include "transfer/limit_share.h"
#include "transfer/near_first.h"
#include "transfer/only_copies.h"
#include "transfer/owed_bytes.h"
#include "transfer/pacing.h"
#include "transfer/picker.h"
#include "transfer/preemption.h"
#include "transfer/registry_lead.h"
#include "transfer/requests.h"
#include "transfer/second_copies.h"
#include "transfer/swarm.h"
#include "transfer/transfer.h"
#include "transfer/urgent_window.h"
#include "transfer/zone_place.h"
#include "transfer/zone_share.h"

namespace fastreg::transfer {

class Download {
  public:
    Download(Instant now, const Digest& digest, Context& context);

    void start(Instant now, Outbox& out);
    void set_size(Instant now, std::uint64_t size, Outbox& out);
    /// Verified chunks that were here before; before on_opened() only.
    void set_have(ChunkMap have);
    /// Before set_size() only.
    void set_chain(std::optional<Chain> chain) { stored_chain_ = std::move(chain); }
    void on_opened(Instant now, const Status& status, ChunkMap have, Outbox& out);
    void pass(Instant now, const ChunkMap& begun, ChunkIndex window, Outbox& out);
    void keep(Instant now, const ChunkMap& have, Outbox& out);
    void on_holders(Instant now, std::optional<std::uint64_t> size, const std::vector<Holder>& holders,
                    Outbox& out);
    void on_holder(const Holder& holder);
    /// Named by a neighbour.
    void on_others(const std::vector<NodeId>& nodes);
    void on_lookup_ended(Instant now);
    void try_again(Instant now, Outbox& out);
    void on_first_hand(Instant now, ChunkIndex chunk, Bytes end_link, Outbox& out);
    void start_anew_alone(Outbox& out);
    void on_upstream_bytes(Instant now) { alive_at_ = now; }
    void on_upstream_asked(Instant now);
    /// Ends without a word of success; neighbours are told Done.
    void stop(Outbox& out);
    /// The same, and neighbours are told nothing.
    void stop_quietly(Outbox& out);

    void add_reader(ReaderId reader, std::uint64_t offset, std::uint64_t end);
    void move_reader(ReaderId reader, std::uint64_t offset);
    void drop_reader(ReaderId reader) { readers_.erase(reader); }

    void on_interest(Instant now, const NodeId& from, const wire::Interest& message, Outbox& out);
    void on_map(Instant now, const NodeId& from, const wire::Map& message, Outbox& out);
    void on_have(Instant now, const NodeId& from, const wire::Have& message, Outbox& out);
    void on_offer(Instant now, const NodeId& from, const wire::Offer& message, Outbox& out);
    void on_done(Instant now, const NodeId& from, Outbox& out);
    void on_busy(Instant now, const NodeId& from, const wire::Busy& message, Outbox& out);
    void on_not_here(Instant now, const NodeId& from, const wire::NotHere& message, Outbox& out);
    void on_chain_request(const NodeId& from, const wire::ChainRequest& message, Outbox& out);
    void on_chain_page(Instant now, const NodeId& from, const wire::ChainPage& message, Outbox& out);
    void on_node_gone(Instant now, const NodeId& node, Outbox& out);
    void on_zone_known(const NodeId& node);
    /// No byte for 400 ms: its chunks are open to others; one request stays as the probe.
    void on_node_silent(Instant now, const NodeId& node, Outbox& out);
    /// False when the request is none of this download any more.
    bool on_chunk(Instant now, const NodeId& from, RequestId request, const ChunkEnd& end, Outbox& out);
    bool on_late_chunk(Instant now, const NodeId& from, const LateChunk& late, Outbox& out);
    void on_unlike(std::vector<ChunkIndex> chunks, Outbox& out);
    /// True when the request is of this download.
    bool on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n);

    /// All that is due by now; called after every event of this blob, too.
    void tick(Instant now, Outbox& out);
    /// Call when requests were sent or ended after the last tick().
    void plan_wake(Instant now);
    [[nodiscard]] Instant next_deadline() const;
    /// Sends one more request if the rules allow; false when there is nothing to ask for now.
    bool request_one(Instant now, Outbox& out);
    /// Beside the requests of this node's other downloads, of which so many are `crowded` (blob_turns.h).
    [[nodiscard]] bool has_room(Instant now, std::size_t crowded) const;
    [[nodiscard]] SizeClass size_class() const { return size_class_of(grid_.blob_size()); }
    [[nodiscard]] bool is_crowded(Instant now) const { return now < crowded_until_; }
    /// Not in a crowd: more requests would be refused there.
    [[nodiscard]] bool is_owed(Instant now) const { return owed.any(now) && !is_crowded(now); }

    // Questions.
    [[nodiscard]] const Digest& digest() const { return digest_; }
    [[nodiscard]] std::optional<std::uint64_t> size() const { return size_; }
    [[nodiscard]] std::uint64_t chunk_size() const { return grid_.chunk_size(); }
    /// And keeps it.
    [[nodiscard]] bool has(ChunkIndex chunk) const { return opened_ && window_ == 0 && have_.has(chunk); }
    [[nodiscard]] bool may_give(ChunkIndex chunk) const { return has(chunk) || left_on_disk_.has(chunk); }
    [[nodiscard]] bool readable(ChunkIndex chunk) const { return opened_ && have_.has(chunk); }
    [[nodiscard]] bool over() const { return over_; }
    /// Nothing to ask for until something happens; the facade's note to itself.
    bool idle = false;
    // The facade's, too: where it stands among the other downloads.
    LimitShare::Tag limit_tag = 0;
    std::uint64_t last_turn = 0;
    OwedBytes owed;
    /// All chunks and all links; a resumed file may have the first without the second.
    [[nodiscard]] bool whole() const { return has_all_chunks() && trust_.whole(); }
    [[nodiscard]] bool has_all_chunks() const { return size_ && opened_ && window_ == 0 && have_.full(); }
    [[nodiscard]] std::uint64_t verified_run(std::uint64_t offset) const;
    [[nodiscard]] std::size_t counted() const { return requests_.counted(); }
    /// Right after a request_one() that sent one.
    [[nodiscard]] NodeId last_asked() const { return requests_.all().empty() ? NodeId{} : requests_.all().back().from; }
    [[nodiscard]] OnlyCopies& only_copies() { return only_copies_; }
    /// Up to three neighbours that have the chunk, at random, for BUSY.
    [[nodiscard]] std::vector<NodeId> others_with(ChunkIndex chunk, const NodeId& asker);
    [[nodiscard]] const Swarm& swarm() const { return swarm_; }
    [[nodiscard]] const ChunkMap& have() const { return have_; }
    [[nodiscard]] bool first_hand() const { return trust_.own_size() > 0 || upstream_chunks_ > 0; }
    [[nodiscard]] ByteView links() const { return trust_.links(); }
    [[nodiscard]] ByteView links_of_chunks() const { return limbo_.set_count() != 0 ? limbo_links_ : links(); }
    /// See succession.h.
    [[nodiscard]] bool successor_waits(Instant now) const;
    [[nodiscard]] BlobStatus status() const;
    [[nodiscard]] DownloadView explain(Instant now) const;
    [[nodiscard]] std::vector<PeerSaid> said() const;

  private:
    struct Reader {
        std::uint64_t offset = 0;
        std::uint64_t end = 0;
    };
    struct Choice {
        double cost = 0;
        std::uint64_t tie = 0;
        const NodeId* node = nullptr;
        Neighbour* neighbour = nullptr;
    };
    /// Of a node whose chunk did not fit, or whose links are compared with ours.
    struct Dissent {
        ChunkIndex chunk = 0;
        unsigned times = 0;                    // that it differed; 0: not yet
        bool apart = false;                    // a neighbour whose chunks are not asked for
        bool only_said = false;                // in a Have: no chunk of its speaks against the chain
        ChunkMap has{};                        // by its own chain
        std::optional<ChunkIndex> asked{};     // for its links from the end of this chunk on
        std::optional<ChunkIndex> deciding{};  // between its chain and ours
        Bytes start{};                         // of that chunk, as it says
        Instant next_trial{};
        Duration trial_pause{};
    };

    // download.cc
    void settle_size(Instant now, Outbox& out);
    void finish_if_complete(Outbox& out);
    void fail_with(Errc code, std::string what, Outbox& out);
    void fail_with(Error error, Outbox& out);
    SourceShare& share_of(const NodeId& node, Road road);
    [[nodiscard]] ChunkIndex missing() const { return have_.count() - have_.set_count(); }

    // download_sources.cc
    void dial(Instant now, Outbox& out);
    [[nodiscard]] bool is_jammed(Instant now) const;
    void dial_in_jam(Instant now, Outbox& out);
    void note_answer(const Neighbour& neighbour);
    void on_dialled(const NodeId& node, bool as_newcomer, Outbox& out);
    void make_place_for(Instant now, const NodeId& newcomer, Outbox& out);
    void on_no_place(Instant now, const NodeId& at, const wire::Busy& message, Outbox& out);
    /// It is alive: its neighbours get the chunks first, and pass them on.
    void on_no_place_at_whole_copy(Instant now);
    /// With many blobs that may be a full uplink, on which TCP waits longer and longer.
    void on_no_answer_of_whole_copy();
    void greet(const NodeId& node, Outbox& out, bool as_newcomer = false);
    void assume_whole(Neighbour& neighbour);
    void remove_neighbour(Instant now, const NodeId& node, Duration back_off, Outbox& out);
    /// Its link broke, or it does not answer.
    void lose_neighbour(Instant now, const NodeId& node, Outbox& out);
    void look_up(Instant now, Outbox& out);
    [[nodiscard]] bool few_sources() const;
    [[nodiscard]] bool is_long_from_whole_copies(Instant now) const;
    [[nodiscard]] bool useful(const Neighbour& neighbour) const;
    [[nodiscard]] bool has_source(Instant now) const;
    /// Of any missing chunk in the range.
    [[nodiscard]] bool has_source_of(Instant now, ChunkPicker::Range range) const;
    [[nodiscard]] std::size_t sources() const;

    // download_maps.cc
    void send_map(const NodeId& node, Outbox& out) const;
    void send_map_to_all(Outbox& out) const;
    [[nodiscard]] bool takes_offers(const Neighbour& neighbour) const;
    void decline_offers(const NodeId& node, Neighbour& neighbour, Outbox& out);
    /// Never, while there is nothing to tell.
    [[nodiscard]] Instant haves_due() const;
    void flush_haves(Outbox& out);

    // download_pick.cc
    void measure_round_trip();
    /// Those that may be asked now, the best first (source_choice.h).
    [[nodiscard]] std::vector<Choice> choices(Instant now, std::size_t source_count);
    /// Those that choices() leaves out because they offer each chunk once; they may have nothing left to offer.
    [[nodiscard]] std::vector<Choice> offering_sources(Instant now);
    /// Whom to ask for the chunk that a reader waits for and none of choices() has: a whole copy that offers others.
    [[nodiscard]] std::optional<NodeId> source_for_reader(Instant now, ChunkIndex head);
    [[nodiscard]] bool has_likelier_giver(Instant now, const NodeId& node, ChunkIndex chunk) const;
    bool take_offer(Instant now, Outbox& out);
    /// See laggard.h; zero where that is no question: in a swarm, or without a reader.
    [[nodiscard]] Duration best_for_readers(Instant now) const;
    bool ask_window(Instant now, const std::vector<Choice>& peers, Outbox& out);
    bool ask_next(Instant now, const std::vector<Choice>& peers, Outbox& out);
    /// So many requests may be outstanding in total, as seen from this blob's tau.
    [[nodiscard]] std::size_t outstanding_limit() const;
    [[nodiscard]] bool in_order() const;
    /// See registry_lead.h; only beside whole copies.
    [[nodiscard]] bool registry_leads(Instant now) const;
    /// See SourceChoice.
    [[nodiscard]] std::optional<Duration> offer_takes() const;

    // download_zones.cc
    void take_place_in_zone(const std::vector<Holder>& holders);
    /// A neighbour in the own zone has all of it to give, or is said to and has not answered yet.
    [[nodiscard]] bool whole_nearby(Instant now) const;
    /// choices(), without those of other zones while near_first.h says so.
    [[nodiscard]] std::vector<Choice> choices_near_first(Instant now);
    void note_zone_of_chunk(Instant now, const Request& request);
    /// One that was slow is not asked while others have room, so nothing else would show that it had only paused.
    void time_near_copies_anew(Instant now);
    void share_with_zone(Instant now);
    /// What a chunk from the slowest neighbour in another zone took; zero before the first.
    [[nodiscard]] Duration crossing_time() const;
    /// The same, but no less than this node's limit lets it wait between two chunks.
    [[nodiscard]] Duration paced_crossing_time() const;
    void look_abroad(Instant now);
    void note_late_chunks(Instant now);
    /// Never, but for one that has a share, and has had a chunk.
    [[nodiscard]] Instant beyond_share_from() const;
    bool ask_beyond_share(Instant now, const std::vector<Choice>& peers, Outbox& out);
    /// It is in the own zone, and can be counted on for what it has.
    [[nodiscard]] bool is_near_source(Instant now, const NodeId& node, const Neighbour& neighbour) const;
    /// One of those has it.
    [[nodiscard]] bool is_near(Instant now, ChunkIndex chunk) const;
    /// The first missing chunk has been in another zone since the last look, and one request at a time to there would
    /// have come further meanwhile.
    [[nodiscard]] bool faster_alone(Instant now, Duration crossing) const;
    [[nodiscard]] std::size_t asked_abroad() const;
    /// Of all downloads (load_abroad.h), where this one would queue behind it: at its own neighbours, unless slow.
    [[nodiscard]] std::size_t load_abroad() const;
    [[nodiscard]] bool room_abroad() const;
    /// It has the chunk, and is near or it is for this node to fetch it from there.
    [[nodiscard]] bool gives(const Neighbour& neighbour, ChunkIndex chunk) const;
    /// Though it may be of this node's share: those that began earlier have fetched it, and wait for later ones.
    [[nodiscard]] bool is_left_to_near(Instant now, ChunkIndex chunk) const;
    [[nodiscard]] std::optional<ChunkIndex> first_of_share(Instant now, const Neighbour& far,
                                                           ChunkPicker::Range range) const;

    // download_requests.cc
    void forget_requests_of(const NodeId& node, bool tell, Outbox& out);
    /// Those for chunks that it no longer has.
    void call_off_withdrawn(Instant now, const NodeId& node, const ChunkMap& has, Outbox& out);
    void end_request(RequestId id);
    void cancel_request(const Request& request, Outbox& out);
    /// The same, but a peer that has not begun to answer still has to (unanswered.h).
    void call_off(Instant now, const Request& request, Outbox& out, std::optional<Instant> slow_at = {});
    /// The reference is good until the next request begins or ends.
    Request& ask(Instant now, const NodeId& node, ChunkIndex chunk, bool window, bool extra, Outbox& out);
    /// The two halves of ask(), for who changes the order before it goes.
    Request& begin_request(Instant now, const NodeId& node, ChunkIndex chunk, bool extra, Outbox& out);
    [[nodiscard]] FetchChunk order_for(const Request& request) const;
    [[nodiscard]] bool is_rationed(const NodeId& source) const;
    [[nodiscard]] bool is_urgent(const Request& request) const;
    [[nodiscard]] bool is_stalled(Instant now, const NodeId& at) const;

    // download_slow.cc
    void mark_stale(Instant now);
    /// It is silent, or much slower than the others.
    [[nodiscard]] bool lags(const NodeId& node) const;
    /// It is asked for, and only of nodes that lag.
    [[nodiscard]] bool is_held_up(ChunkIndex chunk) const;
    bool ask_endgame(Instant now, const std::vector<Choice>& peers, Outbox& out);
    void hedge(Instant now, Outbox& out);
    [[nodiscard]] bool is_in_doubt(const Request& request) const;
    /// A fetcher (fetcher_choice.h), and a first chunk has come, from whomever.
    [[nodiscard]] bool is_fetcher_to_ask(const Neighbour& neighbour) const;
    /// Only while nothing comes to this node.
    bool ask_fetcher(Instant now, Outbox& out);
    /// For a chunk that it has not offered: this node stalls, and has no other one to ask.
    bool ask_first_source(Instant now, Outbox& out);
    void end_standstill(Instant now, Outbox& out);
    /// All wait for the uplink of a source that offers each chunk once: it is never asked early.
    enum class CopyFrom { neighbour, offering_source };
    /// When this request has been waited for long enough to ask `whom` for a second copy.
    [[nodiscard]] Instant standstill_due(const Request& request, CopyFrom whom) const;
    /// Of the first of these that has it and was not asked yet, the silent last; false when there is none.
    bool ask_again(Instant now, const std::vector<Choice>& peers, ChunkIndex chunk, bool window, Outbox& out);
    [[nodiscard]] SecondCopies::Situation situation(Instant now) const;
    [[nodiscard]] Duration p90_of(const NodeId& node) const;

    // download_landing.cc
    void credit(Instant now, const NodeId& from, const ChunkEnd& end);
    void on_stored(Instant now, const NodeId& from, ChunkIndex chunk, Outbox& out);
    void on_not_stored(Error error, Outbox& out);
    void on_sample(Instant now, const Request& request);
    /// Another copy of its chunk has come first. The request ends.
    void on_overtaken(Instant now, const Request& request, Outbox& out);

    // download_chain.cc
    void add_new_links(Neighbour& to, wire::Have& have) const;
    void take_new_links(Instant now, const NodeId& from, Neighbour& giver, const wire::Have& have);
    /// `adopted`: bytes of links before that.
    void on_links_given(Instant now, Neighbour& giver, std::size_t adopted);
    void ask_for_chain(Instant now, Outbox& out);
    /// It has a chunk beyond the adopted links.
    [[nodiscard]] bool has_more_links(const Neighbour& neighbour) const;
    void note_missing_links(Instant now);
    [[nodiscard]] Duration links_within() const { return context_.silent_after() / 2; }
    [[nodiscard]] bool goes_by_old_chain(const Neighbour& neighbour) const;
    void ask_who_withdrew(Instant now, Outbox& out);
    [[nodiscard]] bool is_heard(Instant now, const NodeId& node, const Neighbour& neighbour) const;
    void ask_chain_of(Instant now, const NodeId& node, Neighbour& neighbour, Outbox& out);
    /// Before the chain is given up: what is here was verified by them.
    void remember_links();
    void chain_dropped(Instant now, Outbox& out);
    [[nodiscard]] ChainPause chain_pause(Instant now) const;
    void reconsider_chain(Instant now, Outbox& out);
    void set_chain_aside(Instant now, Outbox& out);
    void settle_limbo(Outbox& out);

    // download_blame.cc
    void on_bad_chunk(Instant now, const NodeId& from, ChunkIndex chunk, Outbox& out);
    /// It has no excuse: avoided now, and named if the chain is right.
    void suspect(Instant now, const NodeId& sender, ChunkIndex chunk, Outbox& out);
    void name_suspects(Outbox& out);
    enum class Absolve { all, of_this_chain };
    void absolve_suspects(Absolve whom);
    void warn_suspects(ChunkIndex chunk, Outbox& out);
    void shun(Instant now, const NodeId& node, std::string why, Outbox& out);
    void blame(Instant now, const NodeId& node, std::string why, Outbox& out);
    void name(const NodeId& node, std::string why, Outbox& out);

    // download_dissent.cc
    void on_dissent(Instant now, const NodeId& sender, ChunkIndex chunk, Outbox& out);
    void keep_apart(Instant now, const NodeId& node, Dissent& dissent, Outbox& out);
    /// Its neighbours need then fetch no chunk to learn that they go by another chain.
    void add_deciding_links(wire::Have& have) const;
    void take_deciding_links(Instant now, const NodeId& from, const wire::Have& have, Outbox& out);
    void compare_chains(const NodeId& node, Neighbour& source, ChunkIndex chunk, Outbox& out);
    void question(const NodeId& node, Dissent& dissent, ChunkIndex from, Outbox& out);
    /// False when the page answers no question().
    bool take_answer(Instant now, const NodeId& from, const wire::ChainPage& page, Outbox& out);
    /// What a neighbour has by another chain; null for all others.
    [[nodiscard]] ChunkMap* kept_apart(const NodeId& node);
    bool stays_apart(Instant now, const NodeId& from, const wire::Map& map, Outbox& out);
    bool ask_trial(Instant now, Outbox& out);
    void on_trial(Instant now, const NodeId& from, ChunkIndex chunk, bool held, Outbox& out);
    void take_back(const NodeId& whole_copy, Outbox& out);
    bool ask_deciding(Instant now, const std::vector<Choice>& peers, Outbox& out);
    bool land_kept(Instant now, Outbox& out);
    void end_dissent(Outbox& out);

    // download_pass.cc
    /// See spare_source.h. `head`: where the reader of that chunk is.
    [[nodiscard]] bool spares_source(Instant now) const;
    [[nodiscard]] bool is_left_to_relays(Instant now, ChunkIndex chunk, ChunkIndex head) const;
    bool ask_passing(Instant now, const std::vector<Choice>& peers, Outbox& out);
    void end_giving_behind(ChunkIndex stored, Outbox& out);
    void let_go(Outbox& out);
    [[nodiscard]] bool in_window(ChunkIndex chunk) const;
    void doubt_passed();
    /// heads() of a blob that passes through, else nothing. What was let go is missing again, and of no use.
    [[nodiscard]] std::vector<ChunkIndex> heads_passing() const;

    // download_readers.cc
    void report_progress(Outbox& out);
    /// What a reader waits for now; nothing when there is no reader.
    [[nodiscard]] std::vector<ChunkIndex> heads() const;

    Digest digest_;
    Context& context_;
    std::optional<std::uint64_t> size_;
    std::optional<std::uint64_t> other_size_;  // that a member said it has
    std::map<NodeId, std::uint64_t> size_claims_;
    ChunkGrid grid_;
    bool opened_ = false;
    bool resumed_ = false;  // with chunks that were verified under other links, maybe
    bool over_ = false;
    ChunkMap have_;
    std::optional<Chain> stored_chain_;
    ChainTrust trust_;
    ChunkPicker picker_;
    Swarm swarm_;
    Preemption preemption_;
    Requests requests_;
    Pacing pacing_;
    OnlyCopies only_copies_;
    SecondCopies second_copies_;
    UrgentWindow urgent_;
    RegistryLead registry_lead_;
    Duration round_trip_;
    std::map<ReaderId, Reader> readers_;

    // Of a blob that passes through; else window_ is 0 and the rest empty.
    ChunkIndex window_ = 0;     // chunks ahead of each reader
    std::set<ChunkIndex> held_; // of have_: in memory, until let go
    ChunkMap passed_;           // verified, and let go since
    ChunkMap limbo_passed_;     // of limbo_: the same
    ChunkMap left_on_disk_;     // of a fetcher: it gives those until its successor is further
    bool waiting_for_room_ = false;  // NoRoom was said

    // While a neighbour is in another zone.
    ZoneShare zone_share_;
    NearFirst near_first_;
    ZonePlace zone_place_;
    bool behind_gateways_ = false;
    bool gateway_ = false;
    Instant divided_at_{};
    std::size_t divided_among_ = 0;  // holders heard of by then
    struct Look {
        Instant at{};
        ChunkMap chunks;  // that those neighbours had
        ChunkIndex had = 0;
        ChunkIndex first_missing = 0;
        ChunkIndex own_front = 0;  // the first of those chunks that was still to be fetched by this node
    };
    Look abroad_;

    std::vector<ChunkIndex> fresh_;  // verified, not yet announced
    Instant fresh_since_ = Instant::never();  // those, or links
    Instant told_at_once_{};                  // of a chunk, the last time
    struct Suspect {
        ChunkIndex chunk = 0;       // that it sent, and that does not fit this chain
        bool by_own_links = false;  // nor the links that it gives itself: then it has lied, whichever chain is right
    };
    std::map<NodeId, Suspect> suspects_;
    std::map<NodeId, Dissent> dissent_;           // under this chain
    std::optional<ChunkIndex> deciding_;          // of the last dissent
    std::optional<Request> won_;                  // the last trial that held, until its bytes are landed
    std::map<NodeId, unsigned> damaged_;          // failed checksums by sender
    std::set<NodeId> doubted_givers_;             // of the chain that was set aside last, with a chunk against it
    Instant chain_aside_at_{};
    Instant links_due_ = Instant::never();        // while a neighbour has more than are adopted
    ChunkIndex links_seen_ = 0;                   // usable chunks, when that was last looked at
    ChunkMap limbo_;  // verified under a chain that was dropped
    Bytes limbo_links_;
    bool chain_taken_again_ = false;  // the adopted links are those that were dropped last
    std::map<std::pair<NodeId, Road>, SourceShare> shares_;
    std::uint64_t last_prefix_ = 0;

    const Instant since_;
    Rate rate_;
    std::uint64_t upstream_chunks_ = 0;
    Instant stored_at_;
    Instant crowded_until_;
    Instant alive_at_;  // last progress, or a source in sight
    Instant alive_checked_;
    bool source_in_sight_ = false;  // at that check
    Instant tried_again_{};  // for a client that came while there was no source
    Instant not_given_up_before_{};  // while a whole copy that is in demand is waited for, or the end of a jam
    Instant in_line_until_{};        // an unanswered first look-up may just be queued at its owner
    Instant wake_ = Instant::never();
    Instant next_lookup_ = Instant::never();
    Duration lookup_wait_;
};

}  // namespace fastreg::transfer
