// How much of a chunk a sender has on its way.
#include "transfer/send_window.h"

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

struct Sender {
    SendWindow window;
    Instant now{100'000'000'000};

    void serves(int chunks, Duration each, std::uint64_t bytes = kChunkSizeMin) {
        for (int i = 0; i < chunks; ++i) window.on_served(now = now + each, bytes);
    }
    std::uint32_t in_a_crowd() {
        window.on_asked(now, 3);
        return window.bytes(now, kChunkSizeMin);
    }
};

}  // namespace

TEST_CASE("there is a window in a crowd alone, for small chunks, and not beside a registry's bytes") {
    Sender sender;
    sender.window.on_asked(sender.now, 2);
    CHECK(sender.window.bytes(sender.now, kChunkSizeMin) == 0);
    CHECK(sender.in_a_crowd() == SendWindow::kBytes);
    CHECK(sender.window.bytes(sender.now, 4 * kChunkSizeMin) == 0);
    CHECK(sender.window.bytes(sender.now + 1s, kChunkSizeMin) == 0);
    sender.window.on_registry_bytes(sender.now);
    CHECK(sender.in_a_crowd() == 0);
}

TEST_CASE("a node that has once sent at 34 Mbit/s has no window") {
    Sender sender;
    sender.serves(100, 32ms);
    CHECK(sender.in_a_crowd() == SendWindow::kBytes);
    sender.serves(64, 30ms);
    CHECK(sender.in_a_crowd() == 0);
    sender.serves(100, 200ms);
    CHECK(sender.in_a_crowd() == 0);
}

TEST_CASE("a node that others crowd out does not keep its window: what it receives counts, too") {
    Sender sender;
    const auto relays = [&](Duration each, int one_in) {
        for (int i = 0; i < 64; ++i) {
            sender.window.on_received(sender.now = sender.now + each, kChunkSizeMin);
            if (i % one_in == 0) sender.window.on_served(sender.now, kChunkSizeMin);
        }
    };
    relays(40ms, 1);
    CHECK(sender.in_a_crowd() == SendWindow::kBytes);  // the two ways are not added up
    relays(20ms, 4);
    CHECK(sender.in_a_crowd() == 0);
}

TEST_CASE("chunks that end together are no fast link") {
    Sender sender;
    SUBCASE("sockets take them at once") { sender.serves(8, 0ms); }
    SUBCASE("a small one ends behind a large one") {
        sender.serves(1, 0ms);
        sender.serves(1, 500ms, kChunkSizeMax);
        sender.serves(1, 1ms);
    }
    SUBCASE("large ones have shared the link") { sender.serves(8, 1ms, kChunkSizeMax); }
    CHECK(sender.in_a_crowd() == SendWindow::kBytes);
}

TEST_CASE("a fast link that is seldom used loses its window after sixteen quick chunks in a row") {
    Sender sender;
    for (int i = 0; i < 100; ++i) sender.window.on_served_by_window(kChunkSizeMin, i % 16 == 0 ? 40ms : 1ms);
    for (int i = 0; i < 100; ++i) sender.window.on_served_by_window(1000, 1ms);
    CHECK(sender.in_a_crowd() != 0);
    for (int i = 0; i < 16; ++i) sender.window.on_served_by_window(kChunkSizeMin, 1ms);
    CHECK(sender.in_a_crowd() == 0);
}

TEST_CASE("a holder sends by a window from its third downloader on") {
    CoreRig rig(4);
    rig.store.size = rig.grid.blob_size();
    for (unsigned n = 1; n <= 3; ++n) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest}, rig.out);
        rig.core.on_message(rig.now, node(n), wire::GetChunk{n, rig.digest, rig.grid.blob_size(), n}, rig.out);
        REQUIRE(rig.all<ServeChunk>().size() == n);
        CHECK(rig.all<ServeChunk>().back().window == (n < 3 ? 0 : SendWindow::kBytes));
    }
}

TEST_CASE("a node that took a blob at 100 Mbit/s serves a crowd without a window") {
    CoreRig rig(64);
    rig.start();
    rig.source(9);
    for (std::size_t i = 0; i < rig.all<FetchChunk>().size(); ++i) {
        rig.wait(10ms);
        rig.arrive(rig.all<FetchChunk>()[i]);
    }
    const Digest other;
    rig.store.size = 4 * kChunkSizeMin;
    for (unsigned n = 1; n <= 3; ++n) rig.core.on_message(rig.now, node(n), wire::Interest{other}, rig.out);
    rig.core.on_message(rig.now, node(3), wire::GetChunk{1, other, *rig.store.size, 0}, rig.out);
    REQUIRE(rig.all<ServeChunk>().size() == 1);
    CHECK(rig.all<ServeChunk>().back().window == 0);
}

}  // namespace fastreg::transfer
