// What no device of a test machine does: the answers of libibverbs and librdmacm are changed on their way. A function
// of the program stands in front of the library's of the same name.
#include <dlfcn.h>
#include <infiniband/verbs.h>
#include <rdma/rdma_cma.h>

#include <cerrno>
#include <optional>

#include "real_rig.h"

namespace {

struct {
    std::string sick;           // this device, or "*", has no protection domains
    std::uint8_t port = 0;      // addresses lead to this one
    std::uint32_t vendor = 0;   // of all devices
    std::uint8_t ack_timeout = 0;  // the last one that was set
    std::optional<std::uint8_t> tos;
    bool nameless = false;      // devices are shown without their verbs, as one without a GUID is
    int resolved = 0;           // addresses that librdmacm was asked for
} changed;  // NOLINT

/// The library's own.
template <class Function>
Function* next(const char* name, Function*) {
    return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

}  // namespace

extern "C" {

ibv_pd* ibv_alloc_pd(ibv_context* context) {
    if (changed.sick == "*" || changed.sick == ibv_get_device_name(context->device)) {
        errno = EIO;
        return nullptr;
    }
    return next("ibv_alloc_pd", ibv_alloc_pd)(context);
}

int ibv_query_device(ibv_context* context, ibv_device_attr* about) {
    const int failed = next("ibv_query_device", ibv_query_device)(context, about);
    if (changed.vendor != 0) about->vendor_id = changed.vendor;
    return failed;
}

int rdma_bind_addr(rdma_cm_id* id, sockaddr* address) {
    const int failed = next("rdma_bind_addr", rdma_bind_addr)(id, address);
    if (changed.port != 0) id->port_num = changed.port;
    if (changed.nameless) id->verbs = nullptr;
    return failed;
}

int rdma_resolve_addr(rdma_cm_id* id, sockaddr* from, sockaddr* to, int ms) {
    ++changed.resolved;
    return next("rdma_resolve_addr", rdma_resolve_addr)(id, from, to, ms);
}

int rdma_set_option(rdma_cm_id* id, int level, int name, void* value, size_t size) {
    if (level == RDMA_OPTION_ID && name == RDMA_OPTION_ID_ACK_TIMEOUT) {
        changed.ack_timeout = *static_cast<std::uint8_t*>(value);
    }
    if (level == RDMA_OPTION_ID && name == RDMA_OPTION_ID_TOS) changed.tos = *static_cast<std::uint8_t*>(value);
    return next("rdma_set_option", rdma_set_option)(id, level, name, value, size);
}

}  // extern "C"

namespace fastreg::transport::rdma::test {
namespace {

/// As it was, whatever becomes of a story.
struct Changes {
    ~Changes() { changed = {}; }
};

bool has_address(const Device& device) { return std::ranges::count(device.addresses, device_address()) > 0; }

TEST_CASE("a device that fails when it is opened is left out, and chunks go over the other one") {
    // One sick card of two turned RDMA off for both.
    const Changes until_the_end;
    const auto devices = real_verbs()->devices();
    REQUIRE(devices.size() == 2);
    const DeviceIndex other = has_address(devices[0]) ? 1 : 0;
    changed.sick = devices[other].name;
    RealWorld world;
    const Device& sick = world.a.the_verbs->devices()[other];
    CHECK(sick.left_out.contains("preparing the RDMA device " + sick.name));
    CHECK(world.a.counters.devices_failed == 1);
    CHECK(world.a.counters.devices_left_out == 0);
    world.b.file = std::make_shared<MemoryFile>(pattern(kBigChunk));
    world.connect();
    const auto got = sink();
    world.a.engine->fetch(world.clock.now(), world.a.order(world.b, 1, got));
    REQUIRE(world.until([&] { return world.a.done.contains(1); }));
    CHECK(got->bytes() == pattern(kBigChunk));

    changed.sick = "*";
    const auto none = IbVerbs::open({});
    REQUIRE_FALSE(none);
    CHECK(none.error().what.find("preparing the RDMA device") != std::string::npos);
}

TEST_CASE("an address of a device's second port is told to nobody by itself") {
    // Whether that port is up is not looked at: peers would be sent to a dead one.
    const Changes until_the_end;
    CHECK(std::ranges::any_of(real_verbs()->devices(), has_address));
    changed.port = 2;
    const auto devices = real_verbs()->devices();
    CHECK(std::ranges::none_of(devices, has_address));
    CHECK(std::ranges::any_of(devices, [](const Device& device) {
        return std::ranges::count(device.unwatched, device_address()) > 0;
    }));
}

TEST_CASE("an acknowledgement is waited for longer where all devices are software, unless it is said how long") {
    const Changes until_the_end;
    const auto used = [](std::uint8_t wanted) {
        auto verbs = IbVerbs::open({.ack_timeout = wanted});
        REQUIRE(verbs);
        REQUIRE((*verbs)->begin_connect({device_address(), 1}));
        return int{changed.ack_timeout};
    };
    CHECK(used(0) == 18);
    CHECK(used(9) == 9);
    changed.vendor = 0x2c9;
    CHECK(used(0) == 14);
}

TEST_CASE("an address behind a device without a GUID is not resolved") {
    // librdmacm crashed on it, and the whole registry with it: virtual functions have none until they get a MAC.
    const Changes until_the_end;
    auto verbs = IbVerbs::open({.ack_timeout = 18});
    REQUIRE(verbs);
    REQUIRE((*verbs)->begin_connect({device_address(), 1}));
    CHECK(changed.resolved == 1);
    changed.nameless = true;
    const auto refused = (*verbs)->begin_connect({device_address(), 1});
    REQUIRE_FALSE(refused);
    CHECK(refused.error().what.find("has no GUID") != std::string::npos);
    CHECK(changed.resolved == 1);
}

TEST_CASE("a type of service that was asked for is the connection's, and the system's stays where none was") {
    const Changes until_the_end;
    const auto used = [](std::uint8_t wanted) {
        changed.tos.reset();
        auto verbs = IbVerbs::open({.ack_timeout = 18, .tos = wanted});
        REQUIRE(verbs);
        REQUIRE((*verbs)->begin_connect({device_address(), 1}));
        return changed.tos;
    };
    CHECK(used(0) == std::nullopt);
    CHECK(used(104) == 104);  // 26 << 2, the class that lossless queues are mostly given to
}

}  // namespace
}  // namespace fastreg::transport::rdma::test
