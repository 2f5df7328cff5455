// Fairness between the blobs that a node downloads.
#include "transfer/blob_turns.h"

#include <map>
#include <ranges>

#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("a blob has two requests whatever the others hold, up to the node's limit") {
    CHECK(BlobTurns::has_room({.of_blob = 3, .of_class = 3, .of_node = 3, .wanted = 4, .most = 64}));
    CHECK(BlobTurns::has_room({.of_blob = 1, .of_class = 63, .of_node = 63, .wanted = 4, .most = 64}));
    CHECK_FALSE(BlobTurns::has_room({.of_blob = 2, .of_class = 4, .of_node = 4, .wanted = 4, .most = 64}));
    CHECK_FALSE(BlobTurns::has_room({.of_blob = 0, .of_node = 64, .wanted = 4, .most = 64}));
}

TEST_CASE("the requests of another size class take none of its places, but count for the node's limit") {
    CHECK(BlobTurns::has_room({.of_blob = 3, .of_class = 3, .of_node = 11, .wanted = 4, .most = 64}));
    CHECK_FALSE(BlobTurns::has_room({.of_blob = 3, .of_class = 3, .of_node = 64, .wanted = 4, .most = 64}));
}

TEST_CASE("of many blobs in a crowd each rests after a chunk, unless the node has a place free") {
    CHECK(BlobTurns::rest(4, 100ms) == 0ms);
    CHECK(BlobTurns::rest(40, 100ms) == 3600ms);
    CHECK(BlobTurns::rest(4000, 100ms) == 6s);
    CHECK_FALSE(BlobTurns::has_room({.of_class = 4, .of_node = 4, .wanted = 4, .most = 64, .rests = true}));
    CHECK(BlobTurns::has_room({.of_class = 3, .of_node = 3, .wanted = 4, .most = 64, .rests = true}));
}

namespace {

/// Each blob has a source of its own, which answers in the order of the requests: one every 2 ms.
struct FortyBlobs : CoreRig {
    FortyBlobs() : CoreRig(256) {
        for (unsigned n = 1; n <= 40; ++n) {
            digest.value[1] = static_cast<std::byte>(n);
            start();
            source(n);
        }
    }
    /// The sources of the first `crowded` blobs refuse one request in three.
    void go_on(unsigned crowded) {
        for (std::size_t next = 0; answered < 2000;) {
            wait(2ms);
            while (next < out.size() && !std::holds_alternative<FetchChunk>(out[next])) ++next;
            if (next == out.size()) continue;
            const FetchChunk fetch = std::get<FetchChunk>(out[next++]);
            digest = fetch.digest;
            ++answered;
            if (++answers[digest] % 3 == 2 && std::to_integer<unsigned>(digest.value[1]) <= crowded) {
                core.on_message(now, fetch.from, wire::Busy{fetch.request, digest, {}}, out);
            } else {
                arrive(fetch);
                ++came[digest];
            }
        }
    }
    [[nodiscard]] std::size_t outstanding() const { return all<FetchChunk>().size() - answered; }
    [[nodiscard]] int least() const { return std::ranges::min(came | std::views::values); }

    std::size_t answered = 0;
    std::map<Digest, int> answers, came;
};

}  // namespace

TEST_CASE_FIXTURE(FortyBlobs, "forty blobs that are refused now and then do not ask for two chunks each") {
    // They filled the queues of all links, and took 1.27 of the bound.
    go_on(40);
    CHECK(outstanding() <= 16);
    REQUIRE(came.size() == 40);
    CHECK(least() >= 15);
}

TEST_CASE_FIXTURE(FortyBlobs, "forty blobs keep their places where few of them are refused") {
    // Their sources may be slow, or far away.
    go_on(3);
    CHECK(outstanding() == 64);
    REQUIRE(came.size() == 40);
    CHECK(least() >= 15);
}

TEST_CASE_FIXTURE(FortyBlobs, "a blob that rests takes an offer at once") {
    go_on(20);  // the others hold all that the node wants
    digest.value[1] = std::byte{1};
    out.clear();
    core.on_message(now, node(1), wire::Offer{digest, grid.blob_size(), 255}, out);
    CHECK(std::ranges::count(all<FetchChunk>(), 255, &FetchChunk::chunk) == 1);
}

TEST_CASE("of more blobs than a node has requests each gets its share") {
    CoreRig rig(256);
    for (unsigned n = 1; n <= 100; ++n) {
        rig.digest.value[1] = static_cast<std::byte>(n);
        rig.start();
        rig.source(n);
    }
    std::map<Digest, int> came;
    for (std::size_t next = 0, chunks = 0; chunks < 1000; ++next) {
        const Action action = rig.out.at(next);
        const auto* fetch = std::get_if<FetchChunk>(&action);
        if (fetch == nullptr) continue;
        ++came[rig.digest = fetch->digest];
        rig.arrive(*fetch);
        ++chunks;
    }
    CHECK(came.size() == 100);
    for (const auto& [blob, chunks] : came) CHECK(chunks >= 5);
}

}  // namespace fastreg::transfer
