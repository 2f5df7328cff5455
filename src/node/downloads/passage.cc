#include "node/downloads/passage.h"

#include <utility>

namespace fastreg::node {

Passage::Passage(Parts& parts, const Digest& digest, Origin::Place place, const std::shared_ptr<store::Partial>& begun,
                 PassingReader reader)
    : OutsideFetch(parts, digest, std::move(place)),
      reader_(std::move(reader)),
      begun_(begun),
      head_(begun->grid().index_at(reader_.offset)) {
    partial = store::Partial::pass_through(digest, begun->size(), begun);
}

void Passage::begin() {
    wake = Instant::never();
    tell();
    if (over_) return;
    ChunkIndex first = partial->map().first_missing(head_);
    while (first > 0 && partial->link_before(first).empty()) --first;
    fetch_from(first);
}

std::uint64_t Passage::bytes() const {
    return partial->memory()->bytes() + begun_->memory()->bytes() / static_cast<std::uint64_t>(begun_.use_count());
}

void Passage::move(std::uint64_t offset) {
    const ChunkIndex head = offset < partial->size() ? grid().index_at(offset) : grid().count();
    for (; head_ < head; ++head_) partial->let_go(head_);
    if (begun_.use_count() == 1) {
        for (; let_go_ < head_; ++let_go_) begun_->let_go(let_go_);
    }
    go_on();
}

void Passage::on_chunk(ChunkIndex chunk) {
    if (chunk < head_) return partial->let_go(chunk);
    tell();
}

void Passage::tell() {
    const ChunkIndex run = partial->map().first_missing(head_);
    const std::uint64_t ready = run < grid().count() ? grid().offset_of(run) : partial->size();
    if (ready < reader_.end && ready <= reader_.offset) return;
    if (ready >= reader_.end) close();
    reader_.tell(partial.get(), ready, std::nullopt);
}

void Passage::on_not_stored(store::ChunkOutcome outcome, int os_errno) {
    const std::string what = digest_.str() + " as it comes from upstream";
    if (outcome == store::ChunkOutcome::disk_full) return end_with({Errc::no_space, os_errno, "no memory for " + what});
    if (outcome == store::ChunkOutcome::disk_error) return end_with({Errc::io, os_errno, "reading " + what});
    // A part of it may be of an earlier pull that found the disk full, and be what is wrong.
    if (!parts_.transfer.status(digest_)) parts_.store.drop_partial(digest_, [](const Status&) {});
    const Error error{Errc::corrupt, 0,
                      "what upstream sent of " + digest_.str() + " does not have this digest; ask again"};
    note_failure(error);
    end_with(error);
}

void Passage::end_with(const Error& error) {
    wake = Instant::never();
    over_ = true;
    reader_.tell(nullptr, 0, error);
}

}  // namespace fastreg::node
