// Blobs that no member has, as they come from a registry outside the mesh: one that sends what it should, and others.
#include "node/downloads/first_hand.h"

#include <algorithm>

#include "tests/node/downloads/outside_rig.h"
#include "tests/store/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

TEST_CASE("a blob that comes from outside goes on over chunks that are here already") {
    // Followers of a fetcher that died have chunks here and there; those of more than one block ended the fetch for
    // ever.
    Puller node;
    const Bytes bytes = pattern((256U << 20U) + 1);
    const ChunkGrid grid(bytes.size());
    REQUIRE(grid.chunk_size() > 256U << 10U);
    ChainBuilder builder;
    builder.update(bytes);
    const auto made = builder.finish();
    std::shared_ptr<store::Partial> partial;
    node.disk.store->open_partial(made.digest, bytes.size(), [&](auto opened) { partial = *opened; });
    REQUIRE(partial);
    const auto pool = BlockPool::create(256U << 10U, 8);
    for (const ChunkIndex chunk : {ChunkIndex{1}, ChunkIndex{3}}) {
        const auto landing = store::ChunkLanding::create(
            partial, chunk, made.chain.state_before(chunk), made.chain.state_before(chunk + 1));
        REQUIRE(landing);
        for (std::uint64_t at = 0; at < grid.size_of(chunk); at += 256U << 10U) {
            Block block = pool->try_take();
            const auto from = bytes.begin() + static_cast<std::ptrdiff_t>(grid.offset_of(chunk) + at);
            std::copy_n(from, 256U << 10U, block.room().begin());
            block.set_filled(256U << 10U);
            node.disk.store->land(*landing, at, std::move(block), std::nullopt, [](auto) {});
        }
    }
    REQUIRE(partial->map().set_count() == 2);
    partial.reset();
    node.disk.store->park_partial(made.digest);

    node.want(made.digest, bytes.size());
    REQUIRE(node.origin.offsets == std::vector<std::uint64_t>{0});
    CHECK(node.origin.send(bytes));
    node.pass(1s);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

TEST_CASE("a blob from outside that does not fit the chunks that are here is fetched anew, once") {
    // They were a forger's. The registry was taken for the liar, and not asked for that blob again.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    const std::size_t chunk = ChunkGrid(blob.size()).size_of(0);
    Bytes forged = blob;
    forged[0] ^= std::byte{1};
    std::shared_ptr<store::Partial> partial;
    node.disk.store->open_partial(digest, blob.size(), [&](auto opened) { partial = *opened; });
    REQUIRE(partial);
    const auto pool = BlockPool::create(chunk, 1);
    Block block = pool->try_take();
    std::copy_n(forged.begin(), chunk, block.room().begin());
    block.set_filled(chunk);
    node.disk.store->land(*store::ChunkLanding::first_hand(partial, 0, {}), 0, std::move(block), {}, [](auto) {});
    partial.reset();
    node.disk.store->park_partial(digest);

    node.want(digest, blob.size());
    bool lies = false;
    SUBCASE("and is right then") {}
    SUBCASE("the registry lies after all") { lies = true; }
    for (int step = 0; step < 100 && !node.ended; ++step) {
        if (node.origin.receiver != nullptr) (void)node.origin.send(lies ? forged : blob);
        node.pass(10ms);
    }
    CHECK(node.origin.offsets == std::vector<std::uint64_t>{chunk, 0});
    REQUIRE(node.ended);
    CHECK(node.ended->has_value() == !lies);
}

TEST_CASE("who goes on behind a member's chunks begins anew as soon as the registry refutes their chain") {
    // It went on to the last chunk, and others took its links: a third chain, neither the forged nor the true one.
    Puller node;
    const auto blob = store::make_blob(8 * kChunkSizeMin, 4);
    const auto forged = store::make_blob(8 * kChunkSizeMin, 5);
    const auto* given = &forged;
    bool caught = false;
    SUBCASE("the forger is gone") {}
    SUBCASE("the forger was caught, and its chain dropped") { caught = true; }
    SUBCASE("and not behind true ones") { given = &blob; }

    meet(node.core, 2);
    node.core.downloads().first_hand().found_at(blob.digest, {&node.origin, "library/app", false});
    node.core.downloads().acquire(blob.digest, blob.data.size(), false, peer(2), [&](Status s) { node.ended = s; });
    node.core.on_transfer(peer(2), wire::Map{.digest = blob.digest, .size = blob.data.size(), .complete = true});
    const ByteView links = given->chain.bytes();
    node.core.on_transfer(peer(2), wire::ChainPage{blob.digest, blob.data.size(), 0, {links.begin(), links.end()}});
    for (const ChunkIndex chunk : {0U, 1U}) {
        node.disk.store->open_partial(blob.digest, blob.data.size(), [&](auto partial) {
            const auto at = store::ChunkLanding::create(*partial, chunk, given->link(chunk), given->link(chunk + 1));
            node.disk.store->land(*at, 0, store::make_block(given->chunk(chunk)), {}, [](auto) {});
        });
        node.core.on_fetch_end(peer(2), node.net.fetches.at(chunk), {transfer::ChunkOutcome::stored, kChunkSizeMin});
    }
    if (caught) node.core.on_fetch_end(peer(2), node.net.fetches.at(2), {transfer::ChunkOutcome::bad_link});
    for (int step = 0; step < 100 && node.origin.receiver == nullptr; ++step) node.pass(100ms);
    REQUIRE(node.origin.offsets == std::vector<std::uint64_t>{2 * kChunkSizeMin});

    (void)node.origin.receiver->on_bytes(blob.chunk(2));
    node.pass(100ms);
    CHECK(node.origin.offsets.size() == (given == &forged ? 2 : 1));
    if (given == &blob) node.origin.at += kChunkSizeMin;
    CHECK(node.origin.send(blob.data));
    node.pass(100ms);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

namespace {

/// A client reads a mirrored blob that a member has, too.
struct StrayChunk : Puller {
    void member_gives_links_of(const Chain& chain) {
        meet(core, 2);
        core.downloads().first_hand().found_at(blob.digest, {&origin, "library/app", false});
        core.downloads().acquire(blob.digest, blob.data.size(), false, peer(2), [](const Status&) {});
        reader.open(core, blob.digest, blob.data.size(), 0, blob.data.size());
        core.on_transfer(peer(2), wire::Map{.digest = blob.digest, .size = blob.data.size(), .complete = true});
        const ByteView links = chain.bytes();
        core.on_transfer(peer(2), wire::ChainPage{blob.digest, blob.data.size(), 0, {links.begin(), links.end()}});
    }
    void forged_one_lands(ChunkIndex chunk) {
        disk.store->open_partial(blob.digest, blob.data.size(), [&](auto partial) {
            const auto late = store::ChunkLanding::create(*partial, chunk, forged.link(chunk), forged.link(chunk + 1));
            disk.store->land(*late, 0, store::make_block(forged.chunk(chunk)), {}, [](auto) {});
        });
    }
    void client_gets_all_from_the_registry() {
        for (int step = 0; step < 100 && !reader.done; ++step) {
            if (origin.receiver != nullptr) (void)origin.send(blob.data);
            pass(100ms);
        }
        CHECK_FALSE(reader.failed);
        reader.take(core);
        CHECK(reader.bytes == blob.data);
    }

    const store::TestBlob blob = store::make_blob(8 * kChunkSizeMin, 4);
    const store::TestBlob forged = store::make_blob(8 * kChunkSizeMin, 5);
    BodyReader reader;
};

}  // namespace

TEST_CASE_FIXTURE(StrayChunk, "a forged chunk that is in the file unknown costs that chunk, and no client its body") {
    // The fetcher began anew when it got there, and cut the second try of a client that had true bytes only.
    member_gives_links_of(blob.chain);
    forged_one_lands(5);
    client_gets_all_from_the_registry();
    CHECK(origin.offsets == std::vector<std::uint64_t>{0, 4 * kChunkSizeMin});
}

TEST_CASE_FIXTURE(StrayChunk, "a forged chunk that lands after its forger was caught is not kept") {
    // No true link was known that far when the node's own fetch met it, so that began anew and cut a second try.
    member_gives_links_of(forged.chain);
    core.on_fetch_end(peer(2), net.fetches.at(0), {transfer::ChunkOutcome::bad_link});
    forged_one_lands(3);
    core.on_fetch_end(peer(2), net.fetches.at(3), {transfer::ChunkOutcome::stored, kChunkSizeMin});
    client_gets_all_from_the_registry();
    CHECK(origin.offsets == std::vector<std::uint64_t>{0});
}

TEST_CASE("a node has a share of a registry's rate as long as it fetches from there, and no longer") {
    Puller node;
    node.origin.rate = 50U << 20U;
    const Bytes bytes = pattern(3U << 20U);
    node.want(digest_of(HashAlg::sha256, bytes), bytes.size());
    CHECK(node.origin.share == wire::kWholeShare);
    node.pass(10s);
    CHECK(node.origin.share == wire::kWholeShare);
    CHECK(node.origin.send(bytes));
    node.pass(100ms);
    REQUIRE(node.ended);
    CHECK(*node.ended);
    CHECK(node.origin.share == 0);
}

TEST_CASE("a share whose owners answer late, or not at all, comes all the same") {
    // Each of three gets 200 ms; a question that was asked anew before its answer came had none, for ever.
    Puller node;
    node.origin.rate = 50U << 20U;
    for (unsigned n = 1; n <= 3; ++n) meet(node.core, n);
    const Bytes bytes = pattern(3U << 20U);
    node.want(digest_of(HashAlg::sha256, bytes), bytes.size());
    node.pass(3s);
    REQUIRE(node.origin.receiver != nullptr);
    CHECK(node.origin.share > 0);
}

TEST_CASE("wrong bytes from outside leave nothing behind that spoils the next try") {
    // All chunks but the last hold by the chain that the fetch makes itself: only the digest tells.
    Puller node;
    const Bytes good = pattern(1'000'000);
    Bytes bad = good;
    bad[200'000] ^= std::byte{1};
    const Digest digest = digest_of(HashAlg::sha256, good);
    node.want(digest, good.size());
    CHECK(node.origin.send(bad));
    node.pass(1s);
    REQUIRE(node.ended);
    REQUIRE_FALSE(*node.ended);
    CHECK(node.ended->error().code == Errc::corrupt);

    node.want(digest, good.size());
    CHECK(node.origin.offsets == std::vector<std::uint64_t>{0, 0});
    CHECK(node.origin.send(good));
    node.pass(1s);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

TEST_CASE("a registry that sends more than the blob has, or refuses it, ends the pull and not the node") {
    Puller node;
    const Bytes good = pattern(300'000);
    const Digest digest = digest_of(HashAlg::sha256, good);
    node.want(digest, good.size());
    REQUIRE(node.origin.receiver != nullptr);
    SUBCASE("refuses") {
        node.origin.receiver->on_end(fail(Errc::not_found, "no such blob"));
        node.pass(100ms);
        REQUIRE(node.ended);
        CHECK(node.ended->error().code == Errc::not_found);
    }
    SUBCASE("sends more") {
        for (int second = 0; second < 20 && !node.ended; ++second) {
            (void)node.origin.send(pattern(400'000));
            node.pass(1s);
        }
        REQUIRE(node.ended);
        CHECK_FALSE(node.ended->has_value());
    }
}

TEST_CASE("a registry that wants a blob left alone is not asked for it again before, by any node") {
    // 429 with Retry-After ended the pull, and whoever waited for its turn asked at once.
    Puller node;
    const Bytes blob = pattern(300'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    node.want(digest, blob.size());
    REQUIRE(node.origin.receiver != nullptr);
    node.origin.receiver->on_end(fail(Errc::unavailable, "too many requests"), 20s);
    node.pass(100ms);
    REQUIRE(node.ended);
    for (int i = 0; i < 3; ++i) {
        node.want(digest, blob.size());
        REQUIRE(node.ended);  // at once: its client may ask elsewhere
        CHECK(node.ended->error().code == Errc::unavailable);
        node.pass(5s);
    }
    std::optional<directory::LeaseSaid> said;  // what another node is told
    const directory::Terms same_registry{.scope = Origin::Place{.repository = "library/other"}.scope()};
    node.core.ask_lease(digest, same_registry, [&](const directory::LeaseSaid& answer) { said = answer; });
    REQUIRE(said);
    CHECK(said->word.told == wire::Told::not_now);
    CHECK(node.origin.offsets.size() == 1);
    node.pass(10s);
    node.want(digest, blob.size());
    CHECK(node.origin.offsets.size() == 2);
    CHECK(node.origin.send(blob));
    node.pass(1s);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

TEST_CASE("a registry that wants a blob left alone keeps nobody from having it of another one") {
    // Images of several registries share layers: a 429 of quay.io made those of ghcr.io 503 on all nodes.
    FakeOrigin other;
    Puller node;
    const Bytes blob = pattern(300'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    const auto want = [&](FakeOrigin& from, const std::string& site) {
        node.core.downloads().first_hand().found_at(digest, {&from, "org/app", false, site});
        node.ended.reset();
        node.core.downloads().acquire(digest, blob.size(), false, std::nullopt, [&](Status s) { node.ended = s; });
        node.pass(100ms);
    };
    const auto refuse = [&](FakeOrigin& from, Duration rest) {
        REQUIRE(from.receiver != nullptr);
        from.receiver->on_end(fail(Errc::unavailable, "too many requests"), rest);
        node.pass(100ms);
        REQUIRE(node.ended);
    };
    want(node.origin, "quay.io");
    refuse(node.origin, 20s);
    want(other, "ghcr.io");
    CHECK(other.offsets.size() == 1);
    refuse(other, 5s);
    want(other, "ghcr.io");
    REQUIRE(node.ended);
    CHECK(other.offsets.size() == 1);
    node.pass(6s);  // the shorter time is no word of the one that wanted the longer one
    want(node.origin, "quay.io");
    REQUIRE(node.ended);
    CHECK(node.origin.offsets.size() == 1);
    want(other, "ghcr.io");
    CHECK(other.send(blob));
    node.pass(1s);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

TEST_CASE("a pull ends when the registry refuses the rest and no member has more of it than this node") {
    // A neighbour with any chunk at all kept it waiting, and each vain try began the wait anew: its client hung.
    Puller node;
    meet(node.core, 1);
    const Bytes blob = pattern(30'000'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    node.want(digest, blob.size());
    node.pass(1s);
    REQUIRE(node.origin.receiver != nullptr);
    ChunkMap first(ChunkGrid(blob.size()).count());
    first.set(0);
    const auto say_again = [&](BootEpoch epoch) {  // it answers no ping
        meet(node.core, 1, epoch);
        node.core.on_transfer(peer(1), wire::Interest{digest, blob.size(), 0});
        node.core.on_transfer(peer(1), wire::Map{digest, blob.size(), false, false, false, first, {}});
    };
    say_again(2);
    for (std::size_t at = 0; at < 3'000'000; at += 10'000) {
        (void)node.origin.receiver->on_bytes(ByteView(blob).subspan(at, 10'000));
    }
    for (unsigned i = 0; i < 600 && !node.ended; ++i) {
        if (i % 10 == 0) say_again(3 + i);
        if (node.origin.receiver != nullptr) node.origin.receiver->on_end(fail(Errc::not_found, "it is gone"));
        if (i == 10) CHECK_FALSE(node.ended);  // the neighbour might have had more
        node.pass(100ms);
    }
    CHECK(node.origin.offsets.size() > 1);
    REQUIRE(node.ended);
    CHECK_FALSE(*node.ended);
}

TEST_CASE("a short rest that a registry wants in the middle of a blob is waited out") {
    // The client had a part of the body, and was cut off.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    node.want(digest_of(HashAlg::sha256, blob), blob.size());
    for (std::size_t at = 0; at < 1'000'000; at += 10'000) {
        (void)node.origin.receiver->on_bytes(ByteView(blob).subspan(at, 10'000));
    }
    node.pass(10ms);
    node.origin.receiver->on_end(fail(Errc::unavailable, "too many requests"), 10s);
    node.core.drain();
    node.pass(9s);
    CHECK(node.origin.offsets.size() == 1);
    CHECK_FALSE(node.ended);
    node.pass(2s);
    REQUIRE(node.origin.offsets.size() == 2);
    CHECK(node.origin.offsets.back() > 0);
    CHECK(node.origin.send(blob));
    node.pass(1s);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

TEST_CASE("a registry that begins anew where it was asked to go on is waited for") {
    // One without ranges sends what is here already once more, perhaps for minutes; the pull was given up after 10 s,
    // with every client, and at the same place.
    Puller node;
    const Bytes blob = pattern(3'000'000);
    node.want(digest_of(HashAlg::sha256, blob), blob.size());
    for (int second = 0; second < 60; ++second) {
        REQUIRE(node.origin.receiver != nullptr);
        CHECK(node.origin.receiver->on_skipped(1000));
        node.pass(1s);
    }
    CHECK(node.origin.send(blob));
    node.pass(1s);
    REQUIRE(node.ended);
    CHECK(*node.ended);
}

TEST_CASE("a full node passes on what no member has, and keeps no more of it than its client still needs") {
    // It was 507, at every try, for an image that did not fit into the store.
    Puller node;
    node.disk.leave_room(1U << 20U);
    const Bytes blob = pattern(30'000'000);
    CHECK(node.read(blob, 0, blob.size()) == blob);
    CHECK(node.origin.offsets == std::vector<std::uint64_t>{0});
    CHECK(node.most > 1'000'000);
    CHECK(node.most < 10'000'000);
    CHECK(node.core.downloads().passing().bytes == 0);
    CHECK(node.core.downloads().active() == 0);

    SUBCASE("a part of it, checked like the rest") {
        CHECK(node.read(blob, 20'000'000, 21'000'000) == part_of(blob, 20'000'000, 21'000'000));
        CHECK(node.read(blob, blob.size() - 5, blob.size()) == part_of(blob, blob.size() - 5, blob.size()));
    }
    SUBCASE("wrong bytes, without the last of them") {
        node.sends = blob;
        node.sends[5'000'000] ^= std::byte{1};
        CHECK(node.read(blob, 0, blob.size()).size() < blob.size());
        REQUIRE(node.failed);
        CHECK(node.failed->code == Errc::corrupt);
    }
    SUBCASE("it is kept as soon as there is room") {
        node.disk.leave_room(1U << 30U);
        CHECK(node.read(blob, 0, blob.size()) == blob);
        node.pass(1s);
        CHECK(node.disk.store->find(digest_of(HashAlg::sha256, blob)));
    }
    CHECK(node.core.downloads().active() == 0);
}

TEST_CASE("a disk that fills up under a blob from outside does not end it for who reads it") {
    Puller node;
    const Bytes blob = pattern(30'000'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
    node.core.downloads().first_hand().found_at(digest, {&node.origin, "library/app", false});
    BodyReader reader;
    reader.open(node.core, digest, blob.size(), 0, blob.size());
    node.pass(100ms);
    REQUIRE(node.origin.receiver != nullptr);
    CHECK(node.origin.send(ByteView(blob).first(12'000'000)));  // and breaks off
    reader.take(node.core, 3'000'000);
    node.disk.fs.set_capacity(0);
    for (int i = 0; i < 1000 && !reader.failed && reader.bytes.size() < blob.size(); ++i) {
        node.pass(10ms);
        if (node.origin.receiver != nullptr) (void)node.origin.send(blob);
        reader.take(node.core, 500'000);
    }
    CHECK_FALSE(reader.failed);
    CHECK(reader.bytes == blob);
    CHECK(node.origin.offsets.back() > 10'000'000);  // what was here was not fetched twice
    node.core.downloads().close_stream(reader.id);
    CHECK(node.core.downloads().active() == 0);
}
