// How the downloads of a node share its pipeline, and what follows every event: due work, requests, the end.
#include <algorithm>

#include "transfer/transfer_impl.h"

namespace fastreg::transfer {
namespace {

bool ask_or_idle(Instant now, Download& download, Outbox& out) {
    download.idle = !download.request_one(now, out);
    if (!download.idle) download.plan_wake(now);
    return !download.idle;
}

}  // namespace

Download* Transfer::Impl::find(const Digest& digest) {
    const auto it = downloads.find(digest);
    return it == downloads.end() ? nullptr : it->second.get();
}

const Download* Transfer::Impl::find(const Digest& digest) const {
    const auto it = downloads.find(digest);
    return it == downloads.end() ? nullptr : it->second.get();
}

std::optional<std::uint64_t> Transfer::Impl::whole_size(const Digest& digest) const {
    if (auto size = context.blobs.complete_size(digest)) return size;
    return seeder.size_of(digest);  // completed here, not yet in the store's index
}

void Transfer::Impl::settle(Instant now, Download& download, Outbox& out) {
    context.downloads = downloads.size();
    download.idle = false;
    download.tick(now, out);
    fill(now, out);
    download.plan_wake(now);
    reap(now, out);
}

void Transfer::Impl::settle_all(Instant now, Outbox& out) {
    context.downloads = downloads.size();
    for (auto& [digest, download] : downloads) {
        download->idle = false;
        download->tick(now, out);
    }
    fill(now, out);
    for (auto& [digest, download] : downloads) download->plan_wake(now);
    reap(now, out);
}

void Transfer::Impl::wake_all() {
    for (auto& [digest, download] : downloads) download->idle = false;
}

void Transfer::Impl::fill(Instant now, Outbox& out) {
    held_back = false;
    if (context.abroad.was_freed() && downloads.size() > 1) wake_all();
    std::vector<Download*> waiting;
    std::size_t crowded = 0;
    for (auto& [digest, download] : downloads) {
        if (!download->idle && !download->over()) waiting.push_back(download.get());
        if (download->is_crowded(now)) ++crowded;
    }
    if (waiting.empty()) return;
    const auto& pacer = context.options.receiving;
    if (pacer && pacer->limited()) return fill_paced(now, waiting, crowded, out);
    std::ranges::stable_sort(waiting, {}, [now](const Download* one) {
        return BlobTurns::Place{!one->is_owed(now), one->counted(), one->last_turn};
    });
    for (bool sent = true; sent;) {
        sent = false;
        for (Download* download : waiting) {
            if (download->idle || !download->has_room(now, crowded) || !ask_or_idle(now, *download, out)) continue;
            download->last_turn = turns.next_turn();
            count_owed(now, *download);
            sent = true;
        }
    }
}

void Transfer::Impl::count_owed(Instant now, Download& asker) {
    const std::uint64_t bytes = asker.chunk_size();
    asker.owed.on_asked(bytes);
    for (std::uint64_t small = kChunkSizeMin; small < bytes; small *= 2) {
        const auto is_larger = [small](const auto& entry) { return entry.second->chunk_size() > small; };
        const auto larger = static_cast<std::size_t>(std::ranges::count_if(downloads, is_larger));
        for (auto& [digest, download] : downloads) {
            if (download->chunk_size() != small || download->swarm().find(asker.last_asked()) == nullptr) continue;
            download->owed.on_larger_asked(now, bytes, larger);
        }
    }
}

void Transfer::Impl::fill_paced(Instant now, std::vector<Download*>& waiting, std::size_t crowded, Outbox& out) {
    const Pacer& limit = *context.options.receiving;
    for (;;) {
        std::erase_if(waiting, [&](const Download* one) { return one->idle || !one->has_room(now, crowded); });
        if (waiting.empty()) return;
        Download& next = **std::ranges::min_element(waiting, {}, &Download::limit_tag);
        held_back = !limit.allows(now) ||
                    (first_outside && first_outside(std::max(now, limit.ready())) <= next.limit_tag);
        if (held_back) return;
        if (ask_or_idle(now, next, out)) limit_share.on_asked(next.limit_tag, next.chunk_size());
    }
}

void Transfer::Impl::reap(Instant now, Outbox& out) {
    for (auto it = downloads.begin(); it != downloads.end();) {
        if (!it->second->over()) {
            ++it;
            continue;
        }
        const Download& download = *it->second;
        if (download.whole()) {
            seeder.adopt(now, it->first, *download.size(), download.swarm());
            announce_whole(download, *download.size(), out);
        } else {
            seeder.forget(it->first);
        }
        it = downloads.erase(it);
        wake_all();
    }
}

void Transfer::Impl::announce_whole(const Download& download, std::uint64_t size, Outbox& out) {
    wire::Map map;
    map.digest = download.digest();
    map.size = size;
    map.complete = true;
    map.offering = context.offering.contains(download.digest());
    map.chunks = ChunkMap(ChunkGrid(size).count(), true);
    for (const auto& [node, neighbour] : download.swarm().all()) context.send(out, node, map);
}

void Transfer::Impl::keep_chains(const Outbox& out, std::size_t from) {
    for (std::size_t i = from; i < out.size(); ++i) {
        const auto* done = std::get_if<Completed>(&out[i]);
        if (done != nullptr && !done->resumed) chains.keep(done->digest, done->chain);
    }
}

void Transfer::Impl::node_gone(Instant now, const NodeId& node, Outbox& out) {
    for (auto& [digest, download] : downloads) download->on_node_gone(now, node, out);
    uploader.on_node_gone(now, node, out);
    seeder.on_node_gone(now, node, out);
    if (context.peers.contains(node)) context.peer(node).on_link_down();
    context.waited_for.erase(node);
    context.unanswered.on_node_gone(node);
    settle_all(now, out);
}

}  // namespace fastreg::transfer
