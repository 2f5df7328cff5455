// The download's chain of links: asked for, given, doubted, and what was verified under a dropped one.
#include <algorithm>
#include <numeric>
#include <utility>

#include "transfer/download.h"
#include "transfer/download_times.h"

namespace fastreg::transfer {
namespace {

constexpr Duration kChainRetryFirst = 5ms;  // of one that has no links yet
constexpr Duration kChainRetryMax = 500ms;

}  // namespace

void Download::on_chain_request(const NodeId& from, const wire::ChainRequest& message, Outbox& out) {
    wire::ChainPage page{digest_, message.size, message.offset, {}};
    const ByteView links = trust_.links();
    if (size_ && message.size == *size_ && message.offset < links.size() &&
        message.offset % link_size(digest_.alg) == 0) {
        const ByteView piece =
            links.subspan(message.offset, std::min(wire::kChainPageMax, links.size() - message.offset));
        page.links.assign(piece.begin(), piece.end());
        Neighbour* const asker = swarm_.find(from);
        if (asker != nullptr && message.offset + piece.size() == links.size()) {
            asker->told = {trust_.generation(), links.size()};
        }
    }
    context_.send(out, from, std::move(page));
}

/// To ask for each link costs a round trip before each chunk, and at a fetcher that queues behind the registry's bytes.
void Download::add_new_links(Neighbour& to, wire::Have& have) const {
    if (to.told.bytes == 0 || to.told.generation != trust_.generation() || to.told.bytes >= links().size()) return;
    const ByteView rest = links().subspan(to.told.bytes);
    const ByteView fresh = rest.first(std::min(wire::kHaveLinksMax, rest.size()));
    have.offset = static_cast<std::uint32_t>(to.told.bytes);
    have.links.assign(fresh.begin(), fresh.end());
    to.told.bytes += fresh.size();
}

/// They only continue a claim: whom to hear is chosen by asking.
void Download::take_new_links(Instant now, const NodeId& from, Neighbour& giver, const wire::Have& have) {
    const std::size_t known = trust_.known_from(from, giver.authority());
    if (known == 0 || trust_.whole() || !is_heard(now, from, giver) || trust_.objects(from)) return;
    const std::size_t adopted = links().size();
    trust_.on_links(from, giver.authority(), have.offset, have.links);
    if (trust_.whole() || trust_.known_from(from, giver.authority()) > known) on_links_given(now, giver, adopted);
}

void Download::on_links_given(Instant now, Neighbour& giver, std::size_t adopted) {
    giver.chain_backoff = {};
    giver.links_owed_since = Instant::never();
    if (links().size() <= adopted) return;
    alive_at_ = now;
    if (adopted == 0) {
        chain_taken_again_ = trust_.whole() && std::ranges::equal(trust_.links(), limbo_links_);
        if (!chain_taken_again_) stored_at_ = now;  // a new chain has had no time yet
    } else {
        fresh_since_ = std::min(fresh_since_, now);
    }
}

void Download::on_chain_page(Instant now, const NodeId& from, const wire::ChainPage& message, Outbox& out) {
    if (!size_ || over_ || take_answer(now, from, message, out)) return;
    Neighbour* neighbour = swarm_.find(from);
    if (neighbour == nullptr || neighbour->chain_asked == Instant::never()) return;
    context_.peer(from).on_round_trip(now - neighbour->chain_asked);
    neighbour->chain_asked = Instant::never();
    const std::size_t known = trust_.known_from(from, neighbour->authority());
    const std::size_t adopted = trust_.links().size();
    const bool says_again = neighbour->withdrew;
    const bool wanted = !trust_.whole() || says_again;
    if (wanted && message.size == *size_ && !message.links.empty()) {
        trust_.on_links(from, neighbour->authority(), message.offset, message.links);
    }
    const bool gave_all = message.offset + message.links.size() == trust_.whole_size();
    if (gave_all && !trust_.objects(from)) neighbour->withdrew = false;
    if ((!trust_.whole() || neighbour->withdrew) && trust_.known_from(from, neighbour->authority()) <= known) {
        neighbour->chain_backoff = neighbour->chain_backoff.count() == 0
                                       ? kChainRetryFirst
                                       : std::min(neighbour->chain_backoff * 2, kChainRetryMax);
        neighbour->chain_retry = now + neighbour->chain_backoff;
        return;
    }
    on_links_given(now, *neighbour, adopted);
    if (!says_again) alive_at_ = now;  // it could say them again for ever
    reconsider_chain(now, out);
    settle_limbo(out);
}

void Download::ask_for_chain(Instant now, Outbox& out) {
    if (!size_ || over_) return;
    if (trust_.whole()) return ask_who_withdrew(now, out);
    note_missing_links(now);
    const bool overdue = now >= links_due_;
    const auto given_up = [&](const Neighbour& neighbour) {
        return overdue && neighbour.chain_asked != Instant::never() && now >= neighbour.chain_asked + links_within();
    };
    const auto wanted = [&](const Neighbour& neighbour) {
        return neighbour.complete || has_more_links(neighbour) || limbo_.set_count() != 0 || has_all_chunks();
    };
    if (overdue && !trust_.has_room()) {
        trust_.make_room([&](const NodeId& giver) {
            const Neighbour* neighbour = swarm_.find(giver);
            // Who loses its place is asked from the first link again, and what it still answers is lost.
            return neighbour != nullptr && (neighbour->authority() || (wanted(*neighbour) && !given_up(*neighbour)));
        });
    }
    std::size_t asked_authorities = 0;
    std::size_t asked_others = 0;
    bool authority_is_late = overdue;
    std::vector<NodeId> authorities;
    std::vector<NodeId> others;
    // More voices than are kept would push each other out, and be asked from the start again, for ever.
    const bool hears_more = trust_.has_room() || now >= stored_at_ + kChainStall;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!is_heard(now, node, neighbour) || (neighbour.authority() && trust_.objects(node))) continue;
        if (now < chain_aside_at_ + kChainStall && doubted_givers_.contains(node)) continue;  // others first
        if (neighbour.authority() && neighbour.owes_links(now, kChainWithin)) authority_is_late = true;
        if (neighbour.chain_asked != Instant::never() && now < neighbour.chain_asked + kChainWithin) {
            if (!given_up(neighbour)) ++(neighbour.authority() ? asked_authorities : asked_others);
            continue;
        }
        const std::size_t known = trust_.known_from(node, neighbour.authority());
        if (now < neighbour.chain_retry || known >= trust_.whole_size()) continue;
        if (known == 0 && !hears_more && !neighbour.authority()) continue;
        // A fetcher that takes over tells its links unasked only to who has asked once.
        const bool takes_over = known == 0 && neighbour.first_hand && neighbour.has.set_count() > 0;
        if (!wanted(neighbour) && !takes_over) continue;
        (neighbour.authority() ? authorities : others).push_back(node);
    }
    auto ask_one = [&](std::vector<NodeId>& of) {
        const auto at = static_cast<std::size_t>(context_.rng.below(of.size()));
        ask_chain_of(now, of[at], *swarm_.find(of[at]), out);
        of.erase(of.begin() + static_cast<std::ptrdiff_t>(at));
    };
    if (asked_authorities == 0 && !authorities.empty()) {
        ask_one(authorities);
        ++asked_authorities;
    }
    if (asked_authorities != 0 && !authority_is_late) return;
    while (asked_others < 2 && !others.empty()) {
        ask_one(others);
        ++asked_others;
    }
}

