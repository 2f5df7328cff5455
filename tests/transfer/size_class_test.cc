// A small blob beside the fan-out of a large one. It took 11 times as long as alone, where 2 is an equal part.
#include "transfer/size_class.h"

#include <ranges>

#include "core_rig.h"

namespace fastreg::transfer {
namespace {

constexpr std::uint64_t kSmall = 64ULL << 20U;
constexpr std::uint64_t kLarge = 3ULL << 30U;

/// A node that has, or wants, blobs of any size; their digests differ by it.
struct UnlikeBlobs : CoreRig {
    Digest blob(std::uint64_t size) const {
        Digest other = digest;
        other.value[1] = static_cast<std::byte>(size_class_of(size));
        return other;
    }
    void is_wanted_by_all(std::uint64_t size) {
        store.size = size;
        for (unsigned n = 1; n <= 8; ++n) core.on_message(now, node(n), wire::Interest{blob(size), size, 1}, out);
    }
    RequestId is_asked(const NodeId& by, std::uint64_t size, ChunkIndex chunk, bool urgent = false) {
        store.size = size;
        core.on_message(now, by, wire::GetChunk{++requests, blob(size), size, chunk, urgent}, out);
        return requests;
    }
    /// Of eight nodes that download it, too, and have the first half.
    void wants(std::uint64_t size) {
        const ChunkGrid cut(size);
        const auto links = Chain::from_bytes(HashAlg::sha256, cut, Bytes((cut.count() - 1) * 32));
        core.want(now, blob(size), size, {}, *links, out);
        core.on_opened(now, blob(size), {}, {}, out);
        ChunkMap half(cut.count());
        for (ChunkIndex i = 0; i < cut.count() / 2; ++i) half.set(i);
        for (unsigned n = 1; n <= 8; ++n) {
            core.on_holders(now, blob(size), {}, {{node(n), false}}, out);
            core.on_message(now, node(n), wire::Map{.digest = blob(size), .size = size, .chunks = half}, out);
        }
    }
    std::vector<std::pair<NodeId, wire::Offer>> offers(std::uint64_t size) const {
        auto found = sent<wire::Offer>();
        std::erase_if(found, [&](const auto& offer) { return offer.second.size != size; });
        return found;
    }
    /// That offer, in 10 ms.
    void take(std::uint64_t size, std::size_t nth) {
        const auto [to, offer] = offers(size).at(nth);
        const RequestId request = is_asked(to, size, offer.chunk);
        wait(10ms);
        core.on_served(now, to, request, true, out);
        core.on_message(now, to, wire::Have{offer.digest, {offer.chunk}}, out);
    }
    template <class T>
    std::ptrdiff_t count(std::uint64_t size) const {
        return std::ranges::count(all<T>(), size, &T::size);
    }

