// Who reads a blob while it arrives: each is told how far it is here and proven, and cut off when that proves wrong.
#include <algorithm>

#include "base/log.h"
#include "node/downloads/downloads.h"

namespace fastreg::node {
namespace {

constexpr Duration kBehindSiblingsMost = 60s;  // a client waits for a first byte while other layers of its image come

}  // namespace

StreamId Downloads::open_stream(const Digest& digest, std::uint64_t size, std::uint64_t begin,
                                std::uint64_t end, OnNews on_news, Duration patience, Duration waited) {
    const StreamId id = next_stream_++;
    // Of a larger one it would have all its bytes before the last chunk, which alone is proven by the digest.
    if (const auto at = downloads_.find(digest); at != downloads_.end() && at->second.size.value_or(size) != size) {
        const std::string what = digest.str() + " is on its way here with " + std::to_string(*at->second.size) +
                                 " bytes, not " + std::to_string(size) + "; ask again, or elsewhere";
        on_news({nullptr, 0, false, Error{Errc::busy, 0, what}});
        return id;
    }
    Stream& stream = streams_[id];
    stream = {digest, begin, end, std::move(on_news), parts_.now(), false, begin, begin};
    stream.patience = patience;
    stream.waited = waited;
    if (patience > Duration{}) impatient_.emplace(parts_.now() + std::max<Duration>(patience - waited, 1s), id);
    stream.size = size;
    join_download(id, stream);
    parts_.drain();
    return id;
}

void Downloads::join_download(StreamId id, const Stream& stream) {
    const Digest digest = stream.digest;  // the stream may end in here
    Download& download = start(digest, stream.size, false);
    download.streams.push_back(id);
    if (download.passing) return try_keep(digest);
    parts_.transfer.add_reader(parts_.now(), digest, id, stream.begin, stream.end, parts_.transfer_out);
    advance_streams(digest, download.finishing);
}

void Downloads::move_stream(StreamId id, std::uint64_t offset) {
    const auto at = streams_.find(id);
    if (at == streams_.end()) return;
    Stream& stream = at->second;
    // The wait before the first byte is told by ttfb.
    if (stream.begun && !stream.told_all && offset >= stream.ready && stream.dry_since == Instant::never()) {
        stream.dry_since = parts_.now();
    }
    parts_.transfer.move_reader(parts_.now(), stream.digest, id, offset, parts_.transfer_out);
    stream.taken = std::max(stream.taken, offset);
    first_hand_.move_reader(id, offset);
    turn_to_members_if_due(id);
    parts_.drain();
}

void Downloads::close_stream(StreamId id) {
    const auto stream = take_stream(id);
    if (!stream) return;
    first_hand_.drop_reader(id);
    parts_.transfer.drop_reader(parts_.now(), stream->digest, id, parts_.transfer_out);
    if (const auto download = downloads_.find(stream->digest); download != downloads_.end()) {
        std::erase(download->second.streams, id);
        end_passing_if_unread(stream->digest);
    }
    parts_.drain();
}

void Downloads::on_deadline(Instant now) {
    if (next_look_ <= now) look_beside(now);
    while (!impatient_.empty() && impatient_.begin()->first <= now) {
        const StreamId id = impatient_.extract(impatient_.begin()).mapped();
        const auto at = streams_.find(id);
        if (at == streams_.end() || at->second.begun) continue;
        const Stream& stream = at->second;
        const auto download = downloads_.find(stream.digest);
        const Instant moved = download == downloads_.end() ? Instant{} : download->second.moved;
        const Pacer* const limit = parts_.options.transfer_options.receiving.get();
        const bool held_back = limit != nullptr && limit->is_used_up(now);
        const Instant since = std::max(stream.since, first_hand_.queued_until(stream.digest));
        const Instant sibling = std::min(first_hand_.sibling_came(stream.digest), since + kBehindSiblingsMost);
        const Instant gave = held_back ? now : std::max({moved, sibling, first_hand_.gave(stream.digest, id)});
        const Instant jam_over = parts_.transfer.jam_excuses_until(stream.since - stream.waited);
        const Instant until = std::max(gave + stream.patience, jam_over);
        if (until > now) {
            impatient_.emplace(until, id);
            continue;
        }
        const OnNews tell = stream.on_news;
        const std::string what = "nobody gave anything of " + stream.digest.str() + " for " +
                                 std::to_string(millis_of(stream.patience) / 1000) + " s; ask again, or elsewhere";
        close_stream(id);
        tell({nullptr, 0, false, Error{Errc::timeout, 0, what}});
    }
}

std::optional<Downloads::Stream> Downloads::take_stream(StreamId id) {
    const auto at = streams_.find(id);
    if (at == streams_.end()) return std::nullopt;
    end_stall(at->second);
    Stream stream = std::move(at->second);
    streams_.erase(at);
    pass_reserved_ -= stream.reserved;
    return stream;
}

void Downloads::end_stall(Stream& stream) {
    const Instant since = std::exchange(stream.dry_since, Instant::never());
    if (since == Instant::never()) return;
    if (Meters* meters = parts_.options.meters) meters->stalls.add(parts_.now() - since);
}

void Downloads::advance_streams(const Digest& digest, bool complete) {
    const auto of = downloads_.find(digest);
    if (of == downloads_.end()) return;
    const auto ids = of->second.streams;
    for (const StreamId id : ids) {
        // What was told may close streams, and with the last one that passes through the download.
        const auto on = downloads_.find(digest);
        const auto at = streams_.find(id);
        if (on == downloads_.end() || !on->second.partial) return;
        Download& download = on->second;
        if (at == streams_.end() || at->second.told_all) continue;
        Stream& stream = at->second;
        if (download.passing && stream.reserved == 0) continue;  // whether there is room for it is being asked
        const std::uint64_t run =
            complete ? stream.end : parts_.transfer.verified_run(digest, stream.ready);
        const std::uint64_t ready = std::min(run, stream.end);
        const bool done = complete || ready >= stream.end;
        if (ready <= stream.ready && !done) continue;
        if (!continues(stream, *download.partial)) {
            cut_stream(id);
            continue;
        }
        const auto file = file_for(stream, download);
        if (!done || stream.reserved > 0) {  // its bytes stay until it says that it has them
            tell_ready(stream, *download.partial, file, ready);
            continue;
        }
        auto last = std::move(*take_stream(id));
        std::erase(download.streams, id);
        parts_.transfer.drop_reader(parts_.now(), digest, id, parts_.transfer_out);
        tell_ready(last, *download.partial, file, ready);
    }
}

std::shared_ptr<store::File> Downloads::file_for(const Stream& stream, const Download& download) const {
    if (stream.reserved > 0) return download.memory;
    return download.partial->file();
}

bool Downloads::continues(const Stream& stream, const store::Partial& partial) {
    return stream.link.empty() ||
           std::ranges::equal(stream.link, partial.link_before(partial.grid().index_at(stream.ready)));
}

void Downloads::tell_ready(Stream& stream, const store::Partial& partial, const std::shared_ptr<store::File>& file,
                           std::uint64_t ready) {
    end_stall(stream);
    if (ready > stream.ready && ready < stream.end) {
        const ByteView link = partial.link_before(partial.grid().index_at(ready));
        stream.link.assign(link.begin(), link.end());
    }
    stream.ready = ready;
    if (Meters* meters = parts_.options.meters; meters != nullptr && !stream.begun) {
        meters->ttfb.observe(seconds_of(parts_.now() - stream.since));
    }
    stream.begun = true;
    stream.told_all = ready >= stream.end;
    const OnNews tell = stream.on_news;
    tell({file, ready, stream.told_all, std::nullopt});
}

/// A client that was given a byte of these chunks must not see its body completed.
void Downloads::cut_streams(const transfer::Unverify& action, const ChunkGrid& grid, Download& download) {
    const auto ids = download.streams;
    for (const StreamId id : ids) {
        const auto stream = streams_.find(id);
        if (stream == streams_.end()) continue;
        const auto [begin, ready] = std::pair(stream->second.begin, stream->second.ready);
        const bool given = std::any_of(action.chunks.begin(), action.chunks.end(), [&](ChunkIndex c) {
            return grid.offset_of(c) < ready && grid.offset_of(c) + grid.size_of(c) > begin;
        });
        if (given) cut_stream(id);
    }
}

void Downloads::cut_stream(StreamId id) {
    const Stream stream = *take_stream(id);
    log::warn("blob.body_cut", {{"digest", stream.digest.brief()}, {"given", stream.ready - stream.begin},
                                {"why", "its chunks came by a chain that proved wrong"}});
    if (const auto at = downloads_.find(stream.digest); at != downloads_.end()) std::erase(at->second.streams, id);
    first_hand_.drop_reader(id);
    parts_.transfer.drop_reader(parts_.now(), stream.digest, id, parts_.transfer_out);
    end_passing_if_unread(stream.digest);
    const std::string what = "bytes of " + stream.digest.str() + " came by a chain that proved wrong";
    stream.on_news({nullptr, stream.ready, false, Error{Errc::corrupt, 0, what + "; ask for them again"}});
}

void Downloads::end_streams_with(const Digest& digest, const std::shared_ptr<store::File>& file,
                                 const Download& ended) {
    const auto info = parts_.store.find(digest);
    const bool same_size = info && info->size == ended.size;
    const auto end = [this, file](StreamId id) {
        const auto stream = take_stream(id);
        if (stream && !stream->told_all) stream->on_news({file, stream->end, true, std::nullopt});
    };
    std::vector<StreamId> ids;  // that have begun
    for (const StreamId id : ended.streams) {
        const auto at = streams_.find(id);
        if (at == streams_.end()) continue;
        if (!same_size && !at->second.told_all) {
            const std::string what = digest.str() + " has another size than a manifest says";
            take_stream(id)->on_news({nullptr, 0, false, Error{Errc::corrupt, 0, what}});
        } else if (at->second.link.empty() || at->second.told_all) {
            end(id);
        } else {
            ids.push_back(id);
        }
    }
    if (ids.empty()) return;
    const ChunkGrid grid(info->size);
    parts_.store.chain_of(digest, [this, end, grid, ids = std::move(ids)](const Result<Chain>& chain) {
        for (const StreamId id : ids) {
            const auto at = streams_.find(id);
            if (at == streams_.end()) continue;
            const Stream& stream = at->second;
            const ByteView link = chain ? chain->state_before(grid.index_at(stream.ready)) : ByteView{};
            std::ranges::equal(stream.link, link) ? end(id) : cut_stream(id);
        }
        parts_.drain();
    });
}

}  // namespace fastreg::node
