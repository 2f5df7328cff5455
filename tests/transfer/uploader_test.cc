// Who is sent chunks when more ask than can be served.
#include "transfer/uploader.h"

#include <doctest/doctest.h>

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

struct NoBlobs : LocalBlobs {
    std::optional<std::uint64_t> complete_size(const Digest&) const override { return {}; }
};

struct UploaderRig {
    NoBlobs blobs;
    Context context{NodeId{}, "z", Options{}, blobs, Rng(1)};
    Uploader uploader{context};
    Outbox out;
    Instant now{1'000'000};

    static NodeId node(unsigned n) {
        NodeId id;
        id.bytes[0] = static_cast<std::byte>(n);
        return id;
    }
    /// For the chunk that has the request's number.
    void ask(unsigned from, RequestId request, bool urgent = false, bool offered = false) {
        const wire::GetChunk get{request, Digest{}, 64ULL << 20U, static_cast<ChunkIndex>(request % 256), urgent};
        uploader.on_get_chunk(now, node(from), get, {.offered = offered}, {node(77)}, out);
    }
    std::size_t served() const {
        std::size_t count = 0;
        for (const Action& action : out) count += std::holds_alternative<ServeChunk>(action) ? 1 : 0;
        return count;
    }
    const wire::Busy* busy() const {
        for (const Action& action : out) {
            const auto* send = std::get_if<Send>(&action);
            if (send == nullptr) continue;
            if (const auto* busy = std::get_if<wire::Busy>(&send->message)) return busy;
        }
        return nullptr;
    }
};

}  // namespace

TEST_CASE("four chunks are sent at a time, and a crowd is told at once to go elsewhere") {
    // Unlimited slots and unbounded queues cost 15-40 % in the study: late is worse than no.
    UploaderRig rig;
    for (unsigned n = 1; n <= 4; ++n) rig.ask(n, 1);
    CHECK(rig.served() == 4);
    CHECK(rig.busy() == nullptr);
    rig.ask(5, 9);
    CHECK(rig.served() == 4);
    REQUIRE(rig.busy() != nullptr);
    CHECK(rig.busy()->request == 9);
    CHECK(rig.busy()->try_instead == std::vector<NodeId>{UploaderRig::node(77)});
}

TEST_CASE("a source that leads its crowd has as many times the slots, and no window") {
    UploaderRig rig;
    rig.context.send_window.on_asked(rig.now, 16);
    rig.ask(1, 1);
    CHECK(std::get<ServeChunk>(rig.out.back()).window_rate.has_value());
    const std::vector gets_nothing{UploaderRig::node(1)};
    for (int i = 0; i < 48; ++i) {
        rig.context.lead.on_first_copy(rig.now, UploaderRig::node(2), kChunkSizeMin, gets_nothing);
    }
    REQUIRE(rig.context.lead.times(rig.now) == 8);
    rig.ask(2, 1);
    CHECK_FALSE(std::get<ServeChunk>(rig.out.back()).window_rate.has_value());
    for (unsigned n = 3; n <= 40; ++n) rig.ask(n, 1);
    CHECK(rig.served() == 32);
}

TEST_CASE("while one or two ask, requests wait and the pipe stays full") {
    // With a single reader a BUSY would only cost a round trip.
    UploaderRig rig;
    for (RequestId r = 1; r <= 8; ++r) rig.ask(1, r);
    CHECK(rig.served() == 4);
    CHECK(rig.uploader.waiting() == 4);
    rig.ask(2, 1);  // the second does not stand behind the first one's queue
    CHECK(rig.served() == 5);
    CHECK(rig.busy() == nullptr);
    CHECK(rig.uploader.on_served(rig.now + 8ms, UploaderRig::node(1), 1, true, rig.out));
    CHECK(rig.uploader.on_served(rig.now + 8ms, UploaderRig::node(1), 2, true, rig.out));
    CHECK(rig.served() == 6);
    CHECK_FALSE(rig.uploader.on_served(rig.now, UploaderRig::node(1), 1, true, rig.out));
}

