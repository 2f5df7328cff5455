// Liars that agree with each other: only the proven chain says who is right.
#include <algorithm>
#include <set>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

/// A holder of the whole blob, played by the test.
struct Player {
    enum Kind { honest, rubbish, forger } kind;  // rubbish has the true chain; forgers share one made-up blob
    Duration comes{};
    Duration busy_until{};
};

/// Downloads the blob from these, who are nodes 1, 2, ...; who was named.
std::set<NodeId> named_among(const std::vector<Player>& players) {
    CoreRig rig;
    rig.start(false);
    const ByteView truth = rig.chain.bytes();
    Bytes forged(truth.begin(), truth.end());
    for (std::byte& b : forged) b ^= std::byte{0x55};
    Duration time{};
    const auto play = [&](unsigned n, const Action& action) {
        const Player& player = players[n - 1];
        const ByteView chain = player.kind == Player::forger ? ByteView(forged) : truth;
        const auto say = [&](const auto& message) { rig.core.on_message(rig.now, node(n), message, rig.out); };
        if (const auto* send = std::get_if<Send>(&action); send != nullptr && send->to == node(n)) {
            if (std::holds_alternative<wire::Interest>(send->message)) rig.map(n, rig.grid.blob_size());
            if (std::holds_alternative<wire::ChainRequest>(send->message)) rig.answer_chain(n, chain);
        }
        const auto* fetch = std::get_if<FetchChunk>(&action);
        if (fetch == nullptr || fetch->from != node(n)) return;
        if (time < player.busy_until) return say(wire::Busy{fetch->request, rig.digest, {}});
        const bool fits = rig.fits(*fetch, chain) && !(player.kind == Player::forger && rig.grid.is_last(fetch->chunk));
        rig.arrive(*fetch, fits && player.kind != Player::rubbish ? ChunkOutcome::stored : ChunkOutcome::bad_link);
    };
    for (std::size_t seen = 0; time < 9s && rig.all<Completed>().empty(); time += 50ms) {
        for (unsigned n = 1; n <= players.size(); ++n) {
            if (players[n - 1].comes == time) rig.core.on_holders(rig.now, rig.digest, {}, {{node(n), true}}, rig.out);
        }
        for (; seen < rig.out.size(); ++seen) {
            const Action action = rig.out[seen];
            for (unsigned n = 1; n <= players.size(); ++n) play(n, action);
        }
        rig.wait(50ms);
    }
    CHECK(rig.all<Completed>().size() == 1);
    std::set<NodeId> named;
    for (const Blame& blame : rig.all<Blame>()) named.insert(blame.node);
    return named;
}

}  // namespace

TEST_CASE("two that send rubbish keep nobody from the only sound holder") {
    // Two bad copies of one chunk were proof against who had given the chain: it was named and never asked again.
    CHECK(named_among({{Player::honest, 0s, 1s}, {Player::rubbish, 100ms}, {Player::rubbish, 200ms}}) ==
          std::set{node(2), node(3)});
}

TEST_CASE("two that share a forgery get no honest holder named") {
    // The chunk of the one fitted the chain of the other, which was proof against who had sent the true one.
    const auto named = named_among({{Player::forger, 0s, 1s}, {Player::honest, 100ms}, {Player::forger, 200ms}});
    CHECK(named.contains(node(1)));
    CHECK_FALSE(named.contains(node(2)));
}

TEST_CASE("who gives a forged chain and no chunk is named when the true one is proven") {
    CHECK(named_among({{Player::forger, 0s, 1h}, {Player::honest, 100ms}, {Player::honest, 200ms}}) ==
          std::set{node(1)});
}
