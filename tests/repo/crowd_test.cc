// Owners that thousands of members ask at once answer late, and are waited for.
#include "net.h"

namespace fastreg::repo::test {
namespace {

/// How long until a member of so many, whose owners say nothing, ends what `begin` began.
template <class Done>
Duration until_given_up(std::uint64_t members, const std::function<void(Repo&, Instant, Outbox&)>& begin) {
    const Instant start{1'000'000'000};
    Repo core(node_id(0), 1, {}, Rng(1));
    Outbox out;
    core.load(1, {});
    for (std::uint64_t n = 0; n < members; ++n) {
        core.on_member(start, {.id = node_id(n), .boot_epoch = 1, .state = MemberState::alive}, out);
    }
    begin(core, start, out);
    Instant now = start;
    while (std::ranges::none_of(out, [](const Action& one) { return std::holds_alternative<Done>(one); })) {
        REQUIRE(now < start + 60s);
        out.clear();
        core.on_deadline(now = now + 100ms, 1, out);
    }
    return now - start;
}

}  // namespace

TEST_CASE("rows are waited for longer in a large mesh alone" * doctest::test_suite("long")) {
    const auto read = [](Repo& core, Instant now, Outbox& out) {
        core.get(now, 1, "team/app", Query::prefix({}, {}, 1), out);
    };
    const auto write = [](Repo& core, Instant now, Outbox& out) {
        core.put(now, 1, 1, "team/app", {set("t:v1", "x")}, out);
    };
    CHECK(until_given_up<GetDone>(500, read) == Options{}.read_timeout);
    CHECK(until_given_up<GetDone>(10'000, read) == Options{}.read_timeout + 19s);
    CHECK(until_given_up<PutDone>(500, write) == Options{}.write_timeout);
    CHECK(until_given_up<PutDone>(10'000, write) == Options{}.write_timeout + 19s);
}

}  // namespace fastreg::repo::test
