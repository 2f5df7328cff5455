#include "node/downloads/downloads.h"

#include <algorithm>

#include "base/log.h"

namespace fastreg::node {

transfer::ChunkOutcome transfer_outcome(store::ChunkOutcome outcome) {
    switch (outcome) {
        case store::ChunkOutcome::stored: return transfer::ChunkOutcome::stored;
        case store::ChunkOutcome::bad_checksum: return transfer::ChunkOutcome::bad_checksum;
        case store::ChunkOutcome::no_descriptor:
        case store::ChunkOutcome::closed: return transfer::ChunkOutcome::refused;
        case store::ChunkOutcome::bad_link: return transfer::ChunkOutcome::bad_link;
        case store::ChunkOutcome::conflict: return transfer::ChunkOutcome::other_links;
        case store::ChunkOutcome::disk_full: return transfer::ChunkOutcome::disk_full;
        case store::ChunkOutcome::disk_error: break;
    }
    return transfer::ChunkOutcome::disk_error;
}

namespace {

constexpr std::size_t kGuessedMax = 64;  // members that are asked for a blob when no owner says who has it
constexpr std::size_t kUnhurriedMax = 20;  // downloads; from 24 on those of a registry wait for their turn

/// "1a2b3c4d:12,5e6f7a8b:3:rdma,upstream:1": who sent how many chunks, those that sent most first.
std::string senders(const NodeId& self, std::vector<transfer::SourceShare> shares) {
    constexpr std::size_t kNamed = 8;
    std::ranges::sort(shares, std::greater<>(), &transfer::SourceShare::chunks);
    std::string text;
    for (std::size_t i = 0; i < std::min(shares.size(), kNamed); ++i) {
        const std::string name = shares[i].node == self ? "upstream" : shares[i].node.brief();
        text += (i == 0 ? "" : ",") + name + ":" + std::to_string(shares[i].chunks);
        if (shares[i].road == Road::rdma) text += ":rdma";
    }
    if (shares.size() > kNamed) text += " and " + std::to_string(shares.size() - kNamed) + " more";
    return text;
}

}  // namespace

bool cannot_be_kept(const Error& error) {
    return error.code == Errc::no_space || error.code == Errc::io || error.code == Errc::permission_denied;
}

std::string in_words(transfer::Said said) {
    switch (said) {
        case transfer::Said::not_asked: return "was not asked yet";
        case transfer::Said::waited_for: return "is waited for";
        case transfer::Said::answers: return "answers";
        case transfer::Said::busy: return "is busy";
        case transfer::Said::not_here: return "does not have it";
        case transfer::Said::no_answer: return "did not answer";
        case transfer::Said::link_lost: return "cannot be connected to";
        case transfer::Said::ended: return "gives nothing of it now";
        case transfer::Said::refused: return "sent what does not hold, and is not asked any more";
    }
    return "was not asked yet";
}

Downloads::Downloads(Parts& parts)
    : parts_(parts),
      first_hand_(parts,
                  {.failed =
                       [this](const Digest& digest, const Error& error) {
                           parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
                           fail_all(digest, error);
                       },
                   .no_room =
                       [this](const Digest& digest, const Error& error) {
                           Meters* const meters = parts_.options.meters;
                           if (meters != nullptr && error.code == Errc::no_space) meters->disk_full.add();
                           pass_or_refuse(digest, error);
                       },
                   .nobody_keeps = [this](const Digest& digest) { pass_from_outside(digest); },
                   .fetched_by_other = [this](const Digest& digest) { watch_members(digest); },
                   .waits_for_readers = [this](const Digest& digest) { return waits_for_readers(digest); },
                   .read_up_to = [this](const Digest& digest) { return read_up_to(digest); }}),
      open_files_(parts.options.open_blobs) {}

Downloads::Ticket Downloads::acquire(const Digest& digest, std::optional<std::uint64_t> size, bool as_home,
                                     std::optional<NodeId> holder, Done done) {
    if (const auto info = parts_.store.find(digest)) {
        if (info->verified) {
            done({});
            return 0;
        }
        verify(digest, [this, digest, size, as_home, holder,
                        done = std::move(done)](const Result<store::VerifyReport>& report) {
            if (report && report->good) {
                done({});
            } else if (!report && parts_.store.find(digest)) {
                done(std::unexpected<Error>(report.error()));  // it could not be read just now
            } else {
                acquire(digest, size, as_home, holder, done);  // it was withdrawn
            }
        });
        return 0;
    }
    const Ticket ticket = ++last_ticket_;
    Download& download = start(digest, size, as_home);
    download.waiters.emplace_back(ticket, std::move(done));
    if (download.passing) try_keep(digest);
    if (holder) parts_.transfer.on_holder(parts_.now(), digest, {*holder, true}, parts_.transfer_out);
    parts_.drain();
    return ticket;
}

Downloads::Download& Downloads::start(const Digest& digest, std::optional<std::uint64_t> size,
                                      bool as_home) {
    auto [at, is_new] = downloads_.try_emplace(digest);
    Download& download = at->second;
    download.as_home = download.as_home || as_home;
    if (is_new) {
        download.since = parts_.now();
        download.size = size;
        parts_.transfer.want(parts_.now(), digest, size, {}, std::nullopt, parts_.transfer_out);
    } else if (size && !download.size) {
        download.size = size;
        parts_.transfer.want(parts_.now(), digest, size, {}, std::nullopt, parts_.transfer_out);
    }
    if (!is_new) parts_.transfer.on_wanted_again(parts_.now(), digest, parts_.transfer_out);
    return download;
}

Downloads::Download* Downloads::find(const Digest& digest) {
    const auto at = downloads_.find(digest);
    return at == downloads_.end() ? nullptr : &at->second;
}

bool Downloads::has(const Digest& digest, std::uint64_t begin, std::uint64_t end) const {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || !at->second.partial || at->second.passing) return false;
    const auto& grid = at->second.partial->grid();
    return at->second.partial->map().first_missing(grid.index_at(begin)) > grid.index_at(end - 1);
}

