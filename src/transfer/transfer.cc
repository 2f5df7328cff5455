// The facade: every event of transfer.h, told to the parts it concerns.
#include "transfer/transfer.h"

#include <algorithm>

#include "transfer/transfer_impl.h"

namespace fastreg::transfer {
namespace {

/// Two deadlines are never closer than this: a missed case must not spin the loop.
constexpr Duration kDeadlineStep = 200us;

}  // namespace

Transfer::Impl::Impl(NodeId self, std::string zone, Options options, const LocalBlobs& blobs, Rng rng)
    : context{self, std::move(zone), options, blobs, rng},
      chains(context), uploader(context), seeder(context) {}

Transfer::Transfer(NodeId self, std::string zone, Options options, const LocalBlobs& blobs, Rng rng)
    : impl_(std::make_unique<Impl>(self, std::move(zone), options, blobs, rng)) {}
Transfer::~Transfer() = default;
Transfer::Transfer(Transfer&&) noexcept = default;

void Transfer::on_member(Instant now, const Member& member, Outbox& out) {
    if (member.id == impl_->context.self) return;
    if (member.state == MemberState::dead || member.state == MemberState::left) {
        impl_->node_gone(now, member.id, out);
        // A far one that is dialled again, or was not dead after all, would pass for near.
        if (impl_->context.near(member.id)) impl_->context.forget_zone(member.id);
        if (member.state == MemberState::left) on_forgotten(member.id);
        return;
    }
    const bool was_near = impl_->context.near(member.id);
    impl_->context.set_zone(member.id, member.zone);
    if (impl_->context.near(member.id) == was_near) return;
    // It may have become a neighbour before membership knew of it.
    for (auto& [digest, download] : impl_->downloads) download->on_zone_known(member.id);
}

void Transfer::on_forgotten(const NodeId& id) {
    impl_->context.forget_zone(id);
    impl_->context.peers.erase(id);
    impl_->context.waited_for.erase(id);
}

void Transfer::on_suspected(Instant now) { impl_->context.jam.on_suspected(now); }

void Transfer::on_unheard(Instant now) { impl_->context.jam.on_unheard(now); }

void Transfer::want(Instant now, const Digest& digest, std::optional<std::uint64_t> size,
                    ChunkMap already_have, std::optional<Chain> chain, Outbox& out) {
    const std::size_t begin = out.size();
    Download* download = impl_->find(digest);
    if (download == nullptr) {
        if (impl_->downloads.size() >= impl_->context.options.downloads_max) {
            out.push_back(Failed{digest, Error{Errc::busy, 0,
                                               "downloading " + digest.str() + ": " +
                                                   std::to_string(impl_->downloads.size()) +
                                                   " downloads are running; try again later"}});
            return;
        }
        auto& slot = impl_->downloads[digest];
        slot = std::make_unique<Download>(now, digest, impl_->context);
        download = slot.get();
        download->limit_tag = impl_->limit_share.first_tag();
        download->set_chain(std::move(chain));
        download->start(now, out);
    }
    if (size) download->set_size(now, *size, out);
    download->set_have(std::move(already_have));
    impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
}

void Transfer::on_opened(Instant now, const Digest& digest, const Status& status, ChunkMap have, Outbox& out) {
    const std::size_t begin = out.size();
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->on_opened(now, status, std::move(have), out);
    impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
}

void Transfer::pass(Instant now, const Digest& digest, const ChunkMap& begun, ChunkIndex window, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    impl_->seeder.forget(digest);
    download->pass(now, begun, window, out);
    impl_->wake_all();
    impl_->settle(now, *download, out);
}

void Transfer::keep(Instant now, const Digest& digest, const ChunkMap& have, Outbox& out) {
    const std::size_t begin = out.size();
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->keep(now, have, out);
    impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
}

void Transfer::on_holders(Instant now, const Digest& digest, std::optional<std::uint64_t> size,
                          const std::vector<Holder>& holders, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->on_holders(now, size, holders, out);
    impl_->settle(now, *download, out);
}

void Transfer::on_holder(Instant now, const Digest& digest, const Holder& holder, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->on_holder(holder);
    impl_->settle(now, *download, out);
}

void Transfer::on_wanted_again(Instant now, const Digest& digest, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->try_again(now, out);
    impl_->settle(now, *download, out);
}

void Transfer::on_lookup_failed(Instant now, const Digest& digest, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->on_lookup_ended(now);
    impl_->settle(now, *download, out);
}

void Transfer::on_first_hand(Instant now, const Digest& digest, ChunkIndex chunk, Bytes end_link, Outbox& out) {
    const std::size_t begin = out.size();
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    if (const auto size = download->size()) {
        impl_->context.send_window.on_registry_bytes(now, chunk_size_for(*size), !impl_->seeder.leads(digest));
    }
    download->on_first_hand(now, chunk, std::move(end_link), out);
    if (download->has(chunk)) {
        impl_->seeder.on_first_hand(now, digest, download->have(), *download->size(), download->swarm(), out);
    }
    impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
}

void Transfer::start_anew_alone(Instant now, const Digest& digest, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->start_anew_alone(out);
    impl_->settle(now, *download, out);
}

void Transfer::on_upstream_bytes(Instant now, const Digest& digest) {
    if (Download* download = impl_->find(digest)) download->on_upstream_bytes(now);
}

void Transfer::on_upstream_asked(Instant now, const Digest& digest) {
    if (Download* download = impl_->find(digest)) download->on_upstream_asked(now);
}

void Transfer::cancel(Instant now, const Digest& digest, Outbox& out) {
    const auto it = impl_->downloads.find(digest);
    if (it == impl_->downloads.end()) return;
    it->second->stop(out);
    impl_->seeder.forget(digest);
    impl_->downloads.erase(it);
    impl_->wake_all();
    impl_->fill(now, out);
}

void Transfer::add_reader(Instant now, const Digest& digest, ReaderId reader, std::uint64_t offset,
                          std::uint64_t end, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->add_reader(reader, offset, end);
    impl_->settle(now, *download, out);
}

void Transfer::move_reader(Instant now, const Digest& digest, ReaderId reader, std::uint64_t offset,
                           Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->move_reader(reader, offset);
    impl_->settle(now, *download, out);
}

void Transfer::drop_reader(Instant now, const Digest& digest, ReaderId reader, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->drop_reader(reader);
    impl_->settle(now, *download, out);
}

void Transfer::on_message(Instant now, NodeId from, const wire::TransferMessage& message, Outbox& out) {
    const std::size_t begin = out.size();
    if (from == impl_->context.self) return;
    const Digest* touched = impl_->dispatch(now, from, message, out);
    Download* download = touched == nullptr ? nullptr : impl_->find(*touched);
    if (download != nullptr || impl_->context.peers.contains(from)) impl_->context.peer(from).on_message(now);
    if (touched == nullptr) return;
    if (download != nullptr) impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
}

void Transfer::on_link_down(Instant now, NodeId node, Outbox& out) { impl_->node_gone(now, node, out); }

void Transfer::on_greeted(Instant now, const NodeId& node, bool answered) {
    if (!answered || impl_->context.peers.contains(node)) impl_->context.peer(node).on_greeted(now, answered);
}

bool Transfer::on_chunk(Instant now, NodeId from, RequestId request, const Digest& digest, ChunkIndex chunk,
                        const ChunkEnd& end, Outbox& out) {
    const std::size_t begin = out.size();
    impl_->context.peer(from).bytes_in += end.bytes;
    impl_->context.unanswered.on_end(from, request);
    Download* download = impl_->find(digest);
    if (download == nullptr) return false;
    const bool awaited = download->on_chunk(now, from, request, end, out);
    if (awaited && download->has(chunk)) impl_->seeder.on_second_hand(digest, chunk);
    // A place came free that any download may take.
    impl_->wake_all();
    impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
    return awaited;
}

bool Transfer::on_late_chunk(Instant now, NodeId from, const Digest& digest, const LateChunk& late, Outbox& out) {
    const std::size_t begin = out.size();
    Download* download = impl_->find(digest);
    if (download == nullptr || download->has(late.chunk)) return false;
    const bool counts = download->on_late_chunk(now, from, late, out);
    if (counts) impl_->seeder.on_second_hand(digest, late.chunk);
    impl_->wake_all();
    impl_->settle(now, *download, out);
    impl_->keep_chains(out, begin);
    return counts;
}

void Transfer::on_unlike(Instant now, const Digest& digest, std::vector<ChunkIndex> chunks, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    download->on_unlike(std::move(chunks), out);
    impl_->settle(now, *download, out);
}

void Transfer::on_bytes(Instant now, NodeId from, RequestId request, std::uint64_t n) {
    // Its other requests may wait behind one that was called off.
    if (impl_->context.unanswered.on_bytes(now, from, request, n)) impl_->context.peer(from).on_pause(now);
    for (auto& [digest, download] : impl_->downloads) {
        if (!download->on_bytes(now, from, request, n)) continue;
        download->idle = false;
        return;
    }
}

void Transfer::on_complete_blob(Instant now, const Digest& digest, std::uint64_t size, Outbox& out) {
    Download* download = impl_->find(digest);
    if (download == nullptr) return;
    // Whole by another way: neighbours learn it as from a download that ended well.
    if (!download->size() || *download->size() == size) {
        impl_->seeder.adopt(now, digest, size, download->swarm());
    } else {
        impl_->seeder.on_blob_gone(digest, out);
    }
    impl_->announce_whole(*download, size, out);
    download->stop_quietly(out);
    impl_->downloads.erase(digest);
    impl_->wake_all();
    impl_->fill(now, out);
}

void Transfer::on_blob_gone(Instant now, const Digest& digest, Outbox& out) {
    impl_->uploader.on_blob_gone(now, digest, out);
    impl_->seeder.on_blob_gone(digest, out);
    impl_->chains.forget(digest);
}

void Transfer::on_chain(Instant, const Digest& digest, Result<Chain> chain, Outbox& out) {
    impl_->chains.on_chain(digest, chain, out);
}

void Transfer::on_served(Instant now, NodeId to, RequestId request, bool ok, Outbox& out) {
    const auto served = impl_->uploader.on_served(now, to, request, ok, out);
    if (!served) return;
    if (ok) impl_->context.peer(to).bytes_out += served->bytes;
    impl_->seeder.on_served(now, to, served->digest, served->chunk, ok, out);
}

void Transfer::on_deadline(Instant now, Outbox& out) {
    const std::size_t begin = out.size();
    impl_->ran = now;
    impl_->judge_silence(now, out);
    impl_->seeder.on_deadline(now, out);
    impl_->settle_all(now, out);
    impl_->keep_chains(out, begin);
}

Instant Transfer::next_deadline() const {
    Instant next = std::min(impl_->seeder.next_deadline(), impl_->next_silence());
    for (const auto& [digest, download] : impl_->downloads) next = std::min(next, download->next_deadline());
    if (impl_->held_back) next = std::min(next, impl_->context.options.receiving->ready());
    return next == Instant::never() ? next : std::max(next, impl_->ran + kDeadlineStep);
}

void Transfer::on_outside_turn(LimitShare::Tag& tag, std::uint64_t bytes) { impl_->limit_share.on_asked(tag, bytes); }

void Transfer::set_outside_line(std::function<LimitShare::Tag(Instant)> first) {
    impl_->first_outside = std::move(first);
}

void Transfer::ask_held_back(Instant now, Outbox& out) {
    if (impl_->held_back && impl_->context.options.receiving->allows(now)) impl_->fill(now, out);
}

bool Transfer::downloading(const Digest& digest) const { return impl_->find(digest) != nullptr; }

std::size_t Transfer::active_downloads() const { return impl_->downloads.size(); }

std::uint64_t Transfer::progress(const Digest& digest) const { return verified_run(digest, 0); }

std::uint64_t Transfer::verified_run(const Digest& digest, std::uint64_t offset) const {
    const Download* download = impl_->find(digest);
    return download == nullptr ? offset : download->verified_run(offset);
}

bool Transfer::successor_waits(Instant now, const Digest& digest) const {
    const Download* download = impl_->find(digest);
    return download != nullptr && download->successor_waits(now);
}

bool Transfer::readable(const Digest& digest, ChunkIndex chunk) const {
    const Download* download = impl_->find(digest);
    return download != nullptr && download->readable(chunk);
}

ByteView Transfer::links(const Digest& digest) const {
    const Download* download = impl_->find(digest);
    return download == nullptr ? ByteView{} : download->links();
}

ByteView Transfer::links_of_chunks(const Digest& digest) const {
    const Download* download = impl_->find(digest);
    return download == nullptr ? ByteView{} : download->links_of_chunks();
}

std::optional<BlobStatus> Transfer::status(const Digest& digest) const {
    const Download* download = impl_->find(digest);
    if (download == nullptr) return {};
    return download->status();
}

std::vector<BlobStatus> Transfer::downloads() const {
    std::vector<BlobStatus> all;
    for (const auto& [digest, download] : impl_->downloads) all.push_back(download->status());
    return all;
}

std::vector<PeerTotals> Transfer::peers(Instant now) const {
    const auto told = [this](Instant until) {
        return impl_->context.jam.explains(until - Peer::kToldFor) ? Instant{} : until;
    };
    std::vector<PeerTotals> all;
    for (const auto& [node, peer] : impl_->context.peers) {
        all.push_back({node, peer.bytes_in, peer.bytes_out, peer.rtt(), peer.quarantined(now), peer.named,
                       told(peer.silent_until()), told(peer.slow_until()), peer.blamed_until(),
                       peer.shunned_until(now)});
    }
    return all;
}

std::optional<DownloadView> Transfer::explain(Instant now, const Digest& digest) const {
    const Download* download = impl_->find(digest);
    if (download == nullptr) return {};
    return download->explain(now);
}

std::vector<Quarantine> Transfer::quarantines(Instant now) const {
    std::vector<Quarantine> all;
    for (const auto& [node, peer] : impl_->context.peers) {
        if (peer.quarantined(now)) all.push_back({node, peer.quarantined_until(), peer.lie_about, peer.lie});
    }
    return all;
}

bool Transfer::convicted(Instant now, const NodeId& node) const {
    const Peer* peer = impl_->context.find_peer(node);
    return peer != nullptr && peer->convicted(now);
}

Instant Transfer::jam_excuses_until(Instant since) const { return impl_->context.jam.excuses_until(since); }

bool Transfer::overdue(Instant now, const NodeId& node) const {
    const Peer* peer = impl_->context.find_peer(node);
    return peer != nullptr && peer->overdue(now);
}

std::optional<Instant> Transfer::last_heard(const Digest& digest, const NodeId& node) const {
    const Download* download = impl_->find(digest);
    const Neighbour* neighbour = download == nullptr ? nullptr : download->swarm().find(node);
    if (neighbour == nullptr || neighbour->complete) return std::nullopt;
    const Peer* peer = impl_->context.find_peer(node);
    return std::max(neighbour->since, peer == nullptr ? Instant{} : peer->heard());
}

bool Transfer::is_quiet(Instant now, const Digest& digest, const NodeId& node) const {
    const auto heard = last_heard(digest, node);
    return heard && now >= *heard + impl_->context.drop_after(node);
}

bool Transfer::offers(const Digest& digest) const { return impl_->context.offering.contains(digest); }

bool Transfer::stays_silent(Instant now, const NodeId& node) const {
    const Peer* peer = impl_->context.find_peer(node);
    if (peer == nullptr || !peer->stays_silent(now)) return false;
    return !impl_->context.jam.explains(peer->silent_until() - Peer::kToldFor);
}

bool Transfer::serving(const Digest& digest) const {
    return impl_->uploader.serving(digest);
}

UploadCounts Transfer::uploads() const {
    return {impl_->uploader.active(), impl_->uploader.waiting()};
}

}  // namespace fastreg::transfer
