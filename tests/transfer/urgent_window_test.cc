// Which chunks are asked for because a reader is about to need them.
#include "transfer/urgent_window.h"

#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("a reader's window is eight chunks, as far as their links are known") {
    CHECK(UrgentWindow::chunks(10, 100, Options{}).first == 10);
    CHECK(UrgentWindow::chunks(10, 100, Options{}).end == 18);
    CHECK(UrgentWindow::chunks(10, 12, Options{}).end == 12);
}

TEST_CASE("one request at a time is for readers") {
    Requests requests;
    requests.all().push_back({});
    CHECK(UrgentWindow::has_room(requests));
    Request& urgent = requests.all().emplace_back(Request{.window = true});
    CHECK_FALSE(UrgentWindow::has_room(requests));
    SUBCASE("until its bytes have come") { urgent.at_peer = false; }
    SUBCASE("or its peer is silent") { urgent.abandoned = true; }
    CHECK(UrgentWindow::has_room(requests));
}

TEST_CASE("a reader is out of turn where no downloader has three of the sixteen chunks before") {
    Swarm swarm;
    ChunkMap have(100);
    swarm.all().ensure(node(1)) = {.answered = true, .has = ChunkMap(100, true), .complete = true};
    swarm.all().ensure(node(2)) = {.answered = true, .has = ChunkMap(100)};
    CHECK_FALSE(UrgentWindow::out_of_turn(15, have, swarm));
    CHECK(UrgentWindow::out_of_turn(16, have, swarm));
    for (const ChunkIndex i : {30U, 35U, 40U}) swarm.all().ensure(node(2)).has.set(i);
    CHECK_FALSE(UrgentWindow::out_of_turn(46, have, swarm));
    CHECK(UrgentWindow::out_of_turn(47, have, swarm));

    // What it has taken from here says nothing of the source's offers.
    for (ChunkIndex i = 60; i < 70; ++i) have.set(i);
    for (const ChunkIndex i : {65U, 66U, 67U}) swarm.all().ensure(node(2)).has.set(i);
    CHECK(UrgentWindow::out_of_turn(70, have, swarm));
}

TEST_CASE("the chunk that a reader waits for is overdue half a second after no neighbour could be asked") {
    UrgentWindow window;
    const Instant now{1'000'000'000};
    CHECK_FALSE(window.is_overdue(now, 3));
    CHECK_FALSE(window.is_overdue(now + 499ms, 3));
    CHECK(window.is_overdue(now + 500ms, 3));
    CHECK_FALSE(window.is_overdue(now + 500ms, 4));
    window.on_stored(3);  // and lost since
    CHECK_FALSE(window.is_overdue(now + 1s, 3));
}

}  // namespace fastreg::transfer
