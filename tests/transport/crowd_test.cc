// Control links of a node that a whole cluster turns to at once, as to the owner of a blob; or that turns to all.
#include "control_rig.h"
#include "transport/half_open.h"

namespace fastreg::transport::test {
namespace {

struct HubAndCrowd {
    HubAndCrowd(unsigned count, const std::function<void(ControlMesh::Options&)>& of_hub) : hub(loop, 1, of_hub) {
        for (unsigned n = 0; n < count; ++n) crowd.push_back(std::make_unique<Member>(loop, 2 + n));
    }
    void asks(Member& member) { member.mesh->send(hub.id, hub.address, Purpose::directory, frame(1)); }
    [[nodiscard]] std::size_t turned_away() const {
        std::size_t count = 0;
        for (const auto& member : crowd) count += member->failed.size();
        return count;
    }

    uv::Loop loop;
    Member hub;
    std::vector<std::unique_ptr<Member>> crowd;
};

TEST_CASE("members that dial in the same moment wait for their handshake, and do not push each other out") {
    HubAndCrowd rig(200, [](auto& o) { o.handshakes_max = 16; });
    for (const auto& member : rig.crowd) rig.asks(*member);
    REQUIRE(until(rig.loop, [&] { return rig.hub.frames.size() + rig.turned_away() == 200; }));
    CHECK(rig.turned_away() == 0);
}

TEST_CASE("a half-open connection yields when it is one of a flood, says nothing, or takes long") {
    CHECK_FALSE(HalfOpen{.age = 99ms, .of_its_host = 8}.yields(2s));
    CHECK(HalfOpen{.said_hello = true, .of_its_host = 9}.yields(2s));
    CHECK(HalfOpen{.age = 100ms}.yields(2s));
    CHECK_FALSE(HalfOpen{.age = 499ms, .said_hello = true}.yields(2s));
    CHECK(HalfOpen{.age = 500ms, .said_hello = true}.yields(2s));
}

TEST_CASE("handshakes are a flood for five seconds when 200 more have failed than gone through") {
    FloodWatch watch;
    const Instant now{1'000'000'000};
    for (int n = 0; n < 1000; ++n) {
        watch.on_in_vain(now);
        watch.on_through();
    }
    CHECK_FALSE(watch.flooded(now));
    for (int n = 0; n < 200; ++n) watch.on_in_vain(now);
    for (int n = 0; n < 1000; ++n) watch.on_in_vain(now + 4s);  // those that are pushed out prove nothing
    CHECK(watch.flooded(now + 4s));
    CHECK_FALSE(watch.flooded(now + 5s));
}

TEST_CASE("inbound links that have rested the longest make room for other members") {
    // Whoever had asked kept a link for a minute, in which the rest of the cluster was turned away, probes too.
    HubAndCrowd rig(100, [](auto& o) { o.links_max = 32; });
    Member& kept = *rig.crowd[0];
    Member& talker = *rig.crowd[1];
    rig.hub.mesh->keep({kept.id});
    std::size_t asked = 0;
    for (const auto& member : rig.crowd) {
        rig.asks(*member);
        rig.asks(talker);
        asked += 2;
        REQUIRE(until(rig.loop, [&] { return rig.hub.frames.size() + rig.turned_away() == asked; }));
        CHECK(rig.hub.mesh->link_count() <= 32);
    }
    CHECK(rig.turned_away() == 0);
    CHECK(kept.downs == 0);
    CHECK(talker.downs == 0);
}

TEST_CASE("who asks more members at once than it keeps links to hears all their answers") {
    HubAndCrowd rig(40, [](auto& o) { o.outbound_idle_max = 4; });
    for (const auto& member : rig.crowd) {
        member->on_any = [&](NodeId, const wire::Frame&) { rig.asks(*member); };
        rig.hub.mesh->send(member->id, member->address, Purpose::directory, frame(1));
    }
    CHECK(until(rig.loop, [&] { return rig.hub.frames.size() == 40 && rig.hub.mesh->link_count() == 4; }));
    CHECK(rig.hub.frames.size() == 40);
}

}  // namespace
}  // namespace fastreg::transport::test
