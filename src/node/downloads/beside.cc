// A blob that members have whole, and a registry as well: when that is asked beside them, and when it is let go again.
// The rules are those of slow_members.h. And one that another node fetches there: when this one does in its place, by
// those of slow_fetcher.h.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "node/downloads/downloads.h"
#include "node/downloads/slow_members.h"

namespace fastreg::node {
namespace {

constexpr std::size_t kDiskBehind = 4;   // chunks that are here and wait for it
constexpr std::size_t kTriedAtOnce = 4;  // blobs, while it is not known whether the registry helps
constexpr Duration kSilentAgain = 400ms;  // for members that were silent before to show that they are no more

std::uint64_t bytes_left(const transfer::DownloadView& pull) {
    return pull.size ? (pull.chunks - pull.have) * chunk_size_for(*pull.size) : 0;
}

}  // namespace

void Downloads::watch_members(const Digest& digest) {
    Download* const download = find(digest);
    if (download == nullptr || !first_hand_.has_registry(digest)) return;
    if (!download->beside) {
        download->beside = Beside{};
        download->comes_since = Instant::never();
    }
    next_look_ = std::min(next_look_, parts_.now() + Intake::kLookEvery);
}

void Downloads::found_at_members(const Digest& digest, bool known_silent) {
    watch_members(digest);
    Download* const download = find(digest);
    if (download == nullptr || download->finishing || !download->beside) return;
    const auto pull = parts_.transfer.explain(parts_.now(), digest);
    if (!pull) return;
    const bool again = known_silent && pull->came + pull->under_way == 0 && parts_.now() >= pull->since + kSilentAgain;
    if (!again && !members_are_silent(*pull)) return;
    if (download->passing) return fetch_first_hand(digest);
    download->beside->pace_before.reset();
    first_hand_.ask_beside(digest, download->partial);
}

void Downloads::look_beside(Instant now) {
    std::vector<std::pair<Digest, transfer::DownloadView>> pulls;
    std::uint64_t under_way = 0;
    std::uint64_t left = 0;
    SlowFetcher::Blobs all;
    std::size_t landed = 0;
    std::size_t tried = 0;
    bool settled = false;
    for (auto& [digest, download] : downloads_) {
        // What passes through comes as fast as its client takes it.
        if (download.passing || download.finishing || (!download.beside && !first_hand_.asks(digest))) continue;
        auto pull = parts_.transfer.explain(now, digest);
        if (!pull) continue;
        if (pull->came + pull->under_way > 0) download.comes_since = std::min(download.comes_since, now);
        under_way += pull->under_way;
        landed += pull->landed;
        all.chunk_size = std::max(all.chunk_size, chunk_size_for(pull->size.value_or(0)));
        if (download.beside) {
            settled = settled || download.comes_since <= now - Intake::kWindow;
            if (download.beside->pace_before && first_hand_.asks(digest)) ++tried;
            left += bytes_left(*pull);
        } else if (first_hand_.fetcher_of(digest)) {
            all.left += bytes_left(*pull);
        }
        pulls.emplace_back(digest, std::move(*pull));
    }
    next_look_ = pulls.empty() ? Instant::never() : now + Intake::kLookEvery;
    if (landed >= kDiskBehind) intake_.on_held_up();
    const auto pace = intake_.look(now, under_way);
    if (!pace) return;
    for (const auto& [digest, pull] : pulls) look_at_fetcher(digest, pull, *pace, all);
    if (!settled) return;
    for (const auto& [digest, pull] : pulls) {
        Download* const download = find(digest);
        if (download == nullptr || !download->beside) continue;
        Beside& beside = *download->beside;
        if (beside.best_since) beside.best_since = std::max(*beside.best_since, pace->now);
        if (first_hand_.asks(digest)) {
            judge_beside(digest, beside, *pace);
            continue;
        }
        if (tried >= kTriedAtOnce) continue;
        // No more is to be had than since it was asked. Else each of a crowd with slow uplinks would fetch in turn.
        RegistrySpeed registry = first_hand_.speed_of(digest);
        registry.limit = std::min(registry.limit, beside.best_since.value_or(registry.limit));
        if (now < pull.since + Intake::kWindow || !members_are_slow(pull, *pace, left, registry)) continue;
        if (first_hand_.fetches_sibling(digest)) continue;  // the pace is that of the registry already
        beside.pace_before = beside.best_since = pace->now;
        ++tried;
        first_hand_.stop_following(digest);
        first_hand_.ask_beside(digest, download->partial);
    }
}

void Downloads::look_at_fetcher(const Digest& digest, const transfer::DownloadView& pull, const Pace& pace,
                                const SlowFetcher::Blobs& all) {
    Download& download = downloads_.at(digest);
    const auto fetcher = first_hand_.fetcher_of(digest);
    if (download.beside || !fetcher || download.comes_since > parts_.now() - Intake::kWindow) return;
    double limit = first_hand_.speed_of(digest).limit;
    if (const auto& sending = parts_.options.sending; sending && sending->limited()) {
        limit = std::min(limit, static_cast<double>(sending->rate()));
    }
    if (download.slow_fetcher.should_take_over(parts_.now(), {pull, *fetcher, pace, all, limit})) {
        first_hand_.take_over(digest);
    }
}

/// Once for each time that it is asked.
void Downloads::judge_beside(const Digest& digest, Beside& beside, const Pace& pace) {
    if (!beside.pace_before || !first_hand_.has_given_for(digest, Intake::kWindow)) return;
    const double before = *std::exchange(beside.pace_before, std::nullopt);
    const bool helps = registry_helps(before, pace.now);
    log::info("upstream.beside", {{"digest", digest.brief()},
                                  {"members", static_cast<std::uint64_t>(before)},
                                  {"both", static_cast<std::uint64_t>(pace.now)},
                                  {"goes_on", helps ? "yes" : "no"}});
    first_hand_.came_beside(digest, pace.now);
    if (!helps) first_hand_.set_aside(digest);
}

}  // namespace fastreg::node
