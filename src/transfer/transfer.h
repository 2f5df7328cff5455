// Which chunk from which peer next, how many in flight, and what to do with the slow and the lying.
// A sans-I/O core: told of events and of the time, it answers with actions; no byte of a blob passes
// through it. Loop thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/chain.h"
#include "base/chunk_map.h"
#include "base/digest.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/member.h"
#include "base/random.h"
#include "base/result.h"
#include "transfer/actions.h"
#include "transfer/explain.h"
#include "transfer/limit_share.h"
#include "transfer/local_blobs.h"
#include "transfer/options.h"
#include "wire/transfer.h"

namespace fastreg::transfer {

/// Names one reader of one blob; the driver's choice, unique per blob.
using ReaderId = std::uint64_t;

struct Holder {
    NodeId node;
    bool complete = false;
    bool guessed = false;  // nobody named it: if it has nothing, nobody is told, and explain() leaves it out
};

/// How a FetchChunk ended.
enum class ChunkOutcome : std::uint8_t {
    stored,        // on disk, and its link holds
    bad_checksum,  // damaged under way
    bad_link,      // it is not the chunk the chain names
    other_links,   // it is, but the partial file has it or a neighbour under another chain: see on_unlike()
    disk_full,
    disk_error,
    link_lost,
    refused,  // the transport could not ask (no buffer, no route); Busy and NotHere arrive as messages
    cancelled,  // by a CancelFetch
};

/// How the fetch of a chunk ended.
struct ChunkEnd {
    ChunkOutcome outcome = ChunkOutcome::refused;
    std::uint64_t bytes = 0;  // that crossed the network for it
    Road road = Road::tcp;    // they came by
    int os_errno = 0;         // of disk_full and disk_error: what the disk said; 0 when it said nothing
};

/// One that was stored after its FetchChunk had been cancelled.
struct LateChunk {
    ChunkIndex chunk = 0;
    ByteView start_link;  // as in FetchChunk; for the time of the call
    ByteView end_link;
    ChunkEnd end;
};

/// For `fastreg blob` and the admin interface.
struct BlobStatus {
    Digest digest;
    std::optional<std::uint64_t> size;
    ChunkMap chunks;
    std::size_t in_doubt = 0;  // chunks that are here and whose links were dropped
    bool chain_known = false;
    std::vector<SourceShare> sources;  // self stands for upstream
    std::map<NodeId, ChunkIndex> neighbours;  // who told which chunks it has: how many
    std::size_t outstanding = 0;
    Duration tau{};
};

struct PeerTotals {
    NodeId node;
    std::uint64_t bytes_in = 0;
    std::uint64_t bytes_out = 0;
    Duration rtt{};  // 0: not measured
    bool quarantined = false;
    std::uint64_t named = 0;  // so often it was the one to blame
    Instant silent_until{};   // in the future: it takes requests for chunks, and sends nothing or next to nothing
    Instant slow_until{};     // in the future: its chunks take a dozen times as long as those of others
    Instant blamed_until{};   // in the future: it was the one to blame, of late
    Instant shunned_until{};  // in the future: in quarantine, and not for a doubt that is about to be settled
};

/// Chunks that other nodes asked for.
struct UploadCounts {
    std::size_t active = 0;
    std::size_t waiting = 0;
};

class Transfer {
  public:
    /// `blobs` outlives this.
    Transfer(NodeId self, std::string zone, Options options, const LocalBlobs& blobs, Rng rng);
    ~Transfer();
    Transfer(Transfer&&) noexcept;

    /// Zones, and whose links are gone for good.
    void on_member(Instant now, const Member& member, Outbox& out);
    /// Gossip no longer knows it: nor do its rate and its quarantine matter.
    void on_forgotten(const NodeId& id);
    /// This node has heard that a member suspects it, or takes it for dead (jam.h).
    void on_suspected(Instant now);
    /// It has just sent chunks, and several members have not answered it (jam.h).
    void on_unheard(Instant now);

    // Downloads.

