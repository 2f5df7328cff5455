// Blobs that no member has, fetched from outside: by one node for the whole mesh (a lease says which), in order, each
// chunk stored, chained and told to others as it arrives. If the fetcher dies, the next one goes on from the chunks
// that it has. Loop thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/recent.h"
#include "node/downloads/passage.h"
#include "node/downloads/shared_rates.h"
#include "node/downloads/slow_members.h"

namespace fastreg::node {

class FirstHand {
  public:
    using ReaderId = std::uint64_t;
    /// What a download is told.
    struct Events {
        /// The registry does not give the blob, and no member has any of it.
        std::function<void(const Digest&, const Error&)> failed;
        /// There is no room for a chunk.
        std::function<void(const Digest&, const Error&)> no_room;
        /// After passes(): nobody else fetches it either; who reads it may pass() it on.
        std::function<void(const Digest&)> nobody_keeps;
        /// The node that fetched it for all has it whole now. Told again and again.
        std::function<void(const Digest&)> fetched_by_other;
        /// Of one that passes through: no reader has taken all that is here, so that nothing more need come.
        std::function<bool(const Digest&)> waits_for_readers;
        /// And where the last of its readers ends: all before that has to come, to be checked.
        std::function<std::uint64_t(const Digest&)> read_up_to;
    };
    FirstHand(Parts& parts, Events events);
    ~FirstHand();

    /// Ends every fetch and forgets every place: the origins, or the store, are about to go.
    void close();
    /// Which registry has this blob, and where. The last 65,536 are remembered.
    void found_at(const Digest& digest, Origin::Place place);
    [[nodiscard]] bool has_registry(const Digest& digest) { return places_->find(digest) != nullptr; }

    // Of a download.
    /// The directory names nobody who has it whole; `partial` may not be there yet, and never is for what `passes`.
    void nobody_has(const Digest& digest, std::shared_ptr<store::Partial> partial, bool passes);
    /// Its partial file is there, or another one in its place.
    void opened(const Digest& digest, std::shared_ptr<store::Partial> partial);
    /// That file has wrong chunks; opened() brings one without them.
    void revoked(const Digest& digest);
    /// Its chunks have no place to land in any more: it passes through this node.
    void passes(const Digest& digest);
    /// A member gives of what passes through.
    void moves(const Digest& digest);
    /// A chunk of it begins to go to a member.
    void taken(const Digest& digest);
    /// A chunk of it came, from wherever.
    void came(const Digest& digest);
    /// The node that fetches it for all is slow, and this one would not be (slow_fetcher.h): it asks for the lease.
    void take_over(const Digest& digest);
    /// It has ended, well or not.
    void over(const Digest& digest, bool complete);

    // Of a download that members have whole.
    /// They are silent or slow. What its registry says, or does not, ends nothing.
    void ask_beside(const Digest& digest, std::shared_ptr<store::Partial> partial);
    /// If the node that it follows has all of it by now: that one is a member like any other.
    void stop_following(const Digest& digest);
    /// This node fetches it, or waits to, or follows one that still does.
    [[nodiscard]] bool asks(const Digest& digest) const;
    /// A blob of its repository that no member has whole is being fetched, by whichever node.
    [[nodiscard]] bool fetches_sibling(const Digest& digest);
    /// Since ask_beside() its registry has given several chunks, the first of them so long ago or more.
    [[nodiscard]] bool has_given_for(const Digest& digest, Duration time) const;
    /// Bytes a second of both together: from now on its registry is taken to give that at least.
    void came_beside(const Digest& digest, double speed);
    /// The registry gains nothing, and sends no more until the next ask_beside() or nobody_has(), or until no chunk
    /// has come for 15 s. This node keeps the lease, or each one of a crowd would try in turn.
    void set_aside(const Digest& digest);

    // Of one reader of a blob that passes through, from nobody_keeps() on.
    void pass(const Digest& digest, const std::shared_ptr<store::Partial>& begun, ReaderId id, PassingReader reader);
    void move_reader(ReaderId id, std::uint64_t offset);
    void drop_reader(ReaderId id);
    /// Memory that they take.
    [[nodiscard]] std::uint64_t passing_bytes() const;

    /// When there was last a reason to wait for this blob, or this reader of one that passes through: its registry gave
    /// something of it, or of others while it waits for its turn.
    [[nodiscard]] Instant gave(const Digest& digest, ReaderId id);

    /// When it last had to wait for its turn at its registry; zero if it never had to.
    [[nodiscard]] Instant queued_until(const Digest& digest) const;

    /// When a chunk last came of any blob of its repository at that registry: the layers of an image share the links,
    /// and one of them may get nothing for seconds.
    [[nodiscard]] Instant sibling_came(const Digest& digest);

    /// Bytes a second that may come of it now, where this node fetches it and its registry has a limit; else 0.
    [[nodiscard]] std::uint64_t rate_of(const Digest& digest) const;

    /// The other node that fetches it for all, by the last word of the directory.
    [[nodiscard]] std::optional<NodeId> fetcher_of(const Digest& digest) const;

    /// Nobody fetches it yet: too many other blobs come first.
    [[nodiscard]] bool is_queued(const Digest& digest) const;

    /// Of the registry of this blob; a limit of 0 when none is known to have it.
    [[nodiscard]] RegistrySpeed speed_of(const Digest& digest);

