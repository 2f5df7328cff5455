// Pins by name: images that share layers, tags that move, and a node that dies in the middle.
#include "node/admin/pins.h"

#include "tests/node/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// Blobs are called by a letter; all but 'x' are here.
struct Pinning {
    Pinning() {
        for (const char letter : std::string("abc")) {
            disk.store->put_small(digest(letter), Bytes{static_cast<std::byte>(letter)}, false,
                                  store::Durability::durable, [](const Status& status) { REQUIRE(status); });
        }
    }
    static Digest digest(char letter) { return digest_of(HashAlg::sha256, as_bytes(std::string(1, letter))); }
    /// The letters of those that were not done; "!" for an error.
    std::string order(bool pin, const std::string& name, const std::string& letters) {
        std::vector<ImageBlob> blobs;
        for (const char letter : letters) blobs.push_back({digest(letter), 1, false, {}});
        std::string failed = "no answer";
        const auto done = [&](const Result<std::vector<ImageBlob>>& result) {
            failed = result ? "" : "!";
            for (const char letter : std::string(result ? "abcx" : "")) {
                const auto at = std::ranges::find(*result, digest(letter), &ImageBlob::digest);
                if (at != result->end() && !at->why.empty()) failed += letter;
            }
        };
        pin ? pins->pin(name, blobs, done) : pins->unpin(name, blobs, done);
        return failed;
    }
    std::string pin(const std::string& name, const std::string& letters) { return order(true, name, letters); }
    std::string unpin(const std::string& name, const std::string& letters = "") { return order(false, name, letters); }
    [[nodiscard]] std::string pinned() const {
        std::string letters;
        for (const char letter : std::string("abcx")) {
            const auto kept = disk.store->kept(digest(letter));
            if (kept && kept->pinned) letters += letter;
        }
        return letters;
    }
    void lose_power() {
        pins.reset();
        disk.fs.stop_after(0);
        disk.store.reset();
        Rng rng(1);
        disk.fs.power_cut(rng);
        auto opened = store::Store::open(disk.fs, disk.executor, store_options(2));
        REQUIRE(opened);
        disk.store = std::move(*opened);
        pins.emplace(*disk.store);
    }

    Disk disk{1};
    std::optional<Pins> pins{*disk.store};
};

}  // namespace

TEST_CASE("a layer that two pinned images share stays pinned until both are unpinned") {
    // A pin was one bit of a blob: to unpin one image took the base layer from the other.
    Pinning node;
    CHECK(node.pin("app:v1", "ab") == "");
    CHECK(node.pin("app:v2", "ac") == "");
    node.lose_power();
    CHECK(node.pins->names_of(Pinning::digest('a')) == std::vector<std::string>{"app:v1", "app:v2"});
    CHECK(node.unpin("app:v1") == "");
    CHECK(node.pinned() == "ac");
    CHECK(node.unpin("app:v2") == "");
    CHECK(node.pinned() == "");
    node.lose_power();
    CHECK_FALSE(node.pins->has("app:v2"));
}

TEST_CASE("a tag that is pinned again lets go of the image before") {
    // Of an index for several platforms some layers are never here: that must not keep every image there ever was.
    Pinning node;
    CHECK(node.pin("app:latest", "ab") == "");
    CHECK(node.pin("app:latest", "x") == "x");
    CHECK(node.pinned() == "ab");
    CHECK(node.pin("app:latest", "acx") == "x");
    CHECK(node.pinned() == "ac");
}

TEST_CASE("what is pinned under one name is not unpinned by another, and what no name has by any") {
    Pinning node;
    CHECK(node.pin("app:v1", "a") == "");
    node.disk.store->set_pinned(Pinning::digest('b'), 1, true, [](const Status& status) { REQUIRE(status); });
    CHECK(node.unpin("app:same", "ab") == "a");
    CHECK(node.pinned() == "a");
}

TEST_CASE("wherever the power goes while a pin moves, what is pinned has a name by which it is let go") {
    for (std::uint64_t operations = 0;; ++operations) {
        CAPTURE(operations);
        Pinning node;
        REQUIRE(node.pin("app:latest", "ab") == "");
        node.disk.fs.stop_after(operations);
        const bool done = node.pin("app:latest", "ac").empty();
        node.lose_power();
        CHECK((node.pinned() == "ac" || (!done && node.pinned().starts_with("ab"))));
        CHECK(node.unpin("app:latest") == "");
        CHECK(node.pinned() == "");
        if (!done) continue;
        CHECK(operations > 4);
        break;
    }
}
