// What the doctor says of machines that are not this one: every judgement from what was seen.
#include "node/doctor/doctor.h"

#include <doctest/doctest.h>

#include <stdlib.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "node/doctor/clients.h"
#include "node/doctor/rdma.h"
#include "node/front/seen_clients.h"

namespace fastreg::node {
namespace {

using transport::rdma::Device;
using transport::rdma::LinkLayer;
using transport::rdma::LockedMemory;
using transport::rdma::SelfTested;

bool has(const std::string& text, std::string_view part) {
    return text.contains(part);
}

const Finding& about(const std::vector<Finding>& all, std::string_view what) {
    static const Finding none{Verdict::fail, "", "nothing was said of it", ""};
    for (const Finding& each : all) {
        if (has(each.what, what)) return each;
    }
    return none;
}

/// A directory that is gone with its content when the test ends.
struct Folder {
    Folder() {
        std::string name = (std::filesystem::temp_directory_path() / "fastreg-doctor-XXXXXX").string();
        REQUIRE(::mkdtemp(name.data()) != nullptr);
        path = name;
    }
    ~Folder() {
        std::error_code ignored;
        std::filesystem::remove_all(path, ignored);
    }
    Folder(const Folder&) = delete;
    Folder& operator=(const Folder&) = delete;
    std::filesystem::path path;
};

std::size_t count(const std::vector<Finding>& all, Verdict verdict) {
    return static_cast<std::size_t>(std::ranges::count(all, verdict, &Finding::verdict));
}

config::Config plain() {
    config::Config config;
    config.data_dir = "/srv/fr";
    config.cluster_key_file = "/srv/fr/cluster.key";
    return config;
}

config::Rdma on() {
    config::Rdma rdma;
    rdma.enabled = true;
    return rdma;
}

/// A machine with one good RoCE card; stories break it.
RdmaFacts good() {
    RdmaFacts facts;
    facts.system.devices = {{"mlx5_0", "ACTIVE", "Ethernet", "100 Gb/sec (4X EDR)", "ens1", "/dev/infiniband/uverbs0"}};
    facts.system.files = {{"/dev/infiniband/rdma_cm", 0}, {"/dev/infiniband/uverbs0", 0}};
    facts.system.memory = {LockedMemory::kUnlimited, false};
    facts.devices = {{"mlx5_0", LinkLayer::roce, true, 4096, 1U << 30U, {"10.1.0.1"}}};
    facts.own = {{"127.0.0.1", "lo"}, {"172.17.0.1", "docker0"}, {"192.0.2.7", "eth0"}, {"10.1.0.1", "ens1"}};
    facts.mtus = {{"ens1", 9000}, {"eth0", 1500}};
    facts.loopbacks.push_back({"mlx5_0", "10.1.0.1", SelfTested{4U << 20U, 3ms, 1ms}});
    return facts;
}

}  // namespace

TEST_CASE("the data directory: writable or to be made, read-only, another's, or nearly full") {
    const config::Config config = plain();
    constexpr std::uint64_t kGiB = 1ULL << 30U;
    const auto judged = [&](const DiskFacts& disk) { return judge_disk(disk, config); };
    CHECK(count(judged({true, 0, 100 * kGiB, 50 * kGiB}), Verdict::ok) == 2);
    CHECK(has(judged({false, 0, 100 * kGiB, 50 * kGiB})[0].seen, "can be made"));
    const auto read_only = judged({true, EROFS, 100 * kGiB, 50 * kGiB});
    CHECK(read_only[0].verdict == Verdict::fail);
    CHECK(has(read_only[0].advice, "mount it for writing"));
    CHECK(has(judged({true, EACCES, 100 * kGiB, 50 * kGiB})[0].advice, "chown"));
    CHECK(has(judged({true, ENOTDIR, 100 * kGiB, 50 * kGiB})[0].seen, "no directory"));
    // 5 % of 100 GiB is kept free: with less nothing new is taken, with little more a warning comes in time.
    CHECK(judged({true, 0, 100 * kGiB, 9 * kGiB})[1].verdict == Verdict::warn);
    CHECK(judged({true, 0, 100 * kGiB, 5 * kGiB})[1].verdict == Verdict::fail);
    CHECK(judged({true, 0, 100 * kGiB, 11 * kGiB})[1].verdict == Verdict::ok);
}

TEST_CASE("what is looked at is the nearest folder that is there, and nothing is made") {
    const Folder folder;
    const auto& root = folder.path;
    const DiskFacts deep = look_at_disk(root / "a" / "b");
    CHECK_FALSE(deep.exists);
    CHECK(deep.access_errno == 0);
    CHECK(deep.size > 0);
    CHECK_FALSE(std::filesystem::exists(root / "a"));
    std::ofstream(root / "file") << "x";
    CHECK(look_at_disk(root / "file" / "b").access_errno == ENOTDIR);
}

TEST_CASE("a key that is there, that the first start makes, and that has to be copied") {
    config::Config config = plain();
    const Result<std::string> none = fail(Errc::not_found, "none");
    CHECK(judge_key(std::string("secret"), config).verdict == Verdict::ok);
    CHECK_FALSE(has(judge_key(std::string("secret"), config).seen, "secret"));
    CHECK(has(judge_key(none, config).seen, "the first start makes"));
    CHECK(judge_key(fail(Errc::invalid_argument, "holds a key of 3 bytes"), config).verdict == Verdict::fail);
    config.join = {{"node1", 7946}};
    CHECK(judge_key(none, config).verdict == Verdict::fail);
    config.insecure_mesh = true;
    CHECK(judge_key(none, config).verdict == Verdict::warn);
}

TEST_CASE("a port is free, ours, another's, or not to be had") {
    const Endpoint at{"::", 8080};
    const Status taken =
        fail(Errc::already_exists, "cannot listen on [::]:8080; another program uses port 8080: stop it", EADDRINUSE);
    CHECK(judge_port("--http-listen", at, {}, {}).verdict == Verdict::ok);
    CHECK(judge_port("--http-listen", {"::", 0}, {}, {}).seen == "any free one");
    const Finding foreign = judge_port("--http-listen", at, taken, {});
    CHECK(foreign.verdict == Verdict::fail);
    CHECK(foreign.advice == "another program uses port 8080: stop it");
    // The node of this very configuration holds its own port, and no other.
    CHECK(judge_port("--http-listen", at, taken, std::vector<Endpoint>{{"::", 8080}}).verdict == Verdict::ok);
    CHECK(judge_port("--http-listen", at, taken, std::vector<Endpoint>{{"::", 5000}}).verdict == Verdict::fail);
    const Status denied =
        fail(Errc::permission_denied, "cannot listen on [::]:80; a port below 1024 needs root", EACCES);
    CHECK(judge_port("--http-listen", {"::", 80}, denied, std::vector<Endpoint>{{"::", 80}}).verdict == Verdict::fail);
}

TEST_CASE("an address for peers is one that peers can dial") {
    const auto verdict = [](const std::string& host, std::string_view interface) {
        return judge_advertised("--advertise-addr", host, interface).verdict;
    };
    CHECK(verdict("192.0.2.7", "eth0") == Verdict::ok);
    CHECK(verdict("node1.example.org", "") == Verdict::ok);
    CHECK(verdict("192.0.2.99", "") == Verdict::ok);  // behind ports that are passed on
    for (const std::string none : {"", "0.0.0.0", "::"}) CHECK(verdict(none, "") == Verdict::fail);
    for (const std::string own : {"127.0.0.1", "127.3.2.1", "::1", "localhost"})
        CHECK(verdict(own, "lo") == Verdict::warn);
    for (const std::string bridge : {"docker0", "br-0a1b2c", "podman1", "cni0"}) {
        CHECK(verdict("172.17.0.1", bridge) == Verdict::fail);
    }
    CHECK(verdict("192.0.2.7", "br0") == Verdict::ok);  // a bridge of the machine's own
}

TEST_CASE("descriptors, the clock, and the clocks of others") {
    CHECK(judge_files(255).verdict == Verdict::fail);
    CHECK(judge_files(1024).verdict == Verdict::warn);
    CHECK(judge_files(1'048'576).verdict == Verdict::ok);
    CHECK(judge_clock({1'000'000, true}).verdict == Verdict::fail);
    CHECK(judge_clock({1'800'000'000'000, false}).verdict == Verdict::warn);
    CHECK(judge_clock({1'800'000'000'000, true}).verdict == Verdict::ok);
    const auto judged = [](const std::vector<PeerClock>& peers) { return judge_peer_clocks(peers); };
    CHECK(judged({}).verdict == Verdict::ok);
    CHECK(judged({{"a", 900}, {"b", -1200}}).verdict == Verdict::ok);
    const Finding behind = judged({{"a", 900}, {"b", -4200}});
    CHECK(behind.verdict == Verdict::warn);
    CHECK(behind.seen == "b is 4 s behind");
    CHECK(judged({{"a", 3'600'000}}).verdict == Verdict::fail);
    CHECK(judged({{"a", 3'600'000}}).seen == "a is 3600 s ahead");
}

TEST_CASE("a machine without RDMA gets one line, a warning only where RDMA is asked for") {
    const auto off = judge_rdma({}, {}, {});
    REQUIRE(off.size() == 1);
    CHECK(off[0].verdict == Verdict::ok);
    CHECK(off[0].seen == "no RDMA device; chunks go by TCP");
    const auto wanted = judge_rdma({}, on(), {});
    REQUIRE(wanted.size() == 1);
    CHECK(wanted[0].verdict == Verdict::warn);
    CHECK_FALSE(wanted[0].advice.empty());
}

TEST_CASE("a good card is all ok, and the line of the connection says what was moved") {
    const auto all = judge_rdma(good(), on(), {});
    CHECK(count(all, Verdict::ok) == all.size());
    CHECK(has(about(all, "device mlx5_0").seen,
              "roce on ens1, port ACTIVE, 100 Gb/sec (4X EDR), reached by 10.1.0.1, MTU 4096"));
    CHECK(has(about(all, "device mlx5_0").seen, "10.1.0.1"));
    CHECK(has(about(all, "RDMA through mlx5_0").seen, "4.0 MiB"));
    CHECK(has(about(all, "rdma-advertise-addr").seen, "leads to mlx5_0"));
}

TEST_CASE("what is wrong with RDMA fails where it is asked for, and warns where it is off") {
    const auto worst = [](const RdmaFacts& facts, std::string_view what, std::string_view advice) {
        const auto all = judge_rdma(facts, on(), {});
        CHECK(has(about(all, what).advice, advice));
        CHECK(count(judge_rdma(facts, {}, {}), Verdict::fail) == 0);
        CHECK(count(judge_rdma(facts, {}, {}), Verdict::warn) == count(all, Verdict::fail) + count(all, Verdict::warn));
        return about(all, what).verdict;
    };
    RdmaFacts facts = good();
    facts.system.modules_missing = {"rdma_cm", "rdma_ucm"};
    CHECK(worst(facts, "modules", "modprobe -a rdma_cm rdma_ucm") == Verdict::fail);
    facts = good();
    facts.system.files[0].os_errno = ENOENT;
    CHECK(worst(facts, "/dev/infiniband/rdma_cm", "--device=/dev/infiniband") == Verdict::fail);
    facts.system.files[0].os_errno = EACCES;
    CHECK(worst(facts, "/dev/infiniband/rdma_cm", "udev") == Verdict::fail);
    facts = good();
    facts.system.devices[0].state = "DOWN";
    CHECK(worst(facts, "device mlx5_0", "ip link set ens1 up") == Verdict::fail);
    facts.system.devices[0].state = "INIT";
    facts.devices[0].layer = LinkLayer::infiniband;
    CHECK(worst(facts, "device mlx5_0", "opensm") == Verdict::fail);
    facts = good();
    facts.loopbacks[0].outcome = fail(Errc::timeout, "connecting to itself: no end within 15 s");
    CHECK(worst(facts, "RDMA through", "ib_write_bw -R") == Verdict::fail);
    facts = good();
    facts.devices[0].addresses.clear();
    facts.loopbacks.clear();
    CHECK(worst(facts, "device mlx5_0", "give ens1 an IP address") == Verdict::warn);
    CHECK(worst(facts, "rdma-advertise-addr", "an address") == Verdict::fail);
    facts = good();
    facts.opened = fail(Errc::unsupported, "this machine shows no RDMA device");
    facts.devices.clear();
    facts.loopbacks.clear();
    CHECK(worst(facts, "RDMA devices", "ibv_devinfo") == Verdict::fail);
    CHECK(worst(facts, "device mlx5_0", "ibverbs-providers") == Verdict::warn);  // the kernel has it, libibverbs not
    facts = good();
    facts.listened = fail(Errc::network, "listening for RDMA", EADDRINUSE);
    CHECK(worst(facts, "port 9999", "--rdma-listen-port") == Verdict::fail);
    CHECK(about(judge_rdma(facts, on(), std::vector<Endpoint>{{"0.0.0.0", 9999}}), "port 9999").verdict == Verdict::ok);
}

TEST_CASE("packets of RoCE are as large as the interface lets them be") {
    for (const auto& [interface, packet] : {std::pair{1500U, 1024U}, {4200U, 4096U}, {9000U, 4096U}, {2200U, 2048U}}) {
        CHECK(roce_mtu_of(interface) == packet);
    }
    RdmaFacts facts = good();
    facts.devices[0].mtu = 1024;
    facts.mtus["ens1"] = 1500;
    const Finding small = about(judge_rdma(facts, on(), {}), "device mlx5_0");
    CHECK(small.verdict == Verdict::warn);
    CHECK(has(small.advice, "ip link set ens1 mtu 9000"));
    // The interface was widened, and the device has not noticed.
    facts.mtus["ens1"] = 9000;
    CHECK(has(about(judge_rdma(facts, on(), {}), "device mlx5_0").advice, "down and up again"));
    // InfiniBand has the fabric's, iWARP is TCP.
    facts.devices[0].layer = LinkLayer::iwarp;
    CHECK(about(judge_rdma(facts, on(), {}), "device mlx5_0").verdict == Verdict::ok);
}

TEST_CASE("locked memory is measured against what the pools of all devices take") {
    // A node halves its pools until they fit; the doctor says what it would get.
    constexpr std::uint64_t kMiB = 1ULL << 20U;
    // Not a byte less than pools and connections take, or a node pins its pools and then cannot connect.
    constexpr std::uint64_t kLinks = 32 * kMiB;
    const auto landing_slots_within = [](std::uint64_t limit, const config::Rdma& rdma, std::size_t devices) {
        return transport::rdma::slots_within(limit, {rdma.landing_slots, rdma.source_slots}, 16, devices).landing;
    };
    CHECK(landing_slots_within(768 * kMiB + kLinks, on(), 1) == 128);
    CHECK(landing_slots_within(768 * kMiB + kLinks - 1, on(), 1) == 64);
    CHECK(landing_slots_within(768 * kMiB + kLinks, on(), 2) == 64);
    CHECK(landing_slots_within(96 * kMiB + kLinks, on(), 1) == 16);
    CHECK(landing_slots_within(96 * kMiB + kLinks - 1, on(), 1) == 0);
    RdmaFacts facts = good();
    const auto judged = [&](std::uint64_t limit, bool may_exceed) {
        facts.system.memory = {limit, may_exceed};
        return about(judge_rdma(facts, on(), {}), "locked memory");
    };
    CHECK(judged(768 * kMiB + kLinks, false).verdict == Verdict::ok);
    CHECK(judged(450 * kMiB, false).verdict == Verdict::warn);
    CHECK(has(judged(450 * kMiB, false).seen, "64 landing slots of 128"));
    CHECK(judged(8 * kMiB, false).verdict == Verdict::fail);
    CHECK(has(judged(8 * kMiB, false).advice, "memlock=-1"));
    CHECK(judged(8 * kMiB, true).verdict == Verdict::ok);
    facts.system.devices[0].soft_iwarp = true;
    CHECK(judged(8 * kMiB, true).verdict == Verdict::fail);
    CHECK(has(judged(8 * kMiB, true).advice, "does not heed CAP_IPC_LOCK"));
    // With another device a node goes on without the one that there is no room for.
    facts.system.devices.push_back(facts.system.devices[0]);
    facts.system.devices[0].soft_iwarp = false;
    CHECK(judged(8 * kMiB, false).verdict == Verdict::fail);
    for (const bool may_exceed : {true, false}) {
        const Finding one_less = judged(may_exceed ? 8 * kMiB : 96 * kMiB + kLinks, may_exceed);
        CHECK(one_less.verdict == Verdict::warn);
        CHECK(has(one_less.seen, "leaves 1 of the devices out"));
    }
    // One that is sick pins nothing.
    facts = good();
    facts.system.devices.push_back(facts.system.devices[0]);
    facts.system.devices[1].name = "mlx5_1";
    CHECK(has(judged(768 * kMiB + kLinks, false).seen, "64 landing slots of 128 and 32 source slots of 64"));
    facts.devices.push_back(facts.devices[0]);
    facts.devices[1].name = "mlx5_1";
    facts.devices[1].left_out = "preparing the RDMA device mlx5_1: Input/output error";
    CHECK(judged(768 * kMiB + kLinks, false).verdict == Verdict::ok);
    CHECK(has(judged(768 * kMiB + kLinks, false).seen,
              "800 MiB are wanted (192 slots of 4 MiB, 1 device, and 32 MiB for connections)"));
}

TEST_CASE("the pools of RDMA are measured against the memory that is free, unless a node has taken it") {
    constexpr std::uint64_t kMiB = 1ULL << 20U;
    RdmaFacts facts = good();
    const auto judged = [&](std::uint64_t free, const Running& running = {}) {
        facts.system.memory.free = free;
        return judge_rdma(facts, on(), running);
    };
    CHECK(about(judged(3200 * kMiB), "memory for RDMA").verdict == Verdict::ok);
    const Finding fewer = about(judged(2000 * kMiB), "memory for RDMA");
    CHECK(fewer.verdict == Verdict::warn);
    CHECK(has(fewer.seen, "64 landing slots of 128"));
    CHECK(about(judged(500 * kMiB), "memory for RDMA").verdict == Verdict::fail);
    CHECK(count(judged(500 * kMiB, std::vector<Endpoint>{}), Verdict::fail) == 0);
}

TEST_CASE("the RDMA address of a node leads to a device, and never to containers or to itself") {
    const auto judged = [](const std::string& address) {
        config::Rdma rdma = on();
        rdma.advertise_addr = address;
        return about(judge_rdma(good(), rdma, {}), "rdma-advertise-addr");
    };
    CHECK(judged("10.1.0.1").verdict == Verdict::ok);
    for (const std::string wrong : {"0.0.0.0", "127.0.0.1", "172.17.0.1", "192.0.2.7"}) {
        CAPTURE(wrong);
        CHECK(judged(wrong).verdict == Verdict::fail);
        CHECK(has(judged(wrong).advice, "one of 10.1.0.1"));
    }
}

TEST_CASE("an RDMA address of a card's second port is used where it is configured, and warned of") {
    // Nodes tell it to their peers, and nobody looks whether that port is up.
    RdmaFacts facts = good();
    facts.own.push_back({"10.1.1.1", "ens2"});
    facts.devices[0].unwatched = {"10.1.1.1"};
    config::Rdma rdma = on();
    rdma.advertise_addr = "10.1.1.1";
    const Finding found = about(judge_rdma(facts, rdma, {}), "rdma-advertise-addr");
    CHECK(found.verdict == Verdict::warn);
    CHECK(has(found.seen, "leads to the second port of mlx5_0"));
    CHECK(has(found.advice, "one of 10.1.0.1"));
    std::optional<transport::rdma::DeviceIndex> leads_to;
    CHECK(transport::rdma::host_to_advertise(facts.devices, "10.1.1.1", "0.0.0.0", leads_to) == "10.1.1.1");
}

TEST_CASE("clients are set to use the node when its address stands in their files") {
    const Endpoint http{"::", 8080};
    for (const std::string text : {R"({"insecure-registries": ["127.0.0.1:8080"]})",
                                   "server = \"http://localhost:8080\"",
                                   "[host.\"http://127.0.0.1:8080\"]",
                                   "location = \"[::1]:8080\" # plain HTTP"}) {
        CAPTURE(text);
        CHECK(names_node(text, http));
    }
    for (const std::string text : {R"({"insecure-registries": ["127.0.0.1:5000"]})",
                                   "# server = \"http://localhost:8080\"",
                                   "location = \"no.such.host.example:8080\"",
                                   R"({"port":8080})",
                                   "",
                                   ":8080",
                                   "8080"}) {
        CAPTURE(text);
        CHECK_FALSE(names_node(text, http));
    }
    ClientFiles files;
    CHECK(count(judge_clients(files, http), Verdict::ok) == 3);
    CHECK(has(judge_clients(files, http)[0].seen, "without any setting"));
    files.docker = "{ broken";
    CHECK(judge_clients(files, http)[0].verdict == Verdict::warn);
    files.docker = R"({"registry-mirrors": ["http://127.0.0.1:8080"]})";
    files.config_path = "/etc/containerd/certs.d";
    files.containerd = {"_default\n", "127.0.0.1:8080\n"};
    files.podman = {"location = \"localhost:8080\""};
    for (const Finding& each : judge_clients(files, http)) {
        CHECK(each.verdict == Verdict::ok);
        CHECK(has(each.seen, "names this node"));
    }
}

TEST_CASE("the files of the clients are found where they belong") {
    const Folder folder;
    const auto& root = folder.path;
    const auto write = [&](const std::string& path, const std::string& text) {
        std::filesystem::create_directories((root / path).parent_path());
        std::ofstream(root / path) << text;
    };
    CHECK_FALSE(look_at_clients(root).docker);
    write("etc/docker/daemon.json", "{}");
    write("etc/containerd/certs.d/127.0.0.1:8080/hosts.toml", "server = \"x\"");
    write("etc/containers/registries.conf.d/50-fastreg.conf", "location");
    write("etc/containers/registries.conf.d/README", "not read");
    const ClientFiles files = look_at_clients(root);
    CHECK(files.docker == "{}");
    CHECK(files.containerd == std::vector<std::string>{"127.0.0.1:8080\nserver = \"x\""});
    CHECK(files.podman == std::vector<std::string>{"location"});
}

TEST_CASE("a client uses the node as a mirror only when it is set to") {
    // An address among insecure registries was taken for a mirror, and a certs.d that nobody reads for one in use.
    const Folder folder;
    const auto& root = folder.path;
    const Endpoint http{"::", 8080};
    const auto judge = [&](const std::string& path, const std::string& text, const std::string& client) {
        std::filesystem::create_directories((root / path).parent_path());
        std::ofstream(root / path) << text;
        return about(judge_clients(look_at_clients(root), http), client);
    };
    const auto docker = [&](const std::string& text) { return judge("etc/docker/daemon.json", text, "Docker"); };
    const Finding insecure = docker(R"({"insecure-registries": ["127.0.0.1:8080"]})");
    CHECK(has(insecure.seen, "nothing of Docker Hub"));
    CHECK(has(insecure.advice, "registry-mirrors"));
    CHECK(has(docker(R"({"registry-mirrors": ["http://127.0.0.1:8080/"]})").seen, "as a mirror"));
    CHECK(has(docker(R"({"registry-mirrors": [], "labels": ["127.0.0.1:8080"]})").seen, "absent"));
    CHECK(has(docker("[]").seen, "absent"));

    const std::string hosts = "[host.\"http://127.0.0.1:8080\"]\n";
    const Finding unread = judge("etc/containerd/certs.d/_default/hosts.toml", hosts, "containerd");
    CHECK(unread.verdict == Verdict::warn);
    CHECK(has(unread.seen, "config_path"));
    const auto containerd = [&](const std::string& text) {
        return judge("etc/containerd/config.toml", text, "containerd");
    };
    const std::string cri = "[plugins.\"io.containerd.cri.v1.images\".registry]\n";
    CHECK(containerd(cri + "  config_path = \"\"\n").verdict == Verdict::warn);
    CHECK(containerd(cri + "  # config_path = \"/etc/containerd/certs.d\"\n").verdict == Verdict::warn);
    CHECK(containerd("[plugins.'io.containerd.transfer.v1.local']\nconfig_path = '/x'\n").verdict == Verdict::warn);
    CHECK(containerd(cri + "  config_path = \"/etc/containerd/certs.d\"\n").verdict == Verdict::ok);
    CHECK(has(containerd(cri + "  config_path = '/a:/b'\n").seen, "absent: nothing in /a:/b"));
    CHECK(has(judge("b/_default/hosts.toml", hosts, "containerd").seen, "/a:/b names this node as a mirror"));
    std::filesystem::remove_all(root / "b");
    CHECK(has(judge("b/127.0.0.1:8080/hosts.toml", hosts, "containerd").seen, "as no mirror"));

    const std::string by_name = "[[registry]]\nlocation = \"127.0.0.1:8080\"\n";
    const std::string mirror = "[[registry]]\nprefix = \"x.io\"\n[[registry.mirror]]\nlocation = \"127.0.0.1:8080\"\n";
    const Finding named = judge("etc/containers/registries.conf.d/50.conf", by_name, "podman");
    CHECK(has(named.seen, "as no mirror"));
    CHECK(has(named.advice, "podman-mirrors.conf"));
    CHECK(has(judge("etc/containers/registries.conf", mirror, "podman").seen, "as a mirror"));
    if (const char* home = std::getenv("HOME")) {  // the user's own file takes its place
        CHECK(has(judge(std::string(".") + home + "/.config/containers/registries.conf", "", "podman").seen, "as no"));
    }

    const auto k3s = [&](const std::string& text) { return judge("etc/rancher/k3s/registries.yaml", text, "k3s"); };
    CHECK(has(k3s("configs:\n  \"127.0.0.1:8080\":\n    auth:\n").seen, "absent"));
    CHECK(has(k3s("mirrors:\n  docker.io:\n    endpoint:\n      - \"http://127.0.0.1:8080\"\n").seen, "names this"));

    const auto buildkit = [&](const std::string& text) {
        return judge("etc/buildkit/buildkitd.toml", text, "BuildKit");
    };
    CHECK(has(buildkit("[registry.\"127.0.0.1:8080\"]\n  http = true\n").seen, "absent"));
    CHECK(has(buildkit("[registry.\"docker.io\"]\n  mirrors = [\n    \"127.0.0.1:8080\",\n  ]\n").seen, "names this"));
}

TEST_CASE("the doctor changes nothing on a machine, and finds its own ports free") {
    const Folder folder;
    config::Config config = plain();
    config.data_dir = (folder.path / "data").string();
    config.cluster_key_file = config.default_key_file();
    config.http.listen = config.gossip.listen = config.transfer.listen = {"127.0.0.1", 0};
    const auto all = examine(config, {});
    CHECK(about(all, "data directory").verdict == Verdict::ok);
    CHECK(about(all, "cluster key").verdict == Verdict::ok);
    CHECK(about(all, "port 0 (--http-listen)").verdict == Verdict::ok);
    CHECK_FALSE(std::filesystem::exists(config.data_dir));
}

TEST_CASE("container programs are known by what they call themselves") {
    SeenClients clients;
    CHECK(clients.all().empty());
    clients.saw("curl/7.88.1", 1);
    clients.saw("", 2);
    CHECK(clients.all().empty());
    // As clients sent it: docker 20.10, containerd 1.6, podman 4.3.
    clients.saw("docker/20.10.24+dfsg1 go/go1.19.8 kernel/6.1 os/linux UpstreamClient(Docker-Client)", 3'000);
    clients.saw("containerd/1.6.20~ds1", 4'000);
    clients.saw("containerd/1.6.20~ds1", 5'000);
    clients.saw("containers/5.23.1 (github.com/containers/image)", 6'000);
    const auto all = clients.all();
    REQUIRE(all.size() == 3);
    CHECK(all[0].program == "docker");
    CHECK(all[1].program == "containerd");
    CHECK(all[1].requests == 2);
    CHECK(all[1].last_ms == 5'000);
    CHECK(all[2].program == "podman");
}

}  // namespace fastreg::node
