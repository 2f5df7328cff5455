#include "transfer/peer.h"

#include <algorithm>

namespace fastreg::transfer {

void Peer::on_round_trip(Duration took) {
    took = std::max(took, Duration(1us));
    rtt_ = rtt_.count() == 0 ? took : std::min(rtt_, took);
}

void Peer::on_chunk_arrived(Duration took) {
    samples_[sample_count_++ % kSamples] = took;
    gave_since_overdue_ = true;
    add_to_service(took);
}

void Peer::on_overtaken(Duration took, double share) {
    add_to_service(std::chrono::duration_cast<Duration>(took / std::max(share, 0.25)));
}

void Peer::judge_speed(Instant now, Duration took, double share, Duration tau) {
    if (took / share < tau * kUsualWithin) slow_until_ = {};
    if (took >= std::max(kHiccup, tau * kUsualWithin) && took / share >= tau * kSlowFrom) name_as_slow(now);
}

std::optional<Instant> Peer::slow_if_unfinished(Instant now, Duration took, Duration tau) const {
    if (now < slow_until_ || took < tau * kDoubtFrom) return std::nullopt;
    return now - took + std::max(kHiccup, tau * kSlowFrom);
}

void Peer::add_to_service(Duration took) { service_ = service_.count() == 0 ? took : service_ + (took - service_) / 4; }

Duration Peer::p90() const {
    const std::size_t count = std::min(sample_count_, kSamples);
    if (count == 0) return {};
    auto sorted = samples_;
    const auto p90 = sorted.begin() + static_cast<std::ptrdiff_t>((count * 9 + 9) / 10 - 1);
    std::nth_element(sorted.begin(), p90, sorted.begin() + static_cast<std::ptrdiff_t>(count));
    return *p90;
}

void Peer::on_request(Instant now) {
    vain_.on_request(now);
    if (outstanding_++ != 0) return;
    quiet_since_ = now;
    moved_ = false;
}

void Peer::on_request_ended() {
    if (outstanding_ > 0) --outstanding_;
}

void Peer::on_byte(Instant now) {
    quiet_since_ = heard_ = now;
    end_probation();
    moved_ = false;
}

void Peer::on_pause(Instant now) {
    quiet_since_ = now;
}

Instant Peer::silent_since() const {
    return outstanding_ == 0 ? Instant::never() : quiet_since_;
}

void Peer::put_on_probation(Instant now, Duration until_next_trial) {
    if (probation_) name_as_silent(now);
    probation_ = true;
    probation_at_ = now;
    moved_ = true;
    avoid(now + until_next_trial);
}

void Peer::name_as_overdue(Instant now) {
    overdue_until_ = now + kToldFor;
    gave_since_overdue_ = false;
}

void Peer::end_probation() {
    if (probation_) avoid_until_ = {};
    probation_ = false;
    silent_until_ = {};
}

void Peer::on_refusal(Instant now) {
    refused_at_ = now;
    end_probation();
}

void Peer::quarantine(Instant now, const Options& options) {
    if (quarantined(now)) return;  // what was on its way is of the same offence
    quarantine_span_ = quarantine_span_.count() == 0
                           ? options.quarantine_first
                           : std::min(quarantine_span_ * 2, options.quarantine_max);
    quarantine_until_ = now + quarantine_span_;
}

void Peer::convict() {
    ++named;
    convicted_until_ = quarantine_until_;
}

void Peer::absolve() {
    if (quarantine_until_ != Instant{} && quarantine_until_ == convicted_until_) return;
    quarantine_until_ = {};
    quarantine_span_ /= 2;
    if (quarantine_span_ < 1s) quarantine_span_ = {};
}

bool Peer::usable(Instant now) const {
    if (now < avoid_until_ || now < quarantine_until_) return false;
    return !probation_ || outstanding_ == 0;
}

double Peer::cost(Duration tau) const {
    double slowness = 1;
    if (tau.count() > 0 && service_ > tau) slowness = seconds_of(service_) / seconds_of(tau);
    return static_cast<double>(outstanding_ + 1) * slowness;
}

void Peer::on_link_down() {
    outstanding_ = 0;  // a probation outlives the link: only a byte ends it
}

}  // namespace fastreg::transfer
