// A blob that comes from its registry and from a member at once: who brings which end.
#include "transfer/registry_lead.h"

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

constexpr Instant kMoment{100'000'000'000};

/// It has just sent chunk 9.
RegistryLead sending_one_each(Duration time) {
    RegistryLead lead;
    lead.on_chunk(kMoment - time, 8);
    lead.on_chunk(kMoment, 9);
    return lead;
}

/// A download of 64 chunks from one member, which has given its first ones.
struct BesideRegistry : CoreRig {
    BesideRegistry() : CoreRig(64) {
        start();
        source(1);
        wait(50ms);
        in_order = member_gives();
        wait(50ms);
    }
    /// All that it was asked for. The result is what it is asked for then.
    std::vector<FetchChunk> member_gives() {
        const auto asked = all<FetchChunk>();
        out.clear();
        for (const FetchChunk& fetch : asked) arrive(fetch);
        return all<FetchChunk>();
    }
    /// The first chunks, much quicker than the member.
    void registry_gives(ChunkIndex count) {
        for (ChunkIndex chunk = 0; chunk < count; ++chunk) {
            wait(100us);
            const ByteView link = chain.state_before(chunk + 1);
            core.on_first_hand(now, digest, chunk, Bytes(link.begin(), link.end()), out);
        }
    }
    std::vector<FetchChunk> in_order;  // asked of the member before the registry gave anything
};

}  // namespace

TEST_CASE("the registry leads while it has the front here sooner than a member") {
    CHECK_FALSE(RegistryLead().leads(kMoment, 0, 100ms));
    CHECK(sending_one_each(10ms).leads(kMoment, 10, 100ms));
    CHECK_FALSE(sending_one_each(200ms).leads(kMoment, 10, 100ms));
    CHECK_FALSE(sending_one_each(10ms).leads(kMoment + 100ms, 10, 100ms));  // it has fallen silent
}

TEST_CASE("a quick registry that falls silent is not waited for as long as a slow member's queue takes") {
    // Its client stood still for 1.3 s.
    CHECK(sending_one_each(10ms).leads(kMoment + 99ms, 10, 1s));
    CHECK_FALSE(sending_one_each(10ms).leads(kMoment + 100ms, 10, 1s));
    CHECK(sending_one_each(100ms).leads(kMoment + 300ms, 10, 1s));
}

TEST_CASE("a registry that is behind the front has to catch up first, and one that is past it never brings it") {
    CHECK(sending_one_each(10ms).leads(kMoment, 15, 100ms));
    CHECK_FALSE(sending_one_each(10ms).leads(kMoment, 25, 100ms));
    CHECK_FALSE(sending_one_each(10ms).leads(kMoment, 3, 100ms));
}

TEST_CASE("what was here when a fetch began says nothing of the registry") {
    // A reader waited for it, again with each try at one that was away.
    RegistryLead lead = sending_one_each(10ms);
    for (ChunkIndex chunk = 0; chunk < 12; ++chunk) lead.on_chunk(kMoment + 1s, chunk);
    CHECK_FALSE(lead.leads(kMoment + 1s, 12, 100ms));
    lead.on_chunk(kMoment + 1010ms, 12);
    CHECK(lead.leads(kMoment + 1010ms, 13, 100ms));
}

TEST_CASE("a member is asked from the far end beside a quick registry, and for the front when that falls silent") {
    BesideRegistry rig;
    rig.registry_gives(30);
    const auto beside = rig.all<FetchChunk>();
    REQUIRE(beside.size() > rig.in_order.size());
    const auto is_far = [](const FetchChunk& fetch) { return fetch.chunk > 50; };
    CHECK(is_far(beside.back()));
    CHECK(std::ranges::none_of(beside, [](const FetchChunk& fetch) { return fetch.chunk == 30; }));

    rig.wait(140ms);
    const auto alone = rig.member_gives();
    CHECK(std::ranges::any_of(alone, [](const FetchChunk& fetch) { return fetch.chunk == 30; }));
}

TEST_CASE("a reader of a part that lies ahead of the registry gets it in order") {
    // Its part came from the far end, too, so that it had no byte until all of it was here.
    BesideRegistry rig;
    rig.registry_gives(20);
    const auto beside = rig.all<FetchChunk>();
    REQUIRE(beside.back().chunk > 50);
    rig.core.add_reader(rig.now, rig.digest, 1, 25 * kChunkSizeMin, 48 * kChunkSizeMin, rig.out);
    std::vector<ChunkIndex> of_the_part;
    for (const FetchChunk& fetch : rig.member_gives()) {
        if (fetch.chunk >= 25 && fetch.chunk < 48) of_the_part.push_back(fetch.chunk);
    }
    REQUIRE(of_the_part.size() >= 2);
    std::ranges::sort(of_the_part);
    CHECK(of_the_part.back() - of_the_part.front() + 1 == of_the_part.size());
    CHECK(of_the_part.back() < 47);
}
