// The bytes of a blob as its registry sends them: cut into chunks, which the store's threads hash and write one after
// the other, each at the link where the one before it ended. A connection that breaks is made anew. What becomes of a
// chunk, and of a registry that gives nothing, is up to who derives from this. Loop thread only.
#pragma once

#include <deque>
#include <memory>

#include "base/block_pool.h"
#include "base/pacer.h"
#include "node/core/parts.h"
#include "node/downloads/origin.h"

namespace fastreg::node {

class OutsideFetch : public Origin::Receiver {
  public:
    bool on_bytes(ByteView bytes) final;
    bool on_skipped(std::uint64_t bytes) final;
    bool on_kept(ByteView bytes) final;
    void on_end(Status status, Duration rest) final;

    /// Nothing more arrives, and what did and is not stored is forgotten.
    void stop();
    /// Takes more bytes, if it took none for a while and may now.
    void go_on();
    /// A limit holds it back, and nothing else.
    [[nodiscard]] bool waits_for_its_turn() const { return paused_ && fetch_ && !full(); }
    /// When asking for it makes sense.
    [[nodiscard]] Instant turn() const;
    /// Of those that wait the lowest is next, among downloads from members too.
    [[nodiscard]] transfer::LimitShare::Tag limit_tag() const { return tag_; }
    [[nodiscard]] bool fetching() const { return fetch_ != nullptr || landing_ != nullptr || !ready_.empty(); }
    /// When its registry last gave what is worth waiting for: not of one that trickles. Now, where a limit alone holds
    /// it back.
    [[nodiscard]] Instant gave() const { return waits_for_its_turn() ? parts_.now() : gave_; }
    /// Whether bytes came since this was asked last, or another node would wait for them as well: for the first one of
    /// a request, which has a time limit of its own, for a limit, or for the next try.
    [[nodiscard]] bool take_progress();
    /// Takes a connection that has trickled for two minutes for broken: others could use its place.
    void end_trickle();

    [[nodiscard]] Origin& origin() const { return *place_.origin; }

    /// Where the chunks land; may be null, and be another one, whenever it does not fetch.
    std::shared_ptr<store::Partial> partial;
    /// When who owns this has to look at it again.
    Instant wake = Instant::never();

  protected:
    OutsideFetch(Parts& parts, const Digest& digest, Origin::Place place)
        : parts_(parts), digest_(digest), place_(std::move(place)) {}

    /// From this chunk on, whose link must be known.
    void fetch_from(ChunkIndex first);
    /// After a failure, or because the registry wants it.
    [[nodiscard]] bool rests() const { return parts_.now() < again_; }
    [[nodiscard]] const ChunkGrid& grid() const { return partial->grid(); }
    /// For `fastreg why` and `fastreg pull`: the download may end much later, and for lack of members that have it.
    void note_failure(const Error& error);

    // Each of these may stop() this; it must not destroy it before the next deadline.
    virtual void on_chunk(ChunkIndex chunk) = 0;
    /// It has stopped: `outcome` is neither `stored` nor `no_descriptor`.
    virtual void on_not_stored(store::ChunkOutcome outcome, int os_errno) = 0;
    /// It has stopped: the registry refuses, or gave nothing for too long. After other failures `wake` says when to
    /// fetch again. `rest`: the registry wants nobody to ask for this blob for so long; 0: it said nothing of that.
    virtual void on_refused(const Error& error, Duration rest) = 0;
    /// There is a use for this chunk by now.
    [[nodiscard]] virtual bool wants(ChunkIndex) const { return true; }
    /// Other blobs of its repository have got on since then: its registry is there, and the link to it may be full.
    [[nodiscard]] virtual bool siblings_came(Instant) { return false; }

    Parts& parts_;
    const Digest digest_;
    const Origin::Place place_;

  private:
    struct Piece {
        ChunkIndex chunk = 0;
        std::uint64_t offset = 0;  // in the chunk
        Block block;
    };
    /// A chunk waits behind the one that is being stored, or the next one has to wait: enough is in memory.
    [[nodiscard]] bool full() const {
        return (!ready_.empty() && chunk_ > ready_.front().chunk) || (chunk_ < grid().count() && !wants(chunk_));
    }
    /// A limit lets nothing more arrive now.
    [[nodiscard]] bool held_back() const;
    /// Of the limits that count for it: what this node takes of all, and of this registry.
    template <typename Use>
    void each_pacer(Use use) const {
        if (Pacer* const all = parts_.options.transfer_options.receiving.get()) use(*all);
        if (Pacer* const own = place_.origin->pacer()) use(*own);
    }
    void pay(std::uint64_t bytes);
    void begin_turn();
    void make_up_for_wait();
    /// The limits get back what was not used of it.
    void end_turn();
    void on_arrived(std::uint64_t bytes);
    void take_block();
    void store_next();
    void on_stored(store::ChunkOutcome outcome);
    void failed(const Error& error, Duration rest = {});

    std::unique_ptr<Origin::Fetch> fetch_;
    std::shared_ptr<BlockPool> pool_;
    std::shared_ptr<bool> life_ = std::make_shared<bool>();  // another one when what was under way no longer counts
    bool given_ = false;                                     // a chunk, by the registry
    bool answered_ = false;                                  // a byte came over this connection
    bool got_on_ = false;                                    // since take_progress()
    Instant since_{};                                        // of the connection
    Instant gave_{};
    std::uint64_t since_gave_ = 0;                           // bytes
    unsigned failures_ = 0;                                  // since the last chunk
    Instant again_{};                                        // not before, after a failure

    // What arrives: the chunk and the place in it of the next byte.
    ChunkIndex chunk_ = 0;
    std::uint64_t at_ = 0;
    Block filling_;
    std::deque<Piece> ready_;
    bool paused_ = false;
    Instant paused_at_{};          // by a limit alone
    std::uint64_t turn_left_ = 0;  // bytes that are paid for, and may come now whatever the limit
    transfer::LimitShare::Tag tag_ = 0;
    // What is being stored.
    std::shared_ptr<store::ChunkLanding> landing_;
    ChunkIndex stored_to_ = 0;
};

}  // namespace fastreg::node
