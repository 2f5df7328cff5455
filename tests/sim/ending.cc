// The waits and checks at the end, each with its limit.
#include "tests/sim/ending.h"

#include <algorithm>
#include <set>

namespace fastreg::sim {

namespace {

constexpr Duration kHealWithin = 240s;
constexpr Duration kRestoreWithin = 900s;  // 10 min until who is away is given up, and what it takes then
constexpr Duration kToldWithin = 180s;     // sooner than holders and owners compare for no reason
constexpr Duration kQuarantine = 30s;      // of who is avoided for the first time

class Ending {
  public:
    explicit Ending(Stage& stage) : stage_(stage) {}

    void heal() {
        if (world_.failure()) return;
        world_.note("the faults stop");
        stage_.healed = true;
        network_.heal();
        set_clocks();
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            nodes_[i]->fs().set_capacity(1ULL << 40U);
            nodes_[i]->fs().clear_faults();
            if (nodes_[i]->running()) nodes_[i]->executor().set_slow(false);
            const bool drained = nodes_[i]->running() && nodes_[i]->core().handoff().begun();
            if (std::exchange(nodes_[i]->store_max_bytes, 0) == 0 && !drained) continue;
            if (nodes_[i]->running() || world_.stands(i)) nodes_[i]->crash();
            stage_.start_later(i);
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
                    for (const auto& seed : stage_.seeds()) node->core().join(seed);
                }
            }
            why = stage_.all_running() ? invariants_.disagreement() : "not all run";
        } while (!why.empty());
        world_.note("all agree");
        if (left_to_a_liar()) mend_liars();  // else they lie on until every node has pulled everything
        verify_spoiled_copy();
        write_a_last_tag();
        read_everything(late);
        if (!world_.failure() && plan_.gc) read_images(late);
        // Questions::check() sets the limit.
        while (!(clients_.all_answered() && gc_clients_.all_answered()) && !world_.failure()) world_.run_for(500ms);
        if (world_.failure()) return;
        restore_copies();
        restore_directory();
        if (world_.failure()) return;
        const Instant pardoned = world_.now() + kQuarantine;
        while (!world_.failure() && invariants_.shuns_honest() && world_.now() < pardoned) world_.run_for(5s);
        if (!world_.failure() && invariants_.shuns_honest()) {
            world_.broken("an honest node is still in quarantine: " + *invariants_.shuns_honest());
        }
    }

  private:
    /// An operator sets the clocks.
    void set_clocks() {
        for (const auto& node : nodes_) {
            const std::int64_t off = node->clock.off_ms(world_.now());
            node->clock = {std::clamp<std::int64_t>(off, -4'000, 4'000), 0, {}};
        }
    }

    /// As the scrub does when it comes to that copy. From then on no client gets a wrong byte.
    void verify_spoiled_copy() {
        if (!clients_.spoiled) return;
        const auto [node, digest] = *clients_.spoiled;
        if (!nodes_[node]->store().find(digest)) return clients_.spoiled.reset();
        nodes_[node]->store().verify(digest, [&stage = stage_](const Result<store::VerifyReport>& report) {
            if (report && !report->good) stage.world.count("flip.found_by_verify");
            stage.clients.spoiled.reset();
        });
        world_.run_for(1s);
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
                    ++left_;
                    read_until(i, key, late);
                }
            }
            while (left_ > 0 && !world_.failure()) world_.run_for(100ms);
            if (differs_.empty() || world_.failure()) return;
            world_.run_for(5s);
        } while (world_.now() < late);
        world_.broken("nodes still read " + differs_ + " differently, or not as it was written last");
    }

    void read_everything(Instant late) {
        read_names(late);
        if (world_.failure()) return;
        for (std::size_t blob = 0; blob < clients_.blobs().size(); ++blob) {
            const BlobTruth& truth = clients_.blobs()[blob];
            bool kept = truth.replicated;
            for (const auto& [node, disk] : truth.durable_at) {
                const bool same_disk = nodes_[node]->disk_life() == disk && invariants_.trusts_disk(node);
                kept = kept || (same_disk && stage_.honest(node));
            }
            if (!kept) {  // it may be lost: then the node has to say so
                clients_.pull(world_.rng.below(nodes_.size()), blob, 0, truth.bytes.size(), [](bool) {});
                continue;
            }
            for (std::size_t i = 0; i < nodes_.size(); ++i) {
                ++left_;
                pull_until(i, blob, late);
            }
        }
        while (left_ > 0 && !world_.failure()) world_.run_for(500ms);
    }

    /// A node hands off to those who are there, and that may be a single one: no client gets a blob while it lies.
    [[nodiscard]] bool left_to_a_liar() const {
        std::set<Digest> only_on_liars;
        for (const auto& node : nodes_) {
            for (const auto& home : node->store().homes()) only_on_liars.insert(home.digest);
        }
        for (const auto& node : nodes_) {
            if (!stage_.honest(node->index())) continue;
            for (const auto& home : node->store().homes()) only_on_liars.erase(home.digest);
        }
        return stage_.handed_off && !only_on_liars.empty();
    }

    void mend_liars() {
        for (std::size_t i = 0; i < nodes_.size(); ++i) network_.set_lie(i, Lie::none);
    }

    /// Every acknowledged image has as many homes as it was promised, whoever was lost.
    void restore_copies() {
        mend_liars();  // they could hold it up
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

    /// Pulls do not show it: for want of a holder they ask the members in turn. Where members are gone, nodes may
    /// have counted different owners for minutes, and what was lost so comes back with the next comparison.
    void restore_directory() {
        const Instant begin = world_.now();
        const bool gone = std::ranges::any_of(nodes_, [](const auto& node) {
            return node->running() && node->core().gossip().counts().dead + node->core().gossip().counts().left > 0;
        });
        const Instant late = begin + (gone ? kRestoreWithin : kToldWithin);
        for (auto why = unknown_home(); !why.empty() && !world_.failure(); why = unknown_home()) {
            if (world_.now() > late) return world_.broken("the directory is not restored: " + why);
            if (world_.now() == begin) world_.count("directory.waited_for");
            world_.run_for(5s);
        }
    }

    /// One that an owner of its blob does not name, of the owners as the home counts them.
    [[nodiscard]] std::string unknown_home() const {
        for (const auto& home : nodes_) {
            if (!home->running()) continue;
            for (const auto& blob : home->store().homes()) {
                const auto& owners = home->core().repo().owners_of(shard_of(blob.digest));
                for (const auto& owner : nodes_) {
                    if (!owner->running() || std::ranges::count(owners, owner->id()) == 0) continue;
                    const auto named = owner->core().directory().named(world_.now(), blob.digest);
                    if (std::ranges::count(named, home->id(), &directory::Holder::node) > 0) continue;
                    return "node " + std::to_string(owner->index()) + " does not name node " +
                           std::to_string(home->index()) + ", a home of " + blob.digest.brief();
                }
            }
        }
        return {};
    }

    /// For who reads the seed that failed.
    [[nodiscard]] std::string who_has(const BlobTruth& blob) const {
        std::string text = blob.replicated ? "promised to all" : "promised at";
        for (const auto& [node, disk] : blob.durable_at) text += " " + std::to_string(node);
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            text += ", node " + std::to_string(i) + (stage_.honest(i) ? "" : " (a liar)");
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

    void read_until(std::size_t i, const std::pair<std::string, std::string>& key, Instant late) {
        if (!nodes_[i]->running()) return world_.broken("node " + std::to_string(i) + " stopped by itself");
        const Instant asked = world_.now();
        clients_.read_tag(i, key.first, key.second, [this, i, key, late, asked](Result<std::optional<Digest>> got) {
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
            const bool old = !clients_.may_read(key.first, key.second, asked, *got);
            if (old || (!first && at->second != *got)) differs_ = key.first + ":" + key.second;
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

    Stage& stage_;
    World& world_ = stage_.world;
    const Plan& plan_ = stage_.plan;
    Nodes& nodes_ = stage_.nodes;
    Network& network_ = stage_.network;
    Clients& clients_ = stage_.clients;
    GcClients& gc_clients_ = stage_.gc_clients;
    Invariants& invariants_ = stage_.invariants;
    std::size_t left_ = 0;
    std::string differs_;
    std::map<std::pair<std::string, std::string>, std::optional<Digest>> tags_;
};

}  // namespace

void heal(Stage& stage) { Ending(stage).heal(); }

}  // namespace fastreg::sim
