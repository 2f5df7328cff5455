// Whose business a peer's message is: the download of that blob, the seeder, the uploader, or nobody's.
#include "transfer/transfer_impl.h"

namespace fastreg::transfer {

void Transfer::Impl::on_get_chunk(Instant now, const NodeId& from, const wire::GetChunk& m, Outbox& out) {
    Download* download = find(m.digest);
    const bool in_grid = m.size <= kBlobSizeMax && m.chunk < ChunkGrid(m.size).count();
    const bool here = download == nullptr ? whole_size(m.digest) == m.size
                                          : download->size() == m.size && in_grid && download->may_give(m.chunk);
    if (in_grid && here) {
        context.send_window.on_asked(now, download != nullptr ? download->swarm().downloaders() + 1
                                                              : seeder.downloaders(now, m.digest));
        const Seeder::Asked asked = seeder.on_asked(now, from, m);
        const std::vector<NodeId> others = download != nullptr ? download->others_with(m.chunk, from)
                                                               : seeder.others_with(m.digest, m.chunk, from);
        const Uploader::Precedence precedence{.offered = asked == Seeder::Asked::offered,
                                              .only_copy = download != nullptr && download->only_copies().has(m.chunk)};
        if (asked == Seeder::Asked::elsewhere) {
            context.send(out, from, wire::Busy{m.request, m.digest, others});
        } else if (!uploader.on_get_chunk(now, from, m, precedence, others, out)) {
            seeder.on_served(now, from, m.digest, m.chunk, false, out);
        } else if (download != nullptr) {
            download->only_copies().on_given(m.chunk);
        }
    } else {
        context.send(out, from, wire::NotHere{m.request, m.digest, download == nullptr});
    }
}

void Transfer::Impl::on_interest(Instant now, const NodeId& from, const wire::Interest& m, Outbox& out) {
    if (Download* download = find(m.digest)) {
        download->on_interest(now, from, m, out);
        tell_seeder(now, from, *download, true, out);
    } else if (const auto size = whole_size(m.digest)) {
        seeder.on_interest(now, from, m, *size, out);
    } else {
        context.send(out, from, wire::NotHere{0, m.digest, true});
    }
}

void Transfer::Impl::tell_seeder(Instant now, const NodeId& from, const Download& download, bool anew, Outbox& out) {
    if (const Neighbour* neighbour = download.swarm().find(from)) {
        seeder.on_neighbour(now, download.digest(), from, *neighbour, anew, out);
    }
}

void Transfer::Impl::on_chain_request(const NodeId& from, const wire::ChainRequest& m, Outbox& out) {
    if (Download* download = find(m.digest)) {
        download->on_chain_request(from, m, out);
    } else if (whole_size(m.digest) == m.size) {
        chains.on_request(from, m, out);
    } else {
        context.send(out, from, wire::ChainPage{m.digest, m.size, m.offset, {}});
    }
}

const Digest* Transfer::Impl::dispatch(Instant now, const NodeId& from, const wire::TransferMessage& message,
                                       Outbox& out) {
    if (const auto* m = std::get_if<wire::GetChunk>(&message)) {
        on_get_chunk(now, from, *m, out);
        return nullptr;
    }
    if (const auto* m = std::get_if<wire::Cancel>(&message)) {
        const auto cancelled = uploader.on_cancel(now, from, m->request, out);
        if (cancelled) seeder.on_served(now, from, cancelled->digest, cancelled->chunk, false, out);
        return nullptr;
    }
    if (const auto* m = std::get_if<wire::Busy>(&message)) {
        context.unanswered.on_end(from, m->request);
        if (Download* d = find(m->digest)) d->on_busy(now, from, *m, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::NotHere>(&message)) {
        context.unanswered.on_end(from, m->request);
        const bool ended = m->request == 0 && seeder.on_not_here(now, from, m->digest, out);
        Download* d = find(m->digest);
        if (d != nullptr && ended) d->on_done(now, from, out);
        if (d != nullptr && !ended) d->on_not_here(now, from, *m, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::Interest>(&message)) {
        on_interest(now, from, *m, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::Map>(&message)) {
        if (Download* d = find(m->digest)) {
            d->on_map(now, from, *m, out);
            tell_seeder(now, from, *d, false, out);
        }
        seeder.on_map(now, from, *m, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::Have>(&message)) {
        if (Download* d = find(m->digest)) d->on_have(now, from, *m, out);
        seeder.on_have(now, from, *m, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::ChainRequest>(&message)) {
        on_chain_request(from, *m, out);
        return nullptr;
    }
    if (const auto* m = std::get_if<wire::ChainPage>(&message)) {
        if (Download* d = find(m->digest)) d->on_chain_page(now, from, *m, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::Offer>(&message)) {
        if (Download* d = find(m->digest)) {
            d->on_offer(now, from, *m, out);
        } else {
            context.send(out, from, wire::Done{m->digest});
        }
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::Done>(&message)) {
        Download* d = find(m->digest);
        if (d != nullptr && !seeder.leads(m->digest)) d->on_done(now, from, out);
        seeder.on_done(now, from, m->digest, out);
        return &m->digest;
    }
    if (const auto* m = std::get_if<wire::Doubt>(&message)) {
        if (context.blobs.complete_size(m->digest)) out.push_back(Doubted{from, m->digest});
        return nullptr;
    }
    return nullptr;  // Data is the driver's
}

}  // namespace fastreg::transfer
