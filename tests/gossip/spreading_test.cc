// How news travel: what rides on which message, how often, and how much of it at once.
#include <doctest/doctest.h>

#include "tests/gossip/bench.h"

using namespace fastreg;
using namespace fastreg::gossip;
using namespace fastreg::gossip::test;

namespace {

/// Messages since the last clear() that carry a claim of node n by `accuser`.
template <class Body>
std::size_t carried(const Bench& bench, std::size_t n, std::size_t accuser) {
    std::size_t count = 0;
    for (const Send& send : bench.all<Send>()) {
        if (!std::holds_alternative<Body>(send.message.body)) continue;
        for (const wire::Claim& c : send.message.updates) {
            if (c.subject.id == id_of(n) && c.from == id_of(accuser)) ++count;
        }
    }
    return count;
}

/// Six members, and nothing left to tell of them.
void settle(Bench& bench) {
    for (std::size_t n = 1; n <= 6; ++n) bench.meet(n);
    for (int turn = 0; turn < 20 && !bench.core.quiet(); ++turn) {
        bench.pass(200ms);
        for (const auto& [to, ping] : bench.sent<wire::Ping>()) {
            bench.core.on_message(bench.now, to, {wire::Ack{ping.sequence}, {}}, bench.out);
        }
        bench.clear();
    }
    REQUIRE(bench.core.quiet());
}

}  // namespace

TEST_CASE("news go to three members every 200 ms, and of seven that hear it each tells it four times") {
    // The time until everybody knows, and what it costs.
    Bench bench;
    settle(bench);
    bench.told(1, claim(5, 2, MemberState::suspect));
    bench.clear();
    bench.pass(205ms);
    CHECK(carried<wire::Updates>(bench, 5, 2) == 3);
    bench.pass(200ms);
    CHECK(carried<wire::Updates>(bench, 5, 2) + carried<wire::Ping>(bench, 5, 2) == 4);
    bench.pass(400ms);
    CHECK(carried<wire::Updates>(bench, 5, 2) + carried<wire::Ping>(bench, 5, 2) == 4);
}

TEST_CASE("news ride on an answer that goes out anyway") {
    // A mesh at rest needs no messages beside its probes.
    Bench bench;
    settle(bench);
    bench.told(1, claim(5, 2, MemberState::suspect));
    bench.clear();
    bench.from(3, wire::Ping{1, id_of(0), record(3)});
    CHECK(carried<wire::Ack>(bench, 5, 2) == 1);
}

TEST_CASE("a suspicion that still stands is told anew, in the name of its first accuser") {
    // Who has heard the refutation answers with it; under its own name this node would be a confirmation.
    Bench bench;
    settle(bench);
    bench.told(1, claim(5, 2, MemberState::suspect));
    bench.pass(1'500ms);
    bench.clear();
    bench.pass(490ms);
    CHECK(carried<wire::Updates>(bench, 5, 2) == 0);
    bench.pass(250ms);
    CHECK(carried<wire::Updates>(bench, 5, 2) > 0);
}

TEST_CASE("a second accuser is told on") {
    // Each member shortens a suspicion by what it hears: an accuser that one alone knows of brings no death nearer.
    Bench bench;
    settle(bench);
    bench.told(1, claim(5, 1, MemberState::suspect));
    bench.pass(400ms);
    bench.clear();
    bench.told(2, claim(5, 2, MemberState::suspect));
    bench.told(2, claim(5, 2, MemberState::suspect));
    bench.pass(205ms);
    CHECK(carried<wire::Updates>(bench, 5, 2) >= 2);
}

TEST_CASE("the loss of a whole zone is told in one message of a frame") {
    // In packets of 1,400 bytes the loss of 1,000 of 10,000 nodes takes minutes to spread, in frames seconds.
    Bench bench;
    for (std::size_t n = 1; n <= 1'000; ++n) bench.meet(n);
    for (std::size_t n = 1; n <= 900; ++n) bench.told(1'000, claim(n, 1'000, MemberState::suspect));
    bench.clear();
    bench.pass(205ms);
    std::size_t most = 0;
    for (const Send& send : bench.all<Send>()) {
        most = std::max(most, send.message.updates.size());
        CHECK(wire::encode(send.message).body.size() <= wire::kFrameBodyMax);
    }
    CHECK(most >= 900);
}
