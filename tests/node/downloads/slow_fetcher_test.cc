// When a node asks for the lease of the one that fetches for all: each time costs a request at the registry.
#include "node/downloads/slow_fetcher.h"

#include <doctest/doctest.h>

#include <limits>

#include "base/grid.h"

using namespace fastreg;
using namespace fastreg::node;

namespace {

/// A chunk comes every 100 ms, over a line that could carry four, and waits for 500 ms at its fetcher.
struct BehindAFetcher {
    BehindAFetcher() {
        pull.peers = {{.node = look.fetcher, .chunk_takes = 500ms, .neighbour = true, .ahead = 100},
                      {.node = {{std::byte{2}}}, .chunk_takes = 25ms, .neighbour = true, .ahead = 3}};
    }

    /// How often it wants to take over in so long a time.
    int looks_for(Duration span) {
        int times = 0;
        for (const Instant end = now + span; now < end; now = now + Intake::kLookEvery) {
            times += rule.should_take_over(now, look) ? 1 : 0;
        }
        return times;
    }

    transfer::DownloadView pull;
    SlowFetcher::Look look{.pull = pull,
                           .fetcher = {{std::byte{1}}},
                           .pace = {.now = 10.0 * kChunkSizeMin, .line = 40.0 * kChunkSizeMin},
                           .all = {.left = 60 << 20, .chunk_size = kChunkSizeMin},
                           .limit = std::numeric_limits<double>::infinity()};
    SlowFetcher rule;
    Instant now{1'000'000'000};
};

}  // namespace

TEST_CASE_FIXTURE(BehindAFetcher, "a node takes over from a fetcher whose uplink holds all up, once") {
    CHECK(looks_for(1s) == 0);
    CHECK(looks_for(60s) == 1);
}

TEST_CASE_FIXTURE(BehindAFetcher, "it does not where another fetcher would gain nothing") {
    SUBCASE("the registry is what is slow: the fetcher's uplink is idle") { pull.peers[0].chunk_takes = 150ms; }
    SUBCASE("its own line is not twice as quick") { look.pace.line = 2 * look.pace.now; }
    SUBCASE("nor its limits") { look.limit = 2 * look.pace.now; }
    SUBCASE("it is behind the other nodes") { pull.peers[1].ahead = 9; }
    SUBCASE("the fetcher is in another zone") { pull.peers[0].far = true; }
    SUBCASE("the fetcher is no neighbour: its time is of an earlier blob") { pull.peers[0].neighbour = false; }
    SUBCASE("that time may be of another layer's larger chunks") { look.all.chunk_size *= 4; }
    SUBCASE("the fetcher was never heard of") { pull.peers.erase(pull.peers.begin()); }
    SUBCASE("little is left") { look.all.left = 6 << 20; }
    SUBCASE("nothing comes") { look.pace.now = 0; }
    CHECK(looks_for(60s) == 0);
}

TEST_CASE_FIXTURE(BehindAFetcher, "what it saw before a good moment does not count") {
    CHECK(looks_for(1s) == 0);
    pull.peers[0].chunk_takes = 150ms;
    CHECK(looks_for(Intake::kLookEvery) == 0);
    pull.peers[0].chunk_takes = 500ms;
    CHECK(looks_for(1s) == 0);
    CHECK(looks_for(1s) == 1);
}

TEST_CASE_FIXTURE(BehindAFetcher, "a successor has 16 s to catch up, and is then judged anew") {
    // Each takeover let all run dry, and so brought on the next: 34 requests for 8 layers.
    CHECK(looks_for(1s) == 0);
    look.fetcher = pull.peers[0].node = {{std::byte{3}}};
    CHECK(looks_for(17s) == 0);
    CHECK(looks_for(1s) == 1);
}
