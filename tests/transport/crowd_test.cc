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

TEST_CASE("a busy node does not blame those in line for its own lateness") {
    // It pushed them out, took that for a flood, and turned nine of ten away.
    uv::Loop loop;
    uv::Loop busy;
    Member hub(busy, 1, [](auto& o) {
        o.handshakes_max = 4;
        o.handshake_timeout = 4s;
    });
    std::vector<std::unique_ptr<Member>> crowd;
    for (unsigned n = 0; n < 8; ++n) {
        crowd.push_back(std::make_unique<Member>(loop, 2 + n));
        crowd.back()->mesh->send(hub.id, hub.address, Purpose::directory, frame(1));
    }
    idle(loop, 50ms);
    idle(busy, 20ms);
    idle(loop, 1100ms);
    CHECK(until(loop, [&] {
        busy.run_once(false);
        return hub.frames.size() == crowd.size();
    }));
}

TEST_CASE("a half-open connection yields when it is one of a flood, says nothing, or takes long") {
    CHECK_FALSE(HalfOpen{.of_its_host = 8}.is_one_of_many());
    CHECK(HalfOpen{.of_its_host = 9}.is_one_of_many());
    CHECK_FALSE(HalfOpen{.awaited = 99ms}.is_late(2s));
    CHECK(HalfOpen{.awaited = 100ms}.is_late(2s));
    CHECK_FALSE(HalfOpen{.awaited = 499ms, .said_hello = true}.is_late(2s));
    CHECK(HalfOpen{.awaited = 500ms, .said_hello = true}.is_late(2s));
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

TEST_CASE("a crowd gets in though the peers of retired links do not hang up") {
    uv::Loop stopped;
    HubAndCrowd rig(20, [](auto& o) { o.links_max = 32; });
    std::vector<std::unique_ptr<Member>> early;
    for (unsigned n = 0; n < 24; ++n) rig.asks(*early.emplace_back(std::make_unique<Member>(stopped, 100 + n)));
    REQUIRE(until(rig.loop, [&] {
        stopped.run_once(false);
        return rig.hub.frames.size() == early.size();
    }));
    std::size_t asked = early.size();
    for (const auto& member : rig.crowd) {
        rig.asks(*member);
        ++asked;
        REQUIRE(until(rig.loop, [&] { return rig.hub.frames.size() + rig.turned_away() == asked; }));
        CHECK(rig.hub.mesh->link_count() <= 32);
    }
    CHECK(rig.turned_away() == 0);
}

TEST_CASE("a question stays in line at a busy owner, and a probe or an order does not") {
    uv::Loop loop;
    uv::Loop busy;
    const auto of_type = [](wire::FrameType type) { return wire::Frame{static_cast<std::uint8_t>(type), 0, 1, {}}; };
    Member owner(busy, 1);
    Member other(busy, 3);
    Member member(loop, 2, [](auto& o) { o.connect_timeout = o.handshake_timeout = 50ms; });
    member.mesh->set_time_in_line(30s);
    member.mesh->send(owner.id, owner.address, Purpose::directory, of_type(wire::FrameType::directory_first));
    member.mesh->send(owner.id, owner.address, Purpose::gossip, of_type(wire::FrameType::gossip_first));
    member.mesh->send(other.id, other.address, Purpose::directory, of_type(wire::FrameType::node_first));
    REQUIRE(until(loop, [&] { return member.failed.size() >= 2; }));
    idle(loop, 100ms);
    CHECK(member.failed.size() == 2);
    CHECK(until(loop, [&] {
        busy.run_once(false);
        return owner.frames.size() == 1;
    }));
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
