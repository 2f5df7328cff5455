// Blobs that there is no room to keep: they pass through memory to whoever reads them, in order and checked like any
// other, are announced to nobody, and leave nothing behind. Each stream reserves its window of store.pass-memory
// first. Who joins such a blob has the store asked for room again, so that it is kept as soon as there is some.
#include <algorithm>

#include "base/log.h"
#include "node/downloads/downloads.h"
#include "transfer/pass_window.h"

namespace fastreg::node {
namespace {

constexpr Duration kFullFor = 10s;

ChunkIndex chunks_ahead(const ChunkGrid& grid) { return transfer::pass_window(grid.chunk_size()); }

Error no_memory(std::uint64_t used) {
    return {Errc::busy, 0,
            "there is no room to keep this blob, and " + human_bytes(used) + " of store.pass-memory are in use by "
            "other bodies on their way through; try again in a moment"};
}

}  // namespace

bool Downloads::reserve(Stream& stream, std::uint64_t size) {
    const ChunkGrid grid(size);
    const std::uint64_t window = chunks_ahead(grid) * grid.chunk_size();
    const std::uint64_t part = stream.end - std::min(stream.end, stream.begin) + 2 * grid.chunk_size();
    const std::uint64_t wanted = std::min(window, part);
    if (wanted > parts_.options.pass_memory - std::min(parts_.options.pass_memory, pass_reserved_)) return false;
    stream.reserved = wanted;
    pass_reserved_ += wanted;
    return true;
}

void Downloads::no_room(const transfer::NoRoom& action) {
    pass_or_refuse(action.digest, action.error);
    parts_.drain();
}

/// Who wants the blob kept is refused; who reads it gets it through memory, while there is some.
void Downloads::pass_or_refuse(const Digest& digest, const Error& why) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end()) return;
    Download& download = at->second;
    full_until_ = parts_.now() + kFullFor;
    parts_.note(digest, {.what = Happened::pull_failed, .code = why.code, .text = describe(why)});
    std::vector<OnNews> refused;
    const auto ids = download.streams;
    for (const StreamId id : ids) {
        const auto stream = streams_.find(id);
        if (stream == streams_.end() || stream->second.reserved > 0) continue;
        Meters* meters = parts_.options.meters;
        if (reserve(stream->second, *download.size)) {
            if (meters != nullptr) meters->passed.add();
            if (!download.passing) continue;  // the core knows of it
            parts_.transfer.add_reader(parts_.now(), digest, id, stream->second.begin, stream->second.end,
                                       parts_.transfer_out);
            continue;
        }
        if (meters != nullptr) meters->passed_refused.add();
        refused.push_back(stream->second.on_news);
        (void)take_stream(id);
        std::erase(download.streams, id);
        parts_.transfer.drop_reader(parts_.now(), digest, id, parts_.transfer_out);
    }
    auto waiters = std::exchange(download.waiters, {});
    download.as_home = false;  // who counts on it is told that it is none
    if (download.streams.empty()) {
        parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
        log::warn("blob.pull_failed", {{"digest", digest.brief()}, {"why", describe(why)}});
        fail_all(digest, why);
    } else {
        if (!download.passing) begin_passing(digest, download, why);
        advance_streams(digest, false);
    }
    for (auto& [ticket, waiter] : waiters) waiter(Status(std::unexpect, why));
    for (const auto& tell : refused) tell({nullptr, 0, false, no_memory(pass_reserved_)});
}

void Downloads::begin_passing(const Digest& digest, Download& download, const Error& why) {
    log::info("blob.passes_through", {{"digest", digest.brief()},
                                      {"bytes", *download.size},
                                      {"readers", download.streams.size()},
                                      {"why", describe(why)}});
    const auto begun = std::exchange(download.partial, nullptr);
    const bool readable = why.code == Errc::no_space;
    download.partial = store::Partial::pass_through(digest, *download.size, readable ? begun : nullptr);
    download.memory = download.partial->memory();
    download.left_on_disk = readable && begun ? begun->file() : nullptr;
    download.passed = nullptr;
    download.passing = true;
    first_hand_.passes(digest);
    if (begun) {
        parts_.directory.on_gone(parts_.now(), digest, parts_.directory_out);
        parts_.store.park_partial(digest);  // its file may go when others need the room; it is open here
    }
    parts_.transfer.pass(parts_.now(), digest, download.partial->map(), chunks_ahead(download.partial->grid()),
                         parts_.transfer_out);
}

void Downloads::let_go(const transfer::LetGo& action) {
    const auto at = downloads_.find(action.digest);
    if (at != downloads_.end() && at->second.passing) at->second.partial->let_go(action.chunk);
}

