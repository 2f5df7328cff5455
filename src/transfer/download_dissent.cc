// A chunk did not fit the chain. Its sender is a liar, or goes by another chain, and then one of the two nodes was
// deceived. Its links tell these apart, and one chunk decides between two chains (docs/decisions/0029).
#include <algorithm>
#include <utility>

#include "transfer/download.h"

namespace fastreg::transfer {
namespace {

constexpr unsigned kExcusesMax = 3;      // under one chain; then it is asked for nothing until it has the whole blob
constexpr Duration kTrialRetry = 50ms;   // doubling
constexpr Duration kTrialRetryMax = 2s;
constexpr Duration kTrialAlone = 400ms;  // no other node is tried meanwhile

}  // namespace

void Download::on_dissent(Instant now, const NodeId& sender, ChunkIndex chunk, Outbox& out) {
    Neighbour* const neighbour = swarm_.find(sender);
    const bool whole_copy = neighbour == nullptr || neighbour->complete;  // proven: it cannot have been deceived
    if (whole_copy || grid_.count() == 1) {
        suspect(now, sender, chunk, out);
        if (trust_.givers().empty()) return;
    }
    Dissent& dissent = dissent_[sender];
    dissent = {.chunk = chunk, .times = dissent.times + 1};
    if (whole_copy) {
        dissent.has = ChunkMap(grid_.count(), true);
    } else {
        keep_apart(now, sender, dissent, out);
    }
    question(sender, dissent, chunk == 0 ? 0 : chunk - 1, out);
}

/// It stays a neighbour, so that each hears when the other has changed its mind.
void Download::keep_apart(Instant now, const NodeId& node, Dissent& dissent, Outbox& out) {
    Neighbour& neighbour = *swarm_.find(node);
    call_off_withdrawn(now, node, ChunkMap(grid_.count()), out);  // not cancelled: it may be withholding one
    picker_.on_map_gone(neighbour.has);
    dissent.apart = true;
    dissent.has = std::exchange(neighbour.has, ChunkMap(grid_.count()));
    neighbour.offered.clear();
}

void Download::add_deciding_links(wire::Have& have) const {
    if (!have.links.empty()) return;  // the chain still grows
    have.offset = trust_.offset_of(*deciding_ - 1);
    for (const ByteView link : {trust_.start_of(*deciding_), trust_.end_of(*deciding_)}) {
        have.links.insert(have.links.end(), link.begin(), link.end());
    }
}

void Download::take_deciding_links(Instant now, const NodeId& from, const wire::Have& have, Outbox& out) {
    if (!trust_.whole() || trust_.givers().empty()) return;
    const Neighbour& neighbour = *swarm_.find(from);
    if (neighbour.complete || !is_heard(now, from, neighbour)) return;
    const std::size_t width = link_size(digest_.alg);
    const auto before = static_cast<ChunkIndex>(have.offset / width);
    const ChunkIndex chunk = before + 1;
    if (trust_.deciding_chunk(before, have.links) != chunk || std::ranges::count(have.chunks, chunk) == 0) return;
    const ByteView start = ByteView(have.links).first(width);
    Dissent& dissent = dissent_[from];
    if (dissent.apart || dissent.times >= kExcusesMax) return;
    dissent = {.chunk = chunk, .times = dissent.times + 1, .only_said = true, .deciding = chunk};
    dissent.start.assign(start.begin(), start.end());
    keep_apart(now, from, dissent, out);
}

/// Beside the request for a chunk that it offers: the one true source would else spend its uplink on the deceived.
void Download::compare_chains(const NodeId& node, Neighbour& source, ChunkIndex chunk, Outbox& out) {
    if (!source.complete || source.gave_chunk || dissent_.contains(node)) return;
    if (!trust_.whole() || trust_.givers().empty() || trust_.givers().contains(node)) return;
    if (std::exchange(source.compared, true)) return;
    Dissent& dissent = dissent_[node] = {.chunk = chunk, .has = ChunkMap(grid_.count(), true)};
    question(node, dissent, chunk == 0 ? 0 : chunk - 1, out);
}

void Download::question(const NodeId& node, Dissent& dissent, ChunkIndex from, Outbox& out) {
    dissent.asked = from;
    context_.send(out, node, wire::ChainRequest{digest_, *size_, trust_.offset_of(from)});
}

bool Download::take_answer(Instant now, const NodeId& from, const wire::ChainPage& page, Outbox& out) {
    const auto it = dissent_.find(from);
    if (it == dissent_.end() || !it->second.asked || page.offset != trust_.offset_of(*it->second.asked)) return false;
    Dissent& dissent = it->second;
    const ChunkIndex first = *std::exchange(dissent.asked, std::nullopt);
    const std::size_t width = link_size(digest_.alg);
    if (trust_.agrees_on(dissent.chunk, first, page.links)) {
        const Dissent stood = std::move(dissent_.extract(it).mapped());
        if (stood.apart) suspect(now, from, stood.chunk, out);
        if (const auto sent = suspects_.find(from); sent != suspects_.end()) sent->second.by_own_links = true;
    } else if ((dissent.deciding = trust_.deciding_chunk(first, page.links))) {
        const ByteView start = ByteView(page.links).subspan((*dissent.deciding - 1 - first) * width, width);
        dissent.start.assign(start.begin(), start.end());
        deciding_ = dissent.deciding;
        if (dissent.times == 0) {  // as if its chunk had come: it is no neighbour any more, and has its trial
            auto kept = dissent_.extract(it);
            kept.mapped().times = 1;
            suspect(now, from, kept.mapped().chunk, out);
            dissent_.insert(std::move(kept));
        }
    } else if (page.links.size() + width > wire::kChainPageMax) {
        question(from, dissent, first + static_cast<ChunkIndex>(page.links.size() / width) - 1, out);
    }
    return true;
}

ChunkMap* Download::kept_apart(const NodeId& node) {
    const auto dissent = dissent_.find(node);
    return dissent != dissent_.end() && dissent->second.apart ? &dissent->second.has : nullptr;
}

/// Who gives up a chain withdraws its chunks by a Map, and that comes before any answer by its next chain.
bool Download::stays_apart(Instant now, const NodeId& from, const wire::Map& map, Outbox& out) {
    if (kept_apart(from) == nullptr) return false;
    Dissent& dissent = dissent_.at(from);
    const bool withdrew = !map.complete && !map.chunks.has(dissent.chunk);
    if (!withdrew && (dissent.asked || !map.complete)) {
        dissent.has = map.complete ? ChunkMap(grid_.count(), true) : map.chunks;
        return true;
    }
    call_off_withdrawn(now, from, ChunkMap(grid_.count()), out);
    const bool for_good = dissent.times >= kExcusesMax && !map.complete;
    dissent = {.times = dissent.times, .apart = for_good, .only_said = dissent.only_said};
    dissent.has = ChunkMap(grid_.count());
    return for_good;
}

/// The deciding chunk by the other one's links, of who says that it has it.
bool Download::ask_trial(Instant now, Outbox& out) {
    if (dissent_.empty() || trust_.givers().empty()) return false;
    const auto under_way = [&](const Request& request) { return request.trial && now < request.sent + kTrialAlone; };
    if (std::ranges::any_of(requests_.all(), under_way)) return false;
    for (auto& [node, dissent] : dissent_) {
        if (!dissent.deciding || !dissent.has.has(*dissent.deciding) || now < dissent.next_trial) continue;
        if (requests_.asked(node, *dissent.deciding)) continue;
        dissent.trial_pause = std::clamp(dissent.trial_pause * 2, kTrialRetry, kTrialRetryMax);
        dissent.next_trial = now + dissent.trial_pause;
        Request& request = begin_request(now, node, *dissent.deciding, true, out);
        request.trial = true;
        FetchChunk order = order_for(request);
        order.start_link = dissent.start;
        order.urgent = true;
        out.push_back(std::move(order));
        return true;
    }
    return false;
}

void Download::on_trial(Instant now, const NodeId& from, ChunkIndex chunk, bool held, Outbox& out) {
    if (!held) {
        dissent_.erase(from);
        return suspect(now, from, chunk, out);
    }
    const std::map<NodeId, bool> givers = trust_.givers();
    remember_links();
    trust_.refute(chunk, from);
    stored_at_ = now;
    chain_dropped(now, out);
    deciding_ = chunk;  // its deceived neighbours wait for it
    // Of several it is not known who gave that link; and who still fetches may have gone on behind forged chunks.
    const Neighbour* const giver = givers.size() == 1 ? swarm_.find(givers.begin()->first) : nullptr;
    if (givers.size() == 1 && givers.begin()->second && (giver == nullptr || giver->had_all)) {
        blame(now, givers.begin()->first, "gave a chain that does not lead to the digest", out);
    }
    if (swarm_.dial_this(now, from, context_)) take_back(from, out);
    if (Neighbour* neighbour = swarm_.find(from)) ask_chain_of(now, from, *neighbour, out);
}

/// It was shunned, and its place given away; but all other neighbours may be deceived.
void Download::take_back(const NodeId& whole_copy, Outbox& out) {
    Neighbour& neighbour = *swarm_.find(whole_copy);
    neighbour.won_trial = neighbour.had_all = true;
    greet(whole_copy, out);
    assume_whole(neighbour);
}

/// The bytes of the trial that held are still here. Whose links they have, the store checks as of any other chunk.
bool Download::land_kept(Instant now, Outbox& out) {
    if (!won_ || !trust_.usable(won_->chunk)) return false;
    const Request won = *std::exchange(won_, std::nullopt);
    if (!picker_.is_open(won.chunk)) return false;
    picker_.close(won.chunk);
    Request& request = requests_.add(now, context_, won.from, won.chunk, size_class());
    requests_.landed(context_, request);
    request.kept = true;
    out.push_back(order_for(request));
    return true;
}

/// By the own links, before its turn: those that go by the other chain can then have their trial.
bool Download::ask_deciding(Instant now, const std::vector<Choice>& peers, Outbox& out) {
    if (!deciding_ || !trust_.usable(*deciding_) || !picker_.is_open(*deciding_)) return false;
    const ChunkIndex chunk = *deciding_;
    const auto with = std::ranges::find_if(peers, [&](const Choice& c) { return c.neighbour->has.has(chunk); });
    const std::optional<NodeId> source = with != peers.end() ? *with->node : source_for_reader(now, chunk);
    if (!source || requests_.asked(*source, chunk)) return false;
    FetchChunk order = order_for(begin_request(now, *source, chunk, false, out));
    order.urgent = true;
    out.push_back(std::move(order));
    return true;
}

/// The chain was dropped: those that had another may have been right.
void Download::end_dissent(Outbox& out) {
    deciding_.reset();
    for (const auto& [node, dissent] : std::exchange(dissent_, {})) {
        if (dissent.apart) greet(node, out);
    }
}

}  // namespace fastreg::transfer
