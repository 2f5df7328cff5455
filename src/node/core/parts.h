// The cores of one node and their outboxes, shared by the files that connect them. Loop thread only.
#pragma once

#include <functional>
#include <string>

#include "base/owners.h"
#include "directory/directory.h"
#include "gossip/gossip.h"
#include "node/core/meters.h"
#include "node/core/net.h"
#include "node/core/trail.h"
#include "repo/repo.h"
#include "store/store.h"
#include "transfer/transfer.h"

namespace fastreg::node {

struct CoreOptions {
    std::string name;
    std::string zone;
    Endpoint gossip;    // as others reach them
    Endpoint transfer;
    Endpoint rdma;
    Endpoint http;
    std::size_t replicas = 2;
    std::size_t open_blobs = 1024;  // files kept open for peers
    std::size_t short_blobs = 100'000;  // with too few copies, known one by one; beyond, all are looked over
    Meters* meters = nullptr;  // none in the simulator
    gossip::Options gossip_options;
    directory::Options directory_options;
    repo::Options repo_options;
    transfer::Options transfer_options;
    std::shared_ptr<const Pacer> sending{};  // which the transports keep to; may be none
    Duration gc_grace = 24h;  // between the two looks that find no link to a blob
    std::uint64_t pass_memory = 128ULL << 20U;  // for blobs that there is no room to keep
    /// The mesh knows this node in `seen`, a boot epoch that is over its own: a restored data directory. Starts the
    /// node anew in a higher one; false when it will not, and the operator has to know.
    std::function<bool(BootEpoch seen)> begin_anew = {};
};

struct Parts {
    Net& net;
    store::Store& store;
    const NodeId self;
    const BootEpoch epoch;
    const CoreOptions options;

    Owners owners;  // of homes: every member, by the shard of a digest
    gossip::Gossip gossip;
    directory::Directory directory;
    repo::Repo repo;
    transfer::Transfer transfer;

    gossip::Outbox gossip_out;
    directory::Outbox directory_out;
    repo::Outbox repo_out;
    transfer::Outbox transfer_out;

    /// Carries out what is in the outboxes; to be called after every event that came from outside.
    std::function<void()> drain;

    Trail trail{};

    [[nodiscard]] Instant now() const { return net.now(); }
    /// Something happened to a blob just now.
    void note(const Digest& digest, Event event) {
        event.at = net.now();
        event.wall_ms = net.wall_ms();
        trail.note(digest, std::move(event));
    }
    /// For people: the name of a member, or the beginning of its id.
    [[nodiscard]] std::string name_of_node(const NodeId& id) const {
        const Member* found = gossip.find(id);
        return found == nullptr || found->name.empty() ? id.brief() : found->name;
    }
    /// nullptr for an unknown node.
    [[nodiscard]] const Member* member(NodeId id) const { return gossip.find(id); }
    [[nodiscard]] Endpoint transfer_address(NodeId id) const {
        const Member* found = member(id);
        return found == nullptr ? Endpoint{} : found->transfer;
    }
    /// A frame on a link of purpose `directory`; false for an unknown node.
    bool send_directory(NodeId to, wire::Frame frame) {
        const Member* found = member(to);
        if (found == nullptr) return false;
        net.send_control(to, found->gossip, wire::Purpose::directory, std::move(frame));
        return true;
    }
};

}  // namespace fastreg::node
