// Midstates come from strangers, and make a check faster. Whatever they are, its verdict must be that of OpenSSL alone.
#include "base/multi_buffer.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "base/chain.h"
#include "base/hash.h"
#include "base/random.h"

using namespace fastreg;
using namespace fastreg::multi_buffer;

namespace {

/// With the chain and the midstates that OpenSSL finds.
struct Hashed {
    Bytes data;
    ChainBuilder::Result made;

    explicit Hashed(std::size_t size, HashAlg alg = HashAlg::sha256, std::uint64_t until = 1U << 30U) : data(size) {
        Rng rng(size);
        for (auto& byte : data) byte = static_cast<std::byte>(rng.next());
        ChainBuilder builder(alg, until);
        for (std::size_t at = 0; at < size; at += 100'003) {
            builder.update(ByteView(data).subspan(at, std::min<std::size_t>(100'003, size - at)));
        }
        made = builder.finish();
    }
    [[nodiscard]] ByteView chunk(ChunkIndex i) const {
        return ByteView(data).subspan(made.grid.offset_of(i), made.grid.size_of(i));
    }
    [[nodiscard]] Bytes midstates(ChunkIndex i) const {
        const ByteView those = ByteView(made.midstates)
                                   .subspan(midstates_size(made.grid.offset_of(i)), midstates_size(chunk(i).size()));
        return {those.begin(), those.end()};
    }

    struct Verdict {
        bool holds;
        std::uint64_t side_by_side;
        Bytes midstates;
    };
    [[nodiscard]] Verdict check(ChunkIndex i, ByteView bytes, ByteView claimed) const {
        ChunkHasher hasher(made.digest, made.grid, i, made.chain.state_before(i));
        hasher.update(bytes, claimed);
        return {hasher.holds(made.chain.state_before(i + 1)), hasher.fed_by_midstates(), hasher.take_midstates()};
    }
};

}  // namespace

TEST_CASE("with each kind of vectors that this processor has, eight runs end where OpenSSL's do") {
    const Hashed blob(3 * kSpanBytes);
    const Bytes midstates = blob.midstates(1);
    for (const Vectors vectors : {Vectors::portable, Vectors::avx2, Vectors::avx512}) {
        CAPTURE(static_cast<int>(vectors));
        if (vectors > best_vectors()) {
            MESSAGE("not tried: this processor lacks them");
            continue;
        }
        States states{};
        std::ranges::copy(midstates, std::ranges::copy(blob.made.chain.state_before(1), states.begin()).out);
        compress(states, blob.chunk(1), vectors);
        CHECK(std::ranges::equal(ByteView(states).first(kMidstatesBytes), midstates));
        CHECK(std::ranges::equal(ByteView(states).last(kStateBytes), blob.made.chain.state_before(2)));
    }
}

TEST_CASE("every chunk holds by its midstates, the last one too, wherever it ends") {
    for (const std::size_t size : {kSpanBytes - 1, kSpanBytes, kSpanBytes + 1, 2 * kSpanBytes + kRunBytes,
                                   3 * kSpanBytes - 64, 3 * kSpanBytes}) {
        CAPTURE(size);
        const Hashed blob(size);
        REQUIRE(blob.made.digest == digest_of(HashAlg::sha256, blob.data));
        REQUIRE(blob.made.midstates.size() == midstates_size(size));
        for (ChunkIndex i = 0; i < blob.made.grid.count(); ++i) {
            const auto verdict = blob.check(i, blob.chunk(i), blob.midstates(i));
            CHECK(verdict.holds);
            CHECK(verdict.side_by_side == blob.chunk(i).size() / kSpanBytes * kSpanBytes);
            CHECK(verdict.midstates == blob.midstates(i));
        }
    }
}

TEST_CASE("a true chunk with false midstates holds all the same, and the true ones are passed on") {
    const Hashed blob(3 * kSpanBytes);
    for (std::size_t state = 0; state < kRuns - 1; ++state) {
        Bytes claimed = blob.midstates(1);
        claimed[state * kStateBytes + state] ^= std::byte{1};
        const auto verdict = blob.check(1, blob.chunk(1), claimed);
        CHECK(verdict.holds);
        CHECK(verdict.side_by_side == 0);
        CHECK(verdict.midstates == blob.midstates(1));
    }
    for (const Bytes& claimed : {Bytes{}, Bytes(kMidstatesBytes - 1), Bytes(3 * kMidstatesBytes), blob.midstates(0)}) {
        const auto verdict = blob.check(1, blob.chunk(1), claimed);
        CHECK(verdict.holds);
        CHECK(verdict.midstates == blob.midstates(1));
    }
}

TEST_CASE("a false run is found in any place, though all runs behind it lead from true midstates to the true end") {
    const Hashed blob(3 * kSpanBytes);
    for (std::size_t run = 0; run < kRuns; ++run) {
        CAPTURE(run);
        Bytes forged(blob.chunk(1).begin(), blob.chunk(1).end());
        forged[run * kRunBytes + 77 * run] ^= std::byte{0x10};
        CHECK_FALSE(blob.check(1, forged, blob.midstates(1)).holds);
        const auto own = blob.check(1, forged, {}).midstates;
        const auto with_its_own = blob.check(1, forged, own);
        CHECK(with_its_own.side_by_side == kSpanBytes);
        CHECK_FALSE(with_its_own.holds);
    }
}

TEST_CASE("a chunk of several spans comes in pieces, with midstates or without") {
    const Hashed blob((128U << 20U) + 3 * kSpanBytes + 5);
    REQUIRE(blob.made.grid.chunk_size() == 2 * kSpanBytes);
    const ByteView chunk = blob.chunk(7);
    const Bytes midstates = blob.midstates(7);
    CHECK(blob.check(7, chunk, midstates).side_by_side == 2 * kSpanBytes);
    CHECK(blob.check(7, chunk, ByteView(midstates).first(kMidstatesBytes)).side_by_side == kSpanBytes);

    ChunkHasher hasher(blob.made.digest, blob.made.grid, 7, blob.made.chain.state_before(7));
    hasher.update(chunk.first(1000), midstates);
    hasher.update(chunk.subspan(1000, kSpanBytes - 1000), midstates);
    hasher.update(chunk.last(kSpanBytes), ByteView(midstates).last(kMidstatesBytes));
    CHECK(hasher.holds(blob.made.chain.state_before(8)));
    CHECK(hasher.fed_by_midstates() == kSpanBytes);
    CHECK(hasher.take_midstates() == midstates);

    const ChunkIndex last = blob.made.grid.count() - 1;  // a span and five bytes
    const auto verdict = blob.check(last, blob.chunk(last), blob.midstates(last));
    CHECK(verdict.holds);
    CHECK(verdict.side_by_side == kSpanBytes);
}

TEST_CASE("bytes beyond the chunk do not hold, and sha512 has no midstates") {
    const Hashed blob(3 * kSpanBytes);
    CHECK_FALSE(blob.check(0, ByteView(blob.data).first(2 * kSpanBytes), blob.made.midstates).holds);

    const Hashed wide(3 * kSpanBytes, HashAlg::sha512);
    CHECK(wide.made.midstates.empty());
    const auto verdict = wide.check(1, wide.chunk(1), blob.midstates(1));
    CHECK(verdict.holds);
    CHECK(verdict.midstates.empty());
}

TEST_CASE("a builder keeps no more midstates than it was told to") {
    CHECK(Hashed(3 * kSpanBytes, HashAlg::sha256, 0).made.midstates.empty());
    const Hashed blob(kChunkSizeMax + 3 * kSpanBytes, HashAlg::sha256, kChunkSizeMax);
    CHECK(blob.made.midstates.size() == midstates_size(kChunkSizeMax));
    CHECK(blob.made.digest == digest_of(HashAlg::sha256, blob.data));
}
