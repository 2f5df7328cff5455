// When a sender goes by windows, and what speed they have to keep up.
#include "transfer/send_window.h"

#include <utility>

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

struct Sender {
    SendWindow window;
    Instant now{100'000'000'000};

    void serves(int chunks, Duration each, std::uint64_t bytes = kChunkSizeMin) {
        for (int i = 0; i < chunks; ++i) window.on_served(now = now + each, bytes);
    }
    std::optional<std::uint32_t> in_a_crowd() {
        window.on_asked(now, 3);
        return window.rate(now, kChunkSizeMin);
    }
};

}  // namespace

TEST_CASE("there is a window in a crowd alone, for small chunks, and not beside a registry's bytes") {
    Sender sender;
    sender.window.on_asked(sender.now, 2);
    CHECK_FALSE(sender.window.rate(sender.now, kChunkSizeMin));
    CHECK(sender.in_a_crowd() == 0U);
    CHECK_FALSE(sender.window.rate(sender.now, 4 * kChunkSizeMin));
    CHECK_FALSE(sender.window.rate(sender.now + 1s, kChunkSizeMin));
    sender.window.on_registry_bytes(sender.now, kChunkSizeMin, true);
    CHECK_FALSE(sender.in_a_crowd());
}

TEST_CASE("a node that fetches one layer of several has a window, though a registry sends to it") {
    // Without one its requests waited in its own uplink, and it was the last to have the image.
    Sender sender;
    bool first = true;
    const auto fetches = [&](int chunks, Duration each) {
        for (int i = 0; i < chunks; ++i) {
            sender.window.on_registry_bytes(sender.now = sender.now + each, kChunkSizeMin, std::exchange(first, false));
        }
    };
    SUBCASE("not while its link is not measured") {
        fetches(20, 200ms);
        CHECK_FALSE(sender.in_a_crowd());
    }
    SUBCASE("until it has most of the registry's link, or begins anew") {
        sender.serves(65, 50ms);
        fetches(3, 200ms);
        CHECK_FALSE(sender.in_a_crowd());
        fetches(5, 200ms);
        CHECK(sender.in_a_crowd());
        fetches(40, 60ms);
        CHECK_FALSE(sender.in_a_crowd());
        fetches(12, 200ms);
        CHECK(sender.in_a_crowd());
        first = true;
        fetches(1, 2s);
        CHECK_FALSE(sender.in_a_crowd());
    }
    SUBCASE("not when it has half of that link, or a third") {
        // Chunks of others filled its downlink, windows carried a third of its uplink, and all ran dry.
        sender.serves(65, 50ms);
        fetches(20, 100ms);
        CHECK_FALSE(sender.in_a_crowd());
        fetches(20, 150ms);
        CHECK_FALSE(sender.in_a_crowd());
    }
    SUBCASE("also when so many share the registry that its chunks come seconds apart") {
        // Each of them passed for a new beginning, and took the window away for a second.
        sender.serves(65, 50ms);
        fetches(2, 2s);
        CHECK(sender.in_a_crowd());
    }
}

TEST_CASE("windows have to keep up the most that the link has carried") {
    Sender sender;
    sender.serves(65, 125ms);
    CHECK(sender.in_a_crowd() == 8 * kChunkSizeMin);
    sender.serves(64, 62500us);
    sender.serves(64, 250ms);
    CHECK(sender.in_a_crowd() == 16 * kChunkSizeMin);
}

TEST_CASE("a node that has once sent at 350 Mbit/s has no window") {
    Sender sender;
    sender.serves(100, 3200us);
    CHECK(sender.in_a_crowd());
    sender.serves(64, 2900us);
    CHECK_FALSE(sender.in_a_crowd());
    sender.serves(100, 200ms);
    CHECK_FALSE(sender.in_a_crowd());
}

TEST_CASE("a node that others crowd out does not keep its window: what it receives counts, too") {
    Sender sender;
    const auto relays = [&](Duration each, int one_in) {
        for (int i = 0; i < 64; ++i) {
            sender.window.on_received(sender.now = sender.now + each, kChunkSizeMin);
            if (i % one_in == 0) sender.window.on_served(sender.now, kChunkSizeMin);
        }
    };
    relays(4ms, 1);
    CHECK(sender.in_a_crowd());  // the two ways are not added up
    relays(2ms, 4);
    CHECK_FALSE(sender.in_a_crowd());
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
    CHECK(sender.in_a_crowd() == 0U);
}

TEST_CASE("a fast link that is seldom used loses its window after sixteen quick chunks in a row") {
    Sender sender;
    for (int i = 0; i < 100; ++i) sender.window.on_served_by_window(kChunkSizeMin, i % 16 == 0 ? 40ms : 1ms);
    for (int i = 0; i < 100; ++i) sender.window.on_served_by_window(1000, 1ms);
    CHECK(sender.in_a_crowd());
    for (int i = 0; i < 16; ++i) sender.window.on_served_by_window(kChunkSizeMin, 1ms);
    CHECK_FALSE(sender.in_a_crowd());
}

TEST_CASE("a holder sends by a window from its third downloader on") {
    CoreRig rig(1);  // of more chunks it would give only what it offers
    rig.store.size = rig.grid.blob_size();
    for (unsigned n = 1; n <= 3; ++n) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest}, rig.out);
        rig.core.on_message(rig.now, node(n), wire::GetChunk{n, rig.digest, rig.grid.blob_size(), 0}, rig.out);
        REQUIRE(rig.all<ServeChunk>().size() == n);
        CHECK(rig.all<ServeChunk>().back().window_rate.has_value() == (n == 3));
    }
}

TEST_CASE("of three downloaders each sends by a window, as their source does") {
    // The source alone had one, and was crowded out at every downlink: 1.11 of the bound, for 1.01.
    CoreRig rig(16);
    rig.start();
    rig.source(9);
    const FetchChunk first = rig.all<FetchChunk>().front();
    rig.arrive(first);
    for (unsigned n = 1; n <= 2; ++n) {
        rig.core.on_message(rig.now, node(n), wire::Interest{rig.digest}, rig.out);
        const wire::GetChunk ask{n, rig.digest, rig.grid.blob_size(), first.chunk};
        rig.core.on_message(rig.now, node(n), ask, rig.out);
        REQUIRE(rig.all<ServeChunk>().size() == n);
        CHECK(rig.all<ServeChunk>().back().window_rate.has_value() == (n == 2));
    }
}

TEST_CASE("a node that took a blob at 1 Gbit/s serves a crowd without a window") {
    CoreRig rig(64);
    rig.start();
    rig.source(9);
    for (std::size_t i = 0; i < rig.all<FetchChunk>().size(); ++i) {
        rig.wait(1ms);
        rig.arrive(rig.all<FetchChunk>()[i]);
    }
    const Digest other;
    rig.store.size = kChunkSizeMin;
    for (unsigned n = 1; n <= 3; ++n) rig.core.on_message(rig.now, node(n), wire::Interest{other}, rig.out);
    rig.core.on_message(rig.now, node(3), wire::GetChunk{1, other, *rig.store.size, 0}, rig.out);
    REQUIRE(rig.all<ServeChunk>().size() == 1);
    CHECK_FALSE(rig.all<ServeChunk>().back().window_rate);
}

}  // namespace fastreg::transfer
