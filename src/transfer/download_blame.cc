// Who is to blame for what does not hold: the sender of a chunk or the giver of the chain.
#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "transfer/download.h"
#include "transfer/download_times.h"

namespace fastreg::transfer {
namespace {

std::string does_not_hold(ChunkIndex chunk) {
    return "chunk " + std::to_string(chunk) + " does not have the links of the chain";
}

}  // namespace

void Download::on_bad_chunk(Instant now, const NodeId& from, ChunkIndex chunk, Outbox& out) {
    if (mutant(Mutant::sender_blamed_by_hearsay)) return blame(now, from, does_not_hold(chunk), out);
    const auto giver = trust_.givers().find(from);
    if (giver == trust_.givers().end() || !giver->second) return on_dissent(now, from, chunk, out);
    // Links that the sender had to make itself: no doubt. Others may give the same chain and be right.
    blame(now, from, does_not_hold(chunk), out);
    remember_links();
    trust_.drop({{from, true}});
    chain_dropped(now, out);
}

void Download::suspect(Instant now, const NodeId& sender, ChunkIndex chunk, Outbox& out) {
    if (trust_.givers().empty()) return blame(now, sender, does_not_hold(chunk), out);  // our own links
    suspects_.emplace(sender, Suspect{chunk});
    shun(now, sender, "chunk " + std::to_string(chunk) + " does not fit the chain of others", out);
}

/// The chain is proven.
void Download::name_suspects(Outbox& out) {
    for (const auto& [sender, sent] : std::exchange(suspects_, {})) {
        context_.peer(sender).quarantine(stored_at_, context_.options);  // that as a suspect may be over by now
        name(sender, does_not_hold(sent.chunk), out);
    }
}

/// Another one's copy holds. That is no proof, for two may share one forgery; but a disk that failed is found sooner.
void Download::warn_suspects(ChunkIndex chunk, Outbox& out) {
    for (const auto& [sender, sent] : suspects_) {
        if (sent.chunk == chunk) context_.send(out, sender, wire::Doubt{digest_});
    }
}

/// Who is named is told: it may not know that its disk has failed it.
void Download::name(const NodeId& node, std::string why, Outbox& out) {
    context_.peer(node).convict();
    out.push_back(Blame{node, digest_, std::move(why)});
    context_.send(out, node, wire::Doubt{digest_});
}

void Download::blame(Instant now, const NodeId& node, std::string why, Outbox& out) {
    shun(now, node, why, out);
    name(node, std::move(why), out);
}

void Download::shun(Instant now, const NodeId& node, std::string why, Outbox& out) {
    Peer& peer = context_.peer(node);
    peer.quarantine(now, context_.options);
    peer.lie_about = digest_;
    peer.lie = std::move(why);
    if (peer.lie.size() > kWhyMax) peer.lie.resize(kWhyMax);
    // Who offers would wait for news of what it sent, and count what this node has by another chain as copies.
    if (const Neighbour* source = swarm_.find(node); source != nullptr && source->offering) {
        context_.send(out, node, wire::Done{digest_});
    }
    remove_neighbour(now, node, kRedialNotHere, out);
    swarm_.ban(node);
}

void Download::absolve_suspects(Absolve whom) {
    std::erase_if(suspects_, [&](const auto& suspect) {
        const auto& [sender, sent] = suspect;
        if (sent.by_own_links && whom == Absolve::of_this_chain) return false;
        context_.peer(sender).absolve();
        swarm_.forgive(sender);
        return true;
    });
}

}  // namespace fastreg::transfer
