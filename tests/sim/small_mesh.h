// A few nodes in virtual time, for stories of the simulator that are told step by step.
#pragma once

#include <algorithm>

#include "base/log.h"
#include "tests/sim/clients.h"

namespace fastreg::sim {

inline constexpr const char* kStoryRepo = "team/app0";

/// A mesh that ends before the network and the clients it speaks to.
struct SmallMesh {
    SmallMesh(std::uint64_t seed, std::size_t count, std::size_t replicas = 2, std::uint64_t rate = 100'000'000,
              Duration gc_grace = 24h, const repo::Options& repo_options = {})
        : world(seed, counts, false),
          network(world, NetOptions{.bytes_per_second = rate}, count),
          clients(world, nodes, 400'000, replicas) {
        log::set_level(log::Level::off);
        for (std::size_t i = 0; i < count; ++i) {
            node::CoreOptions options;
            options.name = "node" + std::to_string(i);
            options.replicas = replicas;
            options.gc_grace = gc_grace;
            options.repo_options = repo_options;
            nodes.push_back(std::make_unique<SimNode>(world, network, i, options));
        }
    }
    ~SmallMesh() { nodes.clear(); }
    SmallMesh(const SmallMesh&) = delete;
    SmallMesh& operator=(const SmallMesh&) = delete;

    bool start_all() {
        for (auto& node : nodes) {
            if (!node->start({nodes[0]->gossip()})) return false;
        }
        world.run_for(20s);
        return true;
    }
    /// Of the repository, as a node sees them.
    std::vector<std::size_t> owners_at(std::size_t i) {
        std::vector<std::size_t> owners;
        for (const NodeId& id : nodes[i]->core().repo().owners(kStoryRepo)) {
            const auto at = std::ranges::find_if(nodes, [&](const auto& node) { return node->id() == id; });
            owners.push_back(static_cast<std::size_t>(at - nodes.begin()));
        }
        return owners;
    }
    /// Of the first blob that was pushed, among those who run.
    std::vector<std::size_t> homes() {
        std::vector<std::size_t> all;
        for (const auto& node : nodes) {
            const auto info = node->running() ? node->store().find(clients.blobs()[0].digest) : std::nullopt;
            if (info && info->home) all.push_back(node->index());
        }
        return all;
    }
    void tag(std::size_t i, Duration span) {
        clients.set_tag(i, kStoryRepo, "v1", false);
        world.run_for(span);
    }
    /// Pushes an image, and waits until its tag was acknowledged; false when it was not.
    bool push(std::size_t i) {
        const auto kept = [&] {
            std::size_t count = 0;
            for (const auto& [key, writes] : clients.keys()) {
                count += static_cast<std::size_t>(std::ranges::count_if(
                    writes, [](const auto& write) { return write.end != Instant::never(); }));
            }
            return count;
        };
        const std::size_t before = kept();
        clients.push_image(i);
        for (int step = 0; step < 20'000 && kept() == before && !world.failure(); ++step) world.run_for(1ms);
        return kept() > before;
    }
    /// The same as a client does that tries again for a minute.
    bool pull_all_at_last(std::size_t i) {
        for (int time = 0; time < 6 && !world.failure(); ++time) {
            if (pull_all(i)) return true;
            world.run_for(10s);
        }
        return false;
    }
    /// Pulls all of every blob; false when the node says that it cannot, or says nothing for 60 s. Ends at most
    /// `step` after the last byte.
    bool pull_all(std::size_t i, Duration step = 1s) {
        struct Pulled {
            std::size_t done = 0;
            bool all = true;
        };
        const auto pulled = std::make_shared<Pulled>();  // an answer may come after all
        for (std::size_t blob = 0; blob < clients.blobs().size(); ++blob) {
            clients.pull(i, blob, 0, clients.blobs()[blob].bytes.size(), [pulled](bool ok) {
                ++pulled->done;
                pulled->all = pulled->all && ok;
            });
        }
        for (Duration waited{}; waited < 60s && pulled->done < clients.blobs().size(); waited += step) {
            world.run_for(step);
        }
        return pulled->all && pulled->done == clients.blobs().size();
    }
    bool remove_tag(std::size_t i) {
        clients.set_tag(i, kStoryRepo, "v1", true);
        world.run_for(5s);
        return all_acknowledged();
    }
    bool all_acknowledged() {
        return std::ranges::all_of(clients.keys().at({kStoryRepo, "v1"}),
                                   [](const auto& write) { return write.end != Instant::never(); });
    }
    /// Clients::check_read() holds each answer against what was acknowledged.
    void read_for(int seconds) {
        for (int second = 0; second < seconds; ++second) {
            for (const auto& node : nodes) {
                if (node->running()) clients.read_tag(node->index(), kStoryRepo, "v1", [](const auto&) {});
            }
            world.run_for(1s);
        }
    }
    /// How many nodes say what was acknowledged last.
    std::size_t seen() {
        std::size_t count = 0;
        const Digest last = *clients.keys().at({kStoryRepo, "v1"}).back().value;
        for (const auto& node : nodes) {
            if (!node->running()) continue;
            const auto at = std::to_string(node->index());
            clients.read_tag(node->index(), kStoryRepo, "v1", [&, at](const Result<std::optional<Digest>>& got) {
                if (got && *got == last) ++count;
                if (!got) unseen = "node " + at + ": " + got.error().what;
                if (got && *got != last) unseen = "node " + at + " says something else";
            });
        }
        world.run_for(5s);
        return count;
    }

    std::string unseen;  // why one node did not see it
    Counts counts;
    World world;
    Network network;
    Nodes nodes;
    Clients clients;
};

}  // namespace fastreg::sim
