#include "transfer/chain_trust.h"

#include <algorithm>
#include <cstring>

#include "base/chain.h"

namespace fastreg::transfer {
namespace {

bool starts_with(ByteView whole, ByteView prefix) {
    return prefix.empty() || (whole.size() >= prefix.size() &&
                              std::memcmp(whole.data(), prefix.data(), prefix.size()) == 0);
}

/// How many bytes are equal in both; the first `known` are known to be.
std::size_t common_prefix(ByteView a, ByteView b, std::size_t known) {
    const auto skip = static_cast<std::ptrdiff_t>(known);
    const auto stop = std::mismatch(a.begin() + skip, a.end(), b.begin() + skip, b.end());
    return static_cast<std::size_t>(stop.first - a.begin());
}

}  // namespace

ChainTrust::ChainTrust(HashAlg alg, const ChunkGrid& grid)
    : link_(link_size(alg)), count_(grid.count()), whole_size_((grid.count() - 1) * link_) {}

void ChainTrust::set_own(ByteView links) {
    if (links.size() != whole_size_) return;
    adopted_.assign(links.begin(), links.end());
    own_size_ = whole_size_;
    givers_.clear();
    claims_.clear();
}

/// Only at the end of the own links: a link whose start was another's word proves nothing.
bool ChainTrust::refuted_by(ChunkIndex chunk, ByteView end_link) const {
    const std::size_t at = chunk * link_;
    return end_link.size() == link_ && at == own_size_ && at < adopted_.size() &&
           !std::ranges::equal(ByteView(adopted_).subspan(at, link_), end_link);
}

bool ChainTrust::add_own(ChunkIndex chunk, ByteView end_link) {
    const std::size_t at = chunk * link_;
    if (end_link.size() != link_ || at >= whole_size_ || at > adopted_.size()) return true;
    if (refuted_by(chunk, end_link)) {
        give_up(givers_);
        append_own(end_link);
        return false;
    }
    if (at == adopted_.size()) {
        append_own(end_link);
    } else if (at == own_size_) {
        own_size_ += link_;
    }
    if (own_size_ == whole_size_) givers_.clear();
    return true;
}

void ChainTrust::append_own(ByteView end_link) {
    if (own_size_ == adopted_.size()) own_size_ += link_;
    adopted_.insert(adopted_.end(), end_link.begin(), end_link.end());
    adopt();
    forget_objections();
}

void ChainTrust::on_links(const NodeId& giver, bool authority, std::size_t offset, ByteView links) {
    if (own() || !may_give(giver, authority)) return;
    auto claim = std::ranges::find(claims_, giver, &Claim::giver);
    if (claim == claims_.end()) {
        if (claims_.size() >= kClaimsMax) {
            // Room for a better voice; what disagrees with the adopted links goes first.
            const auto worst = std::ranges::find(claims_, false, &Claim::authority);
            if (worst == claims_.end()) return;
            claims_.erase(worst);
        }
        claims_.push_back(Claim{giver, authority, {}});
        claim = std::prev(claims_.end());
    }
    if (authority && !claim->authority) {
        claim->authority = true;
        claim->links.clear();  // these it had only heard itself; now it vouches for all, from the start
        claim->compared = 0;
    }
    if (offset > claim->links.size() || offset % link_ != 0 || links.size() % link_ != 0) return;
    const ByteView said = ByteView(claim->links).subspan(offset);  // unasked, while the question was on its way
    if (offset + links.size() > whole_size_ || !starts_with(links, said)) return;
    links = links.subspan(said.size());
    claim->links.insert(claim->links.end(), links.begin(), links.end());
    if (refuted(*claim) || (whole() && claim->links == adopted_)) claims_.erase(claim);
    adopt();
}

void ChainTrust::on_withdrawn(const NodeId& giver) {
    std::erase_if(claims_, [&](const Claim& claim) { return claim.giver == giver; });
    if (const auto gave = givers_.find(giver); gave != givers_.end()) gave->second = false;
}

void ChainTrust::make_room(const std::function<bool(const NodeId&)>& may_tell_more) {
    std::erase_if(claims_, [&](const Claim& claim) {
        return agreed(claim) == claim.links.size() && !may_tell_more(claim.giver);
    });
}

std::size_t ChainTrust::known_from(const NodeId& giver, bool authority) const {
    const auto claim = std::ranges::find(claims_, giver, &Claim::giver);
    return claim == claims_.end() || (authority && !claim->authority) ? 0 : claim->links.size();
}

ChunkIndex ChainTrust::usable_end() const {
    return whole() ? count_ : static_cast<ChunkIndex>(adopted_.size() / link_);
}

ByteView ChainTrust::start_of(ChunkIndex chunk) const {
    if (chunk == 0) return {};
    return ByteView(adopted_).subspan((chunk - 1) * link_, link_);
}

ByteView ChainTrust::end_of(ChunkIndex chunk) const {
    if (chunk + 1 >= count_) return {};
    return ByteView(adopted_).subspan(chunk * link_, link_);
}

bool ChainTrust::agrees_on(ChunkIndex chunk, ChunkIndex first, ByteView other) const {
    const std::size_t begin = offset_of(chunk == 0 ? 0 : chunk - 1);
    const std::size_t end = std::min<std::size_t>(offset_of(chunk + 1), whole_size_);
    if (!usable(chunk) || begin < offset_of(first) || end > offset_of(first) + other.size()) return false;
    return starts_with(other.subspan(begin - offset_of(first)), links().subspan(begin, end - begin));
}

std::optional<ChunkIndex> ChainTrust::deciding_chunk(ChunkIndex first, ByteView other) const {
    bool parted = false;
    for (ChunkIndex chunk = first; usable(chunk); ++chunk) {
        const bool last = chunk + 1 == count_;
        if (!last && other.size() < link_) break;
        const bool same_end = last || starts_with(other, end_of(chunk));
        if (parted && same_end) return chunk;
        parted = !same_end;
        if (!last) other = other.subspan(link_);
    }
    return {};
}

void ChainTrust::refute(ChunkIndex chunk, const NodeId& winner) {
    if (refuted_.size() == kRefutedMax) refuted_.erase(refuted_.begin());
    // Only the two together are known to be false: liars may have made up the end behind a true start.
    const ByteView both = links().subspan(offset_of(chunk - 1), link_ + end_of(chunk).size());
    refuted_.emplace_back(offset_of(chunk - 1), Bytes(both.begin(), both.end()));
    left_.reset();
    std::erase_if(claims_, [&](const Claim& claim) { return refuted(claim); });
    caught_.erase(winner);
    winner_ = winner;
    drop({});
}

bool ChainTrust::refuted(const Claim& claim) const {
    const auto has = [&](const LinksAt& one) {
        return claim.links.size() > one.first && starts_with(ByteView(claim.links).subspan(one.first), one.second);
    };
    return std::ranges::any_of(refuted_, has) || (left_ && has(*left_));
}

void ChainTrust::drop(const std::map<NodeId, bool>& caught) {
    give_up(caught);
    adopt();
}

void ChainTrust::give_up(const std::map<NodeId, bool>& caught) {
    for (const auto& [giver, authority] : caught) caught_[giver] |= authority;
    std::erase_if(claims_, [&](const Claim& claim) { return caught.contains(claim.giver); });
    keep_own_links();
}

void ChainTrust::keep_own_links() {
    givers_.clear();
    adopted_.resize(own_size_);
    for (Claim& claim : claims_) claim.compared = 0;
    ++generation_;
}

bool ChainTrust::may_give(const NodeId& giver, bool authority) const {
    const auto caught = caught_.find(giver);
    return hears_ && (caught == caught_.end() || (authority && !caught->second));
}

std::size_t ChainTrust::agreed(const Claim& claim) const {
    return common_prefix(claim.links, adopted_, claim.compared);
}

void ChainTrust::compare_claims() {
    for (Claim& claim : claims_) claim.compared = agreed(claim);
}

std::optional<ChainTrust::LinksAt> ChainTrust::parting(ByteView other, std::size_t compared) const {
    const std::size_t at = common_prefix(other, adopted_, compared) / link_ * link_;
    if (at == std::min(other.size(), adopted_.size())) return {};
    const ByteView link = other.subspan(at, link_);
    return LinksAt{at, Bytes(link.begin(), link.end())};
}

ChainTrust::Objection ChainTrust::objection() const {
    Objection strongest = Objection::none;
    std::vector<LinksAt> heard;
    for (const Claim& claim : claims_) {
        const auto parts = parting(claim.links, claim.compared);
        if (!parts || parts->first < own_size_) continue;
        if (claim.authority) return Objection::authority;
        const bool second = std::ranges::contains(heard, *parts);
        strongest = std::max(strongest, second ? Objection::two_voices : Objection::one_voice);
        heard.push_back(*parts);
    }
    return strongest;
}

bool ChainTrust::objects(const NodeId& giver) const {
    const auto claim = std::ranges::find(claims_, giver, &Claim::giver);
    return claim != claims_.end() && parting(claim->links, claim->compared);
}

void ChainTrust::leave(ByteView old_links) {
    left_ = parting(old_links, 0);
    std::erase_if(claims_, [&](const Claim& claim) { return refuted(claim); });
}

void ChainTrust::set_aside() {
    std::erase_if(claims_, [&](const Claim& claim) { return has_all_adopted(claim); });
    winner_.reset();
    keep_own_links();
    adopt();
}

void ChainTrust::hear_nobody() {
    hears_ = false;
    claims_.clear();
    own_size_ = 0;
    give_up({});
}

bool ChainTrust::same_links(ByteView old_links, ChunkIndex chunk) const {
    if (!usable(chunk)) return false;
    const std::size_t begin = chunk == 0 ? 0 : (chunk - 1) * link_;
    const std::size_t end = std::min((chunk + 1) * link_, whole_size_);
    if (old_links.size() < end) return false;
    return std::ranges::equal(old_links.subspan(begin, end - begin),
                              ByteView(adopted_).subspan(begin, end - begin));
}

void ChainTrust::adopt() {
    compare_claims();
    if (whole()) return;
    for (bool grew = true; grew && !whole();) {
        grew = false;
        for (const Claim& a : claims_) {
            if (a.links.size() <= adopted_.size() || !has_all_adopted(a)) continue;
            if (a.authority || a.giver == winner_) {
                givers_[a.giver] = a.authority;
                extend(a.links);
                grew = true;
                break;
            }
            for (const Claim& b : claims_) {
                if (&a == &b || !has_all_adopted(b)) continue;
                const std::size_t of_both = common_prefix(a.links, b.links, adopted_.size()) / link_ * link_;
                if (of_both <= adopted_.size()) continue;
                givers_.try_emplace(a.giver, false);
                givers_.try_emplace(b.giver, b.authority);
                extend(ByteView(a.links).first(of_both));
                grew = true;
                break;
            }
            if (grew) break;
        }
    }
    forget_objections();
}

void ChainTrust::extend(ByteView links) {
    adopted_.insert(adopted_.end(), links.begin() + static_cast<std::ptrdiff_t>(adopted_.size()),
                    links.end());
    compare_claims();
}

void ChainTrust::forget_objections() {
    if (!whole()) return;
    claims_.clear();
    claims_.shrink_to_fit();
}

}  // namespace fastreg::transfer
