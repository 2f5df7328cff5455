// When a blob is asked of its registry although members have it: each byte there may cost its operator.
#include "node/downloads/slow_members.h"

#include <doctest/doctest.h>

#include "base/grid.h"

using namespace fastreg;
using namespace fastreg::node;

namespace {

constexpr Instant kMoment{100'000'000'000};

/// 64 MiB, of which an eighth is here after ten seconds at 1 MB/s.
transfer::DownloadView slow_pull() {
    transfer::DownloadView pull;
    pull.size = 64 << 20;
    pull.chunks = ChunkGrid(*pull.size).count();
    pull.have = pull.chunks / 8;
    pull.came = *pull.size / 8;
    pull.since = kMoment - 10s;
    pull.bytes_per_second = 1e6;
    return pull;
}

}  // namespace

TEST_CASE("members that are much slower than the registry was are not waited for") {
    auto pull = slow_pull();
    CHECK(slower_than_registry(pull, kMoment, 5e6));
    CHECK_FALSE(slower_than_registry(pull, kMoment, 3e6));  // not worth the bytes
    CHECK_FALSE(slower_than_registry(pull, kMoment, 0));    // nobody knows
    SUBCASE("a crowd that begins has no pace yet") {
        pull.since = kMoment - 4s;
        CHECK_FALSE(slower_than_registry(pull, kMoment, 5e6));
        pull.since = kMoment - 20s;
        pull.bytes_per_second = 0;  // it waits for its turn
        CHECK_FALSE(slower_than_registry(pull, kMoment, 5e6));
    }
    SUBCASE("a large chunk is under way") {
        pull.bytes_per_second = 50'000;
        CHECK_FALSE(slower_than_registry(pull, kMoment, 1e6));
        CHECK(slower_than_registry(pull, kMoment, 5e6));
    }
    SUBCASE("what an earlier try has left says nothing of their pace") {
        pull.have = pull.chunks / 2;
        CHECK(slower_than_registry(pull, kMoment, 5e6));
    }
    SUBCASE("it is nearly done") {
        pull.have = pull.chunks - pull.chunks / 8;
        CHECK_FALSE(slower_than_registry(pull, kMoment, 5e6));
    }
}

TEST_CASE("when no member answers the registry is asked, however fast it is") {
    auto pull = slow_pull();
    pull.size.reset();  // nobody told it
    pull.bytes_per_second = 0;
    pull.without_source = 1s;
    CHECK_FALSE(slower_than_registry(pull, kMoment, 0));
    pull.without_source = 2s;
    pull.peers = {{NodeId{}, transfer::Said::no_answer, 0, true, 0, {}}};
    CHECK(slower_than_registry(pull, kMoment, 0));
    pull.peers.push_back({NodeId{}, transfer::Said::busy, 7, false, 0, {}});  // when it still had something to give
    CHECK(slower_than_registry(pull, kMoment, 0));
    pull.peers.push_back({NodeId{}, transfer::Said::busy, 0, true, 0, {}});  // a crowd begins
    CHECK_FALSE(slower_than_registry(pull, kMoment, 0));
}
