// A node that reads back less than it wrote forgets an owner, or that it was away for days; one that reads more than
// it may believes a disk that lies.
#include "node/core/peer_records.h"

#include <doctest/doctest.h>

#include "wire/pack.h"
#include "wire/repo.h"

using namespace fastreg;
using namespace fastreg::node;

namespace {

NodeId numbered(int n) {
    NodeId id;
    id.bytes[0] = static_cast<std::byte>(n);
    return id;
}

constexpr BootEpoch kRun = 7;

repo::Memory memory() {
    repo::Memory memory;
    memory.clock_ms = 1'700'000'000'123;
    memory.contact_ms = 1'700'000'000'100;
    memory.ran_ms = 1'700'000'000'050;
    memory.told[numbered(2)] = {1, 2, 3};
    memory.told[numbered(3)] = {wire::kRepoClockMaxMs, 0x0102030405, 1'700'000'000'000};
    memory.gaps = {{5, 9}, {1'600'000'000'000, 1'650'000'000'000}};
    memory.since[0] = 1;
    memory.since[4095] = 1'699'999'999'999;
    return memory;
}

repo::Memory read_back(const Bytes& value, BootEpoch last) {
    repo::Memory back;
    decode_presence({numbered(1), value}, last, back);
    return back;
}

bool same(const repo::Memory::Told& a, const repo::Memory::Told& b) {
    return a.theirs == b.theirs && a.mine == b.mine && a.wall == b.wall;
}

}  // namespace

TEST_CASE("what a node knows of its own presence is read back as it was written") {
    const auto before = memory();
    const auto back = read_back(encode_presence(before, kRun), kRun);
    CHECK(back.clock_ms == before.clock_ms);
    CHECK(back.contact_ms == before.contact_ms);
    CHECK(back.ran_ms == before.ran_ms);
    CHECK(back.gaps == before.gaps);
    REQUIRE(back.told.size() == 2);
    for (const auto& [node, clocks] : before.told) CHECK(same(back.told.at(node), clocks));
    // In whole minutes, later rather than earlier: it never claims to have kept a shard for longer than it did.
    REQUIRE(back.since.size() == 2);
    for (const auto [shard, since] : before.since) {
        REQUIRE(back.since.find(shard) != nullptr);
        CHECK(*back.since.find(shard) > since);
        CHECK(*back.since.find(shard) <= since + 60'000);
    }
}

TEST_CASE("since when a node kept its shards is of its last run only, its clocks are of any") {
    const auto back = read_back(encode_presence(memory(), kRun), kRun + 1);
    CHECK(back.since.empty());
    CHECK(back.told.size() == 2);
    CHECK(back.clock_ms == memory().clock_ms);
}

TEST_CASE("a record of a node's presence that is cut or wrong says nothing") {
    const auto whole = encode_presence(memory(), kRun);
    for (std::size_t size = 0; size < whole.size(); size += size < 200 ? 1 : 997) {
        const auto back = read_back(Bytes(whole.begin(), whole.begin() + static_cast<std::ptrdiff_t>(size)), kRun);
        CHECK(back.clock_ms == 0);
        CHECK(back.told.empty());
        CHECK(back.since.empty());
    }
    // A clock of ten thousand years and more would never be passed by any other.
    auto late = memory();
    late.clock_ms = wire::kRepoClockMaxMs + 1;
    CHECK(read_back(encode_presence(late, kRun), kRun).clock_ms == 0);
    late = memory();
    late.told[numbered(2)].wall = wire::kRepoClockMaxMs + 1;
    const auto back = read_back(encode_presence(late, kRun), kRun);
    CHECK(back.told.size() == 1);
    CHECK(back.told.contains(numbered(3)));
}

TEST_CASE("a peer is read back with the shards that it shares, but only those of the last run") {
    Member member;
    member.id = numbered(2);
    member.name = "worker-2";
    member.zone = "rack 4";
    member.gossip = *Endpoint::parse("10.0.0.2:7946");
    member.transfer = *Endpoint::parse("10.0.0.2:9998");
    member.http = *Endpoint::parse("10.0.0.2:5000");
    member.boot_epoch = 7;
    Bytes shards;
    wire::RepoSummary::set_bit(shards, 4095);
    const store::PeerRecord record{member.id, encode_peer(member, shards, kRun)};

    const auto back = decode_peer(record);
    REQUIRE(back.has_value());
    CHECK(back->id == member.id);
    CHECK(back->name == member.name);
    CHECK(back->zone == member.zone);
    CHECK(back->gossip == member.gossip);
    CHECK(back->transfer == member.transfer);
    CHECK(back->http == member.http);
    CHECK(back->boot_epoch == 7);
    CHECK(decode_whole(record, kRun) == shards);
    CHECK(decode_whole(record, kRun + 1).empty());
    CHECK(decode_whole({member.id, encode_peer(member, {}, kRun)}, kRun).empty());
    CHECK_FALSE(decode_missed(record).has_value());
}

TEST_CASE("who is missed is dialled and owns nothing, and this node itself is no peer") {
    const store::PeerRecord missed{numbered(2), encode_missed({"worker-2", 90s, {"10.0.0.2", 7946}})};
    CHECK_FALSE(decode_peer(missed).has_value());
    const auto back = decode_missed(missed);
    REQUIRE(back.has_value());
    CHECK(back->name == "worker-2");
    CHECK(back->missed == 90s + 1ms);  // 0 means that the record has none
    CHECK(back->gossip == Endpoint{"10.0.0.2", 7946});
    CHECK(back->epoch == 0);  // as older versions write it
    CHECK(decode_missed({numbered(2), encode_missed({"worker-2", 90s, {"10.0.0.2", 7946}, 5})})->epoch == 5);
    CHECK_FALSE(decode_peer({numbered(1), encode_presence(memory(), kRun)}).has_value());
}