std::optional<Downloads::Coming> Downloads::coming(const Digest& digest) const {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || at->second.passing) return std::nullopt;
    const auto& partial = at->second.partial;
    return Coming{partial ? partial->map().set_count() * partial->grid().chunk_size() : 0, !at->second.streams.empty()};
}

bool Downloads::has_room_to_spare() const {
    const std::size_t most = std::min(kUnhurriedMax, parts_.options.transfer_options.downloads_max / 2);
    return active() < most && parts_.now() >= full_until_;
}

void Downloads::open_partial(const transfer::OpenPartial& action) {
    const Digest digest = action.digest;
    if (Download* download = find(digest); download != nullptr && !download->size) download->size = action.size;
    parts_.store.open_partial(
        digest, action.size,
        [this, digest, size = action.size](Result<std::shared_ptr<store::Partial>> opened) {
            const auto at = downloads_.find(digest);
            if (at == downloads_.end()) return;
            Download& download = at->second;
            if (download.size.value_or(size) != size) return;  // for one that correct_size() has ended
            if (opened) {
                download.size = size;
                download.partial = *opened;
                parts_.transfer.on_opened(parts_.now(), digest, {}, (*opened)->map(), parts_.transfer_out);
                parts_.directory.on_have(parts_.now(), digest, size, directory::HolderKind::partial,
                                         parts_.directory_out);
                first_hand_.opened(digest, *opened);
                advance_streams(digest, false);
            } else if (const auto whole = parts_.store.find(digest); whole && whole->verified) {
                // It came while somebody waited for something else.
                parts_.transfer.on_complete_blob(parts_.now(), digest, whole->size, parts_.transfer_out);
                came_whole(digest);
            } else if (cannot_be_kept(opened.error())) {
                download.size = size;
                pass_or_refuse(digest, opened.error());
            } else {
                parts_.transfer.on_opened(
                    parts_.now(), digest, Status(std::unexpect, opened.error()), {}, parts_.transfer_out);
            }
            parts_.drain();
        });
}

