// The mind of one node: membership, directory, repositories and transfer, connected to each other and
// to the store. The same object runs under sockets (node/node.cc) and in the simulator (tests/sim).
// Told of events; acts through Net and Store. Loop thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/rare_line.h"
#include "base/recent.h"
#include "node/core/net.h"
#include "node/core/parts.h"
#include "node/downloads/downloads.h"
#include "node/gc/gc.h"
#include "node/gc/touches.h"
#include "node/homes/handoff.h"
#include "node/homes/homes.h"
#include "wire/node.h"

namespace fastreg::node {

using RowsAnswer = std::function<void(Result<std::vector<repo::Row>>, bool more)>;
using WriteAnswer = std::function<void(Status)>;

class Core final : private transfer::LocalBlobs {
  public:
    /// `store` is open. Loads its rows; says nothing to the network before start().
    Core(Net& net, store::Store& store, CoreOptions options, Rng rng);
    ~Core() override;
    Core(const Core&) = delete;
    Core& operator=(const Core&) = delete;

    /// The addresses others reach this node at are known: joins the mesh.
    void start(const std::vector<Endpoint>& seeds);
    void join(const Endpoint& seed);
    /// Replaces the seeds of the configuration, which are dialled again and again.
    void set_seeds(const std::vector<Endpoint>& seeds);
    /// A join by hand succeeded: `seed` stays one while this process runs, whatever the configuration says.
    void keep_seed(const Endpoint& seed);
    /// A join by hand failed: `seed` is dialled no more, unless it was a seed before.
    void withdraw(const Endpoint& seed);
    /// Before leave(): hands off what this node keeps for the mesh. See Handoff.
    [[nodiscard]] Status hand_off(std::function<bool()> busy = {});
    /// SIGTERM: comes back soon. Leave: gone for good.
    void stop();
    void leave();
    /// After stop() or leave(): everything that had to be said was said.
    [[nodiscard]] bool quiet() const { return parts_.gossip.quiet(); }

    // From the control links.
    void on_frame(NodeId from, wire::Purpose purpose, const wire::Frame& frame);
    void on_link_up(NodeId peer, wire::Purpose purpose, BootEpoch epoch = 0);
    void on_link_down(NodeId peer, wire::Purpose purpose);
    /// Somebody else than `expected` proved to be at `address`.
    void on_wrong_peer(NodeId expected, const Endpoint& address, NodeId found);
    void on_send_failed(NodeId to, const Endpoint& address, wire::Purpose purpose);
    /// Whoever is at the dialled `address` said that this node is of another cluster or has another key: told
    /// before on_send_failed. A seed that does is there, so this node is not the first of a mesh.
    void on_foreign(const Endpoint& address, const std::string& why);
    /// Whoever is at the dialled `address` has this node's own id: told before on_send_failed.
    void on_itself(const Endpoint& address);
    /// The handshake at the dialled `address` ended well.
    void on_dialled(const Endpoint& address);

    // From the data links.
    void on_transfer(NodeId from, const wire::TransferMessage& message);
    void on_fetch_end(NodeId from, RequestId request, const transfer::ChunkEnd& end);
    /// Where peers take RDMA connections now; empty: nowhere. The mesh is told.
    void set_rdma(const Endpoint& address);
    void on_fetch_bytes(NodeId from, RequestId request, std::uint64_t bytes);
    void on_serve_end(NodeId to, RequestId request, bool ok);
    void on_data_link_down(NodeId peer);
    void on_data_port_greeted(NodeId peer, bool answered) { parts_.transfer.on_greeted(parts_.now(), peer, answered); }

    void on_deadline();

    /// Gets what members say of images to pull (wire::PullOrder, wire::PullReport); nothing: nobody does.
    using OnPullMessage = std::function<void(NodeId from, const wire::NodeMessage& message)>;
    void set_on_pull_message(OnPullMessage handler) { on_pull_message_ = std::move(handler); }
    /// To a member that is known; else nothing happens.
    void tell(const NodeId& to, const wire::NodeMessage& message);