bool Download::has_more_links(const Neighbour& neighbour) const {
    return neighbour.has.first_set(trust_.usable_end()) < grid_.count();
}

/// While the chain still grows, no chunk can be asked for without its links: who keeps them back is not waited for.
void Download::note_missing_links(Instant now) {
    const bool missing = std::ranges::any_of(swarm_.all(), [&](const auto& one) { return has_more_links(one.second); });
    const bool came = std::exchange(links_seen_, trust_.usable_end()) != trust_.usable_end();
    if (came || !missing) links_due_ = Instant::never();
    if (missing) links_due_ = std::min(links_due_, now + links_within());
}

/// It has more chunks than the new chain has links yet. Requests to such would fill all places, and bring nothing.
bool Download::goes_by_old_chain(const Neighbour& neighbour) const {
    return trust_.has_left() && !neighbour.authority() && neighbour.has.set_count() > trust_.usable_end();
}

/// Who has found a forgery out has withdrawn its chunks.
void Download::ask_who_withdrew(Instant now, Outbox& out) {
    if (!chain_pause(now).at_dead_end()) return;
    int room = 2;  // for those that only pass links on
    std::vector<NodeId> nodes;
    for (const auto& [node, neighbour] : swarm_.all()) {
        if (!neighbour.withdrew || !is_heard(now, node, neighbour) || trust_.objects(node)) continue;
        if (neighbour.chain_asked != Instant::never() && now < neighbour.chain_asked + kChainWithin) {
            --room;
        } else if (now >= neighbour.chain_retry) {
            nodes.push_back(node);
        }
    }
    context_.rng.shuffle(nodes);
    for (const NodeId& node : nodes) {
        Neighbour& neighbour = *swarm_.find(node);
        const bool has_place = trust_.has_room() || trust_.known_from(node, false) > 0;
        if (neighbour.authority() || (has_place && room-- > 0)) ask_chain_of(now, node, neighbour, out);
    }
}

bool Download::is_heard(Instant now, const NodeId& node, const Neighbour& neighbour) const {
    const Peer* peer = context_.find_peer(node);
    if (peer != nullptr && peer->named > 0 && peer->quarantined(now)) return false;
    return neighbour.answered && trust_.may_give(node, neighbour.authority());
}

void Download::ask_chain_of(Instant now, const NodeId& node, Neighbour& neighbour, Outbox& out) {
    neighbour.chain_asked = now;
    neighbour.links_owed_since = std::min(neighbour.links_owed_since, now);
    const auto offset = static_cast<std::uint32_t>(trust_.known_from(node, neighbour.authority()));
    context_.send(out, node, wire::ChainRequest{digest_, *size_, offset});
}

