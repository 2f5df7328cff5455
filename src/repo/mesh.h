// What the parts of the repo room share: who this node is, its clock, its options, who owns what.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string_view>

#include "base/hlc.h"
#include "base/instant.h"
#include "base/late_owners.h"
#include "base/mutant.h"
#include "base/owner_table.h"
#include "base/random.h"
#include "repo/types.h"
#include "repo/values.h"

namespace fastreg::repo {

struct Mesh {
    NodeId self;
    Options options;
    Rng rng;
    OwnerTable table;
    Hlc hlc;
    std::uint64_t wall_ms = 0;  // as last told
    RequestId last_request = 0;
    bool returns = false;  // the disk is from an earlier run
    std::set<NodeId> met;  // in this run
    Instant told_at;       // when wall_ms was told
    std::uint64_t heard_ms = 0;  // the newest stamp of another node, or of the disk at the start
    Instant heard_at;
    /// A member left: until then one of two owners is not enough for a read. What the one that left and one other
    /// acknowledged, as two of three, the other one may not have yet.
    Instant both_until{};
    /// An owner left while this node answered for all its shards: the mesh has shrunk, no disk was swapped for this
    /// one. Until then a missing owner is waited for, and no other one's word is taken as a survivor's.
    Instant no_survivor_until{};
    std::map<NodeId, std::uint64_t> counted;  // candidates, as another one counts them
    /// It knows of nobody else, and had no row when one spoke to it as to an owner: it is no mesh of its own.
    bool newcomer = false;
    LateOwners late{};  // for reads

    /// Those of `options`, or longer in a large mesh.
    [[nodiscard]] Duration hedge_delay() const { return table.in_a_crowd(options.hedge_delay); }
    [[nodiscard]] Duration read_timeout() const { return options.read_timeout + table.time_in_line(); }
    [[nodiscard]] Duration write_timeout() const { return options.write_timeout + table.time_in_line(); }

