// Blobs of small and of large chunks behind slow senders, without a download limit.
#include "transfer/owed_bytes.h"

#include <deque>
#include <map>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

constexpr std::uint64_t kMiB = 1U << 20U;

/// Each sender has all blobs, and answers in the order of the requests, at `rate` bytes a second.
struct SlowSenders : CoreRig {
    SlowSenders(unsigned count, std::uint64_t bytes_a_second) : senders(count), rate(bytes_a_second) {}

    /// The senders are the nodes from `first` on.
    Digest want(std::uint64_t size, unsigned first = 1) {
        Digest blob = digest;
        blob.value[1] = static_cast<std::byte>(++blobs);
        const ChunkGrid cut(size);
        core.want(now, blob, size, {}, *Chain::from_bytes(HashAlg::sha256, cut, Bytes((cut.count() - 1) * 32)), out);
        core.on_opened(now, blob, {}, {}, out);
        for (unsigned n = first; n < first + senders; ++n) {
            core.on_holders(now, blob, {}, {{node(n), true}}, out);
            core.on_message(now, node(n), wire::Map{blob, size, true, false, false, ChunkMap(cut.count(), true), {}},
                            out);
        }
        return blob;
    }
    void go_on(Duration span) {
        for (const Instant end = now + span; now < end;) {
            wait(1ms);
            for (const FetchChunk& fetch : all<FetchChunk>()) lines[fetch.from].asked.push_back(fetch);
            out.clear();
            for (auto& [sender, line] : lines) send(line);
        }
    }

    struct Line {
        std::deque<FetchChunk> asked;
        std::uint64_t sent = 0;  // of the first
    };
    void send(Line& line) {
        if (line.asked.empty()) return;
        const FetchChunk fetch = line.asked.front();
        const std::uint64_t bytes = ChunkGrid(fetch.size).chunk_size();
        line.sent += rate / 1000;
        core.on_bytes(now, fetch.from, fetch.request, rate / 1000);
        if (line.sent < bytes) return;
        line.sent -= bytes;
        line.asked.pop_front();
        came[fetch.digest] += bytes;
        core.on_chunk(now, fetch.from, fetch.request, fetch.digest, fetch.chunk,
                      {ChunkOutcome::stored, bytes, Road::tcp}, out);
    }

    unsigned senders;
    std::uint64_t rate;
    unsigned blobs = 0;
    std::map<NodeId, Line> lines;
    std::map<Digest, std::uint64_t> came;
};

}  // namespace

TEST_CASE("a small blob beside three large ones gets a quarter of what slow senders give") {
    // It got a 20th or less, and `fastreg pull` of 16 MiB took 17 s for 4.
    for (const unsigned senders : {1U, 2U, 4U}) {
        for (const std::uint64_t large : {600 * kMiB, 4096 * kMiB}) {
            CAPTURE(senders);
            CAPTURE(large);
            SlowSenders rig(senders, 32 * kMiB / senders);
            const std::vector others{rig.want(large), rig.want(large), rig.want(large)};
            rig.go_on(2s);
            const Digest small = rig.want(128 * kMiB);
            rig.go_on(2s);
            rig.came.clear();
            rig.go_on(10s);  // 320 MiB
            CHECK(rig.came[small] >= (senders > 2 ? 48 : 64) * kMiB);  // each of many is asked for two at a time
            CHECK(rig.came[small] <= 100 * kMiB);
            for (const Digest& other : others) CHECK(rig.came[other] >= 64 * kMiB);
        }
    }
}

TEST_CASE("a small blob is owed nothing for what comes from other senders than its own") {
    SlowSenders rig(1, 16 * kMiB);
    rig.want(600 * kMiB, 1);
    rig.want(128 * kMiB, 2);
    for (int look = 0; look < 100; ++look) {
        rig.go_on(10ms);
        REQUIRE(rig.lines[node(2)].asked.size() <= 4);
    }
}

TEST_CASE("a large blob does not wait for all that forty small ones are owed") {
    SlowSenders rig(1, kMiB);
    const Digest large = rig.want(600 * kMiB);
    for (int i = 0; i < 40; ++i) rig.want(128 * kMiB);
    rig.go_on(60s);
    CHECK(rig.came[large] >= 6 * kMiB);  // an equal part is 1.5
}

TEST_CASE("a blob that has nothing to ask for saves up no more than one large chunk") {
    OwedBytes owed;
    const Instant now{1'000'000'000};
    for (int i = 0; i < 100; ++i) owed.on_larger_asked(now, kChunkSizeMax, 1);
    unsigned asked = 0;
    for (; owed.any(now); ++asked) owed.on_asked(kChunkSizeMin);
    CHECK(asked == 32);
}
