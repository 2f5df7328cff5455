// How long a peer may send nothing.
#include "transfer/patience.h"

#include <doctest/doctest.h>

namespace fastreg::transfer {

TEST_CASE("on quick links a peer is silent after 400 ms, also when one in 16 takes its time on purpose") {
    const Options options;
    Patience patience;
    for (int answer = 0; answer < 160; ++answer) {
        patience.on_answer(answer % 16 == 0 ? 390ms : 20ms, options);
        CHECK(patience.silent_after(options) == 400ms);
    }
    CHECK(patience.drop_after(options) == 2s);
}

TEST_CASE("where sound answers take half a second nobody is silent after it, and the limit comes back") {
    // 32 nodes of 5 Mbit/s took each other for silent, and fetched a third of the blob twice.
    const Options options;
    Patience patience;
    for (int answer = 0; answer < 32; ++answer) patience.on_answer(answer % 2 == 0 ? 300ms : 600ms, options);
    CHECK(patience.silent_after(options) > 900ms);
    CHECK(patience.drop_after(options) > 3s);
    for (int answer = 0; answer < 100; ++answer) patience.on_answer(1h, options);
    CHECK(patience.silent_after(options) == 3200ms);
    for (int answer = 0; answer < 100; ++answer) patience.on_answer(20ms, options);
    CHECK(patience.silent_after(options) == 400ms);
}

TEST_CASE("each link to another zone that is dropped doubles the time for the next, until an answer is quick") {
    const Options options;
    Patience patience;
    for (const Duration limit : {2s, 4s, 8s, 16s, 16s}) {
        CHECK(patience.drop_far_after(options) == limit);
        patience.on_far_dropped();
        patience.on_far_answer(1s, options);
    }
    CHECK(patience.drop_after(options) == 2s);
    patience.on_far_answer(20ms, options);
    CHECK(patience.drop_far_after(options) == 2s);
}

}  // namespace fastreg::transfer
