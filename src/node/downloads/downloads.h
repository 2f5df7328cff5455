// Blobs on their way into this node: who waits for them, who reads along, and what the transfer core
// and the store must tell each other. Holds no rule of its own. Loop thread only.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "base/recent.h"
#include "node/core/parts.h"
#include "node/downloads/first_hand.h"
#include "node/downloads/intake.h"
#include "node/downloads/slow_fetcher.h"

namespace fastreg::node {

/// What a reader of a blob in progress is told.
struct StreamNews {
    std::shared_ptr<store::File> file;  // set from the first news with bytes on
    std::uint64_t ready_end = 0;        // bytes before this offset may be sent
    bool done = false;                  // ready_end is the end; nothing more comes
    std::optional<Error> failed;        // nothing more comes
};
using StreamId = std::uint64_t;
using OnNews = std::function<void(const StreamNews&)>;

/// The same end of a landing, in the words of the transfer core.
[[nodiscard]] transfer::ChunkOutcome transfer_outcome(store::ChunkOutcome outcome);
/// What a peer said, behind its name: "did not answer".
[[nodiscard]] std::string in_words(transfer::Said said);

/// Whether a blob did not find its place here, and can pass through: no room, or a disk that takes no file any more (it
/// fails, it was made read-only).
[[nodiscard]] bool cannot_be_kept(const Error& error);

class Downloads {
  public:
    using Done = std::function<void(Status)>;

    explicit Downloads(Parts& parts);

    /// Has the whole blob here, verified; `as_home`: what is fetched for it is synced, and known as a home's copy from
    /// its first moment on: one of a node that died before it could say so would be nobody's garbage. `holder` is asked
    /// for it at once, without waiting for the directory, which hears of a new blob a moment later. The ticket is for
    /// give_up(); 0: it was answered, or cannot be given up.
    using Ticket = std::uint64_t;
    Ticket acquire(const Digest& digest, std::optional<std::uint64_t> size, bool as_home,
                 std::optional<NodeId> holder, Done done);
    /// Who has this ticket does not want the blob any more, and gets no answer. Where nobody else does, its download
    /// ends; what has arrived stays for the next one.
    void give_up(const Digest& digest, Ticket ticket);
    /// The blob is here, or on its way, with another size than this.
    [[nodiscard]] bool has_other_size(const Digest& digest, std::uint64_t size) const;
    /// This size was counted, by a push or by the blob's registry: a download under another one fails now, so that
    /// nobody else joins it. A registry may lie, too: a home's download, and one that has got a chunk, go on.
    void correct_size(const Digest& digest, std::uint64_t size);
    /// The file of a blob that acquire() or has() said is here. Errc::not_found: it was not, or not with its size any
    /// more, and was withdrawn: acquire it again. Other errors: this node cannot read it now.
    void open(const Digest& digest, std::function<void(Result<std::shared_ptr<store::File>>)> done);
    using OnVerified = std::function<void(const Result<store::VerifyReport>&)>;
    /// Hashes the blob's file once for all who ask meanwhile.
    void verify(const Digest& digest, OnVerified done);
    /// A reader found the file short or unreadable in the middle: looks at it, and withdraws what is bad.
    void suspect(const Digest& digest);
    /// A client at `host` asks for all of the blob. One whose own check fails asks again: a copy that one host asks for
    /// twice within minutes is read back, one at a time and not again within the hour.
    void asked_whole(const Digest& digest, std::string_view host);
    /// The peer `by` says that what it got of this blob does not hold: reads the file back, one at a time and each
    /// at most once in ten minutes, whoever says so how often.
    void doubted(const Digest& digest, NodeId by);
    /// Reads [begin, end) while it arrives; starts the download. News comes until done or failed.
    /// A blob that there is no room to keep passes through memory (downloads/passing.cc): then the file of the news
    /// gives what was told only until move_stream(), and close_stream() is called after the last news too.
    /// Errc::busy when that memory is used up, or the blob is on its way with another size.
    /// `patience`: Errc::timeout when there is no first byte, and nobody gave anything of the blob for so long, nor in
    /// the first minute of its siblings (FirstHand::sibling_came), and this node's uplink is not in doubt
    /// (transfer/jam.h); it goes on coming for who asks again. 0: however long it takes. `waited`: of it before this
    /// call; a second is left.
    StreamId open_stream(const Digest& digest, std::uint64_t size, std::uint64_t begin,
                         std::uint64_t end, OnNews on_news, Duration patience = {}, Duration waited = {});
    /// A blob of at most Store::kSmallMax that there was no room to keep: its bytes, which have the digest.
    void read_through(const Digest& digest, std::uint64_t size, std::function<void(Result<Bytes>)> done);
    /// The same of one that is kept where there is room.
    void read_small(const Digest& digest, std::optional<std::uint64_t> size, std::function<void(Result<Bytes>)> done);
    /// The reader has consumed up to `offset`.
    void move_stream(StreamId id, std::uint64_t offset);
    void close_stream(StreamId id);

