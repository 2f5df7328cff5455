// What the tests of this room share: a node's core and its store on a disk in memory, alone with a silent
// network, or in a mesh of real sockets.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/metrics.h"
#include "node/core/core.h"
#include "node/mesh.h"
#include "store/store.h"
#include "tests/support/memory_fs.h"
#include "tests/support/until.h"
#include "uv/loop.h"
#include "uv/loop_thread.h"
#include "wire/gossip.h"
#include "wire/handshake.h"

namespace fastreg::node::test {

using fastreg::test::until;

inline store::Options store_options(std::uint64_t seed) {
    store::Options options;
    options.dir = "/data";
    options.random = [rng = std::make_shared<Rng>(seed)](std::span<std::byte> out) {
        for (auto& byte : out) byte = static_cast<std::byte>(rng->next());
    };
    options.wall_ms = [now = std::make_shared<std::uint64_t>(1'000'000)] { return ++*now; };
    return options;
}

/// A disk in memory with an open store; every job runs inside the call that gives it.
struct Disk {
    explicit Disk(std::uint64_t seed, store::Executor* other = nullptr) {
        log::set_level(log::Level::off);
        auto opened = store::Store::open(fs, other != nullptr ? *other : executor, store_options(seed));
        if (!opened) FAIL(describe(opened.error()));
        store = std::move(*opened);
    }
    /// From now on it takes so much more.
    void leave_room(std::uint64_t bytes) {
        fs.set_capacity(1ULL << 40U);
        const auto used = (1ULL << 40U) - *fs.free_space("/data");
        fs.set_capacity(used + bytes);
    }
    fastreg::test::MemoryFs fs;
    store::InlineExecutor executor;
    std::unique_ptr<store::Store> store;
};

/// A client that follows a blob on its way through a node.
struct BodyReader {
    void open(Core& core, const Digest& digest, std::uint64_t size, std::uint64_t from, std::uint64_t to,
              Duration patience = {}) {
        begin = from;
        const auto on_news = [this](const StreamNews& news) {
            failed = news.failed;
            done = news.done;
            if (!news.failed) last = news;
        };
        id = core.downloads().open_stream(digest, size, from, to, on_news, patience);
    }
    /// Takes `step` bytes of what it may have, or all of it.
    void take(Core& core, std::uint64_t step = ~0ULL) {
        const std::uint64_t at = begin + bytes.size();
        const std::uint64_t n = std::min(step, last.ready_end - std::min(last.ready_end, at));
        if (!last.file || n == 0) return;
        Bytes piece(n);
        const auto got = last.file->pread(piece, at);
        REQUIRE(got);
        REQUIRE(*got == n);
        bytes.insert(bytes.end(), piece.begin(), piece.end());
        core.downloads().move_stream(id, at + n);
    }

    Bytes bytes;
    std::optional<Error> failed;
    bool done = false;
    StreamId id = 0;
    std::uint64_t begin = 0;
    StreamNews last;
};

/// A network that carries nothing and remembers what it was to carry; time stands until it is moved.
struct SilentNet : Net {
    [[nodiscard]] Instant now() const override { return time; }
    [[nodiscard]] std::uint64_t wall_ms() const override {
        return 1'700'000'000'000 + static_cast<std::uint64_t>(time.ns / 1'000'000);
    }
    void set_deadline(Instant at) override { deadline = at; }
    void send_control(NodeId to, const Endpoint& address, wire::Purpose, wire::Frame frame) override {
        sent_to.push_back(address);
        sent.emplace_back(to, std::move(frame));
    }
    void keep_links(std::vector<NodeId>) override {}
    void set_time_in_line(Duration span) override { time_in_line = span; }
    void send_data(NodeId to, const Endpoint&, wire::TransferMessage) override { data_to.push_back(to); }
    void fetch(Fetch one) override { fetches.push_back(one.request); }
    void cancel_fetch(NodeId, RequestId) override {}
    void discard_fetch(RequestId) override {}
    void serve(Serve chunk) override { served_from.push_back(chunk.file); }
    void cancel_serve(NodeId, RequestId) override {}
    void drop_data(NodeId, const std::string&) override {}
    void forget_chunks(const Digest& digest) override { forgotten.push_back(digest); }

