#include "wire/repo.h"

#include "wire/pack.h"
#include "wire/shards.h"

namespace fastreg::wire {

namespace {

enum RepoType : std::uint8_t {
    kPut = 0x30,
    kPutAck = 0x31,
    kGet = 0x32,
    kGetReply = 0x33,
    kSummary = 0x34,
    kPull = 0x35,
    kPage = 0x36,
};

constexpr std::size_t kAckTextMax = 512;
constexpr std::uint64_t kGetLimitMax = 100'000;

void write_rows(MapWriter& map, int key, const std::vector<Row>& rows) {
    map.put_list(key, rows, [](MapWriter& w, const Row& r) {
        w.put(1, r.repository).put(2, r.key);
        if (!r.value.empty()) w.put_bytes(3, r.value);
        w.put(4, r.hlc).put(5, r.writer);
        if (r.tombstone) w.put_bool(6, true);
    });
}

void write_owners(MapWriter& map, int key, const std::vector<NodeId>& owners) {
    if (owners.empty()) return;
    map.put_list(key, owners, [](MapWriter& w, const NodeId& owner) { w.put(1, owner); });
}

std::vector<NodeId> read_owners(MapReader& in, int key) {
    std::vector<NodeId> owners;
    in.list(key, kOwnersPerShard, [&](MapReader& item) { owners.push_back(item.node_id(1)); });
    return owners;
}

std::vector<Row> read_rows(MapReader& in, int key) {
    std::vector<Row> rows;
    in.list(key, kRowsPerMessageMax, [&](MapReader& item) {
        auto& r = rows.emplace_back();
        r.repository = item.text(1, kRepositoryMax);
        r.key = item.text(2, kRowKeyMax);
        const auto value = item.bytes(3, kRowValueMax);
        r.value.assign(value.begin(), value.end());
        r.hlc = item.number(4);
        r.writer = item.node_id(5);
        r.tombstone = item.boolean(6);
        if (r.repository.empty() || r.key.empty()) item.reject("holds a row without a name");
        if (!r.writer.known() || r.hlc == 0) item.reject("holds a row without a stamp");
        if (r.tombstone && !r.value.empty()) item.reject("holds a deleted row with a value");
    });
    return rows;
}

struct RepoWriter {
    std::uint8_t type = 0;
    MapWriter map;

