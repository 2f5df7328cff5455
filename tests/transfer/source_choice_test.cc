// Which neighbours are asked for a chunk, and which first.
#include "transfer/source_choice.h"

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

/// One of five neighbours that are of use, in the middle of a download.
struct OneOfFive {
    const Options options;
    const Instant now{100'000'000'000};
    SourceChoice choice{.now = now, .options = options, .outstanding = 4, .sources = 5, .open = 50};
    Neighbour neighbour;
    Peer peer{node(1)};

    [[nodiscard]] std::optional<double> cost(bool stale = false) const { return choice.cost(neighbour, peer, stale); }
};

}  // namespace

TEST_CASE("a neighbour is asked for two chunks at a time, and for all when there are at most two sources") {
    OneOfFive one;
    const auto idle = one.cost();
    one.peer.on_request(one.choice.now);
    REQUIRE(one.cost());
    CHECK(one.cost() > idle);
    one.peer.on_request(one.choice.now);
    CHECK_FALSE(one.cost());
    one.choice.sources = 2;
    CHECK(one.cost());
    one.choice.others_to_answer = true;  // the first to answer was slow, had the whole pipeline, and held up the start
    CHECK_FALSE(one.cost());
}

TEST_CASE("one with an overdue request is not asked; for want of others it is, last") {
    OneOfFive one;
    CHECK_FALSE(one.cost(true));
    one.choice.sources = 2;
    CHECK(one.cost(true) > 10 * one.cost().value());
}

TEST_CASE("beside a source that offers, only a neighbour that is about as quick gets all requests") {
    OneOfFive one;
    one.choice.sources = 1;
    one.choice.offer_takes = 20ms;
    CHECK_FALSE(one.choice.gets_pipeline(one.peer, false));
    one.peer.on_chunk_arrived(40ms);
    CHECK(one.choice.gets_pipeline(one.peer, false));
    CHECK_FALSE(one.cost(true));
    one.choice.offer_takes = 19ms;
    CHECK_FALSE(one.choice.gets_pipeline(one.peer, false));
}

TEST_CASE("one that was silent has its chance in the middle of a blob, and not with the last chunks") {
    OneOfFive one;
    const double usual = one.cost().value();
    one.peer.put_on_probation(one.choice.now, {});
    CHECK(one.cost() == usual);
    one.choice.open = 8;
    CHECK(one.cost() > 10 * usual);
}

TEST_CASE("a source that offers is asked only by a node that gets nothing else, after half a second without a word") {
    OneOfFive one;
    one.neighbour.offering = true;
    CHECK_FALSE(one.cost());
    one.choice.starving = true;
    CHECK(one.cost());
    SUBCASE("it has offered") { one.neighbour.quiet_since = one.choice.now - 499ms; }
    SUBCASE("it has refused") { one.peer.on_refusal(one.choice.now - 499ms); }
    SUBCASE("it fetches, and a chunk has come") { one.neighbour.first_hand = one.choice.spares_fetcher = true; }
    CHECK_FALSE(one.cost());
}

TEST_CASE("another zone is asked within this node's share, but for a blob that is not kept") {
    OneOfFive one;
    one.choice.room_abroad = false;
    CHECK(one.cost());
    one.neighbour.far = true;
    CHECK_FALSE(one.cost());
    one.choice.passes_through = true;
    CHECK(one.cost());
}

}  // namespace fastreg::transfer
