// The chunk that has refuted a chain waits in memory until the true links are here, and is then stored as any other.
// Deceived neighbours need it for their own trials (docs/decisions/0048).
#include "node/downloads/downloads.h"

namespace fastreg::node {

void Downloads::keep_trial(const Digest& digest, store::ChunkLanding& trial) {
    const auto at = downloads_.find(digest);
    if (at != downloads_.end() && !at->second.passing) at->second.kept_trial = trial.take_trial_bytes();
}

void Downloads::land_kept(const transfer::FetchChunk& action, Download& download) {
    if (!download.partial) {  // the forged chunks are being revoked
        download.land_kept = action;
        return;
    }
    Block bytes = std::exchange(download.kept_trial, {});
    const auto landing =
        store::ChunkLanding::create(download.partial, action.chunk, action.start_link, action.end_link);
    if (!landing || bytes.size() != download.partial->grid().size_of(action.chunk)) return refuse(action);
    parts_.store.land(*landing, 0, std::move(bytes), std::nullopt, [this, action](store::ChunkOutcome outcome) {
        const transfer::ChunkEnd end{transfer_outcome(outcome)};
        const bool awaited = parts_.transfer.on_chunk(parts_.now(), action.from, action.request, action.digest,
                                                      action.chunk, end, parts_.transfer_out);
        if (!awaited && outcome == store::ChunkOutcome::stored) {
            tell_late_chunk(action.from, action.digest, action.chunk, end);
        }
        if (outcome == store::ChunkOutcome::conflict) compare_links(action.digest);
        parts_.drain();
    });
}

}  // namespace fastreg::node