    void operator()(const RepoPut& m) {
        type = kPut;
        write_rows(map, 1, m.rows);
        if (m.wall_ms != 0) map.put(2, m.wall_ms);
    }
    void operator()(const RepoPutAck& m) {
        type = kPutAck;
        map.put(1, static_cast<std::uint64_t>(m.answer)).put(2, m.newest);
        if (!m.text.empty()) map.put(3, std::string_view(m.text).substr(0, kAckTextMax));
        write_owners(map, 4, m.owners);
        if (m.unready) map.put_bool(5, true);
    }
    void operator()(const RepoGet& m) {
        type = kGet;
        map.put(1, m.repository).put_bool(2, m.range).put(3, m.key).put(4, m.after);
        map.put(5, std::uint64_t{m.limit});
        if (m.follow) map.put_bool(6, true);
    }
    void operator()(const RepoGetReply& m) {
        type = kGetReply;
        map.put(1, static_cast<std::uint64_t>(m.answer));
        write_rows(map, 2, m.rows);
        map.put_bool(3, m.more);
        write_owners(map, 4, m.owners);
    }
    void operator()(const RepoSummary& m) {
        type = kSummary;
        map.put_bool(1, m.reply);
        map.put_list(2, m.items, [](MapWriter& w, const RepoSummary::Item& i) {
            w.put(1, std::uint64_t{i.shard});
            if (i != RepoSummary::Item{i.shard}) w.put(2, i.count).put(3, i.hash);  // most shards are empty
        });
        if (!m.vouched.empty()) map.put_bytes(3, m.vouched);
        if (!m.served.empty()) map.put_bytes(4, m.served);
        if (!m.known.empty()) map.put_bytes(5, m.known);
        if (!m.stood.empty()) map.put_bytes(6, m.stood);
        if (!m.behind.empty()) map.put_bytes(7, m.behind);
        if (m.members != 0) map.put(8, m.members);
        if (m.clock != 0) map.put(9, m.clock);
        if (m.last != 0) map.put(10, m.last);
        if (!m.kept.empty()) map.put_bytes(11, m.kept);
        if (m.leaving) map.put_bool(12, true);
    }
    void operator()(const RepoPull& m) {
        type = kPull;
        map.put_numbers(1, {m.shards.begin(), m.shards.end()});
        if (!m.has_after) return;
        map.put(2, std::uint64_t{m.after_shard}).put(3, m.after_repository).put(4, m.after_key);
    }
    void operator()(const RepoPage& m) {
        type = kPage;
        write_rows(map, 1, m.rows);
        map.put_bool(2, m.more);
    }
};

Bytes read_bits(MapReader& in, int key) {
    const auto bits = in.bytes(key, kRepoSummaryItemsMax / 8);
    return {bits.begin(), bits.end()};
}

RepoMessage read_message(std::uint8_t type, MapReader& in) {
    switch (type) {
        case kPut: return RepoPut{0, read_rows(in, 1), in.number(2, 0, kRepoClockMaxMs)};
        case kPutAck:
            return RepoPutAck{0, static_cast<RepoPutAck::Answer>(in.number(1, 0, 2)), in.number(2),
                              std::string(in.text(3, kAckTextMax)), read_owners(in, 4), in.boolean(5)};
        case kGet: {
            RepoGet m{0, std::string(in.text(1, kRepositoryMax)), in.boolean(2),
                      std::string(in.text(3, kRowKeyMax)), std::string(in.text(4, kRowKeyMax)),
                      static_cast<std::uint32_t>(in.number(5, 1, kGetLimitMax)), in.boolean(6)};
            if (m.repository.empty()) in.reject("asks for a repository without a name");
            if (!m.range && m.key.empty()) in.reject("asks for a row without a key");
            if (m.range && m.follow) in.reject("follows the tags of a range");
            return m;
        }
        case kGetReply:
            return RepoGetReply{0, static_cast<RepoGetReply::Answer>(in.number(1, 0, 2)),
                                read_rows(in, 2), in.boolean(3), read_owners(in, 4)};
        case kSummary: {
            RepoSummary m{0, in.boolean(1), {}, read_bits(in, 3), read_bits(in, 4), read_bits(in, 5), read_bits(in, 6),
                          read_bits(in, 7), in.number(8), in.number(9, 0, kRepoClockMaxMs),
                          in.number(10, 0, kRepoClockMaxMs), read_bits(in, 11), in.boolean(12)};
            in.list(2, kRepoSummaryItemsMax, [&](MapReader& item) {
                m.items.push_back({static_cast<ShardId>(item.number(1, 0, kShardMax)),
                                   item.number(2), item.number(3)});
            });
            return m;
        }
        case kPull: {
            RepoPull m;
            m.shards = read_shards(in, 1);
            m.has_after = in.has(2);
            if (!m.has_after) return m;
            m.after_shard = static_cast<ShardId>(in.number(2, 0, kShardMax));
            m.after_repository = in.text(3, kRepositoryMax);
            m.after_key = in.text(4, kRowKeyMax);
            return m;
        }
        default: return RepoPage{0, read_rows(in, 1), in.boolean(2)};
    }
}

}  // namespace

std::size_t row_cost(const Row& row) {
    return 64 + row.repository.size() + row.key.size() + row.value.size();
}

Status check_row(const Row& row) {
    const auto over = [&](std::string_view part, std::size_t size, std::size_t max) {
        return fail(Errc::too_large, "row of repository '" + row.repository.substr(0, 64) + "': " +
                                         std::string(part) + " of " + std::to_string(size) +
                                         " bytes, at most " + std::to_string(max) + " are kept");
    };
    if (row.repository.empty() || row.key.empty()) {
        return fail(Errc::invalid_argument, "a row needs a repository and a key");
    }
    if (row.repository.size() > kRepositoryMax) {
        return over("name", row.repository.size(), kRepositoryMax);
    }
    if (row.key.size() > kRowKeyMax) return over("key", row.key.size(), kRowKeyMax);
    if (row.value.size() > kRowValueMax) return over("value", row.value.size(), kRowValueMax);
    return {};
}

Status check_kept_row(const Row& row) {
    FR_TRY(check_row(row));
    if (!row.writer.known() || row.hlc == 0) return fail(Errc::invalid_argument, "a row has no stamp");
    if (row.tombstone && !row.value.empty()) return fail(Errc::invalid_argument, "a deleted row has a value");
    return {};
}

Frame encode(const RepoMessage& message) {
    RepoWriter writer;
    std::visit(writer, message);
    const auto request = std::visit([](const auto& m) { return m.request; }, message);
    return {writer.type, 0, request, writer.map.finish()};
}

Result<RepoMessage> decode_repo(const Frame& frame) {
    if (frame.type < kPut || frame.type > kPage) {
        return fail(Errc::unsupported,
                    "repository message of unknown type " + std::to_string(frame.type));
    }
    FR_TRY_ASSIGN(auto in, MapReader::parse(frame.body));
    auto message = read_message(frame.type, in);
    FR_TRY(in.status());
    std::visit([&](auto& m) { m.request = frame.request; }, message);
    return message;
}

}  // namespace fastreg::wire
