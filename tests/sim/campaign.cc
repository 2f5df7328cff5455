// The turns of clients and faults, and the waits and checks at the end.
#include "tests/sim/campaign.h"

#include <algorithm>
#include <cerrno>
#include <set>

#include "base/log.h"
#include "tests/sim/faults.h"
#include "tests/sim/gc_clients.h"
#include "tests/sim/invariants.h"
#include "wire/gossip.h"

namespace fastreg::sim {

namespace {

constexpr Duration kFormWithin = 30s;
constexpr Duration kHealWithin = 240s;
constexpr std::size_t kRushFrom = 4;  // other nodes; a seed offers chunks when three ask for them
constexpr Duration kRestoreWithin = 900s;  // 10 min until who is away is given up, and what it takes then
constexpr Duration kQuarantine = 30s;  // of who is avoided for the first time

class Campaign {
  public:
    Campaign(World& world, const Plan& plan)
        : world_(world),
          plan_(plan),
          network_(world, {plan.latency, plan.latency / 2, plan.rate, 0}, plan.nodes),
          clients_(world, nodes_, plan.blob_max, plan.replicas),
          gc_clients_(world, nodes_),
          invariants_(world, network_, nodes_, clients_) {
        world.after_step = [this] { invariants_.check_step(); };
        for (std::size_t i = 0; i < plan.nodes; ++i) {
            node::CoreOptions options;
            options.name = "node" + std::to_string(i);
            options.zone = i % 2 == 0 ? "a" : "b";
            options.replicas = plan.replicas;
            if (plan.gc) options.gc_grace = plan.gc_grace;
            nodes_.push_back(std::make_unique<SimNode>(world, network_, i, options));
        }
    }

    /// Processes end before the network and the clients that they speak to.
    ~Campaign() {
        world_.after_step = nullptr;
        nodes_.clear();
    }
    Campaign(const Campaign&) = delete;
    Campaign& operator=(const Campaign&) = delete;

    void run() {
        form();
        if (world_.failure()) return;
        world_.note("formed");
        const Instant end = world_.now() + plan_.active;
        // Before the first fault, so that it comes about in each mesh that is large enough.
        if (plan_.gc) clients_.push_nothing();
        if (plan_.gc) gc_turn(end);
        if (nodes_.size() > kRushFrom && !plan_.gc) clients_.rush(world_.rng.below(nodes_.size()));
        for (const auto& event : plan_.events) {
            world_.after(event.at, [this, fault = event.fault] { strike(fault); });
        }
        client_turn(end);
        world_.run_until(end);
        heal();
    }

  private:
    [[nodiscard]] std::vector<Endpoint> seeds() const {
        return {nodes_[0]->gossip(), nodes_[1]->gossip()};
    }

    void start(std::size_t i) {
        if (!nodes_[i]->gone() || world_.failure()) return;
        if (!nodes_[i]->start(seeds())) {
            world_.after(1s, [this, i] { start(i); });
            return;
        }
        invariants_.check_durable(i);
    }

    void form() {
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            world_.after(Duration{static_cast<std::int64_t>(world_.rng.below(500'000'000))}, [this, i] { start(i); });
        }
        invariant_turn();
        const Instant late = world_.now() + kFormWithin;
        do {
            world_.run_for(1s);
            if (world_.failure()) return;
            if (world_.now() >= late) return world_.broken("the mesh does not form: " + invariants_.disagreement());
        } while (!all_running() || !invariants_.disagreement().empty());
        world_.run_for(2s);  // owners compare what they have
    }

    [[nodiscard]] bool all_running() const {
        return std::ranges::all_of(nodes_, [](const auto& node) { return node->running(); });
    }

    void invariant_turn() {
        const Duration every = nodes_.size() > 12 ? 1s : 250ms;
        world_.after(every, [this] {
            invariants_.check();
            gc_clients_.check();
            invariant_turn();
        });
    }

