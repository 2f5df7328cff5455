// How a plan is drawn.
#include "tests/sim/faults.h"

#include <algorithm>

#include "base/owners.h"

namespace fastreg::sim {

namespace {

constexpr Duration kEventful = 8s;  // of an outage: its beginning, the end of the grace in it, and its end
constexpr std::uint64_t kBlobInAllMax = 100U << 20U;  // at the end each node has each blob, in memory

Duration below(Duration span, Rng& rng) {
    return Duration{static_cast<std::int64_t>(rng.below(static_cast<std::uint64_t>(span.count())))};
}

Plan draw_short(std::uint64_t seed, Rng& rng) {
    Plan plan;
    const auto size = rng.below(1000);
    plan.nodes = size < 850 ? 3 + rng.below(3) : size < 960 ? 6 + rng.below(5) : 11 + rng.below(8);
    // Each size of 19 to 50 once in 32 such seeds, far ones one after the other; the first of them has 50.
    if (seed % Plan::kLargeEvery == 0) plan.nodes = 19 + (seed / Plan::kLargeEvery * 13 + 18) % 32;
    if (seed % Plan::kHugeEvery == 0) plan.nodes = 200 - (seed / Plan::kHugeEvery + 19) % 20 * 7;
    plan.blob_max = rng.chance(0.03) ? 10U << 20U : rng.chance(0.15) ? 3U << 20U : 500U << 10U;
    plan.blob_max = std::min<std::uint64_t>(plan.blob_max, kBlobInAllMax / plan.nodes);
    plan.latency = Duration{100'000 + static_cast<std::int64_t>(rng.below(3'000'000))};
    plan.rate = 2'000'000 + rng.below(100'000'000);
    plan.active = Duration{8'000'000'000 + static_cast<std::int64_t>(rng.below(12'000'000'000))};
    plan.between_clients = Duration{100'000'000 + static_cast<std::int64_t>(rng.below(300'000'000))};
    bool destroyed = false;
    // Three to six kinds, each up to three times; one run in twenty is calm.
    if (rng.chance(0.05)) return plan;
    for (std::uint64_t kinds = 3 + rng.below(4); kinds > 0;) {
        const auto fault = static_cast<Fault>(rng.below(kDrawnFaults));
        if (destroys(fault) && destroyed) continue;
        destroyed = destroyed || destroys(fault);
        const bool once = destroys(fault) || fault == Fault::loss || fault == Fault::duplication;
        for (std::uint64_t times = once ? 1 : 1 + rng.below(3); times > 0; --times) {
            const auto span = static_cast<std::uint64_t>(plan.active.count());
            plan.events.push_back({Duration{static_cast<std::int64_t>(rng.below(span))}, fault});
        }
        --kinds;
    }
    // One copy of everything: nothing may be lost by a leave, or for want of room, where no disk is.
    if (!destroyed && rng.chance(0.3)) plan.replicas = 1;
    if (plan.replicas == 2 && plan.nodes > 3 && seed % Plan::kThreeCopiesEvery == 0) plan.replicas = 3;
    destroyed = destroyed || plan.replicas == 1;
    // A disk is lost while somebody else is away: the hardest thing for rows.
    if (!destroyed && rng.chance(0.5)) {
        const auto at = static_cast<std::int64_t>(rng.below(static_cast<std::uint64_t>(plan.active.count())));
        const std::array<Fault, 4> away = {Fault::crash, Fault::power_cut, Fault::partition, Fault::one_way_cut};
        plan.events.push_back({Duration{at}, away[rng.below(away.size())]});
        plan.events.push_back({Duration{at + static_cast<std::int64_t>(rng.below(500'000'000))}, Fault::wipe});
    }
    return plan;
}

void add_gc(Plan& plan, Rng& rng) {
    plan.gc = true;
    plan.gc_grace = 300ms + below(2700ms, rng);
    for (std::uint64_t times = rng.below(4); times > 0; --times) {
        plan.events.push_back({below(plan.active, rng), Fault::gc});
    }
}

/// When each eventful time begins. The grace counts from a death, which is seen some seconds late.
std::array<Duration, 3> eventful_times(const Plan& plan) {
    return {Duration{}, plan.outage_from + kDeadOwnerGrace + 5s, plan.active - kEventful};
}

void add_outage(Plan& plan, Outage outage, Rng& rng) {
    plan.outage = outage;
    plan.nodes = 3 + rng.below(6);
    plan.blob_max = std::min<std::uint64_t>(plan.blob_max, 500U << 10U);
    if (outage == Outage::death) plan.replicas = 2;
    plan.outage_from = kEventful / 2 + below(kEventful / 2, rng);
    const Duration least = rng.chance(0.2) ? kStoppingOwnerGrace : kDeadOwnerGrace;
    plan.outage_until = plan.outage_from + least + below(60s, rng);
    plan.active = plan.outage_until + kEventful / 2;
    // Of two parts the larger stamp wins, which is the later write only by right clocks. One member is replaced at a
    // time, and one disk is lost at most. A node of the version before does not say whom it counts as an owner.
    std::erase_if(plan.events, [&](const Plan::Event& event) {
        const Fault fault = event.fault;
        const bool clock = fault == Fault::clock_skew || fault == Fault::clock_jump;
        return (outage == Outage::split ? clock : fault == Fault::old_version) || fault == Fault::clock_drift ||
               fault == Fault::wipe || fault == Fault::leave || (outage == Outage::death && destroys(fault));
    });
    for (auto& event : plan.events) event.at = eventful_times(plan)[rng.below(3)] + below(kEventful, rng);
}

}  // namespace

Plan Plan::draw(std::uint64_t seed, Rng& rng) {
    Plan plan = draw_short(seed, rng);
    if (seed % kGcEvery == 1) add_gc(plan, rng);
    // Which kind does not follow from whether it is a run of garbage collection.
    const auto kind = static_cast<Outage>((seed / kOutageEvery + seed / kOutageEvery / 3) % kOutageNames.size());
    if (seed % kOutageEvery == kOutageEvery / 2) add_outage(plan, kind, rng);
    return plan;
}

bool Plan::cuts_at_the_end() const {
    return std::ranges::any_of(events, [&](const Event& event) {
        const Fault fault = event.fault;
        const bool cuts = fault == Fault::partition || fault == Fault::one_way_cut || fault == Fault::flap ||
                          fault == Fault::pause;
        return cuts && event.at >= active - kEventful;
    });
}

std::int64_t Plan::slowness(Duration at) const {
    const auto within = [at](Duration from) { return at >= from - kEventful / 2 && at < from + kEventful; };
    return !outage || std::ranges::any_of(eventful_times(*this), within) ? 1 : 15;
}

}  // namespace fastreg::sim
