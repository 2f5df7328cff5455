#include "gossip/suspicion.h"

#include <algorithm>
#include <cmath>
#include <tuple>

namespace fastreg::gossip {

std::pair<Duration, Duration> Suspicions::range(const Options& options, std::size_t live) {
    const double scale = std::max(1.0, std::log10(std::max(1.0, static_cast<double>(live))));
    const auto millis = options.suspicion_mult * scale *
                        static_cast<double>(millis_of(options.probe_interval));
    const Duration min = std::chrono::milliseconds(std::llround(millis));
    return {min, min * options.suspicion_max_mult};
}

void Suspicions::start(Instant now, NodeId subject, NodeId accuser, std::size_t live) {
    cancel(subject);
    Clock clock;
    clock.begin = now;
    std::tie(clock.min, clock.max) = range(options_, live);
    // With too few members to confirm, waiting for confirmations would only be slow.
    clock.wanted = live >= options_.suspicion_confirmations + 2 ? options_.suspicion_confirmations : 0;
    clock.end = now + (clock.wanted == 0 ? clock.min : clock.max);
    clock.retell = now + clock.min / 2;
    clock.accusers.push_back(accuser);
    order_.emplace(clock.end, subject);
    retellings_.emplace(clock.retell, subject);
    clocks_.emplace(subject, std::move(clock));
}

bool Suspicions::confirm(Instant now, NodeId subject, NodeId accuser) {
    const auto found = clocks_.find(subject);
    if (found == clocks_.end()) return false;
    Clock& clock = found->second;
    const bool enough = clock.accusers.size() > clock.wanted;
    if (enough || std::find(clock.accusers.begin(), clock.accusers.end(), accuser) !=
                      clock.accusers.end()) {
        return false;
    }
    const auto confirmations = static_cast<double>(clock.accusers.size());  // the first is no confirmation
    clock.accusers.push_back(accuser);
    const double fraction = std::log(confirmations + 1) / std::log(clock.wanted + 1.0);
    const double millis = static_cast<double>(millis_of(clock.max)) -
                          fraction * static_cast<double>(millis_of(clock.max - clock.min));
    const Duration span = std::max<Duration>(clock.min, std::chrono::milliseconds(std::llround(millis)));
    order_.erase({clock.end, subject});
    clock.end = std::max(now, clock.begin + span);
    order_.emplace(clock.end, subject);
    return true;
}

void Suspicions::cancel(NodeId subject) {
    const auto found = clocks_.find(subject);
    if (found == clocks_.end()) return;
    order_.erase({found->second.end, subject});
    retellings_.erase({found->second.retell, subject});
    clocks_.erase(found);
}

std::vector<NodeId> Suspicions::expired(Instant now) {
    std::vector<NodeId> over;
    while (!order_.empty() && order_.begin()->first <= now) {
        over.push_back(order_.begin()->second);
        cancel(over.back());
    }
    return over;
}

Instant Suspicions::next_deadline() const {
    return order_.empty() ? Instant::never() : order_.begin()->first;
}

bool Suspicions::is_ripe(Instant now, NodeId subject) const {
    const auto found = clocks_.find(subject);
    return found != clocks_.end() && now >= found->second.begin + found->second.min / 2;
}

std::vector<Suspicions::Standing> Suspicions::to_retell(Instant now) {
    std::vector<Standing> due;
    while (next_retelling() <= now) {
        const NodeId subject = retellings_.extract(retellings_.begin()).value().second;
        Clock& clock = clocks_.at(subject);
        clock.retell = now + clock.min;
        retellings_.emplace(clock.retell, subject);
        due.push_back({subject, clock.accusers.front()});
    }
    return due;
}

Instant Suspicions::next_retelling() const {
    return retellings_.empty() ? Instant::never() : retellings_.begin()->first;
}

void Suspicions::postpone(Instant now, Duration slept) {
    order_.clear();
    for (auto& [subject, clock] : clocks_) {
        const Duration missed = std::min(slept, now - clock.begin);
        clock.begin = clock.begin + missed;
        clock.end = clock.end + missed;
        order_.emplace(clock.end, subject);
    }
}

}  // namespace fastreg::gossip
