// Blobs that pass through a node which has no room to keep them: the test plays the peer that has them.
#include <algorithm>
#include <array>
#include <deque>
#include <set>

#include "tests/node/downloads/outside_rig.h"
#include "tests/store/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

constexpr std::uint64_t kMiB = 1U << 20U;

/// Remembers what a peer is asked for; the test plays the peer.
struct PlayedNet final : SilentNet {
    void send_data(NodeId, const Endpoint&, wire::TransferMessage message) override {
        said.push_back(std::move(message));
    }
    void fetch(Fetch order) override { orders.push_back(std::move(order)); }
    void cancel_fetch(NodeId, RequestId request) override { cancelled.insert(request); }
    std::deque<wire::TransferMessage> said;
    std::deque<Fetch> orders;
    std::set<RequestId> cancelled;
};

/// A node whose disk has no room for a blob that a peer has whole.
struct FullNode {
    explicit FullNode(std::uint64_t pass_memory = 64 * kMiB, std::size_t size = 12 * kMiB + 5)
        : blob(store::make_blob(size, 1)), core(net, *disk.store, options(pass_memory, &meters), Rng(1)) {
        core.start({});
        meet(core, 2);
        leave_room(1 * kMiB);
    }
    static CoreOptions options(std::uint64_t pass_memory, Meters* meters) {
        auto made = core_options("full");
        made.replicas = 1;
        made.pass_memory = pass_memory;
        made.meters = meters;
        return made;
    }
    /// What the peer does next: it is there, gives its chain, and each chunk that it is asked for.
    void play() {
        core.on_transfer(peer(holder), wire::Interest{blob.digest, blob.data.size(), 0});
        core.on_transfer(peer(holder), wire::Map{blob.digest, blob.data.size(), true, false, false, {}, {}});
        for (; !net.said.empty(); net.said.pop_front()) {
            const auto message = net.said.front();
            const auto* ask = std::get_if<wire::ChainRequest>(&message);
            if (ask == nullptr) continue;
            const ByteView links = blob.chain.bytes().subspan(ask->offset);
            const ByteView page = links.first(std::min(links.size(), wire::kChainPageMax));
            core.on_transfer(peer(holder), wire::ChainPage{blob.digest, blob.data.size(), ask->offset,
                                                      Bytes(page.begin(), page.end())});
        }
        for (auto n = net.orders.size(); n > 0; --n) {
            const Fetch order = std::move(net.orders.front());
            net.orders.pop_front();
            transfer::ChunkEnd end{transfer::ChunkOutcome::cancelled, 0, Road::tcp};
            const ByteView chunk = blob.chunk(order.chunk);
            if (!net.cancelled.contains(order.request)) {
                disk.store->land(order.landing, 0, store::make_block(chunk), std::nullopt,
                                 [&](store::ChunkOutcome outcome) {
                                     end = {transfer_outcome(outcome), chunk.size(), Road::tcp};
                                 });
            }
            core.on_fetch_end(peer(holder), order.request, end);
        }
        net.time = net.time + 1ms;
        core.on_deadline();
    }
    [[nodiscard]] bool play_until(const std::function<bool()>& reached) {
        for (int i = 0; i < 5000; ++i) {
            if (reached()) return true;
            play();
        }
        return false;
    }
    void leave_room(std::uint64_t bytes) { disk.leave_room(bytes); }

    using Reader = BodyReader;
    void take(Reader& reader, std::uint64_t step = ~0ULL) { reader.take(core, step); }
    void open(Reader& reader, std::uint64_t begin, std::uint64_t end) {
        reader.open(core, blob.digest, blob.data.size(), begin, end);
    }
    void read(Reader& reader, std::uint64_t begin, std::uint64_t end) {
        open(reader, begin, end);
        REQUIRE(play_until([&] {
            most = std::max(most, core.downloads().passing().bytes);
            take(reader);
            return reader.failed || (reader.done && begin + reader.bytes.size() == end);
        }));
    }
    void close(Reader& reader) { core.downloads().close_stream(reader.id); }
    [[nodiscard]] Bytes part(std::uint64_t begin, std::uint64_t end) const {
        return {blob.data.begin() + static_cast<std::ptrdiff_t>(begin),
                blob.data.begin() + static_cast<std::ptrdiff_t>(end)};
    }

    Disk disk{1};
    store::TestBlob blob;
    PlayedNet net;
    Metrics metrics;
    Meters meters{metrics};
    Core core;
    std::uint64_t most = 0;
    unsigned holder = 2;
};

}  // namespace

