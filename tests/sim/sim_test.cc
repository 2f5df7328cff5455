// Whole meshes of the shipped cores and stores, in virtual time.
//   FR_SEEDS=500 sim_test     so many runs (60 when unset)
//   FR_FIRST=12 FR_STEP=25    from this seed on, and every 25th: these are the ones with an outage
//   FR_SEED=17 sim_test       one run, every step printed
//   FR_TIMES=1                what each run took
//   FR_MUTANT=3               FR_SEED with this planted defect (mutants/)
#include <doctest/doctest.h>
#include <malloc.h>

#include <chrono>
#include <ctime>
#include <utility>
#include <vector>

#include "base/mutant.h"
#include "tests/sim/campaign.h"
#include "tests/sim/environment.h"
#include "tests/sim/faults.h"

namespace fastreg::sim {

namespace {

/// Disks in memory come and go by the megabyte: keep their pages. A hint; sanitizers have no such knob.
[[maybe_unused]] const bool g_keeps_pages = mallopt(M_MMAP_THRESHOLD, 256 << 20) == 1 &&
                                                      mallopt(M_TRIM_THRESHOLD, 1 << 30) == 1;

}  // namespace

TEST_CASE("meshes keep their promises through every fault, and come right when the faults stop") {
    // The whole product minus sockets: who is in, who has what, which chunk from whom, what is on disk.
    Counts counts;
    if (const auto one = number("FR_SEED", 0); one != 0) {
#ifdef FR_MUTANTS
        active_mutant = static_cast<Mutant>(number("FR_MUTANT", 0));
#endif
        const Outcome outcome = run_seed(one, counts, true);
        for (const auto& [what, times] : counts) {
            std::printf("%8llu %s\n", static_cast<unsigned long long>(times), what.c_str());
        }
        if (outcome.broken) FAIL("FR_SEED=" << one << ": " << *outcome.broken);
        return;
    }
    const std::uint64_t seeds = number("FR_SEEDS", 60);
    const std::uint64_t first = number("FR_FIRST", 1);
    const auto began = std::chrono::steady_clock::now();
    std::uint64_t events = 0;
    double span = 0;
    const std::uint64_t step = number("FR_STEP", 1);
    for (std::uint64_t seed = first; seed < first + seeds * step; seed += step) {
        const auto start = std::clock();
        const Outcome outcome = run_seed(seed, counts, false);
        if (outcome.broken) {
            std::printf("FR_SEED=%llu: %s\n", static_cast<unsigned long long>(seed), outcome.broken->c_str());
        }
        if (number("FR_TIMES", 0) != 0) {
            std::printf("seed %llu: %zu nodes, %.0f virtual seconds, %llu events in %.2f s\n",
                        static_cast<unsigned long long>(seed), outcome.nodes, outcome.virtual_seconds,
                        static_cast<unsigned long long>(outcome.events),
                        static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC);
        }
        std::fflush(stdout);
        if (outcome.broken) FAIL_CHECK("FR_SEED=" << seed << " (" << outcome.nodes << " nodes): " << *outcome.broken);
        events += outcome.events;
        span += outcome.virtual_seconds;
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
    std::printf("%llu seeds, %llu events, %.0f virtual seconds in %.1f s\n", static_cast<unsigned long long>(seeds),
                static_cast<unsigned long long>(events), span, took.count());
    for (const auto& [what, times] : counts) {
        std::printf("%10llu %s\n", static_cast<unsigned long long>(times), what.c_str());
    }
    if (step != 1) return;
    for (const auto sizes : kLargeSizes) {
        INFO(sizes);
        if (seeds >= Plan::kAllSizesIn) CHECK(counts[std::string(sizes)] > 0);
    }
    if (seeds < 60) return;
    // A fault that never strikes tests nothing.
    for (const auto name : kFaultNames) {
        INFO(name);
        CHECK(counts["fault." + std::string(name)] > 0);
    }
    // What a fault leads to now and then only.
    for (const auto name : {"fault.late_frame", "fault.duplicate_frame", "frame.of_version_before", "clock.far_off",
                            "forged.claim", "blackout.struck", "leave.done", "lie.last_chunk_withheld", "pull.owed",
                            "gc.layer_compared", "outage.split", "outage.absence", "outage.death",
                            "fault.wipe_while_away"}) {
        INFO(name);
        if (seeds >= 120) CHECK(counts[name] > 0);
    }
    // Nor does a message that nobody sends.
    constexpr std::pair<int, int> kTypes[] = {{0x10, 0x18}, {0x20, 0x28}, {0x30, 0x36}, {0x40, 0x4c}, {0x60, 0x63}};
    for (const auto& [from, to] : kTypes) {
        for (int type = from; type <= to; ++type) {
            const auto name = to_hex(std::vector{static_cast<std::byte>(type)});
            INFO(name);
            CHECK(counts["frame." + name] > 0);
        }
    }
}

TEST_CASE("one seed is one run") {
    // Without this a failure could not be replayed.
    for (const std::uint64_t seed : {3U, 4U}) {
        Counts counts;
        const Outcome first = run_seed(seed, counts, false);
        const Outcome second = run_seed(seed, counts, false);
        CHECK(first.hash == second.hash);
        CHECK(first.events == second.events);
    }
}

}  // namespace fastreg::sim
