#include "transfer/unanswered.h"

#include <algorithm>

#include "transfer/peer.h"

namespace fastreg::transfer {

bool Unanswered::Open::answered() const { return got >= kSignOfLife; }

void Unanswered::call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out) {
    const Open open{request, got, now};
    if (open.answered() || open_.count(from) >= kPerPeer) return out.push_back(CancelFetch{from, request});
    open_.emplace(from, open);
    out.push_back(DiscardFetch{request});
}

void Unanswered::on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n) {
    for (auto [it, end] = open_.equal_range(from); it != end; ++it) {
        Open& open = it->second;
        if (n == 0 || request < open.request) {
            open.since = now;  // it waits for this node, or for its turn
        } else if (request == open.request) {
            open.got += n;
            if (open.answered()) open.since = now;  // due now: a deadline long past says that this node stood still
        }
    }
}

void Unanswered::on_end(const NodeId& from, RequestId request) {
    const auto [first, end] = open_.equal_range(from);
    const auto it = std::find_if(first, end, [&](const auto& one) { return one.second.request == request; });
    if (it != end) open_.erase(it);
}

std::vector<NodeId> Unanswered::on_deadline(Instant now, const PatienceWith& patience, Outbox& out) {
    std::vector<NodeId> overdue;
    for (auto it = open_.begin(); it != open_.end();) {
        const auto& [node, open] = *it;
        if (now < open.due(patience(node))) {
            ++it;
            continue;
        }
        if (!open.answered()) overdue.push_back(node);
        out.push_back(CancelFetch{node, open.request});
        it = open_.erase(it);
    }
    return overdue;
}

Instant Unanswered::next_deadline(const PatienceWith& patience) const {
    Instant next = Instant::never();
    for (const auto& [node, open] : open_) next = std::min(next, open.due(patience(node)));
    return next;
}

}  // namespace fastreg::transfer
