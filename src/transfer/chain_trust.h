// Which digest chain of one blob to believe, and who is to blame when it proves wrong. A claim is adopted
// at once from a node that had to make it itself (a complete holder, the one that fetches from
// upstream), else where two claims agree (docs/PROTOCOL.md, "Chain"). A value inside the core.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/digest.h"
#include "base/grid.h"
#include "base/ids.h"

namespace fastreg::transfer {

class ChainTrust {
  public:
    ChainTrust() = default;
    ChainTrust(HashAlg alg, const ChunkGrid& grid);

    /// The store's own, or links of the own upstream fetch: never doubted.
    void set_own(ByteView links);
    /// S_(chunk+1) of the own fetch; ignored unless its start is known. False when it refutes adopted links: these are
    /// then dropped and their givers caught, and the own ones stand.
    bool add_own(ChunkIndex chunk, ByteView end_link);
    [[nodiscard]] bool refuted_by(ChunkIndex chunk, ByteView end_link) const;

    /// Links of a claim from byte `offset` on; ignored unless they continue what this giver said, or
    /// the giver may not give. `authority`: adopted without a second voice.
    void on_links(const NodeId& giver, bool authority, std::size_t offset, ByteView links);
    /// The giver has withdrawn chunks: it vouches for nothing that it said, and is heard from the start again.
    void on_withdrawn(const NodeId& giver);
    /// The byte from which this giver is to be asked on: the first, when it has become an authority since it spoke.
    [[nodiscard]] std::size_t known_from(const NodeId& giver, bool authority) const;
    /// Not one that was caught; but who only passed links on may have been deceived, and is heard once it vouches.
    [[nodiscard]] bool may_give(const NodeId& giver, bool authority) const;
    /// False when the links of another node that only passes them on would push out those of an earlier one.
    [[nodiscard]] bool has_room() const { return claims_.size() < kClaimsMax; }
    /// Frees the places of claims that have nothing but adopted links, where their givers have no more to tell.
    void make_room(const std::function<bool(const NodeId&)>& may_tell_more);
    /// Chunks before this index can be checked; the grid's count when the chain is whole.
    [[nodiscard]] ChunkIndex usable_end() const;
    [[nodiscard]] bool usable(ChunkIndex chunk) const { return chunk < usable_end(); }
    [[nodiscard]] bool whole() const { return adopted_.size() == whole_size_; }
    [[nodiscard]] bool own() const { return own_size_ == whole_size_; }
    [[nodiscard]] std::size_t whole_size() const { return whole_size_; }
    [[nodiscard]] std::size_t own_size() const { return own_size_; }
    /// Adopted links, from S_1 on.
    [[nodiscard]] ByteView links() const { return adopted_; }
    /// S_chunk; empty for chunk 0.
    [[nodiscard]] ByteView start_of(ChunkIndex chunk) const;
    /// S_(chunk+1); empty for the last chunk.
    [[nodiscard]] ByteView end_of(ChunkIndex chunk) const;

    /// Where end_of(chunk) is among the links, in bytes.
    [[nodiscard]] std::uint32_t offset_of(ChunkIndex chunk) const { return static_cast<std::uint32_t>(chunk * link_); }

    // Against `other`, links of another node from the end of chunk `first` on.
    /// It has the same ones before and behind the chunk.
    [[nodiscard]] bool agrees_on(ChunkIndex chunk, ChunkIndex first, ByteView other) const;
    /// The first chunk that begins at different links and ends in the same one, or in the digest. Short of a collision
    /// of the hash there are bytes for only one of the two.
    [[nodiscard]] std::optional<ChunkIndex> deciding_chunk(ChunkIndex first, ByteView other) const;
    /// `winner` had bytes for that chunk by its links. The adopted ones are given up, no claim with the same two
    /// around that chunk is heard again, and that of the winner needs no second voice.
    void refute(ChunkIndex chunk, const NodeId& winner);

    /// Who gave the adopted links, and whether as an authority; empty when they are own.
    [[nodiscard]] const std::map<NodeId, bool>& givers() const { return givers_; }
    /// Gives up the adopted chain. For those `caught` see may_give(); another claim may be adopted.
    void drop(const std::map<NodeId, bool>& caught);
    /// Whose claims differ from the adopted links, where these are not own. Two voices differ by the same link.
    enum class Objection { none, one_voice, two_voices, authority };
    [[nodiscard]] Objection objection() const;
    [[nodiscard]] bool objects(const NodeId& giver) const;
    /// If the chain is whole.
    void forget_objections();
    /// Prefers the claims that contradict the adopted links; nobody is caught.
    void set_aside();
    /// The chain that the adopted one has replaced is not heard until hear_again(): many may still go by it.
    void leave(ByteView old_links);
    void hear_again() { left_.reset(); }
    [[nodiscard]] bool has_left() const { return left_.has_value(); }
    /// Forgets all links, own ones too, and hears no claim any more.
    void hear_nobody();
    /// Grows when adopted links are given up.
    [[nodiscard]] std::uint32_t generation() const { return generation_; }
    /// True when both links of the chunk are the same in `old_links` as in the adopted ones.
    [[nodiscard]] bool same_links(ByteView old_links, ChunkIndex chunk) const;

  private:
    struct Claim {
        NodeId giver;
        bool authority = false;
        Bytes links;
        /// At least so many bytes of them are the adopted ones. While a chain grows, claims are looked at after every
        /// event, and that of 100 GB has 760 KB.
        std::size_t compared = 0;
    };
    using LinksAt = std::pair<std::size_t, Bytes>;  // by their offset
    static constexpr std::size_t kClaimsMax = 4;
    static constexpr std::size_t kRefutedMax = 16;

    void give_up(const std::map<NodeId, bool>& caught);
    [[nodiscard]] bool refuted(const Claim& claim) const;
    /// Bytes at its start that are the adopted ones.
    [[nodiscard]] std::size_t agreed(const Claim& claim) const;
    [[nodiscard]] bool has_all_adopted(const Claim& claim) const { return agreed(claim) == adopted_.size(); }
    /// Its first link that is not the adopted one, behind the `compared` bytes that are.
    [[nodiscard]] std::optional<LinksAt> parting(ByteView other, std::size_t compared) const;
    void compare_claims();
    void keep_own_links();
    void adopt();
    void append_own(ByteView end_link);
    void extend(ByteView links);

    std::size_t link_ = 32;
    ChunkIndex count_ = 1;
    std::size_t whole_size_ = 0;
    Bytes adopted_;
    std::size_t own_size_ = 0;
    std::map<NodeId, bool> givers_;
    std::map<NodeId, bool> caught_;  // and whether as an authority
    std::vector<Claim> claims_;
    std::vector<LinksAt> refuted_;
    std::optional<LinksAt> left_;  // the first in which the chain that was left differs
    std::optional<NodeId> winner_;
    std::uint32_t generation_ = 0;
    bool hears_ = true;
};

}  // namespace fastreg::transfer
