// How many offers a first source keeps open, and how long it waits for them.
#include "transfer/offer_pace.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {
namespace {

struct Uplink {
    /// So many chunks arrive, each so long after the one before; all were offered at the start.
    void sends(int chunks, Duration each) {
        for (int i = 0; i < chunks; ++i) pace.on_arrived(now = now + each, start);
    }

    OfferPace pace;
    const Instant start{1'000'000'000};
    Instant now = start;
};

}  // namespace

TEST_CASE_FIXTURE(Uplink, "nobody is taken for lost, and nothing is offered again, before a chunk's time is known") {
    sends(1, 100ms);
    CHECK_FALSE(pace.lost_after());
    CHECK_FALSE(pace.pass_on_within());
    CHECK(pace.arrive_within() == 30s);
    sends(1, 100ms);
    CHECK(pace.ask_within() == 1600ms);
    CHECK(pace.lost_after() == Duration(2400ms));
    CHECK(pace.pass_on_within() == Duration(2700ms));
    CHECK(pace.arrive_within() == 6400ms);
}

TEST_CASE_FIXTURE(Uplink, "a chunk has longer to be passed on where the others took long, but not without end") {
    sends(2, 100ms);
    const auto second_copies_take = [&](Duration each) {
        for (int i = 0; i < 100; ++i) pace.on_passed_on(each);
        return millis_of(*pace.pass_on_within() + 500us);
    };
    CHECK(second_copies_take(500ms) == 2700);
    CHECK(second_copies_take(2s) == 4000);
    CHECK(second_copies_take(8s) == 8100);
    CHECK(second_copies_take(500ms) == 2700);
}

TEST_CASE_FIXTURE(Uplink, "two first chunks that shared the uplink and end together do not make it look quick") {
    // It took a chunk for 30 ms, sent eight at a time, and gave them up for lost before they could arrive.
    pace.on_answer(30ms);
    sends(1, 390ms);
    sends(1, 30ms);
    CHECK(pace.places(4) == 4);
    CHECK(pace.slow_after() == 16 * 210ms);
}

TEST_CASE_FIXTURE(Uplink, "on a quick uplink a node still has time to answer") {
    sends(2, 100us);
    CHECK(pace.ask_within() == 200ms);
    CHECK(pace.slow_after() == 500ms);
    CHECK(pace.arrive_within() == 2s);
}

TEST_CASE_FIXTURE(Uplink, "time in which there was nothing to send is no chunk's time") {
    sends(2, 100ms);
    SUBCASE("all was offered") {
        pace.on_pause();
        sends(1, 10s);
    }
    SUBCASE("the registry was slow") { pace.on_arrived(now + 10s, now + 10s - 100ms); }
    CHECK(pace.ask_within() == 1600ms);
}

TEST_CASE_FIXTURE(Uplink, "a long way takes more open offers, up to 32") {
    sends(2, 10ms);
    CHECK(pace.places(4) == 4);
    pace.on_answer(1s);
    CHECK(pace.places(4) == 32);
    pace.on_answer(30ms);
    pace.on_answer(90ms);  // a queue, not the way
    CHECK(pace.places(4) == 10);
}

TEST_CASE_FIXTURE(Uplink, "an ignored offer gives its place up early, but not before an answer can come") {
    sends(2, 100ms);
    CHECK(pace.ignored_after() == pace.ask_within());
    pace.on_answer(300ms);
    CHECK(pace.ignored_after() == 600ms);
    pace.on_answer(1ms);
    CHECK(pace.ignored_after() == 400ms);
}

}  // namespace fastreg::transfer
