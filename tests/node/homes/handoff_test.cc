// Stories of a node that leaves: who is asked to take what it keeps, and when it lets go of it.
#include "node/homes/handoff.h"

#include <algorithm>
#include <cerrno>
#include <set>

#include "tests/node/rig.h"
#include "tests/support/holding_executor.h"
#include "wire/node.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// A node that keeps one blob for the mesh. The owners of the directory say that peer 3 is a home of it, too.
struct Leaver : LoneNode {
    explicit Leaver(Duration gc_grace = 24h, store::Executor* executor = nullptr)
        : LoneNode({}, 1, with_grace(gc_grace), executor) {
        const ByteView bytes = as_bytes("a layer");
        digest = digest_of(HashAlg::sha256, bytes);
        disk.store->put_small(digest, Bytes(bytes.begin(), bytes.end()), true, store::Durability::durable,
                              [](const Status& status) { REQUIRE(status); });
        disk.store->set_home(digest, 7, true, [](const Status& status) { REQUIRE(status); });
    }
    static CoreOptions with_grace(Duration gc_grace) {
        CoreOptions options = core_options("lone");
        options.gc_grace = gc_grace;
        return options;
    }
    /// Time passes, and those who were asked where the blob is answer.
    void pass(Duration span) {
        for (Duration done{}; done < span; done += 50ms) {
            LoneNode::pass(50ms);
            for (auto& [to, frame] : std::exchange(net.sent, {})) answer(to, frame);
        }
    }
    void answer(NodeId from, const wire::Frame& frame) {
        if (const auto gossip = wire::decode_gossip(frame)) {
            const auto* ping = std::get_if<wire::Ping>(&gossip->body);
            if (ping == nullptr || ping->target != from) return;
            core.on_frame(from, wire::Purpose::gossip,
                          wire::encode(wire::GossipMessage{wire::Ack{ping->sequence}, {}}));
        } else if (const auto directory = wire::decode_directory(frame)) {
            const auto* look = std::get_if<wire::Lookup>(&*directory);
            if (look == nullptr) return;
            wire::LookupReply reply{look->request, look->digest, false, 7, {{core_id(), wire::HolderKind::home}}};
            for (const NodeId& home : homes) reply.holders.push_back({home, wire::HolderKind::home});
            core.on_frame(from, wire::Purpose::directory, wire::encode(wire::DirectoryMessage{reply}));
        } else if (const auto message = wire::decode_node(frame)) {
            if (const auto* ask = std::get_if<wire::HomeRequest>(&*message)) {
                asked[from] = ask->request;
                offered.insert(ask->digest);
                if (ask->few) told_few.insert(from);
            }
            if (const auto* reply = std::get_if<wire::HomeReply>(&*message)) replies.push_back(*reply);
            const auto* links = std::get_if<wire::LinkQuery>(&*message);
            if (links == nullptr) return;
            const std::byte all{linked ? std::uint8_t{0xff} : std::uint8_t{}};
            core.on_frame(from, wire::Purpose::directory,
                          wire::encode(wire::LinkReply{links->request, Bytes((links->digests.size() + 7) / 8, all),
                                                       Bytes(kShardCount / 8, std::byte{0xff}), 0}));
        }
    }
    void says(NodeId from, bool kept, bool leaving = false) {
        core.on_frame(from, wire::Purpose::directory,
                      wire::encode(wire::HomeReply{asked.at(from), kept, kept ? "" : "full", leaving}));
    }
    [[nodiscard]] NodeId core_id() const { return disk.store->identity().node; }
    [[nodiscard]] bool is_home() const { return disk.store->find(digest)->home; }

    Digest digest;
    bool linked = false;  // by the word of those who are asked
    std::vector<NodeId> homes;
    std::map<NodeId, RequestId> asked;
    std::set<Digest> offered;
    std::set<NodeId> told_few;
    std::vector<wire::HomeReply> replies;
};

}  // namespace

