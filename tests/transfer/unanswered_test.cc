// A request that is not needed any more: when it is called off, and when its peer is named for it.
#include "transfer/unanswered.h"

#include "core_rig.h"
#include "transfer/peer.h"

namespace fastreg::transfer {
namespace {

Duration two_seconds(const NodeId&) { return 2s; }

/// A download from two nodes, one of which will owe a chunk.
struct Owed : CoreRig {
    Owed() {
        start();
        source(1);
        source(2);
    }
    [[nodiscard]] bool called_off() const {
        return std::ranges::count(all<CancelFetch>(), owed.request, &CancelFetch::request) == 1;
    }
    [[nodiscard]] std::vector<NodeId> silent() const { return named(&PeerTotals::silent_until); }
    [[nodiscard]] std::vector<NodeId> slow() const { return named(&PeerTotals::slow_until); }
    [[nodiscard]] std::vector<NodeId> named(Instant PeerTotals::*until) const {
        std::vector<NodeId> nodes;
        for (const PeerTotals& peer : core.peers(now)) {
            if (peer.*until > now) nodes.push_back(peer.node);
        }
        return nodes;
    }

    FetchChunk owed;
};

/// A download that has ended; the node that was asked first for one of its chunks has sent nothing of it.
struct Withheld : Owed {
    Withheld() {
        owed = all<FetchChunk>().at(1);
        for (std::size_t i = 0; all<Completed>().empty(); ++i) {
            while (i == all<FetchChunk>().size()) wait(10ms);
            const FetchChunk fetch = all<FetchChunk>()[i];
            if (fetch.request != owed.request) arrive(fetch);
        }
    }
};

/// Chunks take 100 ms. Of one, four fifths came at once and then no more; another node has just given it.
struct HalfWay : Owed {
    HalfWay() {
        core.add_reader(now, digest, 1, 0, grid.blob_size(), out);
        for (std::size_t next = 0; all<Completed>().empty();) {
            const std::vector<FetchChunk> asked = all<FetchChunk>();
            wait(100ms);
            for (; next < asked.size(); ++next) {
                const FetchChunk& fetch = asked[next];
                if (owed.request != 0 || fetch.chunk != grid.count() - 1) {
                    arrive(fetch);
                    continue;
                }
                owed = fetch;
                sent_at = now - 100ms;
                core.on_bytes(now, owed.from, owed.request, grid.chunk_size() * 4 / 5);
            }
        }
    }

