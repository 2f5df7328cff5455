// Which chunk of a blob its first source offers next: each one once, in index order; of several whole copies each its
// own share first; again what its first taker has not passed on; and at the end once more what few have. The rules are
// in docs/PROTOCOL.md, "Transfer". "Takers" are the nodes that download the blob from here. A value.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/chunk_map.h"
#include "base/ids.h"
#include "base/instant.h"
#include "transfer/keepers.h"

namespace fastreg::transfer {

class FirstCopies {
  public:
    FirstCopies() = default;
    explicit FirstCopies(ChunkIndex count) : given_(count) {}

    /// Copies are counted from one to the other, and only then may what takes or tells of copies be called.
    void begin_pass();
    void end_pass();
    /// What has left so far was of a wrong chain.
    void on_refuted();

    /// A taker knows of `seeds` whole copies, of which this one is number `place`. Who knows of most is believed.
    void on_place(std::uint32_t seeds, std::uint32_t place);
    void forget_place();

    /// One of so many takers had it when the pass began.
    void on_old_copy(ChunkIndex chunk, std::size_t takers);
    /// One has got it since, and has `of_taker` chunks with it.
    void on_copy(ChunkIndex chunk, std::size_t takers, ChunkIndex of_taker);
    void on_copy_gone(ChunkIndex chunk);
    /// It was offered or served, or another member has it.
    void on_given(ChunkIndex chunk) { given_.set(chunk); }
    /// Its offer came to nothing.
    void on_not_taken(ChunkIndex chunk);
    /// That node has it first, or will soon.
    void watch(Instant now, ChunkIndex chunk, const NodeId& taker);
    /// Its second copy goes out from here, and must not count as passed on by who had the first.
    void on_given_again(ChunkIndex chunk, Keepers& keepers);

    /// For a taker that `has` some, of those that are `here`. `pass_on_within`: see OfferPace.
    [[nodiscard]] std::optional<ChunkIndex> next(Instant now, const ChunkMap& here, const ChunkMap& has,
                                                 std::optional<Duration> pass_on_within, Keepers& keepers);
    /// When there is nothing else to send: the first that few of so many takers have, once unless a copy goes or it
    /// has two at most. Those few may be mute or gone, and at the end all would queue here for it.
    [[nodiscard]] std::optional<ChunkIndex> next_scarce(const ChunkMap& has, std::size_t takers);

    [[nodiscard]] bool all_given() const { return given_.full(); }
    [[nodiscard]] unsigned copies(ChunkIndex chunk) const { return copies_[chunk]; }
    [[nodiscard]] bool taken_after(ChunkIndex chunk, Instant when) const;
    /// When its first taker had it, if it is watched, and has just two copies.
    [[nodiscard]] std::optional<Instant> first_of_two(ChunkIndex chunk) const;
    /// Of the chunks that are still watched.
    [[nodiscard]] std::optional<Instant> last_taken() const;

  private:
    struct Taken {
        ChunkIndex chunk = 0;
        NodeId by;
        Instant at;
    };

    [[nodiscard]] std::optional<ChunkIndex> next_kept(Instant taken_by, const ChunkMap& has, Keepers& keepers);
    [[nodiscard]] std::optional<ChunkIndex> next_new(const ChunkMap& here, const ChunkMap& has) const;
    [[nodiscard]] bool is_own_share(ChunkIndex chunk) const { return chunk % seeds_ == place_; }

    std::uint32_t seeds_ = 1;
    std::uint32_t place_ = 0;
    ChunkMap given_;
    ChunkMap settled_;                   // by next_scarce(): given once more, or found at many
    std::vector<std::uint16_t> copies_;  // among the takers
    std::deque<Taken> watched_;          // served, and maybe never passed on
};

}  // namespace fastreg::transfer