TEST_CASE("a node lets go of a copy when as many others as wanted have said that they have it") {
    Leaver node;
    meet(node.core, 2);
    meet(node.core, 3);
    REQUIRE(node.core.hand_off());
    node.pass(1s);
    REQUIRE(node.asked.size() == 2);
    node.says(peer(2), true);
    node.pass(1s);
    CHECK(node.is_home());  // one of two
    CHECK_FALSE(node.core.handoff().done());
    CHECK(node.core.handoff().progress().blobs_left == 1);
    node.says(peer(3), true);
    node.pass(1s);
    CHECK_FALSE(node.is_home());
    CHECK(node.core.handoff().done());
    CHECK(node.core.handoff().progress().bytes == 7);
    CHECK(node.disk.store->homes().empty());
}

TEST_CASE("a node that becomes a home while it leaves does not count itself as a copy elsewhere") {
    // A slow disk answered after the push had stopped waiting: the only copy was given up, and the node left.
    fastreg::test::HoldingExecutor executor;
    Leaver node(24h, &executor);
    node.disk.store->set_home(node.digest, 7, false, [](const Status& status) { REQUIRE(status); });
    meet(node.core, 2);
    node.pass(100ms);
    executor.hold();
    node.core.homes().ensure(node.digest, 7, node.net.time + 1s, [](const Copies&) {});
    node.pass(2s);
    REQUIRE_FALSE(node.core.homes().placing(node.digest));
    REQUIRE(node.core.hand_off());
    node.pass(1s);
    REQUIRE(node.core.homes().placing(node.digest));
    executor.let_go();
    node.pass(1s);
    CHECK(node.is_home());
    CHECK_FALSE(node.core.handoff().done());
    node.says(peer(2), true);
    node.pass(1s);
    node.says(peer(2), true);  // that it is the only one, too
    node.pass(1s);
    CHECK_FALSE(node.is_home());
    CHECK(node.core.handoff().done());
}

TEST_CASE("a node that leaves answers a touch for what it still keeps, and takes nothing on") {
    // HEAD was 404 at every other node, where GET was 200, until the only home had handed the blob off.
    Leaver node;
    meet(node.core, 2);
    REQUIRE(node.core.hand_off());
    const RequestId touch = (RequestId{1} << 63U) + 1;
    const auto keeps = [&](RequestId request, const Digest& digest) {
        node.replies.clear();
        node.core.on_frame(peer(2), wire::Purpose::directory, wire::encode(wire::HomeRequest{request, digest, 7}));
        node.pass(100ms);
        REQUIRE(node.replies.size() == 1);
        return node.replies[0].kept;
    };
    CHECK(keeps(touch, node.digest));
    CHECK_FALSE(keeps(1, node.digest));  // as a copy it counts no more
    CHECK_FALSE(keeps(touch, digest_of(HashAlg::sha256, as_bytes("another"))));
    node.says(peer(2), true);
    node.pass(1s);
    node.says(peer(2), true);  // asked once more, since it is one of two
    node.pass(1s);
    REQUIRE_FALSE(node.is_home());
    CHECK_FALSE(keeps(touch, node.digest));
}

TEST_CASE("the directory's word is none to give up a copy on: who is named is asked") {
    // It had lost the bytes, and nobody had told the directory.
    Leaver node;
    node.homes = {peer(2), peer(3)};
    meet(node.core, 2);
    meet(node.core, 3);
    meet(node.core, 4);
    REQUIRE(node.core.hand_off());
    node.pass(1s);
    CHECK(node.asked.contains(peer(2)));
    CHECK(node.asked.contains(peer(3)));
    CHECK(node.is_home());
    node.says(peer(2), false);
    node.says(peer(3), true);
    node.pass(1s);
    CHECK(node.is_home());
    REQUIRE(node.asked.contains(peer(4)));  // in its place
    node.says(peer(4), true);
    node.pass(1s);
    CHECK_FALSE(node.is_home());
}