    Instant time{1'000'000'000};
    Instant deadline = Instant::never();
    Duration time_in_line{};
    std::vector<Digest> forgotten;
    std::vector<Endpoint> sent_to;
    std::vector<NodeId> data_to;
    std::vector<RequestId> fetches;
    std::vector<std::weak_ptr<store::File>> served_from;  // a file that is kept open keeps its room
    std::vector<std::pair<NodeId, wire::Frame>> sent;
};

inline CoreOptions core_options(const std::string& name) {
    CoreOptions options;
    options.name = name;
    options.gossip = {"10.0.0.1", 7946};
    options.transfer = {"10.0.0.1", 7947};
    options.http = {"10.0.0.1", 5000};
    return options;
}

inline NodeId peer(unsigned n) {
    NodeId id;
    id.bytes[0] = static_cast<std::byte>(n);
    id.bytes[1] = static_cast<std::byte>(n >> 8U);
    return id;
}

/// Peer n introduces itself in its nth run (`epoch`); `port` is where it takes chunk requests.
inline void meet(Core& core, unsigned n, BootEpoch epoch = 1, const std::string& host = "10.0.1.1",
                 std::uint16_t port = 7947, const std::string& zone = {}) {
    wire::Join join;
    Member& self = join.self.subject;
    self.id = peer(n);
    self.boot_epoch = epoch;
    self.name = "peer" + std::to_string(n);
    self.gossip = {host, static_cast<std::uint16_t>(7000 + n)};
    self.transfer = {host, port};
    self.zone = zone;
    join.self.from = self.id;
    core.on_frame(self.id, wire::Purpose::gossip, wire::encode(wire::GossipMessage{join, {}}));
}

/// Peer n, which answers no ping, refutes whatever is suspected of it. It stays in the same run.
inline void keep_alive(Core& core, unsigned n, BootEpoch epoch = 1) {
    wire::Claim alive{.subject = {}, .from = peer(n)};
    alive.subject.id = peer(n);
    alive.subject.boot_epoch = epoch;
    alive.subject.incarnation = static_cast<std::uint64_t>(core.now().ns);
    core.on_frame(peer(n), wire::Purpose::gossip, wire::encode(wire::GossipMessage{wire::Updates{}, {alive}}));
}

/// The node hears that peer 2 suspects it.
inline void hear_suspicion(Core& core) {
    wire::Claim claim{.subject = core.gossip().self(), .from = peer(2)};
    claim.subject.state = MemberState::suspect;
    core.on_frame(peer(2), wire::Purpose::gossip, wire::encode(wire::GossipMessage{wire::Updates{}, {claim}}));
}

/// A digest like this one that the node keeps no list of itself: of its holders it has to ask others.
inline Digest in_shard_of_others(const Core& core, Digest digest) {
    const auto owns = [&] { return std::ranges::count(core.directory().owners(digest), core.gossip().self().id) > 0; };
    for (unsigned i = 0; owns() && i < 256; ++i) digest.value[0] = static_cast<std::byte>(i);
    REQUIRE_FALSE(owns());
    return digest;
}

/// A mesh of one.
struct LoneNode {
    explicit LoneNode(const std::vector<Endpoint>& seeds = {}, std::uint64_t seed = 1,
                      const CoreOptions& options = core_options("lone"), store::Executor* executor = nullptr)
        : disk(seed, executor), core(net, *disk.store, options, Rng(seed)) {
        core.start(seeds);
    }
    void pass(Duration span) {
        const Instant end = net.time + span;
        while (net.deadline <= end) {
            net.time = std::max(net.time, net.deadline);
            net.deadline = Instant::never();
            core.on_deadline();
        }
        net.time = end;
    }
    Disk disk;
    SilentNet net;
    Core core;
};

/// A node without HTTP, on the sockets of this machine.
struct LiveNode {
    LiveNode(uv::Loop& loop, std::uint64_t seed, std::uint16_t gossip_port = 0,
             const std::vector<Endpoint>& seeds = {},
             std::string_view key = "a key of at least sixteen bytes",
             const std::function<void(CoreOptions&)>& adjust = {})
        : disk(seed) {
        MeshOptions options;
        options.identity.node_id = disk.store->identity().node;
        options.identity.epoch = disk.store->identity().boot_epoch;
        options.identity.name = "node" + std::to_string(seed);
        options.identity.cluster = "test";
        options.identity.key = wire::link_key(key);
        options.identity.gossip = {"127.0.0.1", gossip_port};
        options.gossip_listen = {"127.0.0.1", gossip_port};
        options.transfer_listen = {"127.0.0.1", 0};
        options.io_threads = {&io};
        options.blocks = 8;
        mesh = std::make_unique<Mesh>(loop, std::move(options), metrics);
        if (const auto listening = mesh->listen(); !listening) FAIL(describe(listening.error()));
        CoreOptions wanted = core_options("node" + std::to_string(seed));
        wanted.gossip = mesh->gossip_address();
        wanted.transfer = mesh->transfer_address();
        wanted.meters = &meters;
        if (adjust) adjust(wanted);
        core = std::make_unique<Core>(*mesh, *disk.store, wanted, Rng(seed));
        mesh->attach(core.get());
        core->start(seeds);
    }
    ~LiveNode() {
        mesh->attach(nullptr);
        mesh->close();
    }
    LiveNode(const LiveNode&) = delete;
    LiveNode& operator=(const LiveNode&) = delete;

    [[nodiscard]] NodeId id() const { return disk.store->identity().node; }
    [[nodiscard]] Endpoint gossip() const { return mesh->gossip_address(); }
    [[nodiscard]] std::optional<MemberState> sees(NodeId other) const {
        const Member* member = core->gossip().find(other);
        return member == nullptr ? std::nullopt : std::optional(member->state);
    }

    Disk disk;
    Metrics metrics;
    Meters meters{metrics};
    uv::LoopThread io{"io-test"};
    std::unique_ptr<Mesh> mesh;
    std::unique_ptr<Core> core;
};

}  // namespace fastreg::node::test
