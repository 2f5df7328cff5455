// End-game and hedging: which chunks are asked for a second time, and that their shares hold.
#include "transfer/second_copies.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {
namespace {

/// A blob of 100 chunks, of which one takes 100 ms.
struct Outstanding {
    const ChunkGrid grid{100 * kChunkSizeMin};
    const Options options;
    const Instant now{100'000'000'000};
    Requests requests;
    SecondCopies copies;

    const Request& asked(ChunkIndex chunk, Duration ago) {
        return requests.all().emplace_back(Request{.chunk = chunk, .sent = now - ago});
    }
    [[nodiscard]] SecondCopies::Situation at() const { return {now, 100ms, requests, grid, options}; }
};

using Chunks = std::vector<ChunkIndex>;

}  // namespace

TEST_CASE("end-game: of the last eight chunks those that take twice as long as others, the oldest first") {
    Outstanding blob;
    blob.asked(1, 199ms);
    blob.asked(2, 200ms);
    blob.asked(3, 300ms);
    CHECK(blob.copies.for_endgame(blob.at(), 9).empty());
    CHECK(blob.copies.for_endgame(blob.at(), 8) == Chunks{3, 2});
    blob.asked(3, 0ms);
    CHECK(blob.copies.for_endgame(blob.at(), 8) == Chunks{2});
}

TEST_CASE("end-game: a third peer is asked when the second is as slow as the first") {
    // With two nodes at 1 % among 32, one fan-out in seven ended half a second late for that.
    Outstanding blob;
    blob.asked(1, 500ms);
    blob.asked(1, 200ms);
    CHECK_FALSE(blob.copies.for_endgame(blob.at(), 1).empty());
}

TEST_CASE("end-game: three in a hundred bytes at most, but for a chunk that is stuck at every peer") {
    Outstanding blob;
    blob.asked(1, 799ms);
    blob.copies.on_endgame(2 * kChunkSizeMin);
    CHECK(blob.copies.for_endgame(blob.at(), 1) == Chunks{1});
    blob.copies.on_endgame(kChunkSizeMin);
    CHECK(blob.copies.for_endgame(blob.at(), 1).empty());
    blob.asked(2, 800ms);
    CHECK(blob.copies.for_endgame(blob.at(), 50) == Chunks{2});
    blob.asked(2, 10ms);
    CHECK(blob.copies.for_endgame(blob.at(), 50).empty());
}

TEST_CASE("a hedge waits three times as long as that peer takes, and 150 ms at least") {
    Outstanding blob;
    const Request& request = blob.asked(1, 160ms);
    CHECK(blob.copies.for_hedge(blob.at(), request, 10ms));
    CHECK_FALSE(blob.copies.for_hedge(blob.at(), request, 60ms));
    CHECK_FALSE(blob.copies.for_hedge(blob.at(), request, {}));  // nothing is known of it: as any chunk here
    CHECK_FALSE(blob.copies.for_hedge(blob.at(), blob.asked(2, 149ms), 10ms));
}

TEST_CASE("hedges take five in a hundred bytes at most, but for a chunk that is stuck") {
    Outstanding blob;
    blob.copies.on_hedge(4 * kChunkSizeMin);
    CHECK(blob.copies.for_hedge(blob.at(), blob.asked(1, 400ms), {}));
    blob.copies.on_hedge(kChunkSizeMin);
    CHECK_FALSE(blob.copies.for_hedge(blob.at(), blob.asked(2, 400ms), {}));
    CHECK(blob.copies.for_hedge(blob.at(), blob.asked(3, 800ms), {}));
}

}  // namespace fastreg::transfer
