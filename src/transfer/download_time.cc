// What falls due with time alone, and when to wake next.
#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "transfer/download.h"
#include "transfer/download_times.h"
#include "transfer/lag.h"
#include "transfer/urgency.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kAnswerWithin = 3s;      // an Interest
constexpr Duration kPoll = 100ms;  // nothing of a running download waits longer than this

}  // namespace

void Download::tick(Instant now, Outbox& out) {
    if (over_) return;
    if (now < in_line_until_) alive_at_ = now;
    if (now >= haves_due()) flush_haves(out);
    if (now >= next_lookup_) {
        if (few_sources() || is_long_from_whole_copies(now)) {
            look_up(now, out);
        } else {
            next_lookup_ = now + context_.options.lookup_max;
        }
    }
    std::vector<NodeId> mute;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.answered && now >= neighbour.since + kAnswerWithin) mute.push_back(node);
    }
    for (const NodeId& node : mute) {
        if (swarm_.listed_complete(node)) on_no_answer_of_whole_copy();
        swarm_.note(node, Said::no_answer);
        lose_neighbour(now, node, out);
    }
    dial(now, out);
    settle_size(now, out);
    reconsider_chain(now, out);
    settle_limbo(out);
    if (over_) return;
    ask_for_chain(now, out);
    share_with_zone(now);
    mark_stale(now);
    hedge(now, out);
    end_standstill(now, out);
    if (window_ > 0) let_go(out);

    if (now >= alive_checked_ + 1s) alive_at_ = now;  // this node stood still, not its sources
    if (now >= alive_checked_ + 250ms) {
        alive_checked_ = now;
        measure_round_trip();
        // A source counts when it is seen twice running: one that takes its word back when asked was none.
        const bool in_sight = has_source(now);
        const bool was_in_sight = std::exchange(source_in_sight_, in_sight);
        if ((in_sight && was_in_sight) || mutant(Mutant::download_never_given_up)) alive_at_ = now;
        if (in_sight || now < not_given_up_before_) return;
        // The try for a new client has its time; but clients may come without end.
        const Duration patience = context_.options.no_source_timeout;
        if (now >= std::clamp(tried_again_ + kAnswerWithin, alive_at_ + patience, alive_at_ + 2 * patience)) {
            std::string why = "downloading " + digest_.str() + ": no member that has the missing chunks answered for " +
                              std::to_string(millis_of(now - alive_at_) / 1000) + " s";
            if (other_size_) {
                why += "; a member has it with " + std::to_string(*other_size_) + " bytes, and " +
                       std::to_string(*size_) + " were asked for: the manifest that names it may be wrong";
            }
            fail_with(Errc::unavailable, std::move(why), out);
        }
    }
}

void Download::plan_wake(Instant now) {
    wake_ = Instant::never();
    if (over_) return;
    auto at = [&](Instant when) {
        if (when > now) wake_ = std::min(wake_, when);
    };
    at(haves_due());
    at(next_lookup_);
    if (trust_.whole() && !trust_.givers().empty()) at(stored_at_ + kChainPause);
    if (!trust_.whole()) at(links_due_);
    at(swarm_.next_dial(context_.options));
    at(beyond_share_from());
    if (swarm_.far_count() > 0) at(near_first_.far_from());
    const Stall at_source{.source_offers = true, .refusal = context_.standstill.refusal()};
    at(now + (at_source.after() - context_.standstill.stood(now)));
    bool has_fetcher = false;
    for (const auto& [node, neighbour] : swarm_.all()) {
        has_fetcher = has_fetcher || is_fetcher_to_ask(neighbour);
        if (!neighbour.answered) at(neighbour.since + kAnswerWithin);
        if (!trust_.whole()) {
            if (neighbour.chain_asked != Instant::never()) at(neighbour.chain_asked + kChainWithin);
            at(neighbour.chain_retry);
        }
        if (const Peer* peer = context_.find_peer(node)) at(peer->usable_from());
    }
    if (has_fetcher) at(context_.standstill.due_at_fetcher(context_.silent_after()));
    for (const Request& request : requests_.all()) {
        if (!pacing_.measured() || !request.at_peer) continue;
        if (has_fetcher) at(context_.standstill.due_at_fetcher(context_.silent_after(), request.sent));
        at(standstill_due(request, CopyFrom::offering_source));
        if (is_in_doubt(request)) at(standstill_due(request, CopyFrom::neighbour));
        if (!request.stale) at(request.sent + Lag::stale_after(pacing_.tau()));
        if (picker_.open_count() == 0) at(request.sent + pacing_.tau() * SecondCopies::kEndgameAfter);
    }
    for (const ChunkIndex head : heads()) {
        for (const Request& request : requests_.all()) {
            if (request.chunk != head || request.extra) continue;
            at(request.sent + SecondCopies::hedge_after(pacing_.tau(), p90_of(request.from), context_.options));
        }
    }
    at(now + kPoll);
}

Instant Download::next_deadline() const { return over_ ? Instant::never() : wake_; }

}  // namespace fastreg::transfer
