// Planted defects, so that the simulator can prove that it would notice them. Each is one line in one
// room. In every build but the simulator's own, mutant() is a constant and the line is not there.
#pragma once

#include <cstdint>

namespace fastreg {

enum class Mutant : std::uint8_t {
    none,
    last_chunk_not_held_back,
    acknowledge_before_fsync,
    dead_imported_as_dead,
    no_incarnation_check,
    write_quorum_of_one,
    read_quorum_of_one,
    link_not_checked,
    fsync_dir_left_out,
    tombstone_ignored_by_repair,
    holder_not_announced_to_new_owner,
    bad_chunk_not_fetched_again,
    refutation_without_incarnation,
    have_before_verified,
    new_owner_asks_one,
    two_owners_ask_nobody_else,
    older_row_wins,
    views_left_out,
    unready_owner_counts,
    unsealed_voice_heard,
    counts_fewer_ignored,
    standing_still_unnoticed,
    absence_unnoticed,
    stamp_not_raised,
    row_told_durable_too_early,
    home_told_before_durable,
    file_trusted_after_power_cut,
    partial_trusted_after_power_cut,
    homes_make_room,
    room_not_asked,
    copy_let_go_unasked,
    left_before_handed_off,
    grace_of_owners_left_out,
    silence_unnoticed,
    new_address_ignored,
    sender_blamed_by_hearsay,
    download_never_given_up,
    lost_chunk_not_fetched_again,
    read_without_deadline,
    rows_not_copied,
    lost_home_not_replaced,
    home_forgotten_at_start,
    missing_chunk_streamed,
    blob_not_announced,
    gc_without_second_look,
    touch_not_stamped,
    gc_hears_one_owner,
    gc_takes_the_directorys_word,
    gc_forgets_who_is_away,
};

#ifdef FR_MUTANTS
/// The one that is switched on; the simulator runs on one thread.
inline Mutant active_mutant = Mutant::none;
[[nodiscard]] inline bool mutant(Mutant which) { return which == active_mutant; }
#else
[[nodiscard]] constexpr bool mutant(Mutant) { return false; }
#endif

}  // namespace fastreg
