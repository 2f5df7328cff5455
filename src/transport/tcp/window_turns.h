// Which connection of a slow uplink may write its next window (write_size.h). Three windows keep the link busy; with
// more, every request waits behind them, and the link's queue overflows. The oldest chunk goes first, so that a taker
// can soon pass it on, but no taker is left without bytes for long (docs/decisions/0047).
// One a node; any io thread. Its lock is taken for each window, and fast links have none.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <vector>

#include "base/instant.h"

namespace fastreg::transport::tcp {

class WindowTurns {
  public:
    /// A window of a chunk.
    struct Window {
        std::uint64_t conn = 0;
        Instant begun{};     // its chunk
        bool first = false;  // its taker has had no answer yet
        bool far = false;    // see kNear
    };

    /// Whether it may be written now. If not it waits, and next() names its connection when it may.
    [[nodiscard]] bool take(Instant now, const Window& window);
    /// The link sends in order: the windows before this one have left it, too, and their slow takers hold no turn.
    void on_acknowledged(std::uint64_t conn);
    /// Nobody will tell when its window has left, or none was written.
    void give_back(std::uint64_t conn);
    void on_closed(std::uint64_t conn);

    /// The connection that would get a turn now.
    [[nodiscard]] std::optional<std::uint64_t> next(Instant now) const;
    /// From when next() names one, unless a turn is given back before.
    [[nodiscard]] Instant due() const;

    static constexpr std::size_t kAtOnce = 3;
    static constexpr Duration kWaitMax = 150ms;  // behind older chunks; then in the order of waiting
    static constexpr Duration kLeadMax = 160ms;  // more, behind the oldest of all; after 400 ms a sender is silent
    static constexpr Duration kHoldMax = 120ms;  // all takers that have a turn may be cut off
    /// Takers further away hold one turn between them: three would hold a link to less than 36 Mbit/s, and only
    /// windows of faster links grow with their path. They wait in line all the same, for a connection that was made
    /// beside full queues only looks far.
    static constexpr Duration kNear = 12ms;

  private:
    struct Waiting {
        std::uint64_t conn;
        Instant begun;
        Instant overdue;
        bool first;
    };
    struct Held {
        std::uint64_t conn;
        Instant begun;
        Instant until;
        bool far;
    };

    // With the mutex held.
    void end_turn(std::uint64_t conn);
    [[nodiscard]] std::optional<std::uint64_t> first_in_line(Instant now) const;
    [[nodiscard]] Instant free_from() const;

    mutable std::mutex mutex_;
    std::vector<Waiting> waiting_;  // a connection once at most
    std::vector<Held> held_;        // the oldest first, kAtOnce at most
};

}  // namespace fastreg::transport::tcp