    /// Starts a download, or tells a running one its size. Asks LookUp and, once the size is known,
    /// OpenPartial. `chain`, when the store has one, is taken as proven by who stored it.
    void want(Instant now, const Digest& digest, std::optional<std::uint64_t> size, ChunkMap already_have,
              std::optional<Chain> chain, Outbox& out);
    /// The partial file is there, with `have` verified chunks in it (count of the grid, or empty).
    void on_opened(Instant now, const Digest& digest, const Status& status, ChunkMap have, Outbox& out);
    /// Instead of on_opened() with an error, in answer to NoRoom, or at any later time: the blob is not kept. Chunks
    /// come in order, at most `window` ahead of each reader; LetGo says when one is needed no more; nobody is told
    /// of them. `begun` are chunks that readers find all the same, and that a fetcher goes on to serve for a while. The
    /// last chunk of a reader's part is streamable when all links from its first chunk to the end hold. It never
    /// completes: cancel() it when its readers are gone.
    void pass(Instant now, const Digest& digest, const ChunkMap& begun, ChunkIndex window, Outbox& out);
    /// There is room after all: from here on it is a download like any other, with `have` verified chunks.
    void keep(Instant now, const Digest& digest, const ChunkMap& have, Outbox& out);
    /// The directory's answer; may come again and adds to what is known.
    void on_holders(Instant now, const Digest& digest, std::optional<std::uint64_t> size,
                    const std::vector<Holder>& holders, Outbox& out);
    /// A holder that another than the directory named, such as the node that asks for a second copy.
    void on_holder(Instant now, const Digest& digest, const Holder& holder, Outbox& out);
    /// One more client waits for a download that runs. One that has been without a source looks and dials at once.
    void on_wanted_again(Instant now, const Digest& digest, Outbox& out);
    void on_lookup_failed(Instant now, const Digest& digest, Outbox& out);
    /// Chunk `chunk` came from upstream and is stored; `end_link` is S_(chunk+1), empty for the last
    /// chunk (whose hash the driver compared with the digest). In order from 0 it makes the chain.
    void on_first_hand(Instant now, const Digest& digest, ChunkIndex chunk, Bytes end_link, Outbox& out);
    /// What upstream sent does not fit what came from members. Every chunk is given up (Unverify), and from now on no
    /// links count but those of on_first_hand(). Not for a blob that passes through.
    void start_anew_alone(Instant now, const Digest& digest, Outbox& out);
    /// Upstream sent bytes of a chunk that is not whole yet: the download has a source.
    void on_upstream_bytes(Instant now, const Digest& digest);
    /// A request to its registry is open, and has a time limit of its own: the download is not given up meanwhile.
    void on_upstream_asked(Instant now, const Digest& digest);
    /// A fetch from a registry, whose tag that is, takes so many bytes of a limit.
    void on_outside_turn(LimitShare::Tag& tag, std::uint64_t bytes);
    /// Gives the lowest tag of those that wait for `download-limit` and could go on at that time: no download that is
    /// behind it asks for a chunk. It must not call this object. Null: there are none.
    void set_outside_line(std::function<LimitShare::Tag(Instant)> first);
    /// Downloads that wait for that limit ask now, if it is their turn.
    void ask_held_back(Instant now, Outbox& out);
    void cancel(Instant now, const Digest& digest, Outbox& out);

    // Readers: chunks from `offset` on are wanted in order, up to `end` (exclusive).
    void add_reader(Instant now, const Digest& digest, ReaderId reader, std::uint64_t offset,
                    std::uint64_t end, Outbox& out);
    void move_reader(Instant now, const Digest& digest, ReaderId reader, std::uint64_t offset, Outbox& out);
    void drop_reader(Instant now, const Digest& digest, ReaderId reader, Outbox& out);

    // Peers.
    void on_message(Instant now, NodeId from, const wire::TransferMessage& message, Outbox& out);
    /// Connecting failed, or the link broke. Ends every fetch from and serve to that node.
    void on_link_down(Instant now, NodeId node, Outbox& out);
    /// It took a connection, and has `answered` the handshake, or not in time.
    void on_greeted(Instant now, const NodeId& node, bool answered);
    /// The end of a FetchChunk. False when nobody waited for it any more: it was cancelled, or its download
    /// has ended.
    bool on_chunk(Instant now, NodeId from, RequestId request, const Digest& digest, ChunkIndex chunk,
                  const ChunkEnd& end, Outbox& out);
    /// After on_chunk() said false of one that is in the partial file all the same. True when it was missing and its
    /// links are the adopted ones: it counts as any other. With other links it is to leave the file (Unverify).
    bool on_late_chunk(Instant now, NodeId from, const Digest& digest, const LateChunk& late, Outbox& out);
    /// After `other_links`: chunks in the partial file that were verified under other links than links(), such as those
    /// of a liar that has gone. They come again.
    void on_unlike(Instant now, const Digest& digest, std::vector<ChunkIndex> chunks, Outbox& out);
    /// `n` more bytes of a chunk arrived. Cheap; may leave out some calls but not all of a chunk that
    /// takes longer than 400 ms.
    void on_bytes(Instant now, NodeId from, RequestId request, std::uint64_t n);