ChainPause Download::chain_pause(Instant now) const {
    const auto credible = [&](const auto& one) { return !context_.peer(one.first).convicted(now); };
    const auto apart = [&](const auto& one) { return one.second.apart && !one.second.only_said && credible(one); };
    return {.now = now,
            .trust = trust_,
            .swarm = swarm_,
            .requests = requests_,
            .stored_at = stored_at_,
            .any_stored_at = context_.any_chunk_stored_at,
            .has_chunks = have_.set_count() > 0,
            .first_hand = first_hand(),
            .source_in_sight = source_in_sight_,
            .taken_again = chain_taken_again_,
            .has_source = chain_taken_again_ && has_source(now),
            .chunk_against = std::ranges::any_of(suspects_, credible) || std::ranges::any_of(dissent_, apart)};
}

void Download::reconsider_chain(Instant now, Outbox& out) {
    const ChainPause pause = chain_pause(now);
    if (pause.hears_again()) trust_.hear_again();
    if (pause.in_doubt()) {
        doubted_givers_.clear();
        for (const auto& [giver, authority] : trust_.givers()) doubted_givers_.insert(giver);
        absolve_suspects(Absolve::all);  // one of them may be the last source
        return set_chain_aside(now, out);
    }
    if (pause.leads_nowhere()) set_chain_aside(now, out);
}

void Download::set_chain_aside(Instant now, Outbox& out) {
    stored_at_ = now;
    chain_aside_at_ = now;
    remember_links();
    trust_.set_aside();
    chain_dropped(now, out);
}

void Download::remember_links() { limbo_links_.assign(trust_.links().begin(), trust_.links().end()); }

void Download::chain_dropped(Instant now, Outbox& out) {
    chain_taken_again_ = false;
    while (!requests_.all().empty()) call_off(now, requests_.all().front(), out);
    for (ChunkIndex i = have_.first_set(); i < have_.count(); i = have_.first_set(i + 1)) {
        if (trust_.same_links(limbo_links_, i)) continue;  // own links stand
        have_.clear(i);
        limbo_.set(i);
    }
    if (window_ > 0) doubt_passed();
    left_on_disk_ = ChunkMap();
    std::erase_if(fresh_, [&](ChunkIndex i) { return limbo_.has(i); });
    absolve_suspects(Absolve::of_this_chain);
    send_map_to_all(out);  // withdraws what is in doubt
    end_dissent(out);
}

void Download::start_anew_alone(Outbox& out) {
    if (over_ || !opened_) return;
    while (!requests_.all().empty()) cancel_request(requests_.all().front(), out);
    trust_.hear_nobody();
    limbo_ = ChunkMap(grid_.count());
    limbo_links_.clear();
    absolve_suspects(Absolve::all);
    end_dissent(out);
    std::vector<ChunkIndex> all(grid_.count());
    std::iota(all.begin(), all.end(), 0);
    on_unlike(std::move(all), out);
}

/// What is here under other links than the adopted ones.
void Download::on_unlike(std::vector<ChunkIndex> chunks, Outbox& out) {
    if (over_ || chunks.empty()) return;
    for (const ChunkIndex i : chunks) {
        have_.clear(i);
        held_.erase(i);
        if (requests_.live_copies(i) == 0) picker_.reopen(i);
    }
    left_on_disk_ = ChunkMap();
    std::erase_if(fresh_, [&](ChunkIndex i) { return !have_.has(i); });
    send_map_to_all(out);
    out.push_back(Unverify{digest_, std::move(chunks)});
    report_progress(out);
}

void Download::settle_limbo(Outbox& out) {
    if (limbo_.set_count() == 0) return finish_if_complete(out);  // the links may be all that was missing
    std::vector<ChunkIndex> lost;
    const ChunkIndex had = have_.set_count();
    // Behind links that have parted all goes at once. The store copies what stays each time that some chunks go.
    const ChunkIndex known = trust_.usable_end();
    const bool parted = known > 0 && !trust_.same_links(limbo_links_, known - 1);
    if (parted && !trust_.whole() && limbo_links_.size() == trust_.whole_size()) trust_.leave(limbo_links_);
    for (ChunkIndex i = limbo_.first_set(); i < (parted ? grid_.count() : known); i = limbo_.first_set(i + 1)) {
        limbo_.clear(i);
        const bool gone = window_ > 0 && limbo_passed_.clear(i);
        if (trust_.same_links(limbo_links_, i)) {
            (gone ? passed_ : have_).set(i);
        } else {
            held_.erase(i);
            picker_.reopen(i);
            lost.push_back(i);
        }
    }
    if (limbo_.set_count() == 0) limbo_links_.clear();
    if (have_.set_count() != had && window_ == 0) send_map_to_all(out);  // they were withdrawn
    if (!lost.empty()) out.push_back(Unverify{digest_, std::move(lost)});
    report_progress(out);
    finish_if_complete(out);
}

}  // namespace fastreg::transfer
