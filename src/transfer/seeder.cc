#include "transfer/seeder.h"

#include <algorithm>
#include <set>

namespace fastreg::transfer {
namespace {

constexpr Duration kLeechIdle = 60s;

}  // namespace

Seeder::Seed& Seeder::seed_for(Instant now, const Digest& digest, std::uint64_t size) {
    const auto found = seeds_.find(digest);
    if (found != seeds_.end()) {
        found->second.used = now;
        return found->second;
    }
    if (seeds_.size() >= kSeedsMax) {
        const auto oldest = std::ranges::min_element(seeds_, [](const auto& a, const auto& b) {
            return a.second.used < b.second.used;
        });
        erase(oldest);
    }
    Seed& seed = seeds_[digest];
    seed.grid = ChunkGrid(size);
    seed.here = ChunkMap(seed.grid.count(), true);
    seed.first_copies = FirstCopies(seed.grid.count());
    seed.used = now;
    return seed;
}

void Seeder::erase(std::map<Digest, Seed>::iterator it) {
    stop_offering(it->first, it->second);
    seeds_.erase(it);
}

void Seeder::forget(const Digest& digest) {
    const auto it = seeds_.find(digest);
    if (it != seeds_.end()) erase(it);  // full, too: chunks that the download has lost again stay in `here`
}

void Seeder::on_first_hand(Instant now, const Digest& digest, const ChunkMap& have, std::uint64_t size,
                           const Swarm& swarm, Outbox& out) {
    const bool first = !seeds_.contains(digest);
    Seed& seed = seed_for(now, digest, size);
    const bool lost_some = !first && seed.here.has_beyond(have);
    seed.here = have;
    seed.came = now;
    seed.pass_ended_since = false;
    if (lost_some) on_refuted(seed);
    if (first) {
        for (const auto& [node, neighbour] : swarm.all()) add_leech(digest, seed, node, neighbour, out);
    }
    consider_offering(digest, seed, out);
    pump(now, digest, seed, out);
}

/// Else all chunks would count as given, and the true ones be offered to nobody.
void Seeder::on_refuted(Seed& seed) {
    seed.refuted = true;
    seed.first_copies.on_refuted();
    for (auto& [node, leech] : seed.leeches) {
        close_offers(seed, node, {}, false);
        note_map(seed, node, leech, ChunkMap(leech.has));
    }
}

void Seeder::on_second_hand(const Digest& digest, ChunkIndex chunk) {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end() || chunk >= it->second.grid.count()) return;
    it->second.here.set(chunk);
    it->second.first_copies.on_given(chunk);
}

void Seeder::on_neighbour(Instant now, const Digest& digest, const NodeId& node, const Neighbour& neighbour, bool anew,
                          Outbox& out) {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end() || !neighbour.answered || neighbour.complete) return;
    Seed& seed = it->second;
    if (const auto known = seed.leeches.find(node); known != seed.leeches.end()) {
        if (anew) known->second.declined = false;
        return;
    }
    add_leech(digest, seed, node, neighbour, out);
    if (!seed.still_comes(now) || seed.pass_ended_since) return;
    // Not only with the registry's next chunk: by then a crowd has asked for all that is here (docs/decisions/0040).
    consider_offering(digest, seed, out);
    pump(now, digest, seed, out);
}

void Seeder::add_leech(const Digest& digest, Seed& seed, const NodeId& node, const Neighbour& neighbour, Outbox& out) {
    if (!neighbour.answered || neighbour.complete) return;
    if (seed.leeches.size() >= context_.options.seed_neighbours_max) return;
    Leech& leech = seed.leeches[node];
    leech.has = ChunkMap(seed.grid.count());
    note_map(seed, node, leech, neighbour.has);
    if (seed.offering) send_map(node, digest, seed, out);  // it may have met this node before that began
}

void Seeder::adopt(Instant now, const Digest& digest, std::uint64_t size, const Swarm& swarm) {
    Seed& seed = seed_for(now, digest, size);
    seed.here.set_all();
    std::set<NodeId> declined;
    for (const auto& [node, leech] : seed.leeches) {
        if (leech.declined) declined.insert(node);
    }
    for (const NodeId& node : declined) seed.leeches.erase(node);
    if (seed.offering) return;  // what came from the registry goes on to be shared out
    seed.pass_over = true;      // the chunks are spread already
    for (const auto& [node, neighbour] : swarm.all()) {
        if (!neighbour.answered || neighbour.complete || declined.contains(node)) continue;
        if (seed.leeches.size() >= context_.options.seed_neighbours_max) break;
        seed.leeches[node] = Leech{neighbour.has, 0, {}, now};
    }
}

