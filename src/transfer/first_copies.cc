#include "transfer/first_copies.h"

#include <algorithm>

namespace fastreg::transfer {
namespace {

constexpr std::uint32_t kSharesMax = 64;  // of a blob's chunks, each offered by one whole copy; or by several
constexpr ChunkIndex kLate = 16;          // chunks of each holder: readers wait for the first one that is missing
constexpr ChunkIndex kLeftAtEnd = 64;     // chunks
constexpr std::size_t kEnoughCopies = 6;  // or at a quarter of the takers
constexpr unsigned kMayBeAtLiars = 2;     // copies of one chunk

}  // namespace

void FirstCopies::begin_pass() {
    given_ = ChunkMap(given_.count());
    settled_ = given_;
    copies_.assign(given_.count(), 0);
}

void FirstCopies::end_pass() {
    watched_.clear();
    copies_.clear();
}

void FirstCopies::on_refuted() {
    watched_.clear();
    given_ = ChunkMap(given_.count());
}

void FirstCopies::on_place(std::uint32_t seeds, std::uint32_t place) {
    seeds = std::min(seeds, kSharesMax);
    if (seeds < seeds_) return;
    seeds_ = seeds;
    place_ = place % seeds;
}

void FirstCopies::forget_place() {
    seeds_ = 1;
    place_ = 0;
}

/// What one has that came long before the others is new to them.
void FirstCopies::on_old_copy(ChunkIndex chunk, std::size_t takers) {
    if (copies_[chunk] < UINT16_MAX) ++copies_[chunk];
    if (copies_[chunk] > takers / 2) given_.set(chunk);
}

void FirstCopies::on_copy(ChunkIndex chunk, std::size_t takers, ChunkIndex of_taker) {
    // Who is ahead of the others has not got it from this crowd, and may give it to nobody (docs/decisions/0037).
    const bool ahead = of_taker > given_.set_count();
    if (!ahead && !is_own_share(chunk)) given_.set(chunk);
    on_old_copy(chunk, takers);
}

/// It may never have left this node: what a deceived one had of it was forged.
void FirstCopies::on_copy_gone(ChunkIndex chunk) {
    settled_.clear(chunk);
    if (copies_[chunk] > 0 && --copies_[chunk] == 0) given_.clear(chunk);
}

void FirstCopies::on_not_taken(ChunkIndex chunk) {
    settled_.clear(chunk);
    if (copies_[chunk] == 0) given_.clear(chunk);
}

void FirstCopies::watch(Instant now, ChunkIndex chunk, const NodeId& taker) {
    watched_.push_back({chunk, taker, now});
    if (copies_[chunk] <= kMayBeAtLiars) settled_.clear(chunk);
}

void FirstCopies::on_given_again(ChunkIndex chunk, Keepers& keepers) {
    const auto taken = std::ranges::find(watched_, chunk, &Taken::chunk);
    if (copies_[chunk] != 1 || taken == watched_.end()) return;
    keepers.on_kept(taken->by);
    watched_.erase(taken);
}

std::optional<ChunkIndex> FirstCopies::next(Instant now, const ChunkMap& here, const ChunkMap& has,
                                            std::optional<Duration> pass_on_within, Keepers& keepers) {
    const auto kept = pass_on_within ? next_kept(now - *pass_on_within, has, keepers) : std::nullopt;
    return kept ? kept : next_new(here, has);
}

std::optional<ChunkIndex> FirstCopies::next_kept(Instant taken_by, const ChunkMap& has, Keepers& keepers) {
    while (!watched_.empty() && watched_.front().at <= taken_by) {
        const Taken first = watched_.front();
        const bool kept = copies_[first.chunk] <= 1;
        if (kept && has.has(first.chunk)) break;  // this one has it; another shall get it
        watched_.pop_front();
        if (kept) {
            keepers.on_kept(first.by);
            return first.chunk;
        }
        keepers.on_passed_on(first.by);
    }
    return {};
}

std::optional<ChunkIndex> FirstCopies::next_new(const ChunkMap& here, const ChunkMap& has) const {
    std::optional<ChunkIndex> late;   // the first one that another complete holder should have given by now
    std::optional<ChunkIndex> other;  // the last one: they give theirs from the first on
    for (ChunkIndex i = given_.first_missing(); i < given_.count(); i = given_.first_missing(i + 1)) {
        i = here.first_set(i);
        if (i >= given_.count()) break;
        if (given_.has(i) || has.has(i)) continue;
        if (is_own_share(i)) return late && i > *late + kLate * seeds_ ? late : i;
        if (!late) late = i;
        other = i;
    }
    // With so much left when this one's share is out, the others may not be there at all.
    return given_.count() - given_.set_count() > kLeftAtEnd ? late : other;
}

std::optional<ChunkIndex> FirstCopies::next_scarce(const ChunkMap& has, std::size_t takers) {
    const std::size_t enough = std::min(kEnoughCopies, takers / 4);
    if (enough < 2) return {};  // so few can all be served at once
    for (ChunkIndex i = settled_.first_missing(); i < settled_.count(); i = settled_.first_missing(i + 1)) {
        const bool scarce = copies_[i] < enough;
        if (scarce && has.has(i)) continue;
        settled_.set(i);
        if (scarce) return i;
    }
    return {};
}

bool FirstCopies::taken_after(ChunkIndex chunk, Instant when) const {
    return std::ranges::any_of(watched_, [&](const Taken& taken) { return taken.chunk == chunk && taken.at > when; });
}

std::optional<Instant> FirstCopies::first_of_two(ChunkIndex chunk) const {
    if (copies_[chunk] != 2) return {};
    const auto taken = std::ranges::find(watched_, chunk, &Taken::chunk);
    if (taken == watched_.end()) return {};
    return taken->at;
}

std::optional<Instant> FirstCopies::last_taken() const {
    if (watched_.empty()) return {};
    return watched_.back().at;
}

}  // namespace fastreg::transfer
