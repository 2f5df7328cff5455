// A rate that is not kept fills the wire of whoever set it, or leaves it empty.
#include "base/pacer.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <thread>
#include <vector>

#include "base/random.h"

using namespace fastreg;

namespace {

constexpr std::uint64_t kRate = 10'000'000;

}  // namespace

TEST_CASE("without a limit everything goes") {
    Pacer pacer;
    CHECK_FALSE(pacer.limited());
    CHECK(pacer.take(Instant{1}, 1'000'000'000) == 1'000'000'000);
    CHECK(pacer.allows(Instant{1}));
}

TEST_CASE("pieces of any size keep the rate, whoever comes late") {
    Pacer pacer;
    pacer.set_rate(kRate);
    Rng rng(1);
    Instant now{1'000'000'000'000};
    const Instant begin = now;
    std::uint64_t sent = 0;
    while (now < begin + 20s) {
        const std::uint64_t wanted = 1 + rng.below(400'000);
        const std::uint64_t may = pacer.take(now, wanted);
        REQUIRE(may <= wanted);
        const std::uint64_t went = may - (rng.chance(0.2) ? rng.below(may + 1) : 0);  // a socket takes what it takes
        pacer.give_back(may - went);
        sent += went;
        if (may == 0) now = std::max(now, pacer.ready()) + Duration(static_cast<std::int64_t>(rng.below(10'000'000)));
    }
    CHECK(static_cast<double>(sent) > 0.98 * 20 * kRate);
    CHECK(static_cast<double>(sent) < 1.02 * 20 * kRate);
}

TEST_CASE("what goes as a whole is paid for before the next") {
    Pacer pacer;
    pacer.set_rate(kRate);
    Instant now{1'000'000'000'000};
    const Instant begin = now;
    std::uint64_t sent = 0;
    for (int i = 0; i < 50; ++i) {
        while (!pacer.allows(now)) now = now + 1ms;
        pacer.pay(now, 4'000'000);
        sent += 4'000'000;
    }
    const double took = seconds_of(now - begin);
    CHECK(took > 0.95 * static_cast<double>(sent - 4'000'000) / kRate);
    CHECK(took < 1.05 * static_cast<double>(sent) / kRate);
}

TEST_CASE("a rate that changes all the time forgives nothing") {
    // A share of a rate is another one twice a second; each change must not be a gift.
    Pacer pacer;
    pacer.set_rate(1);
    Instant now{1'000'000'000'000};
    pacer.pay(now, kRate);  // what comes before there is a share
    const Instant begin = now;
    std::uint64_t sent = kRate;
    for (int i = 0; i < 100; ++i) {
        pacer.change_rate(now, i % 2 == 0 ? kRate / 2 : kRate * 3 / 2);
        for (const Instant end = now + 50ms; now < end; now = now + 1ms) {
            if (!pacer.allows(now)) continue;
            pacer.pay(now, 1'000'000);
            sent += 1'000'000;
        }
    }
    CHECK(static_cast<double>(sent) / kRate == doctest::Approx(seconds_of(now - begin)).epsilon(0.05));
}

TEST_CASE("time in which nothing wanted to go is not made up for") {
    // An idle night must not end in a burst.
    Pacer pacer;
    pacer.set_rate(kRate);
    std::uint64_t sent = pacer.take(Instant{1'000'000'000}, 1);
    for (int i = 0; i < 100; ++i) sent += pacer.take(Instant{3'600'000'000'000}, 100'000'000);
    CHECK(sent < kRate / 10);
}

TEST_CASE("threads share one rate") {
    Pacer pacer;
    pacer.set_rate(kRate);
    std::vector<std::uint64_t> sent(4, 0);
    {
        std::vector<std::jthread> threads;
        for (std::uint64_t& mine : sent) {
            threads.emplace_back([&pacer, &mine] {
                // Each has a clock of its own that runs from 1 s to 3 s.
                for (std::int64_t ms = 1000; ms < 3000; ++ms) mine += pacer.take(Instant{ms * 1'000'000}, 1'000'000);
            });
        }
    }
    std::uint64_t all = 0;
    for (const std::uint64_t mine : sent) all += mine;
    CHECK(all <= kRate * 21 / 10);
}

TEST_CASE("a limit is used up between two turns too, and not for long after the last") {
    // A client whose patience ended in that moment was told that nobody gives anything.
    const Instant begin{1'000'000'000};
    Pacer pacer;
    CHECK_FALSE(pacer.is_used_up(begin));
    pacer.set_rate(1'000'000);
    pacer.pay(begin, 1'050'000);  // 50 ms were saved up
    REQUIRE(pacer.allows(begin + 1010ms));
    CHECK(pacer.is_used_up(begin + 1010ms));
    CHECK_FALSE(pacer.is_used_up(begin + 1100ms));
}