    /// Owners that must answer a read.
    [[nodiscard]] std::size_t voices_of_read(std::size_t owners) const {
        return owners == 2 && (told_at < both_until || counts_fewer()) ? 2 : read_quorum(owners);
    }
    /// This node sees a mesh of two, and the other one knows of more: neither of the two may answer alone.
    [[nodiscard]] bool counts_fewer() const {
        const auto& known = table.candidates();
        if (known.size() != 2 || mutant(Mutant::counts_fewer_ignored)) return false;
        return std::ranges::any_of(counted, [&](const auto& entry) {
            return known.contains(entry.first) && entry.second > known.size();
        });
    }
    /// Somebody counts members that this node has not heard of. A newcomer is told of the living alone: whoever died a
    /// moment ago may be the one owner that has a row.
    [[nodiscard]] bool hears_of_more(std::size_t than) const {
        if (mutant(Mutant::counts_fewer_ignored)) return false;
        return std::ranges::any_of(counted, [&](const auto& entry) {
            return entry.second > than && table.reachable(entry.first);
        });
    }
    /// Those that this node counts, and behind them those that others do.
    [[nodiscard]] std::vector<NodeId> owners_of(ShardId shard,
                                                const std::map<NodeId, std::vector<NodeId>>& views) const {
        auto owners = table.of(shard);
        for (const auto& [node, view] : views) {
            for (const auto& owner : view) {
                if (!std::ranges::contains(owners, owner)) owners.push_back(owner);
            }
        }
        return owners;
    }
    /// `done` by so many as `quorum` says of each set of owners: of this node's own, and of each that one of those
    /// who answered knows. While members disagree on who the owners are, any two operations then share an owner,
    /// as if the change were a step of its own (docs/PROTOCOL.md, "Repositories").
    template <typename Done, typename Quorum>
    [[nodiscard]] bool agreed(ShardId shard, const std::map<NodeId, std::vector<NodeId>>& views, Done done,
                              Quorum quorum) const {
        const auto enough = [&](const std::vector<NodeId>& owners) {
            const auto count = std::ranges::count_if(owners, done);
            return !owners.empty() && static_cast<std::size_t>(count) >= quorum(owners.size());
        };
        return enough(table.of(shard)) && std::ranges::all_of(views, [&](const auto& view) {
            return view.second.empty() || !done(view.first) || mutant(Mutant::views_left_out) || enough(view.second);
        });
    }
    void see_time(Instant at, std::uint64_t wall) {
        told_at = at;
        wall_ms = wall;
        if (heard_at == Instant{}) heard_at = at;
    }
    /// A stamp that this node did not make in this run.
    void hear(HlcTime stamp) {
        const std::uint64_t ms = hlc_millis(stamp);
        if (ms > wall_ms + kHlcMaxAheadMs || ms <= heard_ms + elapsed_ms()) return;
        heard_ms = ms;
        heard_at = told_at;
    }
    /// By which rows grow old. A clock that jumps ahead for a week would drop all of them, and what they deleted
    /// would be back with the next node that missed it; what others stamped, and the time since, does not jump.
    [[nodiscard]] std::uint64_t sober_ms() const {
        constexpr std::uint64_t kSlackMs = 60'000;
        return heard_ms == 0 ? wall_ms : std::min(wall_ms, heard_ms + elapsed_ms() + kSlackMs);
    }
    /// Nobody keeps this row any longer, or takes it from others.
    [[nodiscard]] bool outlived(const Row& row) const { return outlived(row, sober_ms()); }
    /// The same at another time than now.
    [[nodiscard]] bool outlived(const Row& row, std::uint64_t at_ms) const {
        if (!row.tombstone && !is_mirrored(row.repository)) return false;
        // At full hours, when all owners sweep: else one would copy them from the other meanwhile.
        const std::uint64_t now = at_ms - at_ms % sweep_ms();
        const std::uint64_t age = now - std::min(now, hlc_millis(row.hlc));
        return age > (row.tombstone ? options.tombstone_keep_ms : options.mirrored_keep_ms);
    }
    /// Between two looks at the age of all rows.
    [[nodiscard]] std::uint64_t sweep_ms() const {
        return std::min<std::uint64_t>(3'600'000, options.tombstone_keep_ms / 2);
    }
    [[nodiscard]] std::uint64_t elapsed_ms() const {
        return heard_at == Instant{} ? 0 : static_cast<std::uint64_t>(millis_of(told_at - heard_at));
    }
    [[nodiscard]] RequestId new_request() { return ++last_request; }
    /// At least half of the members that it knows of. Who asks one that has met fewer may not know of the others,
    /// and would take the word of the two for that of the mesh.
    [[nodiscard]] bool met_half() const {
        const auto& known = table.candidates();
        const auto seen = std::ranges::count_if(
            known, [&](const NodeId& node) { return node == self || met.contains(node); });
        return static_cast<std::size_t>(seen) * 2 >= known.size();
    }
    /// Dead, stopping or left by the word of membership, so that waiting for it is in vain. One that this run
    /// has not met is only remembered: it may answer in a moment. One that is suspected may, too.
    [[nodiscard]] bool gone(const NodeId& node) const {
        return node != self && met.contains(node) && !table.reachable(node);
    }
    /// The same for a write. Who stops may be back in a moment, as at an upgrade, and a client that is refused its
    /// manifest has pushed all its layers in vain.
    [[nodiscard]] bool gone_for_writes(Instant now, const NodeId& node) const {
        if (!gone(node)) return false;
        const Member* member = table.find(node);
        const bool stopping = member != nullptr && member->state == MemberState::stopping;
        return !stopping || now >= member->state_since + options.restart_takes;
    }
    [[nodiscard]] bool owns(ShardId shard) const { return table.owns(shard, self); }
};

/// The registry part of the name is empty: a repository's full name says it all.
[[nodiscard]] inline ShardId shard_of_name(std::string_view repository) {
    return shard_of_repository({}, repository);
}

}  // namespace fastreg::repo
