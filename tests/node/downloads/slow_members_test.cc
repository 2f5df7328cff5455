// When a blob is asked of its registry although members have it: each byte there may cost its operator.
#include "node/downloads/slow_members.h"

#include <doctest/doctest.h>

using namespace fastreg;
using namespace fastreg::node;

namespace {

constexpr std::uint64_t kMuchLeft = 10'000'000'000;

/// From one whole copy, beside so many neighbours that have a part.
transfer::DownloadView pull_among(unsigned downloaders) {
    transfer::DownloadView pull;
    pull.peers.assign(downloaders, {.said = transfer::Said::answers, .chunks = 7, .downloaded = true});
    pull.peers.push_back({.said = transfer::Said::answers, .chunks = 256, .complete = true});
    return pull;
}

}  // namespace

TEST_CASE("members that give less than half of what the registry gave are not waited for") {
    const auto pull = pull_among(0);
    const Pace pace{.now = 10e6, .line = 10e6};
    CHECK(members_are_slow(pull, pace, kMuchLeft, {.measured = 25e6}));
    CHECK_FALSE(members_are_slow(pull, pace, kMuchLeft, {.measured = 15e6}));  // not worth the bytes
    CHECK_FALSE(members_are_slow(pull, pace, kMuchLeft, {.measured = 25e6, .limit = 15e6}));
    CHECK_FALSE(members_are_slow(pull, pace, 40'000'000, {.measured = 25e6}));  // it is nearly done
    // It waits for its turn.
    CHECK_FALSE(members_are_slow(pull, {.now = 0, .line = 10e6}, kMuchLeft, {.measured = 25e6}));
}

TEST_CASE("a registry whose speed nobody knows is tried when the line has been seen to carry twice as much") {
    const auto pull = pull_among(15);
    CHECK(members_are_slow(pull, {.now = 10e6, .line = 25e6}, kMuchLeft, {}));
    CHECK_FALSE(members_are_slow(pull, {.now = 10e6, .line = 15e6}, kMuchLeft, {}));
    // Few registries give one connection twice that.
    CHECK_FALSE(members_are_slow(pull, {.now = 80e6, .line = 10e9}, kMuchLeft, {}));
}

TEST_CASE("a node alone cannot tell a slow member from a slow line and tries; a crowd on slow lines does not") {
    const Pace pace{.now = 1e6, .line = 1e6};
    CHECK(members_are_slow(pull_among(0), pace, kMuchLeft, {}));
    CHECK_FALSE(members_are_slow(pull_among(0), pace, kMuchLeft, {.measured = 1e6}));  // it has tried before
    CHECK_FALSE(members_are_slow(pull_among(0), {.now = 3e6, .line = 3e6}, kMuchLeft, {}));
    CHECK_FALSE(members_are_slow(pull_among(15), pace, kMuchLeft, {}));
}

TEST_CASE("nor does a node with a slow line whose crowd has finished") {
    // Each such node asked the registry for its layers again, and gained nothing.
    auto pull = pull_among(3);
    for (transfer::PeerView& peer : pull.peers) peer.complete = true;
    CHECK_FALSE(members_are_slow(pull, {.now = 1e6, .line = 1e6}, kMuchLeft, {}));
    // Whole copies that were there before it may all be behind one thin link.
    for (transfer::PeerView& peer : pull.peers) peer.downloaded = false;
    CHECK(members_are_slow(pull, {.now = 1e6, .line = 1e6}, kMuchLeft, {}));
}

TEST_CASE("a registry that was slow once is tried again after two minutes") {
    // It was never asked beside members again, and so never measured again.
    const Pace pace{.now = 1e6, .line = 1e6};
    CHECK_FALSE(members_are_slow(pull_among(0), pace, kMuchLeft, {.measured = 1e6, .age = 119s}));
    CHECK(members_are_slow(pull_among(0), pace, kMuchLeft, {.measured = 1e6, .age = 120s}));
    CHECK_FALSE(members_are_slow(pull_among(15), pace, kMuchLeft, {.measured = 1e6, .age = 120s}));  // slow lines
}

TEST_CASE("a registry that adds less than a quarter is let go") {
    CHECK(registry_helps(1e6, 1.3e6));
    CHECK_FALSE(registry_helps(1e6, 1.2e6));
}

TEST_CASE("when no member answers the registry is asked, however fast it is") {
    transfer::DownloadView pull;
    pull.without_source = 1s;
    CHECK_FALSE(members_are_silent(pull));
    pull.without_source = 2s;
    pull.peers = {{NodeId{}, transfer::Said::no_answer, 0, true, 0, {}}};
    CHECK(members_are_silent(pull));
    pull.peers.push_back({NodeId{}, transfer::Said::busy, 7, false, 0, {}});  // when it still had something to give
    CHECK(members_are_silent(pull));
    pull.peers.push_back({NodeId{}, transfer::Said::busy, 0, true, 0, {}});  // a crowd begins
    CHECK_FALSE(members_are_silent(pull));
}