    // Questions and work for the registry and the admin listener.
    void read_rows(std::string_view repository, repo::Query query, RowsAnswer answer) {
        read_rows(repository, std::move(query), Wait::briefly, std::move(answer));
    }
    /// `behind_chunks`: when the owners do not answer, a node that has just sent some asks for 30 s, and one that the
    /// members suspect for up to 100 s. For a client's next layer, so also Query::in_a_hurry() (docs/decisions/0080,
    /// 0081).
    enum class Wait { briefly, behind_chunks };
    void read_rows(std::string_view repository, repo::Query query, Wait wait, RowsAnswer answer);
    void write_rows(std::string_view repository, std::vector<repo::Change> changes, WriteAnswer answer);
    /// A blob of a client is durable here: tells the directory and starts its copies.
    void on_pushed(const Digest& digest, std::uint64_t size, std::string client = {});
    /// Tells the homes of the blob that somebody is about to link it. `done(false)`: none of them has it and knows.
    void touch(const Digest& digest, std::uint64_t size, std::function<void(bool)> done);
    [[nodiscard]] Gc& gc() { return gc_; }
    [[nodiscard]] const Gc& gc() const { return gc_; }
    [[nodiscard]] Downloads& downloads() { return downloads_; }
    [[nodiscard]] Homes& homes() { return homes_; }
    [[nodiscard]] const Handoff& handoff() const { return handoff_; }
    [[nodiscard]] store::Store& store() { return parts_.store; }
    [[nodiscard]] const gossip::Gossip& gossip() const { return parts_.gossip; }
    [[nodiscard]] std::size_t member_count() const { return parts_.owners.size(); }
    [[nodiscard]] Duration time_in_line() const { return fastreg::time_in_line(member_count()); }
    [[nodiscard]] const transfer::Transfer& transfer() const { return parts_.transfer; }
    [[nodiscard]] const directory::Directory& directory() const { return parts_.directory; }
    [[nodiscard]] const repo::Repo& repo() const { return parts_.repo; }
    /// What the operator must know of now: another process under this node's id. Empty when all is well.
    [[nodiscard]] std::vector<std::string> warnings() const;
    /// Whether requests for repositories can be answered: the node has met its mesh, or is one alone, and has copied
    /// once what it owns. The error says what is waited for; copying is, for the grace of an owner at most.
    [[nodiscard]] Status ready() const;
    /// The first half of that. Without it no row is read or written.
    [[nodiscard]] Status may_speak() const;
    [[nodiscard]] Instant now() const { return parts_.now(); }
    [[nodiscard]] std::uint64_t wall_ms() const { return parts_.net.wall_ms(); }
    [[nodiscard]] const CoreOptions& options() const { return parts_.options; }
    using HoldersAnswer = std::function<void(std::optional<std::uint64_t> size, std::vector<directory::Holder>)>;
    /// Who holds the blob, and its size as they announced it, asked of the directory; nothing when nobody answers.
    void holders(const Digest& digest, HoldersAnswer answer);
    /// The same with the directory's whole answer, or the error of one that gave none.
    using FoundAnswer = std::function<void(const Result<directory::Found>&)>;
    void ask_directory(const Digest& digest, FoundAnswer answer);
    /// What befell a blob here since the start; see node/core/trail.h.
    [[nodiscard]] std::vector<Event> trail(const Digest& digest) { return parts_.trail.of(digest); }
    /// The last change of the repository that failed through this node, unless one went well since.
    struct FailedWrite {
        Instant at;
        std::string why;
    };
    [[nodiscard]] const FailedWrite* failed_write(const std::string& repository) {
        return failed_writes_.find(repository);
    }
    /// What the registry of a mirrored repository answered last in place of what it was asked for.
    [[nodiscard]] const FailedWrite* refused_by_registry(const std::string& repository) {
        return refusals_.find(repository);
    }
    void note_refusal(const std::string& repository, const std::string& why) {
        refusals_.put(repository, {parts_.now(), why});
    }
    /// Whether this node is the one of the mesh that may fetch `subject` from outside; see directory.h. Asked again
    /// within 10 s where that takes longer.
    using LeaseAnswer = std::function<void(const directory::LeaseSaid&)>;
    void ask_lease(const Digest& subject, LeaseAnswer answer) { ask_lease(subject, {}, std::move(answer)); }
    void ask_lease(const Digest& subject, const directory::Terms& terms, LeaseAnswer answer);
    void give_back_lease(const Digest& subject, directory::Word word = {}, const directory::Terms& terms = {});
    /// A blob from outside is in the store: tells the directory.
    void on_mirrored(const Digest& digest, std::uint64_t size);
    /// Once, on the loop, unless this ends before.
    void later(Duration wait, std::function<void()> job);
    /// Carries out what is pending; events call it themselves.
    void drain();

  private:
    void arm();
    void note_pause(Instant now);

    // core/members.cc
    [[nodiscard]] static gossip::Self self_of(const store::Store& store, const CoreOptions& options);
    void act(gossip::Action& action);
    /// `replaced`: one that was remembered, at whose address another node listens now.
    void member_changed(const Member& member, bool replaced = false);
    /// Where a remembered peer listened another node does now: its disk is gone, and it owns nothing any more.
    /// Membership does not tell of those who left before this node came back.
    void forget_replaced(const Member& member);
    void report_conflict(const gossip::IdentityConflict& conflict);
    void epoch_spent(BootEpoch seen);
    void save_new_peers();
    /// `then`: also when the disk has refused them.
    void save_peers(std::function<void()> then = {});
    /// It may not speak yet, but has only just begun to dial its seeds: a question is worth keeping.
    [[nodiscard]] bool about_to_join() const;
    void note_caught_up();
    void note_whole();

