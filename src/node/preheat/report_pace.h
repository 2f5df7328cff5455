// How often the nodes of a preheat report to the one that ordered it, and how long that one waits for a word.
// A value.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/instant.h"

namespace fastreg::node {

struct ReportPace {
    std::size_t nodes = 0;  // that pull
    std::size_t links = 0;  // inbound, that the ordering node may have

    /// 1,000 reports a second at most; 250 where each may need a handshake, as their links make room for each other.
    [[nodiscard]] Duration every() const {
        const Duration each = nodes <= links * 5 / 6 ? 1ms : 4ms;
        return std::clamp<Duration>(each * nodes, 500ms, 60s);
    }
    /// Its last report says nothing of its speed any more.
    [[nodiscard]] Duration overdue_after() const { return every() + 2s; }
    /// A link that breaks costs a word.
    [[nodiscard]] Duration ask_again_after() const { return every() + 4500ms; }
    /// A node that is started anew has time for it.
    [[nodiscard]] Duration give_up_after() const { return std::max<Duration>(60s, ask_again_after() * 3); }
};

}  // namespace fastreg::node