    // Actions of the transfer core.
    void open_partial(const transfer::OpenPartial& action);
    void fetch(const transfer::FetchChunk& action);
    void serve(const transfer::ServeChunk& action);
    void cancel_serve(const transfer::CancelServe& action);
    void need_chain(const transfer::NeedChain& action);
    void unverify(const transfer::Unverify& action);
    void on_wrong_hint(const transfer::WrongHint& hint);
    void look_up(const transfer::LookUp& action);
    void guess_holders(const Digest& digest);
    /// `chunk`, if any, was stored.
    void have(const Digest& digest, std::optional<ChunkIndex> chunk);
    void no_room(const transfer::NoRoom& action);
    void let_go(const transfer::LetGo& action);
    void completed(const transfer::Completed& action);
    void failed(const transfer::Failed& action);

    // Events.
    void on_found(const directory::Found& found);
    void on_lookup_failed(const directory::LookupFailed& failed);
    void on_fetch_end(NodeId from, RequestId request, const transfer::ChunkEnd& end);
    /// The blob became whole by another way than its download: whoever waits for that is served from it.
    void came_whole(const Digest& digest);
    /// The blob left the store: its open file is forgotten.
    void on_withdrawn(const Digest& digest);
    void on_deadline(Instant now);
    [[nodiscard]] Instant next_deadline() const {
        return impatient_.empty() ? next_look_ : std::min(next_look_, impatient_.begin()->first);
    }

    /// What comes from outside of the mesh.
    [[nodiscard]] FirstHand& first_hand() { return first_hand_; }
    [[nodiscard]] std::size_t active() const { return downloads_.size(); }
    /// These bytes of a blob on its way are here already.
    [[nodiscard]] bool has(const Digest& digest, std::uint64_t begin, std::uint64_t end) const;
    struct Coming {
        std::uint64_t stored = 0;  // bytes; the last chunk counts in full
        bool read = false;         // by a stream
    };
    /// Of a blob that is on its way and will be kept.
    [[nodiscard]] std::optional<Coming> coming(const Digest& digest) const;
    /// For one that nobody has asked for: it would keep no other waiting, and the store has not just refused one.
    [[nodiscard]] bool has_room_to_spare() const;
    /// All its chunks are here and proven; its file is being given its name.
    [[nodiscard]] bool finishing(const Digest& digest) const {
        const auto at = downloads_.find(digest);
        return at != downloads_.end() && at->second.finishing;
    }
    /// Its file is kept open for the next peer that asks.
    [[nodiscard]] bool keeps_open(const Digest& digest) { return open_files_.find(digest) != nullptr; }
    /// Of blobs that pass through.
    struct Passing {
        std::size_t streams = 0;
        std::uint64_t bytes = 0;  // of memory that chunks take now
    };
    [[nodiscard]] Passing passing() const;
    /// Who gave what to a blob that was completed since the start; the last 4,096 are kept.
    [[nodiscard]] const std::vector<transfer::SourceShare>* sources(const Digest& digest);

