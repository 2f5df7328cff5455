// The faults of a plan as they strike: whom, for how long, and what is spared because nothing is promised of it.
#pragma once

#include <optional>

#include "tests/sim/stage.h"
#include "wire/gossip.h"

namespace fastreg::sim {

/// That a member is alive which does not exist.
[[nodiscard]] wire::Claim ghost_claim(Rng& rng);

/// Lives as long as the world runs: what a fault has begun ends later.
class Striker {
  public:
    explicit Striker(Stage& stage) : stage_(stage) {}

    /// At a node that chance picks; nothing once the stage is healed.
    void strike(Fault fault);
    /// That of the plan, which ends by itself.
    void begin_outage();

  private:
    /// Links come and go faster than anybody is taken for dead.
    void flap(std::size_t i);
    /// Both ways; one node at a time beyond what the others believe.
    void jump(std::size_t i);
    /// A member that does not exist, as it would speak of itself.
    /// It tells of a member that is not there, and of deaths that are none. What a member says of itself undoes it.
    void forge_turn(std::size_t i, std::uint64_t life, const wire::Claim& ghost);
    /// Its disk is thrown away; another node starts in its place. One that nobody takes from is started anew.
    void leave_when_handed_off(std::size_t i, std::uint64_t life, Instant late);
    [[nodiscard]] bool somebody_away() const;
    [[nodiscard]] bool settled() const;
    /// A member leaves, or the one in its place is not known to all.
    [[nodiscard]] bool replacing();
    /// A node has handed off to those who were there, and some blob has not its second home yet.
    [[nodiscard]] bool left_to_one() const;
    /// A new disk has not yet what the one before it had.
    [[nodiscard]] bool copying() const;
    [[nodiscard]] static bool takes_away(Fault fault);
    void expect_old_answers();
    void split(Duration span);
    void switch_off(Duration span, bool dies);
    void lie(std::size_t i, Lie how);
    void cut(bool one_way, Duration span);

    Stage& stage_;
    World& world_ = stage_.world;
    Nodes& nodes_ = stage_.nodes;
    Network& network_ = stage_.network;
    Clients& clients_ = stage_.clients;
    GcClients& gc_clients_ = stage_.gc_clients;
    Invariants& invariants_ = stage_.invariants;
    std::optional<std::size_t> wiped_;
    std::optional<std::size_t> leaver_;
    std::optional<std::size_t> strayed_;  // its clock was set far off
    Instant flaps_until_;
};

}  // namespace fastreg::sim
