#include "transfer/offer_turn.h"

#include <algorithm>
#include <ranges>
#include <vector>

namespace fastreg::transfer {
namespace {

constexpr int kAsQuickAsKeeper = 2;  // times
constexpr Duration kKeeperGetsNothing = 200ms;

bool speaks(const OfferTurn::Node& node) { return node.wants && !node.mute; }
bool relays(const OfferTurn::Node& node) { return speaks(node) && node.takes && node.passes_on; }

/// The nodes that can do with all places, and feed the others.
std::size_t count_relays(std::span<const OfferTurn::Node> nodes, const SlowTakers& slow) {
    Duration keeper_took = Duration::max();
    for (const OfferTurn::Node& node : nodes) {
        if (!speaks(node) || node.passes_on || slow.is_slow(node.took)) continue;
        if (node.open == 0 && node.quiet > kKeeperGetsNothing) return 0;
        if (node.took.count() > 0) keeper_took = std::min(keeper_took, node.took);
    }
    // A quick node among slow ones seems to keep its chunks, too: they cannot take them.
    const auto is_quick = [&](Duration took) {
        return keeper_took == Duration::max() || (took.count() > 0 && took <= keeper_took * kAsQuickAsKeeper);
    };
    return static_cast<std::size_t>(std::ranges::count_if(nodes, [&](const OfferTurn::Node& node) {
        return relays(node) && is_quick(node.took) && !slow.is_slow(node.took);
    }));
}

}  // namespace

OfferTurn::OfferTurn(std::size_t places, std::span<const Node> nodes, bool slow_one_is_tried)
    : any_speaks_(std::ranges::any_of(nodes, speaks)), slow_one_is_tried_(slow_one_is_tried) {
    for (const Node& node : nodes) {
        if (node.far) far_offers_.on_far(node.took, node.unconfirmed > 0);
        if (!node.far && relays(node)) far_offers_.on_near(node.took);
    }
    if (!far_offers_.none()) {
        share_out(places, nodes);
        return;
    }
    std::vector<Node> near(nodes.begin(), nodes.end());
    std::erase_if(near, [](const Node& node) { return node.far; });
    share_out(places, near);
}

void OfferTurn::share_out(std::size_t places, std::span<const Node> nodes) {
    slow_takers_ = SlowTakers(nodes | std::views::filter(relays) | std::views::transform(&Node::took) |
                              std::ranges::to<std::vector>());
    const std::size_t all = std::max<std::size_t>(1, nodes.size());
    const std::size_t quick = count_relays(nodes, slow_takers_);
    // Rounded up: a place that is left over would go to one that keeps its chunks.
    open_max_ = quick > 0 && quick < all ? (places + quick - 1) / quick : std::max<std::size_t>(1, places / all);
    // Never all of them, while there are others: it may never say that it has the chunks.
    unconfirmed_max_ = std::max({kUnconfirmedEach, open_max_ * 2, places * kUnconfirmedEach / all});
}

OfferTurn::Is OfferTurn::of(const Node& node) const {
    if (!node.wants || !node.takes || node.open >= open_max_) return Is::left_out;
    if (node.far && !far_offers_.allows(node.took)) return Is::left_out;
    // The buffers on the way to a slow node take chunk after chunk.
    if (node.unconfirmed >= unconfirmed_max_) return Is::left_out;
    // Each offer to one that has stopped holds a place until it lapses. A dozen such would hold all places, and the
    // longer, the more slowly chunks leave.
    if (node.mute && any_speaks_) return Is::left_out;
    if (slow_one_is_tried_ && slow_takers_.is_slow(node.took)) return Is::if_nobody_else;
    return node.passes_on ? Is::now : Is::if_nobody_else;
}

}  // namespace fastreg::transfer
