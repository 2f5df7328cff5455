// Stories of what links bring to the core.
#include <cerrno>

#include "tests/node/rig.h"
#include "tests/support/caught_log.h"
#include "wire/directory.h"
#include "wire/node.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

TEST_CASE("frames of a member that cannot be read are dropped and told of once, and its next one is heard") {
    LoneNode node;
    meet(node.core, 2);
    const wire::Frame question = wire::encode(wire::DirectoryMessage{wire::Lookup{7, {}, false}});
    const fastreg::test::CaughtLog said;
    log::set_level(log::Level::warn);
    node.net.sent.clear();
    for (wire::Frame cut : {question, wire::encode(wire::HomeRequest{8, {}, 7})}) {
        cut.body.pop_back();
        node.core.on_frame(peer(2), wire::Purpose::directory, cut);
    }
    log::set_level(log::Level::off);
    CHECK(said.count("frame.rejected") == 1);
    CHECK(node.net.sent.empty());
    node.core.on_frame(peer(2), wire::Purpose::directory, question);
    CHECK(node.net.sent.size() == 1);
}

TEST_CASE("a cached copy makes no room while it is about to become a home") {
    LoneNode node;
    store::Store& store = *node.disk.store;
    const auto cache = [&](std::string_view text) {
        const ByteView bytes = as_bytes(text);
        const Digest digest = digest_of(HashAlg::sha256, bytes);
        store.put_small(digest, Bytes(bytes.begin(), bytes.end()), false, store::Durability::deferred,
                        [](const Status& kept) { CHECK(kept); });
        return digest;
    };
    const Digest wanted = cache("layer a");
    const Digest other = cache("layer b");
    node.disk.fs.fail_write_of("/data/meta.db", EIO);  // its row is tried again every few seconds
    node.core.homes().ensure(wanted, 7, node.net.time + 60s, [](const Copies&) {});
    REQUIRE_FALSE(store.find(wanted)->home);
    node.pass(1s);
    store.touch(other);  // `wanted` would go first
    store::Options tight = store_options(1);
    tight.max_bytes = 10;
    store.set_limits(tight);
    node.pass(6s);
    REQUIRE(store.find(wanted));
    CHECK_FALSE(store.find(other));
    node.disk.fs.clear_faults();
    node.pass(4s);
    CHECK(store.find(wanted)->home);
}

TEST_CASE("a cached copy makes no room while a peer is sent a chunk of it") {
    LoneNode node;
    meet(node.core, 2);
    constexpr std::size_t kSize = 100'000;
    const auto cache = [&](std::byte fill) {
        const Bytes bytes(kSize, fill);
        const Digest digest = digest_of(HashAlg::sha256, bytes);
        node.disk.store->put_small(digest, bytes, false, store::Durability::durable, [](const Status&) {});
        return digest;
    };
    store::Options tight = store_options(1);
    tight.max_bytes = kSize * 3 / 2;
    node.disk.store->set_limits(tight);
    const Digest sent = cache(std::byte{1});
    node.core.on_transfer(peer(2), wire::GetChunk{7, sent, kSize, 0, false});
    CHECK_FALSE(node.disk.store->find(cache(std::byte{2})));
    CHECK(node.disk.store->find(sent));
    node.core.on_serve_end(peer(2), 7, true);
    CHECK(node.disk.store->find(cache(std::byte{2})));
    CHECK_FALSE(node.disk.store->find(sent));
}
