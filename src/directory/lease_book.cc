#include "directory/lease_book.h"

#include <algorithm>
#include <tuple>

namespace fastreg::directory {
namespace {

/// A member that lies, or sees less than others, must not keep a thing from them for long.
constexpr Duration most_of(wire::Told told) {
    return told == wire::Told::missing ? Duration(10s) : told == wire::Told::not_now ? Duration(5min) : Duration(1h);
}

constexpr std::uint64_t next_fence(std::uint64_t fence) { return std::min(fence + 1, wire::kFenceMax); }

/// A registry that wants to be left alone wants that for all of its repositories.
wire::LeaseScope reach_of(wire::Told told, wire::LeaseScope scope) {
    if (told == wire::Told::not_now) scope.repository = 0;
    return scope;
}

void erase_over(Instant now, auto& entries) {
    std::erase_if(entries, [now](const auto& entry) { return entry.second.until <= now; });
}

}  // namespace

const LeaseBook::Lease* LeaseBook::live(Instant now, const Shelf& shelf, const Digest& subject) {
    const auto at = shelf.find(subject);
    return at != shelf.end() && at->second.until > now ? &at->second : nullptr;
}

bool LeaseBook::hangs(Instant now, const Lease& lease, const Terms& terms) const {
    const bool accused = terms.stalled && !terms.holds && terms.fence == lease.terms.fence;
    const bool has_ended = lease.renewed && !lease.terms.holds;
    // Without a fence it may ask an owner of higher rank first, and patiently.
    const Duration on_its_way = time_in_line_ + (lease.fenced ? Duration{} : options_.confirm_timeout);
    return accused && !has_ended && now >= std::max(lease.asked, woke_) + on_its_way + options_.renewal_overdue;
}

bool LeaseBook::yields(const Lease& lease, const Terms& terms) {
    const bool accused = terms.unserved && !terms.holds && terms.fence == lease.terms.fence;
    return accused && lease.terms.holds && lease.terms.yields_at && terms.first >= *lease.terms.yields_at;
}

bool LeaseBook::is_outpaced(const Lease& lease, const Terms& terms) {
    return terms.quicker && !terms.holds && terms.fence == lease.terms.fence && lease.terms.holds;
}

std::optional<Word> LeaseBook::word_for(Instant now, const Digest& subject, wire::LeaseScope scope) const {
    for (const wire::LeaseScope about : {scope, reach_of(wire::Told::not_now, scope)}) {
        const auto at = words_.find({subject, about});
        if (at != words_.end() && at->second.until > now) return Word{at->second.told, at->second.until - now};
    }
    return std::nullopt;
}

LeaseBook::Verdict LeaseBook::judge(Instant now, const NodeId& asker, const Digest& subject, Terms terms) {
    if (const Lease* front = live(now, in_order_, subject); front && terms.is_range()) {
        if (terms.first <= front->terms.first) return {front->holder, front->terms.fence, true};
    }
    Shelf& shelf = terms.is_range() ? ranges_ : in_order_;
    bool succeeds = false;
    if (const Lease* other = live(now, shelf, subject); other && other->holder != asker) {
        // This owner is new, and gave it to a newcomer before it heard of the one that has come further.
        const bool newcomer = !other->renewed && !other->succeeds;
        const bool ahead = newcomer && terms.holds && !terms.stalled && terms.first > other->terms.first;
        if (ahead) terms.fence = std::max(terms.fence, next_fence(other->terms.fence));
        // Two owners gave it while they were apart: each of them chooses the same of the two.
        const bool later = terms.holds && std::tie(terms.fence, asker) > std::tie(other->terms.fence, other->holder);
        succeeds = yields(*other, terms) || is_outpaced(*other, terms);
        if (!later && !succeeds && !hangs(now, *other, terms)) {
            return {.holder = other->holder,
                    .fence = other->terms.fence,
                    .first = terms.holds ? other->terms.first : 0,
                    .succeeds = terms.holds && other->succeeds};
        }
    }
    if (const auto word = word_for(now, subject, terms.scope)) return {.holder = {}, .word = *word};
    // The fetch in order waits for nobody: a range that it has come to is its own again.
    if (const auto range = ranges_.find(subject); range != ranges_.end() && !terms.is_range()) {
        if (range->second.terms.first <= terms.first) range->second.until = now;
    }
    const Verdict verdict = grant(now, shelf, asker, subject, terms);
    if (succeeds) shelf.at(subject).succeeds = true;
    return verdict;
}

LeaseBook::Verdict LeaseBook::grant(Instant now, Shelf& shelf, const NodeId& asker, const Digest& subject,
                                    Terms terms) {
    const auto at = shelf.find(subject);
    const Lease before = at == shelf.end() ? Lease{} : at->second;
    const bool its_own = before.holder == asker && (terms.holds || before.until > now);
    const bool fenced = terms.holds && terms.fence > 0;
    const bool from_another_owner = terms.holds && terms.fence >= before.terms.fence;
    terms.fence = std::max(terms.fence, before.terms.fence);
    if ((!its_own && !from_another_owner) || terms.fence == 0) terms.fence = next_fence(terms.fence);
    // Without progress it runs out, and is the stalled one's only until somebody else asks.
    const Instant until = its_own && terms.stalled ? before.until : now + lifetime(terms);
    if (at != shelf.end() || has_room_for_lease(now)) {
        shelf[subject] = {asker, until, terms, its_own || terms.holds, now, its_own && before.succeeds, fenced};
    }
    return {asker, terms.fence};
}

/// One that is never renewed has to last for a read and a write of rows: the turn at immutable tags rests on that.
Duration LeaseBook::lifetime(const Terms& terms) const {
    return options_.lease_lifetime + (terms.holds ? Duration{} : 2 * time_in_line_);
}

bool LeaseBook::has_room_for_lease(Instant now) {
    const auto has_room = [this] { return in_order_.size() + ranges_.size() < options_.leases_max; };
    if (has_room()) return true;
    erase_over(now, in_order_);
    erase_over(now, ranges_);
    return has_room();
}

bool LeaseBook::has_room_for_word(Instant now) {
    if (words_.size() >= options_.words_max) erase_over(now, words_);
    return words_.size() < options_.words_max;
}

void LeaseBook::give_back(Instant now, const NodeId& from, const Digest& subject, const Terms& terms, Word word) {
    const bool told = word.told != wire::Told::nothing;
    const WordKey key{subject, reach_of(word.told, terms.scope)};
    Shelf& shelf = terms.is_range() ? ranges_ : in_order_;
    if (const auto at = shelf.find(subject); at != shelf.end()) {
        Lease& lease = at->second;
        const bool named = lease.holder == from && (!terms.holds || terms.fence >= lease.terms.fence);
        const bool answered = told && !lease.terms.holds && reach_of(word.told, lease.terms.scope) == key.second;
        if (named || answered) lease = {{}, now, lease.terms};
    }
    if (told && (words_.contains(key) || has_room_for_word(now))) {
        words_[key] = {word.told, now + std::min(word.lives, most_of(word.told))};
    }
}

void LeaseBook::on_gone(const NodeId& node) {
    for (Shelf* shelf : {&in_order_, &ranges_}) {
        for (auto& [subject, lease] : *shelf) {
            if (lease.holder == node) lease = {{}, Instant{}, lease.terms};
        }
    }
}

void LeaseBook::on_unreachable(Instant now, const NodeId& node) {
    for (Shelf* shelf : {&in_order_, &ranges_}) {
        for (auto& [subject, lease] : *shelf) {
            if (lease.holder != node) continue;
            const Duration left = lease.renewed ? options_.renewed_after_link : options_.lease_after_link;
            lease.until = std::min(lease.until, now + left);
        }
    }
}

}  // namespace fastreg::directory
