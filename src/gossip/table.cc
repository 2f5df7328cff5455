#include "gossip/table.h"

#include <algorithm>

namespace fastreg::gossip {

Rank rank_of(const Member& member) {
    return {member.boot_epoch, member.incarnation, member.state};
}

void PickList::remove(Records::Number number) {
    const auto found = std::find(numbers_.begin(), numbers_.end(), number);
    if (found == numbers_.end()) return;
    *found = numbers_.back();
    numbers_.pop_back();
}

std::vector<NodeId> PickList::ids() const {
    std::vector<NodeId> ids;
    ids.reserve(numbers_.size());
    for (const Records::Number number : numbers_) ids.push_back(records_->id_of(number));
    return ids;
}

std::vector<NodeId> PickList::pick(Rng& rng, std::size_t count,
                                   const std::function<bool(const NodeId&)>& fits) const {
    std::vector<NodeId> picked;
    if (numbers_.empty() || count == 0) return picked;
    if (numbers_.size() <= 4 * count + 32) {
        picked = ids();
        std::erase_if(picked, [&](const NodeId& id) { return !fits(id); });
        rng.shuffle(picked);
        if (picked.size() > count) picked.resize(count);
        return picked;
    }
    for (std::size_t tries = 6 * count + 32; tries > 0 && picked.size() < count; --tries) {
        const NodeId id = records_->id_of(numbers_[static_cast<std::size_t>(rng.below(numbers_.size()))]);
        if (!std::ranges::contains(picked, id) && fits(id)) {
            picked.push_back(id);
        }
    }
    return picked;
}

Table::Table(Member self, std::shared_ptr<Records> records)
    : records_(records ? std::move(records) : std::make_shared<Records>()),
      self_(self.id),
      reachable_(*records_),
      dead_(*records_) {
    put(std::move(self));
}

Table::~Table() {
    for (const Entry& entry : entries_) {
        if (entry.record != Records::kNone) records_->release(entry.record);
    }
}

Records::Number Table::number_of(NodeId id) const {
    const Records::Number number = records_->number_of(id);
    return number != Records::kNone && knows(number) ? number : Records::kNone;
}

const Member* Table::find(NodeId id) const {
    const Records::Number number = number_of(id);
    return number == Records::kNone ? nullptr : &at(number);
}

Instant Table::since(NodeId id) const {
    const Records::Number number = number_of(id);
    return number == Records::kNone ? Instant{} : entries_[number].since;
}

bool Table::any(const std::function<bool(const Member&)>& is) const {
    for (Records::Number number = 0; number < entries_.size(); ++number) {
        if (knows(number) && is(at(number))) return true;
    }
    return false;
}

std::vector<Member> Table::members() const {
    std::vector<Member> all;
    all.reserve(size_);
    for (std::size_t index = 0; index < wire::kSyncBucketCount; ++index) {
        for (const Records::Number number : records_->bucket(static_cast<std::uint8_t>(index))) {
            if (!knows(number)) continue;
            all.push_back(at(number));
            all.back().state_since = entries_[number].since;
        }
    }
    return all;
}

std::optional<Duration> Table::rtt(NodeId id) const {
    const Records::Number number = number_of(id);
    if (number == Records::kNone || entries_[number].rtt_ns == 0) return std::nullopt;
    return Duration{entries_[number].rtt_ns};
}

void Table::measured(NodeId id, Duration sample) {
    const Records::Number number = number_of(id);
    if (number == Records::kNone) return;
    Entry& entry = entries_[number];
    const std::int64_t ns = std::clamp<std::int64_t>(sample.count(), 1, 4'000'000'000);
    const std::int64_t old = entry.rtt_ns == 0 ? ns : entry.rtt_ns;
    entry.rtt_ns = static_cast<std::uint32_t>(std::max<std::int64_t>(1, old + (ns - old) / 8));
}

bool Table::was_replaced(NodeId id, BootEpoch epoch) const {
    const auto found = replaced_.find(id);
    return found != replaced_.end() && found->second == epoch;
}

std::optional<NodeId> Table::any_left() const {
    for (std::size_t index = 0; index < wire::kSyncBucketCount; ++index) {
        for (const Member* member : bucket(static_cast<std::uint8_t>(index))) {
            if (member->state == MemberState::left && member->id != self_) return member->id;
        }
    }
    return std::nullopt;
}

std::size_t& Table::count(MemberState state) {
    switch (state) {
        case MemberState::alive: return counts_.alive;
        case MemberState::suspect: return counts_.suspect;
        case MemberState::stopping: return counts_.stopping;
        case MemberState::dead: return counts_.dead;
        case MemberState::left: break;
    }
    return counts_.left;
}

void Table::list(Records::Number number) {
    const Member& m = at(number);
    hashes_[bucket_of(m.id)] ^= records_->hash_of(entries_[number].record);
    if (m.id != self_) ++count(m.state);
}

void Table::unlist(Records::Number number) {
    const Member& m = at(number);
    hashes_[bucket_of(m.id)] ^= records_->hash_of(entries_[number].record);
    if (m.id != self_) --count(m.state);
}

void Table::put(Member member) {
    const Records::Handle record = records_->take(member);
    const Records::Number number = records_->subject_of(record);
    if (number >= entries_.size()) entries_.resize(number + 1);
    Entry& entry = entries_[number];
    const bool known = entry.record != Records::kNone;
    const bool was_reachable = known && at(number).reachable();
    const bool was_dead = known && at(number).state == MemberState::dead;
    if (known) {
        unlist(number);
        records_->release(entry.record);
    } else {
        ++size_;
        entry.rtt_ns = 0;
    }
    entry.record = record;
    entry.since = member.state_since;
    list(number);
    if (member.id == self_) {
        self_number_ = number;
        return;
    }
    const bool is_dead = member.state == MemberState::dead;
    if (was_reachable && !member.reachable()) reachable_.remove(number);
    if (!was_reachable && member.reachable()) reachable_.add(number);
    if (was_dead && !is_dead) dead_.remove(number);
    if (!was_dead && is_dead) dead_.add(number);
}

void Table::erase(NodeId id) {
    const Records::Number number = number_of(id);
    if (number == Records::kNone || id == self_) return;
    unlist(number);
    if (at(number).reachable()) reachable_.remove(number);
    if (at(number).state == MemberState::dead) dead_.remove(number);
    records_->release(entries_[number].record);
    entries_[number] = {};
    replaced_.erase(id);
    --size_;
}

std::vector<NodeId> Table::at(const Endpoint& gossip, NodeId except) const {
    std::vector<NodeId> ids;
    for (const Records::Handle handle : records_->listening_at(gossip)) {
        const Records::Number number = records_->subject_of(handle);
        if (number == self_number_ || !knows(number) || entries_[number].record != handle) continue;
        if (records_->id_of(number) != except) ids.push_back(records_->id_of(number));
    }
    return ids;
}

std::uint64_t Table::hash() const {
    std::uint64_t all = 0;
    for (std::uint64_t hash : hashes_) all ^= hash;
    return all;
}

std::vector<const Member*> Table::bucket(std::uint8_t index) const {
    std::vector<const Member*> members;
    for (const Records::Number number : records_->bucket(index)) {
        if (knows(number)) members.push_back(&at(number));
    }
    return members;
}

bool Table::consistent() const {
    Counts recount;
    BucketHashes rehash{};
    std::size_t live_count = 0;
    std::size_t dead_count = 0;
    std::size_t all = 0;
    for (Records::Number number = 0; number < entries_.size(); ++number) {
        if (!knows(number)) continue;
        ++all;
        const Member& m = at(number);
        rehash[bucket_of(m.id)] ^= records_->hash_of(entries_[number].record);
        if (records_->number_of(m.id) != number) return false;
        if (number == self_number_) continue;
        switch (m.state) {
            case MemberState::alive: ++recount.alive; break;
            case MemberState::suspect: ++recount.suspect; break;
            case MemberState::stopping: ++recount.stopping; break;
            case MemberState::dead: ++recount.dead; break;
            case MemberState::left: ++recount.left; break;
        }
        live_count += m.reachable() ? 1 : 0;
        dead_count += m.state == MemberState::dead ? 1 : 0;
    }
    return all == size_ && rehash == hashes_ && live_count == reachable_.size() && dead_count == dead_.size() &&
           recount.alive == counts_.alive && recount.suspect == counts_.suspect &&
           recount.stopping == counts_.stopping && recount.dead == counts_.dead && recount.left == counts_.left;
}

}  // namespace fastreg::gossip