void Seeder::on_interest(Instant now, const NodeId& from, const wire::Interest& message,
                         std::uint64_t size, Outbox& out) {
    Seed& seed = seed_for(now, message.digest, size);
    if (seed.leeches.empty()) begin_anew(seed);
    if (!seed.leeches.contains(from)) {
        if (seed.pass_over && ++seed.newcomers >= context_.options.offer_from) begin_anew(seed);
        if (seed.leeches.size() >= context_.options.seed_neighbours_max) {
            std::erase_if(seed.leeches, [&](const auto& entry) {
                return entry.second.open == 0 && now >= entry.second.seen + kLeechIdle;
            });
        }
        if (seed.leeches.size() >= context_.options.seed_neighbours_max) {
            const std::vector<NodeId> others = others_with(message.digest, seed.grid.count(), from);
            context_.send(out, from, wire::Busy{0, message.digest, others, message.size == 0 || message.size == size});
            return;
        }
        seed.leeches[from].has = ChunkMap(seed.grid.count());
    }
    seed.leeches[from].hear(now);
    seed.first_copies.on_place(message.seeds, message.place);
    send_map(from, message.digest, seed, out);
    consider_offering(message.digest, seed, out);
    pump(now, message.digest, seed, out);
}

/// Whoever got the blob before may share it out as well: the next ones to come are a crowd of their own.
void Seeder::begin_anew(Seed& seed) {
    seed.pass_over = seed.was_offered = false;
    seed.newcomers = 0;
    seed.stalls_ended.clear();
    seed.first_copies.forget_place();
}

void Seeder::send_map(const NodeId& to, const Digest& digest, const Seed& seed, Outbox& out) {
    wire::Map map;
    map.digest = digest;
    map.size = seed.grid.blob_size();
    map.complete = seed.here.full();
    map.first_hand = !map.complete;
    map.offering = seed.offering;
    map.chunks = seed.here;
    // Those that start together would else meet only at the next look-up, after many chunks.
    map.others = others_with(digest, seed.grid.count(), to);
    context_.send(out, to, std::move(map));
}

bool Seeder::note_copy(Seed& seed, Leech& leech, ChunkIndex chunk) {
    if (leech.deceived || chunk >= leech.has.count() || !leech.has.set(chunk)) return false;
    if (seed.offering) seed.first_copies.on_copy(chunk, seed.leeches.size(), leech.has.set_count());
    return true;
}

void Seeder::forget_copy(Seed& seed, Leech& leech, ChunkIndex chunk) {
    if (leech.has.clear(chunk) && seed.offering) seed.first_copies.on_copy_gone(chunk);
}

void Seeder::forget_copies(Seed& seed, Leech& leech) {
    for (ChunkIndex i = leech.has.first_set(); i < leech.has.count(); i = leech.has.first_set(i + 1)) {
        forget_copy(seed, leech, i);
    }
}

void Seeder::note_map(Seed& seed, const NodeId& node, Leech& leech, const ChunkMap& has) {
    leech.deceived = seed.refuted && has.set_count() > seed.here.set_count();
    if (leech.deceived) close_offers(seed, node, {}, false);
    for (ChunkIndex i = 0; i < has.count(); ++i) {
        if (has.has(i) && !leech.deceived) {
            note_copy(seed, leech, i);
        } else {
            forget_copy(seed, leech, i);
        }
    }
}

void Seeder::on_map(Instant now, const NodeId& from, const wire::Map& message, Outbox& out) {
    const auto it = seeds_.find(message.digest);
    if (it == seeds_.end()) return;
    Seed& seed = it->second;
    const auto leech = seed.leeches.find(from);
    if (leech == seed.leeches.end() || message.size != seed.grid.blob_size()) return;
    if (message.complete) {
        leave(seed, from, true);
    } else if (message.chunks.count() == seed.grid.count()) {
        leech->second.hear(now);
        note_map(seed, from, leech->second, message.chunks);
    }
    pump(now, message.digest, seed, out);
}

