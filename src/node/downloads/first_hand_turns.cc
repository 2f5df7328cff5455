// What falls due among the fetches from registries: their turns under a limit, and the next word with the directory.
#include <algorithm>
#include <set>

#include "node/downloads/first_hand_pull.h"
#include "node/downloads/lease_times.h"

namespace fastreg::node {

OutsideFetch* FirstHand::fetch_of(const Turn& turn) const {
    if (const auto at = passages_.find(turn.second); at != passages_.end()) return at->second.get();
    const auto at = pulls_.find(turn.first);
    return turn.second != 0 || at == pulls_.end() ? nullptr : at->second.get();
}

transfer::LimitShare::Tag FirstHand::first_in_line(Instant at) const {
    auto first = transfer::LimitShare::kLast;
    each_fetch([&](const OutsideFetch& one) {
        if (one.waits_for_its_turn() && one.turn() <= at) first = std::min(first, one.limit_tag());
    });
    return first;
}

void FirstHand::give_turns() {
    std::vector<Turn> waiting;
    for (const auto& [digest, pull] : pulls_) {
        if (pull->waits_for_its_turn()) waiting.emplace_back(digest, 0);
    }
    for (const auto& [id, passage] : passages_) {
        if (passage->waits_for_its_turn()) waiting.emplace_back(Digest{}, id);
    }
    std::ranges::sort(waiting, {}, [this](const Turn& turn) { return fetch_of(turn)->limit_tag(); });
    for (const Turn& turn : waiting) {
        OutsideFetch* const one = fetch_of(turn);
        if (one == nullptr) continue;
        parts_.transfer.ask_held_back(parts_.now(), parts_.transfer_out);  // for those that are ahead of it
        one->go_on();
    }
}

void FirstHand::on_deadline(Instant now) {
    ended_.clear();
    std::set<Origin*> in_use;
    each_fetch([&](const OutsideFetch& one) {
        if (one.fetching()) in_use.insert(&one.origin());
    });
    rates_.look(now, in_use);
    give_turns();
    std::vector<ReaderId> again;
    for (const auto& [id, passage] : passages_) {
        if (passage->wake <= now) again.push_back(id);
    }
    for (const ReaderId id : again) {
        if (const auto at = passages_.find(id); at != passages_.end()) at->second->begin();
    }
    std::vector<Digest> due;
    for (const auto& [digest, pull] : pulls_) {
        if (std::min(pull->wake, pull->look_at_members) <= now) due.push_back(digest);
    }
    for (const Digest& digest : due) {
        const auto at = pulls_.find(digest);
        if (at == pulls_.end()) continue;
        Pull& pull = *at->second;
        if (pull.wake > now && pull.look_at_members <= now) {
            begin_in_time(digest, pull);
            continue;
        }
        pull.stop_if_caught_up();
        const ChunkIndex here = pull.partial ? pull.partial->map().set_count() : 0;
        const bool follows = !pull.granted && !pull.accuses && !pull.is_quicker && !pull.was_refused_beside();
        const bool was_heard = now < fetcher_heard(digest, pull).value_or(now) + kWaitForOther;
        if (follows && was_heard && here > pull.seen) {  // it comes from the one that fetches
            pull.seen = here;
            pull.has_moved();
            pull.wake = next_look_at_fetcher(digest, pull);
            continue;
        }
        ask_lease(digest, pull);
    }
}

Instant FirstHand::next_deadline() const {
    Instant next = ended_.empty() ? Instant::never() : Instant{};  // at once
    each_fetch([&](const OutsideFetch& one) {
        next = std::min(next, one.wake);
        if (one.fetching()) next = std::min(next, rates_.next_look(one.origin()));
        if (one.waits_for_its_turn()) next = std::min(next, one.turn());
    });
    for (const auto& [digest, pull] : pulls_) next = std::min(next, pull->look_at_members);
    return next;
}

}  // namespace fastreg::node