  private:
    /// Of a blob that members have whole, and a registry as well.
    struct Beside {
        // Bytes a second of this node, from when it turned to the registry, or to the node that fetches there.
        std::optional<double> pace_before;  // until it is known whether that helps
        std::optional<double> best_since;
    };
    /// See Transfer::on_late_chunk().
    struct LateChunk {
        NodeId from;
        ChunkIndex chunk = 0;
        transfer::ChunkEnd end;
    };
    struct Download {
        std::optional<std::uint64_t> size;
        bool as_home = false;
        bool finishing = false;
        std::shared_ptr<store::Partial> partial;  // none while chunks of it are revoked
        std::vector<ChunkIndex> wrong;            // to be revoked next
        std::vector<LateChunk> late;              // told of meanwhile, and looked at in the new file
        Block kept_trial;                         // the bytes of the last trial that held
        std::optional<transfer::FetchChunk> land_kept;  // waits for `partial`
        std::vector<std::pair<Ticket, Done>> waiters;
        std::vector<StreamId> streams;
        Instant since;
        Instant moved;  // the last chunk
        directory::LookupId lookup = 0;
        std::optional<Beside> beside;
        SlowFetcher slow_fetcher;
        Instant comes_since = Instant::never();  // from members that are looked at: a whole copy, or a fetcher
        bool passing = false;  // `partial` is in memory, and holds what the streams need
        std::shared_ptr<store::File> left_on_disk;  // meanwhile: what it had before, for peers
        bool asking_room = false;
        std::shared_ptr<store::PassFile> memory;  // of its streams that began while it passed through
        std::shared_ptr<const store::Partial> passed;  // of `memory`, since the blob is kept after all
    };
    struct Stream {
        Digest digest;
        std::uint64_t ready = 0;
        std::uint64_t end = 0;
        OnNews on_news;
        Instant since;
        bool begun = false;
        std::uint64_t begin = 0;
        std::uint64_t taken = 0;  // the client has what is before it
        Instant dry_since = Instant::never();  // the client was given all that is ready
        std::uint64_t reserved = 0;  // of the memory for what passes through
        bool told_all = false;       // and still reads from that memory
        Duration patience{};         // until it has begun
        Duration waited{};           // of that, before `since`
        /// The state of the hash at `ready`, by the chain that its bytes came by; empty before the first. The rest may
        /// come from another file and by another chain: where this link is the same, so were all bytes before it.
        Bytes link{};
        std::shared_ptr<store::Partial> told_of{};  // see Passage: of this nothing is let go while another holds it
        std::uint64_t size = 0;                     // of the blob
        /// In the middle of a body that passes through: it turns to the members, and not back.
        std::optional<Error> registry_failed{};
        bool turned = false;
    };

    // downloads.cc
    Download& start(const Digest& digest, std::optional<std::uint64_t> size, bool as_home);
    /// Anew after FirstHand::opened(), and after news to a reader: either may end it.
    [[nodiscard]] Download* find(const Digest& digest);
    void refuse(const transfer::FetchChunk& action);
    void revoke(const Digest& digest, Download& download);
    void on_revoked(const Digest& digest, std::shared_ptr<store::Partial> kept);
    void fail_all(const Digest& digest, const Error& error);
    void is_whole(const Digest& digest, const Result<std::shared_ptr<store::File>>& file);
    /// Nobody is known to have it whole.
    void fetch_first_hand(const Digest& digest);
    [[nodiscard]] std::string what_was_said(std::vector<transfer::PeerSaid> peers) const;

    // downloads/beside.cc
    /// One of them has it whole: from now on their pace is looked at.
    void watch_members(const Digest& digest);
    /// The directory names such a one. `known_silent`: each of them has left requests for another blob unanswered.
    void found_at_members(const Digest& digest, bool known_silent);
    void look_beside(Instant now);
    void look_at_fetcher(const Digest& digest, const transfer::DownloadView& pull, const Pace& pace,
                         const SlowFetcher::Blobs& all);
    void judge_beside(const Digest& digest, Beside& beside, const Pace& pace);

    // downloads/trials.cc
    void keep_trial(const Digest& digest, store::ChunkLanding& trial);
    void land_kept(const transfer::FetchChunk& action, Download& download);

