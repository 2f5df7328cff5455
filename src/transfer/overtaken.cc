#include "transfer/overtaken.h"

#include <algorithm>

#include "transfer/peer.h"

namespace fastreg::transfer {
namespace {

constexpr int kExtension = 4;  // times the patience

bool answered(const Overtaken::Open& open) { return open.got >= kSignOfLife; }

Instant due(const Overtaken::Open& open, Duration patience) {
    if (answered(open)) return open.since;
    return open.since + (open.extended && !open.skipped ? patience * kExtension : patience);
}

}  // namespace

void Overtaken::call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out) {
    const Open open{from, request, got, now};
    if (answered(open) || !open_.emplace(from, open).second) out.push_back(CancelFetch{from, request});
}

void Overtaken::on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n) {
    const auto it = open_.find(from);
    if (it == open_.end()) return;
    Open& open = it->second;
    if (n == 0 || request < open.request) {
        open.since = now;  // it waits for this node, or for its turn
    } else if (request == open.request) {
        open.got += n;
    } else if (!open.skipped) {
        open.skipped = true;
        if (open.extended) open.since = now;  // its link may have stood still, and the answer be right behind
    }
}

void Overtaken::on_end(const NodeId& from, RequestId request) {
    const auto it = open_.find(from);
    if (it != open_.end() && it->second.request == request) open_.erase(it);
}

std::vector<Overtaken::Open> Overtaken::on_deadline(Instant now, Duration patience, bool downloading, Outbox& out) {
    std::vector<Open> overdue;
    for (auto it = open_.begin(); it != open_.end();) {
        Open& open = it->second;
        if (now < due(open, patience)) {
            ++it;
            continue;
        }
        if (!answered(open)) overdue.push_back(open);
        if (!answered(open) && !open.skipped && !open.extended && downloading) {
            open.extended = true;
            open.since = now;
            ++it;
        } else {
            out.push_back(CancelFetch{open.from, open.request});
            it = open_.erase(it);
        }
    }
    return overdue;
}

Instant Overtaken::next_deadline(Duration patience) const {
    Instant next = Instant::never();
    for (const auto& [node, open] : open_) next = std::min(next, due(open, patience));
    return next;
}

}  // namespace fastreg::transfer
