#include "repo/replica.h"

#include <algorithm>

#include "base/hash.h"
#include "repo/mesh.h"
#include "repo/values.h"

namespace fastreg::repo {

namespace {

std::uint64_t row_hash(const Row& row) {
    std::string text = row.repository;
    text.push_back('\0');
    text.append(row.key);
    text.append(as_text(row.writer.bytes));
    return xxh3_64(as_bytes(text), row.hlc);
}

}  // namespace

void Replica::load(std::vector<Row> rows) {
    for (auto& row : rows) apply(std::move(row));
    for (const auto [number, shard] : shards_) {
        for (const auto& [key, row] : shard.rows) look_at_manifest(row);
    }
}

const Row* Replica::find(const Key& key) const {
    const auto* shard = shards_.find(shard_of_name(key.first));
    if (shard == nullptr) return nullptr;
    const auto it = shard->rows.find(key);
    return it == shard->rows.end() ? nullptr : &it->second;
}

Replica::Accepted Replica::accept(std::vector<Row> rows, const Waiter& waiter, Outbox& out) {
    Accepted result;
    std::vector<Row> batch;
    for (auto& row : rows) {
        const Key key{row.repository, row.key};
        if (const Row* known = find(key); known != nullptr && !row.newer_than(*known)) {
            // Not only when it is newer: a writer that has started anew may give a stamp for the second time.
            if (*known != row) result.newest = std::max(result.newest, known->hlc);
            continue;
        }
        const auto [staged, added] = staged_.try_emplace(key, row);
        if (!added && row.newer_than(staged->second)) staged->second = row;
        if (staged->second != row) {
            result.newest = std::max(result.newest, staged->second.hlc);
        }
        // The winner, even when it is on its way already: an older row must not reach the disk last.
        batch.push_back(staged->second);
    }
    if (batch.empty()) {
        result.durable = true;
        return result;
    }
    const auto token = ++last_token_;
    staged_rows_ += batch.size();
    out.emplace_back(Persist{token, batch});
    pending_.emplace(token, Pending{std::move(batch), waiter, result.newest});
    return result;
}

std::optional<Replica::Finished> Replica::on_persisted(PersistToken token, const Status& status) {
    const auto found = pending_.find(token);
    if (found == pending_.end()) return std::nullopt;
    auto pending = std::move(found->second);
    pending_.erase(found);
    staged_rows_ -= pending.rows.size();
    const ShardId shard = pending.rows.empty() ? ShardId{} : shard_of_name(pending.rows.front().repository);
    Finished finished{pending.waiter, status, pending.newest, {}, shard};
    std::vector<Key> landed;
    for (auto& row : pending.rows) {
        const Key key{row.repository, row.key};
        const auto staged = staged_.find(key);
        if (staged != staged_.end() && !staged->second.newer_than(row)) staged_.erase(staged);
        if (!status) continue;
        if (const Row* known = find(key); known == nullptr || row.newer_than(*known)) {
            finished.shards.insert(shard_of_name(row.repository));
            apply(std::move(row));
            landed.push_back(key);
        }
    }
    look_for_severed(landed);
    return finished;
}

void Replica::count_live(const Row& row, bool add) {
    if (row.tombstone || row.key == kNameKey) return;
    auto linked = blob_of(row.key);
    if (!linked) linked = manifest_of(row.key);
    if (is_mirrored(row.repository)) linked.reset();  // its blobs are cached, and keep no pushed one
    if (add) {
        ++live_[row.repository];
        if (linked) ++links_[*linked];
        return;
    }
    if (linked) {
        const auto link = links_.find(*linked);
        if (--link->second == 0) links_.erase(link);
    }
    const auto it = live_.find(row.repository);
    if (--it->second == 0) live_.erase(it);
}

void Replica::apply(Row row) {
    auto& shard = shards_[shard_of_name(row.repository)];
    const auto [it, added] = shard.rows.try_emplace(Key{row.repository, row.key});
    if (added) {
        ++rows_;
        ++shard.sum.count;
    } else {
        shard.sum.hash ^= row_hash(it->second);
        count_live(it->second, false);
    }
    shard.sum.hash ^= row_hash(row);
    count_live(row, true);
    it->second = std::move(row);
}

void Replica::forget(Shard& shard, std::map<Key, Row>::iterator it) {
    shard.sum.hash ^= row_hash(it->second);
    --shard.sum.count;
    --rows_;
    count_live(it->second, false);
    shard.rows.erase(it);
}

Replica::Answer Replica::read(std::string_view repository, bool range, std::string_view key,
                              std::string_view after, std::size_t limit) const {
    Answer answer;
    const auto* shard = shards_.find(shard_of_name(repository));
    if (shard == nullptr) return answer;
    const auto& rows = shard->rows;
    if (!range) {
        const auto it = rows.find(Key{repository, key});
        if (it != rows.end()) answer.rows.push_back(it->second);
        return answer;
    }
    auto it = rows.lower_bound(Key{repository, key});
    if (after >= key && !after.empty()) it = rows.upper_bound(Key{repository, after});
    std::size_t cost = 0;
    std::size_t live = 0;
    for (; it != rows.end() && it->first.first == repository; ++it) {
        if (!it->first.second.starts_with(key)) break;
        cost += wire::row_cost(it->second);
        const bool full = live == limit || answer.rows.size() == wire::kRowsPerMessageMax ||
                          cost > wire::kRowsPerMessageCost;
        if (full && !answer.rows.empty()) {
            answer.more = true;
            break;
        }
        if (!it->second.tombstone) ++live;
        answer.rows.push_back(it->second);
    }
    return answer;
}

Replica::Answer Replica::read_tag(std::string_view repository, std::string_view key) const {
    auto answer = read(repository, false, key, {}, 1);
    if (answer.rows.empty()) return answer;
    const auto points_at = manifest_key_of(answer.rows.front());
    if (!points_at) return answer;
    const Row* manifest = find({answer.rows.front().repository, *points_at});
    if (manifest != nullptr) answer.rows.insert(answer.rows.begin(), *manifest);
    return answer;
}

Replica::Answer Replica::page(const std::vector<ShardId>& shards,
                              const std::optional<Cursor>& after) const {
    Answer answer;
    std::size_t cost = 0;
    for (const auto number : shards) {
        if (after && number < after->shard) continue;
        const auto* shard = shards_.find(number);
        if (shard == nullptr) continue;
        const auto& rows = shard->rows;
        auto it = after && number == after->shard
                      ? rows.upper_bound(Key{after->repository, after->key})
                      : rows.begin();
        for (; it != rows.end(); ++it) {
            cost += wire::row_cost(it->second);
            const bool full = answer.rows.size() == wire::kRowsPerMessageMax ||
                              cost > wire::kRowsPerMessageCost;
            if (full && !answer.rows.empty()) {
                answer.more = true;
                return answer;
            }
            answer.rows.push_back(it->second);
        }
    }
    return answer;
}

ShardSet Replica::lacking(const std::vector<ShardId>& shards, const std::optional<Cursor>& after,
                          const std::vector<Row>& page, const std::optional<Cursor>& last,
                          const std::function<bool(const Row&)>& needless) const {
    std::map<std::pair<std::string_view, std::string_view>, const Row*> theirs;
    for (const auto& row : page) theirs[{row.repository, row.key}] = &row;
    ShardSet lacking;
    for (const auto number : shards) {
        const auto* shard = shards_.find(number);
        if (shard == nullptr || (after && number < after->shard) || (last && number > last->shard)) continue;
        const auto& rows = shard->rows;
        const auto behind = [&](const Cursor& place) { return rows.upper_bound(Key{place.repository, place.key}); };
        auto it = after && number == after->shard ? behind(*after) : rows.begin();
        const auto end = last && number == last->shard ? behind(*last) : rows.end();
        for (; it != end; ++it) {
            const auto found = theirs.find({it->first.first, it->first.second});
            const bool there = found != theirs.end() && !it->second.newer_than(*found->second);
            if (there || needless(it->second)) continue;
            lacking.insert(number);
            break;
        }
    }
    return lacking;
}

Replica::Sum Replica::sum(ShardId shard) const {
    const auto* found = shards_.find(shard);
    return found == nullptr ? Sum{} : found->sum;
}

std::vector<ShardId> Replica::shards() const {
    std::vector<ShardId> shards;
    for (const auto [shard, rows] : shards_) {
        if (rows.sum.count > 0) shards.push_back(shard);
    }
    return shards;
}

void Replica::drop_shard(ShardId number, Outbox& out) {
    auto* found = shards_.find(number);
    if (found == nullptr) return;
    Drop drop;
    auto& shard = *found;
    while (!shard.rows.empty()) {
        const auto it = shard.rows.begin();
        drop.keys.push_back({it->first.first, it->first.second, it->second.hlc});
        forget(shard, it);
    }
    shards_.erase(number);
    if (!drop.keys.empty()) out.emplace_back(std::move(drop));
}

std::size_t Replica::drop_others(ShardId number, const std::set<Key>& keep, std::uint64_t oldest_ms, Outbox& out) {
    auto* found = shards_.find(number);
    if (found == nullptr) return 0;
    auto& shard = *found;
    Drop drop;
    for (auto it = shard.rows.begin(); it != shard.rows.end();) {
        const auto here = it++;
        const bool other = !here->second.tombstone && !keep.contains(here->first);
        if (!other || hlc_millis(here->second.hlc) >= oldest_ms || staged_.contains(here->first)) continue;
        drop.keys.push_back({here->first.first, here->first.second, here->second.hlc});
        forget(shard, here);
    }
    const auto count = drop.keys.size();
    if (count > 0) out.emplace_back(std::move(drop));
    return count;
}

void Replica::drop_if(const std::function<bool(const Row&)>& over, Outbox& out) {
    Drop drop;
    for (auto [number, shard] : shards_) {
        for (auto it = shard.rows.begin(); it != shard.rows.end();) {
            const auto here = it++;
            if (!over(here->second) || staged_.contains(here->first)) continue;
            drop.keys.push_back({here->first.first, here->first.second, here->second.hlc});
            forget(shard, here);
        }
    }
    if (!drop.keys.empty()) out.emplace_back(std::move(drop));
}

std::vector<std::string> Replica::catalog(std::string_view after, std::size_t limit) const {
    // Those with a mark stand together, and are listed where they would be without it.
    const auto is_marked = [](const auto& entry) { return entry.first.starts_with(kOwnMark); };
    std::vector<std::string> names;
    auto plain = live_.upper_bound(after);
    auto marked = live_.upper_bound(kOwnMark + std::string(after));
    while (names.size() < limit) {
        // What a registry shows to a user name alone (node/mirror/mirrored_sites.h) is nobody else's to know.
        while (plain != live_.end() && (is_marked(*plain) || plain->first.contains('@'))) ++plain;
        const bool own = marked != live_.end() && is_marked(*marked);
        if (!own && plain == live_.end()) break;
        if (!own || (plain != live_.end() && plain->first < marked->first.substr(1))) {
            names.push_back((plain++)->first);
            continue;
        }
        names.push_back((marked++)->first.substr(1));
        if (plain != live_.end() && plain->first == names.back()) ++plain;  // another node mirrors that registry
    }
    return names;
}

}  // namespace fastreg::repo
