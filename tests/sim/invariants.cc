// Each promise as a loop over the nodes.
#include "tests/sim/invariants.h"

#include <algorithm>

#include "wire/gossip.h"

namespace fastreg::sim {

namespace {

constexpr Duration kAfterCuts = 60s;             // R7: one mesh again
constexpr std::size_t kOpenRequestsMax = 2'000;  // of so few clients: more means that some never end

}  // namespace

Invariants::Invariants(World& world, Network& network, Nodes& nodes, Clients& clients, GcClients& gc_clients)
    : world_(world), network_(network), nodes_(nodes), clients_(clients), gc_clients_(gc_clients) {
    network_.watch.sends = [this](std::size_t node, const wire::TransferMessage& message) {
        on_sent(node, message);
    };
    network_.watch.hears = [this](std::size_t node, const wire::Frame& frame, const std::function<void()>& hear) {
        on_heard(node, frame, hear);
    };
    clients_.watch_pull = [this](std::size_t node, const BlobTruth& blob) { return watch_pull(node, blob); };
}

void Invariants::expect_trouble(Duration span) { calm_from_ = std::max(calm_from_, world_.now() + span + kAfterCuts); }

/// "What was acknowledged can be read while a replica lives", whatever else dies or lies meanwhile.
std::function<void()> Invariants::watch_pull(std::size_t node, const BlobTruth& blob) {
    if (!blob.replicated || world_.now() < calm_from_) return {};
    for (const auto& home : nodes_) {
        if (!could_give(*home, *nodes_[node], blob.digest)) continue;
        world_.count("pull.owed");
        return [this, node, &home, life = home->life(), digest = blob.digest, began = world_.now()] {
            if (began < calm_from_ || home->life() != life || !could_give(*home, *nodes_[node], digest)) return;
            world_.broken("node " + std::to_string(node) + " refuses " + digest.brief() + ", of which node " +
                          std::to_string(home->index()) + " is a home all the while");
        };
    }
    return {};
}

/// Both run, know that of each other, and have nothing wrong with their disks; the home has told no lie.
bool Invariants::could_give(SimNode& home, SimNode& to, const Digest& digest) const {
    for (const auto& [node, other] : {std::pair(&home, &to), std::pair(&to, &home)}) {
        if (!node->running() || !other->running() || liars_.contains(node->index()) || !trusts_disk(node->index())) {
            return false;
        }
        const Member* member = node->core().gossip().find(other->id());
        if (member == nullptr || member->boot_epoch != other->core().gossip().self().boot_epoch) return false;
    }
    const auto info = home.store().find(digest);
    return info && info->home;
}

/// "A peer is never told of a chunk whose link was not checked."
void Invariants::on_sent(std::size_t node, const wire::TransferMessage& message) {
    const auto* have = std::get_if<wire::Have>(&message);
    if (have == nullptr) return;
    const auto status = nodes_[node]->core().transfer().status(have->digest);
    if (!status || nodes_[node]->store().find(have->digest)) return;
    // Its disk has failed since this was said: the map that takes it back is on its way behind it.
    if (nodes_[node]->core().downloads().passing().streams > 0 && status->chunks.set_count() == 0) return;
    for (const ChunkIndex chunk : have->chunks) {
        if (chunk < status->chunks.count() && status->chunks.has(chunk)) continue;
        world_.broken("node " + std::to_string(node) + " tells of chunk " + std::to_string(chunk) +
                      " before it is verified");
    }
}

/// "A death learned by comparing tables is a suspicion until the subject had its say."
void Invariants::on_heard(std::size_t node, const wire::Frame& frame, const std::function<void()>& hear) {
    std::vector<NodeId> alive;
    static const auto sync_type = wire::encode(wire::GossipMessage{wire::SyncBuckets{}, {}}).type;
    if (frame.type == sync_type) {
        const auto message = wire::decode_gossip(frame);
        const auto* buckets = message ? std::get_if<wire::SyncBuckets>(&message->body) : nullptr;
        if (buckets != nullptr) {
            for (const auto& claim : buckets->claims) {
                const Member* member = nodes_[node]->core().gossip().find(claim.subject.id);
                const bool rides = std::ranges::any_of(message->updates, [&](const wire::Claim& update) {
                    return update.subject.id == claim.subject.id;
                });
                if (!rides && claim.subject.state == MemberState::dead && member != nullptr &&
                    member->state == MemberState::alive) {
                    alive.push_back(claim.subject.id);
                }
            }
        }
    }
    hear();
    for (const NodeId& id : alive) {
        const Member* member = nodes_[node]->core().gossip().find(id);
        if (member != nullptr && member->state == MemberState::dead) {
            world_.broken("node " + std::to_string(node) + " takes " + id.brief() +
                          " for dead without having suspected it");
        }
    }
}

void Invariants::check_step() {
    if (world_.touched != World::kNobody) {
        check_node(*nodes_[world_.touched]);
    } else {  // a client or a fault, which may have been at any
        for (const auto& node : nodes_) check_node(*node);
    }
    clients_.check_stuck();
    gc_clients_.check_stuck();
}

void Invariants::check_node(SimNode& node) {
    if (world_.failure()) return;
    const bool stored = store_changed(node);
    if (stored) gc_clients_.check();
    if (!node.running()) return;
    if (stored) check_catalog(node);
    if (world_.members_may_differ) check_view(node);
    if (world_.members_may_differ) check_sums(node);
    check_queues(node);
    check_room(node);
    if (const auto named = honest_with(node, [](const transfer::PeerTotals& peer) { return peer.named > 0; })) {
        world_.broken("an honest node is named as the one to blame: " + *named);
    }
}

/// Its list of blobs or its files, since the last look.
bool Invariants::store_changed(SimNode& node) {
    const Stored now = {node.life(), node.disk_life(), node.fs().removals(),
                        node.running() ? node.store().totals().blobs : 0};
    return std::exchange(stored_[node.index()], now) != now;
}

void Invariants::check_queues(SimNode& node) {
    if (node.core().repo().stats().open_requests > kOpenRequestsMax ||
        node.core().directory().stats().lookups_open > kOpenRequestsMax) {
        world_.broken("node " + std::to_string(node.index()) + " has requests that never end");
    }
}

void Invariants::check_sums(SimNode& node) {
    if (const auto broken = node.core().gossip().broken_invariant()) {
        world_.broken("gossip of node " + std::to_string(node.index()) + ": " + *broken);
    }
}

void Invariants::check_room(SimNode& node) {
    const std::uint64_t used = node.store().totals().used_bytes();
    if (node.store_max_bytes == 0 || used <= node.store_max_bytes) return;
    world_.broken("node " + std::to_string(node.index()) + " keeps " + std::to_string(used) + " bytes and may keep " +
                  std::to_string(node.store_max_bytes));
}

void Invariants::check_view(SimNode& node) {
    subjects_.resize(nodes_.size());
    seen_.resize(nodes_.size());
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
        Subject& subject = subjects_[i];
        if (subject.life == nodes_[i]->life()) continue;
        subject.life = nodes_[i]->life();
        by_id_.erase(subject.id);
        subject.id = nodes_[i]->running() ? nodes_[i]->id() : NodeId{};
        if (subject.id.known()) by_id_[subject.id] = nodes_[i].get();
        for (auto& viewer : seen_) {
            if (const auto seen = viewer.find(subject.id); seen != viewer.end()) seen->second.confirmed = false;
        }
    }
    static_cast<void>(node.core().gossip().any_member([&](const Member& member) {
        Seen& seen = seen_[node.index()][member.id];
        const bool same = seen.epoch == member.boot_epoch && seen.incarnation == member.incarnation;
        if (same && seen.life == node.life() && seen.confirmed) return false;
        if (seen.life == node.life() &&
            (member.boot_epoch < seen.epoch ||
             (member.boot_epoch == seen.epoch && member.incarnation < seen.incarnation))) {
            world_.broken("node " + std::to_string(node.index()) + " sees " + member.name +
                          " go back to epoch " + std::to_string(member.boot_epoch) + ", incarnation " +
                          std::to_string(member.incarnation));
        }
        seen = {node.life(), member.boot_epoch, member.incarnation};
        // What a member says of itself is the most that anybody may believe.
        const auto subject = by_id_.find(member.id);
        if (subject == by_id_.end()) return false;
        const Member& self = subject->second->core().gossip().self();
        seen.confirmed = member.boot_epoch == self.boot_epoch;
        if (seen.confirmed && member.incarnation > self.incarnation) {
            world_.broken("node " + std::to_string(node.index()) + " sees " + member.name +
                          " in an incarnation it never had");
        }
        return false;
    }));
}