void Downloads::refuse(const transfer::FetchChunk& action) {
    parts_.transfer.on_chunk(parts_.now(), action.from, action.request, action.digest, action.chunk,
                             {transfer::ChunkOutcome::refused}, parts_.transfer_out);
}

void Downloads::fetch(const transfer::FetchChunk& action) {
    const auto at = downloads_.find(action.digest);
    if (at != downloads_.end() && action.kept) return land_kept(action, at->second);
    if (at == downloads_.end() || !at->second.partial) return refuse(action);
    const auto make = action.trial ? store::ChunkLanding::trial : store::ChunkLanding::create;
    auto landing = make(at->second.partial, action.chunk, action.start_link, action.end_link);
    const Endpoint address = parts_.transfer_address(action.from);
    if (!landing || address.empty()) return refuse(action);
    fetches_[action.request] = {action.digest, action.chunk, parts_.now(), action.trial ? *landing : nullptr};
    parts_.net.fetch(Fetch{action.from, address, action.request, action.digest, action.size, action.chunk,
                           action.urgent, std::move(*landing), action.stalled});
    if (Meters* meters = parts_.options.meters; meters != nullptr && action.second_copy) {
        meters->chunks_hedged.add();
    }
}

void Downloads::on_fetch_end(NodeId from, RequestId request, const transfer::ChunkEnd& end) {
    const auto at = fetches_.find(request);
    if (at == fetches_.end()) return;
    const auto [digest, chunk, since, trial] = at->second;
    fetches_.erase(at);
    if (end.outcome == transfer::ChunkOutcome::stored) intake_.on_chunk_of_member(end.bytes, parts_.now() - since);
    const bool awaited =
        parts_.transfer.on_chunk(parts_.now(), from, request, digest, chunk, end, parts_.transfer_out) ||
        (end.outcome == transfer::ChunkOutcome::stored && tell_late_chunk(from, digest, chunk, end));
    if (Meters* meters = parts_.options.meters) {
        if (!awaited) meters->duplicate_bytes.add(end.bytes);
        if (awaited || end.outcome != transfer::ChunkOutcome::stored) {
            meters->chunk_ended(end, parts_.now() - since);
        }
    }
    if (awaited && trial && end.outcome == transfer::ChunkOutcome::stored) keep_trial(digest, *trial);
    if (!awaited || end.outcome != transfer::ChunkOutcome::stored) tidy(digest, chunk);
    if (awaited && end.outcome == transfer::ChunkOutcome::other_links) compare_links(digest);
    parts_.drain();
}

bool Downloads::tell_late_chunk(const NodeId& from, const Digest& digest, ChunkIndex chunk,
                                const transfer::ChunkEnd& end) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || at->second.memory) return false;  // unverify() would fail all readers of memory
    if (!at->second.partial) at->second.late.push_back({from, chunk, end});
    if (!at->second.partial || !at->second.partial->map().has(chunk)) return false;
    const store::Partial& partial = *at->second.partial;
    const ByteView end_link = partial.grid().is_last(chunk) ? ByteView{} : partial.link_before(chunk + 1);
    const transfer::LateChunk late{chunk, partial.link_before(chunk), end_link, end};
    return parts_.transfer.on_late_chunk(parts_.now(), from, digest, late, parts_.transfer_out);
}

/// Chunks of a pull before this one may have come with other links than the transfer core goes by now.
void Downloads::compare_links(const Digest& digest) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || !at->second.partial) return;
    parts_.transfer.on_unlike(parts_.now(), digest, at->second.partial->unlike(parts_.transfer.links(digest)),
                              parts_.transfer_out);
}

void Downloads::unverify(const transfer::Unverify& action) {
    const auto at = downloads_.find(action.digest);
    if (at == downloads_.end() || !at->second.size) return;
    Download& download = at->second;
    if (download.memory) return fail_passed(action.digest);
    cut_streams(action, ChunkGrid(*download.size), download);
    download.wrong.insert(download.wrong.end(), action.chunks.begin(), action.chunks.end());
    if (download.partial) revoke(action.digest, download);  // else it goes on when the one before has ended
}

