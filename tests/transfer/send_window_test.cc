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
    CHECK(sender.in_a_crowd() == SendWindow::kLeast);
    CHECK(sender.window.bytes(sender.now, 4 * kChunkSizeMin) == 0);
    CHECK(sender.window.bytes(sender.now + 1s, kChunkSizeMin) == 0);
    sender.window.on_registry_bytes(sender.now);
    CHECK(sender.in_a_crowd() == 0);
}

TEST_CASE("the window is six milliseconds of the best speed so far, and from 90 Mbit/s on there is none") {
    Sender sender;
    sender.serves(40, 20ms);
    CHECK(sender.in_a_crowd() == kChunkSizeMin * 6 / 20);
    sender.serves(100, 200ms);
    CHECK(sender.in_a_crowd() == kChunkSizeMin * 6 / 20);
    sender.serves(64, 11ms);
    CHECK(sender.in_a_crowd() == 0);
}

TEST_CASE("chunks that end together are no fast link") {
    Sender sender;
    SUBCASE("sockets take them at once") { sender.serves(8, 0ms); }
    SUBCASE("large ones have shared the link") { sender.serves(8, 1ms, kChunkSizeMax); }
    CHECK(sender.in_a_crowd() == SendWindow::kLeast);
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
        CHECK(rig.all<ServeChunk>().back().window == (n < 3 ? 0 : SendWindow::kLeast));
    }
}

}  // namespace fastreg::transfer
