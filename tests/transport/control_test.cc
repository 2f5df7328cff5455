// Control links over real sockets: who is let in, what is kept, what happens to frames that cannot go.
#include "transport/control.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <set>
#include <string>

#include "control_rig.h"
#include "raw_peer.h"
#include "transport/dial.h"
#include "transport/refusal_log.h"
#include "uv/listener.h"
#include "uv/timer.h"

namespace fastreg::transport::test {
namespace {

TEST_CASE("frames cross in order on one link, answers use the link that is there") {
    // Gossip probes every second: each answer dialling back would double the connections.
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    b.on_any = [&](NodeId from, const wire::Frame& got) {
        b.mesh->send(from, a.address, Purpose::gossip, got);
    };
    for (RequestId i = 1; i <= 200; ++i) {
        a.mesh->send(b.id, b.address, Purpose::gossip, frame(i, i * 13 % 3000));
    }
    CHECK(a.frames.empty());  // nothing from inside a call
    REQUIRE(until(loop, [&] { return a.frames.size() == 200; }));
    for (RequestId i = 1; i <= 200; ++i) {
        CHECK(a.frames[i - 1].second.request == i);
        CHECK(a.frames[i - 1].second.body == frame(i, i * 13 % 3000).body);
    }
    CHECK(a.mesh->link_count() == 1);
    CHECK(b.mesh->link_count() == 1);
    CHECK(a.failed.empty());
}

TEST_CASE("each purpose has its own link") {
    // A directory batch must not stand before a probe.
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    a.mesh->send(b.id, b.address, Purpose::gossip, frame(1));
    a.mesh->send(b.id, b.address, Purpose::directory, frame(2));
    REQUIRE(until(loop, [&] { return b.frames.size() == 2; }));
    CHECK(a.mesh->link_count() == 2);
}

TEST_CASE("a probe is not refused because the directory dials all the owners there are") {
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    for (unsigned n = 0; n < 600; ++n) {
        NodeId owner;
        owner.bytes[14] = static_cast<std::byte>(n >> 8U);
        owner.bytes[15] = static_cast<std::byte>(n);
        owner.bytes[0] = std::byte{0xee};
        a.mesh->send(owner, {"127.0.0.1", 1}, Purpose::directory, frame(1));
    }
    a.mesh->send(b.id, b.address, Purpose::gossip, frame(2));
    CHECK(until(loop, [&] { return b.frames.size() == 1; }));
}

TEST_CASE("a seed is dialled by name without knowing who answers, and used again by its address") {
    // Join knows host:port only; a localhost name may resolve to ::1 first, where nobody listens.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) { o.name_holds = 1min; });
    Member b(loop, 2);
    const Endpoint seed{"localhost", b.address.port};
    a.mesh->send({}, seed, Purpose::gossip, frame(1));
    REQUIRE(until(loop, [&] { return b.frames.size() == 1; }));
    CHECK(a.up[b.id] == 1);
    a.mesh->send({}, seed, Purpose::gossip, frame(2));
    a.mesh->send(b.id, b.address, Purpose::gossip, frame(3));
    REQUIRE(until(loop, [&] { return b.frames.size() == 3; }));
    CHECK(a.mesh->link_count() == 1);
}

TEST_CASE("a seed's name is resolved anew after a while, and the link made by it before is let go") {
    // It may lead to another member each time: that is how the halves of a mesh find each other.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) { o.name_holds = 100ms; });
    Member b(loop, 2);
    const Endpoint seed{"localhost", b.address.port};
    const auto wait = [&](Duration time) {
        bool over = false;
        uv::Timer timer(loop, [&] { over = true; });
        timer.set(time);
        REQUIRE(until(loop, [&] { return over; }));
    };
    a.mesh->send({}, seed, Purpose::gossip, frame(1));
    REQUIRE(until(loop, [&] { return b.frames.size() == 1; }));
    a.mesh->send({}, seed, Purpose::gossip, frame(2));
    REQUIRE(until(loop, [&] { return b.frames.size() == 2; }));
    CHECK(a.dialled == 1);
    wait(150ms);
    a.mesh->send({}, seed, Purpose::gossip, frame(3));
    a.mesh->send({}, seed, Purpose::gossip, frame(4));
    REQUIRE(until(loop, [&] { return b.frames.size() == 4; }));
    CHECK(a.dialled == 2);
    REQUIRE(until(loop, [&] { return a.mesh->link_count() == 1; }));
    // The end of the first link forgets nothing of the second.
    a.mesh->send({}, seed, Purpose::gossip, frame(5));
    REQUIRE(until(loop, [&] { return b.frames.size() == 5; }));
    CHECK(a.dialled == 2);
    // An address that is written as one is no name: there is nothing to resolve.
    wait(150ms);
    a.mesh->send({}, b.address, Purpose::gossip, frame(6));
    REQUIRE(until(loop, [&] { return b.frames.size() == 6; }));
    CHECK(a.dialled == 3);
    wait(150ms);
    a.mesh->send({}, b.address, Purpose::gossip, frame(7));
    REQUIRE(until(loop, [&] { return b.frames.size() == 7; }));
    CHECK(a.dialled == 3);
}

TEST_CASE("of a name's many addresses a node tries eight, whichever") {
    // All nodes that tried the first ones would meet at the same few members, and never at the others.
    std::set<std::string> tried;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        std::vector<Endpoint> addresses;
        for (int i = 1; i <= 40; ++i) addresses.push_back({"10.0.0." + std::to_string(i), 7946});
        Rng rng(seed);
        choose(addresses, rng);
        CHECK(addresses.size() == 8);
        for (const Endpoint& address : addresses) tried.insert(address.host);
    }
    CHECK(tried.size() == 40);
}

TEST_CASE("what cannot be sent comes back with a reason a person can act on") {
    // The log line of the first failed join is the documentation most people read.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) { o.handshake_timeout = 2s; });
    const auto failure_of = [&](const NodeId& to, const Endpoint& address) {
        a.failed.clear();
        a.mesh->send(to, address, Purpose::gossip, frame(77));
        CHECK(a.failed.empty());
        REQUIRE(until(loop, [&] { return a.failed.size() == 1; }));
        CHECK(a.failed.front().request == 77);
        CHECK(a.failed.front().to == to);
        return a.failed.front();
    };
    SUBCASE("nobody listens") {
        std::uint16_t port = 0;
        {
            const Member gone(loop, 9);
            port = gone.address.port;
        }
        const Failed f = failure_of({}, {"127.0.0.1", port});
        CHECK(f.failure == SendFailure::unreachable);
        CHECK(f.why.contains("refused"));
    }
    SUBCASE("a name that does not exist") {
        const Failed f = failure_of({}, {"no-such-host.invalid", 1});
        CHECK(f.failure == SendFailure::unreachable);
        CHECK(f.why.contains("no-such-host.invalid"));
    }
    SUBCASE("somebody who never answers") {
        auto silent = uv::Listener::tcp(loop, {"127.0.0.1", 0}, {}, [](uv::Fd fd, const Endpoint&) {
            (void)fd.release();  // leaked on purpose: open and silent
        });
        REQUIRE(silent);
        const Failed f = failure_of(test::node(9), silent->address());
        CHECK(f.failure == SendFailure::unreachable);
        CHECK(f.why.contains("handshake"));
    }
    SUBCASE("another cluster") {
        const Member other(loop, 2, [](auto& o) { o.identity.cluster = "other"; });
        const Failed f = failure_of(other.id, other.address);
        CHECK(f.failure == SendFailure::foreign);
        CHECK(f.why.contains("cluster name"));
    }
    SUBCASE("another key") {
        const Member other(loop, 2, [](auto& o) { o.identity.key = wire::link_key("other key 1234567"); });
        const Failed f = failure_of(other.id, other.address);
        CHECK(f.failure == SendFailure::foreign);
        CHECK(f.why.contains("fastreg key show"));
    }
    SUBCASE("this node itself") {
        const Failed f = failure_of({}, a.address);
        CHECK(f.failure == SendFailure::itself);
        CHECK(a.ups == 0);
    }
    SUBCASE("an HTTP port") {
        // 5000 typed for 7946; the length that "HTTP" makes as a number helps nobody.
        std::vector<uv::Fd> kept;
        auto web = uv::Listener::tcp(loop, {"127.0.0.1", 0}, {}, [&](uv::Fd fd, const Endpoint&) {
            const std::string_view words = "HTTP/1.1 400 Bad Request\r\n\r\n";
            CHECK(::send(fd.get(), words.data(), words.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(words.size()));
            kept.push_back(std::move(fd));
        });
        REQUIRE(web);
        const Failed f = failure_of({}, web->address());
        CHECK(f.failure == SendFailure::refused);
        CHECK(f.why.contains("is an HTTP port"));
        CHECK(!f.why.contains("length"));
    }
    SUBCASE("another node than expected") {
        Member b(loop, 2);
        const Failed f = failure_of(test::node(3), b.address);
        CHECK(f.failure == SendFailure::refused);
        CHECK(f.why.contains("is now node"));
        CHECK(b.frames.empty());
        REQUIRE(a.wrong_peers.size() == 1);
        CHECK(a.wrong_peers.front() == std::tuple(test::node(3), b.address, b.id));
    }
    SUBCASE("no address") {
        CHECK(failure_of(test::node(3), {}).failure == SendFailure::unreachable);
    }
}

TEST_CASE("a dial whose first packet is lost comes up when the kernel repeats it, a second later") {
    // One lost packet must not look like a host that is gone: a probe has two seconds for a dial.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) { o.connect_timeout = ControlMesh::Options{}.connect_timeout; });
    const uv::Fd port(::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof at;
    auto* const raw = reinterpret_cast<sockaddr*>(&at);
    REQUIRE(::bind(port.get(), raw, size) == 0);
    REQUIRE(::listen(port.get(), 0) == 0);
    REQUIRE(::getsockname(port.get(), raw, &size) == 0);
    const Endpoint where{"127.0.0.1", ntohs(at.sin_port)};
    // Linux drops what knocks while the queue of connections that were not accepted is full: here, with one.
    const auto other = uv::connect_start(where);
    REQUIRE(other);
    a.mesh->send(test::node(9), where, Purpose::gossip, frame(1));
    bool knocked = false;
    uv::Timer soon(loop, [&] { knocked = true; });
    soon.set(300ms);
    REQUIRE(until(loop, [&] { return knocked; }));
    const uv::Fd first(::accept4(port.get(), nullptr, nullptr, SOCK_NONBLOCK));
    REQUIRE(first);
    CHECK_FALSE(uv::Fd(::accept4(port.get(), nullptr, nullptr, SOCK_NONBLOCK)));
    uv::Fd dialled;
    REQUIRE(until(loop, [&] {
        dialled = uv::Fd(::accept4(port.get(), nullptr, nullptr, SOCK_NONBLOCK));
        return dialled || !a.failed.empty();
    }));
    CHECK(a.failed.empty());
    std::byte hello{};
    CHECK(until(loop, [&] { return ::recv(dialled.get(), &hello, 1, MSG_DONTWAIT) == 1 || !a.failed.empty(); }));
    CHECK(a.failed.empty());
}

TEST_CASE("a link whose queue overflows is dropped and gives its frames back") {
    // A peer that stops reading must not eat this node's memory.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) { o.queue_frames_max = 20; });
    std::vector<std::unique_ptr<RawPeer>> accepted;
    auto server = uv::Listener::tcp(loop, {"127.0.0.1", 0}, {}, [&](uv::Fd fd, const Endpoint&) {
        accepted.push_back(std::make_unique<RawPeer>(loop, std::move(fd)));
    });
    REQUIRE(server);
    a.mesh->send(test::node(2), server->address(), Purpose::gossip, frame(1));
    REQUIRE(until(loop, [&] { return accepted.size() == 1; }));
    REQUIRE(accepted.front()->greet(identity(2), Purpose::gossip, wire::Role::responder));
    REQUIRE(until(loop, [&] { return a.ups == 1; }));
    for (RequestId i = 2; i < 2000 && a.mesh->connected(test::node(2), Purpose::gossip); ++i) {
        a.mesh->send(test::node(2), server->address(), Purpose::gossip, frame(i, 60'000));
    }
    CHECK_FALSE(a.mesh->connected(test::node(2), Purpose::gossip));
    REQUIRE(until(loop, [&] { return a.downs == 1; }));
    REQUIRE(a.failed.size() >= 17);
    CHECK(a.failed.front().failure == SendFailure::overflow);
}

TEST_CASE("frames waiting for a dial are bounded too") {
    // A seed behind a firewall swallows everything for a second.
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    for (RequestId i = 1; i <= 300; ++i) {
        a.mesh->send(b.id, b.address, Purpose::gossip, frame(i));
    }
    REQUIRE(until(loop, [&] { return b.frames.size() + a.failed.size() == 300; }));
    CHECK(b.frames.size() == 256);
    CHECK(a.failed.front().failure == SendFailure::overflow);
}

TEST_CASE("frames that wait for a dial go first on a link that the peer makes meanwhile") {
    // Later ones overtook them there, and they failed with the dial.
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    std::vector<uv::Fd> kept;
    auto silent = uv::Listener::tcp(loop, {"127.0.0.1", 0}, {},
                                    [&](uv::Fd fd, const Endpoint&) { kept.push_back(std::move(fd)); });
    REQUIRE(silent);
    a.mesh->send(b.id, silent->address(), Purpose::directory, frame(1));
    a.on_any = [&](NodeId, const auto&) { a.mesh->send(b.id, silent->address(), Purpose::directory, frame(2)); };
    b.mesh->send(a.id, a.address, Purpose::directory, frame(9));
    REQUIRE(until(loop, [&] { return !b.frames.empty(); }));
    REQUIRE(b.frames.front().second.request == 1);
    REQUIRE(until(loop, [&] { return b.frames.size() == 2; }));
    // The dial is still open, but nothing waits for it that would be told of its end.
    b.mesh.reset();
    CHECK(until(loop, [&] { return a.downs == 1; }));
    CHECK(a.failed.empty());
}

TEST_CASE("two nodes that dial each other at once keep talking and neither goes down") {
    // Closing "the duplicate" on both sides at once is the classic flap.
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    a.mesh->send(b.id, b.address, Purpose::gossip, frame(1));
    b.mesh->send(a.id, a.address, Purpose::gossip, frame(1));
    REQUIRE(until(loop, [&] { return a.frames.size() == 1 && b.frames.size() == 1; }));
    for (RequestId i = 2; i <= 50; ++i) {
        a.mesh->send(b.id, b.address, Purpose::gossip, frame(i));
        b.mesh->send(a.id, a.address, Purpose::gossip, frame(i));
        REQUIRE(until(loop, [&] { return a.frames.size() == i && b.frames.size() == i; }));
    }
    idle(loop, 50ms);
    CHECK(a.downs == 0);
    CHECK(b.downs == 0);
    CHECK(a.mesh->link_count() <= 2);
}

TEST_CASE("a peer that goes is reported once, its last frames are given back, and it can come back") {
    // The same id returns with a new socket after a restart.
    uv::Loop loop;
    Member a(loop, 1);
    auto b = std::make_unique<Member>(loop, 2);
    a.mesh->send(b->id, b->address, Purpose::gossip, frame(1));
    REQUIRE(until(loop, [&] { return b->frames.size() == 1; }));
    b.reset();
    REQUIRE(until(loop, [&] { return a.downs == 1; }));
    CHECK_FALSE(a.mesh->connected(test::node(2), Purpose::gossip));
    b = std::make_unique<Member>(loop, 2);
    a.mesh->send(b->id, b->address, Purpose::gossip, frame(2));
    REQUIRE(until(loop, [&] { return b->frames.size() == 1; }));
    a.mesh->drop(b->id, "suspect");
    REQUIRE(until(loop, [&] { return a.downs == 2 && b->downs == 1; }));
}

TEST_CASE("a peer that starts anew replaces what its earlier boot left open") {
    // After a power cut the old link looks open for minutes and would swallow every probe.
    uv::Loop loop;
    Member a(loop, 1);
    RawPeer old(loop, a.address);
    REQUIRE(old.greet(identity(2), Purpose::gossip));
    REQUIRE(until(loop, [&] { return a.ups == 1; }));
    Identity reborn = identity(2);
    reborn.epoch = 2;
    RawPeer fresh(loop, a.address);
    REQUIRE(fresh.greet(reborn, Purpose::gossip));
    CHECK(old.closed_by_peer());
    REQUIRE(until(loop, [&] { return a.ups == 2; }));
    a.mesh->send(test::node(2), {}, Purpose::gossip, frame(5));
    const auto got = fresh.next_frame();
    REQUIRE(got);
    CHECK(got->request == 5);
}

TEST_CASE("word of a later boot closes the links of an earlier one, and no others") {
    uv::Loop loop;
    Member a(loop, 1);
    Identity reborn = identity(2);
    reborn.epoch = 2;
    RawPeer old(loop, a.address);
    RawPeer fresh(loop, a.address);
    REQUIRE(old.greet(identity(2), Purpose::directory));
    REQUIRE(fresh.greet(reborn, Purpose::gossip));
    REQUIRE(until(loop, [&] { return a.ups == 2; }));
    a.mesh->close_older_boots(test::node(2), 2);
    CHECK(old.closed_by_peer());
    CHECK(a.mesh->connected(test::node(2), Purpose::gossip));
}

TEST_CASE("idle links close, kept ones stay, the least recently used makes room") {
    // 10,000 members must not mean 10,000 connections.
    uv::Loop loop;
    Member hub(loop, 1, [](auto& o) {
        o.outbound_idle_max = 3;
        o.outbound_idle = 2s;
    });
    std::vector<std::unique_ptr<Member>> others;
    for (unsigned i = 2; i <= 7; ++i) others.push_back(std::make_unique<Member>(loop, i));
    hub.mesh->keep({others[0]->id});
    for (auto& other : others) {
        hub.mesh->send(other->id, other->address, Purpose::gossip, frame(1));
        REQUIRE(until(loop, [&] { return other->frames.size() == 1; }));
    }
    CHECK(until(loop, [&] { return hub.mesh->link_count() == 4; }));
    CHECK(hub.mesh->connected(others[0]->id, Purpose::gossip));
    CHECK(hub.mesh->connected(others[5]->id, Purpose::gossip));
    CHECK_FALSE(hub.mesh->connected(others[1]->id, Purpose::gossip));
    CHECK(until(loop, [&] { return hub.mesh->link_count() == 1; }));
    CHECK(hub.mesh->connected(others[0]->id, Purpose::gossip));
}

TEST_CASE("bytes that are not the protocol close the link; strangers wait outside") {
    // Malformed, oversized, out of place, and a frame before the handshake is through.
    uv::Loop loop;
    Member a(loop, 1);
    const auto greeted = [&](RawPeer& peer) { return peer.greet(identity(2), Purpose::gossip); };
    SUBCASE("an oversized frame") {
        RawPeer peer(loop, a.address);
        REQUIRE(greeted(peer));
        peer.send(Bytes(16, std::byte{0x7f}));
        CHECK(peer.closed_by_peer());
    }
    SUBCASE("a second Hello") {
        RawPeer peer(loop, a.address);
        REQUIRE(greeted(peer));
        peer.send(wire::encode_hello(identity(2).hello(Purpose::gossip)));
        CHECK(peer.closed_by_peer());
    }
    SUBCASE("an unknown type that must be understood") {
        RawPeer peer(loop, a.address);
        REQUIRE(greeted(peer));
        peer.send(wire::Frame{0xf0, wire::kMustUnderstand, 0, {}});
        CHECK(peer.closed_by_peer());
    }
    SUBCASE("unknown but skippable, and a ping") {
        RawPeer peer(loop, a.address);
        REQUIRE(greeted(peer));
        peer.send(wire::Frame{0xf0, 0, 0, {}});
        peer.send(wire::Frame{0x04, 0, 9, {}});
        const auto pong = peer.next_frame();
        REQUIRE(pong);
        CHECK(pong->type == 0x05);
        CHECK(pong->request == 9);
    }
    SUBCASE("a frame instead of a handshake never reaches the cores") {
        RawPeer peer(loop, a.address);
        peer.send(frame(1));
        CHECK(peer.closed_by_peer());
        CHECK(a.frames.empty());
    }
    SUBCASE("a frame right behind the handshake is not lost") {
        Member open(loop, 5, [](auto& o) { o.identity.key.reset(); });
        Identity who = identity(6);
        who.key.reset();
        RawPeer peer(loop, open.address);
        Bytes both = wire::encode_frame(wire::encode_hello(who.hello(Purpose::gossip)));
        const Bytes next = wire::encode_frame(frame(42));
        both.insert(both.end(), next.begin(), next.end());
        peer.send(both);
        REQUIRE(until(loop, [&] { return open.frames.size() == 1; }));
        CHECK(open.frames.front().second.request == 42);
    }
    SUBCASE("the data port's purpose") {
        RawPeer peer(loop, a.address);
        (void)peer.greet(identity(2), Purpose::data);
        CHECK(peer.closed_by_peer());
        CHECK(a.ups == 0);
    }
}

TEST_CASE("inbound links are limited, and half-open ones cannot keep a member out") {
    // A misconfigured load balancer opens connections all day.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) {
        o.links_max = 2;
        o.handshakes_max = 3;
        o.handshake_timeout = 5s;
    });
    std::vector<std::unique_ptr<RawPeer>> flood;
    for (int i = 0; i < 12; ++i) flood.push_back(std::make_unique<RawPeer>(loop, a.address));
    idle(loop, 20ms);
    RawPeer one(loop, a.address);
    RawPeer two(loop, a.address);
    CHECK(one.greet(identity(2), Purpose::gossip));
    CHECK(two.greet(identity(3), Purpose::gossip));
    RawPeer three(loop, a.address);
    CHECK_FALSE(three.greet(identity(4), Purpose::gossip));
    CHECK(three.why.contains("too many links"));
    for (auto& peer : flood) CHECK(peer->closed_by_peer());
}

TEST_CASE("one peer cannot take all inbound links: its newest ones replace its oldest") {
    // A member that dials again and again without hanging up would keep the others out.
    uv::Loop loop;
    Member a(loop, 1, [](auto& o) { o.links_max = 8; });
    std::vector<std::unique_ptr<RawPeer>> greedy;
    for (int i = 0; i < 12; ++i) {
        greedy.push_back(std::make_unique<RawPeer>(loop, a.address));
        CHECK(greedy.back()->greet(identity(2), Purpose::gossip));
    }
    CHECK(greedy.front()->closed_by_peer(2s));
    RawPeer other(loop, a.address);
    CHECK(other.greet(identity(3), Purpose::gossip));
    // The newest is the one that is used.
    a.mesh->send(node(2), {}, Purpose::gossip, frame(7));
    const auto got = greedy.back()->next_frame();
    REQUIRE(got);
    CHECK(got->request == 7);
    CHECK(a.downs == 0);
}

TEST_CASE("a handler may send and drop from inside its own events") {
    // Cores answer at once; the link they answer on may break under their hands.
    uv::Loop loop;
    Member a(loop, 1);
    Member b(loop, 2);
    b.on_any = [&](NodeId from, const wire::Frame& got) {
        if (got.request == 3) b.mesh->drop(from, "enough");
        b.mesh->send(from, a.address, Purpose::gossip, got);
    };
    for (RequestId i = 1; i <= 5; ++i) a.mesh->send(b.id, b.address, Purpose::gossip, frame(i));
    REQUIRE(until(loop, [&] { return a.frames.size() >= 3; }));
    idle(loop, 50ms);
    CHECK(a.frames.size() == 3);
}

TEST_CASE("a thousand links made and lost leave no descriptor behind") {
    // Probes of a big mesh open and close links all the time.
    uv::Loop loop;
    Member a(loop, 1);
    idle(loop, 10ms);
    const std::size_t before = open_fds();
    for (unsigned i = 0; i < 1000; ++i) {
        RawPeer peer(loop, a.address);
        if (i % 3 == 0) REQUIRE(peer.greet(identity(2 + i % 20), Purpose::gossip));
        if (i % 3 == 1) peer.send(as_bytes("GET / HTTP/1.0\r\n\r\n"));
    }
    CHECK(until(loop, [&] {
        const bool all_down =
            std::all_of(a.up.begin(), a.up.end(), [](const auto& one) { return one.second == 0; });
        return all_down && open_fds() <= before && a.mesh->link_count() == 0;
    }));
}

TEST_CASE("a peer that is refused for ever is told of ever more rarely, and how often") {
    // A node with a wrong key dials for ever; a line a minute buries everything else.
    RefusalLog refusals;
    const GreetError wrong_key{true, "proves another cluster key", wire::CloseCode::wrong_key};
    std::vector<std::uint64_t> unsaid;
    for (Instant now{0}; now < Instant{0} + 24h; now = now + 30s) {
        if (const auto count = refusals.say(now, "10.0.0.9", wrong_key)) unsaid.push_back(*count);
    }
    REQUIRE(unsaid.size() > 4);
    CHECK(unsaid.size() < 32);  // one an hour in the end
    CHECK(std::vector(unsaid.begin(), unsaid.begin() + 4) == std::vector<std::uint64_t>{0, 1, 3, 7});
    CHECK(unsaid.back() == 119);
    // Another reason, and one that comes back after a long silence, are said at once.
    const GreetError cluster{true, "is of another cluster", wire::CloseCode::cluster};
    CHECK(refusals.say(Instant{0} + 24h, "10.0.0.9", cluster) == 0);
    CHECK(refusals.say(Instant{0} + 48h, "10.0.0.9", wrong_key));
    CHECK_FALSE(refusals.say(Instant{0} + 48h + 30s, "10.0.0.9", wrong_key));
    CHECK(refusals.say(Instant{0} + 48h + 60s, "10.0.0.9", wrong_key) == 1);
}

}  // namespace
}  // namespace fastreg::transport::test
