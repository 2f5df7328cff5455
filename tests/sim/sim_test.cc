// Whole meshes of the shipped cores and stores, in virtual time.
//   FR_SEEDS=500 sim_test     so many runs (60 when unset)
//   FR_SEED=17 sim_test       one run, every step printed
//   FR_TIMES=1                what each run took
//   FR_MUTANT=3               with this planted defect alone (base/mutant.h)
//   FR_RARE=1                 also the planted defects that take long to be met
#include <doctest/doctest.h>
#include <malloc.h>

#include <chrono>
#include <cstdlib>
#include <ctime>
#include <tuple>
#include <utility>
#include <vector>

#include "base/mutant.h"
#include "tests/sim/campaign.h"
#include "tests/sim/faults.h"
#include "tests/sim/garbage_story.h"
#include "tests/repo/apart_story.h"
#include "tests/sim/losses_story.h"
#include "tests/sim/rows_story.h"

namespace fastreg::sim {

namespace {

std::uint64_t number(const char* name, std::uint64_t otherwise) {
    const char* text = std::getenv(name);
    return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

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
    for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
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
    CHECK(counts["fault.wipe_while_away"] > 0);
    // What a fault leads to now and then only.
    for (const auto name : {"fault.late_frame", "fault.duplicate_frame", "frame.of_version_before", "clock.far_off",
                            "forged.claim", "blackout.struck", "leave.done", "lie.last_chunk_withheld"}) {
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

#ifdef FR_MUTANTS  // a build of rooms as one file each has no plants
TEST_CASE("each planted defect is caught") {
    // A simulator that would not notice is worth nothing. Each of these is one line in one room.
    if ((number("FR_SEEDS", 60) < 60 && number("FR_MUTANT", 0) == 0) || number("FR_SEED", 0) != 0) return;
    constexpr std::pair<Mutant, const char*> kSoon[] = {
        {Mutant::last_chunk_not_held_back, "the last chunk is not held back"},
        {Mutant::acknowledge_before_fsync, "a push is acknowledged before fsync"},
        {Mutant::dead_imported_as_dead, "a death is imported as a death"},
        {Mutant::no_incarnation_check, "incarnations are not compared"},
        {Mutant::write_quorum_of_one, "one owner is enough for a write"},
        {Mutant::read_quorum_of_one, "one owner is enough for a read"},
        {Mutant::link_not_checked, "the link of a chunk is not checked"},
        {Mutant::fsync_dir_left_out, "the directory is not synced"},
        {Mutant::holder_not_announced_to_new_owner, "an owner that starts anew is told of no holder"},
        {Mutant::bad_chunk_not_fetched_again, "a bad chunk is not fetched again"},
        {Mutant::refutation_without_incarnation, "a refutation does not raise the incarnation"},
        {Mutant::tombstone_ignored_by_repair, "a read takes no notice of tombstones"},
        {Mutant::have_before_verified, "a chunk is told of before it is verified"},
        {Mutant::older_row_wins, "of two rows a read takes the older one"},
        {Mutant::silence_unnoticed, "who does not answer is not suspected"},
        {Mutant::new_address_ignored, "a member that has moved keeps its old address"},
        {Mutant::download_never_given_up, "a download without a source is never given up"},
        {Mutant::lost_chunk_not_fetched_again, "a chunk whose link broke is not fetched again"},
        {Mutant::home_forgotten_at_start, "a node that starts forgets what it is a home of"},
        {Mutant::missing_chunk_streamed, "a client is given a chunk that is not here"},
        {Mutant::blob_not_announced, "a new blob is not announced"},
    };
    // These take up to two minutes each.
    constexpr std::pair<Mutant, const char*> kRare[] = {
        {Mutant::sender_blamed_by_hearsay, "a sender is blamed by another one's chain"},
        {Mutant::read_without_deadline, "a read waits for its owners for ever"},
        {Mutant::rows_not_copied, "owners compare their rows and copy none"},
        {Mutant::lost_home_not_replaced, "a home that is gone is not replaced"},
        {Mutant::gc_without_second_look, "one look that finds no link is enough"},
    };
    Counts counts;
    const std::uint64_t only = number("FR_MUTANT", 0);
    std::vector all(std::begin(kSoon), std::end(kSoon));
    if (only != 0 || number("FR_RARE", 0) != 0) {
        all.insert(all.end(), std::begin(kRare), std::end(kRare));
    } else {
        for (const auto& [which, words] : kRare) std::printf("%-48s tried by tools/check --full alone\n", words);
    }
    for (const auto& [which, words] : all) {
        if (only != 0 && only != static_cast<std::uint64_t>(which)) continue;
        active_mutant = which;
        std::optional<std::string> broken;
        std::uint64_t seed = 0;
        // Where nobody collects, no defect of that shows.
        const bool garbage = which >= Mutant::gc_without_second_look;
        while (!broken && seed < 500) {
            if (!garbage || (seed + 1) % Plan::kGcEvery == 1) broken = run_seed(seed + 1, counts, false).broken;
            ++seed;
        }
        active_mutant = Mutant::none;
        INFO(words);
        CHECK(broken);
        CHECK_FALSE(run_seed(seed, counts, false).broken);  // it was the defect
        std::printf("%-48s seed %3llu: %s\n", words, static_cast<unsigned long long>(seed),
                    broken ? broken->c_str() : "NOT CAUGHT");
        std::fflush(stdout);
    }
    // Chance met these in none of 200 runs: stories of their own do.
    constexpr std::tuple<Mutant, const char*, test::Story> kStories[] = {
        {Mutant::new_owner_asks_one, "a new owner of rows asks one of those before it",
         lost_disk_while_another_is_away},
        {Mutant::two_owners_ask_nobody_else, "two owners that return together ask nobody else",
         power_goes_after_two_owners_were_away},
        {Mutant::absence_unnoticed, "a node does not notice that it was away for days",
         deleted_while_one_was_away_for_days},
        {Mutant::views_left_out, "a write ends by the owners that its node knows", repo::test::writer_has_not_heard},
        {Mutant::views_left_out, "a read ends by the owners that its node knows", repo::test::reader_has_not_heard},
        {Mutant::unready_owner_counts, "an owner that copies still counts for a write",
         repo::test::new_owner_copies_still},
        {Mutant::unsealed_voice_heard, "a new owner hears who does not count it", repo::test::heard_who_has_not_heard},
        {Mutant::counts_fewer_ignored, "a node that has met one of two reads alone", repo::test::met_one_of_two},
        {Mutant::standing_still_unnoticed, "a node that stood still goes on as an owner", repo::test::stood_still},
        {Mutant::stamp_not_raised, "a write is not stamped anew over a later one", tag_of_a_clock_that_is_ahead},
        {Mutant::row_told_durable_too_early, "an owner acknowledges a row before its disk does",
         power_goes_after_a_tag},
        {Mutant::home_told_before_durable, "a home says so before its copy is durable", pusher_is_lost_and_power_goes},
        {Mutant::file_trusted_after_power_cut, "a file that was not synced is trusted after a loss of power",
         power_goes_after_a_pull},
        {Mutant::partial_trusted_after_power_cut, "so are the chunks of a download", power_goes_during_a_pull},
        {Mutant::homes_make_room, "homes make room", full_store_pulls},
        {Mutant::room_not_asked, "a store does not look for room", full_store_pulls},
        {Mutant::copy_let_go_unasked, "who leaves lets go of a copy and asks nobody", only_holder_leaves},
        {Mutant::left_before_handed_off, "a node leaves before it has handed off", only_holder_leaves},
        {Mutant::grace_of_owners_left_out, "an owner that dies is none any more at once",
         owner_dies_after_another_missed_a_tag},
        {Mutant::touch_not_stamped, "a home does not note who asks for a blob", pushed_again_during_a_look},
        {Mutant::gc_takes_the_directorys_word, "a push takes the directory's word for a home",
         named_home_is_about_to_collect},
        {Mutant::gc_hears_one_owner, "one owner is enough to collect by", owner_with_the_link_is_not_heard},
        {Mutant::gc_forgets_who_is_away, "two members that are away hold nothing back", owners_with_the_link_are_away},
    };
    for (const auto& [which, words, story] : kStories) {
        if (only != 0 && only != static_cast<std::uint64_t>(which)) continue;
        active_mutant = which;
        test::Broken broken;
        std::uint64_t seed = 0;
        while (!broken && seed < 6) broken = story(++seed);
        active_mutant = Mutant::none;
        INFO(words);
        CHECK(broken);
        CHECK_FALSE(story(seed));  // it was the defect
        std::printf("%-48s story %llu: %s\n", words, static_cast<unsigned long long>(seed),
                    broken ? broken->c_str() : "NOT CAUGHT");
    }
}
#endif

TEST_CASE("one seed is one run") {
    // Without this a failure could not be replayed.
    for (const std::uint64_t seed : {3, 4}) {
        Counts counts;
        const Outcome first = run_seed(seed, counts, false);
        const Outcome second = run_seed(seed, counts, false);
        CHECK(first.hash == second.hash);
        CHECK(first.events == second.events);
    }
}

}  // namespace fastreg::sim
