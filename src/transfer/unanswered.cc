#include "transfer/unanswered.h"

#include <algorithm>

#include "transfer/peer.h"

namespace fastreg::transfer {

bool Unanswered::Open::answered() const { return got >= kSignOfLife; }

Instant Unanswered::Open::due(Duration patience) const {
    return answered() ? slow_at.value_or(since) : since + patience;
}

void Unanswered::Open::excuse(Instant now) {
    since = now;
    slow_at.reset();
}

void Unanswered::call_off(Instant now, const NodeId& from, RequestId request, std::uint64_t got, Outbox& out,
                          std::optional<Instant> slow_at) {
    const Open open{request, got, now, slow_at};
    const bool tells_nothing = open.answered() && !slow_at;
    if (tells_nothing || open_.count(from) >= kPerPeer) return out.push_back(CancelFetch{from, request});
    open_.emplace(from, open);
    out.push_back(DiscardFetch{request});
}

bool Unanswered::on_bytes(Instant now, const NodeId& from, RequestId request, std::uint64_t n) {
    bool lives = false;
    for (auto [it, end] = open_.equal_range(from); it != end; ++it) {
        Open& open = it->second;
        if (n == 0 || request < open.request) {
            open.excuse(now);  // it waits for this node, or for its turn
        } else if (request == open.request) {
            lives = (open.got + n) / kSignOfLife != open.got / kSignOfLife;
            open.got += n;
            if (open.answered()) open.since = now;  // due now: a deadline long past says that this node stood still
        }
    }
    return lives;
}

void Unanswered::on_chunk_given(Instant now, const NodeId& from) {
    for (auto [it, end] = open_.equal_range(from); it != end; ++it) {
        if (it->second.slow_at) it->second.excuse(now);
    }
}

void Unanswered::on_end(const NodeId& from, RequestId request) {
    const auto [first, end] = open_.equal_range(from);
    const auto it = std::find_if(first, end, [&](const auto& one) { return one.second.request == request; });
    if (it != end) open_.erase(it);
}

Unanswered::Verdicts Unanswered::on_deadline(Instant now, const PatienceWith& patience, Outbox& out) {
    Verdicts verdicts;
    for (auto it = open_.begin(); it != open_.end();) {
        const auto& [node, open] = *it;
        if (now < open.due(patience(node))) {
            ++it;
            continue;
        }
        if (!open.answered()) verdicts.overdue.push_back(node);
        if (open.slow_at) verdicts.slow.push_back(node);
        out.push_back(CancelFetch{node, open.request});
        it = open_.erase(it);
    }
    return verdicts;
}

Instant Unanswered::next_deadline(const PatienceWith& patience) const {
    Instant next = Instant::never();
    for (const auto& [node, open] : open_) next = std::min(next, open.due(patience(node)));
    return next;
}

}  // namespace fastreg::transfer
