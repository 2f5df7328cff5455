// A node that fetches from outside, and the lease by which it does. No other owner answers, so the node is its own in
// the end; the test speaks for another one that asks it.
#pragma once

#include "base/hash.h"
#include "tests/node/downloads/outside_rig.h"
#include "tests/store/rig.h"

namespace fastreg::node::test {

struct LeaseStory : Puller {
    void other_asks(const Digest& subject, directory::Terms terms = {}) {
        meet(core, 9, ++epoch);  // it answers no ping
        const wire::LeaseAsk ask{.request = 1, .subject = subject, .terms = terms};
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
    }
    void other_has_first_chunk() {
        wire::Map map{digest, blob.size(), false, false, true, ChunkMap(ChunkGrid(blob.size()).count()), {}};
        map.chunks.set(0);
        core.on_transfer(peer(9), wire::Interest{digest, map.size, 1});
        core.on_transfer(peer(9), map);
        core.on_transfer(peer(9), wire::ChainPage{digest, map.size, 0, Bytes(32)});
    }
    /// With the other one a member, a subject of which this node is the first owner: no deputy answers.
    Digest owned_here() {
        meet(core, 9);
        Digest own = digest;
        while (core.directory().owners(own).front() == peer(9)) own = digest_of(HashAlg::sha256, as_bytes(own.str()));
        return own;
    }
    void member_gives_chunk(const Digest& of, std::optional<std::uint64_t> size = {}) {
        disk.store->open_partial(of, size.value_or(blob.size()), [&](auto partial) {
            const ChunkIndex next = (*partial)->map().first_missing();
            const auto landing = store::ChunkLanding::first_hand(*partial, next, (*partial)->link_before(next));
            disk.store->land(*landing, 0, store::make_block(ByteView(blob).first(kChunkSizeMin)), {}, [](auto) {});
        });
    }
    [[nodiscard]] ChunkMap no_chunks() const { return ChunkMap(ChunkGrid(blob.size()).count()); }
    /// A blob whose lease the other one has renewed here. It is a neighbour, and has no chunk yet.
    Digest follow_other() {
        const Digest own = owned_here();
        other_asks(own, {.fence = 1, .holds = true});
        want(own, blob.size());
        pass(100ms);
        core.on_transfer(peer(9), wire::Map{own, blob.size(), false, false, true, no_chunks(), {}});
        return own;
    }
    /// For so long members 1 to 8 answer for `subject` with `holder_by(owner)`, if that is any; the first owner late.
    void owners_say(Duration time, const Digest& subject, const auto& holder_by, Duration late_by = {}) {
        const NodeId first_owner = core.directory().owners(subject).front();
        for (const Instant end = core.now() + time; core.now() < end; pass(20ms)) {
            for (unsigned n = 1; n <= 8; ++n) keep_alive(core, n);
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_directory(frame);
                const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
                const std::optional<NodeId> holder = holder_by(to);
                if (ask == nullptr || ask->done || !holder) continue;
                const Instant due = core.now() + (to == first_owner ? late_by : Duration{});
                replies.emplace(due, std::pair(to, wire::LeaseReply{ask->request, subject, *holder}));
            }
            while (!replies.empty() && replies.begin()->first <= core.now()) {
                const auto [from, reply] = replies.extract(replies.begin()).mapped();
                core.on_frame(from, wire::Purpose::directory, wire::encode(reply));
            }
        }
    }
    /// What the node asked other owners for in the next second.
    std::vector<directory::Terms> renewals(bool bytes_come) {
        net.sent.clear();
        for (int i = 0; i < 10; ++i) {
            if (bytes_come) (void)origin.receiver->on_skipped(1'000);
            pass(100ms);
        }
        return asked();
    }
    [[nodiscard]] std::vector<directory::Terms> asked() const {
        std::vector<directory::Terms> all;
        for (const auto& [to, frame] : net.sent) {
            const auto message = wire::decode_directory(frame);
            const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
            if (ask != nullptr) all.push_back(ask->terms);
        }
        REQUIRE_FALSE(all.empty());
        return all;
    }
    BootEpoch epoch = 0;
    std::multimap<Instant, std::pair<NodeId, wire::LeaseReply>> replies;  // of owners_say(), on their way
    const Bytes blob = pattern(3'000'000);
    const Digest digest = digest_of(HashAlg::sha256, blob);
};

}  // namespace fastreg::node::test
