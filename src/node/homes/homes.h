// Copies of pushed blobs: which nodes keep them, asking them to, and replacing homes that are gone
// (docs/PROTOCOL.md, "Homes"). A home keeps a durable, verified copy and says so in its own meta.db and in
// the directory; only homes count as copies. Loop thread only.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/core/parts.h"
#include "node/downloads/downloads.h"
#include "wire/node.h"

namespace fastreg::node {

struct Copies {
    std::size_t kept = 0;    // homes, this node included when it is one
    std::size_t wanted = 0;  // `replicas`, or fewer when there are fewer members alive
    std::vector<std::string> missing;  // names of the members that did not answer
    /// How long from when on none of them collects it, linked or not; of those counted, what ends first.
    Instant since = Instant::never();
    Duration promised = kForEver;
    static constexpr Duration kForEver = 365 * 24h;
    [[nodiscard]] bool enough() const { return kept >= wanted; }
};

class Homes {
  public:
    using Done = std::function<void(Copies)>;

    Homes(Parts& parts, Downloads& downloads)
        : parts_(parts), downloads_(downloads), next_request_(first_request(parts.epoch)) {}

    /// What garbage collection wants to know, and says. Once, at the start.
    struct Garbage {
        std::function<void(const Digest&)> touched;  // somebody wants the blob
        std::function<bool(const Digest&)> condemned;  // no repository links it: no new copy is made
    };
    void set_garbage(Garbage garbage) { garbage_ = std::move(garbage); }

    /// Calls `done` when as many homes as wanted have said that they have the blob and will keep it, or at `deadline`
    /// with what there is. Asking again is harmless. This node becomes a home when it has the blob.
    void ensure(const Digest& digest, std::uint64_t size, Instant deadline, Done done);

    /// Calls `done` when as many others as wanted have acknowledged that they are homes of it, this node not counted.
    /// Not while placing(digest).
    void release(const Digest& digest, std::uint64_t size, Instant deadline, Done done);
    [[nodiscard]] bool placing(const Digest& digest) const { return placings_.contains(digest); }
    /// Members that its copies wait for, with what they said; by name.
    [[nodiscard]] std::vector<std::string> waits_for(const Digest& digest) const;
    /// Copies are being made, for this node or for others.
    [[nodiscard]] bool busy() const { return !placings_.empty() || !keeping_.empty(); }
    /// This node leaves: who asks it to be a home is refused, and it looks over nothing more.
    void take_no_more() { leaving_ = true; }

    /// A home that lost its bytes fetches them from another one, however long that takes; a few at a time.
    void restore(const Digest& digest, std::uint64_t size);

    /// What an earlier run pushed or kept may have too few copies: it counts as such until it was looked over.
    void on_start();
    void on_message(NodeId from, const wire::NodeMessage& message);
    void on_member(const Member& member);
    /// What was sent to it did not go out: it is alive for others, and cannot be reached from here.
    void on_send_failed(const NodeId& node);
    void on_found(const directory::Found& found);
    void on_lookup_failed(const directory::LookupFailed& failed);
    void on_deadline(Instant now);
    [[nodiscard]] Instant next_deadline() const;

    /// Blobs pushed here, or kept here as a home, with fewer copies than `replicas` as far as this run knows.
    /// After a start, and after a leave, they all count until they were looked over; one that lost its bytes here
    /// until it has them again and was looked over. A home that is dead or stopping is no copy; while there is such a
    /// member this goes through all blobs.
    [[nodiscard]] std::size_t under_replicated() const;
    /// Some of them may have enough: a member that has copies is away, and they are looked over when it is back, or has
    /// been away for 10 min.
    [[nodiscard]] bool in_doubt() const { return !unsure_.empty(); }
    /// The copies of one blob, as far as this run knows.
    struct State {
        std::size_t wanted = 0;   // homes there should be, with the members there are
        bool placing = false;     // copies are being made, or looked for
        std::size_t kept = 0;     // of those: homes that are known, this node included
        std::vector<std::string> waits_for;  // of those: who has not kept it, with what they said
        bool too_few = false;     // when they were counted last
        std::optional<Instant> restore_at;  // this home lost its bytes, and looks for them again then
    };
    [[nodiscard]] State state_of(const Digest& digest) const;
    /// It was collected here: nothing more is to be done about it.
    void forget(const Digest& digest);
    /// A copy here is being made one that counts, or looked for.
    [[nodiscard]] bool wants(const Digest& digest) const;
    /// A copy that counts lost its bytes here, and nobody waits for them but this home, and its handing off.
    [[nodiscard]] bool lost(const Digest& digest) const;
    /// Copies that count and lost their bytes here: asked of others until they are back.
    [[nodiscard]] std::size_t wanted_back() const { return lost_.size(); }

  private:
    struct Asked {
        RequestId request = 0;
        Instant again;  // when an answer is overdue
        Instant since;  // when it was asked first
        bool failed = false;  // the question did not go out
    };
    struct Placing {
        std::uint64_t size = 0;
        bool here = false;         // this node is a home
        bool here_asked = false;
        bool looked_up = false;
        bool look_first = false;   // others may be homes already, though this node has the blob
        bool looked_over = false;  // the first to wait is the look-over
        bool release = false;      // this node is to be no home any more
        bool sorts_out = false;    // a release, unless the directory names too few homes: see sort_out()
        bool confirm = false;      // somebody waits who must not take the directory's word
        bool few = false;          // those who keep it are told that they are fewer than there should be
        struct Kept {
            Instant asked;
            Duration promised = Copies::kForEver;  // from then on it is not collected
        };
        std::map<NodeId, Kept> homes;  // others, who said so
        std::set<NodeId> named;        // others, by the directory's word
        std::map<NodeId, Asked> asked;
        std::set<NodeId> refused;  // not asked again before `again`
        std::map<NodeId, std::string> refusals;  // what those who have not kept it said last
        Instant again = Instant::never();  // what failed is tried anew
        std::vector<std::pair<Instant, Done>> waiters;
    };

