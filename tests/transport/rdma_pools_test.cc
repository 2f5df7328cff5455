// Memory that devices refuse: which of them a node goes on with, and that nothing is kept of the others.
#include "rdma_rig.h"

namespace fastreg::transport::rdma::test {
namespace {

constexpr LockedMemory kNoLimit{LockedMemory::kUnlimited, true};
constexpr std::uint64_t kMiB = 1U << 20U;

/// Soft-RoCE and Soft-iWARP in one machine, as the kernel shows them.
struct TwoDevices {
    explicit TwoDevices(std::size_t count = 2) {
        if (count == 2) verbs.add_device("fake1", LinkLayer::iwarp, "10.1.0.1");
    }
    Result<Pools> pin(Slots wanted, const LockedMemory& memory = kNoLimit) {
        return pin_pools(verbs, wanted, 16, memory, [] {});
    }
    [[nodiscard]] const std::string& why(DeviceIndex device) const { return verbs.devices()[device].left_out; }

    FakeFabric fabric;
    FakeVerbs verbs{fabric};
};

TEST_CASE("a device that refuses its memory is left out, and the others get all that was wanted") {
    // Soft iWARP heeds no CAP_IPC_LOCK: its refusal alone turned RDMA off for every device.
    for (const DeviceIndex refusing : {DeviceIndex{0}, DeviceIndex{1}}) {
        TwoDevices machine;
        machine.verbs.deny_memory(refusing, 8 * kMiB);
        const auto pools = machine.pin({64, 32});
        REQUIRE(pools);
        CHECK(pools->landing->count() == 64);
        CHECK(machine.verbs.registered(1 - refusing) == 96 * kSlotBytes);
        CHECK(machine.why(1 - refusing).empty());
        CHECK(machine.why(refusing).find("pinning memory for RDMA") != std::string::npos);
        CHECK(machine.why(refusing).find("memlock=-1") != std::string::npos);
        CHECK_FALSE(machine.verbs.devices()[refusing].works());
        CHECK(machine.verbs.registered(refusing) == 0);
        CHECK_FALSE(machine.verbs.prepared(refusing));
    }
}

TEST_CASE("fewer slots come before fewer devices") {
    TwoDevices machine;
    machine.verbs.deny_memory(1, (16 + 8) * kSlotBytes);
    const auto pools = machine.pin({64, 32});
    REQUIRE(pools);
    CHECK(pools->landing->count() == 16);
    CHECK(pools->sources->count() == 8);
    for (DeviceIndex i = 0; i < 2; ++i) {
        CHECK(machine.why(i).empty());
        CHECK(machine.verbs.registered(i) == 24 * kSlotBytes);
    }
}

TEST_CASE("a pool that has its fewest slots is not halved, and the other one still is") {
    // Lowering rdma.landing-slots turned RDMA off where the larger pools had fitted.
    TwoDevices machine;
    machine.verbs.deny_memory(1, (16 + 16) * kSlotBytes);
    const auto pools = machine.pin({16, 64});
    REQUIRE(pools);
    CHECK(pools->landing->count() == 16);
    CHECK(pools->sources->count() == 16);
    CHECK(machine.why(1).empty());
}

TEST_CASE("when every device refuses there is no RDMA, and the error names the limit") {
    for (const std::size_t count : {std::size_t{1}, std::size_t{2}}) {
        TwoDevices machine(count);
        for (DeviceIndex i = 0; i < count; ++i) machine.verbs.deny_memory(i);
        const auto pools = machine.pin({64, 32});
        REQUIRE_FALSE(pools);
        CHECK(pools.error().code == Errc::permission_denied);
        CHECK(pools.error().what.find("LimitMEMLOCK=infinity") != std::string::npos);
        for (DeviceIndex i = 0; i < count; ++i) CHECK(machine.verbs.registered(i) == 0);
    }
}

TEST_CASE("a limit with room for one device is spent on one that works, before any memory is pinned") {
    const LockedMemory room_for_one{(24 * kChunkSizeMax) + 32 * kMiB, false};
    TwoDevices both_up;
    REQUIRE(both_up.pin({64, 32}, room_for_one));
    CHECK(both_up.why(0).empty());
    CHECK(both_up.why(1).find("128 MiB") != std::string::npos);
    CHECK(both_up.verbs.registered(0) == 24 * kSlotBytes);
    TwoDevices first_down;
    first_down.verbs.set_active(0, false);
    REQUIRE(first_down.pin({64, 32}, room_for_one));
    CHECK(first_down.why(1).empty());
    CHECK_FALSE(first_down.why(0).empty());
    TwoDevices no_room;
    CHECK_FALSE(no_room.pin({64, 32}, {room_for_one.limit - 1, false}));
    // Whoever may exceed the limit is not held to it.
    TwoDevices may_exceed;
    const auto pools = may_exceed.pin({64, 32}, {room_for_one.limit, true});
    REQUIRE(pools);
    CHECK(pools->landing->count() == 64);
}

TEST_CASE("where little memory is free the pools are smaller, or there is no RDMA, whatever may be pinned") {
    LockedMemory memory = kNoLimit;
    memory.free = 1000 * kMiB;
    TwoDevices machine;
    const auto pools = machine.pin({128, 64}, memory);
    REQUIRE(pools);
    CHECK(pools->landing->count() == 32);
    CHECK(machine.verbs.registered(1) == 48 * kSlotBytes);
    memory.free = 500 * kMiB;
    TwoDevices container;
    const auto none = container.pin({128, 64}, memory);
    REQUIRE_FALSE(none);
    CHECK(none.error().code == Errc::no_space);
    CHECK(none.error().what.find("500 MiB of memory are free") != std::string::npos);
    CHECK(container.why(0).empty());
}

TEST_CASE("over a device that is left out nobody connects, either way, and over the other one chunks go on") {
    // Its domains are gone: a queue made on it would end the program.
    RdmaWorld world;
    const auto with_second = [](FakeVerbs& verbs) { verbs.add_device("fake1", LinkLayer::iwarp, "10.1.0.1"); };
    RdmaNode& a = world.add(1, {}, LinkLayer::roce, with_second);
    RdmaNode& b = world.add(2, {}, LinkLayer::roce, [&](FakeVerbs& verbs) {
        with_second(verbs);
        verbs.deny_memory(1);
    });
    const Endpoint second_of_a{"10.1.0.3", 9999};
    const Endpoint second_of_b{"10.1.0.4", 9999};
    REQUIRE(a.engine->listen(second_of_a));
    REQUIRE(b.engine->listen(second_of_b));
    CHECK(a.counters.devices_left_out == 0);
    CHECK(b.counters.devices_left_out == 1);

    a.engine->connect(a.now, b.id, second_of_b);
    world.pump();
    CHECK(a.downs == 1);
    CHECK(a.why == "refused: the RDMA device fake1 is left out there");
    b.engine->connect(b.now, a.id, second_of_a);
    world.pump();
    CHECK(b.downs == 1);
    CHECK(b.why.contains("the RDMA device fake1 is left out: pinning memory"));
    world.pass(3s);
    for (const RdmaNode* each : {&a, &b}) {
        CHECK(each->engine->links() == 0);
        CHECK(each->verbs.open_connections() == 0);
    }

    b.file = std::make_shared<MemoryFile>(pattern(kBigChunk));
    world.connect(a, b);
    const auto fetched = [&](RequestId request) {
        const auto got = sink();
        a.engine->fetch(a.now, a.order(b, request, got));
        world.pump();
        return got->bytes() == pattern(kBigChunk);
    };
    CHECK(fetched(1));
    // Taken out of the machine it takes nothing along.
    b.verbs.remove_device(1);
    world.pump();
    CHECK(fetched(2));
    CHECK(a.downs == 1);
    CHECK_FALSE(b.verbs.has_queues(1));
    CHECK(b.verbs.has_queues(0));
}

}  // namespace
}  // namespace fastreg::transport::rdma::test
