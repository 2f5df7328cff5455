#include "transfer/overtaken.h"

#include <algorithm>

#include "transfer/peer.h"

namespace fastreg::transfer {

bool Overtaken::Open::answered() const { return got >= kSignOfLife; }

void Overtaken::call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out) {
    const Open open{request, got, now};
    if (open.answered() || !open_.emplace(from, open).second) out.push_back(CancelFetch{from, request});
}

void Overtaken::on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n) {
    const auto it = open_.find(from);
    if (it == open_.end()) return;
    Open& open = it->second;
    if (n == 0 || request < open.request) {
        open.since = now;  // it waits for this node, or for its turn
    } else if (request == open.request) {
        open.got += n;
    }
}

void Overtaken::on_end(const NodeId& from, RequestId request) {
    const auto it = open_.find(from);
    if (it != open_.end() && it->second.request == request) open_.erase(it);
}

std::vector<NodeId> Overtaken::on_deadline(Instant now, Duration patience, Outbox& out) {
    std::vector<NodeId> overdue;
    for (auto it = open_.begin(); it != open_.end();) {
        const auto& [node, open] = *it;
        if (now < open.due(patience)) {
            ++it;
            continue;
        }
        if (!open.answered()) overdue.push_back(node);
        out.push_back(CancelFetch{node, open.request});
        it = open_.erase(it);
    }
    return overdue;
}

Instant Overtaken::next_deadline(Duration patience) const {
    Instant next = Instant::never();
    for (const auto& [node, open] : open_) next = std::min(next, open.due(patience));
    return next;
}

}  // namespace fastreg::transfer