/// What came too late, or in part, takes no memory.
void Downloads::tidy(const Digest& digest, ChunkIndex chunk) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || !at->second.passing || parts_.transfer.readable(digest, chunk)) return;
    at->second.partial->let_go(chunk);
    parts_.store.tidy(at->second.partial, chunk);
}

/// A blob that passes through comes for its readers alone.
void Downloads::end_passing_if_unread(const Digest& digest) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || !at->second.passing) return;
    if (!at->second.streams.empty() || !at->second.waiters.empty()) return;
    downloads_.erase(at);
    first_hand_.over(digest, false);
    parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
}

bool Downloads::waits_for_readers(const Digest& digest) const {
    const auto at = downloads_.find(digest);
    return at != downloads_.end() && std::ranges::all_of(at->second.streams, [this](StreamId id) {
        const auto stream = streams_.find(id);
        return stream != streams_.end() && stream->second.taken < stream->second.ready;
    });
}

std::uint64_t Downloads::read_up_to(const Digest& digest) const {
    std::uint64_t end = 0;
    for (const auto& [id, stream] : streams_) {
        if (stream.digest == digest) end = std::max(end, stream.end);
    }
    return end;
}

/// No member has it or fetches it: each of its readers gets it from the registry, by a request of its own.
void Downloads::pass_from_outside(const Digest& digest) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || !at->second.passing || at->second.asking_room) return;
    const Download download = std::move(at->second);
    downloads_.erase(at);  // so that nothing of what its readers have not taken yet is let go
    first_hand_.over(digest, false);
    parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
    for (const StreamId id : download.streams) {
        const auto stream = streams_.find(id);
        if (stream == streams_.end()) continue;
        if (stream->second.told_all) {
            stream->second.told_of = download.partial;
            continue;
        }
        if (const std::optional<Error> failed = stream->second.registry_failed) {  // it would begin at byte 0
            on_passage(id, nullptr, 0, failed);
            continue;
        }
        first_hand_.pass(digest,
                         download.partial,
                         id,
                         {.offset = stream->second.taken,
                          .end = stream->second.end,
                          .window = chunks_ahead(download.partial->grid()),
                          .begun = stream->second.begun,
                          .tell = [this, id](const auto* partial, std::uint64_t ready, const auto& failed) {
                              on_passage(id, partial, ready, failed);
                          }});
    }
}

void Downloads::on_passage(StreamId id,
                           const store::Partial* partial,
                           std::uint64_t ready,
                           const std::optional<Error>& failed) {
    const auto at = streams_.find(id);
    if (at == streams_.end()) return;
    if (failed) {
        first_hand_.drop_reader(id);
        // In the middle of a body, once: members may have the blob by now.
        if (at->second.begun && failed->code != Errc::corrupt && !at->second.registry_failed) {
            at->second.registry_failed = failed;
            return turn_to_members_if_due(id);
        }
        const auto stream = take_stream(id);
        return stream->on_news({nullptr, stream->ready, false, *failed});
    }
    Stream& stream = at->second;
    if (ready > stream.ready && !continues(stream, *partial)) return cut_stream(id);
    if (ready >= stream.ready) tell_ready(stream, *partial, partial->file(), std::min(ready, stream.end));
}

/// Not before its client has read what came from the registry: the next news is of another file.
void Downloads::turn_to_members_if_due(StreamId id) {
    const auto at = streams_.find(id);
    if (at == streams_.end()) return;
    Stream& stream = at->second;
    if (!stream.registry_failed || stream.taken < stream.ready || std::exchange(stream.turned, true)) return;
    if (has_other_size(stream.digest, stream.size)) return cut_stream(id);
    pass_reserved_ -= std::exchange(stream.reserved, 0);
    stream.begin = stream.ready;
    join_download(id, stream);
}

/// Somebody joined: there may be room by now.
void Downloads::try_keep(const Digest& digest) {
    Download& joined = downloads_.at(digest);
    if (std::exchange(joined.asking_room, true)) return;
    parts_.store.open_partial(
        digest, *joined.size, [this, digest](Result<std::shared_ptr<store::Partial>> opened) {
            const auto at = downloads_.find(digest);
            if (at == downloads_.end()) {
                if (opened) parts_.store.park_partial(digest);  // nobody reads it any more
                return;
            }
            Download& download = at->second;
            if (!download.passing) return;  // another download, which asks for itself
            download.asking_room = false;
            if (opened) {
                keep(digest, download, std::move(*opened));
            } else {
                pass_or_refuse(digest, opened.error());
            }
            parts_.drain();
        });
}

bool Downloads::is_unlike_passed(const Download& download, ChunkIndex chunk) {
    if (!download.passed || !download.partial || download.partial->grid().is_last(chunk)) return false;
    const ByteView before = download.passed->link_before(chunk + 1);
    return !before.empty() && !std::ranges::equal(before, download.partial->link_before(chunk + 1));
}

