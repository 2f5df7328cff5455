#include "transfer/swarm.h"

#include <algorithm>
#include <tuple>

#include "transfer/download_times.h"

namespace fastreg::transfer {
namespace {
/// Neighbours in other zones, of which this node fetches its share (zone_share.h). With two, ten zones took 7 % longer.
constexpr std::size_t kFarNeighbours = 5;
/// Of one that has no share, to see when the gateways are gone. Each takes the place of one that would give chunks.
constexpr std::size_t kFarBehindGateways = 1;
/// Complete holders that are dialled before anybody else.
constexpr std::size_t kSeedsDialled = 2;
/// There are as many places as dials, so the last free ones take long to find, and each try may need a new link.
constexpr unsigned kRefusalsWithoutPause = 20;

enum class Rank : std::uint8_t { near_seed, near, far_seed, far };

bool has_stopped(Said said) {
    return said != Said::not_asked && said != Said::waited_for && said != Said::answers && said != Said::busy;
}
}  // namespace

void Swarm::on_candidate(const NodeId& node, bool complete, bool guessed) {
    if (Candidate* known = candidates_.find(node)) {
        // What it said when it was guessed is older than the word of who names it now.
        if (!guessed && this->guessed(node)) *known = {};
        known->complete = known->complete || complete;
        return;
    }
    if (candidates_.size() < kCandidatesMax) candidates_.ensure(node) = {.complete = complete, .named = !guessed};
}

bool Swarm::guessed(const NodeId& node) const {
    const Candidate* candidate = candidates_.find(node);
    if (candidate == nullptr || candidate->named || candidate->banned) return false;
    const Neighbour* neighbour = find(node);
    return neighbour == nullptr || !neighbour->answered;
}

std::vector<NodeId> Swarm::dial(Instant now, Context& context, bool behind_gateways) {
    std::vector<NodeId> chosen;
    std::size_t open = dialled();
    if (open >= context.options.dial || neighbours_.size() >= context.options.neighbours_max) return chosen;
    if (now < search_again_ && neighbours_.size() >= context.options.dial) return chosen;

    struct Choice {
        Rank rank;
        std::uint64_t tie;
        NodeId node;
    };
    std::vector<Choice> choices;
    std::size_t seeds = 0;
    for (const auto& [node, neighbour] : neighbours_) seeds += neighbour.complete ? 1 : 0;
    for (auto& [node, candidate] : candidates_) {
        if (!may_dial(now, node, candidate, context)) continue;
        const bool near = context.near(node);
        Rank rank = near ? Rank::near : candidate.complete ? Rank::far_seed : Rank::far;
        if (candidate.complete && near && seeds < kSeedsDialled) {
            rank = Rank::near_seed;
            ++seeds;
        }
        choices.push_back({rank, context.rng.next(), node});
    }
    std::ranges::sort(choices, [](const Choice& a, const Choice& b) {
        return std::tie(a.rank, a.tie) < std::tie(b.rank, b.tie);
    });
    // The far ones that are lacking go before the near that have only parts, unless whole copies are at hand.
    const std::size_t far_usual = behind_gateways ? kFarBehindGateways : kFarNeighbours;
    const std::size_t far_wanted = seeds < kSeedsDialled ? far_usual : 0;
    const auto from_rank = [&](Rank rank) { return std::ranges::lower_bound(choices, rank, {}, &Choice::rank); };
    const auto far = from_rank(Rank::far_seed);
    const auto lacking = static_cast<std::ptrdiff_t>(far_wanted - std::min(far_wanted, far_count()));
    std::rotate(from_rank(Rank::near), far, far + std::min(lacking, choices.end() - far));
    for (const Choice& choice : choices) {
        if (open >= context.options.dial || neighbours_.size() >= context.options.neighbours_max) break;
        add_dialled(now, choice.node, context);
        chosen.push_back(choice.node);
        ++open;
    }
    return chosen;
}

std::optional<NodeId> Swarm::dial_whole_copy(Instant now, Context& context) {
    if (now < next_whole_copy_ || dialled() >= context.options.dial + kSeedsDialled) return {};
    next_whole_copy_ = now + kRedial;
    std::vector<NodeId> seeds;
    for (const auto& [node, candidate] : candidates_) {
        if (!candidate.complete || candidate.banned || neighbours_.contains(node)) continue;
        if (candidate.said == Said::not_here || context.peer(node).quarantined(now)) continue;
        seeds.push_back(node);
    }
    if (seeds.empty()) return {};
    const NodeId node = seeds[context.rng.below(seeds.size())];
    add_dialled(now, node, context);
    return node;
}

std::optional<NodeId> Swarm::dial_any(Instant now, Context& context, bool named_first) {
    std::vector<NodeId> nodes;
    for (const auto& [node, candidate] : candidates_) {
        if (may_dial(now, node, candidate, context)) nodes.push_back(node);
    }
    if (nodes.empty()) return {};
    const auto is_guess = [&](const NodeId& one) { return guessed(one); };
    if (named_first && !std::ranges::all_of(nodes, is_guess)) std::erase_if(nodes, is_guess);
    const NodeId node = nodes[context.rng.below(nodes.size())];
    return dial_this(now, node, context) ? std::optional(node) : std::nullopt;
}

bool Swarm::dial_this(Instant now, const NodeId& node, const Context& context) {
    const Candidate* candidate = candidates_.find(node);
    if (candidate == nullptr || !may_dial(now, node, *candidate, context)) return false;
    if (dialled() >= context.options.dial + kSeedsDialled) return false;
    add_dialled(now, node, context);
    return true;
}

bool Swarm::may_dial(Instant now, const NodeId& node, const Candidate& candidate, const Context& context) const {
    if (candidate.banned || now < candidate.not_before || neighbours_.contains(node)) return false;
    // Looked at each time: another download may absolve it.
    const Peer* peer = context.find_peer(node);
    return peer == nullptr || !peer->quarantined(now);
}

void Swarm::add_dialled(Instant now, const NodeId& node, const Context& context) {
    Neighbour& neighbour = neighbours_.ensure(node);
    neighbour.since = now;
    neighbour.dialled = true;
    neighbour.far = !context.near(node);
}

std::optional<NodeId> Swarm::distant_seed(Instant now, Context& context) const {
    std::vector<NodeId> seeds;
    for (const auto& [node, candidate] : candidates_) {
        const bool there = candidate.said == Said::busy || candidate.said == Said::answers;
        if (!candidate.complete || candidate.banned || !there || neighbours_.contains(node)) continue;
        const Peer& peer = context.peer(node);
        if (peer.usable(now) && peer.outstanding() == 0) seeds.push_back(node);
    }
    if (seeds.empty()) return {};
    return seeds[context.rng.below(seeds.size())];
}

bool Swarm::let_in(Instant now, const NodeId& node, const Context& context) {
    if (neighbours_.contains(node)) return true;
    if (banned(node) || !has_place(context.options)) return false;
    neighbours_.ensure(node) = {.since = now, .far = !context.near(node)};
    on_candidate(node, false);
    return true;
}

void Swarm::remove(Instant now, const NodeId& node, Duration back_off) {
    const bool named = !guessed(node);
    neighbours_.erase(node);
    Candidate* candidate = candidates_.find(node);
    if (candidate == nullptr) return;
    candidate->named = named;
    candidate->not_before = now + back_off * (1 << std::min(candidate->failures, 5U));
    ++candidate->failures;
}

void Swarm::on_no_place(Instant now) {
    if (++refusals_ > kRefusalsWithoutPause) search_again_ = now + kRedial;
}

void Swarm::dial_again_by(const NodeId& node, Instant latest) {
    if (Candidate* candidate = candidates_.find(node)) candidate->not_before = std::min(candidate->not_before, latest);
}

void Swarm::dial_all_again_by(Instant latest) {
    search_again_ = std::min(search_again_, latest);
    for (auto& [node, candidate] : candidates_) candidate.not_before = std::min(candidate.not_before, latest);
}

void Swarm::ban(const NodeId& node) {
    neighbours_.erase(node);
    if (candidates_.size() < 2 * kCandidatesMax) candidates_.ensure(node).banned = true;
}

void Swarm::forgive(const NodeId& node) {
    if (Candidate* candidate = candidates_.find(node)) *candidate = {.complete = candidate->complete};
}

void Swarm::note(const NodeId& node, Said said) {
    if (Candidate* candidate = candidates_.find(node)) candidate->said = said;
}

void Swarm::note_busy(Instant now, const NodeId& node) {
    note(node, Said::busy);
    if (Candidate* candidate = candidates_.find(node)) candidate->busy_at = now;
}

std::vector<PeerSaid> Swarm::said() const {
    std::vector<PeerSaid> all;
    for (const auto& [node, candidate] : candidates_) {
        if (guessed(node)) continue;
        Said said = candidate.banned ? Said::refused : candidate.said;
        if (const Neighbour* neighbour = find(node)) {
            // One that was lost is asked again, and is told of as lost until a chunk comes from it.
            const bool kept = said == Said::busy || said == Said::link_lost || said == Said::no_answer;
            said = kept ? said : neighbour->answered ? Said::answers : Said::waited_for;
        }
        all.push_back({node, said, candidate.busy_at});
    }
    std::ranges::stable_partition(all, [](const PeerSaid& peer) { return peer.said == Said::answers; });
    for (const auto& [node, neighbour] : neighbours_) {
        if (candidates_.contains(node)) continue;  // else it was let in when there was no room to remember it
        all.push_back({node, neighbour.answered ? Said::answers : Said::waited_for});
    }
    return all;
}

bool Swarm::banned(const NodeId& node) const {
    const Candidate* candidate = candidates_.find(node);
    return candidate != nullptr && candidate->banned;
}

bool Swarm::is_new(const NodeId& node) const {
    const Candidate* candidate = candidates_.find(node);
    if (candidate == nullptr) return candidates_.size() < kCandidatesMax;
    return !neighbours_.contains(node) && !candidate->banned && candidate->failures == 0;
}

bool Swarm::listed_complete(const NodeId& node) const {
    const Candidate* candidate = candidates_.find(node);
    return candidate != nullptr && candidate->complete;
}

bool Swarm::likely_complete(const NodeId& node) const {
    const Candidate* candidate = candidates_.find(node);
    if (candidate == nullptr) return false;
    return candidate->complete && candidate->said != Said::link_lost && candidate->said != Said::no_answer;
}

bool Swarm::is_seed(const NodeId& node, const Candidate& candidate) const {
    if (candidate.banned) return false;
    const Neighbour* neighbour = find(node);
    return candidate.complete || (neighbour != nullptr && neighbour->complete);
}

std::uint32_t Swarm::seeds() const {
    return static_cast<std::uint32_t>(std::ranges::count_if(
        candidates_, [&](const auto& entry) { return is_seed(entry.first, entry.second); }));
}

std::uint32_t Swarm::place_of(const NodeId& node) const {
    return static_cast<std::uint32_t>(std::ranges::count_if(
        candidates_, [&](const auto& entry) { return entry.first < node && is_seed(entry.first, entry.second); }));
}

std::size_t Swarm::known() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        candidates_, [](const auto& entry) { return !entry.second.banned; }));
}