    void client_turn(Instant end) {
        if (world_.now() >= end) return;
        clients_.act();
        const auto span = static_cast<std::uint64_t>(plan_.between_clients.count());
        const Duration wait{static_cast<std::int64_t>(world_.rng.below(span * 2))};
        world_.after(wait, [this, end] { client_turn(end); });
    }

    void gc_turn(Instant end) {
        if (world_.now() >= end) return;
        gc_clients_.race();
        const Duration wait{200'000'000 + static_cast<std::int64_t>(world_.rng.below(600'000'000))};
        world_.after(wait, [this, end] { gc_turn(end); });
    }

    void start_later(std::size_t i) {
        world_.after(Duration{500'000'000 + static_cast<std::int64_t>(world_.rng.below(6'000'000'000))},
                     [this, i] { start(i); });
    }

    void strike(Fault fault) {
        if (healed_) return;
        const std::size_t i = world_.rng.below(nodes_.size());
        SimNode& node = *nodes_[i];
        const std::size_t other = (i + 1 + world_.rng.below(nodes_.size() - 1)) % nodes_.size();
        const bool needs_process = fault != Fault::loss && fault != Fault::link_break &&
                                   fault != Fault::partition && fault != Fault::one_way_cut &&
                                   fault != Fault::blackout;
        if (needs_process && !node.running()) return;
        // By design (docs/PROTOCOL.md, "Repositories") a mesh of three takes the word of the one that is left
        // when a second one is away and the third has a new disk. That alone is spared: what the one that is
        // left has missed is then not seen.
        if (nodes_.size() == 3 && takes_away(fault) && copying()) return;
        // One member is replaced at a time: of two the rows may be gone. And none beside a node of the version before,
        // which does not say whom it counts as an owner.
        const bool replaces = fault == Fault::wipe || fault == Fault::leave;
        if (replaces && (replacing() || network_.any_old())) return;
        if (fault == Fault::old_version && (replacing() || copying())) return;
        if (fault == Fault::wipe) {
            const bool away = !all_running() || network_.any_blocked() || world_.now() < flaps_until_;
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
        switch (fault) {
            case Fault::loss:
                network_.options.loss = 0.01 + 0.1 * world_.rng.unit();
                break;
            case Fault::link_break:
                network_.break_links(i, other);
                break;
            case Fault::partition:
            case Fault::one_way_cut:
                cut(fault == Fault::one_way_cut, span);
                break;
            case Fault::crash:
                node.crash();
                start_later(i);
                break;
            case Fault::power_cut:
                node.power_cut();
                start_later(i);
                break;
            case Fault::move:
                node.crash();
                node.move();
                start_later(i);
                break;
            case Fault::restart:
                node.stop([this, i] { start_later(i); });
                break;
            case Fault::wipe:
                node.power_cut();
                node.wipe();
                start_later(i);
                break;
            case Fault::slow_node:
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
                if (node.flip_bit()) {
                    clients_.spoil(i);
                    invariants_.distrust_disk(i);
                    invariants_.expect_blame(i);
                }
                break;
            case Fault::clock_skew:
                // Holds from the next start on, as a clock that was set.
                node.clock = {static_cast<std::int64_t>(world_.rng.below(10'000)) - 5'000, 0, {}};
                node.crash();
                start_later(i);
                break;
            case Fault::tight_store:
                // Room for a little more than it has, until the faults stop.
                node.store_max_bytes = node.store().totals().used_bytes() + world_.rng.below(600U << 10U) + 1;
                node.crash();
                start_later(i);
                break;
            case Fault::gc:
                gc_clients_.look(i);
                if (world_.rng.chance(0.5)) break;
                world_.after(Duration{static_cast<std::int64_t>(world_.rng.below(40'000'000))},
                             [this, i, life = node.life()] {
                                 if (nodes_[i]->life() != life || !nodes_[i]->running() || healed_) return;
                                 nodes_[i]->crash();
                                 start_later(i);
                             });
                break;
            case Fault::leave:
                leaver_ = i;
                if (node.core().hand_off()) leave_when_handed_off(i, node.life(), world_.now() + 20s);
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
            case Fault::forged_members: forge_turn(i, node.life(), ghost_claim()); break;
            case Fault::blackout:
                clients_.on_next_promise([this] {
                    if (healed_ || (nodes_.size() == 3 && copying())) return;
                    world_.count("blackout.struck");
                    world_.note("power goes everywhere");
                    for (std::size_t n = 0; n < nodes_.size(); ++n) {
                        if (nodes_[n]->gone()) continue;
                        nodes_[n]->power_cut();
                        start_later(n);
                    }
                });
                break;
        }
    }

    /// Links come and go faster than anybody is taken for dead.
    void flap(std::size_t i) {
        Duration at{};
        for (std::uint64_t times = 5 + world_.rng.below(15); times > 0; --times) {
            for (const bool cut : {true, false}) {
                world_.after(at, [this, i, cut] {
                    if (healed_) return;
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

    /// Both ways; one node at a time beyond what the others believe.
    void jump(std::size_t i) {
        const bool far = world_.rng.chance(0.3) && (!strayed_ || *strayed_ == i);
        const std::int64_t most = far ? 60'000 : 5'000;
        if (far) strayed_ = i;
        const auto skew = static_cast<std::int64_t>(world_.rng.below(static_cast<std::uint64_t>(2 * most))) - most;
        nodes_[i]->clock = {skew, 0, {}};
        world_.count(far ? "clock.far_off" : "clock.off");
    }

    /// An operator sets the clocks.
    void set_clocks() {
        for (const auto& node : nodes_) {
            const std::int64_t off = node->clock.off_ms(world_.now());
            node->clock = {std::clamp<std::int64_t>(off, -4'000, 4'000), 0, {}};
        }
    }

    /// A member that does not exist, as it would speak of itself.
    [[nodiscard]] wire::Claim ghost_claim() {
        wire::Claim claim;
        for (auto& byte : claim.subject.id.bytes) byte = static_cast<std::byte>(world_.rng.next());
        claim.subject.boot_epoch = 1;
        claim.subject.name = "ghost";
        claim.subject.gossip = {"10.99.0.1", 7946};
        claim.subject.transfer = {"10.99.0.1", 7947};
        claim.subject.http = {"10.99.0.1", 5000};
        claim.from = claim.subject.id;
        return claim;
    }

    /// It tells of a member that is not there, and of deaths that are none. What a member says of itself undoes it.
    void forge_turn(std::size_t i, std::uint64_t life, const wire::Claim& ghost) {
        SimNode& node = *nodes_[i];
        if (healed_ || node.life() != life) return;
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

    /// Its disk is thrown away; another node starts in its place. One that nobody takes from is started anew.
    void leave_when_handed_off(std::size_t i, std::uint64_t life, Instant late) {
        SimNode& node = *nodes_[i];
        if (node.life() != life || node.gone() || healed_) return;
        if (!node.running()) {
            world_.after(200ms, [this, i, life, late] { leave_when_handed_off(i, life, late); });
            return;
        }
        if (node.core().handoff().done()) {
            world_.count("leave.done");
            world_.note("node " + std::to_string(i) + " has handed off and leaves");
            // Where the others were away but one, that one has the only copies: nobody can promise what a liar keeps.
            clients_.forget_promises([&](const Digest& digest) {
                const auto is_home = [&](const auto& other, bool is_honest) {
                    if (!other->running() || other.get() == &node || honest(other->index()) != is_honest) return false;
                    const auto info = other->store().find(digest);
                    return info && info->home;
                };
                return std::ranges::none_of(nodes_, [&](const auto& other) { return is_home(other, true); }) &&
                       std::ranges::any_of(nodes_, [&](const auto& other) { return is_home(other, false); });
            });
            wiped_ = i;
            node.leave([this, i] {
                nodes_[i]->wipe();
                start_later(i);
            });
            return;
        }
        if (world_.now() >= late) {
            world_.count("leave.given_up");
            node.crash();
            start_later(i);
            return;
        }
        world_.after(200ms, [this, i, life, late] { leave_when_handed_off(i, life, late); });
    }

    [[nodiscard]] bool settled() const {
        return all_running() && invariants_.disagreement().empty() && !copying();
    }
    /// A member leaves, or the one in its place is not known to all.
    [[nodiscard]] bool replacing() {
        if (!leaver_) return false;
        const bool there = nodes_[*leaver_]->running() && !nodes_[*leaver_]->core().handoff().begun();
        if (there && settled()) leaver_.reset();
        return leaver_.has_value();
    }

    /// A new disk has not yet what the one before it had.
    [[nodiscard]] bool copying() const {
        if (!wiped_) return false;
        const SimNode& node = *nodes_[*wiped_];
        if (!node.running()) return true;
        const auto stats = node.core().repo().stats();
        return stats.shards_owned == 0 || stats.shards_copying > 0;
    }

    [[nodiscard]] static bool takes_away(Fault fault) {
        return fault == Fault::crash || fault == Fault::power_cut || fault == Fault::restart || fault == Fault::move ||
               fault == Fault::clock_skew || fault == Fault::partition || fault == Fault::one_way_cut ||
               fault == Fault::pause || fault == Fault::flap || fault == Fault::blackout || fault == Fault::gc;
    }

    void lie(std::size_t i, Lie how) {
        invariants_.expect_blame(i);
        network_.set_lie(i, how);
    }

    void cut(bool one_way, Duration span) {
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
        for (const auto& [from, to] : ways) network_.block(from, to, true);
        world_.after(span * 2, [this, ways] {
            for (const auto& [from, to] : ways) network_.block(from, to, false);
        });
    }

    // --- the end ---------------------------------------------------------------------------------

    void heal() {
        if (world_.failure()) return;
        world_.note("the faults stop");
        healed_ = true;
        network_.heal();
        set_clocks();
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            nodes_[i]->fs().set_capacity(1ULL << 40U);
            nodes_[i]->fs().clear_faults();
            if (nodes_[i]->running()) nodes_[i]->executor().set_slow(false);
            const bool drained = nodes_[i]->running() && nodes_[i]->core().handoff().begun();
            if (std::exchange(nodes_[i]->store_max_bytes, 0) == 0 && !drained) continue;
            if (nodes_[i]->running() || world_.stands(i)) nodes_[i]->crash();
            start_later(i);
        }
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            if (world_.rng.chance(0.5)) network_.set_old(i, false);
        }
        const Instant late = world_.now() + kHealWithin;
        std::string why;
        do {
            world_.run_for(2s);
            if (world_.failure()) return;
            if (world_.now() >= late) return world_.broken("no agreement after the faults: " + why);
            // Nobody can find nodes that have all moved: an operator names the seeds anew.
            if (world_.now() >= late - kHealWithin / 2 && nodes_[0]->moved() && nodes_[1]->moved()) {
                world_.count("seeds.renewed");
                for (const auto& node : nodes_) {
                    if (!node->running()) continue;
                    for (const auto& seed : seeds()) node->core().join(seed);
                }
            }
            why = all_running() ? invariants_.disagreement() : "not all run";
        } while (!why.empty());
        world_.note("all agree");
        write_a_last_tag();
        read_everything(late);
        if (!world_.failure() && plan_.gc) read_images(late);
        while (!clients_.all_answered() && !world_.failure()) world_.run_for(500ms);  // see Clients::check_stuck()
        if (world_.failure()) return;
        restore_copies();
        if (world_.failure()) return;
        const Instant pardoned = world_.now() + kQuarantine;
        while (!world_.failure() && invariants_.shuns_honest() && world_.now() < pardoned) world_.run_for(5s);
        if (!world_.failure() && invariants_.shuns_honest()) {
            world_.broken("an honest node is still in quarantine: " + *invariants_.shuns_honest());
        }
    }

    /// In each repository. It may be refused, while an owner that is gone keeps its place, but not left unanswered.
    void write_a_last_tag() {
        std::set<std::string> repositories;
        for (const auto& [key, writes] : clients_.keys()) repositories.insert(key.first);
        for (const auto& name : repositories) clients_.set_tag(world_.rng.below(nodes_.size()), name, "last", false);
    }

    /// Every tag on every node, until all say the same. A write that failed may be on one owner, and is
    /// seen by some until the owners have compared what they have.
    void read_names(Instant late) {
        do {
            tags_.clear();
            differs_.clear();
            for (const auto& [key, writes] : clients_.keys()) {
                for (std::size_t i = 0; i < nodes_.size(); ++i) {
                    if (nodes_.size() > 8 && !world_.rng.chance(4.0 / static_cast<double>(nodes_.size()))) continue;
                    ++left_;
                    read_until(i, key, late);
                }
            }
            while (left_ > 0 && !world_.failure()) world_.run_for(100ms);
            if (differs_.empty() || world_.failure()) return;
            world_.run_for(5s);
        } while (world_.now() < late);
        world_.broken("nodes still read " + differs_ + " differently");
    }

    void read_everything(Instant late) {
        read_names(late);
        if (world_.failure()) return;
        for (std::size_t blob = 0; blob < clients_.blobs().size(); ++blob) {
            const BlobTruth& truth = clients_.blobs()[blob];
            bool kept = truth.replicated;
            for (const auto& [node, disk] : truth.durable_at) {
                kept = kept || (nodes_[node]->disk_life() == disk && invariants_.trusts_disk(node) && honest(node));
            }
            if (!kept) {  // it may be lost: then the node has to say so
                clients_.pull(world_.rng.below(nodes_.size()), blob, 0, truth.bytes.size(), [](bool) {});
                continue;
            }
            for (std::size_t i = 0; i < nodes_.size(); ++i) {
                if (nodes_.size() > 4 && !world_.rng.chance(3.0 / static_cast<double>(nodes_.size()))) continue;
                ++left_;
                pull_until(i, blob, late);
            }
        }
        while (left_ > 0 && !world_.failure()) world_.run_for(500ms);
    }

    /// Every acknowledged image has as many homes as it was promised, whoever was lost. A liar may hold that up.
    void restore_copies() {
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            if (!honest(i)) return;
        }
        const Instant begin = world_.now();
        for (auto why = too_few_copies(); !why.empty() && !world_.failure(); why = too_few_copies()) {
            if (world_.now() > begin + kRestoreWithin) return world_.broken("copies are not restored: " + why);
            if (world_.now() == begin) world_.count("copies.waited_for");
            world_.run_for(5s);
        }
    }

    [[nodiscard]] std::string too_few_copies() const {
        for (const BlobTruth& blob : clients_.blobs()) {
            if (!blob.replicated) continue;
            const auto homes = std::ranges::count_if(nodes_, [&](const auto& node) {
                const auto info = node->running() ? node->store().find(blob.digest) : std::nullopt;
                return info && info->home;
            });
            if (static_cast<std::size_t>(homes) >= plan_.replicas) continue;
            return blob.digest.brief() + " has " + std::to_string(homes) + " of " + std::to_string(plan_.replicas) +
                   "; " + who_has(blob);
        }
        return {};
    }

    /// For who reads the seed that failed.
    [[nodiscard]] std::string who_has(const BlobTruth& blob) const {
        std::string text = blob.replicated ? "promised to all" : "promised at";
        for (const auto& [node, disk] : blob.durable_at) text += " " + std::to_string(node);
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            text += ", node " + std::to_string(i) + (honest(i) ? "" : " (a liar)");
            if (!nodes_[i]->running()) {
                text += " is down";
                continue;
            }
            const auto info = nodes_[i]->store().find(blob.digest);
            text += !info ? " has none" : info->home ? " is a home" : " has a copy";
            if (info && !info->verified) text += " in doubt";
            const auto named = nodes_[i]->core().directory().named(world_.now(), blob.digest);
            if (!named.empty()) text += " and names";
            for (const auto& holder : named) {
                text += " " + holder.node.brief() + (holder.kind == directory::HolderKind::home ? " as a home" : "");
            }
            const auto state = nodes_[i]->core().homes().state_of(blob.digest);
            if (state.too_few) text += "; too few for it";
            if (state.placing) text += ", which counts " + std::to_string(state.kept) + " and waits for";
            for (const auto& name : state.waits_for) text += " " + name;
            if (nodes_[i]->core().homes().wants(blob.digest)) text += "; is asked to keep it";
        }
        return text;
    }

    /// What was acknowledged and not deleted, with its layers, from every node.
    void read_images(Instant late) {
        bool all = false;
        while (!all && !world_.failure()) {
            bool answered = false;
            gc_clients_.read_everything([&](bool ok) {
                answered = true;
                all = ok;
            });
            while (!answered && !world_.failure()) world_.run_for(100ms);
            if (!all && world_.now() > late) return world_.broken("an acknowledged image cannot be read");
            if (!all) world_.run_for(1s);
        }
    }

    [[nodiscard]] bool honest(std::size_t node) const { return network_.lie_of(node) == Lie::none; }

    void read_until(std::size_t i, const std::pair<std::string, std::string>& key, Instant late) {
        if (!nodes_[i]->running()) return world_.broken("node " + std::to_string(i) + " stopped by itself");
        clients_.read_tag(i, key.first, key.second, [this, i, key, late](Result<std::optional<Digest>> got) {
            if (!got) {
                if (world_.now() > late) {
                    return world_.broken("node " + std::to_string(i) + " cannot read " + key.first + ":" +
                                         key.second + ": " + got.error().what);
                }
                world_.after(500ms, [this, i, key, late] { read_until(i, key, late); });
                return;
            }
            --left_;
            const auto [at, first] = tags_.try_emplace(key, *got);
            if (!first && at->second != *got) differs_ = key.first + ":" + key.second;
        });
    }

    void pull_until(std::size_t i, std::size_t blob, Instant late) {
        if (!nodes_[i]->running()) return world_.broken("node " + std::to_string(i) + " stopped by itself");
        const BlobTruth& truth = clients_.blobs()[blob];
        clients_.pull(i, blob, 0, truth.bytes.size(), [this, i, blob, late](bool ok) {
            if (ok) {
                --left_;
                return;
            }
            if (world_.now() > late) {
                return world_.broken("node " + std::to_string(i) + " cannot give " +
                                     clients_.blobs()[blob].digest.brief() + ", which was acknowledged; " +
                                     who_has(clients_.blobs()[blob]));
            }
            world_.after(500ms, [this, i, blob, late] { pull_until(i, blob, late); });
        });
    }

    World& world_;
    const Plan& plan_;
    Nodes nodes_;
    Network network_;
    Clients clients_;
    GcClients gc_clients_;
    Invariants invariants_;
    std::size_t left_ = 0;
    std::string differs_;
    std::optional<std::size_t> wiped_;
    std::optional<std::size_t> leaver_;
    std::optional<std::size_t> strayed_;  // its clock was set far off
    Instant flaps_until_;
    bool healed_ = false;
    std::map<std::pair<std::string, std::string>, std::optional<Digest>> tags_;
};

}  // namespace

Outcome run_seed(std::uint64_t seed, Counts& counts, bool print) {
    log::set_level(print ? log::Level::warn : log::Level::off);
    World world(seed, counts, print);
    const Plan plan = Plan::draw(seed, world.rng);
    ++counts[std::string(size_class(plan.nodes))];
    {
        Campaign campaign(world, plan);
        campaign.run();
    }
    for (std::size_t type = 0; type < world.frames.size(); ++type) {
        if (world.frames[type] == 0) continue;
        counts["frame." + to_hex(std::vector{static_cast<std::byte>(type)})] += world.frames[type];
    }
    return {world.failure(), world.hash(), world.events(), seconds_of(Duration{world.now().ns}), plan.nodes};
}

}  // namespace fastreg::sim