void Downloads::revoke(const Digest& digest, Download& download) {
    const auto partial = std::exchange(download.partial, nullptr);
    ChunkMap wrong(partial->grid().count());
    for (const ChunkIndex chunk : std::exchange(download.wrong, {})) wrong.set(chunk);
    first_hand_.revoked(digest);
    parts_.store.revoke(partial, wrong, [this, digest](Result<std::shared_ptr<store::Partial>> kept) {
        if (find(digest) == nullptr) return;
        if (kept) {
            on_revoked(digest, std::move(*kept));
        } else {
            parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
            fail_all(digest, kept.error());
        }
        parts_.drain();
    });
}

/// No fetch goes on behind the chunks of the new file while some of those are to go as well.
void Downloads::on_revoked(const Digest& digest, std::shared_ptr<store::Partial> kept) {
    Download& download = downloads_.at(digest);
    download.partial = kept;
    if (!download.wrong.empty()) return revoke(digest, download);
    for (const auto& [from, chunk, end] : std::exchange(download.late, {})) tell_late_chunk(from, digest, chunk, end);
    parts_.drain();
    if (const Download* on = find(digest); on == nullptr || on->partial != kept) return;
    first_hand_.opened(digest, std::move(kept));
    if (Download* on = find(digest); on != nullptr && on->land_kept) land_kept(*std::exchange(on->land_kept, {}), *on);
}

void Downloads::look_up(const transfer::LookUp& action) {
    const auto at = downloads_.find(action.digest);
    if (at == downloads_.end()) return;
    const directory::LookupId id = next_lookup_++;
    at->second.lookup = id;
    lookups_[id] = {action.digest, parts_.now()};
    // Who passes it through has nothing for others.
    const bool kept = !at->second.passing && parts_.now() >= full_until_;
    parts_.directory.look_up(parts_.now(), id, action.digest,
                             kept ? directory::Intent::download : directory::Intent::ask, parts_.directory_out);
    // While members disagree on who the owners are, the homes tell others than this node asks. What a registry has
    // is fetched there.
    if (action.in_vain && !first_hand_.has_registry(action.digest)) guess_holders(action.digest);
}

void Downloads::on_found(const directory::Found& found) {
    const auto open = lookups_.find(found.id);
    if (open == lookups_.end()) return;
    if (Meters* meters = parts_.options.meters) {
        meters->looked_up(found.holders.empty() ? Meters::Lookup::nobody : Meters::Lookup::found,
                          parts_.now() - open->second.since);
    }
    lookups_.erase(open);
    std::vector<transfer::Holder> holders;
    for (const auto& holder : found.holders) {
        holders.push_back({holder.node, holder.kind != directory::HolderKind::partial});
    }
    parts_.transfer.on_holders(parts_.now(), found.digest, found.size, holders, parts_.transfer_out);
    const auto has_it = [this](const transfer::Holder& holder) {
        return holder.complete && !parts_.transfer.convicted(parts_.now(), holder.node);
    };
    if (std::ranges::any_of(holders, has_it)) {
        const auto may_give = [&](const transfer::Holder& holder) {
            return has_it(holder) && !parts_.transfer.stays_silent(parts_.now(), holder.node);
        };
        found_at_members(found.digest, std::ranges::none_of(holders, may_give));
    } else {
        fetch_first_hand(found.digest);
    }
}

void Downloads::on_lookup_failed(const directory::LookupFailed& failed) {
    const auto open = lookups_.find(failed.id);
    if (open == lookups_.end()) return;
    if (Meters* meters = parts_.options.meters) {
        meters->looked_up(Meters::Lookup::failed, parts_.now() - open->second.since);
    }
    lookups_.erase(open);
    // Owners that died together keep their places for minutes.
    if (failed.why.code == Errc::unavailable) guess_holders(failed.digest);
    parts_.transfer.on_lookup_failed(parts_.now(), failed.digest, parts_.transfer_out);
    fetch_first_hand(failed.digest);
}

