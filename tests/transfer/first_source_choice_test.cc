// What a stalled node asks of a first source.
#include "transfer/first_source_choice.h"

#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("a first source is asked for a chunk of the second half, else of the first; never for one without links") {
    ChunkPicker picker{8};
    ChunkMap has(8);
    has.set_all();
    Rng rng(1);
    const FirstSourceChoice choice{{}, picker, 2};
    CHECK(choice.chunk_of(has, rng) == 1U);
    picker.close(1);
    CHECK(choice.chunk_of(has, rng) == 0U);
    picker.close(0);
    CHECK_FALSE(choice.chunk_of(has, rng));
}

TEST_CASE("of two first sources the one whose refusal is older is asked") {
    ChunkPicker picker{8};
    const FirstSourceChoice choice{Instant{100'000'000'000}, picker, 8};
    Peer earlier{node(1)};
    Peer later{node(2)};
    earlier.on_refusal(choice.now - 2s);
    later.on_refusal(choice.now - 1s);
    CHECK(choice.prefers(later, nullptr));
    CHECK(choice.prefers(earlier, &later));
    CHECK_FALSE(choice.prefers(later, &earlier));
}

}  // namespace fastreg::transfer
