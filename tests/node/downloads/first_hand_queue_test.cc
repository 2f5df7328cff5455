// Blobs that wait for their turn at a registry behind those that another node fetches (docs/decisions/0071). The node
// is the owner of all leases; the test speaks for the other one.
#include "base/hash.h"
#include "base/pacer.h"
#include "tests/node/downloads/outside_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

struct QueueStory : Puller {
    /// The node wants `count` more blobs, and the other one fetches them.
    void other_fetches(std::size_t count, const std::string& repository = "library/app") {
        for (std::size_t i = 0; i < count; ++i) {
            const Digest layer = digest_of(HashAlg::sha256, as_bytes("layer " + std::to_string(i)));
            core.downloads().first_hand().found_at(layer, {&origin, repository, false});
            layers.emplace_back(layer, 0);
        }
        other_renews();
        for (auto& [layer, ticket] : layers) {
            ticket = core.downloads().acquire(layer, 300'000, false, std::nullopt, [](const Status&) {});
        }
        layers_come(2);
    }
    void other_renews(const std::optional<Digest>& also = {}) {
        meet(core, 9, ++epoch);
        const auto ask = [&](const Digest& subject) {
            const wire::LeaseAsk message{.request = 1, .subject = subject};
            core.on_frame(peer(9), wire::Purpose::directory, wire::encode(message));
        };
        if (also) ask(*also);
        for (const auto& [layer, ticket] : layers) ask(layer);
    }
    /// It keeps their leases, and something comes of each.
    void layers_come(int seconds, const std::optional<Digest>& also_held = {}) {
        for (int second = 0; second < seconds; ++second) {
            other_renews(also_held);
            for (const auto& [layer, ticket] : layers) {
                core.downloads().first_hand().moves(layer);
                core.downloads().first_hand().came(layer);
            }
            pass(1s);
        }
    }
    std::vector<std::pair<Digest, Downloads::Ticket>> layers;
    /// The node wants `count` more blobs that nobody fetches.
    void wants_more(std::size_t count, const std::string& repository) {
        for (std::size_t i = 0; i < count; ++i) {
            const Digest layer = digest_of(HashAlg::sha256, as_bytes("later " + std::to_string(i)));
            core.downloads().first_hand().found_at(layer, {&origin, repository, false});
            core.downloads().acquire(layer, 300'000, false, std::nullopt, [](const Status&) {});
        }
        layers_come(2);
        REQUIRE(origin.offsets.empty());
    }
    void ends_last_layer() {
        core.downloads().give_up(layers.back().first, layers.back().second);
        layers.pop_back();
    }
    BootEpoch epoch = 0;
    const Bytes blob = pattern(3'000'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
};

}  // namespace

TEST_CASE_FIXTURE(QueueStory, "layers of its image that other nodes fetch count among the 24 of a node") {
    // Eight nodes had 150 connections on the full link of their registry, and asked six times for each blob.
    bool waits = true;
    SUBCASE("24 of them") { other_fetches(24); }
    SUBCASE("23 leave a place") {
        other_fetches(23);
        waits = false;
    }
    SUBCASE("not those of another image") {
        other_fetches(24, "library/other");
        waits = false;
    }
    want(digest, blob.size());
    layers_come(3);
    CHECK(origin.offsets.empty() == waits);
    ends_last_layer();
    layers_come(15);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(QueueStory, "a client is not sent away for the layers that other nodes fetch") {
    other_fetches(24);
    BodyReader reader;
    follow(reader, blob);
    layers_come(100);
    layers_come(10, digest);  // the other one waits, too, and has the lease for a moment
    layers_come(120);
    CHECK_FALSE(reader.failed);
    CHECK(origin.offsets.empty());
    layers_come(20);
    CHECK(origin.offsets.size() == 1);
    CHECK_FALSE(reader.failed);
}

TEST_CASE_FIXTURE(QueueStory, "the time in which a blob had no turn is not held against who fetches it in the end") {
    other_fetches(24);
    want(digest, blob.size());
    layers_come(40);
    layers_come(10, digest);
    const auto& first_hand = core.downloads().first_hand();
    CHECK(first_hand.fetcher_of(digest) == peer(9));
    net.sent.clear();
    layers_come(3, digest);
    for (const auto& [to, frame] : net.sent) {
        const auto message = wire::decode_directory(frame);
        const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
        CHECK((ask == nullptr || ask->subject != digest_of(HashAlg::sha256, as_bytes(digest.str() + " apart"))));
    }
}

TEST_CASE_FIXTURE(QueueStory, "a fetcher is waited for twice as long while other layers of the image come") {
    // They had crowded its connection out, and a second one made that worse.
    other_fetches(1);
    other_renews(digest);
    want(digest, blob.size());
    layers_come(27, digest);
    CHECK(origin.offsets.empty());
    layers_come(6, digest);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(QueueStory, "a node knows whether the registry is sending another layer of an image") {
    FirstHand& first_hand = core.downloads().first_hand();
    first_hand.found_at(digest, {&origin, "library/app", false});
    bool sibling = false;
    SUBCASE("none") {}
    SUBCASE("of another image") { other_fetches(1, "library/other"); }
    SUBCASE("to another node") {
        other_fetches(1);
        sibling = true;
    }
    CHECK(first_hand.fetches_sibling(digest) == sibling);
}

TEST_CASE_FIXTURE(QueueStory, "layers that wait for other nodes hold up no blob of another image") {
    // Its client got 503 after 8 s, from a node that fetched nothing.
    other_fetches(24, "library/other");
    wants_more(30, "library/other");
    BodyReader reader;
    follow(reader, blob);
    layers_come(3);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(QueueStory, "the wait for a first byte begins anew when a layer has had its turn") {
    // The client's minute was over by then: it got 503 if its patience was looked at before the first chunk came.
    other_fetches(24);
    BodyReader reader;
    follow(reader, blob);
    layers_come(100);
    ends_last_layer();
    layers_come(15);
    REQUIRE(origin.offsets.size() == 1);
    layers_come(30);
    CHECK_FALSE(reader.failed);
    layers_come(45);
    CHECK(reader.failed);
}

TEST_CASE_FIXTURE(QueueStory, "a client waits for its turn where a limit keeps the chunks of other layers far apart") {
    Pacer limit;
    limit.set_rate(50'000);
    origin.limit = &limit;
    other_fetches(24);
    BodyReader reader;
    follow(reader, blob);
    layers_come(2);
    for (int second = 0; second < 20; ++second) {
        other_renews();
        pass(1s);
    }
    CHECK(core.downloads().first_hand().is_queued(digest));
    CHECK_FALSE(reader.failed);
    origin.limit = nullptr;
}

TEST_CASE_FIXTURE(QueueStory, "a layer that waits for its turn is not one that the registry is sending") {
    // Behind a slow member that had 24 layers whole, the 25th kept the registry from being asked beside it.
    other_fetches(24);
    want(digest, blob.size());
    layers_come(2);
    FirstHand& first_hand = core.downloads().first_hand();
    REQUIRE(first_hand.is_queued(digest));
    REQUIRE(first_hand.fetches_sibling(digest));
    for (const auto& [layer, ticket] : layers) {
        wire::Map map{layer, 300'000, false, false, true, ChunkMap(ChunkGrid(300'000).count()), {}};
        for (ChunkIndex chunk = 0; chunk < map.chunks.count(); ++chunk) map.chunks.set(chunk);
        core.on_transfer(peer(9), wire::Interest{layer, map.size, 1});
        core.on_transfer(peer(9), map);
    }
    REQUIRE(first_hand.is_queued(digest));
    CHECK_FALSE(first_hand.fetches_sibling(digest));
}
