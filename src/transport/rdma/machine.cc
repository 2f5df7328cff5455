#include "transport/rdma/machine.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>

#include "base/grid.h"
#include "transport/rdma/slot_size.h"
#include "uv/socket.h"

namespace fastreg::transport::rdma {
namespace {

namespace fs = std::filesystem;

/// ib_core comes with any driver; the other three are what libibverbs and librdmacm speak to.
constexpr std::string_view kModules[] = {"ib_core", "ib_uverbs", "rdma_cm", "rdma_ucm"};
constexpr std::size_t kTextMax = 64U << 10U;
constexpr unsigned kCapIpcLock = 14;
constexpr std::size_t kSourceSlotsMin = 8;
/// Of the memory that is free. Three nodes that start at once on a machine leave it a quarter.
constexpr std::uint64_t kShareOfFree = 4;

std::string trimmed(std::string_view text) {
    constexpr std::string_view kBlanks = " \t\r\n";
    const auto first = text.find_first_not_of(kBlanks);
    if (first == std::string_view::npos) return {};
    return std::string(text.substr(first, text.find_last_not_of(kBlanks) - first + 1));
}

/// The files of sysfs are a line each; what is not there or cannot be read is "".
std::string text_of(const std::string& path) {
    std::ifstream in(path, std::ios::binary);
    std::string text(kTextMax, '\0');
    in.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(std::max<std::streamsize>(in.gcount(), 0)));
    return trimmed(text);
}

std::vector<std::string> names_in(const std::string& folder) {
    std::vector<std::string> names;
    std::error_code error;
    for (fs::directory_iterator at(folder, error), end; !error && at != end; at.increment(error)) {
        names.push_back(at->path().filename());
    }
    std::sort(names.begin(), names.end());
    return names;
}

std::vector<std::string> missing_modules(const std::string& root) {
    std::vector<std::string> missing;
    std::string loaded = "\n";
    std::ifstream in(root + "/proc/modules");
    for (std::string line; std::getline(in, line);) loaded += line.substr(0, line.find(' ')) + "\n";
    std::error_code ignored;
    for (const std::string_view module : kModules) {
        const std::string name(module);
        // What is built into the kernel is not in the list of modules.
        if (loaded.contains("\n" + name + "\n")) continue;
        if (!fs::exists(root + "/sys/module/" + name, ignored)) missing.push_back(name);
    }
    return missing;
}

SystemDevice device_at(const std::string& root, const std::string& name) {
    const std::string folder = root + "/sys/class/infiniband/" + name;
    SystemDevice device;
    device.name = name;
    device.state = state_word(text_of(folder + "/ports/1/state"));
    device.link_layer = text_of(folder + "/ports/1/link_layer");
    device.rate = text_of(folder + "/ports/1/rate");
    device.interface = text_of(folder + "/ports/1/gid_attrs/ndevs/0");
    // An iWARP device of no hardware that is named otherwise is taken for a card: the word is a hint.
    device.soft_iwarp = name.starts_with("siw");
    const std::string verbs = root + "/sys/class/infiniband_verbs";
    for (const std::string& file : names_in(verbs)) {
        if (text_of(verbs + "/" + file + "/ibdev") == name) device.file = "/dev/infiniband/" + file;
    }
    return device;
}

std::optional<std::uint64_t> number_in(std::string_view text) {
    std::uint64_t number = 0;
    const auto read = std::from_chars(text.data(), text.data() + text.size(), number, 10);
    return read.ec == std::errc() ? std::optional(number) : std::nullopt;
}

/// Of a file whose lines are names and numbers.
std::optional<std::uint64_t> field_of(const std::string& path, std::string_view name) {
    std::istringstream lines(text_of(path));
    for (std::string line; std::getline(lines, line);) {
        if (line.starts_with(name)) return number_in(trimmed(std::string_view(line).substr(name.size())));
    }
    return std::nullopt;
}

/// What a control group may still take; the page cache that is counted to it is what the kernel takes back first.
std::uint64_t room_of_group(const std::string& folder, const char* limit_file, const char* usage_file) {
    const auto limit = number_in(text_of(folder + limit_file));
    const auto usage = number_in(text_of(folder + usage_file));
    if (!limit || !usage) return LockedMemory::kUnlimited;  // "max", or no such group
    const auto cached = [&](const std::string& name) {  // version 1 says it with the groups below only as "total_"
        const std::string file = folder + "/memory.stat";
        return field_of(file, "total_" + name).value_or(field_of(file, name).value_or(0));
    };
    const std::uint64_t cache = cached("active_file ") + cached("inactive_file ");
    return *limit - std::min(*limit, *usage - std::min(*usage, cache));
}

/// What ZFS gives back of its cache when others want memory. MemAvailable leaves it out.
std::uint64_t cache_of_zfs(const std::string& root) {
    std::istringstream lines(text_of(root + "/proc/spl/kstat/zfs/arcstats"));
    std::uint64_t size = 0;
    std::uint64_t least = 0;
    for (std::string line; std::getline(lines, line);) {  // name, type, number
        std::istringstream fields(line);
        std::string name;
        std::string type;
        std::uint64_t number = 0;
        if (!(fields >> name >> type >> number)) continue;
        if (name == "size") size = number;
        if (name == "c_min") least = number;
    }
    return size - std::min(size, least);
}

DeviceFile try_to_open(const std::string& root, const std::string& path) {
    const uv::Fd fd(::open((root + path).c_str(), O_RDWR | O_CLOEXEC | O_NONBLOCK));
    return {path, fd ? 0 : errno};
}

}  // namespace