    // downloads/readers.cc
    void join_download(StreamId id, const Stream& stream);
    void end_stall(Stream& stream);
    /// Out of the list, for its last news; nothing when it was closed.
    [[nodiscard]] std::optional<Stream> take_stream(StreamId id);
    [[nodiscard]] std::shared_ptr<store::File> file_for(const Stream& stream, const Download& download) const;
    void advance_streams(const Digest& digest, bool complete);
    /// What the stream was given so far is what `partial` has, too. That has the chunk which comes next.
    [[nodiscard]] static bool continues(const Stream& stream, const store::Partial& partial);
    /// The reader may have what is before `ready`; it may close the stream from this.
    void tell_ready(Stream& stream, const store::Partial& partial, const std::shared_ptr<store::File>& file,
                    std::uint64_t ready);
    /// Its streams get their rest from the whole blob, which came by another way.
    void end_streams_with(const Digest& digest, const std::shared_ptr<store::File>& file, const Download& ended);
    /// It was given wrong bytes.
    void cut_stream(StreamId id);
    /// See Transfer::on_late_chunk().
    bool tell_late_chunk(const NodeId& from, const Digest& digest, ChunkIndex chunk, const transfer::ChunkEnd& end);
    void compare_links(const Digest& digest);
    void cut_streams(const transfer::Unverify& action, const ChunkGrid& grid, Download& download);

    // downloads/files.cc
    void read_back_next();
    void read_back(const Digest& digest);
    [[nodiscard]] bool is_new_word(Recent<Digest, Instant>& said, const Digest& digest, Duration again) const;
    /// None of what passes through.
    [[nodiscard]] std::shared_ptr<store::File> file_on_its_way(const Digest& digest) const;
    [[nodiscard]] std::shared_ptr<store::File> open_file(const Digest& digest);
    void send(const transfer::ServeChunk& action, std::shared_ptr<store::File> file);
    void refuse(const transfer::ServeChunk& action);

    // downloads/passing.cc
    void tidy(const Digest& digest, ChunkIndex chunk);
    [[nodiscard]] bool reserve(Stream& stream, std::uint64_t size);
    void pass_or_refuse(const Digest& digest, const Error& why);
    void begin_passing(const Digest& digest, Download& download, const Error& why);
    void end_passing_if_unread(const Digest& digest);
    [[nodiscard]] bool waits_for_readers(const Digest& digest) const;
    [[nodiscard]] std::uint64_t read_up_to(const Digest& digest) const;
    void pass_from_outside(const Digest& digest);
    void turn_to_members_if_due(StreamId id);
    /// What one such reader is told.
    void on_passage(StreamId id, const store::Partial* partial, std::uint64_t ready,
                    const std::optional<Error>& failed);
    void try_keep(const Digest& digest);
    /// This chunk of a blob that is kept after all has other links than what passed through.
    [[nodiscard]] static bool is_unlike_passed(const Download& download, ChunkIndex chunk);
    /// Who was given what, and has it still in memory, is not worth keeping apart.
    void fail_passed(const Digest& digest);
    void keep(const Digest& digest, Download& download, std::shared_ptr<store::Partial> partial);

    Parts& parts_;
    FirstHand first_hand_;
    std::map<Digest, Download> downloads_;
    Intake intake_;
    Instant next_look_ = Instant::never();  // at the pace of members
    std::map<Digest, std::vector<OnVerified>> verifying_;
    Recent<Digest, Instant> doubted_{1024};
    Recent<Digest, Instant> suspected_{1024};
    Recent<std::string, Instant> asked_whole_{1024};  // by blob and host
    Recent<Digest, Instant> asked_again_{1024};
    std::deque<Digest> doubts_;  // to be read back; the first is
    std::unordered_map<StreamId, Stream> streams_;
    std::multimap<Instant, StreamId> impatient_;  // when to look whether they have begun
    struct OpenFetch {
        Digest digest;
        ChunkIndex chunk = 0;
        Instant since;
        std::shared_ptr<store::ChunkLanding> trial;
    };
    struct OpenLookup {
        Digest digest;
        Instant since;
    };
    std::unordered_map<RequestId, OpenFetch> fetches_;
    std::unordered_map<directory::LookupId, OpenLookup> lookups_;
    Recent<Digest, std::vector<transfer::SourceShare>> sources_{4096};
    Recent<Digest, std::shared_ptr<store::File>> open_files_;
    struct Opening {
        std::vector<transfer::ServeChunk> chunks;  // that wait for their file
        bool withdrawn = false;                    // since it was asked for
    };
    std::map<Digest, Opening> opening_;
    std::uint64_t pass_reserved_ = 0;
    Instant full_until_;  // a blob found no room a moment ago: the next one may not either
    StreamId next_stream_ = 1;
    directory::LookupId next_lookup_ = 1;
    Ticket last_ticket_ = 0;
};

}  // namespace fastreg::node
