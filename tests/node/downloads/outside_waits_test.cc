// How long clients wait for what no member has, while a registry is slow, silent, or busy with other blobs.
#include <algorithm>

#include "tests/node/downloads/outside_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

TEST_CASE("a blob that gets no turn is refused, not waited for without a word") {
    // The 25th client had neither an answer nor an error for as long as the others took.
    Puller node;
    SlowOrigin slow;
    const Bytes blob = pattern(3'000'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    SUBCASE("none at all") {
        slow.take(node.core, 24);
        node.want(digest, blob.size());
        slow.trickle(node, 25);
        CHECK_FALSE(node.ended);
        slow.trickle(node, 10);
        CHECK(node.origin.offsets.empty());
        REQUIRE(node.ended);
        CHECK(node.ended->error().code == Errc::busy);
    }
    SUBCASE("no further one: its client has the beginning, and waits for the rest") {
        node.want(digest, blob.size());
        REQUIRE(node.origin.receiver != nullptr);
        (void)node.origin.send(ByteView(blob).first(1'000'000));  // and breaks off
        slow.take(node.core, 24);
        slow.trickle(node, 60);
        CHECK(node.origin.offsets.size() == 1);
        CHECK_FALSE(node.ended);
    }
}

TEST_CASE("blobs get their turn in the order in which they came, and wait longer while the others get on") {
    // On a slow line 24 large layers take minutes: the next client was refused after half a minute, and then in the
    // order of digests.
    SlowOrigin slow;
    Puller node;
    std::vector<Digest> wanted;
    for (unsigned i = 0; i < 3; ++i) wanted.push_back(digest_of(HashAlg::sha256, as_bytes("late" + std::to_string(i))));
    std::ranges::sort(wanted, std::greater{});
    std::vector<Status> ended;
    slow.take(node.core, 24);
    for (const Digest& digest : wanted) {
        node.core.downloads().first_hand().found_at(digest, {&slow, "library/app", false});
        node.core.downloads().acquire(
            digest, SlowOrigin::kSize, false, std::nullopt, [&](Status s) { ended.push_back(s); });
        node.pass(300ms);
    }
    const auto get_on = [&](std::size_t from, std::size_t to) {  // a chunk each 20 s
        for (std::size_t i = from; i < to; ++i) {
            slow.give_chunk(i);
            slow.trickle(node, 20);
        }
    };
    get_on(0, 5);
    CHECK(ended.empty());
    REQUIRE(slow.readers.size() == 24);
    for (std::size_t turn = 0; turn < 2; ++turn) {
        Origin::Receiver* const first = slow.readers.front();
        slow.readers.erase(slow.readers.begin());
        first->on_end(fail(Errc::not_found, "it is gone"));
        node.core.drain();
        node.pass(100ms);
        REQUIRE(slow.readers.size() == 24);
        CHECK(slow.asked.back() == wanted[turn]);
    }
    get_on(5, 20);  // but not for ever
    REQUIRE(ended.size() == 1);
    CHECK(ended.front().error().code == Errc::busy);
}

TEST_CASE("a client that is given nothing hears so in time, and finds the blob when it asks again") {
    // It waited without a word, for as long as the registry kept its connection open.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    BodyReader reader;
    node.follow(reader, blob);
    REQUIRE(node.origin.receiver != nullptr);
    std::size_t trickled = 0;
    SUBCASE("nothing at all") {}
    SUBCASE("a trickle") { trickled = 1'000; }
    for (int second = 0; second < 7; ++second) {
        if (trickled > 0) (void)node.origin.receiver->on_bytes(ByteView(blob).subspan(node.origin.at, trickled));
        node.origin.at += trickled;
        node.pass(1s);
    }
    CHECK_FALSE(reader.failed);
    node.pass(1s);
    REQUIRE(reader.failed);
    CHECK(reader.failed->code == Errc::timeout);

    REQUIRE(node.origin.receiver != nullptr);  // it goes on coming
    BodyReader next;
    node.follow(next, blob);
    CHECK(node.origin.send(ByteView(blob)));
    node.pass(1s);
    next.take(node.core);
    CHECK(next.bytes == blob);
    CHECK(node.origin.offsets.size() == 1);
}

TEST_CASE("a node that the members suspect keeps its client while it reaches no registry, but not for ever") {
    // Its uplink was jammed by its own chunks, and after 8 s it said that nobody gave anything.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    BodyReader reader;
    const auto jam = [&](int seconds) {
        for (int second = 0; second < seconds; ++second) {
            hear_suspicion(node.core);
            if (node.origin.receiver != nullptr) node.origin.receiver->on_end(fail(Errc::timeout, "cannot connect"));
            node.pass(1s);
        }
    };
    node.follow(reader, blob);
    jam(40);
    REQUIRE_FALSE(reader.failed);
    SUBCASE("it ends") {
        node.pass(5s);
        REQUIRE(node.origin.receiver != nullptr);
        CHECK(node.origin.send(ByteView(blob)));
        node.pass(1s);
        reader.take(node.core);
        CHECK(reader.bytes == blob);
    }
    SUBCASE("it does not") {
        jam(61);
        CHECK(reader.failed);
    }
}

TEST_CASE("it keeps its client from when its own probes go unanswered behind its chunks, before anybody suspects it") {
    // The first suspicion came after more than the client's 8 s.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    BodyReader reader;
    node.follow(reader, blob);
    for (unsigned n = 2; n <= 9; ++n) meet(node.core, n);  // they answer nothing
    const auto jam = [&](int seconds) {
        for (int second = 0; second < seconds; ++second, node.pass(1s)) {
            for (unsigned n = 2; n <= 9; ++n) keep_alive(node.core, n);
            if (second % 7 != 6 || node.origin.receiver == nullptr) continue;  // a dial takes 7 s to fail
            node.origin.receiver->on_end(fail(Errc::timeout, "cannot connect"));
        }
    };
    SUBCASE("it has sent a chunk") {
        node.core.on_serve_end(peer(2), 1, true);
        jam(14);
        CHECK_FALSE(reader.failed);
        jam(18);  // and no suspicion comes: it is cut off
        CHECK(reader.failed);
    }
    SUBCASE("it has not") {
        jam(14);
        CHECK(reader.failed);
    }
}

TEST_CASE("a registry that trickles does not keep its place among the fetches for ever") {
    // Twenty-four such connections kept every other blob from coming, for days.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    node.want(digest_of(HashAlg::sha256, blob), blob.size());
    for (int second = 0; second < 130 && node.origin.receiver != nullptr; ++second) {
        (void)node.origin.receiver->on_bytes(ByteView(blob).subspan(static_cast<std::size_t>(second) * 200, 200));
        if (second < 115) CHECK_FALSE(node.ended);
        node.pass(1s);
    }
    REQUIRE(node.ended);
    CHECK(node.ended->error().code == Errc::timeout);
}

TEST_CASE("a client waits longer while what is in front of its part arrives") {
    Puller node;
    const Bytes blob = pattern(30'000'000);
    BodyReader reader;
    node.follow(reader, blob, 20'000'000);
    const auto give = [&](std::size_t bytes) {
        for (const std::size_t end = node.origin.at + bytes; node.origin.at < end; node.origin.at += 10'000) {
            REQUIRE(node.origin.receiver != nullptr);
            (void)node.origin.receiver->on_bytes(ByteView(blob).subspan(node.origin.at, 10'000));
        }
    };
    for (int i = 0; i < 10; ++i) {
        give(200'000);
        node.pass(5s);
    }
    CHECK_FALSE(reader.failed);
    node.pass(5s);
    CHECK(reader.failed);
}

TEST_CASE("a client waits for the turn of its blob while the others get on, and no longer") {
    // Who is sent away in place of that loses its pull, if it knows no other place to ask.
    SlowOrigin slow;
    Puller node;
    slow.take(node.core, 24);
    BodyReader reader;
    node.follow(reader, pattern(300'000));
    for (std::size_t i = 0; i < 6; ++i) {
        slow.give_chunk(i);
        slow.trickle(node, 5);
    }
    CHECK_FALSE(reader.failed);
    slow.trickle(node, 5);
    REQUIRE(reader.failed);
    CHECK(reader.failed->code == Errc::timeout);
    CHECK(node.origin.offsets.empty());
}

TEST_CASE("a client waits for a layer that gets next to nothing while the other layers of its image come") {
    // 20 blobs from a registry, 16 nodes of 10 Mbit/s: every fan-out ended with a 503.
    SlowOrigin slow;
    Puller node;
    std::string repository = "library/app";
    int fails_after = 68;  // seconds: not for ever
    SUBCASE("of its image") {}
    SUBCASE("not those of another one") {
        repository = "library/other";
        fails_after = 8;
    }
    slow.take(node.core, 20, repository);
    BodyReader reader;
    node.follow(reader, pattern(300'000));
    int waited = 0;
    for (std::size_t i = 0; i < 20 && !reader.failed; ++i, waited += 4) {
        (void)node.origin.receiver->on_skipped(1'000);
        slow.give_chunk(i);
        slow.trickle(node, 4);
    }
    CHECK(waited == fails_after);
}

TEST_CASE("a connection that the other layers of its image have crowded out is made anew, five times") {
    // Of 40 on a full link one got no byte for 8 s, and the clients of all nodes were told 503. Of 150, some twice.
    SlowOrigin slow;
    Puller node;
    slow.take(node.core, 6);
    node.want(digest_of(HashAlg::sha256, pattern(300'000)), 300'000);
    const auto time_out = [&] {
        REQUIRE(node.origin.receiver != nullptr);
        node.origin.receiver->on_end(fail(Errc::timeout, "too slow"));
        node.pass(2s);
    };
    SUBCASE("they come") {
        for (std::size_t i = 0; i < 6; ++i) {
            CHECK_FALSE(node.ended);
            slow.give_chunk(i);
            node.pass(1s);
            time_out();
        }
        CHECK(node.origin.offsets.size() == 6);
    }
    SUBCASE("not where nothing comes") {
        time_out();
        CHECK(node.origin.offsets.size() == 1);
    }
    REQUIRE(node.ended);
    CHECK(node.ended->error().code == Errc::timeout);
}

TEST_CASE("a connection that falls silent is waited for until its own time is over, and then made anew") {
    // The download ended for lack of a source after 10 s, just before: of 64 blobs on a full link some met that in
    // every other fan-out. And a longer upstream-timeout changed nothing.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    node.want(digest_of(HashAlg::sha256, blob), blob.size());
    const auto falls_silent = [&] {
        node.pass(15s);
        REQUIRE_FALSE(node.ended);
        REQUIRE(node.origin.receiver != nullptr);
        node.origin.receiver->on_end(fail(Errc::timeout, "too slow"));
        node.pass(2s);
    };
    REQUIRE(node.origin.receiver != nullptr);
    (void)node.origin.receiver->on_bytes(ByteView(blob).first(kChunkSizeMin));
    falls_silent();
    CHECK(node.origin.offsets == std::vector<std::uint64_t>{0, kChunkSizeMin});
    bool comes = false;
    SUBCASE("the next one brings the rest") {
        while (!node.origin.send(blob)) node.pass(10ms);
        node.pass(1s);
        comes = true;
    }
    SUBCASE("not for ever where no try fails, as when the lease goes to and fro") { node.pass(90s); }
    SUBCASE("nor where they do") {
        falls_silent();
        falls_silent();
    }
    REQUIRE(node.ended);
    CHECK(node.ended->has_value() == comes);
}
