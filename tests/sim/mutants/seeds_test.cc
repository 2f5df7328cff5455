// A simulator that would not notice is worth nothing. Each mutant is one line in one room (base/mutant.h), and one of
// the first 500 seeds of the campaign breaks a promise with it.
//   FR_MUTANT=3 sim_test -tc='each planted*'     this one alone
//   FR_RARE=1                                    also those that take long to be met
#include <doctest/doctest.h>

#include <utility>
#include <vector>

#include "base/mutant.h"
#include "tests/sim/campaign.h"
#include "tests/sim/environment.h"
#include "tests/sim/faults.h"

namespace fastreg::sim {

TEST_CASE("each planted defect is caught by a seed") {
    if (!mutants_wanted()) return;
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
}

}  // namespace fastreg::sim
