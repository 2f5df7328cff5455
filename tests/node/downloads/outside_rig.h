// Registries outside of the mesh as the tests of a node have them: one that sends what the test tells it to, one that
// gives little to many; and a node that pulls from them.
#pragma once

#include <algorithm>
#include <memory>

#include "node/downloads/first_hand.h"
#include "tests/node/rig.h"

namespace fastreg::node::test {

/// Sends what the test tells it to.
struct FakeOrigin : Origin {
    struct Call : Fetch {
        explicit Call(FakeOrigin& o) : owner(o), owner_lives(o.lives) {}
        ~Call() override {
            if (!owner_lives.expired()) owner.receiver = nullptr;
        }
        void resume() override { owner.paused = false; }
        FakeOrigin& owner;
        std::weak_ptr<void> owner_lives;  // a test may end it before the node that has this call
    };
    std::unique_ptr<Fetch> fetch(
        const Place&, const Digest&, std::uint64_t, std::uint64_t offset, Receiver& who) override {
        offsets.push_back(offset);
        at = offset;
        receiver = &who;
        paused = false;
        return std::make_unique<Call>(*this);
    }
    void manifest(const std::string&, const std::string&, bool, OnManifest) override {}
    void blob_size(const std::string&, const Digest&, OnSize) override {}
    void listing(const std::string&, const std::string&, OnListing) override {}
    void range(const Place&, const Digest&, http::ByteRange, OnRange) override {}
    [[nodiscard]] Instant rests_until() const override { return {}; }
    [[nodiscard]] MeshLimit mesh_limit() const override { return {digest_of(HashAlg::sha256, as_bytes("x")), rate}; }
    void set_share(Instant, std::uint64_t now) override { share = now; }
    [[nodiscard]] Pacer* pacer() override { return limit; }

    /// What of `bytes` was asked for and not sent yet, in the pieces that libcurl makes; false: it was told to wait,
    /// and not to go on.
    bool send(ByteView bytes) {
        while (at < bytes.size() && receiver != nullptr) {
            if (paused) return false;
            const ByteView piece = bytes.subspan(at, std::min<std::size_t>(bytes.size() - at, 16384));
            at += piece.size();
            if (!receiver->on_bytes(piece)) paused = true;
        }
        if (receiver != nullptr) receiver->on_end({});
        return true;
    }

    std::shared_ptr<void> lives = std::make_shared<bool>();
    Receiver* receiver = nullptr;
    std::vector<std::uint64_t> offsets;
    std::uint64_t at = 0;  // of the next byte
    bool paused = false;
    std::uint64_t rate = 0;  // that all members share
    std::uint64_t share = 0;
    Pacer* limit = nullptr;
};

/// Answers each question for the size of a blob at once, and counts them.
struct SizesOrigin : FakeOrigin {
    explicit SizesOrigin(Result<std::uint64_t> size) : says(std::move(size)) {}
    void blob_size(const std::string&, const Digest&, OnSize done) override {
        ++asked;
        done(says);
    }
    Result<std::uint64_t> says;
    int asked = 0;
};

inline Bytes pattern(std::size_t size) {
    Bytes bytes(size);
    std::uint32_t state = 7;
    for (std::size_t i = 0; i < size; i += 64) {
        state = state * 1664525 + 1013904223;
        bytes[i] = static_cast<std::byte>(state >> 24U);
    }
    return bytes;
}

struct Puller : LoneNode {
    void want(const Digest& digest, std::uint64_t size) {
        core.downloads().first_hand().found_at(digest, {&origin, "library/app", false});
        ended.reset();
        core.downloads().acquire(
            digest, size, false, std::nullopt, [this](Status status) { ended = std::move(status); });
        pass(100ms);
    }
    /// A client that waits no longer than a registry may be silent.
    void follow(BodyReader& reader, const Bytes& blob, std::uint64_t from = 0) {
        const Digest digest = digest_of(HashAlg::sha256, blob);
        core.downloads().first_hand().found_at(digest, {&origin, "library/app", false});
        reader.open(core, digest, blob.size(), from, blob.size(), 8s);
        pass(100ms);
    }
    /// The bytes that a client is given of [begin, end), or what it is told in place of the rest.
    Bytes read(const Bytes& blob, std::uint64_t begin, std::uint64_t end) {
        const Digest digest = digest_of(HashAlg::sha256, blob);
        core.downloads().first_hand().found_at(digest, {&origin, "library/app", false});
        BodyReader reader;
        reader.open(core, digest, blob.size(), begin, end);
        for (int i = 0; i < 1000 && !reader.failed && begin + reader.bytes.size() < end; ++i) {
            pass(10ms);
            if (origin.receiver != nullptr) (void)origin.send(sends.empty() ? blob : sends);
            most = std::max(most, core.downloads().passing().bytes);
            reader.take(core, 500'000);
        }
        core.downloads().close_stream(reader.id);
        failed = reader.failed;
        return reader.bytes;
    }
    FakeOrigin origin;
    std::optional<Status> ended;
    Bytes sends;  // in place of the blob
    std::optional<Error> failed;
    std::uint64_t most = 0;  // memory for what passed through
};

/// Gives little, to many.
struct SlowOrigin : FakeOrigin {
    static constexpr std::uint64_t kSize = 300'000;  // of each blob: more than a chunk
    std::unique_ptr<Fetch> fetch(
        const Place&, const Digest& digest, std::uint64_t, std::uint64_t, Receiver& who) override {
        readers.push_back(&who);
        asked.push_back(digest);
        return std::make_unique<Call>(*this);
    }
    void take(Core& core, std::size_t count, const std::string& repository = "library/app") {
        for (std::size_t i = 0; i < count; ++i) {
            const Digest other = digest_of(HashAlg::sha256, as_bytes(std::to_string(i)));
            core.downloads().first_hand().found_at(other, {this, repository, false});
            core.downloads().acquire(other, kSize, false, std::nullopt, [](const Status&) {});
        }
        REQUIRE(readers.size() == count);
    }
    void trickle(LoneNode& node, int seconds = 1) const {
        for (int second = 0; second < seconds; ++second) {
            for (Receiver* reader : readers) (void)reader->on_skipped(10'000);
            node.pass(1s);
        }
    }
    /// The first chunk of the blob that was asked for as the `number`th.
    void give_chunk(std::size_t number) const {
        const Bytes chunk = pattern(ChunkGrid(kSize).size_of(0));
        for (ByteView left = chunk; !left.empty(); left = left.subspan(std::min<std::size_t>(16384, left.size()))) {
            (void)readers[number]->on_bytes(left.first(std::min<std::size_t>(16384, left.size())));
        }
    }
    std::vector<Receiver*> readers;
    std::vector<Digest> asked;
};

inline Bytes part_of(const Bytes& bytes, std::uint64_t begin, std::uint64_t end) {
    return {bytes.begin() + static_cast<std::ptrdiff_t>(begin), bytes.begin() + static_cast<std::ptrdiff_t>(end)};
}

}  // namespace fastreg::node::test
