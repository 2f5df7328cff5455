#include "gossip/joiner.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace fastreg::gossip {

bool is_name(const Endpoint& place) {
    return place.host.find_first_not_of("0123456789.") != std::string::npos && !place.host.contains(':');
}

void Joiner::set_seeds(std::vector<Endpoint> seeds) {
    if (seeds.size() > options_.seeds_max) seeds.resize(options_.seeds_max);
    seeds_ = std::move(seeds);
}

void Joiner::add_seed(const Endpoint& seed) {
    if (std::ranges::contains(seeds_, seed)) return;
    if (seeds_.size() == options_.seeds_max) seeds_.erase(seeds_.begin());
    seeds_.push_back(seed);
}

void Joiner::set_hints(std::vector<Endpoint> hints) {
    if (hints.size() > options_.hints_max) hints.resize(options_.hints_max);
    hints_ = std::move(hints);
}

void Joiner::begin(Instant now, Rng& rng) {
    pause_ = options_.join_retry;
    early_turns_ = 0;
    const auto span = static_cast<std::uint64_t>(options_.join_jitter.count());
    at_ = now + Duration{static_cast<std::int64_t>(rng.below(span + 1))};
}

std::vector<Endpoint> Joiner::turn(Instant now, bool alone, Rng& rng) {
    const auto some_of = [&](std::vector<Endpoint> all, std::size_t count) {
        std::erase_if(all, [&](const Endpoint& place) { return place.empty() || own_.contains(place); });
        rng.shuffle(all);
        all.resize(std::min(all.size(), count));
        return all;
    };
    std::vector<Endpoint> seeds = seeds_;
    if (std::exchange(next_is_early_, false) && !alone) std::erase_if(seeds, std::not_fn(is_name));
    std::vector<Endpoint> places = some_of(std::move(seeds), alone ? options_.join_parallel : 1);
    if (alone) {
        // Beside the seeds, not among them: where all addresses have changed, a seed is one of 65.
        for (Endpoint& hint : some_of(hints_, options_.join_parallel)) {
            if (!std::ranges::contains(places, hint)) places.push_back(std::move(hint));
        }
        // The first turn meets a mesh that is there; later ones must not hammer one that is not.
        at_ = now + pause_ + Duration{static_cast<std::int64_t>(static_cast<double>(pause_.count()) * rng.unit() / 4)};
        pause_ = std::min(2 * pause_, options_.join_retry_max);
    } else {
        pause_ = options_.join_retry;
        const Duration spread = options_.seed_redial_max - options_.seed_redial_min;
        at_ = now + options_.seed_redial_min +
              Duration{static_cast<std::int64_t>(static_cast<double>(spread.count()) * rng.unit())};
    }
    // Who was there in an earlier run may be where no seed leads to: each is tried once after the join.
    for (std::size_t tried = 0; !alone && !hints_.empty() && tried < options_.join_parallel; ++tried) {
        if (!hints_.back().empty() && !own_.contains(hints_.back())) places.push_back(hints_.back());
        hints_.pop_back();
    }
    return places;
}

void Joiner::on_few_met(Instant now) {
    if (early_turns_ >= options_.island_turns || std::ranges::none_of(seeds_, is_name)) return;
    at_ = now + options_.join_retry * (1U << early_turns_++);
    next_is_early_ = true;
}

}  // namespace fastreg::gossip
