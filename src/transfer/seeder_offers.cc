// What the first holders of a blob do while a crowd wants it: each chunk goes out once, to different nodes.
#include <algorithm>
#include <span>
#include <utility>

#include "transfer/seeder.h"
#include "transfer/unoffered.h"

namespace fastreg::transfer {
namespace {

constexpr ChunkIndex kWorthOffering = 2;  // chunks; a single one is asked for without a map (docs/decisions/0078)
/// More offers that wait. With the usual 4 they leave 2 of their 8 upload slots to readers of other blobs.
constexpr std::size_t kForSeveralBlobs = 2;

}  // namespace

bool Seeder::crowd(const Seed& seed) const {
    const auto willing = std::ranges::count_if(
        seed.leeches, [](const auto& entry) { return !entry.second.declined; });
    return static_cast<std::size_t>(willing) >= context_.options.offer_from;
}

void Seeder::consider_offering(const Digest& digest, Seed& seed, Outbox& out) {
    if (seed.offering || seed.pass_over) return;
    if (seed.grid.count() < kWorthOffering || !crowd(seed)) return;
    seed.offering = seed.was_offered = true;
    Offering& offering = class_of(seed);
    if (offering.blobs.empty()) {
        if (std::exchange(offering.first, digest) != digest) offering.pace = {};
        offering.pace.on_pause();
    }
    if (context_.offering.empty()) {
        keepers_ = {};
        offer_times_ = {};
        context_.lead = {};
    }
    offering.blobs.insert(digest);
    context_.offering.insert(digest);
    seed.first_copies.begin_pass();
    for (auto& [node, leech] : seed.leeches) {
        for (ChunkIndex i = leech.has.first_set(); i < leech.has.count(); i = leech.has.first_set(i + 1)) {
            seed.first_copies.on_old_copy(i, seed.leeches.size());
        }
        send_map(node, digest, seed, out);
    }
}

void Seeder::stop_offering(const Digest& digest, Seed& seed) {
    seed.offering = false;
    context_.offering.erase(digest);
    class_of(seed).blobs.erase(digest);
    if (std::exchange(seed.in_line, false)) std::erase(class_of(seed).line, digest);
}

const OfferPace& Seeder::pace_of(const Seed& seed) const {
    for (const Offering& offering : std::span(classes_).subspan(seed.size_class())) {
        if (!offering.blobs.empty() && offering.pace.measured()) return offering.pace;
    }
    return class_of(seed).pace;
}

bool Seeder::blobs_wait() const {
    return std::ranges::any_of(classes_, [](const Offering& offering) { return !offering.line.empty(); });
}

void Seeder::end_pass(const Digest& digest, Seed& seed, bool for_good, Outbox& out) {
    stop_offering(digest, seed);
    seed.pass_ended_since = true;
    seed.pass_over = for_good;
    seed.open.clear();
    seed.first_copies.end_pass();
    for (auto& [node, leech] : seed.leeches) {
        leech.open = 0;
        send_map(node, digest, seed, out);
    }
}

Instant Seeder::counts_as_ignored(const Seed& seed, const OpenOffer& offer) const {
    return offer.asked || offer.ignored ? Instant::never() : offer.since + pace_of(seed).ignored_after();
}

/// The chunk of a busy node is often slow, too; but that one tells of other chunks meanwhile.
Instant Seeder::counts_as_lost(const Seed& seed, const OpenOffer& offer) const {
    const auto leech = seed.leeches.find(offer.to);
    const auto after = pace_of(seed).lost_after();
    if (!offer.asked || !after || leech == seed.leeches.end()) return Instant::never();
    return std::max(offer.since, leech->second.seen) + *after;
}

Instant Seeder::lapses(const Seed& seed, const OpenOffer& offer) const {
    const OfferPace& pace = pace_of(seed);
    // With nothing else to send, a second copy costs nothing.
    if (!offer.asked) return offer.since + (all_offered(seed) ? pace.ignored_after() : pace.ask_within());
    return std::min(offer.since + pace.arrive_within(), counts_as_lost(seed, offer));
}

std::size_t Seeder::offers_that_wait(Instant now, const Seed& seed) const {
    // While the blob comes from a registry, requests and acknowledgements queue behind those bytes. Several blobs have
    // their two more for that, too: with ten, offers wait until they count as slow, and are made twice (0092).
    const bool several = class_of(seed).blobs.size() > 1;
    const std::size_t times = seed.here.full() ? context_.lead.times(now) : several ? 1 : 2;
    return pace_of(seed).places(context_.options.offers_open * times + (several ? kForSeveralBlobs : 0));
}

std::size_t Seeder::open_offers(const Seed& seed) const {
    std::size_t open = 0;
    for (const Digest& digest : class_of(seed).blobs) open += seeds_.at(digest).open.size();
    return open;
}

bool Seeder::hoards(Instant now, const Seed& seed, const NodeId& node) const {
    std::ptrdiff_t open = 0;
    for (const Digest& blob : class_of(seed).blobs) {
        open += std::ranges::count(seeds_.at(blob).open, node, &OpenOffer::to);
    }
    return static_cast<std::size_t>(open) * 2 >= offers_that_wait(now, seed) * OfferTurn::kUnconfirmedEach;
}

bool Seeder::may_offer(Instant now, const Seed& seed) const {
    const std::size_t most = offers_that_wait(now, seed);
    // Of its whole class. With so many for each blob, requests would queue until their nodes took this one for dead.
    std::size_t waiting = 0;
    for (const Digest& digest : class_of(seed).blobs) {
        const Seed& one = seeds_.at(digest);
        const Duration slow = std::min(pace_of(seed).slow_after(), one.slow_takers.slow_from());
        for (const OpenOffer& offer : one.open) {
            if (!offer.served && !offer.ignored && now < offer.since + slow) ++waiting;
        }
    }
    return waiting < most && open_offers(seed) < most * OfferTurn::kUnconfirmedEach;
}

bool Seeder::slow_one_is_tried(const Offering& offering) const {
    return std::ranges::any_of(offering.blobs, [&](const Digest& digest) {
        const Seed& seed = seeds_.at(digest);
        return std::ranges::any_of(seed.open, [&](const OpenOffer& offer) {
            return seed.slow_takers.is_slow(offer_times_.of(offer.to, seed.grid.chunk_size()));
        });
    });
}

/// As far as is known here: from earlier offers, or from this node's own requests to it in the last minute.
bool Seeder::passes_on(Instant now, const NodeId& node) const {
    const Peer* peer = context_.find_peer(node);
    const bool failed_here = peer != nullptr && (now < peer->silent_until() || peer->quarantined(now));
    return !failed_here && !keepers_.contains(node);
}

OfferTurn::Node Seeder::standing_of(Instant now, const Seed& seed, const NodeId& node, const Leech& leech) const {
    return {.open = leech.open,
            .unconfirmed = static_cast<std::size_t>(std::ranges::count(seed.open, node, &OpenOffer::to)),
            .wants = !leech.declined,
            .takes = !leech.deceived && now >= leech.offer_from,
            .mute = leech.mute,
            .passes_on = passes_on(now, node),
            .far = !context_.near(node),
            .took = offer_times_.of(node, seed.grid.chunk_size()),
            .quiet = now - leech.seen};
}

OfferTurn Seeder::turn_of(Instant now, const Seed& seed) const {
    std::vector<OfferTurn::Node> nodes;
    nodes.reserve(seed.leeches.size());
    for (const auto& [node, leech] : seed.leeches) nodes.push_back(standing_of(now, seed, node, leech));
    return {offers_that_wait(now, seed), nodes, slow_one_is_tried(class_of(seed))};
}

std::map<NodeId, Seeder::Leech>::iterator Seeder::next_leech(Instant now, Seed& seed, const OfferTurn& turn,
                                                             const NodeId& previous) const {
    auto it = seed.leeches.upper_bound(previous);
    auto last_resort = seed.leeches.end();
    for (std::size_t n = 0; n < seed.leeches.size(); ++n, ++it) {
        if (it == seed.leeches.end()) it = seed.leeches.begin();
        const OfferTurn::Is is = turn.of(standing_of(now, seed, it->first, it->second));
        if (is == OfferTurn::Is::now) return it;
        if (is == OfferTurn::Is::if_nobody_else && last_resort == seed.leeches.end()) last_resort = it;
    }
    return last_resort;
}

void Seeder::open_offer(Instant now, Seed& seed, const NodeId& to, Leech& leech, ChunkIndex chunk, bool asked) {
    seed.first_copies.on_given(chunk);
    seed.open.push_back({.to = to, .chunk = chunk, .opened = now, .since = now, .asked = asked});
    ++leech.open;
}

Seeder::Asked Seeder::give_spare_copy(Instant now, Seed& seed, const NodeId& to, Leech& leech, ChunkIndex chunk) {
    open_offer(now, seed, to, leech, chunk, true);
    seed.open.back().spare = true;
    return Asked::offered;
}

bool Seeder::offer_one(Instant now, const Digest& digest, Seed& seed, Outbox& out) {
    const OfferTurn turn = turn_of(now, seed);
    seed.slow_takers = turn.slow_takers();
    NodeId previous = seed.last_offered.value_or(last_offered_);
    for (std::size_t need_nothing = 0; need_nothing < seed.leeches.size(); ++need_nothing) {
        const auto to = next_leech(now, seed, turn, previous);
        if (to == seed.leeches.end()) break;
        previous = to->first;
        const ChunkMap& has = to->second.has;
        auto chunk = seed.first_copies.next(now, seed.here, has, pace_of(seed).pass_on_within(), keepers_);
        if (!chunk && seed.here.full() && all_offered(seed) && context_.near(to->first)) {
            chunk = seed.first_copies.next_scarce(has, seed.leeches.size());
        }
        if (!chunk) continue;
        seed.last_offered = last_offered_ = to->first;
        open_offer(now, seed, to->first, to->second, *chunk, false);
        context_.send(out, to->first, wire::Offer{digest, seed.grid.blob_size(), *chunk});
        return true;
    }
    return false;
}

Instant Seeder::spreads_until(const Seed& seed) const {
    const auto taken = seed.first_copies.last_taken();
    return !blobs_wait() || !taken ? Instant{} : *taken + pace_of(seed).slow_after();
}

void Seeder::on_nothing_to_offer(Instant now, const Digest& digest, Seed& seed, Outbox& out) {
    if (class_of(seed).line.empty() && seed.first_copies.all_given()) class_of(seed).pace.on_pause();
    if (!seed.open.empty()) return;
    // Wait for the registry, and for those that let an offer lapse.
    seed.look_again = Instant::never();
    const auto wait_until = [&](Instant when) {
        if (now < when) seed.look_again = std::min(seed.look_again, when);
    };
    if (!seed.here.full()) wait_until(seed.came + kNothingNew);
    for (const auto& [node, leech] : seed.leeches) wait_until(leech.offer_from);
    const bool full = seed.first_copies.all_given();
    if (!full && seed.look_again != Instant::never()) return;
    if (now < spreads_until(seed)) {
        seed.look_again = spreads_until(seed);
        return;
    }
    end_pass(digest, seed, full, out);
}

void Seeder::pump(Instant now, const Digest& digest, Seed& seed, Outbox& out) {
    if (!seed.offering) return;
    std::deque<Digest>& line = class_of(seed).line;
    if (crowd(seed)) {
        if (!std::exchange(seed.in_line, true)) line.push_back(digest);
        seed.look_again = now + OfferPace::kSlowMin;  // the blobs in front of it may be deleted
    } else {
        end_pass(digest, seed, false, out);  // the last one asks for itself
    }
    while (!line.empty() && may_offer(now, seeds_.at(line.front()))) {
        const Digest next = line.front();
        Seed& in_turn = seeds_.at(next);
        line.pop_front();
        in_turn.in_line = offer_one(now, next, in_turn, out);
        if (in_turn.in_line) {
            line.push_back(next);
        } else {
            on_nothing_to_offer(now, next, in_turn, out);
        }
    }
}

Seeder::Asked Seeder::on_asked(Instant now, const NodeId& from, const wire::GetChunk& ask) {
    const ChunkIndex chunk = ask.chunk;
    const auto it = seeds_.find(ask.digest);
    if (it == seeds_.end()) return Asked::freely;
    Seed& seed = it->second;
    const auto leech = seed.leeches.find(from);
    if (leech != seed.leeches.end()) leech->second.hear(now);
    if (seed.was_offered && seed.here.full() && leech != seed.leeches.end() && crowd(seed)) context_.lead.on_asked(now);
    if (!seed.offering || leech == seed.leeches.end() || leech->second.declined) return Asked::freely;
    const auto is_young = [&](const OpenOffer& offer) { return now < offer.opened + UnofferedRequest::kCopyAlone; };
    UnofferedRequest request{.urgent = ask.urgent,
                             .stalled = ask.stalled && std::ranges::count(seed.stalls_ended, from) == 0,
                             .open_to_asker = leech->second.open,
                             .asker_hoards = hoards(now, seed, from),
                             .room = may_offer(now, seed),
                             .all_offered = all_offered(seed),
                             .between_offers = seed.open.empty(),
                             .waits_for_turn = seed.in_line || now < spreads_until(seed),
                             .waits_for_registry = seed.still_comes(now) && !blobs_wait(),
                             .open = open_offers(seed),
                             .asker_has_open = std::ranges::count(seed.open, from, &OpenOffer::to) > 0,
                             .young_one_open = std::ranges::any_of(seed.open, is_young),
                             .has_copy = seed.first_copies.copies(chunk) > 0,
                             .stalls_ended = seed.stalls_ended.size()};
    const Instant fresh = now - request.time_to_pass_on(pace_of(seed), blobs_wait());
    request.just_taken = seed.first_copies.taken_after(chunk, fresh);
    for (OpenOffer& offer : seed.open) {
        if (offer.chunk != chunk) continue;
        if (offer.to == from && offer.served) return Asked::freely;  // what it got did not hold
        if (offer.to == from) {
            if (!offer.asked) class_of(seed).pace.on_answer(now - offer.since);
            offer.asked = true;
            offer.ignored = false;
            return Asked::offered;
        }
        (offer.since > fresh ? request.under_way : request.stuck) = true;
    }
    const bool served = request.is_served();
    if (!served && request.ends_stall()) {
        seed.stalls_ended.push_back(from);
    } else if (!served) {
        return request.gets_spare_copy() ? give_spare_copy(now, seed, from, leech->second, chunk) : Asked::elsewhere;
    }
    seed.first_copies.on_given_again(chunk, keepers_);
    open_offer(now, seed, from, leech->second, chunk, true);
    return Asked::offered;
}

void Seeder::on_served(Instant now, const NodeId& to, const Digest& digest, ChunkIndex chunk, bool ok,
                       Outbox& out) {
    const auto it = seeds_.find(digest);
    if (it == seeds_.end() || chunk >= it->second.grid.count()) return;  // of a download that had a wrong size
    Seed& seed = it->second;
    seed.used = now;
    if (!ok) {
        close_offers(seed, to, chunk, false);
        return pump(now, digest, seed, out);
    }
    // Who is no leech may not keep it, as in a trial: then it has still to be offered.
    if (seed.leeches.contains(to)) seed.first_copies.on_given(chunk);
    // The kernel has it, and may send it much later: the offer is over when the node says that it has the chunk.
    for (OpenOffer& offer : seed.open) {
        if (offer.to != to || offer.chunk != chunk || offer.served) continue;
        offer.served = true;
        offer.since = now;
        --seed.leeches.at(to).open;
    }
    pump(now, digest, seed, out);
}

void Seeder::measure_lead(Instant now, const Seed& seed, const NodeId& at, ChunkIndex chunk) {
    if (!seed.here.full()) return;  // its registry sets the pace
    const std::uint64_t bytes = seed.grid.size_of(chunk);
    const auto offer = std::ranges::find_if(
        seed.open, [&](const OpenOffer& o) { return o.to == at && o.chunk == chunk && o.asked; });
    if (offer == seed.open.end()) return context_.lead.on_passed_on(at, bytes);
    if (!offer->served || seed.first_copies.copies(chunk) > 1) return;
    std::vector<NodeId> wanting;
    for (const auto& [node, leech] : seed.leeches) {
        if (!leech.declined) wanting.push_back(node);
    }
    context_.lead.on_first_copy(now, at, bytes, wanting);
}

void Seeder::on_arrived(Instant now, Seed& seed, const NodeId& at, ChunkIndex chunk) {
    const auto offer = std::ranges::find_if(
        seed.open, [&](const OpenOffer& o) { return o.to == at && o.chunk == chunk; });
    if (offer == seed.open.end()) return;
    if (offer->asked && !offer->spare) {  // one that did not ask had the chunk already
        seed.first_copies.watch(now, chunk, at);
        const std::uint64_t chunk_size = seed.grid.chunk_size();
        if (seed.grid.size_of(chunk) == chunk_size) offer_times_.on_taken(at, chunk_size, now - offer->opened);
        class_of(seed).pace.on_arrived(now, offer->opened, seed.here.full() ? context_.lead.times(now) : 1);
    }
    close_offers(seed, at, chunk, true);
}

void Seeder::close_offers(Seed& seed, const NodeId& to, std::optional<ChunkIndex> chunk, bool given) {
    std::erase_if(seed.open, [&](const OpenOffer& offer) {
        if (offer.to != to || (chunk && offer.chunk != *chunk)) return false;
        const auto leech = seed.leeches.find(to);
        if (!offer.served && leech != seed.leeches.end()) --leech->second.open;
        if (!given) seed.first_copies.on_not_taken(offer.chunk);
        return true;
    });
}

void Seeder::on_lapsed(Instant now, Seed& seed, const OpenOffer& offer) {
    const bool lost = now >= counts_as_lost(seed, offer);
    const bool under_way = offer.asked && !lost;
    close_offers(seed, offer.to, offer.chunk, under_way);
    if (under_way && !offer.spare) seed.first_copies.watch(now, offer.chunk, offer.to);
    const auto lapsed = seed.leeches.find(offer.to);
    if (lapsed != seed.leeches.end()) lapsed->second.offer_from = now + 1s;
    for (const Digest& digest : class_of(seed).blobs) {  // or each blob would lose a place to it in turn
        auto& leeches = seeds_.at(digest).leeches;
        const auto leech = leeches.find(offer.to);
        if (leech != leeches.end()) leech->second.mute = lost || leech->second.seen <= offer.since;
    }
}

void Seeder::on_deadline(Instant now, Outbox& out) {
    const std::set<Digest> offering = context_.offering;  // pump() may end one
    for (const Digest& digest : offering) {
        Seed& seed = seeds_.at(digest);
        std::vector<OpenOffer> lapsed;
        for (OpenOffer& offer : seed.open) {
            if (now >= counts_as_ignored(seed, offer)) offer.ignored = true;
            if (now >= lapses(seed, offer)) lapsed.push_back(offer);
        }
        for (const OpenOffer& offer : lapsed) on_lapsed(now, seed, offer);
        pump(now, digest, seed, out);
    }
}

/// Asked after every event of the node: it must not walk the seeds that rest, of which a node soon has kSeedsMax.
Instant Seeder::next_deadline() const {
    Instant next = Instant::never();
    for (const Digest& digest : context_.offering) {
        const Seed& seed = seeds_.at(digest);
        for (const OpenOffer& offer : seed.open) {
            next = std::min({next, counts_as_ignored(seed, offer), lapses(seed, offer)});
        }
        if (seed.open.empty()) next = std::min(next, seed.look_again);
    }
    return next;
}

}  // namespace fastreg::transfer