    Instant sent_at;
};

}  // namespace

TEST_CASE("who withholds a chunk that another node gave is named 2 s later, though the download has ended") {
    // It never was: its request was called off when the other copy came.
    Withheld rig;
    rig.wait(1999ms);
    CHECK_FALSE(rig.called_off());
    CHECK(rig.silent().empty());
    rig.wait(2ms);
    CHECK(rig.called_off());
    CHECK(rig.silent() == std::vector{rig.owed.from});
    CHECK(rig.all<DropLink>().empty());
    CHECK(rig.core.next_deadline() == Instant::never());
    rig.wait(60s);
    CHECK(rig.silent().empty());
}

TEST_CASE("who answers an overtaken request, however, is not named") {
    Withheld rig;
    const FetchChunk& owed = rig.owed;
    rig.wait(1s);
    SUBCASE("its bytes begin to come, and the rest is called off at once") {
        rig.core.on_bytes(rig.now, owed.from, owed.request, 1024);
        rig.wait(1ms);
        CHECK(rig.called_off());
    }
    SUBCASE("all of it comes") { rig.arrive(owed); }
    SUBCASE("it is busy") { rig.core.on_message(rig.now, owed.from, wire::Busy{owed.request, rig.digest}, rig.out); }
    SUBCASE("it has it no more") {
        rig.core.on_message(rig.now, owed.from, wire::NotHere{owed.request, rig.digest}, rig.out);
    }
    SUBCASE("its link breaks") { rig.core.on_link_down(rig.now, owed.from, rig.out); }
    rig.wait(5s);
    CHECK(rig.silent().empty());
}

TEST_CASE("who falls to 1 % in the middle of a chunk is named as slow, though it is never asked again") {
    // What had come before hid it. Of eight nodes none named it in one run of five.
    HalfWay rig;
    rig.wait(rig.sent_at + 1100ms - rig.now);
    CHECK(rig.slow().empty());
    CHECK_FALSE(rig.called_off());
    rig.wait(200ms);
    CHECK(rig.slow() == std::vector{rig.owed.from});
    CHECK(rig.called_off());
    CHECK(rig.core.next_deadline() == Instant::never());
}

TEST_CASE("a pause in the middle of a chunk makes no peer slow") {
    HalfWay rig;
    SUBCASE("the rest comes") { rig.arrive(rig.owed, ChunkOutcome::cancelled); }
    SUBCASE("it waits for this node") { rig.core.on_bytes(rig.now, rig.owed.from, rig.owed.request, 0); }
    SUBCASE("this node stands still") { rig.now = rig.now + 3s; }
    rig.wait(5s);
    CHECK(rig.slow().empty());
    CHECK(rig.core.next_deadline() == Instant::never());
}

TEST_CASE("the rest of an overtaken chunk shares its line with the peer's other chunks") {
    HalfWay rig;
    const FetchChunk owed = rig.owed;
    rig.digest.value[0] = std::byte{2};
    rig.start();
    rig.source(std::to_integer<unsigned>(owed.from.bytes[0]));
    SUBCASE("they wait behind it, and the peer is not silent") {
        for (int i = 0; i < 7; ++i) {
            rig.wait(100ms);
            rig.core.on_bytes(rig.now, owed.from, owed.request, kSignOfLife);
        }
        rig.wait(1500ms);
        CHECK(rig.all<DropLink>().empty());
        rig.wait(600ms);
        CHECK(rig.all<DropLink>().size() == 1);
    }
    SUBCASE("it waits behind them, and the peer is not slow") {
        rig.wait(100ms);
        rig.arrive(rig.all<FetchChunk>().back());
        rig.wait(1500ms);
        CHECK(rig.slow().empty());
    }
}

TEST_CASE("an overtaken request may wait for those before it and for this node, and not for those after it") {
    const Instant now{1'000'000'000};
    Unanswered unanswered;
    Outbox out;
    unanswered.call_off(now, node(1), 7, 0, out);
    unanswered.on_bytes(now + 1s, node(1), 6, 5000);
    CHECK(unanswered.next_deadline(two_seconds) == now + 3s);
    unanswered.on_bytes(now + 2s, node(1), 7, 0);
    unanswered.on_bytes(now + 3s, node(1), 8, 5000);
    unanswered.on_bytes(now + 3s, node(1), 7, 1);  // as good as none
    unanswered.on_end(node(1), 8);
    CHECK(unanswered.next_deadline(two_seconds) == now + 4s);
    CHECK(unanswered.on_deadline(now + 4s, two_seconds, out).overdue == std::vector{node(1)});
}

TEST_CASE("two requests of each peer stay open, and none whose bytes have begun to come") {
    const Instant now{1'000'000'000};
    Unanswered unanswered;
    Outbox out;
    unanswered.call_off(now, node(1), 1, 0, out);
    unanswered.call_off(now, node(2), 2, 1023, out);
    unanswered.call_off(now, node(1), 3, 0, out);
    unanswered.call_off(now, node(1), 4, 0, out);
    unanswered.call_off(now, node(3), 5, 1024, out);
    REQUIRE(out.size() == 5);
    for (std::size_t i = 0; i < 3; ++i) CHECK(std::holds_alternative<DiscardFetch>(out[i]));
    for (std::size_t i = 3; i < 5; ++i) CHECK(std::holds_alternative<CancelFetch>(out[i]));
    unanswered.on_end(node(1), 1);  // to answer one is not enough
    CHECK(unanswered.on_deadline(now + 2s, two_seconds, out).overdue == std::vector{node(1), node(2)});
}

TEST_CASE("a late answer sets no deadline in the past") {
    // The core took that for a pause of its own, and excused every silent peer.
    const Instant now{1'000'000'000};
    Unanswered unanswered;
    Outbox out;
    unanswered.call_off(now, node(1), 1, 0, out);
    unanswered.on_bytes(now + 1500ms, node(1), 1, 1024);
    CHECK(unanswered.next_deadline(two_seconds) == now + 1500ms);
}

TEST_CASE("behind a full link between zones a request that is called off has as long as any other") {
    // Honest nodes there were called silent after 2 s.
    CoreRig rig;
    rig.start();
    for (const NodeId& id : {node(1), node(2)}) {
        Member member;
        member.id = id;
        member.zone = "far";
        rig.core.on_member(rig.now, member, rig.out);
    }
    const auto until = [&](const auto& happened) {
        for (int i = 0; i < 500 && !happened(); ++i) rig.wait(10ms);
        REQUIRE(happened());
    };
    rig.source(1);
    until([&] { return !rig.all<DropLink>().empty(); });
    ChunkMap last(16);
    last.set(15);
    rig.source(2, last);
    until([&] { return rig.all<FetchChunk>().back().from == node(2); });
    rig.map(2, rig.grid.blob_size(), ChunkMap(16));
    rig.wait(3999ms);
    CHECK_FALSE(rig.core.overdue(rig.now, node(2)));
    rig.wait(2ms);
    CHECK(rig.core.overdue(rig.now, node(2)));
}

TEST_CASE("who takes a chunk out of its map has to answer the request for it all the same") {
    CoreRig rig;
    rig.start();
    ChunkMap last(16);
    last.set(15);
    rig.source(1, last);
    const FetchChunk owed = rig.all<FetchChunk>().at(0);
    rig.map(1, rig.grid.blob_size(), ChunkMap(16));
    CHECK(rig.all<DiscardFetch>().at(0).request == owed.request);  // its bytes may be forged
    bool answers = false;
    SUBCASE("it does not") {}
    SUBCASE("it does") { answers = true; }
    if (answers) rig.core.on_message(rig.now, node(1), wire::NotHere{owed.request, rig.digest}, rig.out);
    rig.wait(2001ms);
    CHECK(rig.core.overdue(rig.now, node(1)) == !answers);
}

}  // namespace fastreg::transfer
