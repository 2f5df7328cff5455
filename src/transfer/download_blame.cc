// Who is to blame for what does not hold: the sender of a chunk or the giver of the chain.
#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "transfer/download.h"
#include "transfer/download_times.h"

namespace fastreg::transfer {

void Download::on_bad_chunk(Instant now, const NodeId& from, ChunkIndex chunk, Outbox& out) {
    auto& senders = bad_[chunk];
    senders.insert(from);
    const bool again = senders.size() >= 2;
    const auto giver = trust_.givers().find(from);
    const bool gave_chain = giver != trust_.givers().end();
    if (trust_.givers().empty() || (gave_chain && giver->second) || mutant(Mutant::sender_blamed_by_hearsay)) {
        // Our own links, or those that the sender had to make itself: no doubt. One that passed links on
        // may have been deceived and know better by now.
        blame(now, from, "chunk " + std::to_string(chunk) + " does not have the links of the chain", out);
        senders.erase(from);
    } else {
        shun(now, from, "chunk " + std::to_string(chunk) + " does not fit the chain of others", out);
        // It is named once the chain is known to be right.
    }
    const bool vouched_for = std::ranges::any_of(trust_.givers(), [](const auto& one) { return one.second; });
    if (again && !vouched_for) {  // hearsay, against two chunks
        blame_chain(now, trust_.givers(), out);
    } else if (gave_chain) {  // no longer believed; others may give the same chain and be right
        blame_chain(now, {*giver}, out);
    } else if (again) {
        dispute_chain(now, chunk, out);
    }
}

/// Two senders against the holder that gave the chain: they may both lie, and it may be the only one that has the
/// blob. Other chains are heard first, and the proven one decides. The same senders cannot do this twice.
void Download::dispute_chain(Instant now, ChunkIndex chunk, Outbox& out) {
    const std::set<NodeId>& senders = bad_.at(chunk);
    if (std::ranges::includes(witnesses_, senders)) return;
    witnesses_.insert(senders.begin(), senders.end());
    for (const auto& [giver, authority] : trust_.givers()) doubted_givers_.insert(giver);
    // Of several givers it is not known who gave these links.
    if (trust_.givers().size() == 1) disputed_[trust_.givers().begin()->first] = {chunk, links_of(chunk)};
    set_chain_aside(now, out);
}

Bytes Download::links_of(ChunkIndex chunk) const {
    Bytes links;
    for (const ByteView link : {trust_.start_of(chunk), trust_.end_of(chunk)}) {
        links.insert(links.end(), link.begin(), link.end());
    }
    return links;
}

/// The chain is proven.
void Download::settle_disputes(Outbox& out) {
    for (const auto& [chunk, senders] : std::exchange(bad_, {})) {
        for (const NodeId& sender : senders) {
            name(sender, "chunk " + std::to_string(chunk) + " does not have the links of the chain", out);
        }
    }
    for (const auto& [giver, said] : std::exchange(disputed_, {})) {
        if (said.links == links_of(said.chunk) || swarm_.banned(giver)) continue;
        blame(stored_at_, giver, "gave a chain that does not lead to the digest", out);
    }
}

/// Another one's copy holds. That is no proof, for two may share one forgery; but a disk that failed is found sooner.
void Download::warn_suspects(ChunkIndex chunk, Outbox& out) {
    const auto bad = bad_.find(chunk);
    if (bad == bad_.end()) return;
    for (const NodeId& sender : bad->second) context_.send(out, sender, wire::Doubt{digest_});
}

/// Who is named is told: it may not know that its disk has failed it.
void Download::name(const NodeId& node, std::string why, Outbox& out) {
    ++context_.peer(node).named;
    out.push_back(Blame{node, digest_, std::move(why)});
    context_.send(out, node, wire::Doubt{digest_});
}

void Download::blame(Instant now, const NodeId& node, std::string why, Outbox& out) {
    name(node, why, out);
    shun(now, node, std::move(why), out);
}

void Download::shun(Instant now, const NodeId& node, std::string why, Outbox& out) {
    Peer& peer = context_.peer(node);
    peer.quarantine(now, context_.options);
    peer.lie_about = digest_;
    peer.lie = std::move(why);
    if (peer.lie.size() > kWhyMax) peer.lie.resize(kWhyMax);
    remove_neighbour(now, node, kRedialNotHere, out);
    swarm_.ban(node);
}

void Download::absolve_suspects() {
    for (const auto& [chunk, senders] : bad_) {
        for (const NodeId& sender : senders) {
            context_.peer(sender).absolve();
            swarm_.forgive(sender);
        }
    }
    bad_.clear();
}

void Download::blame_chain(Instant now, std::map<NodeId, bool> givers, Outbox& out) {
    if (trust_.givers().empty()) return;  // our own
    limbo_links_.assign(trust_.links().begin(), trust_.links().end());
    trust_.drop(givers);
    chain_dropped(out);
    // One that only passed the links on may have been deceived itself; its word on chains is not taken.
    for (const auto& [giver, authority] : givers) {
        if (authority && !swarm_.banned(giver)) {
            blame(now, giver, "gave a chain that does not lead to the digest", out);
        }
    }
}

}  // namespace fastreg::transfer
