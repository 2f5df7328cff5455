// A client that was given wrong bytes never sees its body completed, from wherever the rest would come.
#include <cerrno>

#include "tests/node/downloads/outside_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// A client that follows a blob from a registry, which may send another.
struct Following : Puller {
    explicit Following(bool honest) {
        if (!honest) sent[10] ^= std::byte{1};
        follow(reader, blob);
        give(sent, 3 * kChunkSizeMin);
        reader.take(core);
        REQUIRE(reader.bytes.size() == 3 * kChunkSizeMin);
    }
    /// Up to `end`, and the answer goes on.
    void give(const Bytes& bytes, std::uint64_t end) {
        for (; origin.receiver != nullptr && origin.at < end; origin.at += 16384) {
            (void)origin.receiver->on_bytes(ByteView(bytes).subspan(origin.at, 16384));
        }
    }
    void check_end(bool honest) {
        reader.take(core);
        CHECK(reader.done == honest);
        CHECK(reader.failed.has_value() != honest);
        if (honest) CHECK(reader.bytes == blob);
    }

    const Bytes blob = pattern(8 * kChunkSizeMin);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    Bytes sent = blob;
    BodyReader reader;
};

}  // namespace

TEST_CASE("a blob is pushed while it comes from its registry: a body goes on if it began with the same bytes") {
    for (const bool honest : {true, false}) {
        INFO(honest);
        Following node(honest);
        node.disk.store->put_small(node.digest, node.blob, true, store::Durability::home,
                                   [](const Status& status) { REQUIRE(status); });
        node.core.on_pushed(node.digest, node.blob.size());
        node.check_end(honest);
    }
}

TEST_CASE("the disk fails and the registry is asked from the start: a body goes on if it began with the same bytes") {
    for (const bool honest : {true, false}) {
        INFO(honest);
        Following node(honest);
        node.disk.fs.fail_write_of("/data", EIO);
        node.give(node.sent, 4 * kChunkSizeMin);
        for (int i = 0; i < 500 && !node.reader.done && !node.reader.failed; ++i) {
            node.pass(10ms);
            if (node.origin.receiver != nullptr) (void)node.origin.send(node.blob);
            node.reader.take(node.core);
        }
        REQUIRE(node.origin.offsets == std::vector<std::uint64_t>{0, 0});
        node.check_end(honest);
    }
}

TEST_CASE("a client is given nothing of a download under another size") {
    // Of a larger one it got all its bytes before the last chunk, which alone is proven by the digest.
    Puller node;
    const Bytes blob = pattern(2 * kChunkSizeMin);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    node.want(digest, 8 * kChunkSizeMin);
    const Bytes rubbish(16384);
    for (int piece = 0; piece < 32; ++piece) (void)node.origin.receiver->on_bytes(rubbish);
    node.core.downloads().correct_size(digest, blob.size());
    BodyReader reader;
    reader.open(node.core, digest, blob.size(), 0, blob.size());
    CHECK_FALSE(reader.done);
    REQUIRE(reader.failed);
    CHECK(reader.failed->code == Errc::busy);
}

TEST_CASE("a client that was promised less than the blob has gets no beginning of it when that is pushed") {
    Puller node;
    const Bytes blob = pattern(2 * kChunkSizeMin);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    BodyReader reader;
    reader.open(node.core, digest, 1000, 0, 1000);
    node.disk.store->put_small(digest, blob, true, store::Durability::home, [](const Status&) {});
    node.core.on_pushed(digest, blob.size());
    CHECK_FALSE(reader.done);
    CHECK(reader.failed);
}

TEST_CASE("who begins to follow a blob that has just become whole is given it") {
    // One of several ranges that had waited for its registry: 503, and the directory was told that the blob was gone.
    Following node(true);
    node.origin.send(node.blob);
    REQUIRE(node.disk.store->find(node.digest));
    BodyReader late;
    late.open(node.core, node.digest, node.blob.size(), 100, 200);
    late.take(node.core);
    CHECK(late.done);
    CHECK(late.bytes == part_of(node.blob, 100, 200));
}