void Invariants::check_catalog(SimNode& node) {
    for (const BlobTruth& blob : clients_.blobs()) {
        const auto info = node.store().find(blob.digest);
        if (!info) continue;
        // What a loss of power has left of a copy is listed as it is, and hashed before anybody gets it.
        if (info->verified && info->size != blob.bytes.size()) world_.broken("a blob is listed with another size");
        if (node.fs().size_of(blob_path(blob.digest)) == info->size) continue;
        world_.broken("node " + std::to_string(node.index()) + " lists " + blob.digest.brief() +
                      " and has no such file");
    }
}

void Invariants::check_durable(std::size_t index) {
    if (bad_disks_.contains(index)) return;
    SimNode& node = *nodes_[index];
    for (const BlobTruth& blob : clients_.blobs()) {
        const auto promised = blob.durable_at.find(index);
        if (promised == blob.durable_at.end() || promised->second != node.disk_life()) continue;
        const auto info = node.store().find(blob.digest);
        if (!info && handed_off_.contains(index) && on_some_disk(nodes_, blob.digest, blob.bytes.size())) continue;
        if (!info || info->size != blob.bytes.size()) {
            world_.broken("node " + std::to_string(index) + " acknowledged " + blob.digest.brief() +
                          " and came back without it");
            continue;
        }
        if (node.fs().contents(blob_path(blob.digest)) != blob.bytes) {
            world_.broken("node " + std::to_string(index) + " acknowledged " + blob.digest.brief() +
                          " and came back with other bytes");
        }
    }
}

