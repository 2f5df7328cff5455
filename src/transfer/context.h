// What the parts of the transfer core share: who we are, the numbers, and what is known of every peer.
// Inside the core only.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "base/ids.h"
#include "base/node_map.h"
#include "base/node_set.h"
#include "base/random.h"
#include "transfer/actions.h"
#include "transfer/jam.h"
#include "transfer/load_abroad.h"
#include "transfer/local_blobs.h"
#include "transfer/options.h"
#include "transfer/patience.h"
#include "transfer/peer.h"
#include "transfer/send_window.h"
#include "transfer/size_class.h"
#include "transfer/source_lead.h"
#include "transfer/standstill.h"
#include "transfer/unanswered.h"

namespace fastreg::transfer {

struct Context {
    NodeId self;
    std::string zone;
    Options options;
    const LocalBlobs& blobs;
    Rng rng;
    NodeMap<Peer> peers{};  // ordered: the order reaches the actions
    NodeSet waited_for{};   // of the peers: something is outstanding there
    std::map<NodeId, std::string> zones{};
    std::size_t near_members = 0;  // of these, in the own zone
    std::set<Digest> offering{};  // each chunk once: neighbours ask for what they are offered (seeder.h)
    RequestId last_request = 0;
    std::size_t downloads = 0;             // under way
    BySizeClass<std::size_t> in_flight{};  // requests that count in O
    double seconds_per_byte = 0;           // of recent chunks; the first guess of a new download's tau
    Instant any_chunk_stored_at{};
    Patience patience{};
    Standstill standstill{};
    Jam jam{};
    LoadAbroad abroad{};
    Unanswered unanswered{};
    SendWindow send_window{};
    SourceLead lead{};

    [[nodiscard]] Peer& peer(const NodeId& id) { return peers.ensure(id, id); }
    [[nodiscard]] const Peer* find_peer(const NodeId& id) const { return peers.find(id); }
    [[nodiscard]] std::size_t all_in_flight() const { return std::ranges::fold_left(in_flight, 0UZ, std::plus{}); }
    void on_request(Instant now, const NodeId& to) {
        peer(to).on_request(now);
        waited_for.insert(to);
    }
    void on_request_ended(const NodeId& at) {
        Peer& asked = peer(at);
        asked.on_request_ended();
        if (asked.outstanding() == 0) waited_for.erase(at);
    }
    [[nodiscard]] Duration silent_after() const { return patience.silent_after(options); }
    [[nodiscard]] Duration drop_after(const NodeId& id) const {
        return near(id) ? patience.drop_after(options) : patience.drop_far_after(options);
    }
    void set_zone(const NodeId& id, const std::string& its_zone) {
        forget_zone(id);
        zones[id] = its_zone;
        if (its_zone == zone) ++near_members;
    }
    void forget_zone(const NodeId& id) {
        if (const auto entry = zones.extract(id); entry && entry.mapped() == zone) --near_members;
    }
    /// Unknown zones count as near: a cluster without zones is one zone.
    [[nodiscard]] bool near(const NodeId& id) const {
        const auto it = zones.find(id);
        return it == zones.end() || it->second == zone;
    }
    /// So many bytes were asked for; or were, and do not come.
    void pay_for(Instant now, std::uint64_t bytes) const {
        if (options.receiving) options.receiving->pay(now, bytes);
    }
    void refund(std::uint64_t bytes) const {
        if (options.receiving) options.receiving->give_back(bytes);
    }
    void send(Outbox& out, const NodeId& to, wire::TransferMessage message) const {
        out.push_back(Send{to, std::move(message)});
    }
};

}  // namespace fastreg::transfer
