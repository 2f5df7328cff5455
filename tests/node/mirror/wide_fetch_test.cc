// One blob over several connections: which stretches are asked for, and that its bytes go on in order whatever befalls
// the connections.
#include "node/mirror/wide_fetch.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

using namespace fastreg;
using namespace fastreg::node;

namespace {

constexpr std::uint64_t kPart = 1000;

/// A registry that sends what the test tells it to.
struct Stretcher {
    struct Call : Origin::Fetch {
        Call(Stretcher& o, std::uint64_t f, std::uint64_t t, StretchReceiver& r)
            : owner(o), at(f), end(t), receiver(r) {
            owner.open.push_back(this);
        }
        ~Call() override { std::erase(owner.open, this); }
        void resume() override { paused = false; }
        Stretcher& owner;
        std::uint64_t at, end;
        StretchReceiver& receiver;
        bool paused = false;
    };
    explicit Stretcher(std::uint64_t size) : blob(size) {
        for (std::uint64_t i = 0; i < size; ++i) blob[i] = static_cast<std::byte>(i * 7 + i / 251);
    }
    /// The next bytes of one connection, and its end behind the last; none when it was told to wait.
    void send(std::size_t which, std::uint64_t bytes) {
        Call* const call = open.at(which);
        if (call->paused) return;
        const std::uint64_t part = std::min(bytes, call->end - call->at);
        const ByteView view = ByteView(blob).subspan(call->at, part);
        call->at += part;
        const bool is_last = call->at == call->end;
        const bool more = call->receiver.on_bytes(view);
        if (std::ranges::find(open, call) == open.end()) return;
        call->paused = !more;
        if (is_last) call->receiver.on_end({});
    }
    void fail_one(std::size_t which, Duration rest = {}) {
        open.at(which)->receiver.on_end(fail(Errc::network, "reset"), rest);
    }

    Bytes blob;
    std::vector<Call*> open;
    std::vector<std::pair<std::uint64_t, std::uint64_t>> asked;
    std::optional<Duration> refused;
};

struct FakeLines : Lines {
    explicit FakeLines(Stretcher& r) : registry(r) {}
    std::unique_ptr<Origin::Fetch> ask(std::uint64_t begin, std::uint64_t end, StretchReceiver& receiver) override {
        registry.asked.emplace_back(begin, end);
        return std::make_unique<Stretcher::Call>(registry, begin, end, receiver);
    }
    [[nodiscard]] bool takes_further() const override { return !registry.refused; }
    void refuses_further(Duration rest) override { registry.refused = rest; }
    Stretcher& registry;
};

struct WideReader : Origin::Receiver {
    explicit WideReader(std::uint64_t size, unsigned connections, std::size_t memory = 15)
        : registry(size), pool(BlockPool::create(4096, memory)) {
        auto lines = std::make_unique<FakeLines>(registry);
        fetch = std::make_unique<WideFetch>(Stretches(0, size, connections, kPart), std::move(lines), pool, *this);
    }
    bool on_bytes(ByteView bytes) override {
        paid += bytes.size();
        return on_kept(bytes);
    }
    bool on_skipped(std::uint64_t bytes) override {
        paid += bytes;
        return !full;
    }
    bool on_kept(ByteView bytes) override {
        got.insert(got.end(), bytes.begin(), bytes.end());
        return !full;
    }
    void on_end(Status status, Duration) override {
        ended = std::move(status);
        fetch.reset();
    }
    /// The last connection first, so that as much as can be arrives before its turn.
    void send_all(std::uint64_t piece = 300) {
        for (int i = 0; i < 10'000 && !ended; ++i) {
            for (std::size_t which = registry.open.size(); which > 0 && !ended; --which) {
                if (which <= registry.open.size()) registry.send(which - 1, piece);
            }
        }
    }
    Stretcher registry;
    std::shared_ptr<BlockPool> pool;
    std::unique_ptr<Origin::Fetch> fetch;
    Bytes got;
    std::uint64_t paid = 0;
    bool full = false;
    std::optional<Status> ended;
};

}  // namespace

