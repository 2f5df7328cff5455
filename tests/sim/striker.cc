// What each fault does to the stage.
#include "tests/sim/striker.h"

#include <algorithm>
#include <cerrno>
#include <set>

#include "base/owners.h"

namespace fastreg::sim {

void Striker::strike(Fault fault) {
    if (stage_.healed) return;
    const std::size_t i = world_.rng.below(nodes_.size());
    SimNode& node = *nodes_[i];
    const std::size_t other = (i + 1 + world_.rng.below(nodes_.size() - 1)) % nodes_.size();
    const bool needs_process = fault != Fault::loss && fault != Fault::link_break &&
                               fault != Fault::partition && fault != Fault::one_way_cut &&
                               fault != Fault::blackout && fault != Fault::duplication;
    if (needs_process && !node.running()) return;
    // By design (docs/PROTOCOL.md, "Repositories") a mesh of three takes the word of the one that is left
    // when a second one is away and the third has a new disk. That alone is spared: what the one that is
    // left has missed is then not seen.
    if (nodes_.size() == 3 && takes_away(fault) && copying()) return;
    // One member is replaced at a time: of two the rows may be gone. And none beside a node of the version before,
    // which does not say whom it counts as an owner.
    const bool replaces = fault == Fault::wipe || fault == Fault::leave;
    if (replaces && (replacing() || network_.any_old())) return;
    // Two with new disks that meet nobody else are a mesh of their own until the others dial them.
    if (fault == Fault::leave && copying()) return;
    if (destroys(fault) && left_to_one()) return;
    if (fault == Fault::old_version && (replacing() || copying())) return;
    if (fault == Fault::wipe) {
        const bool away = somebody_away();
        if (nodes_.size() == 3 && away) {
            world_.after(1s, [this, fault] { strike(fault); });
            return;
        }
        if (away) world_.count("fault." + std::string(name_of(fault)) + "_while_away");
        wiped_ = i;
    }
    world_.count("fault." + std::string(name_of(fault)));
    world_.note("fault " + std::string(name_of(fault)) + " node " + std::to_string(i));
    const Duration span{1'000'000'000 + static_cast<std::int64_t>(world_.rng.below(8'000'000'000))};
    if (fault == Fault::partition || fault == Fault::one_way_cut || fault == Fault::flap || fault == Fault::pause) {
        invariants_.expect_trouble(2 * span + 8s);
    }
    switch (fault) {
        case Fault::loss:
            network_.options.loss = 0.01 + 0.1 * world_.rng.unit();
            break;
        case Fault::duplication:
            network_.options.duplication = 0.02 + 0.2 * world_.rng.unit();
            break;
        case Fault::link_break:
            network_.break_links(i, other);
            network_.break_under_next_chunk();
            break;
        case Fault::partition:
        case Fault::one_way_cut:
            cut(fault == Fault::one_way_cut, span);
            break;
        case Fault::crash:
            node.crash();
            stage_.start_later(i);
            break;
        case Fault::power_cut:
            node.power_cut();
            stage_.start_later(i);
            break;
        case Fault::move:
            node.crash();
            node.move();
            stage_.start_later(i);
            break;
        case Fault::restart:
            node.stop([this, i] { stage_.start_later(i); });
            break;
        case Fault::wipe:
            node.power_cut();
            node.wipe();
            stage_.start_later(i);
            break;
        case Fault::slow_node:
            // Its link takes whole pieces in turn, where TCP shares it: a sender may seem silent for many seconds.
            invariants_.expect_trouble(stage_.plan.active);
            network_.set_rate(i, 100'000 + world_.rng.below(1'000'000));
            break;
        case Fault::slow_disk:
            node.executor().set_slow(true);
            world_.after(span, [&node, life = node.life()] {
                if (node.life() == life) node.executor().set_slow(false);
            });
            break;
        case Fault::wrong_bytes: lie(i, Lie::wrong_bytes); break;
        case Fault::forged_chain: lie(i, Lie::forged_chain); break;
        case Fault::claims_all: lie(i, Lie::claims_all); break;
        case Fault::silent: lie(i, i % 2 == 0 ? Lie::silent : Lie::withholds_links); break;
        case Fault::disk_full:
            invariants_.expect_blame(i);
            node.fs().set_capacity(world_.rng.below(2U << 20U));
            world_.after(span, [&node] { node.fs().set_capacity(1ULL << 40U); });
            break;
        case Fault::disk_error:
            invariants_.distrust_disk(i);
            node.fs().fail_after(world_.rng.below(30), EIO);
            if (world_.rng.chance(0.5)) node.fs().fail_read_after(world_.rng.below(30), EIO);
            break;
        case Fault::bit_flip:
            if (const auto flipped = node.flip_bit()) {
                clients_.spoiled = {i, *flipped};
                invariants_.distrust_disk(i);
                invariants_.expect_blame(i);
            }
            break;
        case Fault::clock_skew:
            // Holds from the next start on, as a clock that was set.
            node.clock = {static_cast<std::int64_t>(world_.rng.below(10'000)) - 5'000, 0, {}};
            node.crash();
            stage_.start_later(i);
            break;
        case Fault::tight_store:
            // Room for a little more than it has, until the faults stop.
            node.store_max_bytes = node.store().totals().used_bytes() + world_.rng.below(600U << 10U) + 1;
            node.crash();
            stage_.start_later(i);
            break;
        case Fault::gc:
            gc_clients_.look(i);
            if (world_.rng.chance(0.5)) break;
            world_.after(Duration{static_cast<std::int64_t>(world_.rng.below(40'000'000))},
                         [this, i, life = node.life()] {
                             if (nodes_[i]->life() != life || !nodes_[i]->running() || stage_.healed) return;
                             nodes_[i]->crash();
                             stage_.start_later(i);
                         });
            break;
        case Fault::leave:
            leaver_ = i;
            stage_.handed_off = true;
            invariants_.expect_handoff(i);
            if (!node.hand_off([&clients = clients_, i] { return clients.pushing(i); })) break;
            leave_when_handed_off(i, node.life(), world_.now() + 30s);
            break;
        case Fault::pause:
            world_.stands_until[i] = world_.now() + span;
            break;
        case Fault::flap: flap(i); break;
        case Fault::clock_jump: jump(i); break;
        case Fault::clock_drift:
            // At the end of a run up to the 10 s that rows may be ahead, or beyond.
            node.clock = {node.clock.off_ms(world_.now()), world_.rng.unit() - 0.5, world_.now()};
            break;
        case Fault::old_version: network_.set_old(i, true); break;
        case Fault::withholds_last: lie(i, Lie::withholds_last); break;
        case Fault::forged_members: forge_turn(i, node.life(), ghost_claim(world_.rng)); break;
        case Fault::blackout:
            clients_.on_next_promise([this] {
                if (stage_.healed || (nodes_.size() == 3 && copying())) return;
                world_.count("blackout.struck");
                world_.note("power goes everywhere");
                for (std::size_t n = 0; n < nodes_.size(); ++n) {
                    if (nodes_[n]->gone()) continue;
                    nodes_[n]->power_cut();
                    stage_.start_later(n);
                }
            });
            break;
    }
}

void Striker::begin_outage() {
    const Plan& plan = stage_.plan;
    world_.count(std::string(kOutageNames[static_cast<std::size_t>(*plan.outage)]));
    const Duration span = plan.outage_until - plan.outage_from;
    if (span >= kStoppingOwnerGrace) world_.count("outage.of_ten_minutes");
    plan.outage == Outage::split ? split(span) : switch_off(span, plan.outage == Outage::death);
}

void Striker::expect_old_answers() {
    clients_.expect_old_answers();
    gc_clients_.expect_old_answers();
}

void Striker::split(Duration span) {
    std::set<std::size_t> part;
    std::string names;
    for (const std::size_t few = 1 + world_.rng.below(nodes_.size() / 2); part.size() < few;) {
        const std::size_t i = world_.rng.below(nodes_.size());
        if (part.insert(i).second) names += " " + std::to_string(i);
    }
    world_.note("split off:" + names);
    network_.split_off(std::move(part));
    invariants_.expect_trouble(span);
    world_.after(kDeadOwnerGrace, [this] { expect_old_answers(); });
    world_.after(span, [this] {
        world_.note("the split ends");
        network_.split_off({});
    });
}

void Striker::switch_off(Duration span, bool dies) {
    const std::size_t i = world_.rng.below(nodes_.size());
    SimNode& node = *nodes_[i];
    world_.note("node " + std::to_string(i) + " is switched off");
    stage_.switched_off = i;
    if (node.running() && world_.rng.chance(0.3)) {
        node.stop([] {});
    } else if (!node.gone()) {
        node.power_cut();
    }
    // Without this seed, the other one and a third node that have both moved know of each other's old addresses alone.
    world_.after(kDeadOwnerGrace, [this, i] {
        const auto third = [](const auto& one) { return one->index() > 1 && one->moved(); };
        if (i < 2 && nodes_[1 - i]->moved() && std::ranges::any_of(nodes_, third)) expect_old_answers();
    });
    world_.after(span, [this, i, dies] {
        if (dies) {
            nodes_[i]->wipe();
            wiped_ = i;
        }
        // Of a mesh of two, one that is cut off does not hear of the third, and goes on reading by itself.
        if (nodes_.size() == 3 && stage_.plan.cuts_at_the_end()) expect_old_answers();
        stage_.switched_off.reset();
        stage_.start(i);
    });
}

void Striker::flap(std::size_t i) {
    Duration at{};
    for (std::uint64_t times = 5 + world_.rng.below(15); times > 0; --times) {
        for (const bool cut : {true, false}) {
            world_.after(at, [this, i, cut] {
                if (stage_.healed) return;
                for (std::size_t other = 0; other < nodes_.size(); ++other) {
                    if (other == i) continue;
                    network_.block(i, other, cut);
                    network_.block(other, i, cut);
                    if (cut) network_.break_links(i, other);
                }
            });
            at += Duration{20'000'000 + static_cast<std::int64_t>(world_.rng.below(200'000'000))};
        }
    }
    flaps_until_ = std::max(flaps_until_, world_.now() + at);
}

void Striker::jump(std::size_t i) {
    const bool far = world_.rng.chance(0.3) && (!strayed_ || *strayed_ == i);
    const std::int64_t most = far ? 60'000 : 5'000;
    if (far) strayed_ = i;
    const auto skew = static_cast<std::int64_t>(world_.rng.below(static_cast<std::uint64_t>(2 * most))) - most;
    nodes_[i]->clock = {skew, 0, {}};
    world_.count(far ? "clock.far_off" : "clock.off");
}

wire::Claim ghost_claim(Rng& rng) {
    wire::Claim claim;
    for (auto& byte : claim.subject.id.bytes) byte = static_cast<std::byte>(rng.next());
    claim.subject.boot_epoch = 1;
    claim.subject.name = "ghost";
    claim.subject.gossip = {"10.99.0.1", 7946};
    claim.subject.transfer = {"10.99.0.1", 7947};
    claim.subject.http = {"10.99.0.1", 5000};
    claim.from = claim.subject.id;
    return claim;
}

void Striker::forge_turn(std::size_t i, std::uint64_t life, const wire::Claim& ghost) {
    SimNode& node = *nodes_[i];
    if (stage_.healed || node.life() != life) return;
    if (node.running()) {
        const std::size_t to = world_.rng.below(nodes_.size());
        const std::size_t victim = world_.rng.below(nodes_.size());
        const Member* member = node.core().gossip().find(nodes_[victim]->id());
        wire::GossipMessage message{wire::Updates{}, {ghost}};
        if (member != nullptr && world_.rng.chance(0.3)) {
            message.updates[0] = {*member, node.id()};
            message.updates[0].subject.state = world_.rng.chance(0.5) ? MemberState::dead : MemberState::suspect;
        }
        if (to != i) {
            world_.count("forged.claim");
            network_.forge(i, to, wire::Purpose::gossip, wire::encode(message));
        }
    }
    world_.after(700ms, [this, i, life, ghost] { forge_turn(i, life, ghost); });
}

void Striker::leave_when_handed_off(std::size_t i, std::uint64_t life, Instant late) {
    SimNode& node = *nodes_[i];
    if (node.life() != life || node.gone() || stage_.healed) return;
    if (!node.running()) {
        world_.after(200ms, [this, i, life, late] { leave_when_handed_off(i, life, late); });
        return;
    }
    if (node.core().handoff().done()) {
        world_.count("leave.done");
        world_.note("node " + std::to_string(i) + " has handed off and leaves");
        // The one in its place may meet only that one, and take its word.
        if (nodes_.size() == 3 && somebody_away()) expect_old_answers();
        wiped_ = i;
        node.leave([this, i] {
            nodes_[i]->wipe();
            stage_.start_later(i);
        });
        return;
    }
    if (world_.now() >= late) {
        world_.count("leave.given_up");
        node.crash();
        stage_.start_later(i);
        return;
    }
    world_.after(200ms, [this, i, life, late] { leave_when_handed_off(i, life, late); });
}

bool Striker::somebody_away() const {
    return !stage_.all_running() || network_.any_blocked() || world_.now() < flaps_until_;
}

bool Striker::settled() const {
    return stage_.all_running() && invariants_.disagreement().empty() && !copying();
}

bool Striker::replacing() {
    if (!leaver_) return false;
    const bool there = nodes_[*leaver_]->running() && !nodes_[*leaver_]->core().handoff().begun();
    if (there && settled()) leaver_.reset();
    return leaver_.has_value();
}

bool Striker::left_to_one() const {
    return stage_.handed_off && stage_.plan.replicas > 1 &&
           std::ranges::any_of(clients_.blobs(), [&](const BlobTruth& blob) {
               const auto is_home = [&](const auto& node) {
                   const auto info = node->running() ? node->store().find(blob.digest) : std::nullopt;
                   return info && info->home;
               };
               return blob.replicated && std::ranges::count_if(nodes_, is_home) < 2;
           });
}

bool Striker::copying() const {
    if (!wiped_) return false;
    const SimNode& node = *nodes_[*wiped_];
    if (!node.running()) return true;
    const auto stats = node.core().repo().stats();
    const bool met_nobody = !node.core().gossip().any_member([](const Member&) { return true; });
    return met_nobody || stats.shards_owned == 0 || stats.shards_copying > 0;
}

bool Striker::takes_away(Fault fault) {
    return fault == Fault::crash || fault == Fault::power_cut || fault == Fault::restart || fault == Fault::move ||
           fault == Fault::clock_skew || fault == Fault::partition || fault == Fault::one_way_cut ||
           fault == Fault::pause || fault == Fault::flap || fault == Fault::blackout || fault == Fault::gc;
}

void Striker::lie(std::size_t i, Lie how) {
    invariants_.expect_blame(i);
    network_.set_lie(i, how);
}

void Striker::cut(bool one_way, Duration span) {
    std::vector<std::size_t> all;
    for (std::size_t i = 0; i < nodes_.size(); ++i) all.push_back(i);
    world_.rng.shuffle(all);
    const std::size_t few = 1 + world_.rng.below(nodes_.size() / 2);
    std::vector<std::pair<std::size_t, std::size_t>> ways;
    for (std::size_t a = 0; a < few; ++a) {
        for (std::size_t b = few; b < all.size(); ++b) {
            ways.emplace_back(all[a], all[b]);
            if (!one_way) ways.emplace_back(all[b], all[a]);
        }
    }
    std::string names;
    for (std::size_t a = 0; a < few; ++a) names += " " + std::to_string(all[a]);
    world_.note("cut off for " + std::to_string(millis_of(span * 2)) + " ms:" + names);
    for (const auto& [from, to] : ways) network_.block(from, to, true);
    world_.after(span * 2, [this, ways] {
        for (const auto& [from, to] : ways) network_.block(from, to, false);
    });
}

}  // namespace fastreg::sim
