// All members this node knows, itself included: precedence, picks at random, bucket hashes.
// A value inside the gossip core.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/member.h"
#include "base/random.h"
#include "gossip/gossip.h"
#include "gossip/records.h"

namespace fastreg::gossip {

using BucketHashes = std::array<std::uint64_t, wire::kSyncBucketCount>;

/// What is newer wins, whoever says it and in whatever order it comes: every table ends up at the same.
struct Rank {
    BootEpoch epoch;
    std::uint64_t incarnation;
    MemberState state;  // the enumerators grow with precedence
    auto operator<=>(const Rank&) const = default;
};
[[nodiscard]] Rank rank_of(const Member& member);

/// Numbers of members that can be drawn from at random; the order depends on nothing but the calls.
class PickList {
  public:
    explicit PickList(const Records& records) : records_(&records) {}
    /// Not one that is there.
    void add(Records::Number number) { numbers_.push_back(number); }
    /// Walks the list: members come and go seldom, and four bytes each are quickly looked through.
    void remove(Records::Number number);
    [[nodiscard]] std::size_t size() const { return numbers_.size(); }
    [[nodiscard]] std::vector<NodeId> ids() const;
    /// Up to `count` different ones that `fits`; may miss some when few of many fit.
    [[nodiscard]] std::vector<NodeId> pick(Rng& rng, std::size_t count,
                                           const std::function<bool(const NodeId&)>& fits) const;

  private:
    const Records* records_;
    std::vector<Records::Number> numbers_;
};

class Table {
  public:
    explicit Table(Member self, std::shared_ptr<Records> records = nullptr);
    ~Table();
    Table(const Table&) = delete;
    Table& operator=(const Table&) = delete;

    [[nodiscard]] const Member& self() const { return records_->at(entries_[self_number_].record); }
    /// Its `state_since` is not set: see since(). Valid until the next event, though it may then be an old record.
    [[nodiscard]] const Member* find(NodeId id) const;
    /// Since when the member is in its state; zero for an unknown one.
    [[nodiscard]] Instant since(NodeId id) const;
    /// All, self included, in the order of their ids, with `state_since`.
    [[nodiscard]] std::vector<Member> members() const;
    /// Whether `is` says so of one of them, asked in any order; without copies, and without `state_since`.
    [[nodiscard]] bool any(const std::function<bool(const Member&)>& is) const;
    [[nodiscard]] std::size_t size() const { return size_; }
    /// Adds or replaces; self may change all but its id.
    void put(Member member);
    void erase(NodeId id);

    [[nodiscard]] std::optional<Duration> rtt(NodeId id) const;
    /// Smooths the sample into the round trip of a known member.
    void measured(NodeId id, Duration sample);
    /// Whether the member was declared replaced in this epoch; once is enough.
    [[nodiscard]] bool was_replaced(NodeId id, BootEpoch epoch) const;
    void note_replaced(NodeId id, BootEpoch epoch) { replaced_[id] = epoch; }

    /// Alive and suspect members, self counted.
    [[nodiscard]] std::size_t live() const { return reachable_.size() + 1; }
    [[nodiscard]] Counts counts() const { return counts_; }
    /// Alive and suspect ones, without self.
    [[nodiscard]] const PickList& reachable() const { return reachable_; }
    [[nodiscard]] const PickList& dead() const { return dead_; }
    /// One that left; the lowest id. Nothing when none did.
    [[nodiscard]] std::optional<NodeId> any_left() const;
    /// Everybody but `except` who says to listen there.
    [[nodiscard]] std::vector<NodeId> at(const Endpoint& gossip, NodeId except) const;
    /// kNone for an unknown one.
    [[nodiscard]] Records::Number number_of(NodeId id) const;
    [[nodiscard]] Records& records() const { return *records_; }

    /// By the first byte of the id: the xor over who is there, in which epoch and incarnation, stopping or
    /// not. Dead and left members do not count, so that who never met them does not differ.
    [[nodiscard]] const BucketHashes& hashes() const { return hashes_; }
    [[nodiscard]] std::uint64_t hash() const;
    /// The members of one bucket, in the order of their ids.
    [[nodiscard]] std::vector<const Member*> bucket(std::uint8_t index) const;

    /// The sums against a recount.
    [[nodiscard]] bool consistent() const;

  private:
    /// 16 bytes: a simulation has 100 million of them.
    struct Entry {
        Records::Handle record = Records::kNone;  // kNone: this table does not know the member
        std::uint32_t rtt_ns = 0;                 // at most 4 s; 0: not measured
        Instant since;
    };
    [[nodiscard]] std::size_t& count(MemberState state);
    [[nodiscard]] bool knows(Records::Number number) const {
        return number < entries_.size() && entries_[number].record != Records::kNone;
    }
    [[nodiscard]] const Member& at(Records::Number number) const { return records_->at(entries_[number].record); }
    void unlist(Records::Number number);
    void list(Records::Number number);

    std::shared_ptr<Records> records_;
    NodeId self_;
    Records::Number self_number_ = Records::kNone;
    std::vector<Entry> entries_;  // by number
    std::size_t size_ = 0;
    PickList reachable_;
    PickList dead_;
    Counts counts_;
    std::map<NodeId, BootEpoch> replaced_;
    BucketHashes hashes_{};
};

}  // namespace fastreg::gossip
