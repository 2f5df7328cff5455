// Owners that thousands of members ask at once answer late, and are waited for.
#include "net.h"

namespace fastreg::directory::test {
namespace {

/// One member of a mesh, whose owners are played by hand.
struct OneOfMany {
    explicit OneOfMany(std::uint64_t members) {
        for (std::uint64_t n = 0; n < members; ++n) {
            core.on_member(now, {.id = node_id(n), .boot_epoch = 1, .state = MemberState::alive}, out);
        }
        out.clear();
    }
    void wait(Duration span) {
        for (const Instant end = now + span; now < end;) core.on_deadline(now = now + 10ms, out);
    }
    template <class T>
    [[nodiscard]] const T* first() const {
        const auto at = std::ranges::find_if(out, [](const Action& one) { return std::holds_alternative<T>(one); });
        return at == out.end() ? nullptr : &std::get<T>(*at);
    }

    Instant now{1'000'000'000};
    Directory core{node_id(0), 1, {}, Rng(1)};
    Outbox out;
};

}  // namespace

TEST_CASE("of 2,600 members none fetches by itself because the owners are two seconds late") {
    // After 600 ms each took the lease for its own, and went to the registry.
    OneOfMany node(2600);
    node.core.ask_lease(node.now, 1, blob(1), {}, node.out);
    const Send asked = *node.first<Send>();
    node.wait(2s);
    REQUIRE(node.first<LeaseSaid>() == nullptr);
    SUBCASE("the first one's answer still counts") {
        const wire::LeaseReply reply{std::get<wire::LeaseAsk>(asked.message).request, blob(1), node_id(7)};
        node.core.on_message(node.now, asked.to, reply, node.out);
        REQUIRE(node.first<LeaseSaid>() != nullptr);
        CHECK(node.first<LeaseSaid>()->fetcher == node_id(7));
    }
    SUBCASE("none answers at all") {
        node.wait(2200ms + 2 * 1050ms);  // the stand-ins, too
        REQUIRE(node.first<LeaseSaid>() != nullptr);
        CHECK(node.first<LeaseSaid>()->granted);
    }
}

TEST_CASE("who stands in line at the first owner stays there when the others are down") {
    OneOfMany node(2600);
    const std::vector<NodeId> owners = node.core.owners(blob(1));
    node.core.ask_lease(node.now, 1, blob(1), {}, node.out);
    node.wait(1100ms);
    node.core.on_unreachable(node.now, owners[1], node.out);
    node.core.on_unreachable(node.now, owners[2], node.out);
    node.wait(2s);
    CHECK(node.first<LeaseSaid>() == nullptr);
    node.out.clear();
    node.core.on_unreachable(node.now, owners[0], node.out);
    const Send* to_stand_in = node.first<Send>();
    REQUIRE(to_stand_in != nullptr);
    CHECK(std::holds_alternative<wire::LeaseAsk>(to_stand_in->message));
    CHECK_FALSE(std::ranges::contains(owners, to_stand_in->to));
}

TEST_CASE("a lease that is not renewed outlasts a read and a write that both stand in line") {
    // Two pushes could have had the turn at an immutable tag.
    OneOfMany owner(2600);
    const auto holder_when_asked_by = [&](std::uint64_t n, Duration later) {
        owner.out.clear();
        owner.core.on_message(owner.now + later, node_id(n), wire::LeaseAsk{1, blob(1)}, owner.out);
        return std::get<wire::LeaseReply>(owner.first<Send>()->message).holder;
    };
    CHECK(holder_when_asked_by(1, 0s) == node_id(1));
    CHECK(holder_when_asked_by(2, 18s) == node_id(1));
    CHECK(holder_when_asked_by(2, 19s) == node_id(2));
}

TEST_CASE("a look-up is given up later in a large mesh alone") {
    for (const std::uint64_t members : {500U, 2600U}) {
        OneOfMany node(members);
        node.core.look_up(node.now, 1, blob(1), Intent::download, node.out);
        node.wait(members == 500 ? 590ms : 4100ms);
        CHECK(node.first<LookupFailed>() == nullptr);
        node.wait(200ms);
        CHECK(node.first<LookupFailed>() != nullptr);
    }
}

}  // namespace fastreg::directory::test