TEST_CASE("what a reader waits for and what was offered are not refused for want of a slot") {
    // An offer that is refused would be given to nobody; an urgent chunk is somebody's stall.
    UploaderRig rig;
    for (unsigned n = 1; n <= 4; ++n) rig.ask(n, 1);
    rig.ask(5, 2, true);
    CHECK(rig.served() == 5);
    rig.ask(6, 1, false, true);  // who waits for an offer and sees no byte drops the link
    CHECK(rig.served() == 6);
    for (unsigned n = 7; n <= 9; ++n) rig.ask(n, 1, false, true);
    CHECK(rig.served() == rig.context.options.upload_slots_max);
    CHECK(rig.uploader.waiting() == 1);
    CHECK(rig.busy() == nullptr);
}

TEST_CASE("a crowd that waits for one chunk leaves slots to the others") {
    // Seven chunks were at the source alone, and each left it only when all readers waited for that one.
    UploaderRig rig;
    const auto after_a_chunk_that_took = [&](Duration took) {
        rig.ask(1, 9);
        REQUIRE(rig.uploader.on_served(rig.now + took, UploaderRig::node(1), 9, true, rig.out));
        for (unsigned n = 1; n <= 9; ++n) rig.ask(n, 1, true);
    };
    SUBCASE("on a quick link") {
        after_a_chunk_that_took(100ms);
        CHECK(rig.uploader.active() == rig.context.options.upload_slots);
        rig.ask(10, 2, true);
        CHECK(rig.uploader.active() == rig.context.options.upload_slots + 1);
    }
    SUBCASE("but not where a few refusals would be a stall") {
        after_a_chunk_that_took(400ms);
        CHECK(rig.uploader.active() == rig.context.options.upload_slots_max);
    }
}

TEST_CASE("nodes that take no byte keep no slot from the others") {
    // Eight clients that were stopped would close the only holder of a blob to everybody.
    UploaderRig rig;
    for (unsigned n = 1; n <= 9; ++n) rig.ask(n, n, true);
    CHECK(rig.served() == rig.context.options.upload_slots_max);
    rig.now = rig.now + 3s;
    rig.ask(10, 10);
    CHECK(rig.served() == rig.context.options.upload_slots_max + 1);
    // Nor does the next lot, when these were given up after half a minute: that is not how long a chunk takes.
    rig.now = rig.now + 27s;
    for (unsigned n = 1; n <= 10; ++n) {
        (void)rig.uploader.on_served(rig.now, UploaderRig::node(n), n, false, rig.out);
    }
    REQUIRE(rig.uploader.active() == 0);
    rig.out.clear();
    for (unsigned n = 11; n <= 18; ++n) rig.ask(n, n, true);
    rig.now = rig.now + 3s;
    rig.ask(20, 1);
    CHECK(rig.served() == rig.context.options.upload_slots_max + 1);
}

TEST_CASE("cancels, lost links and lost blobs give their slots back") {
    // A leaked slot is a source that slowly stops.
    UploaderRig rig;
    for (RequestId r = 1; r <= 5; ++r) rig.ask(1, r);
    rig.uploader.on_cancel(rig.now, UploaderRig::node(1), 1, rig.out);
    CHECK(rig.served() == 5);
    rig.uploader.on_cancel(rig.now, UploaderRig::node(1), 99, rig.out);
    rig.uploader.on_node_gone(rig.now, UploaderRig::node(1), rig.out);
    CHECK(rig.uploader.active() == 0);
    rig.ask(2, 1);
    rig.uploader.on_blob_gone(rig.now, Digest{}, rig.out);
    CHECK(rig.uploader.active() + rig.uploader.waiting() == 0);
}

TEST_CASE("no peer fills the queue") {
    // A hostile member may send requests as fast as it likes; memory has a limit.
    UploaderRig rig;
    for (RequestId r = 1; r <= 1000; ++r) rig.ask(1, r, true, true);
    CHECK(rig.uploader.active() + rig.uploader.waiting() <= rig.context.options.inbound_max);
    CHECK(rig.busy() != nullptr);
}