void Seeder::on_have(Instant now, const NodeId& from, const wire::Have& message, Outbox& out) {
    const auto it = seeds_.find(message.digest);
    if (it == seeds_.end()) return;
    Seed& seed = it->second;
    const auto leech = seed.leeches.find(from);
    if (leech == seed.leeches.end()) return;
    leech->second.hear(now);
    for (const ChunkIndex chunk : message.chunks) {
        const bool is_news = note_copy(seed, leech->second, chunk);
        if (!seed.offering) continue;
        const auto first = is_news ? seed.first_copies.first_of_two(chunk) : std::nullopt;
        if (first) class_of(seed).pace.on_passed_on(now - *first);
        if (is_news) measure_lead(now, seed, from, chunk);
        on_arrived(now, seed, from, chunk);
    }
    pump(now, message.digest, seed, out);
}

void Seeder::on_done(Instant now, const NodeId& from, const Digest& digest, Outbox& out) {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end()) return;
    Seed& seed = it->second;
    const auto leech = seed.leeches.find(from);
    if (!seed.here.full() && leech != seed.leeches.end()) {
        close_offers(seed, from, {}, false);
        forget_copies(seed, leech->second);
        leech->second.declined = true;
    } else {
        leave(seed, from, false);
    }
    pump(now, digest, seed, out);
}

bool Seeder::on_not_here(Instant now, const NodeId& from, const Digest& digest, Outbox& out) {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end()) return false;
    Seed& seed = it->second;
    const auto leech = seed.leeches.find(from);
    if (leech == seed.leeches.end()) return false;
    const bool said_done = leech->second.declined;
    leave(seed, from, false);
    pump(now, digest, seed, out);
    return said_done;
}

void Seeder::on_node_gone(Instant now, const NodeId& node, Outbox& out) {
    offer_times_.on_node_gone(node);
    for (auto& [digest, seed] : seeds_) {
        std::erase(seed.finished, node);
        if (!seed.leeches.contains(node)) continue;
        leave(seed, node, false);
        pump(now, digest, seed, out);
    }
}

void Seeder::on_blob_gone(const Digest& digest, Outbox& out) {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end()) return;
    for (const auto& [node, leech] : it->second.leeches) {
        context_.send(out, node, wire::NotHere{0, digest, true});
    }
    erase(it);
}

void Seeder::leave(Seed& seed, const NodeId& node, bool finished) {
    const auto it = seed.leeches.find(node);
    if (it == seed.leeches.end()) return;
    close_offers(seed, node, {}, false);
    if (finished) {
        std::erase(seed.finished, node);
        seed.finished.push_back(node);
        if (seed.finished.size() > kFinishedMax) seed.finished.pop_front();
    } else if (seed.offering) {
        forget_copies(seed, it->second);
    }
    seed.leeches.erase(it);
}

std::vector<NodeId> Seeder::others_with(const Digest& digest, ChunkIndex chunk, const NodeId& asker) {
    std::vector<NodeId> nodes;
    const auto it = seeds_.find(digest);
    if (it == seeds_.end()) return nodes;
    const Seed& seed = it->second;
    std::vector<NodeId> others;
    for (const auto& [node, leech] : seed.leeches) {
        if (node != asker && (chunk >= seed.grid.count() || leech.has.has(chunk))) others.push_back(node);
    }
    context_.rng.shuffle(others);
    nodes.assign(seed.finished.begin(), seed.finished.end());
    std::erase(nodes, asker);
    context_.rng.shuffle(nodes);
    nodes.insert(nodes.end(), others.begin(), others.end());
    if (nodes.size() > wire::kTryMax) nodes.resize(wire::kTryMax);
    return nodes;
}

std::size_t Seeder::downloaders(Instant now, const Digest& digest) const {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end()) return 0;
    const auto is_heard = [&](const auto& entry) { return now < entry.second.seen + kLeechIdle; };
    return static_cast<std::size_t>(std::ranges::count_if(it->second.leeches, is_heard));
}

std::optional<std::uint64_t> Seeder::size_of(const Digest& digest) const {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end() || !it->second.here.full()) return {};
    return it->second.grid.blob_size();
}

bool Seeder::leads(const Digest& digest) const {
    const auto it = seeds_.find(digest);
    return it != seeds_.end() && !it->second.here.full();
}

}  // namespace fastreg::transfer