    // Serving.
    /// The blob became whole here by another way (pushed, pulled from upstream elsewhere, healed).
    void on_complete_blob(Instant now, const Digest& digest, std::uint64_t size, Outbox& out);
    void on_blob_gone(Instant now, const Digest& digest, Outbox& out);
    void on_chain(Instant now, const Digest& digest, Result<Chain> chain, Outbox& out);
    /// The end of a ServeChunk.
    void on_served(Instant now, NodeId to, RequestId request, bool ok, Outbox& out);

    void on_deadline(Instant now, Outbox& out);
    [[nodiscard]] Instant next_deadline() const;

    // Questions.
    [[nodiscard]] bool downloading(const Digest& digest) const;
    [[nodiscard]] std::size_t active_downloads() const;
    /// Streamable bytes from 0 on; 0 for a blob that is not being downloaded.
    [[nodiscard]] std::uint64_t progress(const Digest& digest) const;
    /// The end of the streamable run that starts at `offset`; `offset` itself when there is none.
    [[nodiscard]] std::uint64_t verified_run(const Digest& digest, std::uint64_t offset) const;
    /// Its fetcher has stopped: if this node goes on in its place, it had better not begin yet (succession.h).
    [[nodiscard]] bool successor_waits(Instant now, const Digest& digest) const;
    /// A reader finds this chunk of a download.
    [[nodiscard]] bool readable(const Digest& digest, ChunkIndex chunk) const;
    /// The links that its chunks are checked with, from S_1 on; good until the next event.
    [[nodiscard]] ByteView links(const Digest& digest) const;
    /// Those by which its chunks came: the same, or the dropped ones while chunks are in doubt.
    [[nodiscard]] ByteView links_of_chunks(const Digest& digest) const;
    [[nodiscard]] std::optional<BlobStatus> status(const Digest& digest) const;
    [[nodiscard]] std::vector<BlobStatus> downloads() const;
    [[nodiscard]] std::vector<PeerTotals> peers(Instant now) const;
    /// What a download waits for, and what those it asked have said; nothing when there is none.
    [[nodiscard]] std::optional<DownloadView> explain(Instant now, const Digest& digest) const;
    /// Nodes that are asked for nothing at present, because of what they sent or claimed.
    [[nodiscard]] std::vector<Quarantine> quarantines(Instant now) const;
    /// See Jam::excuses_until().
    [[nodiscard]] Instant jam_excuses_until(Instant since) const;
    /// In quarantine for a lie that is proven.
    [[nodiscard]] bool convicted(Instant now, const NodeId& node) const;
    /// In the last minute it has left a request unanswered for as long as a silent link is kept.
    [[nodiscard]] bool overdue(Instant now, const NodeId& node) const;
    /// Of a neighbour in that download that lacks chunks, or has not answered yet: its last message or byte, about
    /// whatever blob; at the earliest when it became one.
    [[nodiscard]] std::optional<Instant> last_heard(const Digest& digest, const NodeId& node) const;
    /// That is as long ago as a silent link is kept. It may owe no answer, and just have nothing to say.
    [[nodiscard]] bool is_quiet(Instant now, const Digest& digest, const NodeId& node) const;
    /// Operators are told that it is silent, and it has given no chunk since.
    [[nodiscard]] bool stays_silent(Instant now, const NodeId& node) const;
    /// This node is the first source of a crowd, and has not given each chunk of the blob once yet.
    [[nodiscard]] bool offers(const Digest& digest) const;
    [[nodiscard]] UploadCounts uploads() const;
    /// Chunks of it are being sent, or asked for and waiting.
    [[nodiscard]] bool serving(const Digest& digest) const;

  private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
};

}  // namespace fastreg::transfer
