// Mutants (base/mutant.h) that chance met in none of 200 runs of the campaign: a story of its own catches each.
#include <doctest/doctest.h>

#include <tuple>

#include "base/mutant.h"
#include "tests/repo/apart_story.h"
#include "tests/sim/environment.h"
#include "tests/sim/garbage_story.h"
#include "tests/sim/losses_story.h"
#include "tests/sim/rows_story.h"

namespace fastreg::sim {

TEST_CASE("each planted defect that chance does not meet is caught by a story") {
    if (!mutants_wanted()) return;
    const std::uint64_t only = number("FR_MUTANT", 0);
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
        const std::uint64_t told = story == pusher_is_lost_and_power_goes ? 24 : 6;  // by its own test
        while (!broken && seed < told) broken = story(++seed);
        active_mutant = Mutant::none;
        INFO(words);
        CHECK(broken);
        CHECK_FALSE(story(seed));  // it was the defect
        std::printf("%-48s story %llu: %s\n", words, static_cast<unsigned long long>(seed),
                    broken ? broken->c_str() : "NOT CAUGHT");
    }
}

}  // namespace fastreg::sim
