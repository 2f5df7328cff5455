#include "transport/rdma/ibverbs.h"

#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/capability.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "transport/rdma/ibverbs_impl.h"

namespace fastreg::transport::rdma {
namespace {

/// Larger regions are slow to reach for some devices, and truncated by others.
constexpr std::size_t kRegionMax = std::size_t{1} << 30U;
/// Each landing slot is a region of its own, so that the device refuses a peer that writes beyond the one it was
/// granted. With more slots than this some share one: a device has so many regions, and this node takes an eighth of
/// them at most.
constexpr std::size_t kLandingRegionsMax = 1024;
constexpr std::size_t kShareOfRegions = 8;

/// Who is not root may pin beyond RLIMIT_MEMLOCK where the program's file permits CAP_IPC_LOCK (Dockerfile.rdma) and
/// the container has it, but only once it takes the capability up. Of the calling thread alone, and before it opens a
/// device: the kernel refuses a descriptor of RDMA to a thread whose capabilities are others than when it was opened.
void take_up_ipc_lock() {
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
    constexpr std::uint32_t lock = 1U << CAP_IPC_LOCK;
    if (::syscall(SYS_capget, &header, sets.data()) != 0) return;
    // Not again where it is in effect, as for root: setting the same counts as a change too.
    if ((sets[0].permitted & lock) == 0 || (sets[0].effective & lock) != 0) return;
    sets[0].effective |= lock;
    (void)::syscall(SYS_capset, &header, sets.data());
}

/// Of a packet's acknowledgement: 67 ms, tried 8 times, are half a second until a dead peer is given up. A processor
/// that plays the device may be away for longer.
constexpr std::uint8_t kAckTimeout = 14;
constexpr std::uint8_t kAckTimeoutOfSoftware = 18;

/// Soft-RoCE (0 before Linux 5.12) and Soft-iWARP, however their devices are named.
bool is_software(std::uint32_t vendor) { return vendor == 0xffffff || vendor == 0 || vendor == 0x626d74; }

std::uint32_t bytes_of(ibv_mtu mtu) { return 128U << static_cast<unsigned>(mtu); }

}  // namespace

Status Regions::add(ibv_pd* pd, std::span<std::byte> memory, std::size_t each, int access) {
    for (std::size_t at = 0; at < memory.size(); at += each) {
        const auto part = memory.subspan(at, std::min(each, memory.size() - at));
        Mr mr(ibv_reg_mr(pd, part.data(), part.size(), access));
        if (!mr) return verbs_failed("pinning " + human_bytes(memory.size()) + " of memory for RDMA");
        regions_.push_back(std::move(mr));
    }
    begin_ = memory.data();
    each_ = each;
    return {};
}

void set_nonblocking(int fd) {
    const int flags = ::fcntl(fd, F_GETFL);
    if (flags >= 0) (void)::fcntl(fd, F_SETFL, flags | O_NONBLOCK);
}

std::string address_text(const sockaddr* address) {
    std::array<char, NI_MAXHOST> host{};
    const socklen_t size = address->sa_family == AF_INET6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
    if (::getnameinfo(address, size, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) != 0) return {};
    return host.data();
}

IbVerbs::Impl::~Impl() {
    // To end one that the kernel still connects would hold a node that stops for up to 10 s, before its store is
    // closed: such ones, and their channel, end with the process.
    static std::vector<Conn>& left = *new std::vector<Conn>;
    bool some_left = false;
    while (!conns.empty()) {
        auto conn = std::move(conns.extract(conns.begin()).mapped());
        if (conn.connecting) {
            some_left = true;
            left.push_back(std::move(conn));
            continue;
        }
        (void)drop_queue(conn);
    }
    parked.clear();
    listener.reset();
    handles.clear();
    some_left ? (void)channel.release() : channel.reset();
    if (contexts != nullptr) rdma_free_devices(contexts);
}

Status IbVerbs::Impl::open_device(ibv_context* context) {
    Device device;
    device.name = ibv_get_device_name(context->device);
    OneDevice handle;
    handle.context = context;
    set_nonblocking(context->async_fd);
    Status prepared = prepare(handle, device);
    if (!prepared) {
        device.left_out = describe(prepared.error());
        handle.let_go();
    }
    devices.push_back(std::move(device));
    handles.push_back(std::move(handle));
    return prepared;
}

Status IbVerbs::Impl::prepare(OneDevice& handle, Device& device) {
    ibv_context* const context = handle.context;
    ibv_device_attr about{};
    ibv_port_attr port{};
    if (ibv_query_device(context, &about) != 0 || ibv_query_port(context, 1, &port) != 0) {
        return verbs_failed("asking the RDMA device " + device.name);
    }
    device.layer = context->device->transport_type == IBV_TRANSPORT_IWARP ? LinkLayer::iwarp
                   : port.link_layer == IBV_LINK_LAYER_INFINIBAND         ? LinkLayer::infiniband
                                                                          : LinkLayer::roce;
    device.active = port.state == IBV_PORT_ACTIVE;
    handle.software = is_software(about.vendor_id);
    const auto regions = static_cast<std::size_t>(std::max(about.max_mr, 0));
    handle.regions_max = std::clamp<std::size_t>(regions / kShareOfRegions, 1, kLandingRegionsMax);
    device.mtu = bytes_of(port.active_mtu);
    device.message_max = port.max_msg_sz;
    handle.landing_pd.reset(ibv_alloc_pd(context));
    handle.source_pd.reset(ibv_alloc_pd(context));
    handle.completions.reset(ibv_create_comp_channel(context));
    if (!handle.landing_pd || !handle.source_pd || !handle.completions) {
        return verbs_failed("preparing the RDMA device " + device.name);
    }
    set_nonblocking(handle.completions->fd);
    return {};
}

void IbVerbs::Impl::find_addresses() {
    ifaddrs* all = nullptr;
    if (none_left || ::getifaddrs(&all) != 0) return;
    for (Device& device : devices) {
        device.addresses.clear();
        device.unwatched.clear();
    }
    for (const ifaddrs* at = all; at != nullptr; at = at->ifa_next) {
        if (at->ifa_addr == nullptr || (at->ifa_flags & IFF_LOOPBACK) != 0) continue;
        const int family = at->ifa_addr->sa_family;
        if (family != AF_INET && family != AF_INET6) continue;
        if (family == AF_INET6 &&
            IN6_IS_ADDR_LINKLOCAL(&reinterpret_cast<const sockaddr_in6*>(at->ifa_addr)->sin6_addr) != 0) {
            continue;
        }
        rdma_cm_id* raw = nullptr;
        if (rdma_create_id(channel.get(), &raw, nullptr, RDMA_PS_TCP) != 0) continue;
        CmId id(raw);
        if (rdma_bind_addr(raw, at->ifa_addr) != 0 || raw->verbs == nullptr) continue;
        const auto index = index_of(raw->verbs);
        if (!index || handles[*index].removed) continue;
        // Of the other ports nobody looks whether they are up: see prepare().
        Device& device = devices[*index];
        (raw->port_num == 1 ? device.addresses : device.unwatched).push_back(address_text(at->ifa_addr));
        if (!handles[*index].sentinel) handles[*index].sentinel = std::move(id);
    }
    ::freeifaddrs(all);
}

IbVerbs::IbVerbs(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
IbVerbs::~IbVerbs() = default;

Result<std::unique_ptr<IbVerbs>> IbVerbs::open(Options options) {
    auto impl = std::make_unique<Impl>();
    impl->options = options;
    take_up_ipc_lock();
    int count = 0;
    impl->contexts = rdma_get_devices(&count);
    if (impl->contexts == nullptr || count == 0) {
        return fail(Errc::unsupported,
                    "this machine shows no RDMA device; see `rdma link` and `ibv_devices`, load the driver's modules, "
                    "and in a container pass --device=/dev/infiniband",
                    errno);
    }
    impl->channel.reset(rdma_create_event_channel());
    if (!impl->channel) {
        return verbs_failed("opening /dev/infiniband/rdma_cm (load the module rdma_ucm, and in a container pass "
                            "--device=/dev/infiniband)");
    }
    set_nonblocking(impl->channel->fd);
    Status opened = std::unexpected<Error>(Error{});  // of one, or what the last one said
    for (int i = 0; i < count; ++i) {
        if (Status one = impl->open_device(impl->contexts[i]); one || !opened) opened = std::move(one);
    }
    FR_TRY(opened);
    if (options.ack_timeout == 0) {
        const bool software = std::ranges::all_of(impl->handles, &OneDevice::software);
        impl->options.ack_timeout = software ? kAckTimeoutOfSoftware : kAckTimeout;
    }
    impl->find_addresses();
    return std::unique_ptr<IbVerbs>(new IbVerbs(std::move(impl)));
}

const std::vector<Device>& IbVerbs::devices() const { return impl_->devices; }

std::vector<Refusal> IbVerbs::register_memory(std::span<std::byte> landing, std::span<std::byte> source,
                                              std::size_t slot_size) {
    rlimit limit{};
    if (::getrlimit(RLIMIT_MEMLOCK, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        (void)::setrlimit(RLIMIT_MEMLOCK, &limit);
    }
    impl_->slot_size = slot_size;
    impl_->source_begin = source.data();
    std::vector<Refusal> refused;
    for (DeviceIndex i = 0; i < impl_->handles.size(); ++i) {
        if (!impl_->devices[i].left_out.empty()) continue;
        OneDevice& handle = impl_->handles[i];
        const std::size_t slots = landing.size() / slot_size;
        const std::size_t together = (slots + handle.regions_max - 1) / handle.regions_max;  // slots of one region
        const auto both = [&]() -> Status {
            FR_TRY(handle.landing.add(handle.landing_pd.get(), landing, together * slot_size,
                                      IBV_ACCESS_LOCAL_WRITE | IBV_ACCESS_REMOTE_WRITE));
            return handle.source.add(handle.source_pd.get(), source, kRegionMax / slot_size * slot_size, 0);
        };
        if (auto done = both(); !done) {
            refused.push_back({i, std::move(done).error()});
            handle.clear_memory();  // at once: what it had pinned of them counts against the next one's limit
        }
    }
    if (!refused.empty()) {
        for (OneDevice& handle : impl_->handles) handle.clear_memory();
    }
    return refused;
}

void IbVerbs::leave_out(DeviceIndex device, std::string why) {
    impl_->handles[device].let_go();
    impl_->devices[device].left_out = std::move(why);
}

std::uint32_t IbVerbs::landing_key(DeviceIndex device, const std::byte* place) const {
    return impl_->handles[device].landing.at(place).rkey;
}

int IbVerbs::cm_descriptor() const { return impl_->channel->fd; }
int IbVerbs::completion_descriptor(DeviceIndex device) const {
    const OneDevice& handle = impl_->handles[device];
    return handle.completions ? handle.completions->fd : -1;
}
int IbVerbs::async_descriptor(DeviceIndex device) const {
    const OneDevice& handle = impl_->handles[device];
    return handle.context != nullptr ? handle.context->async_fd : -1;
}

}  // namespace fastreg::transport::rdma
