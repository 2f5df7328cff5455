// The core's parts and what joins them. Inside the core only; the facade (transfer.h) documents the events.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "transfer/blob_turns.h"
#include "transfer/chain_server.h"
#include "transfer/context.h"
#include "transfer/download.h"
#include "transfer/seeder.h"
#include "transfer/transfer.h"
#include "transfer/uploader.h"

namespace fastreg::transfer {

struct Transfer::Impl {
    Context context;
    ChainServer chains;
    Uploader uploader;
    Seeder seeder;
    std::map<Digest, std::unique_ptr<Download>> downloads;
    BlobTurns turns;
    LimitShare limit_share;
    std::function<LimitShare::Tag(Instant)> first_outside;
    bool held_back = false;  // a download has something to ask for, and the limit of this node lets it not
    Instant ran{};

    Impl(NodeId self, std::string zone, Options options, const LocalBlobs& blobs, Rng rng);

    // transfer_schedule.cc
    Download* find(const Digest& digest);
    const Download* find(const Digest& digest) const;
    /// Of a blob that is whole here.
    std::optional<std::uint64_t> whole_size(const Digest& digest) const;
    /// What follows every event that touched `download`; it may be gone afterwards.
    void settle(Instant now, Download& download, Outbox& out);
    void settle_all(Instant now, Outbox& out);
    /// Something changed that may let any download ask for more.
    void wake_all();
    /// Shares the free places of the pipeline among the downloads.
    void fill(Instant now, Outbox& out);
    /// The same where the limit of this node is what they share.
    void fill_paced(Instant now, std::vector<Download*>& waiting, std::size_t crowded, Outbox& out);
    /// After a request of `asker`: see owed_bytes.h.
    void count_owed(Instant now, Download& asker);
    /// Takes away what ended; a blob that came whole is served from now on.
    void reap(Instant now, Outbox& out);
    /// Tells the download's neighbours that the blob is whole here.
    void announce_whole(const Download& download, std::uint64_t size, Outbox& out);
    /// Chains of what completed since action `from` are kept to be given to others.
    void keep_chains(const Outbox& out, std::size_t from);
    void node_gone(Instant now, const NodeId& node, Outbox& out);

    // transfer_silence.cc
    void judge_silence(Instant now, Outbox& out);
    [[nodiscard]] Instant next_silence() const;

    // transfer_messages.cc
    void on_get_chunk(Instant now, const NodeId& from, const wire::GetChunk& m, Outbox& out);
    void on_interest(Instant now, const NodeId& from, const wire::Interest& m, Outbox& out);
    /// Of a blob that comes from a registry, the neighbours of its download are offered chunks.
    void tell_seeder(Instant now, const NodeId& from, const Download& download, bool anew, Outbox& out);
    void on_chain_request(const NodeId& from, const wire::ChainRequest& m, Outbox& out);
    /// The digest whose download was touched, if any.
    const Digest* dispatch(Instant now, const NodeId& from, const wire::TransferMessage& message, Outbox& out);
};

}  // namespace fastreg::transfer