// Homes are placed by the same rank as owners, and in a small mesh these are all members.
void Downloads::guess_holders(const Digest& digest) {
    for (const NodeId& node : parts_.owners.ranked(shard_of(digest), kGuessedMax)) {
        if (!parts_.owners.reachable(node)) continue;
        parts_.transfer.on_holder(parts_.now(), digest, {.node = node, .guessed = true}, parts_.transfer_out);
    }
}

void Downloads::on_wrong_hint(const transfer::WrongHint& hint) {
    parts_.directory.on_wrong_hint(parts_.now(), hint.digest, hint.node, parts_.directory_out);
}

void Downloads::fetch_first_hand(const Digest& digest) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || at->second.finishing) return;
    if (std::exchange(at->second.beside, std::nullopt)) at->second.comes_since = Instant::never();
    if (first_hand_.has_registry(digest)) next_look_ = std::min(next_look_, parts_.now() + Intake::kLookEvery);
    const bool passes = at->second.passing;
    first_hand_.nobody_has(digest, passes ? nullptr : at->second.partial, passes);
}

void Downloads::have(const Digest& digest, std::optional<ChunkIndex> chunk) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end()) return;
    Download& download = at->second;
    download.moved = parts_.now();
    if (chunk && is_unlike_passed(download, *chunk)) return fail_passed(digest);
    if (chunk && download.memory && !download.passing) download.memory->on_disk(*chunk);
    if (chunk && download.size) intake_.on_stored(ChunkGrid(*download.size).size_of(*chunk));
    if (chunk) first_hand_.came(digest);
    if (chunk && download.passing) first_hand_.moves(digest);
    advance_streams(digest, false);
}

void Downloads::completed(const transfer::Completed& action) {
    const auto at = downloads_.find(action.digest);
    if (at == downloads_.end() || !at->second.partial) return;
    Download& download = at->second;
    download.finishing = true;
    first_hand_.over(action.digest, true);
    advance_streams(action.digest, true);
    sources_.put(action.digest, action.sources);
    const auto durability =
        download.as_home ? store::Durability::home : store::Durability::deferred;
    parts_.store.finish_partial(
        download.partial, durability,
        [this, digest = action.digest, size = action.size, from = senders(parts_.self, action.sources)](Status status) {
            if (!status) {
                log::error("blob.not_kept", {{"digest", digest.brief()}, {"why", describe(status.error())}});
                parts_.transfer.on_blob_gone(parts_.now(), digest, parts_.transfer_out);
                parts_.note(digest, {.what = Happened::pull_failed, .code = status.error().code,
                                     .text = "keeping it: " + describe(status.error())});
                fail_all(digest, status.error());
                parts_.drain();
                return;
            }
            const auto done = downloads_.find(digest);
            if (done == downloads_.end()) return;
            const Duration took = parts_.now() - done->second.since;
            if (Meters* meters = parts_.options.meters) meters->blob_fetched(size, took, true);
            parts_.note(digest, {.what = Happened::pulled, .bytes = size, .took = took});
            auto waiters = std::move(done->second.waiters);
            downloads_.erase(done);
            log::info("blob.pulled",
                      {{"digest", digest.brief()}, {"bytes", size}, {"ms", millis_of(took)}, {"from", from}});
            parts_.transfer.on_complete_blob(parts_.now(), digest, size, parts_.transfer_out);
            // A home that had lost its bytes is one again, whoever has asked for them.
            const auto info = parts_.store.find(digest);
            const auto kind = info && info->home ? directory::HolderKind::home : directory::HolderKind::cache;
            parts_.directory.on_have(parts_.now(), digest, size, kind, parts_.directory_out);
            for (auto& [ticket, waiter] : waiters) waiter({});
            parts_.drain();
        });
}

void Downloads::failed(const transfer::Failed& action) {
    log::warn("blob.pull_failed",
              {{"digest", action.digest.brief()}, {"why", describe(action.error)}});
    parts_.note(action.digest, {.what = Happened::pull_failed, .code = action.error.code,
                                .text = describe(action.error), .said = what_was_said(action.said)});
    fail_all(action.digest, action.error);
}