    // core/rows.cc
    void load_rows();
    void ask_owners(std::string_view repository, repo::Query query, RowsAnswer answer);
    /// Again when they did not answer and this node's own uplink may be the reason. `since`: the first try.
    void read_behind_chunks(const std::string& repository, const repo::Query& query, RowsAnswer answer, Instant since);
    [[nodiscard]] bool may_stand_behind_chunks(Instant since) const;
    /// Whether chunks may have been in the queue of its uplink at `moment`, or later.
    [[nodiscard]] bool has_sent_chunks_before(Instant moment) const;
    void act(repo::Action& action);
    void persist(repo::Persist& action);
    /// Until the disk has done it.
    void erase(const std::shared_ptr<const repo::Drop>& drop);

    // core/relink.cc
    /// Again while there are some.
    void relink_soon();
    void relink(const repo::Severed& severed);
    void write_link(const repo::Severed& severed, std::uint64_t size);
    void take_link_back_if_needless(const repo::Severed& severed, int tries);
    /// Of a quorum; `then` is not called when there is none.
    void ask_for_manifest(const repo::Severed& severed, std::function<void(Result<bool> there)> then);

    // core/blobs.cc
    /// In another way than by a download.
    void came_whole(const Digest& digest, std::uint64_t size);
    void act(directory::Action& action);
    void act(transfer::Action& action);
    void note_holders(const directory::Found& found);
    void on_withdrawn(const Digest& digest, const store::BlobInfo& info, store::WithdrawReason reason);
    [[nodiscard]] bool may_evict(const Digest& digest);
    void on_collected(const Digest& digest, std::uint64_t size);
    /// The same, which the disk had refused then: the row of a home was left until now.
    void on_ended(const Digest& digest);
    [[nodiscard]] std::optional<std::uint64_t> complete_size(const Digest& digest) const override;

    Parts parts_;
    Downloads downloads_;
    Homes homes_;
    Handoff handoff_;
    Gc gc_;
    Touches touches_;
    bool draining_ = false;
    bool started_ = false;
    std::unordered_map<repo::Token, RowsAnswer> reads_;
    std::unordered_map<repo::Token, WriteAnswer> writes_;
    std::unordered_map<directory::LookupId, FoundAnswer> asks_;
    std::unordered_map<directory::LookupId, LeaseAnswer> leases_;
    std::multimap<Instant, std::function<void()>> later_;
    OnPullMessage on_pull_message_;
    repo::Token next_token_ = 1;
    directory::LookupId next_ask_ = directory::LookupId{1} << 61U;
    Instant save_peers_at_ = Instant::never();
    bool met_new_ = false;                    // a member, to be written down before the repo core is heard
    std::size_t saves_awaited_ = 0;           // of such members
    std::vector<repo::Send> summaries_held_;  // until those are over
    std::uint64_t whole_changes_ = 0;  // of the owners that repo remembers; saved with the peers
    Instant alone_until_;
    Instant joins_until_;
    std::optional<Instant> served_at_;  // the last end of a chunk that was sent, or not
    std::map<Endpoint, Member> remembered_;  // from the run before, and not met in this one
    [[nodiscard]] bool unmet() const;
    Instant unmet_from_;         // without another member by then the seeds are looked at
    Instant judge_seeds_until_;  // a seed that refuses this node until then holds it back
    std::set<Endpoint> seeds_;   // of the configuration
    std::vector<Endpoint> joined_by_hand_;  // the latest last
    std::map<Endpoint, std::string> foreign_seeds_;  // those that refuse this node, and why
    bool relink_due_ = false;
    Recent<Digest, Instant> relinked_in_vain_{4096};
    std::string foreign_peer_;   // why a peer of the last run refused this node, while it has met nobody
    bool held_back_ = false;     // such a seed was met before any member
    bool caught_up_ = false;     // every shard that it owned at one moment of this run was copied
    Instant catch_up_until_;     // no longer than that is waited for it
    struct Conflict {
        std::string other;
        std::string why;
        Instant seen;
    };
    std::optional<Conflict> conflict_;  // the last one
    RareLine frames_rejected_;
    Recent<std::string, FailedWrite> failed_writes_{256};
    Recent<std::string, FailedWrite> refusals_{256};
};

}  // namespace fastreg::node
