// A registry that is asked beside members who have the blob: the lease by which that is done.
#include "tests/node/downloads/lease_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// If that frame to an owner is a look-up.
bool answer_that_it_has(Core& core, const NodeId& owner, const wire::Frame& frame, const NodeId& holder) {
    const auto message = wire::decode_directory(frame);
    const auto* question = message ? std::get_if<wire::Lookup>(&*message) : nullptr;
    if (question == nullptr) return false;
    const wire::LookupReply reply{
        .request = question->request, .digest = question->digest, .holders = {{holder, wire::HolderKind::home}}};
    core.on_frame(owner, wire::Purpose::directory, wire::encode(reply));
    return true;
}

}  // namespace

TEST_CASE_FIXTURE(LeaseStory, "who asks beside silent members is not put off for ever by a lease that gives nothing") {
    // Its holder may have set the registry aside.
    other_asks(digest);
    want(digest, blob.size());
    FirstHand& first_hand = core.downloads().first_hand();
    first_hand.over(digest, false);
    first_hand.ask_beside(digest, nullptr);
    for (int second = 0; second < 3; ++second) {
        other_asks(digest);
        pass(1s);
    }
    CHECK(first_hand.fetcher_of(digest) == peer(9));
}

TEST_CASE_FIXTURE(LeaseStory, "who has set its registry aside keeps the lease, and goes back when nothing comes") {
    want(digest, blob.size());
    for (unsigned n = 1; n <= 9; ++n) meet(core, n);
    core.downloads().first_hand().set_aside(digest);
    CHECK(origin.receiver == nullptr);
    directory::Terms renewal;
    const auto member_is_busy = [&](Duration time) {
        for (const Instant end = core.now() + time; core.now() < end; pass(20ms)) {
            core.on_transfer(peer(9), wire::Busy{.digest = digest, .whole = true});
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_directory(frame);
                if (!message) continue;
                if (const auto* ask = std::get_if<wire::LeaseAsk>(&*message)) renewal = ask->terms;
                answer_that_it_has(core, to, frame, peer(9));
            }
        }
    };
    member_is_busy(13s);
    CHECK(renewal.holds);
    CHECK_FALSE(renewal.stalled);
    CHECK(origin.offsets.size() == 1);
    member_is_busy(4s);
    CHECK(origin.offsets.size() == 2);
}

TEST_CASE_FIXTURE(LeaseStory, "who fetches beside a slow member goes on when it hears of that one's old lease") {
    // It hung up and asked again: what was on its way was sent twice.
    for (unsigned n = 1; n <= 9; ++n) meet(core, n);
    const Digest cold = in_shard_of_others(core, digest);
    const NodeId self = core.gossip().self().id;
    const wire::Map whole{cold, blob.size(), true, false, true, ChunkMap(ChunkGrid(blob.size()).count()), {}};
    std::optional<NodeId> second_lease;  // none: every owner is late
    const auto others_answer = [&](Duration time) {
        for (const Instant end = core.now() + time; core.now() < end; pass(20ms)) {
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_directory(frame);
                if (!message) continue;
                if (answer_that_it_has(core, to, frame, peer(9))) core.on_transfer(peer(9), whole);
                const auto* ask = std::get_if<wire::LeaseAsk>(&*message);
                if (ask == nullptr || ask->done || !second_lease) continue;
                wire::LeaseReply reply{ask->request, ask->subject, ask->subject == cold ? peer(9) : *second_lease};
                reply.fence = 1;
                core.on_frame(to, wire::Purpose::directory, wire::encode(reply));
            }
        }
    };
    want(cold, blob.size());
    others_answer(100ms);
    FirstHand& first_hand = core.downloads().first_hand();
    disk.store->open_partial(cold, blob.size(), [&](auto partial) { first_hand.ask_beside(cold, *partial); });
    others_answer(1100ms);  // three owners and two stand-ins
    REQUIRE(origin.offsets.size() == 1);

    SUBCASE("the second lease is free") { second_lease = self; }
    SUBCASE("another node fetches by the second lease") {
        second_lease = peer(8);
        const wire::LeaseAsk ask{.request = 1, .subject = digest_of(HashAlg::sha256, as_bytes(cold.str() + " apart"))};
        core.on_frame(peer(8), wire::Purpose::directory, wire::encode(ask));  // this node is its owner
    }
    others_answer(2s);
    CHECK(origin.offsets.size() == 1);
    CHECK((origin.receiver != nullptr) == (second_lease == self));
}

TEST_CASE_FIXTURE(LeaseStory, "a member that was silent over one blob is not waited for long over the next") {
    // Each blob that it alone had cost two seconds again.
    for (unsigned n = 1; n <= 9; ++n) meet(core, n);
    const Digest cold = in_shard_of_others(core, digest);
    bool known = false, answers = false;
    SUBCASE("nothing is known against it") {}
    SUBCASE("it was silent") {
        core.on_data_port_greeted(peer(9), false);
        known = true;
    }
    SUBCASE("it was, and answers now") {  // a pause of 3 s had six layers fetched from the registry
        core.on_data_port_greeted(peer(9), false);
        answers = true;
    }
    want(cold, blob.size());
    for (const Instant end = core.now() + 1500ms; core.now() < end; pass(20ms)) {
        for (const auto& [to, frame] : std::exchange(net.sent, {})) answer_that_it_has(core, to, frame, peer(9));
        if (answers && !net.data_to.empty()) core.on_data_port_greeted(peer(9), true);
    }
    CHECK(origin.offsets.size() == (known ? 1 : 0));
}