TEST_CASE("a blob comes over several connections, each byte once, and goes on in order") {
    WideReader reader(10'500, 4);
    CHECK(reader.registry.asked.size() == 1);  // whether the registry knows ranges is seen first
    reader.registry.send(0, 1);
    CHECK(reader.registry.open.size() == 4);
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(*reader.ended);
    CHECK(reader.got == reader.registry.blob);
    CHECK(reader.paid == reader.registry.blob.size());
    std::ranges::sort(reader.registry.asked);
    REQUIRE(reader.registry.asked.size() == 11);
    for (std::size_t i = 0; i < 11; ++i) CHECK(reader.registry.asked[i].first == i * kPart);
    CHECK(reader.pool->free_count() == 15);
}

TEST_CASE("what arrives before its turn is limited, and what comes meanwhile waits at the registry") {
    WideReader reader(100'000, 4);
    reader.registry.send(0, 1);
    for (int i = 0; i < 100; ++i) {
        for (std::size_t which = reader.registry.open.size(); which > 1; --which) reader.registry.send(which - 1, 300);
    }
    CHECK(reader.registry.asked.size() == 4);
    CHECK(reader.paid == 3001);
    CHECK(reader.got.size() == 1);
    // One that is told to wait keeps all of them waiting, also when the next turn is that of bytes which are here.
    reader.full = true;
    reader.registry.send(0, 999);
    CHECK(reader.got.size() == 1000);
    CHECK(reader.registry.open.empty());
    reader.full = false;
    reader.fetch->resume();
    CHECK(reader.got.size() == 4000);
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(reader.got == reader.registry.blob);
}

TEST_CASE("a limit counts bytes as they arrive, and holds back all connections") {
    WideReader reader(20'000, 3);
    reader.registry.send(0, 10);
    reader.full = true;
    for (std::size_t which = 3; which > 0; --which) reader.registry.send(which - 1, 10);
    CHECK(reader.paid == 40);
    for (const auto* call : reader.registry.open) CHECK(call->paused);
    reader.full = false;
    reader.fetch->resume();
    for (const auto* call : reader.registry.open) CHECK_FALSE(call->paused);
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(reader.got == reader.registry.blob);
}

TEST_CASE("memory that others use leaves a blob its one connection") {
    WideReader reader(20'000, 4, 1);
    const Block taken = reader.pool->try_take();
    reader.registry.send(0, 1);
    CHECK(reader.registry.open.size() == 1);
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(reader.got == reader.registry.blob);
    CHECK(reader.registry.asked.size() == 4);  // long ones
}

TEST_CASE("a connection that breaks is made anew for what is missing of its stretch") {
    WideReader reader(20'000, 4);
    reader.registry.send(0, 10);
    for (const std::size_t which : {2U, 0U}) {
        reader.registry.send(which, 500);
        const std::uint64_t at = reader.registry.open[which]->at;
        reader.registry.fail_one(which);
        CHECK(reader.registry.asked.back() == std::pair{at, (at / kPart + 1) * kPart});
        CHECK(reader.registry.open.size() == 4);
    }
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(*reader.ended);
    CHECK(reader.got == reader.registry.blob);
    CHECK(reader.paid == reader.registry.blob.size());
}

TEST_CASE("a registry that breaks off again and again is left to who asked for the blob") {
    WideReader reader(20'000, 2);
    for (int i = 0; i < 10 && !reader.ended; ++i) {
        reader.registry.send(0, 10);
        reader.registry.fail_one(0);
    }
    REQUIRE(reader.ended);
    CHECK(reader.ended->error().code == Errc::network);
    CHECK(reader.registry.asked.size() <= 8);
}

TEST_CASE("a registry that refuses a further connection gives the rest over one") {
    // No error for anybody: over one connection it would have come as well.
    WideReader reader(500'000, 4);
    reader.registry.send(0, 10);
    reader.registry.fail_one(2, 100s);
    CHECK(reader.registry.refused == Duration(100s));
    reader.registry.fail_one(2);
    CHECK(reader.registry.open.size() == 2);
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(*reader.ended);
    CHECK(reader.got == reader.registry.blob);
    CHECK(reader.paid == reader.registry.blob.size());
    CHECK(reader.registry.asked.size() < 4 + 2 + 500'000 / (8 * kPart) + 1);
}

TEST_CASE("what a registry refuses when it is asked for nothing else is told at once") {
    WideReader reader(20'000, 4);
    SUBCASE("at the beginning") { reader.registry.fail_one(0); }
    SUBCASE("later") {
        reader.registry.send(0, 10);
        while (!reader.ended) reader.registry.fail_one(reader.registry.open.size() - 1);
    }
    REQUIRE(reader.ended);
    CHECK_FALSE(*reader.ended);
}

TEST_CASE("a registry without ranges sends the whole blob over the one connection that it was asked for") {
    WideReader reader(20'000, 4);
    reader.registry.open[0]->receiver.on_whole_blob();
    reader.registry.open[0]->end = 20'000;
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(reader.got == reader.registry.blob);
    CHECK(reader.registry.asked.size() == 1);
}

TEST_CASE("a registry that knows ranges now and then is asked for the rest over one connection") {
    WideReader reader(20'000, 4);
    reader.registry.send(0, 10);
    reader.registry.open[3]->receiver.on_whole_blob();
    CHECK(reader.registry.open.size() == 3);
    CHECK(reader.registry.refused);
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(reader.got == reader.registry.blob);
}

TEST_CASE("a registry that sends more than a stretch is cut off behind it") {
    WideReader reader(20'000, 4);
    reader.registry.send(0, 10);
    for (Stretcher::Call* call : reader.registry.open) call->end = 20'000;
    reader.send_all();
    REQUIRE(reader.ended);
    CHECK(*reader.ended);
    CHECK(reader.got == reader.registry.blob);
}
