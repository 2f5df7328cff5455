// A fan-out in a large mesh, watched on a terminal of a few lines.
#include "cli/peer_watch.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "fake_node.h"

using namespace fastreg;
using namespace fastreg::cli;
using namespace fastreg::cli::test;

namespace {

Json hundred_peers() {
    Json peers = Json::array();
    for (unsigned n = 0; n < 100; ++n) {
        peers.push_back({{"node_id", std::to_string(n)}, {"state", "alive"}, {"self", n == 50},
                         {"bytes_in", 1000 * n}});
    }
    return peers;
}

}  // namespace

TEST_CASE("a watch shows those that bytes move with now, however much others sent before") {
    PeerWatch watch;
    Json peers = hundred_peers();
    CHECK(number_at(watch.frame(Instant{} + 1s, peers, 100).back(), {"rate_in"}) == 0);
    peers[7]["bytes_in"] = 9000U;
    peers[8]["bytes_in"] = 0U;  // the node that is watched has started anew
    peers[60]["bytes_out"] = 600U;
    peers[70]["quarantined"] = true;
    peers[80]["state"] = "dead";
    const Json shown = watch.frame(Instant{} + 3s, peers, 5);
    std::string ids;
    for (const Json& peer : shown) ids += text_at(peer, {"node_id"}) + " ";
    REQUIRE(ids == "7 50 60 70 80 ");
    CHECK(number_at(shown[0], {"rate_in"}) == 1000);
    CHECK(number_at(shown[2], {"rate_out"}) == 300);
}

TEST_CASE("a watch keeps one that was blamed in sight, though nothing comes from it any more") {
    Json peers = hundred_peers();
    peers[70]["blamed"] = true;
    CHECK(text_at(PeerWatch().frame(Instant{} + 1s, peers, 2).back(), {"node_id"}) == "70");
}

TEST_CASE("a steady peer with large chunks has a rate in every frame") {
    // With a chunk every other second it was nothing and twice too much in turn.
    PeerWatch watch;
    const auto rate = [&](unsigned second, unsigned chunks) {
        const Json peers = Json::array({{{"node_id", "a"}, {"bytes_in", chunks * 4000}}});
        return number_at(watch.frame(Instant{} + std::chrono::seconds(second), peers, 1).front(), {"rate_in"});
    };
    for (unsigned second = 0; second < 5; ++second) rate(second, second / 2);
    for (unsigned second = 5; second <= 10; ++second) CHECK(rate(second, second / 2) == (second % 2 ? 1600 : 2400));
    for (unsigned second = 11; second < 15; ++second) CHECK(rate(second, 5) > 0);
    CHECK(rate(15, 5) == 0);
}

TEST_CASE("peers --watch does not scroll its head off a terminal, and a pipe gets every member") {
    const FakeNode fake(Script{{"GET /v1/peers", {json_reply(200, hundred_peers().dump())}}});
    const std::vector<std::string> words{"peers", "--watch", "--times", "1", "--data-dir", fake.data_dir()};
    const Ran shown = run_cli(words, 80, true);
    CHECK(std::ranges::count(shown.out, '\n') == 23);  // the cursor has the last of 24 lines
    CHECK(shown.says("and 79 more"));
    CHECK(shown.says("IN/S"));
    CHECK(std::ranges::count(run_cli(words).out, '\n') == 101);
}