TEST_CASE("the copy of a node that leaves goes to a zone where the others are not") {
    // It kept away from its own zone instead, which it leaves, and both copies could end up in one other.
    for (unsigned far = 3; far <= 6; ++far) {
        CAPTURE(far);
        Leaver node;
        node.homes = {peer(2)};
        for (unsigned n = 2; n <= 6; ++n) meet(node.core, n, 1, "10.0.1.1", 7947, n == far ? "far" : "near");
        REQUIRE(node.core.hand_off());
        node.pass(1s);
        CHECK(node.asked.size() == 2);
        CHECK(node.asked.contains(peer(2)));
        CHECK(node.asked.contains(peer(far)));
    }
}

TEST_CASE("a node that leaves takes nothing for others, and says so") {
    Leaver node;
    meet(node.core, 2);
    REQUIRE(node.core.hand_off());
    node.pass(200ms);
    node.core.on_frame(peer(2), wire::Purpose::directory, wire::encode(wire::HomeRequest{77, node.digest, 7}));
    node.pass(100ms);
    REQUIRE(node.replies.size() == 1);
    CHECK(node.replies[0].request == 77);
    CHECK_FALSE(node.replies[0].kept);
    CHECK(node.replies[0].text == "it leaves the mesh");
}

TEST_CASE("two nodes that leave together do not wait for each other") {
    // Each wanted two of the other and the third; the other refused, since it leaves.
    Leaver node;
    meet(node.core, 2);
    meet(node.core, 3);
    REQUIRE(node.core.hand_off());
    node.pass(1s);
    node.says(peer(2), false, true);
    node.says(peer(3), true);
    node.pass(1s);
    node.says(peer(3), true);  // that it is the only one, too
    node.pass(1s);
    CHECK_FALSE(node.is_home());
    CHECK(node.core.handoff().done());
}

TEST_CASE("who is away for a moment is waited for, and what is in hand, too") {
    // A missed probe was enough to leave with the only copy.
    Leaver node;
    meet(node.core, 2);
    node.LoneNode::pass(20s);  // it answers nothing: suspect, then dead
    REQUIRE(node.core.gossip().counts().alive == 0);
    bool busy = true;
    REQUIRE(node.core.hand_off([&] { return busy; }));
    node.pass(2s);
    CHECK(node.is_home());
    CHECK_FALSE(node.core.handoff().done());
    meet(node.core, 2, 2);
    node.pass(8s);
    REQUIRE(node.asked.contains(peer(2)));
    node.says(peer(2), true);
    node.pass(1s);
    node.says(peer(2), true);  // that it is the only one, too
    node.pass(1s);
    CHECK_FALSE(node.is_home());
    CHECK_FALSE(node.core.handoff().done());  // a push is in hand
    busy = false;
    node.pass(1s);
    CHECK(node.core.handoff().done());
}

TEST_CASE("nobody who takes a copy is waited for and named, and nothing is given up") {
    Leaver node;
    const auto alone = node.core.hand_off();
    REQUIRE_FALSE(alone);
    CHECK(alone.error().what.find("no other member is known") != std::string::npos);
    meet(node.core, 2);
    REQUIRE(node.core.hand_off());
    node.pass(500ms);
    for (int i = 0; i < 65; ++i) {
        node.says(peer(2), false);
        node.pass(1s);
    }
    CHECK(node.is_home());
    CHECK_FALSE(node.core.handoff().done());
    CHECK_FALSE(node.core.handoff().progress().waits_for.empty());
    node.asked.clear();
    node.pass(10s);
    REQUIRE(node.asked.contains(peer(2)));  // again
    node.says(peer(2), true);
    node.pass(1s);
    node.says(peer(2), true);  // that it is the only one, too
    node.pass(1s);
    CHECK(node.core.handoff().done());
    CHECK(node.core.handoff().progress().waits_for.empty());
}

