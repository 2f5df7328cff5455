// The life of a TCP link: which connection counts, whose it is, and what is left when it ends.
#include "tcp_rig.h"

namespace fastreg::transport::test {
namespace {

TEST_CASE("a peer that starts anew replaces what its earlier boot left open") {
    // After a power cut the old connection looks open for minutes and would swallow every request.
    Node node(1);
    RawPeer old(node.loop, node.address);
    REQUIRE(old.greet(identity(2), wire::Purpose::data));
    REQUIRE(node.wait([&] { return node.events.ups == 1; }));
    Identity reborn = identity(2);
    reborn.epoch = 2;
    RawPeer fresh(node.loop, node.address);
    REQUIRE(fresh.greet(reborn, wire::Purpose::data));
    CHECK(old.closed_by_peer());
    REQUIRE(node.wait([&] { return node.events.ups == 2; }));
    node.transport->send(test::node(2), {}, wire::Done{some_digest()});
    CHECK(fresh.next_frame());
}

TEST_CASE("a peer that dials again is answered on its new link, though the old one looks open") {
    // It gave the old one up while the cable was away. The answer to its Interest went there, and it waited 3 s.
    Node node(1);
    RawPeer old(node.loop, node.address);
    REQUIRE(old.greet(identity(2), wire::Purpose::data));
    REQUIRE(node.wait([&] { return node.events.ups == 1; }));
    RawPeer fresh(node.loop, node.address);
    REQUIRE(fresh.greet(identity(2), wire::Purpose::data));
    fresh.send(wire::Done{some_digest()});
    REQUIRE(node.wait([&] { return node.events.messages.size() == 1; }));
    node.transport->send(test::node(2), {}, wire::Done{some_digest()});
    CHECK(fresh.next_frame());
}

TEST_CASE("a downloader dials its new neighbour back before it has a request, and a whole copy does not") {
    // The first request waited for a handshake, behind the chunks that both sent by then.
    Node node(1);
    Node listener(2);  // where the raw peer listens
    RawPeer peer(node.loop, node.address);
    REQUIRE(peer.greet(identity(2), wire::Purpose::data));
    REQUIRE(node.wait([&] { return node.events.ups == 1; }));
    const auto answer = [&](bool complete) {
        wire::Map map;
        map.digest = some_digest();
        map.size = 1;
        map.complete = complete;
        map.chunks = ChunkMap(1, complete);
        node.transport->send(test::node(2), listener.address, map);
        CHECK(peer.next_frame());
    };
    answer(true);
    idle(listener.loop, 100ms);
    CHECK(listener.events.ups == 0);
    answer(false);
    CHECK(listener.wait([&] { return listener.events.ups == 1; }));
}

TEST_CASE("a neighbour that hangs up while it is dialled back is lost at once") {
    Node node(1);
    HandServer server(node.loop);
    {
        RawPeer peer(node.loop, node.address);
        REQUIRE(peer.greet(identity(2), wire::Purpose::data));
        REQUIRE(node.wait([&] { return node.events.ups == 1; }));
        node.transport->send(test::node(2), server.listener.address(), wire::Interest{some_digest()});
        REQUIRE(node.wait([&] { return server.accepted.size() == 1; }));
        REQUIRE(peer.next_frame());
    }
    REQUIRE(node.wait([&] { return node.events.downs == 1; }));
    REQUIRE(server.accepted.front()->greet(identity(2), wire::Purpose::data, wire::Role::responder));
    CHECK(node.wait([&] { return node.events.ups == 2; }));  // so the dial was still under way
}

TEST_CASE("when the link that carries messages breaks the neighbour is lost, though the other link holds") {
    // Both went on as if nothing were, and each had holes in its map of the other's chunks.
    Node node(1);
    HandServer server(node.loop);
    auto peer = std::make_unique<RawPeer>(node.loop, node.address);
    REQUIRE(peer->greet(identity(2), wire::Purpose::data));
    REQUIRE(node.wait([&] { return node.events.ups == 1; }));
    node.transport->send(test::node(2), server.listener.address(), wire::Interest{some_digest()});
    REQUIRE(node.wait([&] { return server.accepted.size() == 1; }));
    REQUIRE(server.accepted.front()->greet(identity(2), wire::Purpose::data, wire::Role::responder));
    idle(node.loop, 100ms);
    SUBCASE("by a reset") {
        peer.reset();  // with the Interest unread
        CHECK(node.wait([&] { return node.events.downs == 1; }));
        CHECK(server.accepted.front()->closed_by_peer());
    }
    SUBCASE("not when it is closed in order") {
        REQUIRE(peer->next_frame());
        peer.reset();
        idle(node.loop, 100ms);
        CHECK(node.events.downs == 0);
    }
}

TEST_CASE("two nodes that dial each other at once end with one link up on each side") {
    // Both directions carry requests; neither side may see the other go down and up.
    Node a(1);
    Node b(2);
    a.transport->send(test::node(2), b.address, wire::Done{some_digest()});
    b.transport->send(test::node(1), a.address, wire::Done{some_digest()});
    REQUIRE(until(a.loop, [&] {
        b.loop.run_once(false);
        return a.events.messages.size() == 1 && b.events.messages.size() == 1;
    }));
    idle(a.loop, 50ms);
    idle(b.loop, 50ms);
    CHECK(a.events.ups == 1);
    CHECK(b.events.ups == 1);
    CHECK(a.events.downs == 0);
    CHECK(b.events.downs == 0);
}

TEST_CASE("another node at a known address is not taken for the one that was there") {
    // After a reinstall the address lives on with another id; its bytes would be booked to the wrong node.
    Node node(1);
    Node other(3);
    node.transport->fetch(
        fetch_from(test::node(2), other.address, 1, std::make_shared<CollectingSink>()));
    REQUIRE(node.wait([&] { return node.events.downs == 1; }));
    CHECK(node.events.ended(1, FetchEnd::link_lost));
    CHECK(node.events.why.contains("is now node"));
}

TEST_CASE("who answers a dial in the name of another node gets no proof") {
    // A stranger at a dead member's address passed the Hellos and the Proof on to any member, and had a link to it.
    Node node(1);
    HandServer server(node.loop);
    node.transport->send(test::node(2), server.listener.address(), wire::Done{some_digest()});
    REQUIRE(node.wait([&] { return server.accepted.size() == 1; }));
    REQUIRE(identity(3).key);
    CHECK_FALSE(server.accepted.front()->greet(identity(3), wire::Purpose::data, wire::Role::responder));
}

TEST_CASE("a peer that hangs up while what waited for it is sent loses the link, not the node") {
    // The link that breaks forgets what waits; the node once went on with the queue as it was before.
    // When the end comes is chance: with 2,000 messages most of the rounds meet it in their midst.
    Node node(1);
    HandServer server(node.loop);
    for (std::size_t round = 1; round <= 20; ++round) {
        for (int i = 0; i < 2000; ++i) {
            node.transport->send(test::node(2), server.listener.address(), wire::Done{some_digest()});
        }
        REQUIRE(node.wait([&] { return server.accepted.size() == round; }));
        RawPeer& peer = *server.accepted.back();
        REQUIRE(peer.greet(identity(2), wire::Purpose::data, wire::Role::responder));
        const linger at_once{1, 0};
        REQUIRE(::setsockopt(peer.fd(), SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once) == 0);
        peer.close();
        REQUIRE(node.wait([&] { return node.events.downs == static_cast<int>(round); }));
    }
}

TEST_CASE("an idle connection is closed and a thousand connects leave no descriptor behind") {
    // A node runs for months.
    Node node(1);
    {
        RawPeer warm(node.loop, node.address);
        REQUIRE(warm.greet(identity(2), wire::Purpose::data));
    }
    REQUIRE(node.wait([&] { return node.events.downs == 1; }));
    const std::size_t before = open_fds();
    for (unsigned i = 0; i < 1000; ++i) {
        RawPeer peer(node.loop, node.address);
        if (i % 4 == 0) REQUIRE(peer.greet(identity(2 + i % 50), wire::Purpose::data));
        if (i % 4 == 1) peer.send(as_bytes("garbage that is no frame at all"));
        if (i % 4 == 2) {
            Identity stranger = identity(2);
            stranger.cluster = "other";
            CHECK_FALSE(peer.greet(stranger, wire::Purpose::data));
        }
    }
    CHECK(node.wait([&] {
        return open_fds() <= before && node.events.ups == node.events.downs;
    }));
}

TEST_CASE("what is being sent and received when the transport goes leaves nothing behind") {
    // Stopping a node in the middle of everything must neither crash nor call back.
    const std::size_t before = open_fds();
    {
        Node server(2);
        Node client(1);
        const auto file = std::make_shared<MemoryFile>(pattern(kBigChunk));
        server.events.on_get = [&](NodeId from, const wire::GetChunk& get) {
            server.transport->serve(serve_to(from, get.request, file, 0, kBigChunk));
        };
        for (RequestId i = 1; i <= 30; ++i) {
            client.transport->fetch(
                fetch_from(test::node(2), server.address, i, std::make_shared<CollectingSink>()));
        }
        REQUIRE(until(client.loop, [&] {
            server.loop.run_once(false);
            return !client.events.done.empty();
        }));
        client.transport.reset();
        const auto seen = client.events.done.size();
        idle(client.loop, 20ms);
        CHECK(client.events.done.size() == seen);
        server.transport.reset();
        idle(server.loop, 20ms);
    }
    CHECK(open_fds() == before);
}

TEST_CASE("while a key is replaced a chunk link takes both, and one of a key that is gone ends when it is idle") {
    // A pull goes on through a rotation; who was let in by a key that is no longer taken does not stay for ever.
    Node node(1);
    const Mac second = wire::link_key("the key that comes next");
    Identity ahead = identity(2);
    ahead.key = second;
    RawPeer early(node.loop, node.address);
    CHECK_FALSE(early.greet(ahead, wire::Purpose::data));
    node.transport->set_keys(identity(1).key, {second, wire::Seal::off});
    RawPeer later(node.loop, node.address);
    CHECK(later.greet(ahead, wire::Purpose::data));
    RawPeer now(node.loop, node.address);
    CHECK(now.greet(identity(3), wire::Purpose::data));
    node.transport->set_keys(second, {});
    CHECK(now.closed_by_peer());
    CHECK_FALSE(later.closed_by_peer(1s));
}

}  // namespace
}  // namespace fastreg::transport::test
