// What a download tells of itself: where it is, whom it asked and what they said.
#include <algorithm>
#include <cmath>

#include "transfer/download.h"

namespace fastreg::transfer {
namespace {

constexpr double kRateSeconds = 2;
constexpr double kRateChunks = 4;
constexpr std::size_t kPeersTold = 64;  // and the neighbours beyond those

}  // namespace

std::string_view name_of(Said said) {
    switch (said) {
        case Said::not_asked: return "not_asked";
        case Said::waited_for: return "waited_for";
        case Said::answers: return "answers";
        case Said::busy: return "busy";
        case Said::not_here: return "not_here";
        case Said::no_answer: return "no_answer";
        case Said::link_lost: return "link_lost";
        case Said::ended: return "ended";
        case Said::refused: return "refused";
    }
    return "not_asked";
}

void Rate::add(Instant now, std::uint64_t bytes) {
    const double gap = chunks_ == 0 ? 0 : seconds_of(now - at_);
    // How long the first ones took is not known.
    const double kept = seconds_ == 0 ? 0 : std::max(std::exp(-gap / kRateSeconds), 1 - 1 / kRateChunks);
    bytes_ = bytes_ * kept + static_cast<double>(bytes);
    chunks_ = chunks_ * kept + 1;
    seconds_ = seconds_ * kept + gap;
    at_ = now;
}

double Rate::per_second(Instant now) const {
    if (chunks_ == 0 || seconds_of(now - at_) > std::max(kRateSeconds, kRateChunks * seconds_ / chunks_)) return 0;
    return bytes_ / std::max(seconds_, 0.05);
}

bool Rate::just_begun() const { return seconds_ < 0.25; }

std::vector<PeerSaid> Download::said() const {
    const auto is_neighbour = [this](const PeerSaid& peer) { return swarm_.find(peer.node) != nullptr; };
    std::vector<PeerSaid> told;
    for (const PeerSaid& peer : swarm_.said()) {
        if (told.size() < kPeersTold || is_neighbour(peer)) told.push_back(peer);
    }
    std::ranges::stable_partition(told, is_neighbour);
    return told;
}

DownloadView Download::explain(Instant now) const {
    DownloadView view;
    view.size = size_;
    view.chunks = size_ ? grid_.count() : 0;
    view.have = have_.set_count();
    view.opened = opened_;
    view.since = since_;
    for (const auto& [source, share] : shares_) view.came += share.bytes;
    for (const Request& request : requests_.all()) view.under_way += request.got;
    view.last_chunk = shares_.empty() ? Instant::never() : stored_at_;
    view.bytes_per_second = rate_.per_second(now);
    view.just_begun = rate_.just_begun();
    view.landed = requests_.landed_count();
    view.asked = requests_.all().size() - view.landed;
    view.without_source = now > alive_at_ && !has_source(now) ? now - alive_at_ : Duration{};
    view.jammed = is_jammed(now);
    view.patience = std::max<Duration>(context_.options.no_source_timeout, not_given_up_before_ - alive_at_);
    for (const auto& [id, reader] : readers_) {
        if (!size_ || reader.offset >= std::min(reader.end, *size_)) continue;
        const ChunkIndex next = grid_.index_at(reader.offset);
        if (have_.has(next) || (view.awaited && view.awaited->chunk <= next)) continue;
        view.awaited = AwaitedChunk{next, {}, {}};
    }
    if (!view.awaited && opened_ && window_ == 0 && !have_.full()) {
        const auto oldest = std::ranges::min_element(requests_.all(), {}, &Request::sent);
        const ChunkIndex chunk = oldest != requests_.all().end() ? oldest->chunk : have_.first_missing();
        view.awaited = AwaitedChunk{chunk, {}, {}, false};
    }
    for (const Request& request : requests_.all()) {
        if (!view.awaited || request.chunk != view.awaited->chunk) continue;
        view.awaited->asked_of.push_back(request.from);
        view.awaited->asked = std::max(view.awaited->asked, now - request.sent);
    }
    if (!size_) view.size_claims = size_claims_;
    for (const PeerSaid& peer : said()) {
        PeerView told{peer.node, peer.said, 0, false, 0, {}};
        if (const Neighbour* neighbour = swarm_.find(peer.node)) {
            told.chunks = neighbour->has.set_count();
            told.complete = neighbour->complete;
            told.neighbour = true;
            told.ahead = neighbour->has.count_beyond(have_);
            told.downloaded = neighbour->downloaded;
            told.far = neighbour->far;
        }
        if (peer.said == Said::busy) told.busy_ago = now - peer.busy_at;
        told.asked = static_cast<std::size_t>(std::ranges::count_if(
            requests_.all(), [&](const Request& r) { return r.from == peer.node && r.at_peer; }));
        const Peer* known = context_.find_peer(peer.node);
        const Instant quiet = known != nullptr ? known->silent_since() : Instant::never();
        if (quiet != Instant::never() && now >= quiet + context_.silent_after()) told.silent = now - quiet;
        if (known != nullptr) told.chunk_takes = known->service();
        view.peers.push_back(told);
    }
    return view;
}

}  // namespace fastreg::transfer