std::string Invariants::disagreement() const {
    std::map<NodeId, const SimNode*> running;
    for (const auto& node : nodes_) {
        if (node->running()) running[node->id()] = node.get();
    }
    for (const auto& [viewer_id, viewer] : running) {
        std::size_t found = 0;
        for (const Member& member : viewer->core().gossip().members()) {
            const auto subject = running.find(member.id);
            if (subject == running.end()) {
                if (member.reachable()) return viewer_id.brief() + " still counts on " + member.id.brief();
                continue;
            }
            const Member& self = subject->second->core().gossip().self();
            if (member.state != MemberState::alive) {
                return viewer_id.brief() + " takes " + member.id.brief() + " for " +
                       std::string(name_of(member.state));
            }
            if (member.boot_epoch != self.boot_epoch || member.gossip != self.gossip) {
                return viewer_id.brief() + " knows an older " + member.id.brief();
            }
            ++found;
        }
        if (found + 1 == running.size()) continue;
        std::string known;
        for (const Member& member : viewer->core().gossip().members()) {
            known += " " + member.id.brief() + " at " + member.gossip.str() + " " + std::string(name_of(member.state));
        }
        return viewer_id.brief() + " does not know everybody:" + known;
    }
    return {};
}

std::optional<std::string> Invariants::honest_with(SimNode& node, bool (*wrong)(const transfer::PeerTotals&)) const {
    for (const auto& peer : node.core().transfer().peers(world_.now())) {
        if (!wrong(peer)) continue;
        for (const auto& accused : nodes_) {
            if (accused->id() != peer.node || liars_.contains(accused->index())) continue;
            return "node " + std::to_string(accused->index()) + " by node " + std::to_string(node.index());
        }
    }
    return std::nullopt;
}

std::optional<std::string> Invariants::shuns_honest() const {
    for (const auto& node : nodes_) {
        if (!node->running()) continue;
        auto who = honest_with(*node, [](const transfer::PeerTotals& peer) { return peer.quarantined; });
        if (who) return who;
    }
    return std::nullopt;
}

}  // namespace fastreg::sim