std::size_t Swarm::downloaders() const {
    const auto downloads = [](const auto& entry) { return entry.second.answered && !entry.second.complete; };
    return static_cast<std::size_t>(std::ranges::count_if(neighbours_, downloads));
}

std::size_t Swarm::far_count() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        neighbours_, [](const auto& entry) { return entry.second.far; }));
}

std::vector<NodeId> Swarm::near_downloaders(const Context& context) const {
    std::vector<NodeId> nodes;
    for (const auto& [node, candidate] : candidates_) {
        if (candidate.banned || has_stopped(candidate.said) || guessed(node)) continue;
        if (context.near(node) && !is_seed(node, candidate)) nodes.push_back(node);
    }
    return nodes;
}

Instant Swarm::next_dial(const Options& options) const {
    if (dialled() >= options.dial || neighbours_.size() >= options.neighbours_max) return Instant::never();
    Instant next = Instant::never();
    for (const auto& [node, candidate] : candidates_) {
        if (candidate.banned || candidate.not_before == Instant{} || neighbours_.contains(node)) continue;
        next = std::min(next, candidate.not_before);
    }
    return next;
}

std::size_t Swarm::dialled() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        neighbours_, [](const auto& entry) { return entry.second.dialled; }));
}

}  // namespace fastreg::transfer
