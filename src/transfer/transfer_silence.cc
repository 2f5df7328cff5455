// What becomes of a peer that sends nothing: its chunks go to others, it is named, its link is dropped.
#include <algorithm>

#include "transfer/transfer_impl.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kNextTrial = 1s;
constexpr Duration kStoodStill = 1s;  // behind a deadline

Unanswered::PatienceWith patience_of(const Context& context) {
    return [&context](const NodeId& node) { return context.drop_after(node); };
}

}  // namespace

void Transfer::Impl::judge_silence(Instant now, Outbox& out) {
    if (now - kStoodStill >= next_silence()) {  // this node was silent: the answers may be waiting unread
        for (const NodeId& node : context.waited_for) context.peer(node).on_pause(now);
        context.unanswered.on_pause(now);
    }
    const auto verdicts = context.unanswered.on_deadline(now, patience_of(context), out);
    for (const NodeId& node : verdicts.overdue) context.peer(node).name_as_overdue(now);
    for (const NodeId& node : verdicts.slow) context.peer(node).name_as_slow(now);
    std::vector<NodeId> gone;
    for (const NodeId& node : context.waited_for) {
        Peer& peer = context.peer(node);
        const Instant since = peer.silent_since();
        if (now >= since + context.drop_after(node)) {
            peer.name_as_overdue(now);
            gone.push_back(node);
        } else if (!peer.moved() && now >= since + context.silent_after()) {
            peer.put_on_probation(now, kNextTrial);
            for (auto& [digest, download] : downloads) download->on_node_silent(now, node, out);
        }
    }
    for (const NodeId& node : gone) {
        if (!context.near(node)) context.patience.on_far_dropped();
        out.push_back(DropLink{node, "no byte for 2 s or more on outstanding chunks"});
        node_gone(now, node, out);
    }
}

Instant Transfer::Impl::next_silence() const {
    Instant next = context.unanswered.next_deadline(patience_of(context));
    for (const NodeId& node : context.waited_for) {
        const Peer* peer = context.find_peer(node);
        FR_ASSERT(peer != nullptr);
        const Duration patience = peer->moved() ? context.drop_after(node) : context.silent_after();
        next = std::min(next, peer->silent_since() + patience);
    }
    return next;
}

}  // namespace fastreg::transfer