    RequestId requests = 0;
};

}  // namespace

TEST_CASE("blobs of up to 128 MiB are of one class, and so are those of over 2 GiB") {
    CHECK(size_class_of(0) == 0);
    CHECK(size_class_of(128ULL << 20U) == 0);
    CHECK(size_class_of((128ULL << 20U) + 1) == 1);
    CHECK(size_class_of((2ULL << 30U) + 1) == kSizeClasses - 1);
    CHECK(chunk_size_of(size_class_of(kBlobSizeMax)) == kChunkSizeMax);
}

TEST_CASE_FIXTURE(UnlikeBlobs, "large chunks that fill a sender's slots leave as many to small ones, and no more") {
    for (const std::uint64_t size : {kLarge, kSmall}) {
        for (unsigned n = 1; n <= 8; ++n) is_asked(node(n), size, n);
        CHECK(count<ServeChunk>(size) == 4);
    }
    CHECK(sent<wire::Busy>().size() == 8);
}

TEST_CASE_FIXTURE(UnlikeBlobs, "the only one that wants a small blob is not turned away for the crowd of a large one") {
    for (unsigned n = 1; n <= 4; ++n) is_asked(node(n), kLarge, n);
    for (ChunkIndex chunk = 0; chunk < 6; ++chunk) is_asked(node(1), kSmall, chunk);
    CHECK(sent<wire::Busy>().empty());
    CHECK(count<ServeChunk>(kSmall) == 4);
    core.on_served(now, node(2), 2, true, out);
    CHECK(count<ServeChunk>(kSmall) == 4);
    core.on_served(now, node(1), 5, true, out);
    CHECK(count<ServeChunk>(kSmall) == 5);
}

TEST_CASE_FIXTURE(UnlikeBlobs, "a node's large requests that wait take no waiting place from its small ones") {
    for (ChunkIndex chunk = 0; chunk < 36; ++chunk) is_asked(node(1), kLarge, chunk);
    for (ChunkIndex chunk = 0; chunk < 6; ++chunk) is_asked(node(1), kSmall, chunk);
    CHECK(sent<wire::Busy>().empty());
}

TEST_CASE_FIXTURE(UnlikeBlobs, "a slot for small chunks goes to who has fewest of those, whatever large ones it has") {
    for (ChunkIndex chunk = 0; chunk < 4; ++chunk) is_asked(node(1), kLarge, chunk);
    const RequestId ends = is_asked(node(2), kSmall, 0);
    for (const unsigned n : {2U, 2U, 1U, 2U, 1U}) is_asked(node(n), kSmall, static_cast<ChunkIndex>(requests));
    core.on_served(now, node(2), ends, true, out);
    REQUIRE(count<ServeChunk>(kSmall) == 5);
    CHECK(all<ServeChunk>().back().to == node(1));
}

TEST_CASE_FIXTURE(UnlikeBlobs, "who lets the offer of a small chunk lapse is still offered large ones") {
    is_wanted_by_all(kLarge);
    for (std::size_t taken = 0; taken < 4; ++taken) take(kLarge, taken);
    store.size = kSmall;
    for (const unsigned n : {7U, 8U}) core.on_message(now, node(n), wire::Interest{blob(kSmall), kSmall, 1}, out);
    const std::size_t before = offers(kLarge).size();
    std::vector<RequestId> open;
    for (std::size_t nth = 4; nth < before; ++nth) {
        const auto [to, offer] = offers(kLarge).at(nth);
        open.push_back(is_asked(to, kLarge, offer.chunk));
    }
    wait(300ms);
    for (std::size_t nth = 4; nth < before; ++nth) {
        const auto [to, offer] = offers(kLarge).at(nth);
        core.on_served(now, to, open.at(nth - 4), true, out);
        core.on_message(now, to, wire::Have{offer.digest, {offer.chunk}}, out);
    }
    const auto later = offers(kLarge);
    CHECK(std::ranges::count(later | std::views::drop(before) | std::views::keys, node(8)) == 1);
}

TEST_CASE_FIXTURE(UnlikeBlobs, "many small chunks are offered in the time of a large one, which is not late so") {
    is_wanted_by_all(kLarge);
    for (const auto& [to, offer] : offers(kLarge)) is_asked(to, kLarge, offer.chunk);
    is_wanted_by_all(kSmall);
    CHECK(offers(kSmall).size() == 4);
    for (std::size_t taken = 0; taken < 128; ++taken) take(kSmall, taken);
    CHECK(offers(kLarge).size() == 4);
}

TEST_CASE_FIXTURE(UnlikeBlobs, "a small blob's taker that stops is found out by the pace of the large one") {
    // Its own is not measured yet, and others were refused the chunk for 5 s.
    is_wanted_by_all(kLarge);
    for (std::size_t taken = 0; taken < 8; ++taken) take(kLarge, taken);
    is_wanted_by_all(kSmall);
    const auto [stops, first] = offers(kSmall).at(0);
    is_asked(stops, kSmall, first.chunk);
    const NodeId reader = stops == node(1) ? node(2) : node(1);
    for (const std::ptrdiff_t served : {1, 2}) {
        now = now + 300ms;
        is_asked(reader, kSmall, first.chunk, true);
        CHECK(count<ServeChunk>(kSmall) == served);
    }
}

TEST_CASE_FIXTURE(UnlikeBlobs, "who takes no small chunks does not hide that behind a large one that may take long") {
    const RequestId slow = is_asked(node(1), kLarge, 0);
    wait(1500ms);
    core.on_served(now, node(1), slow, true, out);
    is_asked(node(1), kLarge, 1);
    for (ChunkIndex chunk = 0; chunk < 8; ++chunk) is_asked(node(1), kSmall, chunk);
    wait(3s);
    is_asked(node(2), kSmall, 9);
    CHECK(count<ServeChunk>(kSmall) == 5);
    CHECK(all<ServeChunk>().back().to == node(2));
}

TEST_CASE_FIXTURE(UnlikeBlobs, "a node asks for as many chunks of a small blob as if it had no large one") {
    wants(kLarge);
    wants(kSmall);
    CHECK(count<FetchChunk>(kLarge) == 4);
    CHECK(count<FetchChunk>(kSmall) == 4);
}

TEST_CASE_FIXTURE(UnlikeBlobs, "small chunks have no window while large ones come or go, to which it would yield") {
    const auto next_has_window = [&](std::size_t nth) {
        const auto [to, offer] = offers(kSmall).at(nth);
        is_asked(to, kSmall, offer.chunk);
        return all<ServeChunk>().back().window_rate.has_value();
    };
    is_wanted_by_all(kSmall);
    CHECK(next_has_window(0));
    SUBCASE("one goes") {
        const RequestId large = is_asked(node(9), kLarge, 0);
        CHECK_FALSE(next_has_window(1));
        core.on_served(now, node(9), large, true, out);
        CHECK(next_has_window(2));
    }
    SUBCASE("one stands") {
        is_asked(node(9), kLarge, 0);
        wait(3s);
        CHECK(next_has_window(offers(kSmall).size() - 1));
    }
    SUBCASE("some come") {
        store.size.reset();
        wants(kLarge);
        CHECK_FALSE(next_has_window(1));
    }
}

}  // namespace fastreg::transfer
