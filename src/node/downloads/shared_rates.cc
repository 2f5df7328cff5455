#include "node/downloads/shared_rates.h"

#include <algorithm>

namespace fastreg::node {
namespace {

constexpr Duration kShareAgain = 500ms;  // a share lives 2 s
constexpr Duration kShareSoon = 100ms;   // while the others have yet to give way

}  // namespace

void SharedRates::look(Instant now, const std::set<Origin*>& in_use) {
    std::erase_if(uses_, [&](const auto& use) {
        Origin* const origin = use.first;
        if (in_use.contains(origin)) return false;
        origin->set_share(now, 0);
        parts_.directory.give_back_lease(now, origin->mesh_limit().subject, {}, {}, parts_.directory_out);
        return true;
    });
    for (Origin* const origin : in_use) {
        const Origin::MeshLimit limit = origin->mesh_limit();
        if (limit.rate == 0) continue;
        Use& use = uses_[origin];
        if (use.until <= now) {
            use.until = Instant::never();
            origin->set_share(now, 0);
        }
        if (use.open || use.ask_at > now) continue;
        use.question = next_question_++;
        use.open = true;
        use.asked = now;
        parts_.directory.ask_share(now, use.question, limit.subject, parts_.directory_out);
    }
}

Instant SharedRates::next_look(Origin& origin) const {
    if (origin.mesh_limit().rate == 0) return Instant::never();
    const auto use = uses_.find(&origin);
    if (use == uses_.end()) return Instant{};
    return use->second.open ? use->second.until : std::min(use->second.until, use->second.ask_at);
}

bool SharedRates::on_lease(const directory::LeaseSaid& said) {
    const auto at = std::ranges::find(uses_, said.id, [](const auto& use) { return use.second.question; });
    if (at == uses_.end()) return said.share != 0;  // an answer that came too late
    Use& use = at->second;
    use.open = false;
    use.ask_at = use.asked + (said.share == 0 ? kShareSoon : kShareAgain);
    use.until = said.share == 0 ? Instant::never() : use.asked + directory::Options{}.share_lifetime;
    at->first->set_share(parts_.now(), said.share);
    return true;
}

}  // namespace fastreg::node
