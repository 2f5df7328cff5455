#include "node/gc/touches.h"

#include <algorithm>

namespace fastreg::node {

namespace {
/// A client waits for it; a home that takes longer may be away.
constexpr Duration kTouchPatience = 2s;
/// The homes of a blob that was pushed this moment may still be telling the directory of it.
constexpr Duration kHomesAgain = 100ms;
constexpr unsigned kHomesAsks = 3;
constexpr std::size_t kTouchesMax = 16'384;
}  // namespace

void Touches::touch(const Digest& digest, std::uint64_t size, bool here, Done done) {
    const auto counts = parts_.gossip.counts();
    if (counts.alive + counts.suspect == 0 || open_.size() >= kTouchesMax) return done(here);
    const RequestId request = ++last_;
    Touch touch{here, digest, size, {}, parts_.now() + kTouchPatience, 0, std::move(done)};
    ask(request, open_.emplace(request, std::move(touch)).first->second);
}

void Touches::ask(RequestId request, Touch& touch) {
    ++touch.asked;
    const Digest digest = touch.digest;  // the answer may come at once, and end the touch
    look_up_(digest, [this, request](const std::vector<directory::Holder>& holders) { tell_homes(request, holders); });
}

void Touches::tell_homes(RequestId request, const std::vector<directory::Holder>& holders) {
    const auto at = open_.find(request);
    if (at == open_.end()) return;
    Touch& touch = at->second;
    for (const auto& holder : holders) {
        const Member* member = parts_.member(holder.node);
        if (holder.kind != directory::HolderKind::home || member == nullptr || !member->reachable()) continue;
        if (parts_.send_directory(holder.node, wire::encode(wire::HomeRequest{request, touch.digest, touch.size}))) {
            touch.waiting.insert(holder.node);
        }
    }
    if (touch.waiting.empty() && !touch.stamped && touch.asked < kHomesAsks) {
        again_.emplace_back(parts_.now() + kHomesAgain, request);
    } else if (touch.waiting.empty()) {
        finish(at);
    }
    parts_.drain();
}

bool Touches::on_reply(NodeId from, const wire::HomeReply& reply) {
    const auto at = open_.find(reply.request);
    if (at == open_.end()) return is_touch(reply.request);
    if (at->second.waiting.erase(from) == 0) return true;
    at->second.stamped = at->second.stamped || reply.kept;
    if (at->second.waiting.empty()) finish(at);
    return true;
}

void Touches::on_member(const Member& member) {
    if (member.reachable()) return;
    std::vector<RequestId> over;
    for (auto& [request, touch] : open_) {
        if (touch.waiting.erase(member.id) > 0 && touch.waiting.empty()) over.push_back(request);
    }
    for (const RequestId request : over) finish(open_.find(request));
}

void Touches::finish(Open::iterator at) {
    if (at == open_.end()) return;
    const auto touch = std::move(at->second);
    open_.erase(at);
    touch.done(touch.stamped);
}

void Touches::on_deadline(Instant now) {
    while (!again_.empty() && again_.front().first <= now) {
        const auto at = open_.find(again_.front().second);
        again_.pop_front();
        if (at != open_.end()) ask(at->first, at->second);
    }
    std::vector<RequestId> over;
    for (const auto& [request, touch] : open_) {
        if (touch.deadline > now) break;
        over.push_back(request);
    }
    for (const RequestId request : over) finish(open_.find(request));
}

// In the order they were opened, each with the same patience.
Instant Touches::next_deadline() const {
    const Instant again = again_.empty() ? Instant::never() : again_.front().first;
    return open_.empty() ? again : std::min(again, open_.begin()->second.deadline);
}

}  // namespace fastreg::node