std::uint64_t free_memory(const std::string& root) {
    std::uint64_t free = LockedMemory::kUnlimited;
    if (const auto kib = field_of(root + "/proc/meminfo", "MemAvailable:")) free = *kib * 1024 + cache_of_zfs(root);
    // "0::/PATH" (version 2), "9:memory:/PATH" (version 1). A container may see its own group as the top.
    std::istringstream groups(text_of(root + "/proc/self/cgroup"));
    for (std::string line; std::getline(groups, line);) {
        const bool second = line.starts_with("0::");
        const auto slash = line.find('/');
        if (slash == std::string::npos || (!second && !line.contains(":memory:"))) continue;
        const std::string top = root + "/sys/fs/cgroup" + (second ? "" : "/memory");
        const char* const limit = second ? "/memory.max" : "/memory.limit_in_bytes";
        const char* const usage = second ? "/memory.current" : "/memory.usage_in_bytes";
        for (std::string path = line.substr(slash); !path.empty(); path.resize(path.rfind('/'))) {
            free = std::min(free, room_of_group(top + path, limit, usage));
        }
        free = std::min(free, room_of_group(top, limit, usage));
    }
    return free;
}

LockedMemory locked_memory(const std::string& root) {
    LockedMemory memory;
    rlimit limit{};
    if (::getrlimit(RLIMIT_MEMLOCK, &limit) == 0) {
        memory.limit = limit.rlim_max == RLIM_INFINITY ? LockedMemory::kUnlimited : limit.rlim_max;
    }
    memory.may_exceed = may_exceed_memlock(text_of(root + "/proc/self/status"), text_of(root + "/proc/self/uid_map"));
    memory.free = free_memory(root);
    return memory;
}

Slots half_of(Slots slots, std::size_t landing_min) {
    const auto half = [](std::size_t count, std::size_t least) { return std::max(count / 2, std::min(count, least)); };
    return {half(slots.landing, landing_min), half(slots.source, kSourceSlotsMin)};
}

std::uint64_t pinned_bytes(Slots slots, std::size_t devices) {
    // Message buffers, and with some drivers queues: 64 KiB for each of twice 128 links (Engine::Options::links_max).
    constexpr std::uint64_t kLinks = 16U << 20U;
    constexpr std::uint64_t kSpare = 16U << 20U;  // the room for midstates comes out of it, as far as it goes
    const std::uint64_t count = (slots.landing + slots.source) * devices;
    return kLinks + std::max(count * kChunkSizeMax + kSpare, count * kSlotBytes);
}

Slots slots_within(std::uint64_t limit, Slots wanted, std::size_t landing_min, std::size_t devices) {
    while (pinned_bytes(wanted, devices) > limit) {
        const Slots half = half_of(wanted, landing_min);
        if (half == wanted) return {};
        wanted = half;
    }
    return wanted;
}

Slots slots_in_memory(std::uint64_t free, Slots wanted, std::size_t landing_min) {
    return slots_within(free / kShareOfFree, wanted, landing_min, 1);  // all devices share the same pages
}

std::size_t devices_within(std::uint64_t limit, Slots wanted, std::size_t landing_min, std::size_t devices) {
    while (devices > 0 && slots_within(limit, wanted, landing_min, devices).landing == 0) --devices;
    return devices;
}

std::string state_word(std::string_view text) {
    const auto colon = text.find(':');
    return trimmed(colon == std::string_view::npos ? text : text.substr(colon + 1));
}

bool may_exceed_memlock(std::string_view status, std::string_view uid_map) {
    // The permitted ones: what is not in effect yet is taken up before a device is opened (ibverbs.cc).
    constexpr std::string_view kField = "CapPrm:";
    const auto at = status.find(kField);
    if (at == std::string_view::npos) return false;
    const std::string digits = trimmed(status.substr(at + kField.size(), 32).substr(0, 24));
    std::uint64_t capabilities = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), capabilities, 16);
    if ((capabilities >> kCapIpcLock & 1U) == 0) return false;
    // In a user namespace of its own the capability is not what the kernel asks for.
    std::istringstream in{std::string(uid_map)};
    std::uint64_t inside = 0;
    std::uint64_t outside = 0;
    std::uint64_t count = 0;
    in >> inside >> outside >> count;
    return in && inside == 0 && outside == 0 && count == UINT32_MAX;
}

std::uint32_t interface_mtu(const std::string& interface, const std::string& root) {
    if (interface.empty() || interface.contains('/')) return 0;
    const std::string text = text_of(root + "/sys/class/net/" + interface + "/mtu");
    std::uint32_t mtu = 0;
    std::from_chars(text.data(), text.data() + text.size(), mtu);
    return mtu;
}

System look_at_system(const std::string& root) {
    System system;
    system.modules_missing = missing_modules(root);
    for (const std::string& name : names_in(root + "/sys/class/infiniband")) {
        system.devices.push_back(device_at(root, name));
    }
    if (!system.devices.empty()) system.files.push_back(try_to_open(root, "/dev/infiniband/rdma_cm"));
    for (const SystemDevice& device : system.devices) {
        if (!device.file.empty()) system.files.push_back(try_to_open(root, device.file));
    }
    system.memory = locked_memory(root);
    return system;
}

}  // namespace fastreg::transport::rdma
