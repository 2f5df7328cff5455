#include "gossip/prober.h"

#include <algorithm>

namespace fastreg::gossip {

void ProbeRing::add(Number number, Rng& rng) {
    if (number >= known_.size()) {
        known_.resize(number + 1);
        in_round_.resize(number + 1);
    }
    if (known_[number]) return;
    known_[number] = true;
    ++size_;
    if (in_round_[number]) return;  // came back
    in_round_[number] = true;
    const auto place = at_ + static_cast<std::size_t>(rng.below(round_.size() - at_ + 1));
    round_.insert(round_.begin() + static_cast<std::ptrdiff_t>(place), number);
}

void ProbeRing::remove(Number number) {
    if (number >= known_.size() || !known_[number]) return;
    known_[number] = false;
    --size_;
}

void ProbeRing::forget(Number number) {
    remove(number);
    if (number >= in_round_.size() || !in_round_[number]) return;
    in_round_[number] = false;
    const auto found = std::find(round_.begin(), round_.end(), number);
    if (found - round_.begin() < static_cast<std::ptrdiff_t>(at_)) --at_;
    round_.erase(found);
}

std::optional<ProbeRing::Number> ProbeRing::next(Rng& rng) {
    if (size_ == 0) return std::nullopt;
    for (;;) {
        if (at_ == round_.size()) {
            round_.clear();
            for (Number number = 0; number < known_.size(); ++number) {
                if (known_[number]) round_.push_back(number);
            }
            in_round_ = known_;
            rng.shuffle(round_);
            at_ = 0;
        }
        const Number number = round_[at_++];
        if (known_[number]) return number;
    }
}

bool Prober::probing(NodeId target) const {
    return std::any_of(probes.begin(), probes.end(),
                       [&](const auto& item) { return item.second.target == target; });
}

void Prober::call_off(NodeId target) {
    std::erase_if(probes, [&](const auto& item) { return item.second.target == target; });
}

Instant Prober::next_deadline() const {
    Instant next = Instant::never();
    for (const auto& [sequence, probe] : probes) next = std::min(next, probe.deadline);
    for (const auto& [sequence, forward] : forwards) {
        next = std::min({next, forward.nack_at, forward.end});
    }
    return next;
}

void Prober::postpone(Duration slept) {
    for (auto& [sequence, probe] : probes) probe.deadline = probe.deadline + slept;
    for (auto& [sequence, forward] : forwards) {
        forward.nack_at = forward.nack_at + slept;
        forward.end = forward.end + slept;
    }
}

}  // namespace fastreg::gossip