void Downloads::fail_passed(const Digest& digest) {
    parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
    const std::string what = "bytes of " + digest.str() + " came by a chain that proved wrong";
    fail_all(digest, {Errc::corrupt, 0, what + "; ask for them again"});
}

/// Its readers go on with what is in memory; what comes from now on is on the disk.
void Downloads::keep(const Digest& digest, Download& download, std::shared_ptr<store::Partial> partial) {
    log::info("blob.kept_after_all", {{"digest", digest.brief()}, {"bytes", *download.size}});
    full_until_ = {};
    download.passing = false;
    download.left_on_disk = nullptr;
    download.passed = std::exchange(download.partial, std::move(partial));
    const ChunkMap& here = download.partial->map();
    for (ChunkIndex chunk = here.first_set(); chunk < here.count(); chunk = here.first_set(chunk + 1)) {
        if (is_unlike_passed(download, chunk)) return fail_passed(digest);
    }
    download.memory->read_from(download.partial->file(), here);
    first_hand_.opened(digest, download.partial);
    if (find(digest) != &download) return;
    parts_.transfer.keep(parts_.now(), digest, download.partial->map(), parts_.transfer_out);
    for (const StreamId id : download.streams) {
        const auto stream = streams_.find(id);
        if (stream == streams_.end() || stream->second.reserved > 0) continue;
        parts_.transfer.add_reader(parts_.now(), digest, id, stream->second.begin, stream->second.end,
                                   parts_.transfer_out);
    }
    parts_.directory.on_have(parts_.now(), digest, *download.size, directory::HolderKind::partial,
                             parts_.directory_out);
    advance_streams(digest, false);
}

Downloads::Passing Downloads::passing() const {
    Passing now;
    for (const auto& [id, stream] : streams_) now.streams += stream.reserved > 0 ? 1 : 0;
    for (const auto& [digest, download] : downloads_) now.bytes += download.memory ? download.memory->bytes() : 0;
    now.bytes += first_hand_.passing_bytes();
    return now;
}

namespace {

/// A small blob that is read as it passes through.
struct SmallReading {
    Bytes bytes;
    StreamId id = 0;
    bool over = false;
};

Status take_news(SmallReading& reading, const StreamNews& news) {
    if (news.failed) return std::unexpected<Error>(*news.failed);
    const std::size_t before = reading.bytes.size();
    reading.bytes.resize(news.ready_end);
    FR_TRY_ASSIGN(const auto got, news.file->pread(std::span(reading.bytes).subspan(before), before));
    if (got != reading.bytes.size() - before) return fail(Errc::io, "a blob that passes through ended early");
    return {};
}

}  // namespace

void Downloads::read_through(const Digest& digest, std::uint64_t size, std::function<void(Result<Bytes>)> done) {
    if (size > store::Store::kSmallMax) {
        return done(fail(Errc::too_large, digest.str() + " has " + human_bytes(size) + ", too many to be read whole"));
    }
    auto reading = std::make_shared<SmallReading>();
    const auto on_news = [this, digest, size, reading, done = std::move(done)](const StreamNews& news) {
        if (reading->over) return;
        if (!news.failed && dynamic_cast<store::PassFile*>(news.file.get()) == nullptr) {
            // There is room for it after all; this thread reads no file.
            reading->over = true;
            close_stream(reading->id);
            acquire(digest, size, false, std::nullopt, [this, digest, done](const Status& here) {
                if (!here) return done(std::unexpected<Error>(here.error()));
                parts_.store.read_small(digest, store::Store::kSmallMax, done);
            });
            return;
        }
        const auto taken = take_news(*reading, news);
        if (taken && !news.done) return move_stream(reading->id, reading->bytes.size());
        reading->over = true;
        close_stream(reading->id);
        if (!taken) return done(std::unexpected<Error>(taken.error()));
        if (digest_of(digest.alg, reading->bytes) == digest) return done(std::move(reading->bytes));
        done(fail(Errc::corrupt, "what passed through does not have the digest " + digest.str()));
    };
    reading->id = open_stream(digest, size, 0, size, on_news);
    // What was told inside that call did not know which stream it was of.
    if (reading->over) return close_stream(reading->id);
    move_stream(reading->id, reading->bytes.size());
}

void Downloads::read_small(const Digest& digest, std::optional<std::uint64_t> size,
                           std::function<void(Result<Bytes>)> done) {
    acquire(digest, size, false, std::nullopt, [this, digest, size, done = std::move(done)](const Status& here) {
        if (here) return parts_.store.read_small(digest, store::Store::kSmallMax, done);
        if (size && cannot_be_kept(here.error())) return read_through(digest, *size, done);
        done(std::unexpected<Error>(here.error()));
    });
}

}  // namespace fastreg::node
