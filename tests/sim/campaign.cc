// The course of a run, and the turns of the clients in it.
#include "tests/sim/campaign.h"

#include "base/log.h"
#include "tests/sim/ending.h"
#include "tests/sim/stage.h"
#include "tests/sim/striker.h"

namespace fastreg::sim {

namespace {

constexpr Duration kFormWithin = 30s;
constexpr Duration kRunMax = 2h;  // twice the longest outage and all waits of the ending
constexpr std::size_t kRushFrom = 4;  // other nodes; a seed offers chunks when three ask for them

Duration slowed(const Stage& stage, Duration wait, Instant end) {
    return wait * stage.plan.slowness(stage.plan.active - (end - stage.world.now()));
}

void client_turn(Stage& stage, Instant end) {
    World& world = stage.world;
    if (world.now() >= end) return;
    stage.clients.act();
    const auto span = static_cast<std::uint64_t>(stage.plan.between_clients.count());
    const Duration wait{static_cast<std::int64_t>(world.rng.below(span * 2))};
    world.after(slowed(stage, wait, end), [&stage, end] { client_turn(stage, end); });
}

void gc_turn(Stage& stage, Instant end) {
    World& world = stage.world;
    if (world.now() >= end) return;
    stage.gc_clients.race();
    const Duration wait{200'000'000 + static_cast<std::int64_t>(world.rng.below(600'000'000))};
    world.after(slowed(stage, wait, end), [&stage, end] { gc_turn(stage, end); });
}

void form(Stage& stage) {
    World& world = stage.world;
    for (std::size_t i = 0; i < stage.nodes.size(); ++i) {
        world.after(Duration{static_cast<std::int64_t>(world.rng.below(500'000'000))}, [&stage, i] { stage.start(i); });
    }
    const Instant late = world.now() + kFormWithin;
    do {
        world.run_for(1s);
        if (world.failure()) return;
        if (world.now() >= late) return world.broken("the mesh does not form: " + stage.invariants.disagreement());
    } while (!stage.all_running() || !stage.invariants.disagreement().empty());
    world.run_for(2s);  // owners compare what they have
}

void run(Stage& stage) {
    World& world = stage.world;
    const Plan& plan = stage.plan;
    world.after(kRunMax, [&world] { world.broken("the run has no end"); });
    form(stage);
    if (world.failure()) return;
    world.note("formed");
    const Instant end = world.now() + plan.active;
    // Before the first fault, so that it comes about in each mesh that is large enough.
    if (plan.gc) stage.clients.push_nothing();
    if (plan.gc) gc_turn(stage, end);
    if (plan.nodes > kRushFrom && !plan.gc) stage.clients.rush(world.rng.below(plan.nodes));
    Striker striker(stage);
    for (const auto& event : plan.events) {
        world.after(event.at, [&striker, fault = event.fault] { striker.strike(fault); });
    }
    if (plan.outage) world.after(plan.outage_from, [&striker] { striker.begin_outage(); });
    client_turn(stage, end);
    world.run_until(end);
    heal(stage);
}

}  // namespace

Outcome run_seed(std::uint64_t seed, Counts& counts, bool print) {
    log::set_level(print ? log::Level::warn : log::Level::off);
    World world(seed, counts, print);
    const Plan plan = Plan::draw(seed, world.rng);
    ++counts[std::string(size_class(plan.nodes))];
    {
        Stage stage(world, plan);
        run(stage);
    }
    for (std::size_t type = 0; type < world.frames.size(); ++type) {
        if (world.frames[type] == 0) continue;
        counts["frame." + to_hex(std::vector{static_cast<std::byte>(type)})] += world.frames[type];
    }
    return {world.failure(), world.hash(), world.events(), seconds_of(Duration{world.now().ns}), plan.nodes};
}

}  // namespace fastreg::sim
