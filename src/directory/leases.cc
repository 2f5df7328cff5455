#include "directory/leases.h"

#include <algorithm>

namespace fastreg::directory {
namespace {

/// Of a quarter of the nodes, all three owners are among them for one blob in 64, and all five for one in 1,000.
constexpr std::size_t kStandIns = 2;
constexpr std::size_t kRanksLookedAt = 16;

}  // namespace

std::vector<NodeId> Leases::stand_ins(const Digest& subject) const {
    const ShardId shard = shard_of(subject);
    std::vector<NodeId> nodes = mesh_.table.ranked(shard, kRanksLookedAt);
    std::erase_if(nodes, [&](const NodeId& node) {
        return mesh_.table.owns(shard, node) || (node != mesh_.self && !mesh_.table.reachable(node));
    });
    nodes.resize(std::min(nodes.size(), kStandIns));
    return nodes;
}

void Leases::ask(Instant now, LookupId id, wire::LeaseAsk ask, Wait wait, Outbox& out) {
    ask.request = mesh_.new_request();
    Question question{id, ask, mesh_.table.of(shard_of(ask.subject)), {}, Instant::never()};
    question.wait = wait;
    question.in_line_until = now + mesh_.table.time_in_line();
    std::erase_if(question.to_ask,
                  [&](const NodeId& owner) { return owner != mesh_.self && !mesh_.table.reachable(owner); });
    const auto at = open_.emplace(ask.request, std::move(question)).first;
    if (ask_next(now, at->second, out)) open_.erase(at);
}

bool Leases::ask_next(Instant now, Question& question, Outbox& out) {
    if (question.to_ask.empty() && !question.pending.empty() && now < question.in_line_until) {
        question.next_at = question.in_line_until;
        return false;
    }
    // Of a shared rate each takes what is safe: a stand-in does not know what the owners have given out.
    if (question.to_ask.empty() && !question.ask.shared && !std::exchange(question.owners_failed, true)) {
        question.to_ask = stand_ins(question.ask.subject);
        at_stand_ins_.put(question.ask.subject, true);
    }
    const bool nobody = question.to_ask.empty();
    if (nobody || question.to_ask.front() == mesh_.self) {
        out.emplace_back(said(question, nobody ? answer_alone(question.ask) : answer(now, mesh_.self, question.ask)));
        return true;
    }
    question.asked.push_back(question.to_ask.front());
    question.pending.push_back(question.to_ask.front());
    question.to_ask.erase(question.to_ask.begin());
    const bool confirms = question.wait == Wait::patiently && question.asked.size() == 1;
    const Duration more = confirms ? mesh_.options.confirm_timeout - mesh_.options.owner_timeout : Duration{};
    question.next_at = now + mesh_.table.in_a_crowd(mesh_.options.owner_timeout) + more;
    out.emplace_back(Send{question.asked.back(), question.ask});
    return false;
}

wire::LeaseReply Leases::answer(Instant now, const NodeId& asker, const wire::LeaseAsk& ask) {
    wire::LeaseReply reply{ask.request, ask.subject, asker};
    if (ask.shared) {
        reply.share = shares_.judge(now, asker, ask.subject);
        return reply;
    }
    book_.set_time_in_line(mesh_.table.time_in_line());
    const LeaseBook::Verdict verdict = book_.judge(now, asker, ask.subject, ask.terms);
    reply.holder = verdict.holder;
    reply.told = verdict.word.told;
    reply.told_for_ms = static_cast<std::uint64_t>(millis_of(verdict.word.lives));
    reply.fence = verdict.fence;
    reply.covered = verdict.covered;
    reply.first = verdict.first;
    reply.succeeds = verdict.succeeds;
    return reply;
}

wire::LeaseReply Leases::answer_alone(const wire::LeaseAsk& ask) const {
    wire::LeaseReply reply{ask.request, ask.subject, mesh_.self};
    reply.share = ask.shared ? shares_.least() : 0;
    reply.fence = ask.terms.holds ? ask.terms.fence : 0;  // it puts nobody aside who got it from an owner
    return reply;
}

LeaseSaid Leases::said(const Question& question, const wire::LeaseReply& reply) const {
    return {question.id,
            reply.subject,
            reply.holder == mesh_.self && !reply.covered,
            reply.holder,
            {reply.told, std::chrono::milliseconds(reply.told_for_ms)},
            reply.share,
            reply.fence,
            reply.covered,
            question.by_deputy,
            reply.first,
            reply.succeeds};
}

void Leases::give_back(Instant now, const Digest& subject, const Terms& terms, Word word, Outbox& out) {
    const auto lives = std::clamp<std::int64_t>(millis_of(word.lives), 0, wire::kToldForMax);
    const wire::LeaseAsk message{0, subject, true, word.told, static_cast<std::uint64_t>(lives), false, terms};
    on_ask(now, mesh_.self, message, out);
    std::vector<NodeId> told = mesh_.table.of(shard_of(subject));
    if (at_stand_ins_.find(subject) != nullptr) told.append_range(stand_ins(subject));
    for (const auto& owner : told) {
        if (owner != mesh_.self && mesh_.table.reachable(owner)) out.emplace_back(Send{owner, message});
    }
}

void Leases::on_ask(Instant now, const NodeId& from, const wire::LeaseAsk& message, Outbox& out) {
    if (!message.done) {
        out.emplace_back(Send{from, answer(now, from, message)});
        return;
    }
    shares_.give_back(from, message.subject);
    const Word word{message.told, std::chrono::milliseconds(message.told_for_ms)};
    book_.give_back(now, from, message.subject, message.terms, word);
}

void Leases::on_reply(const NodeId& from, const wire::LeaseReply& message, Outbox& out) {
    const auto at = open_.find(message.request);
    if (at == open_.end() || at->second.ask.subject != message.subject) return;
    if (std::ranges::count(at->second.asked, from) == 0) return;
    out.emplace_back(said(at->second, message));
    open_.erase(at);
}

void Leases::on_gone(const NodeId& node) {
    shares_.on_gone(node);
    book_.on_gone(node);
}

void Leases::on_unreachable(Instant now, const NodeId& node, Outbox& out) {
    book_.on_unreachable(now, node);
    for (auto it = open_.begin(); it != open_.end();) {
        Question& question = it->second;
        std::erase(question.to_ask, node);
        std::erase(question.pending, node);
        const bool over = (question.asked.back() == node || question.pending.empty()) && ask_next(now, question, out);
        it = over ? open_.erase(it) : std::next(it);
    }
}

void Leases::on_deadline(Instant now, Outbox& out) {
    for (auto it = open_.begin(); it != open_.end();) {
        Question& question = it->second;
        const bool late = question.next_at <= now;
        if (late) question.by_deputy = true;
        const bool over = late && ask_next(now, question, out);
        it = over ? open_.erase(it) : std::next(it);
    }
}

Instant Leases::next_deadline() const {
    Instant next = Instant::never();
    for (const auto& [request, question] : open_) next = std::min(next, question.next_at);
    return next;
}

}  // namespace fastreg::directory