    void advance(const Digest& digest, Placing& placing);
    void ask(const Digest& digest, Placing& placing, const NodeId& node);
    /// Whether somebody was passed over.
    bool ask_again(const Digest& digest, Placing& placing, Instant now);
    /// Nobody but the look-over waits: it has time, and gives up for long when all have refused.
    [[nodiscard]] static bool patient(const Placing& placing) {
        return placing.looked_over && placing.waiters.size() == 1;
    }
    [[nodiscard]] std::vector<std::string> missing(const Placing& placing) const;
    [[nodiscard]] std::string zone_of(const NodeId& node) const;
    /// Where its copies are, or are being made.
    [[nodiscard]] std::set<std::string> zones_of(const Placing& placing) const;
    [[nodiscard]] bool may_ask(const Placing& placing, const NodeId& node) const;
    /// Another member counts on the copy here; `few`: and knows of too few others.
    void on_wanted(const Digest& digest, bool few);
    /// By another member.
    [[nodiscard]] bool asked_for(const Digest& digest) const;
    void tell_not_healed(const Digest& digest, std::uint64_t size, const Error& why);
    /// The one way to become a home: hashes a copy that may have rotted here, then fetch_and_mark(). That is a cached
    /// copy, and a home's when it may be the `last`; none twice within kHashHolds. `holder`: who is known to have it,
    /// besides whom the directory knows.
    void become_home(const Digest& digest, std::uint64_t size, std::optional<NodeId> holder,
                     std::function<void(Status)> done, bool last = false);
    /// The second step of become_home(), which believes a copy that was verified however long ago: fetches what is not
    /// here, marks it as a home in meta.db, and tells the directory.
    void fetch_and_mark(const Digest& digest, std::uint64_t size, std::optional<NodeId> holder,
                        std::function<void(Status)> done);
    /// Those who are homes by hearsay, or said so long ago that they may collect it before long, are asked.
    void confirm(const Digest& digest, Placing& placing);
    void finish(std::map<Digest, Placing>::iterator at, bool late);
    void on_gone(const Member& member);
    void note_short(const Digest& digest);
    /// It had homes enough, and too many of them are away now.
    [[nodiscard]] bool misses_partner(const Digest& digest, const std::vector<NodeId>& partners) const;
    /// There is reason to look these over, once it is quiet in the mesh.
    void doubt(const std::set<Digest>& digests);
    void doubt_short();
    void doubt_own();
    void settle_doubts(Instant now);
    [[nodiscard]] bool anybody_away() const;
    void enqueue(const Digest& digest, Instant due);
    void look_over_some(Instant now);
    void restore_some(Instant now);
    [[nodiscard]] Instant next_look_over() const;
    void look_over(const Digest& digest, std::uint64_t size);
    /// It counts as a push and is no home, as all files do that a restored meta.db has no row of. It becomes a cached
    /// copy when enough homes say that they keep it, and a home where there are some but too few.
    void sort_out(const Digest& digest, std::uint64_t size);
    /// Homes there should be; `elsewhere`: beside this node.
    [[nodiscard]] std::size_t wanted(bool elsewhere = false) const;

    Parts& parts_;
    Downloads& downloads_;
    Garbage garbage_;
    std::map<Digest, Placing> placings_;
    std::map<directory::LookupId, Digest> lookups_;
    bool leaving_ = false;
    std::map<NodeId, Instant> leavers_;  // members that said that they leave, and until when that is believed
    std::set<Digest> short_;
    /// The other homes of a blob, as they were counted last; of one that was not counted here, who asked for the copy.
    std::map<Digest, std::vector<NodeId>> partners_;
    std::map<NodeId, Instant> gone_;  // when the copies of a member that is away are to be replaced
    std::set<NodeId> met_;            // reachable
    std::set<Digest> unsure_;         // to be looked over when nobody is away for a moment only
    bool short_unsure_ = false;       // all in short_ are among them
    bool short_is_full_ = false;      // there are more than it holds
    Instant unsure_since_ = Instant::never();  // the first of them
    Instant settle_at_ = Instant::never();
    std::set<std::pair<Instant, Digest>> queue_;  // to be looked over, a few at a time, in the order they are due
    std::map<Digest, Instant> queued_;            // the same
    std::size_t looking_over_ = 0;
    struct Lost {
        std::uint64_t size = 0;
        Instant again;  // when it is asked for next
    };
    std::map<Digest, Lost> lost_;
    std::set<std::pair<Instant, Digest>> to_restore_;  // of these, who is not being asked for now
    std::size_t restoring_ = 0;
    Recent<Digest, Instant> hashed_{1024};                      // when become_home() found it good
    Recent<Digest, Instant> not_healed_{1024};                  // when the log was told
    // Who waits for these copies: the latest question for a copy, and the latest touch (node/gc/touches.h); 0: none.
    std::map<std::pair<NodeId, Digest>, std::array<RequestId, 2>> keeping_;
    RequestId next_request_;
};

}  // namespace fastreg::node
