#include "transfer/offer_pace.h"

#include <algorithm>
#include <cmath>

namespace fastreg::transfer {
namespace {

/// The study's; anything from 12 on is as good (docs/decisions/0012-numbers-of-the-transfer.md).
constexpr int kReofferAfter = 27;  // chunk times
/// Among thousands a chunk goes to a hundred others before it comes to a second neighbour (docs/decisions/0067).
constexpr int kReofferAfterPassOns = 2;
constexpr int kReofferAfterMax = 81;  // chunk times; a liar may pass chunks on as late as it likes
constexpr int kLapseAfter = 16;       // chunk times
constexpr Duration kLapseMin = 200ms;
/// Of the time until it lapses. If an offer to a node that has stopped kept its place for all of that, chunks would
/// leave more slowly, and the time would grow with that (docs/decisions/0032).
constexpr int kIgnoredAfterOneIn = 4;
constexpr int kArriveWithin = 64;  // chunk times
constexpr Duration kArriveMin = 2s;
constexpr Duration kArriveFirst = 30s;  // while nobody knows how long a chunk takes
constexpr Duration kSlowFirst = 5s;
constexpr std::size_t kPlacesMax = 32;
constexpr int kSamplesMax = 8;  // a mean up to there, then a moving average

}  // namespace

void OfferPace::on_answer(Duration took) { answer_ = std::min(answer_, took); }

void OfferPace::on_arrived(Instant now, Instant opened, std::size_t lead) {
    // While offers are open the time between two that end is what a chunk takes this node's uplink. Before this one
    // it may have waited for a registry.
    // The first ones share the uplink and end together: the time until then counts as well (docs/decisions/0052).
    if (arrived_ == Instant{} && !measured()) samples_ = 0;
    if (arrived_ != Instant{} || samples_ == 0) {
        const Duration took = (now - std::max(arrived_, opened)) * static_cast<int>(lead);
        samples_ = std::min(samples_ + 1, kSamplesMax);
        chunk_time_ += (took - chunk_time_) / samples_;
    }
    arrived_ = now;
}

void OfferPace::on_passed_on(Duration took) {
    pass_on_samples_ = std::min(pass_on_samples_ + 1, kSamplesMax);
    pass_on_time_ += (took - pass_on_time_) / pass_on_samples_;
}

std::size_t OfferPace::places(std::size_t least) const {
    if (!measured() || answer_ == Duration::max()) return least;
    // On a long way more of them are needed for the next one to be asked for in time. Elsewhere they do harm: the more
    // chunks leave at a time, the later is each one's first copy somewhere.
    const double chunk_times = seconds_of(answer_) / seconds_of(chunk_time_);
    const auto extra = static_cast<std::size_t>(std::round(2 * chunk_times));
    return std::min(least + extra, std::max(least, kPlacesMax));
}

Duration OfferPace::ignored_after() const {
    const Duration most = ask_within();
    return answer_ >= most / 2 ? most : std::max(most / kIgnoredAfterOneIn, answer_ * 2);
}

Duration OfferPace::ask_within() const {
    return measured() ? std::max<Duration>(kLapseMin, chunk_time_ * kLapseAfter) : kLapseMin;
}

Duration OfferPace::slow_after() const {
    return measured() ? std::max<Duration>(kSlowMin, chunk_time_ * kLapseAfter) : kSlowFirst;
}

std::optional<Duration> OfferPace::lost_after() const {
    if (!measured()) return {};
    return slow_after() * 3 / 2;
}

Duration OfferPace::arrive_within() const {
    return measured() ? std::max<Duration>(kArriveMin, chunk_time_ * kArriveWithin) : kArriveFirst;
}

std::optional<Duration> OfferPace::pass_on_within() const {
    if (!measured()) return {};
    const Duration usual = pass_on_time_ * kReofferAfterPassOns;
    return std::clamp(usual, chunk_time_ * kReofferAfter, chunk_time_ * kReofferAfterMax);
}

}  // namespace fastreg::transfer
