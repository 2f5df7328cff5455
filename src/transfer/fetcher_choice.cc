#include "transfer/fetcher_choice.h"

namespace fastreg::transfer {

bool FetcherChoice::prefers(const Peer& fetcher, const Peer* best) const {
    if (!fetcher.usable(now) || fetcher.doubtful(now) || fetcher.outstanding() > 0) return false;
    return best == nullptr || fetcher.refused_at() < best->refused_at();
}

std::optional<ChunkIndex> FetcherChoice::chunk_of(const Neighbour& fetcher) const {
    for (const ChunkIndex head : heads) {
        if (head < usable_end && picker.is_open(head) && fetcher.has.has(head)) return head;
    }
    if (const auto open = picker.first(fetcher.has, {0, usable_end})) return open;
    for (const Request& request : requests.all()) {
        // Only behind a peer that does not offer: two that do could hand a chunk to each other for ever.
        const Neighbour* asked = swarm.find(request.from);
        if (asked == nullptr || asked->offering) continue;
        if (request.trial || !fetcher.has.has(request.chunk)) continue;
        if (now >= standstill.due_at_fetcher(silent_after, requests.last_sent(request.chunk))) return request.chunk;
    }
    return {};
}

}  // namespace fastreg::transfer