TEST_CASE("a copy whose bytes are lost for good is waited for while it is linked, and no longer") {
    // Nobody can take it. A leave without a limit would wait for ever, though nobody misses anything.
    Leaver node(20s);
    const std::string hex = node.digest.hex();
    REQUIRE(node.disk.fs.unlink("/data/blobs/sha256/" + hex.substr(0, 2) + "/" + hex));
    node.disk.store->check_file(node.digest, [](bool here) { REQUIRE_FALSE(here); });
    meet(node.core, 2);
    meet(node.core, 3);
    node.linked = true;
    REQUIRE(node.core.hand_off());
    node.pass(150s);
    CHECK_FALSE(node.core.handoff().done());
    CHECK(node.core.handoff().progress().blobs_left == 1);
    CHECK(node.core.homes().wanted_back() == 1);
    node.linked = false;
    node.pass(15s);
    CHECK_FALSE(node.core.handoff().done());  // the grace
    node.pass(15s);
    CHECK(node.core.handoff().done());
    CHECK(node.core.homes().wanted_back() == 0);
    CHECK(node.disk.store->homes().empty());
}

TEST_CASE("garbage that a full disk did not let go is not handed off once it is gone") {
    // Its row was left, counted as a copy to hand off, and went without a word: the leave waited for ever.
    Leaver node(20s);
    meet(node.core, 2);
    meet(node.core, 3);
    node.disk.fs.fail_write_of("/data/meta.db", ENOSPC);
    node.pass(30s);
    REQUIRE_FALSE(node.disk.store->find(node.digest));
    REQUIRE(node.disk.store->homes().size() == 1);
    REQUIRE(node.core.hand_off());
    node.pass(1s);
    CHECK(node.core.handoff().progress().blobs_left == 1);
    node.disk.fs.clear_faults();
    node.pass(15s);
    CHECK(node.disk.store->homes().empty());
    CHECK(node.core.handoff().done());
}

TEST_CASE("a copy that is given up while a member is away is made good by the homes that are left") {
    // Seed 81353: a node handed off to the only one it saw, was restarted in place of leaving, and one copy was left.
    SUBCASE("who gives it up tells them") {
        Leaver node;
        meet(node.core, 2);
        REQUIRE(node.core.hand_off());
        node.pass(1s);
        REQUIRE(node.asked.contains(peer(2)));
        CHECK(node.told_few.empty());
        node.says(peer(2), true);
        node.pass(1s);
        CHECK(node.told_few.contains(peer(2)));
        CHECK(node.is_home());  // this node may die before the other one has heard it
        node.says(peer(2), true);
        node.pass(1s);
        CHECK_FALSE(node.is_home());
    }
    SUBCASE("who is told looks for more") {
        Leaver node;
        node.homes = {peer(2)};
        meet(node.core, 2);
        meet(node.core, 3);
        node.pass(60s);  // looked over since the start: there are two
        node.asked.clear();
        node.homes.clear();
        node.pass(60s);
        REQUIRE(node.asked.empty());
        node.core.on_frame(peer(2), wire::Purpose::directory, wire::encode(wire::HomeRequest{9, node.digest, 7, true}));
        node.pass(10s);
        CHECK_FALSE(node.asked.empty());
    }
}

TEST_CASE("blobs that nobody takes do not keep the others from being handed off") {
    // Two sets of sixteen took turns, and what came behind them was never tried.
    Leaver node;
    for (int n = 0; n < 60; ++n) {
        const std::string text = "layer " + std::to_string(n);
        const ByteView bytes = as_bytes(text);
        node.disk.store->put_small(digest_of(HashAlg::sha256, bytes), Bytes(bytes.begin(), bytes.end()), true,
                                   store::Durability::home, [](const Status& status) { REQUIRE(status); });
    }
    meet(node.core, 2);
    REQUIRE(node.core.hand_off());
    node.pass(5min);
    CHECK(node.offered.size() == 61);
}