TEST_CASE("nodes that wait take turns, however many requests each one has") {
    // In order of arrival, the last of 16 nodes got no byte for seconds, and dropped the link to its only source.
    UploaderRig rig;
    for (unsigned n = 11; n <= 18; ++n) rig.ask(n, 1, false, true);  // all slots
    for (unsigned n = 1; n <= 3; ++n) {
        for (RequestId r = 1; r <= 3; ++r) rig.ask(n, r, false, true);
    }
    REQUIRE(rig.served() == 8);
    ServeChunk last = std::get<ServeChunk>(rig.out.back());
    for (unsigned turn = 0; turn < 9; ++turn) {
        rig.out.clear();
        rig.uploader.on_served(rig.now, last.to, last.request, true, rig.out);
        REQUIRE(rig.served() == 1);
        last = std::get<ServeChunk>(rig.out.back());
        CHECK(last.to == UploaderRig::node(1 + turn % 3));
        CHECK(last.request == 1 + turn / 3);
    }
}

TEST_CASE("stalled nodes get a slot each beyond the eight, up to twenty") {
    // The only holder of a chunk sent it to eight, and turned the others away for eight chunk times.
    UploaderRig rig;
    const auto asks_stalled = [&](unsigned from, RequestId request) {
        const wire::GetChunk get{.request = request, .size = 64ULL << 20U, .stalled = true};
        return rig.uploader.on_get_chunk(rig.now, UploaderRig::node(from), get, {}, {}, rig.out);
    };
    for (unsigned n = 1; n <= 20; ++n) {
        CHECK(asks_stalled(n, 1));
        if (n > 4) CHECK_FALSE(asks_stalled(n, 2));  // anybody can say so
    }
    CHECK_FALSE(asks_stalled(21, 1));
    CHECK(rig.served() == 20);
    rig.ask(22, 1, false, true);
    CHECK(rig.served() == 21);  // they keep no offer waiting
}

TEST_CASE("a node that fills all slots again and again, and takes nothing, does not pass one that waits") {
    UploaderRig rig;
    for (RequestId r = 1; r <= 8; ++r) rig.ask(1, r, true);
    rig.ask(2, 1);
    rig.now = rig.now + 2s;
    for (RequestId r = 9; r <= 16; ++r) rig.ask(1, r, true);
    CHECK(rig.uploader.on_served(rig.now, UploaderRig::node(2), 1, true, rig.out));
}

TEST_CASE("one chunk that took half a minute does not let the next ones that stand keep their slots for longer") {
    UploaderRig rig;
    for (const Duration took : {Duration(10ms), Duration(30s)}) {
        rig.ask(1, 1);
        rig.now = rig.now + took;
        REQUIRE(rig.uploader.on_served(rig.now, UploaderRig::node(1), 1, true, rig.out));
    }
    for (unsigned n = 1; n <= 8; ++n) rig.ask(n, n, true);
    rig.now = rig.now + 5s;
    rig.ask(9, 9);
    CHECK(rig.uploader.active() == 9);
}

TEST_CASE("two that are stopped with long queues keep a third from its chunks for two seconds, not for half a minute") {
    // Each slot that came free went to their next request.
    UploaderRig rig;
    for (const unsigned n : {1U, 2U}) {
        for (RequestId r = 1; r <= 32; ++r) rig.ask(n, r);
    }
    rig.now = rig.now + 2s;
    rig.out.clear();
    for (RequestId r = 1; r <= 8; ++r) rig.ask(3, r);
    CHECK(rig.busy() == nullptr);
    for (RequestId r = 1; r <= 8; ++r) CHECK(rig.uploader.on_served(rig.now, UploaderRig::node(3), r, true, rig.out));
    CHECK(rig.served() == 8);
    // When one goes on, its queue does.
    for (RequestId r = 1; r <= 32; ++r) CHECK(rig.uploader.on_served(rig.now, UploaderRig::node(1), r, true, rig.out));
}
