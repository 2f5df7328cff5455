#include "repo/reader.h"

#include <algorithm>
#include <optional>

#include "base/mutant.h"
#include "repo/values.h"

namespace fastreg::repo {

namespace {

constexpr std::size_t kOpenReadsMax = 16'384;
constexpr int kHedgesToAskAgain = 3;  // then a silent owner is asked once more
constexpr int kRounds = 15;                // times the read timeout, for all rounds of one range
constexpr std::size_t kAnswerCostMax = std::size_t{16} << 20U;  // bytes of one whole answer

/// Questions that come with every pull: one key, or whether a repository has any row.
bool is_shared(const Query& query) { return !query.range || (query.limit == 1 && query.after.empty()); }

/// Its answer may say that owners who were not heard could know more.
bool may_be_partial(const Query& query) { return query.range || query.lack_will_do; }

std::string question_of(std::string_view repository, const Query& query) {
    std::string question(repository);
    question += {'\0', query.range ? 'r' : '-', query.follow ? 'f' : '-', query.deleted ? 'd' : '-',
                 query.one_will_do ? '1' : '-', query.none_will_do ? '0' : '-', query.lack_will_do ? 'l' : '-'};
    return question + query.key;
}

}  // namespace

void Reader::get(Instant now, Token token, std::string_view repository, Query query, Outbox& out) {
    const auto refuse = [&](Errc code, std::string what) {
        out.emplace_back(GetDone{token, fail(code, std::move(what)), false});
    };
    if (open() >= kOpenReadsMax) return refuse(Errc::busy, "too many reads are open; try again");
    if (repository.empty() || repository.size() > wire::kRepositoryMax ||
        query.key.size() > wire::kRowKeyMax || query.after.size() > wire::kRowKeyMax ||
        (!query.range && query.key.empty())) {
        return refuse(Errc::invalid_argument, "a read needs a repository of 1 to 255 bytes and a key "
                                              "of at most 512");
    }
    if (query.limit == 0 || query.limit > kQueryLimitMax) {
        return refuse(Errc::invalid_argument,
                      "a read asks for 1 to " + std::to_string(kQueryLimitMax) + " rows");
    }
    if (!is_shared(query)) return begin(now, {token}, std::string(repository), std::move(query), out);
    const auto [under_way, first] = questions_.try_emplace(question_of(repository, query));
    if (first) return begin(now, {token}, std::string(repository), std::move(query), out);
    under_way->second.push_back(token);
    ++behind_;
}

void Reader::begin(Instant now, std::vector<Token> tokens, std::string repository, Query query, Outbox& out) {
    Read read;
    read.tokens = std::move(tokens);
    read.leads = is_shared(query);
    read.repository = std::move(repository);
    read.shard = shard_of_name(read.repository);
    read.query = std::move(query);
    read.deadline = mutant(Mutant::read_without_deadline) ? Instant::never() : now + mesh_.read_timeout();
    read.last_round = now + kRounds * mesh_.read_timeout();
    round(now, std::move(read), out);
}

void Reader::end(const Read& read, Result<std::vector<Row>> rows, bool more, Outbox& out) {
    for (std::size_t i = 0; i + 1 < read.tokens.size(); ++i) out.emplace_back(GetDone{read.tokens[i], rows, more});
    out.emplace_back(GetDone{read.tokens.back(), std::move(rows), more});
    let_next(read);
}

void Reader::let_next(const Read& read) {
    if (!read.leads) return;
    const auto question = questions_.find(question_of(read.repository, read.query));
    if (question->second.empty()) {
        questions_.erase(question);
    } else {
        next_.emplace_back(read.repository, read.query).second.after.clear();  // its rounds may have moved it
    }
}

void Reader::ask_next(Instant now, Outbox& out) {
    for (auto& [repository, query] : std::exchange(next_, {})) {
        auto tokens = std::exchange(questions_.at(question_of(repository, query)), {});
        behind_ -= tokens.size();
        begin(now, std::move(tokens), std::move(repository), std::move(query), out);
    }
}

void Reader::round(Instant now, Read read, Outbox& out) {
    const auto request = mesh_.new_request();
    read.answers.clear();
    read.views.clear();
    read.asked.clear();
    read.waiting.clear();
    read.trouble.clear();
    read.hedges = 0;
    read.hedge_at = now + mesh_.hedge_delay();
    const auto it = open_.emplace(request, std::move(read)).first;
    ask_self(it->second);
    const bool in_a_crowd = mesh_.hedge_delay() > mesh_.options.hedge_delay;
    go_on(now, it, it->second.query.hurried && !in_a_crowd ? 1 : 0, out);
}

void Reader::go_on(Instant now, Open::iterator it, std::size_t extra, Outbox& out) {
    if (enough(it->second)) return join(now, it, out);
    const bool ends = one_does(now, it->second);
    if (ends || !give_up(now, it, out)) ask(now, it->first, it->second, extra, out);  // late ones answer for the next
    if (ends) join(now, it, out);
}

bool Reader::give_up(Instant now, Open::iterator it, Outbox& out) {
    const Read& read = it->second;
    const auto& owners = mesh_.table.of(read.shard);
    const auto hoped = std::ranges::count_if(owners, [&](const NodeId& owner) {
        return read.answers.contains(owner) || !mesh_.gone(owner);
    });
    const bool enough_left = owners.empty() || static_cast<std::size_t>(hoped) >= read_quorum(owners.size());
    const bool one_left = read.query.one_will_do && hoped > 0 && read.answers.empty();
    if ((enough_left || one_left) && !none_does(now, read)) return false;
    end_unanswered(now, it, out);
    return true;
}

void Reader::end_unanswered(Instant now, Open::iterator it, Outbox& out) {
    const auto ended = open_.extract(it);
    Error error = missing(ended.mapped());
    if (none_does(now, ended.mapped())) error.code = Errc::network;
    end(ended.mapped(), std::unexpected<Error>(std::move(error)), false, out);
}

void Reader::ask_self(Read& read) const {
    if (!sync_.ready(read.shard) || read.answers.contains(mesh_.self)) return;
    const auto& q = read.query;
    read.answers.emplace(mesh_.self, q.follow ? replica_.read_tag(read.repository, q.key)
                                              : replica_.read(read.repository, q.range, q.key, q.after,
                                                              q.limit - read.rows.size()));
    read.views[mesh_.self] = mesh_.table.of(read.shard);
}

void Reader::note_late(Instant now, const Read& read) {
    for (const NodeId& owner : read.waiting) {
        if (now >= read.asked.at(owner) + mesh_.hedge_delay()) mesh_.late.on_late(now, owner);
    }
}

void Reader::forget_others(Read& read) const {
    for (auto view = read.views.begin(); view != read.views.end();) {
        const auto at = view++;
        if (at->second.empty() || at->second == mesh_.table.of(read.shard)) continue;
        if (at->first != mesh_.self) read.trouble[at->first] = "counts other nodes as the owners";
        read.answers.erase(at->first);
        read.views.erase(at);
    }
}

void Reader::ask(Instant now, RequestId request, Read& read, std::size_t extra, Outbox& out) {
    const auto busy = [&](const NodeId& owner) { return read.answers.contains(owner) || read.waiting.contains(owner); };
    std::vector<NodeId> fresh;
    std::vector<NodeId> again;
    for (const auto& owner : mesh_.owners_of(read.shard, read.views)) {
        if (!busy(owner) && owner != mesh_.self && mesh_.table.reachable(owner)) {
            (read.trouble.contains(owner) ? again : fresh).push_back(owner);
        }
    }
    const auto send = [&](const NodeId& owner) {
        read.asked[owner] = now;
        read.waiting.insert(owner);
        const auto& q = read.query;
        out.emplace_back(
            Send{owner, wire::RepoGet{request, read.repository, q.range, q.key, q.after,
                                      static_cast<std::uint32_t>(q.limit - read.rows.size()), q.follow}});
    };
    mesh_.rng.shuffle(fresh);
    const auto counts = [&](const NodeId& owner) {
        return read.answers.contains(owner) || (read.waiting.contains(owner) && !mesh_.late.contains(now, owner));
    };
    const auto satisfied = [&] {
        return mesh_.agreed(read.shard, read.views, counts,
                            [&](std::size_t of) { return std::min(of, mesh_.voices_of_read(of) + extra); });
    };
    for (const auto& owner : fresh) {
        if (satisfied()) return;
        send(owner);
    }
    if (extra == 0) return;  // who could not answer is asked again by the timer only
    for (const auto& owner : again) send(owner);
}

bool Reader::enough(const Read& read) const {
    return mesh_.agreed(
        read.shard, read.views, [&](const NodeId& owner) { return read.answers.contains(owner); },
        [&](std::size_t of) { return mesh_.voices_of_read(mutant(Mutant::read_quorum_of_one) ? 1 : of); });
}

bool Reader::one_does(Instant now, const Read& read) const {
    if (!read.query.one_will_do || read.answers.empty()) return false;
    const auto has_it = [&](const auto& entry) {
        return std::ranges::any_of(entry.second.rows, [&](const Row& r) { return !r.tombstone && !mesh_.outlived(r); });
    };
    return (may_be_partial(read.query) || std::ranges::all_of(read.answers, has_it)) && rest_is_away(now, read);
}

bool Reader::none_does(Instant now, const Read& read) const {
    return read.query.none_will_do && read.answers.empty() && rest_is_away(now, read);
}

bool Reader::rest_is_away(Instant now, const Read& read) const {
    return std::ranges::all_of(mesh_.owners_of(read.shard, read.views), [&](const NodeId& owner) {
        if (read.answers.contains(owner)) return true;
        return owner != mesh_.self && (!mesh_.table.reachable(owner) || mesh_.late.contains(now, owner));
    });
}

bool Reader::plausible(const Read& read, const Replica::Answer& answer) {
    const auto& q = read.query;
    if (!q.range) {
        const std::size_t most = q.follow ? 2 : 1;
        if (answer.more || answer.rows.size() > most) return false;
        if (answer.rows.empty()) return true;
        const Row& asked = answer.rows.back();
        if (asked.repository != read.repository || asked.key != q.key) return false;
        const Row& first = answer.rows.front();
        return &first == &asked ||
               (first.repository == read.repository && first.key == manifest_key_of(asked));
    }
    if (answer.more && answer.rows.empty()) return false;
    std::string_view last = q.after;
    for (const auto& row : answer.rows) {
        const bool in_order = row.key > last || (last.empty() && &row == &answer.rows.front());
        if (row.repository != read.repository || !row.key.starts_with(q.key) || !in_order) {
            return false;
        }
        last = row.key;
    }
    return true;
}

void Reader::on_reply(Instant now, const NodeId& from, const wire::RepoGetReply& reply,
                      Outbox& out) {
    mesh_.late.on_heard(from);
    const auto it = open_.find(reply.request);
    if (it == open_.end() || !it->second.asked.contains(from)) return;
    Read& read = it->second;
    if (read.answers.contains(from)) return;
    read.waiting.erase(from);
    Replica::Answer answer{reply.rows, reply.more};
    if (reply.answer == wire::RepoGetReply::Answer::rows && plausible(read, answer)) {
        for (const auto& row : answer.rows) {
            // Only moves the clock; what an owner has stored is true, whatever its stamp.
            static_cast<void>(mesh_.hlc.observe(mesh_.wall_ms, row.hlc).has_value());
        }
        read.answers.emplace(from, std::move(answer));
        read.views[from] = reply.owners;
        read.trouble.erase(from);
    } else if (reply.answer == wire::RepoGetReply::Answer::not_ready) {
        read.trouble[from] = "still copying the repository";
    } else if (reply.answer == wire::RepoGetReply::Answer::not_owner) {
        read.trouble[from] = "does not own the repository";
    } else {
        read.trouble[from] = "answered something else";
    }
    ask_self(read);
    if (read.query.one_will_do) return go_on(now, it, 0, out);  // the last one that lives may have said no
    if (enough(read)) return join(now, it, out);
    ask(now, it->first, read, 0, out);
}

void Reader::on_unreachable(Instant now, const NodeId& node, Outbox& out) {
    mesh_.late.on_late(now, node);
    for (auto it = open_.begin(); it != open_.end();) {
        const auto at = it++;
        if (at->second.waiting.erase(node) > 0) at->second.trouble[node] = "not reachable";
        if (one_does(now, at->second)) {
            join(now, at, out);
        } else if (!give_up(now, at, out) && at->second.trouble.contains(node)) {
            ask(now, at->first, at->second, 0, out);
        }
    }
}

void Reader::drop_unagreed(const Read& read, Winners& winners) {
    const auto tag = winners.find(read.query.key);
    const auto points_at = tag == winners.end() ? std::nullopt : manifest_key_of(*tag->second);
    const bool agreed = points_at && std::ranges::all_of(read.answers, [&](const auto& entry) {
        const auto& rows = entry.second.rows;
        return rows.size() == 2 && rows.front().key == points_at;
    });
    std::erase_if(winners, [&](const auto& entry) {
        return entry.first != read.query.key && !(agreed && entry.first == *points_at);
    });
}

void Reader::join(Instant now, Open::iterator it, Outbox& out) {
    Read read = std::move(it->second);
    open_.erase(it);
    const bool of_one = !enough(read);
    // Behind the smallest last key of the truncated answers somebody may have rows unseen.
    std::optional<std::string> bound;
    for (const auto& [node, answer] : read.answers) {
        if (!answer.more) continue;
        const auto& last = answer.rows.back().key;
        if (!bound || last < *bound) bound = last;
    }
    Winners winners;
    for (const auto& [node, answer] : read.answers) {
        for (const auto& row : answer.rows) {
            if (bound && row.key > *bound) break;
            if (mutant(Mutant::tombstone_ignored_by_repair) && row.tombstone) continue;
            if (!row.tombstone && mesh_.outlived(row)) continue;  // one owner has not swept it out yet
            const auto [place, added] = winners.try_emplace(row.key, &row);
            const bool newer = row.newer_than(*place->second) != mutant(Mutant::older_row_wins);
            if (!added && newer) place->second = &row;
        }
    }
    if (read.query.follow) drop_unagreed(read, winners);
    std::map<NodeId, std::vector<Row>> repairs;
    for (const auto& [node, answer] : read.answers) {
        auto theirs = answer.rows.begin();
        for (const auto& [key, row] : winners) {
            while (theirs != answer.rows.end() && theirs->key < key) ++theirs;
            const bool has = theirs != answer.rows.end() && theirs->key == key;
            if (!has || row->newer_than(*theirs)) repairs[node].push_back(*row);
        }
    }
    repair(repairs, out);

    bool more = bound.has_value();
    std::size_t left = winners.size();
    for (const auto& [key, row] : winners) {
        --left;
        if (row->tombstone && !read.query.deleted) continue;
        if (read.rows.size() == read.query.limit || read.cost > kAnswerCostMax) {
            more = true;
            ++left;
            break;
        }
        read.cost += wire::row_cost(*row);
        read.rows.push_back(*row);
    }
    const bool full = read.rows.size() == read.query.limit || read.cost > kAnswerCostMax;
    if (bound && !full && left == 0) {
        // A page may lie behind thousands of deleted rows: each round has its own time, and brings it nearer.
        read.query.after = *bound;
        read.deadline = now + mesh_.read_timeout();
        if (now < read.last_round) return round(now, std::move(read), out);
        return end(read, std::unexpected<Error>(missing(read)), false, out);
    }
    auto rows = std::move(read.rows);
    end(read, std::move(rows), (read.query.range && more) || (may_be_partial(read.query) && of_one), out);
}

void Reader::repair(const std::map<NodeId, std::vector<Row>>& repairs, Outbox& out) {
    for (const auto& [node, rows] : repairs) {
        if (node == mesh_.self) {
            auto sane = rows;  // a stamp that no push could follow would hide them all
            std::erase_if(sane, [](const Row& row) { return row.hlc >= kHlcNever; });
            replica_.accept(std::move(sane), Waiter{}, out);
            continue;
        }
        wire::RepoPut put;
        std::size_t cost = 0;
        for (const auto& row : rows) {
            const auto size = wire::row_cost(row);
            if (cost + size > wire::kRowsPerMessageCost) {
                out.emplace_back(Send{node, std::move(put)});
                put = {};
                cost = 0;
            }
            cost += size;
            put.rows.push_back(row);
        }
        out.emplace_back(Send{node, std::move(put)});
    }
}

Error Reader::missing(const Read& read) const {
    const auto& owners = mesh_.table.of(read.shard);
    std::string what = "reading repository '" + read.repository + "': ";
    if (owners.empty()) {
        what += "this node knows of no owner yet, itself included; try again";
        return {Errc::unavailable, 0, std::move(what)};
    }
    what += std::to_string(read_quorum(owners.size())) + " of its " +
            std::to_string(owners.size()) + " owners must answer; missing:";
    for (const auto& owner : mesh_.owners_of(read.shard, read.views)) {
        if (read.answers.contains(owner)) continue;
        what += " " + mesh_.table.describe(owner);
        const auto trouble = read.trouble.find(owner);
        if (trouble != read.trouble.end()) {
            what += ": " + trouble->second;
        } else if (owner == mesh_.self) {
            what += ": still copying the repository";
        }
        what += ";";
    }
    return {Errc::unavailable, 0, what + " try again"};
}

void Reader::on_deadline(Instant now, Outbox& out) {
    std::vector<RequestId> due;
    for (const auto& [request, read] : open_) {
        if (read.deadline <= now || read.hedge_at <= now) due.push_back(request);
    }
    for (const auto request : due) {
        const auto it = open_.find(request);
        if (it == open_.end()) continue;
        Read& read = it->second;
        note_late(now, read);
        forget_others(read);
        ask_self(read);
        if (enough(read) || one_does(now, read)) {
            join(now, it, out);
        } else if (read.deadline <= now || none_does(now, read)) {
            end_unanswered(now, it, out);
        } else {
            let_next(read);
            read.leads = false;
            read.hedge_at = now + mesh_.hedge_delay();
            if (++read.hedges % kHedgesToAskAgain == 0) {
                for (const auto& owner : read.waiting) read.trouble[owner] = "no answer";
                read.waiting.clear();
            }
            ask(now, request, read, 1, out);
        }
    }
    ask_next(now, out);
}

Instant Reader::next_deadline() const {
    if (!next_.empty()) return Instant{};
    Instant next = Instant::never();
    for (const auto& [request, read] : open_) next = std::min({next, read.deadline, read.hedge_at});
    return next;
}

}  // namespace fastreg::repo
