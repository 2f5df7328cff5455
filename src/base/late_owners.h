// Owners that have left a question unanswered, and have answered none since. One that hangs is alive to the members for
// some seconds, and each question would wait for it anew: a layer of a mirrored image takes four in a row
// (docs/decisions/0087). They are still asked, but the next one is asked with them. A value.
#pragma once

#include <algorithm>
#include <map>

#include "base/ids.h"
#include "base/instant.h"
#include "base/member.h"

namespace fastreg {

class LateOwners {
  public:
    void on_late(Instant now, const NodeId& owner) {
        if (now >= swept_ + kRemembered) {
            std::erase_if(until_, [&](const auto& entry) { return entry.second <= now; });
            swept_ = now;
        }
        until_[owner] = now + kRemembered;
    }
    void on_heard(const NodeId& owner) { until_.erase(owner); }
    /// One that is suspected has left another node's question unanswered.
    void on_member(Instant now, const Member& member) {
        member.state == MemberState::suspect ? on_late(now, member.id) : on_heard(member.id);
    }
    /// Those that were late with questions of another kind. Takes time by their number, as does any().
    void add(Instant now, const LateOwners& others) {
        for (const auto& [owner, until] : others.until_) {
            if (now < until && !contains(now, owner)) on_late(now, owner);
        }
    }

    [[nodiscard]] bool any(Instant now) const {
        return std::ranges::any_of(until_, [&](const auto& entry) { return now < entry.second; });
    }
    [[nodiscard]] bool contains(Instant now, const NodeId& owner) const {
        const auto found = until_.find(owner);
        return found != until_.end() && now < found->second;
    }

  private:
    static constexpr Duration kRemembered = 5s;  // about as long as gossip takes to call one dead

    std::map<NodeId, Instant> until_;
    Instant swept_{};
};

}  // namespace fastreg
