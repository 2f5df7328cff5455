#include "store/partial_ops.h"

#include <algorithm>

#include "base/multi_buffer.h"
#include "base/mutant.h"

namespace fastreg::store {
namespace {

constexpr std::size_t kCopyBytes = 256U << 10U;
constexpr std::uint64_t kPieceBytes = 8U << 20U;  // read before others have their turn

ChunkOutcome outcome_of(const Error& error) {
    switch (error.code) {
        case Errc::no_space: return ChunkOutcome::disk_full;
        case Errc::busy: return ChunkOutcome::no_descriptor;  // only an open can fail so
        default: return ChunkOutcome::disk_error;
    }
}

Status copy_range(File& from,
                  std::uint64_t from_offset,
                  File& to,
                  std::uint64_t to_offset,
                  std::uint64_t length) {
    Bytes buffer(std::min<std::uint64_t>(kCopyBytes, length));
    for (std::uint64_t done = 0; done < length;) {
        const auto want = std::min<std::uint64_t>(buffer.size(), length - done);
        FR_TRY_ASSIGN(const auto got, from.pread(std::span(buffer).first(want), from_offset + done));
        if (got != want) return fail(Errc::io, "a file in partial/ is shorter than it was");
        FR_TRY(to.pwrite(ByteView(buffer).first(want), to_offset + done));
        done += want;
    }
    return {};
}

/// `data` begins `at` bytes into a piece, of which `midstates` are claimed.
void feed(ChunkHasher& hasher, ByteView data, std::optional<ByteView> midstates, std::uint64_t at) {
    static_assert(kCopyBytes % multi_buffer::kSpanBytes == 0);
    if (!midstates) return hasher.update(data);
    hasher.update(data, midstates->subspan(std::min(midstates->size(), multi_buffer::midstates_size(at))));
}

/// Links that no chunk vouches for.
void drop_loose_borders(CachedPartial& partial) {
    for (ChunkIndex i = 1; i < partial.map.count(); ++i) {
        if (!partial.map.has(i - 1) && !partial.map.has(i)) partial.borders.clear(i);
    }
}

}  // namespace

std::optional<PartialOps::Landed> PartialOps::end(ChunkLanding& landing,
                                                  ChunkOutcome outcome,
                                                  bool wrote) {
    landing.ended_ = true;
    auto& state = landing.partial_->state(landing.index_);
    if (wrote) {
        state.store(Partial::ChunkState::verified);
    } else if (landing.owns_chunk_) {
        auto expected = Partial::ChunkState::landing;
        state.compare_exchange_strong(expected, Partial::ChunkState::empty);
        tidy(*landing.partial_, landing.index_);
    }
    landing.owns_chunk_ = false;
    landing.aside_.reset();
    if (!wrote) return Landed{outcome};
    return Landed{outcome, true, landing.hasher_.take_midstates(), landing.hasher_.fed_by_midstates()};
}

std::optional<PartialOps::Landed> PartialOps::end(ChunkLanding& landing, const Error& why) {
    landing.os_errno_ = why.os_errno;
    return end(landing, outcome_of(why), false);
}

void PartialOps::tidy(Partial& partial, ChunkIndex chunk) {
    if (partial.memory_ && partial.state(chunk).load() == Partial::ChunkState::empty) partial.memory_->let_go(chunk);
}

std::optional<PartialOps::Landed> PartialOps::land(Fs& fs,
                                                   const Layout& layout,
                                                   ChunkLanding& landing,
                                                   const Piece& piece,
                                                   std::uint64_t aside) {
    const auto& [offset, data, may_change, checksum, midstates] = piece;
    if (landing.ended_) return std::nullopt;
    if (landing.trial_) return try_only(landing, offset, data);
    Partial& partial = *landing.partial_;
    if (partial.state(landing.index_).load() == Partial::ChunkState::verified) {
        return end(landing, ChunkOutcome::stored, false);
    }
    if (landing.owns_chunk_ && partial.state(landing.index_).load() != Partial::ChunkState::landing) {
        return end(landing, ChunkOutcome::conflict, false);
    }
    if (partial.closed_.load()) return end(landing, ChunkOutcome::closed, false);

    const std::uint64_t whole = partial.grid().size_of(landing.index_);
    const std::uint64_t fed = landing.hasher_.fed();
    if (offset != fed || data.size() > whole - fed) {
        return end(landing, ChunkOutcome::bad_checksum, false);
    }
    if (checksum && xxh3_128(data) != *checksum) {
        return end(landing, ChunkOutcome::bad_checksum, false);
    }
    if (const auto status = write(fs, layout, landing, offset, data, aside); !status) {
        return end(landing, status.error());
    }
    if (!may_change) {
        feed(landing.hasher_, data, midstates, 0);
    } else if (const auto status = hash_stored(landing, piece); !status) {
        return end(landing, status.error());
    }
    if (landing.hasher_.fed() < whole) return std::nullopt;
    if (landing.first_hand_ && !partial.grid().is_last(landing.index_)) {
        landing.end_ = landing.hasher_.reached();
    } else if (!landing.hasher_.holds(landing.end_) && !mutant(Mutant::link_not_checked)) {
        return end(landing, ChunkOutcome::bad_link, false);
    }
    if (const auto status = bring_in(landing); !status) {
        return end(landing, status.error());
    }
    return end(landing, ChunkOutcome::stored, true);
}

std::optional<PartialOps::Landed> PartialOps::try_only(ChunkLanding& landing, std::uint64_t offset, ByteView data) {
    const std::uint64_t whole = landing.partial_->grid().size_of(landing.index_);
    if (offset != landing.hasher_.fed() || data.size() > whole - offset) {
        return end(landing, ChunkOutcome::bad_checksum, false);
    }
    landing.trial_bytes_.set_filled(offset + data.size());
    const auto copy = landing.trial_bytes_.filled().subspan(offset);
    copy_bytes(data, copy);
    landing.hasher_.update(copy);
    if (landing.hasher_.fed() < whole) return std::nullopt;
    return end(landing, landing.hasher_.holds(landing.end_) ? ChunkOutcome::stored : ChunkOutcome::bad_link, false);
}

// Two landings of one chunk must not write the same place: the second could spoil bytes that the first
// has hashed already. The second one's bytes go to a file of their own until their link holds.
Status PartialOps::write(Fs& fs,
                         const Layout& layout,
                         ChunkLanding& landing,
                         std::uint64_t offset,
                         ByteView data,
                         std::uint64_t aside) {
    Partial& partial = *landing.partial_;
    if (!landing.owns_chunk_ && !landing.aside_) {
        auto expected = Partial::ChunkState::empty;
        if (partial.state(landing.index_)
                .compare_exchange_strong(expected, Partial::ChunkState::landing)) {
            landing.owns_chunk_ = true;
        } else if (partial.memory_) {  // there may be no disk to write on
            landing.aside_ = std::make_shared<PassFile>(ChunkGrid(partial.grid().size_of(landing.index_)));
        } else {
            const std::string path = layout.temporary("aside", std::to_string(aside));
            FR_TRY_ASSIGN(landing.aside_, fs.open(path, OpenMode::create_new));
            (void)fs.unlink(path);  // it goes with the landing, however that ends
        }
    }
    if (landing.aside_) return landing.aside_->pwrite(data, offset);
    FR_TRY(partial.file_->pwrite(data, partial.grid().offset_of(landing.index_) + offset));
    if (partial.unsynced_bytes_.fetch_add(data.size()) + data.size() >= kWritebackBytes) {
        partial.unsynced_bytes_.store(0);
        partial.file_->start_writeback();
    }
    return {};
}

// A peer that may write into the bytes could show good ones to the hash and others to the file.
Status PartialOps::hash_stored(ChunkLanding& landing, const Piece& piece) {
    const std::uint64_t length = piece.data.size();
    const Partial& partial = *landing.partial_;
    File& file = landing.aside_ ? *landing.aside_ : *partial.file_;
    const std::uint64_t begin = piece.offset + (landing.aside_ ? 0 : partial.grid().offset_of(landing.index_));
    Bytes buffer(std::min<std::uint64_t>(kCopyBytes, length));
    for (std::uint64_t done = 0; done < length;) {
        const auto stored = std::span(buffer).first(std::min<std::uint64_t>(buffer.size(), length - done));
        FR_TRY_ASSIGN(const auto got, file.pread(stored, begin + done));
        if (got != stored.size()) return fail(Errc::io, "a file in partial/ is shorter than what was written");
        feed(landing.hasher_, stored, piece.midstates, done);
        done += got;
    }
    return {};
}

Status PartialOps::bring_in(ChunkLanding& landing) {
    if (!landing.aside_) return {};
    // Who owns the chunk has hashed bytes that are written over now, and the copy may fail half way.
    auto expected = Partial::ChunkState::landing;
    landing.partial_->state(landing.index_).compare_exchange_strong(expected, Partial::ChunkState::spoiled);
    const auto& grid = landing.partial_->grid();
    return copy_range(*landing.aside_, 0, *landing.partial_->file_, grid.offset_of(landing.index_),
                      grid.size_of(landing.index_));
}

ChunkOutcome PartialOps::record(const ChunkLanding& landing, bool wrote) {
    Partial& partial = *landing.partial_;
    const ChunkIndex i = landing.index_;
    const auto agrees = [&](ChunkIndex border, const Bytes& link) {
        return link.empty() || !partial.borders_.has(border) ||
               std::ranges::equal(partial.link_before(border), link);
    };
    if (partial.map_.has(i)) {  // by another landing, or long ago: maybe other bytes, under another chain
        return agrees(i, landing.start_) && agrees(i + 1, landing.end_) ? ChunkOutcome::stored : ChunkOutcome::conflict;
    }
    // It was found stored, and then fell to a conflict. What is there by now may be another landing's.
    if (!wrote) return ChunkOutcome::conflict;
    if (!agrees(i, landing.start_) || !agrees(i + 1, landing.end_)) {
        partial.state(i).store(Partial::ChunkState::spoiled);
        return ChunkOutcome::conflict;
    }
    const auto keep = [&](ChunkIndex border, const Bytes& link) {
        if (link.empty()) return;
        partial.borders_.set(border);
        std::ranges::copy(link, partial.links_.begin() +
                                    static_cast<std::ptrdiff_t>((border - 1) * partial.link_size_));
    };
    keep(i, landing.start_);
    keep(i + 1, landing.end_);
    partial.map_.set(i);
    return ChunkOutcome::stored;
}

CachedPartial PartialOps::snapshot(const Partial& partial) {
    return {partial.digest_, partial.size(), partial.map_, partial.borders_, partial.links_, false};
}

void PartialOps::forget(CachedPartial& partial, const ChunkMap& wrong) {
    for (ChunkIndex i = 0; i < partial.map.count(); ++i) {
        if (wrong.has(i)) partial.map.clear(i);
    }
    drop_loose_borders(partial);
}

bool PartialOps::chunk_holds(const CachedPartial& partial, File& file, ChunkIndex i) {
    const ChunkGrid grid(partial.size);
    const std::size_t width = link_size(partial.digest.alg);
    const auto link = [&](ChunkIndex border) -> std::optional<ByteView> {
        if (border == 0 || border == grid.count()) return ByteView{};
        if (!partial.borders.has(border)) return std::nullopt;
        return ByteView(partial.links).subspan((border - 1) * width, width);
    };
    const auto start = link(i);
    const auto end = link(i + 1);
    if (!start || !end) return false;
    ChunkHasher hasher(partial.digest, grid, i, *start);
    Bytes buffer(kCopyBytes);
    for (std::uint64_t done = 0; done < grid.size_of(i);) {
        const auto want = std::min<std::uint64_t>(buffer.size(), grid.size_of(i) - done);
        const auto got = file.pread(std::span(buffer).first(want), grid.offset_of(i) + done);
        if (!got || *got != want) return false;
        hasher.update(ByteView(buffer).first(want));
        done += want;
    }
    return hasher.holds(*end);
}

void PartialOps::adopt(Partial& partial, const CachedPartial& known) {
    partial.map_ = known.map;
    partial.borders_ = known.borders;
    partial.links_ = known.links;
    for (ChunkIndex i = 0; i < known.map.count(); ++i) {
        if (known.map.has(i)) partial.state(i).store(Partial::ChunkState::verified);
    }
}

std::shared_ptr<Partial> PartialOps::make(std::shared_ptr<File> file, const CachedPartial& known) {
    auto partial = std::make_shared<Partial>(known.digest, known.size, std::move(file));
    adopt(*partial, known);
    return partial;
}

Result<PartialOps::Opened> PartialOps::open(Fs& fs,
                                            const Layout& layout,
                                            const Digest& digest,
                                            std::uint64_t size,
                                            const std::optional<CachedPartial>& known) {
    const std::string path = layout.partial(digest);
    Opened opened{nullptr, known};
    if (known) {
        auto there = fs.open(path, OpenMode::write);
        if (there) opened.file = std::move(*there);
        if (!there && there.error().code != Errc::not_found) return std::unexpected<Error>(there.error());
        if (!there) opened.known.reset();
    }
    if (!opened.file) {
        const auto gone = fs.unlink(path);
        if (!gone && gone.error().code != Errc::not_found) return std::unexpected(gone.error());
        FR_TRY_ASSIGN(opened.file, fs.open(path, OpenMode::create_new));
    }
    FR_TRY_ASSIGN(const auto found, opened.file->size());
    if (found == size) return opened;
    if (auto status = opened.file->truncate(size); !status) {
        if (!opened.known) (void)fs.unlink(path);  // nobody knows of it yet
        return std::unexpected<Error>(std::move(status).error());
    }
    if (opened.known) opened.known->doubted = true;
    return opened;
}

bool PartialOps::read_back_some(Walk& walk) {
    const ChunkGrid grid(walk.known.size);
    ChunkMap& map = walk.known.map;
    for (std::uint64_t done = 0; walk.next < map.count() && done < kPieceBytes; ++walk.next) {
        if (!map.has(walk.next)) continue;
        done += grid.size_of(walk.next);
        if (!chunk_holds(walk.known, *walk.file, walk.next)) map.clear(walk.next);
    }
    if (walk.next < map.count()) return false;
    drop_loose_borders(walk.known);
    walk.known.doubted = false;
    return true;
}

Result<bool> PartialOps::copy_some(Fs& fs, const Layout& layout, Walk& walk) {
    const ChunkGrid grid(walk.known.size);
    const auto some = [&]() -> Result<bool> {
        if (!walk.copy) {
            FR_TRY_ASSIGN(walk.copy, fs.open(walk.copy_path, OpenMode::create_new));
            FR_TRY(walk.copy->truncate(walk.known.size));
        }
        for (std::uint64_t done = 0; walk.next < grid.count() && done < kPieceBytes; ++walk.next) {
            if (!walk.known.map.has(walk.next)) continue;
            const std::uint64_t offset = grid.offset_of(walk.next);
            FR_TRY(copy_range(*walk.file, offset, *walk.copy, offset, grid.size_of(walk.next)));
            done += grid.size_of(walk.next);
        }
        if (walk.next < grid.count()) return false;
        FR_TRY(fs.rename(walk.copy_path, layout.partial(walk.known.digest)));
        return true;
    };
    auto over = some();
    if (!over && walk.copy) (void)fs.unlink(walk.copy_path);
    return over;
}

}  // namespace fastreg::store
