#include "transport/rdma/pools.h"

#include <cerrno>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "transport/rdma/slot_size.h"

namespace fastreg::transport::rdma {
namespace {

constexpr std::string_view kRaise =
    "raise the limit of locked memory (LimitMEMLOCK=infinity, --ulimit memlock=-1 --cap-add=IPC_LOCK, or ulimit -l "
    "unlimited)";

constexpr std::string_view kGiveMemory =
    "give the machine or the container (--memory, MemoryMax=) more memory: RDMA takes a quarter of what is free";

/// Those that are not left out; one whose port is down comes behind those that work.
std::vector<DeviceIndex> used_devices(const Verbs& verbs) {
    std::vector<DeviceIndex> used;
    for (const bool active : {true, false}) {
        for (DeviceIndex i = 0; i < verbs.devices().size(); ++i) {
            const Device& device = verbs.devices()[i];
            if (device.left_out.empty() && device.active == active) used.push_back(i);
        }
    }
    return used;
}

std::unexpected<Error> not_allowed(std::size_t landing_min, int os_errno) {
    return fail(Errc::permission_denied,
                "pinning the memory of " + std::to_string(landing_min) + " RDMA slots of 4 MiB is not allowed; " +
                    std::string(kRaise),
                os_errno);
}

/// `fitting`: as many as the free memory has room for.
void say_if_fewer(Slots wanted, Slots fitting, Slots got) {
    if (got == wanted) return;
    const bool by_limit = got != fitting;
    log::warn("rdma.fewer_slots", {{"wanted", wanted.landing},
                                   {"wanted_sources", wanted.source},
                                   {"landing_slots", got.landing},
                                   {"source_slots", got.source},
                                   {"do", std::string(by_limit ? kRaise : kGiveMemory)}});
}

}  // namespace

Result<Pools> pin_pools(Verbs& verbs, Slots asked, std::size_t landing_min, const LockedMemory& memory,
                        const std::function<void()>& on_slot_freed) {
    const Slots wanted = slots_in_memory(memory.free, asked, landing_min);
    if (wanted.landing == 0) {
        return fail(Errc::no_space, human_bytes(memory.free) + " of memory are free, too little for RDMA slots; " +
                                        std::string(kGiveMemory));
    }
    const bool limited = !memory.may_exceed && memory.limit != LockedMemory::kUnlimited;
    const auto first_try = [&](std::size_t devices) {
        return limited ? slots_within(memory.limit, wanted, landing_min, devices) : wanted;
    };
    std::vector<DeviceIndex> used = used_devices(verbs);
    if (limited) {
        const std::size_t room_for = devices_within(memory.limit, wanted, landing_min, used.size());
        if (room_for == 0) return not_allowed(landing_min, ENOMEM);
        for (; used.size() > room_for; used.pop_back()) {
            verbs.leave_out(used.back(), "the limit of locked memory, " + human_bytes(memory.limit) +
                                             ", has no room for one more RDMA device; " + std::string(kRaise));
        }
    }
    for (Slots slots = first_try(used.size());;) {
        Pools pools{LandingPool::create(slots.landing, kSlotBytes, on_slot_freed),
                    SourcePool::create(slots.source, kSlotBytes)};
        std::vector<Refusal> refused;
        if (pools.landing && pools.sources) {
            refused = verbs.register_memory(pools.landing->memory(), pools.sources->memory(), kSlotBytes);
            if (refused.empty()) {
                say_if_fewer(asked, wanted, slots);
                return pools;
            }
        }
        if (const Slots half = half_of(slots, landing_min); half != slots) {
            slots = half;
            continue;
        }
        if (refused.empty()) {
            return fail(Errc::no_space, "no memory for the RDMA slots; lower rdma.landing-slots and rdma.source-slots");
        }
        if (refused.size() >= used.size()) return not_allowed(landing_min, refused.front().why.os_errno);
        for (const Refusal& each : refused) {
            verbs.leave_out(each.device, describe(each.why) + "; " + std::string(kRaise));
        }
        used = used_devices(verbs);
        slots = first_try(used.size());
    }
}

}  // namespace fastreg::transport::rdma
