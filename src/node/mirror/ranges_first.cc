#include "node/mirror/ranges_first.h"

#include <algorithm>
#include <utility>

#include "base/grid.h"

namespace fastreg::node {
namespace {

constexpr std::size_t kRangesMax = 8;  // whole in memory
constexpr std::size_t kRangesWaitingMax = 256;
constexpr Duration kRangeAgain = 100ms;  // while another node fetches one of the same blob, or too much is owed
/// Of download-limit. The rest of the blob keeps that used up, and a range is to come before it.
constexpr Duration kOwedMax = 500ms;

Pacer* pacer_of(const Core& core) { return core.options().transfer_options.receiving.get(); }

}  // namespace

void RangesFirst::want(Range range, Origin::OnRange done) {
    if (waiting_.size() >= kRangesWaitingMax) return done(fail(Errc::busy, "too many other ranges are being fetched"));
    waiting_.push_back(std::make_shared<const Wish>(Wish{std::move(range), core_.now(), std::move(done)}));
    begin_next();
}

/// Those whose turn it is: the first of each blob.
void RangesFirst::begin_next() {
    while (begun_.size() < kRangesMax) {
        const auto at =
            std::ranges::find_if(waiting_, [this](const Shared& wish) { return !begun_.contains(wish->digest); });
        if (at == waiting_.end()) return;
        const Shared wish = *at;
        waiting_.erase(at);
        begun_.insert(wish->digest);
        ask(wish);
    }
}

void RangesFirst::ask(const Shared& wish) {
    const auto leave = [this, wish](const char* why) { end(wish, fail(Errc::busy, why)); };
    if (core_.downloads().has(wish->digest, wish->part.first, wish->part.last + 1)) return leave("it is here by now");
    if (core_.now() >= wish->since + patience_) return leave("other ranges take too long");
    core_.holders(wish->digest, [=, this](auto, const std::vector<directory::Holder>& holders) {
        const auto is_whole = [](const auto& holder) { return holder.kind != directory::HolderKind::partial; };
        if (std::ranges::any_of(holders, is_whole)) return leave("a member has it");
        const Pacer* const own = wish->place.origin->usable_pacer();
        const bool used_up = own != nullptr && core_.now() < own->ready();
        // By whole blobs, for which other nodes wait: a reader of ranges could take all of it from them.
        if (used_up && core_.now() >= paid_until_[own]) return leave("the limit of this registry is used up");
        const Pacer* const all = pacer_of(core_);
        if (used_up || (all != nullptr && !all->allows(core_.now() + kOwedMax))) {
            return core_.later(kRangeAgain, [=, this] { ask(wish); });
        }
        const ChunkGrid grid(wish->blob_size);
        const directory::Terms terms{.scope = wish->place.scope(),
                                     .first = grid.index_at(wish->part.first),
                                     .end = grid.index_at(wish->part.last) + 1};
        core_.ask_lease(wish->digest, terms, [=, this](const directory::LeaseSaid& said) {
            if (said.covered) return leave("the node that fetches the blob has come that far");
            if (said.word.told != wire::Told::nothing) return leave("the registry refused the blob just now");
            if (!said.granted) return core_.later(kRangeAgain, [=, this] { ask(wish); });
            fetch(wish, terms);
        });
    });
}

void RangesFirst::fetch(const Shared& wish, const directory::Terms& lease) {
    wish->place.origin->range(wish->place, wish->digest, wish->part, [=, this](Result<Bytes> bytes) {
        Pacer* const own = wish->place.origin->usable_pacer();
        for (Pacer* const pacer : {own, pacer_of(core_)}) {
            if (pacer != nullptr && bytes) pacer->pay(core_.now(), bytes->size());
        }
        if (own != nullptr) paid_until_[own] = own->ready();
        core_.give_back_lease(wish->digest, {}, lease);
        end(wish, std::move(bytes));
    });
}

void RangesFirst::end(const Shared& wish, Result<Bytes> bytes) {
    begun_.erase(wish->digest);
    wish->done(std::move(bytes));
    begin_next();
}

}  // namespace fastreg::node
