// Reading back what is here before somebody asks for it: each blob once in scrub_every, the one whose bytes were
// not hashed for longest first, at scrub_rate, a piece at a time and behind other work. A row in cache.db says when
// a blob was read, so that a restart goes on where the stop came. What does not hold goes the way of verify().
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "store/store_impl.h"

namespace fastreg::store {
namespace {

constexpr std::size_t kPieceMax = 1U << 20U;
constexpr std::size_t kPieceMin = 64U << 10U;
constexpr std::size_t kListMax = 1024;  // blobs known to be due at a time
constexpr Duration kPoll = 10ms;        // for the end of a piece
constexpr Duration kYield = 50ms;       // to other work,
constexpr Duration kYieldMax = 1s;      // but not for ever
constexpr Duration kLookMax = 600s;
constexpr Duration kHotFor = 3600s;     // pages of what was used since are left in memory

}  // namespace

/// One blob under the scrubber; between two steps nobody reads it.
struct Store::Impl::Scrubbing {
    Digest digest;
    std::uint64_t size = 0;  // as the catalog says
    bool hot = false;
    std::unique_ptr<File> file;
    ChainBuilder hash;
    std::uint64_t checked_ms = 0;  // when it began: the bytes of that name were last hashed then
    ChainBuilder::Result found;    // once it is over
};

struct Store::Impl::ScrubStep {
    std::uint64_t bytes = 0;
    bool over = false;
    std::optional<Error> failed;
};

/// Blobs of which three quarters of scrub_every are over are due, so that the rate has time for all of them.
void Store::Impl::list_due(Instant now) {
    const auto age = static_cast<std::uint64_t>(millis_of(options_.scrub_every)) / 4 * 3;
    const std::uint64_t wall = wall_ms();
    std::vector<std::pair<std::uint64_t, Digest>> due;
    // What comes meanwhile is not due before that is over: a store that is empty now looks again in time.
    std::uint64_t next = std::min(static_cast<std::uint64_t>(millis_of(kLookMax)), age / 4);
    for (const auto& entry : catalog.list()) {
        if (!entry.info.verified) continue;  // is hashed without being asked for
        // A time in the future is that of a clock which was put right.
        const std::uint64_t since = wall >= entry.info.checked_ms ? wall - entry.info.checked_ms : age;
        if (since >= age) {
            due.emplace_back(entry.info.checked_ms, entry.digest);
        } else {
            next = std::min(next, age - since);
        }
    }
    const auto kept = due.begin() + static_cast<std::ptrdiff_t>(std::min(due.size(), kListMax));
    std::partial_sort(due.begin(), kept, due.end());
    for (auto at = due.begin(); at != kept; ++at) to_scrub_.push_back(at->second);
    if (due.empty()) scrub_at_ = now + std::max<Duration>(kYield, std::chrono::milliseconds(next));
}

bool Store::Impl::begin_scrubbing(Instant now) {
    if (to_scrub_.empty()) list_due(now);
    while (!to_scrub_.empty()) {
        const Digest digest = to_scrub_.front();
        to_scrub_.pop_front();
        const auto info = catalog.find(digest);
        if (!info || !info->verified) continue;
        const std::uint64_t used = wall_ms() - std::min(wall_ms(), info->last_use_ms);
        const bool hot = used < static_cast<std::uint64_t>(millis_of(kHotFor));
        scrubbing_ = std::make_shared<Scrubbing>(
            Scrubbing{digest, info->size, hot, nullptr, ChainBuilder(digest.alg), info->checked_ms, {}});
        return true;
    }
    return false;
}

void Store::Impl::scrub(Instant now) {
    if (options_.scrub_every == Duration{0} || options_.scrub_rate == 0) return;
    if (scrub_at_ == Instant::never()) scrub_at_ = now;
    if (now < scrub_at_) return;
    if (scrub_waits_) {
        scrub_at_ = now + kPoll;
        return;
    }
    if (in_flight_ > 0) {
        scrub_put_off_ = std::min(scrub_put_off_, now);
        if (now < scrub_put_off_ + kYieldMax) {
            scrub_at_ = now + kYield;
            return;
        }
    }
    scrub_put_off_ = Instant::never();
    if (!scrubbing_ && !begin_scrubbing(now)) {
        scrub_at_ = std::max(scrub_at_, now + kYield);
        return;
    }
    const std::size_t piece = std::clamp<std::size_t>(options_.scrub_rate / 8, kPieceMin, kPieceMax);
    const double seconds = static_cast<double>(piece) / static_cast<double>(options_.scrub_rate);
    scrub_at_ = now + Duration(static_cast<std::int64_t>(seconds * 1e9));
    scrub_waits_ = true;
    on_disk(
        lane_of(scrubbing_->digest),
        [shared = shared, one = scrubbing_, piece]() -> ScrubStep {
            const auto step = [&]() -> Result<ScrubStep> {
                if (!one->file) {
                    FR_TRY_ASSIGN(one->file, shared->fs.open(shared->layout.blob(one->digest), OpenMode::read));
                }
                const std::uint64_t at = one->hash.size();
                Bytes buffer(piece);
                one->file->forget_cached(at, piece);
                FR_TRY_ASSIGN(const auto got, one->file->pread(buffer, at));
                if (!one->hot) one->file->forget_cached(at, piece);
                one->hash.update(ByteView(buffer).first(got));
                const bool over = got < piece || one->hash.size() > one->size;
                if (over) one->found = one->hash.finish();
                return ScrubStep{got, over, std::nullopt};
            }();
            if (step) return *step;
            return {0, true, step.error()};
        },
        [this](const ScrubStep& step) { scrubbed(step); });
}

void Store::Impl::scrubbed(const ScrubStep& step) {
    scrub_waits_ = false;
    scrub_state_.bytes += step.bytes;
    if (!step.over) return;
    const auto one = std::exchange(scrubbing_, nullptr);
    auto* info = catalog.edit(one->digest);
    if (info == nullptr || closing_ != Closing::no) return;  // removed meanwhile
    if (step.failed && step.failed->code == Errc::busy) {  // no descriptor now
        to_scrub_.push_back(one->digest);
        scrub_at_ = scrub_at_ + kYieldMax;
        return;
    }
    ++scrub_state_.blobs;
    if (!step.failed && one->found.digest == one->digest) {
        info->checked_ms = wall_ms();
        index.cache([digest = one->digest, at = info->checked_ms](CacheDb& cache) {
            return cache.set_checked(digest, at);
        });
        return;
    }
    scrub_doubted(*one, step);
}

/// Goes the way of verify(), with what was read for it. Unless the blob was placed anew or hashed meanwhile: then
/// these were the bytes of another file, or another look has judged them.
void Store::Impl::scrub_doubted(const Scrubbing& one, const ScrubStep& step) {
    const Digest digest = one.digest;
    log::warn("scrub.doubts", {{"digest", digest.brief()},
                               {"why", step.failed ? describe(*step.failed)
                                                   : "its bytes hash to " + one.found.digest.str()}});
    Result<Hashed> hashed = Hashed{one.found.grid.blob_size(), one.found};
    if (step.failed) hashed = std::unexpected<Error>(*step.failed);
    scrub_waits_ = true;
    gate_.enter(digest, [this, digest, since = one.checked_ms, hashed = std::move(hashed)] {
        const auto info = catalog.find(digest);
        if (!info || info->checked_ms != since) {
            scrub_waits_ = false;
            gate_.leave(digest);
            return;
        }
        judge(digest, hashed, [this, digest](const Result<VerifyReport>& report, const Chain&) {
            scrub_waits_ = false;
            const bool bad = report ? !report->good
                                    : report.error().code == Errc::corrupt || report.error().code == Errc::io;
            // One that may not be opened is no worse than it was; it is looked at again in its turn, not at once.
            if (auto* there = catalog.edit(digest); there != nullptr && !report && !bad) there->checked_ms = wall_ms();
            scrub_state_.bad += bad ? 1 : 0;
            gate_.leave(digest);
        });
    });
}

ScrubState Store::Impl::scrub_state() const {
    ScrubState state = scrub_state_;
    if (scrubbing_) state.at = scrubbing_->digest;
    const std::uint64_t wall = options_.wall_ms();
    for (const auto& entry : catalog.list()) {
        if (wall > entry.info.checked_ms) state.oldest_ms = std::max(state.oldest_ms, wall - entry.info.checked_ms);
    }
    return state;
}

}  // namespace fastreg::store