/// "node2 is busy, node3 did not answer": of the first few.
std::string Downloads::what_was_said(std::vector<transfer::PeerSaid> peers) const {
    constexpr std::size_t kNamed = 5;
    std::ranges::stable_partition(peers, [](const auto& peer) { return peer.said != transfer::Said::not_here; });
    std::string text;
    for (std::size_t i = 0; i < std::min(peers.size(), kNamed); ++i) {
        text += (i == 0 ? "" : ", ") + parts_.name_of_node(peers[i].node) + " " + in_words(peers[i].said);
    }
    if (peers.size() > kNamed) text += " and " + std::to_string(peers.size() - kNamed) + " more";
    return text;
}

void Downloads::fail_all(const Digest& digest, const Error& error) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end()) return;
    Download download = std::move(at->second);
    downloads_.erase(at);
    first_hand_.over(digest, false);
    if (Meters* meters = parts_.options.meters) {
        meters->blob_fetched(download.size.value_or(0), parts_.now() - download.since, false);
    }
    if (!parts_.store.find(digest)) parts_.directory.on_gone(parts_.now(), digest, parts_.directory_out);
    parts_.store.park_partial(digest);
    for (auto& [ticket, waiter] : download.waiters) waiter(Status(std::unexpect, error));
    for (const StreamId id : download.streams) {
        const auto stream = take_stream(id);
        if (stream && !stream->told_all) stream->on_news({nullptr, stream->ready, false, error});
    }
}

void Downloads::give_up(const Digest& digest, Ticket ticket) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end()) return;
    Download& download = at->second;
    const auto gone = std::erase_if(download.waiters, [&](const auto& waiter) { return waiter.first == ticket; });
    if (gone == 0 || download.finishing || !download.waiters.empty() || !download.streams.empty()) return;
    parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
    fail_all(digest, {Errc::cancelled, 0, "nobody waits for it any more"});
    parts_.drain();
}

bool Downloads::has_other_size(const Digest& digest, std::uint64_t size) const {
    if (const auto info = parts_.store.find(digest)) return info->size != size;
    const auto at = downloads_.find(digest);
    return at != downloads_.end() && at->second.size.value_or(size) != size;
}

void Downloads::correct_size(const Digest& digest, std::uint64_t size) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || at->second.size.value_or(size) == size) return;
    const Download& download = at->second;
    const bool moves = download.partial && download.partial->map().set_count() > 0;
    if (moves || download.as_home || download.finishing) return;
    const std::string what = digest.str() + " has " + std::to_string(size) + " bytes, not the " +
                             std::to_string(*download.size) + " that a manifest says";
    parts_.transfer.cancel(parts_.now(), digest, parts_.transfer_out);
    fail_all(digest, {Errc::corrupt, 0, what});
    parts_.drain();
}

void Downloads::came_whole(const Digest& digest) {
    const auto waited_for = downloads_.find(digest);
    if (waited_for == downloads_.end() || waited_for->second.finishing) return;  // its own end says it
    parts_.store.open_whole(digest, [this, digest](const Result<std::shared_ptr<store::File>>& file) {
        is_whole(digest, file);
        parts_.drain();
    });
}

void Downloads::is_whole(const Digest& digest, const Result<std::shared_ptr<store::File>>& file) {
    const auto at = downloads_.find(digest);
    if (at == downloads_.end() || at->second.finishing) return;
    if (!file) return fail_all(digest, file.error());
    Download download = std::move(at->second);
    downloads_.erase(at);
    first_hand_.over(digest, true);
    parts_.store.drop_partial(digest, [](const Status& status) {
        if (!status) log::warn("partial.not_removed", {{"why", describe(status.error())}});
    });
    for (auto& [ticket, waiter] : download.waiters) waiter({});
    end_streams_with(digest, *file, download);
}

const std::vector<transfer::SourceShare>* Downloads::sources(const Digest& digest) {
    return sources_.find(digest);
}

}  // namespace fastreg::node