TEST_CASE("a client of a full node gets the whole blob, and the node keeps nothing of it") {
    FullNode rig;
    FullNode::Reader reader;
    rig.read(reader, 0, rig.blob.data.size());
    CHECK_FALSE(reader.failed);
    CHECK(reader.bytes == rig.blob.data);
    CHECK(rig.most > 0);
    CHECK(rig.most <= 9 * kMiB);  // its window of 8 MiB, and a chunk that was asked for twice
    CHECK_FALSE(rig.disk.store->find(rig.blob.digest));
    CHECK(rig.disk.store->totals().partials == 0);
    CHECK(rig.core.downloads().passing().streams == 1);
    rig.close(reader);
    CHECK(rig.core.downloads().active() == 0);
    CHECK(rig.core.downloads().passing().streams == 0);
    CHECK(rig.meters.passed.value() == 1);

    FullNode::Reader tail;
    rig.read(tail, rig.blob.data.size() - 300'000, rig.blob.data.size());
    CHECK(tail.bytes == rig.part(rig.blob.data.size() - 300'000, rig.blob.data.size()));
    rig.close(tail);
}

TEST_CASE("what passes through and was told of stays until the client has it, also at the end") {
    // The last chunks were let go as soon as the client was told of them: it got none of them.
    FullNode rig(64 * kMiB, 2 * kMiB);
    FullNode::Reader reader;
    rig.open(reader, 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] { return reader.done; }));
    CHECK(rig.core.downloads().passing().bytes == rig.blob.data.size());
    while (reader.bytes.size() < rig.blob.data.size()) rig.take(reader, 100'000);
    CHECK(reader.bytes == rig.blob.data);
    CHECK(rig.core.downloads().passing().bytes == 0);
    rig.close(reader);
    CHECK(rig.core.downloads().active() == 0);
}

TEST_CASE("as many clients as the memory is for get it, the next one is told to come again") {
    FullNode rig(17 * kMiB);
    std::array<FullNode::Reader, 3> readers;
    rig.open(readers[0], 0, rig.blob.data.size());
    rig.open(readers[1], 0, rig.blob.data.size());
    rig.open(readers[2], 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] { return readers[2].failed.has_value(); }));
    CHECK(readers[2].failed->code == Errc::busy);
    CHECK(readers[2].failed->what.find("store.pass-memory") != std::string::npos);
    CHECK(rig.meters.passed_refused.value() == 1);
    REQUIRE(rig.play_until([&] {
        for (auto* reader : {&readers[0], &readers[1]}) rig.take(*reader);
        return readers[0].done && readers[1].done;
    }));
    for (auto* reader : {&readers[0], &readers[1]}) {
        rig.take(*reader);
        CHECK(reader->bytes == rig.blob.data);
        rig.close(*reader);
    }
    FullNode::Reader again;
    rig.read(again, 0, rig.blob.data.size());
    CHECK(again.bytes == rig.blob.data);
}

TEST_CASE("who wants the blob kept is refused, a manifest is read through") {
    FullNode rig;
    std::optional<Status> kept;
    rig.core.downloads().acquire(rig.blob.digest, rig.blob.data.size(), true, std::nullopt,
                                       [&](Status status) { kept = std::move(status); });
    REQUIRE(rig.play_until([&] { return kept.has_value(); }));
    REQUIRE_FALSE(*kept);
    CHECK(kept->error().code == Errc::no_space);
    CHECK(rig.core.downloads().active() == 0);
    std::optional<Result<Bytes>> read;
    rig.core.downloads().read_through(rig.blob.digest, rig.blob.data.size(),
                                            [&](Result<Bytes> bytes) { read = std::move(bytes); });
    REQUIRE(rig.play_until([&] { return read.has_value(); }));
    REQUIRE(*read);
    CHECK(**read == rig.blob.data);
    CHECK(rig.core.downloads().active() == 0);
}

TEST_CASE("a disk that fills up in the middle of a pull does not end it") {
    FullNode rig;
    rig.leave_room(64 * kMiB);
    FullNode::Reader reader;
    rig.open(reader, 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] { return reader.last.ready_end > 0; }));
    rig.disk.fs.set_capacity(0);
    REQUIRE(rig.play_until([&] {
        rig.take(reader, 128U << 10U);
        return reader.failed || (reader.done && reader.bytes.size() == rig.blob.data.size());
    }));
    CHECK_FALSE(reader.failed);
    CHECK(reader.bytes == rig.blob.data);
    rig.close(reader);
    CHECK(rig.core.downloads().active() == 0);
}