    void on_lease(const directory::LeaseSaid& said);
    /// It may have been the one that fetches for all.
    void on_link_down(const NodeId& node);
    /// It says that it does not fetch the blob, has nothing of it, or wants it no more: its disk may be full.
    void on_gives_no_more(const Digest& digest, const NodeId& node);
    /// It has started anew, or refuted a suspicion: that its links failed while it was away says nothing any more.
    void on_member_back(const NodeId& node) { outages_.erase(node); }
    /// This node was away, by the word of others: links that failed until now say nothing of their other ends.
    void on_self_back() { self_back_ = parts_.now(); }
    /// It has answered no request for so long that its link is closed: it may hang, or be cut off.
    void on_silent(const NodeId& node);
    void on_deadline(Instant now);
    [[nodiscard]] Instant next_deadline() const;

  private:
    class Pull;

    /// Of its registry, at the end of a pull that is no longer in the list.
    void note_speed(const Pull& ended);

    // first_hand_lease.cc
    void ask_lease(const Digest& digest, Pull& pull);
    /// False where nobody would gain: it asks for the lease at once then.
    [[nodiscard]] bool lets_others_first(const Digest& digest, Pull& pull);
    void hear_word(const Digest& digest, Pull& pull, directory::Word word);
    void lead(const Digest& digest, Pull& pull);
    /// At once, but for a successor while chunks of the fetcher before it go round (transfer/succession.h).
    void begin_in_time(const Digest& digest, Pull& pull);
    /// It is fetching, and has yielded its lease.
    void lead_until_handed_over(const Digest& digest, Pull& pull);
    void follow(const Digest& digest, Pull& pull, const directory::LeaseSaid& said);

    // first_hand_fetcher.cc
    /// Another node had the lease by the last word, its link holds, and a chunk came not long ago, or one of a sibling.
    [[nodiscard]] bool still_follows(const Digest& digest, const Pull& pull);
    /// It has asked only to see whether the lease is free: it neither has it, nor knows of a fetcher that has failed.
    [[nodiscard]] bool is_in_no_hurry(const Pull& pull);
    /// Nothing has come from the node that it follows for 2 s: that hangs, unless it still renews its lease.
    [[nodiscard]] bool follows_quiet(const Digest& digest, const Pull& pull) const;
    /// Of that node, if it is a neighbour and still fetches.
    [[nodiscard]] std::optional<Instant> fetcher_heard(const Digest& digest, const Pull& pull) const;
    /// Within a second, and whole seconds after that: so the directory is asked just when it has become quiet.
    [[nodiscard]] Instant next_look_at_fetcher(const Digest& digest, const Pull& pull) const;
    /// That node is ahead and has left requests unanswered, and for a while no chunk has come, of a sibling either.
    [[nodiscard]] bool follows_mute(const Digest& digest, const Pull& pull);
    /// It is a neighbour, and says that it has more chunks than this node.
    [[nodiscard]] bool is_ahead(const Digest& digest, const NodeId& node) const;
    [[nodiscard]] bool whole_at_neighbour(const Digest& digest) const;
    [[nodiscard]] bool is_whole_at(const Digest& digest, const NodeId& neighbour) const;
    [[nodiscard]] bool follows_whole(const Digest& digest, const Pull& pull) const;
    /// When links for chunks to one node failed, one after the other.
    struct Outage {
        Instant first, last;
    };
    [[nodiscard]] const Outage* outage_of(const NodeId& node);
    [[nodiscard]] bool unreachable(const NodeId& node);
    /// Of one that follows another node.
    void ask_lease_within(Pull& pull, Duration time);

    // first_hand_turns.cc
    using Turn = std::pair<Digest, ReaderId>;  // 0: of the download that keeps it
    /// Of the fetches that wait for a limit, and could go on at that time.
    [[nodiscard]] transfer::LimitShare::Tag first_in_line(Instant at) const;
    /// Each that a limit holds back may go on, in the order of that line.
    void give_turns();
    [[nodiscard]] OutsideFetch* fetch_of(const Turn& turn) const;

    template <typename Use>
    void each_fetch(Use use) const {
        for (const auto& [digest, pull] : pulls_) use(*pull);
        for (const auto& [id, passage] : passages_) use(*passage);
    }

    Parts& parts_;
    const Events events_;
    SharedRates rates_;
    static constexpr std::size_t kPlacesMax = 65'536;
    std::optional<Recent<Digest, Origin::Place>> places_{kPlacesMax};
    struct Measured {
        double speed = 0;  // bytes a second
        Instant at;
    };
    Recent<std::string, Measured> speeds_{256};  // by site
    Recent<Digest, bool> wrong_{1024};           // their registry sent other bytes than members have
    Recent<std::uint64_t, Instant> came_by_repository_{1024};
    Recent<NodeId, Outage> outages_{1024};
    Instant self_back_{};
    std::map<Digest, std::unique_ptr<Pull>> pulls_;
    std::map<ReaderId, std::unique_ptr<Passage>> passages_;
    /// Perhaps from inside their own calls; gone with the next deadline.
    std::vector<std::unique_ptr<OutsideFetch>> ended_;
    std::map<directory::LookupId, Digest> asked_;
    std::uint64_t pulls_begun_ = 0;
    Instant came_{};   // the last chunk of any pull
    directory::LookupId next_ask_ = directory::LookupId{1} << 62U;
};

}  // namespace fastreg::node
