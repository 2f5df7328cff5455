// Rows of repositories: questions and changes of the registry, and what the repo core wants kept or sent.
#include "base/log.h"
#include "node/core/core.h"
#include "wire/repo.h"

namespace fastreg::node {

namespace {

constexpr Duration kEraseAgain = 60s;  // after an error of the disk
constexpr Duration kJoinedYet = 100ms;  // so often a question of a new node looks
/// Three chunks at 100 kbit/s: so long a question may stand behind them on this node's uplink (docs/decisions/0080).
constexpr Duration kChunksQueueFor = 30s;
constexpr Duration kUnansweredAfter = 1s;  // a read that fails sooner has not waited for anybody
constexpr std::size_t kSummariesHeld = 1024;  // more count as lost, and are asked for again

store::Row to_store(const repo::Row& row) {
    return {row.repository, row.key, row.value, row.hlc, row.writer, row.tombstone};
}

repo::Row to_repo(store::Row&& row) {
    return {std::move(row.repo), std::move(row.key), std::move(row.value), row.hlc, row.writer,
            row.tombstone};
}

}  // namespace

void Core::load_rows() {
    std::vector<repo::Row> rows;
    for (auto& stored : parts_.store.take_rows()) {
        repo::Row row = to_repo(std::move(stored));
        // What a disk made of a row fits no frame, or spoils a message for whoever copies the shard. The other owners
        // have it still.
        if (const Status fit = wire::check_kept_row(row); !fit) {
            log::warn("store.row_damaged", {{"repo", row.repository.substr(0, 64)}, {"key", row.key.substr(0, 64)},
                                            {"why", describe(fit.error())}});
            continue;
        }
        rows.push_back(std::move(row));
    }
    parts_.repo.load(parts_.net.wall_ms(), std::move(rows));
}

void Core::read_rows(std::string_view repository, repo::Query query, Wait wait, RowsAnswer answer) {
    if (about_to_join()) {
        return later(kJoinedYet, [=, this, name = std::string(repository)] { read_rows(name, query, wait, answer); });
    }
    if (auto status = may_speak(); !status) return answer(std::unexpected<Error>(status.error()), false);
    if (wait == Wait::briefly) return ask_owners(repository, std::move(query), std::move(answer));
    read_behind_chunks(std::string(repository), query.in_a_hurry(), std::move(answer), parts_.now());
}

void Core::read_behind_chunks(const std::string& repository, const repo::Query& query, RowsAnswer answer,
                              Instant since) {
    const Instant late = parts_.now() + kUnansweredAfter;
    ask_owners(repository, query, [=, this, answer = std::move(answer)](auto rows, bool more) {
        if (rows || parts_.now() < late || !may_stand_behind_chunks(since)) return answer(std::move(rows), more);
        read_behind_chunks(repository, query, answer, since);
    });
}

bool Core::may_stand_behind_chunks(Instant since) const {
    if (has_sent_chunks_before(since) && parts_.now() < since + kChunksQueueFor) return true;
    return parts_.now() < parts_.transfer.jam_excuses_until(since);
}

bool Core::has_sent_chunks_before(Instant moment) const {
    return parts_.transfer.uploads().active > 0 || (served_at_ && moment < *served_at_ + kChunksQueueFor);
}

void Core::ask_owners(std::string_view repository, repo::Query query, RowsAnswer answer) {
    const repo::Token token = next_token_++;
    reads_.emplace(token, std::move(answer));
    parts_.repo.get(parts_.now(), token, repository, std::move(query), parts_.repo_out);
    drain();
}

void Core::write_rows(std::string_view repository, std::vector<repo::Change> changes,
                      WriteAnswer answer) {
    if (about_to_join()) {
        return later(kJoinedYet, [=, this, name = std::string(repository)] { write_rows(name, changes, answer); });
    }
    if (auto status = may_speak(); !status) return answer(std::move(status));
    const repo::Token token = next_token_++;
    writes_.emplace(token, [this, name = std::string(repository), answer = std::move(answer)](Status written) {
        if (written) {
            failed_writes_.erase(name);
        } else {
            failed_writes_.put(name, {parts_.now(), written.error().what});
        }
        answer(std::move(written));
    });
    parts_.repo.put(parts_.now(), parts_.net.wall_ms(), token, repository, std::move(changes),
                    parts_.repo_out);
    drain();
}

void Core::act(repo::Action& action) {
    if (auto* send = std::get_if<repo::Send>(&action)) {
        if (saves_awaited_ > 0 && std::holds_alternative<wire::RepoSummary>(send->message)) {
            if (summaries_held_.size() < kSummariesHeld) summaries_held_.push_back(std::move(*send));
        } else if (!parts_.send_directory(send->to, wire::encode(send->message))) {
            parts_.repo.on_unreachable(parts_.now(), send->to, parts_.repo_out);
        }
    } else if (auto* rows = std::get_if<repo::Persist>(&action)) {
        persist(*rows);
    } else if (const auto* drop = std::get_if<repo::Drop>(&action)) {
        erase(std::make_shared<const repo::Drop>(*drop));
    } else if (const auto* put = std::get_if<repo::PutDone>(&action)) {
        if (const auto at = writes_.find(put->token); at != writes_.end()) {
            const auto answer = std::move(at->second);
            writes_.erase(at);
            answer(put->status);
        }
    } else if (auto* get = std::get_if<repo::GetDone>(&action)) {
        if (const auto at = reads_.find(get->token); at != reads_.end()) {
            const auto answer = std::move(at->second);
            reads_.erase(at);
            answer(std::move(get->rows), get->more);
        }
    }
}

void Core::erase(const std::shared_ptr<const repo::Drop>& drop) {
    std::vector<store::RowKey> keys;
    for (const auto& key : drop->keys) {
        if (!parts_.repo.holds(key.repository, key.key)) keys.push_back({key.repository, key.key, key.hlc});
    }
    parts_.store.erase_rows(std::move(keys), [this, drop](Status status) {
        if (status) return;
        log::warn("rows.not_erased", {{"why", describe(status.error())}, {"again_s", kEraseAgain / 1s}});
        later(kEraseAgain, [this, drop] { erase(drop); });
    });
}

void Core::persist(repo::Persist& action) {
    std::vector<store::Row> rows;
    rows.reserve(action.rows.size());
    for (const auto& row : action.rows) rows.push_back(to_store(row));
    parts_.store.persist_rows(std::move(rows), [this, token = action.token](Status status) {
        if (!status) log::error("rows.not_kept", {{"why", describe(status.error())}});
        parts_.repo.on_persisted(parts_.now(), token, status, parts_.repo_out);
        relink_soon();
        drain();
    });
}

}  // namespace fastreg::node