TEST_CASE("a blob is kept as soon as there is room, though somebody reads it as it passes through") {
    FullNode rig;
    FullNode::Reader slow;
    rig.open(slow, 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] { return slow.last.ready_end > 1 * kMiB; }));
    rig.take(slow, 1000);
    rig.leave_room(64 * kMiB);
    FullNode::Reader next;  // who joins makes the node look again
    rig.open(next, 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] {
        rig.take(next);
        return rig.disk.store->find(rig.blob.digest).has_value() && next.done;
    }));
    rig.take(next);
    CHECK(next.bytes == rig.blob.data);
    REQUIRE(rig.play_until([&] {
        rig.take(slow, 200'000);
        return slow.bytes.size() == rig.blob.data.size();
    }));
    CHECK(slow.bytes == rig.blob.data);  // part of it from memory, the rest from the disk
    rig.close(slow);
    rig.close(next);
    CHECK(rig.core.downloads().passing().streams == 0);
    std::optional<Result<store::VerifyReport>> report;
    rig.disk.store->verify(rig.blob.digest, [&](auto found) { report = std::move(found); });
    REQUIRE(*report);
    CHECK((*report)->good);
}

TEST_CASE("a client that was passed forged chunks is cut off, though the blob is kept after all and comes anew") {
    // Nothing on the disk was of the forged chain when that was left, so nobody was told.
    FullNode rig;
    const store::TestBlob truth = std::exchange(rig.blob, store::make_blob(rig.blob.data.size(), 2));
    rig.blob.digest = truth.digest;
    FullNode::Reader deceived, next;
    rig.open(deceived, 0, truth.data.size());
    REQUIRE(rig.play_until([&] { return deceived.last.ready_end > 1 * kMiB; }));
    rig.take(deceived);
    rig.leave_room(64 * kMiB);
    rig.open(next, 0, truth.data.size());

    rig.core.on_transfer(peer(2), wire::Done{truth.digest});
    rig.net.orders.clear();
    rig.blob = truth;
    meet(rig.core, rig.holder = 3);
    REQUIRE(rig.play_until([&] {
        rig.net.time = rig.net.time + 2ms;
        return next.done || next.failed;
    }));
    CHECK_FALSE(deceived.done);
    CHECK(deceived.failed);
}

TEST_CASE("a client that is slow with a part keeps it, while another one gets the rest from the registry") {
    // The other one let go of what both had in memory.
    FullNode rig;
    FullNode::Reader part, whole;
    rig.open(part, 0, 200'000);
    rig.open(whole, 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] { return part.done && whole.last.ready_end > 1 * kMiB; }));
    FakeOrigin origin;
    rig.core.downloads().first_hand().found_at(rig.blob.digest, {&origin, "library/app", false});
    rig.core.on_transfer(peer(2), wire::NotHere{0, rig.blob.digest, true});
    for (int step = 0; step < 900 && origin.receiver == nullptr; ++step) {
        rig.net.time = rig.net.time + 10ms;
        rig.core.on_deadline();
    }
    REQUIRE(origin.receiver != nullptr);
    rig.take(whole);
    rig.take(part);
    CHECK(part.bytes == rig.part(0, 200'000));
}

TEST_CASE("a chunk that is on the disk is read from there, not from memory that has a piece of it") {
    // A blob was kept after all while that chunk came: the client got the piece, and what the heap had behind it.
    Disk disk(1);
    const auto blob = store::make_blob(2 * kChunkSizeMin, 1);
    disk.store->put_small(blob.digest, blob.data, false, store::Durability::deferred, [](const Status&) {});
    store::PassFile memory(blob.grid);
    REQUIRE(memory.pwrite(as_bytes("a piece"), 0));
    disk.store->open_whole(blob.digest, [&](const auto& file) { memory.read_from(*file, ChunkMap(2, true)); });
    Bytes read(blob.data.size());
    REQUIRE(memory.pread(read, 0));
    CHECK(read == blob.data);
}

TEST_CASE("a blob is not kept after all in a file that has other chunks than those which pass through") {
    // Its readers would be given some of each.
    FullNode rig;
    FullNode::Reader first, next;
    rig.open(first, 0, rig.blob.data.size());
    REQUIRE(rig.play_until([&] { return first.last.ready_end > 1 * kMiB; }));
    rig.leave_room(64 * kMiB);
    const auto forged = store::make_blob(rig.blob.data.size(), 2);
    rig.disk.store->open_partial(rig.blob.digest, rig.blob.data.size(), [&](const auto& partial) {
        const auto landing = store::ChunkLanding::create(*partial, 1, forged.link(1), forged.link(2));
        rig.disk.store->land(*landing, 0, store::make_block(forged.chunk(1)), std::nullopt,
                             [](store::ChunkOutcome outcome) { REQUIRE(outcome == store::ChunkOutcome::stored); });
    });
    rig.open(next, 0, rig.blob.data.size());
    CHECK(first.failed);
    CHECK_FALSE(first.done);
}
