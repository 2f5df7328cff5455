// What is known of one node as a source, across all blobs: how fast it answers, what is outstanding
// there, and whether it may be asked now. A value inside the core.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/digest.h"
#include "base/ids.h"
#include "base/instant.h"
#include "transfer/options.h"
#include "transfer/vain_requests.h"

namespace fastreg::transfer {

/// Bytes that end a silence: less than any link's full packet. Who sends one now and then is as good as mute.
inline constexpr std::uint64_t kSignOfLife = 1024;

class Peer {
  public:
    /// That a peer is silent or slow: longer than from one scrape of the metrics to the next.
    static constexpr Duration kToldFor = 60s;

    explicit Peer(NodeId id) : id_(id) {}

    [[nodiscard]] const NodeId& id() const { return id_; }

    // Measurements.
    void on_round_trip(Duration took);
    /// A whole chunk arrived `took` after it was asked for.
    void on_chunk_arrived(Duration took);
    /// Another node's copy came first, when `share` of this one was there after `took`. Else a slow peer would never be
    /// measured, and go on to look as good as a new one. Counts for service() alone.
    void on_overtaken(Duration took, double share);
    /// `share` of a chunk, above zero, came in `took`, where chunks take `tau`. Decides only what operators are told.
    void judge_speed(Instant now, Duration took, double share, Duration tau);
    /// After that, of a chunk that has not ended: when it will have taken so long that the peer is slow. Nothing where
    /// the peer is named already, or the chunk is not late enough to be worth its other bytes.
    [[nodiscard]] std::optional<Instant> slow_if_unfinished(Instant now, Duration took, Duration tau) const;
    void name_as_slow(Instant now) { slow_until_ = now + kToldFor; }
    /// Until when they are told that it is far slower than the others. A chunk in the usual time ends that.
    [[nodiscard]] Instant slow_until() const { return slow_until_; }
    /// The least round trip seen; zero before the first.
    [[nodiscard]] Duration rtt() const { return rtt_; }
    /// EWMA of request-to-complete; zero before the first.
    [[nodiscard]] Duration service() const { return service_; }
    /// Of the last 16 chunks; zero before the first.
    [[nodiscard]] Duration p90() const;

    /// Any message; on_byte() counts, too.
    void on_message(Instant now) { heard_ = now; }
    [[nodiscard]] Instant heard() const { return heard_; }

    // Requests that are on the wire, stale ones included.
    void on_request(Instant now);
    void on_request_ended();
    [[nodiscard]] std::size_t outstanding() const { return outstanding_; }
    /// See VainRequests::count().
    [[nodiscard]] std::size_t asked_in_vain(Instant now) const { return vain_.count(now, outstanding_); }
    /// The same of those for chunks that it had offered: an honest source refuses many requests, but hardly these.
    [[nodiscard]] std::size_t offered_in_vain(Instant now) const { return vain_offers_.count(now, outstanding_); }
    void on_offer_taken(Instant now) { vain_offers_.on_request(now); }
    /// Of any size.
    void on_chunk_given() { vain_ = vain_offers_ = {}; }
    /// Any byte of a chunk; ends a probation.
    void on_byte(Instant now);
    /// Nothing came, and it is not to blame for that: its silence begins anew, a probation goes on.
    void on_pause(Instant now);
    /// Since its last request or byte; zero while something is outstanding.
    [[nodiscard]] Duration idle(Instant now) const { return outstanding_ == 0 ? now - quiet_since_ : Duration{}; }
    /// Since when nothing came although something is outstanding; never() when nothing is.
    [[nodiscard]] Instant silent_since() const;
    /// Silent: until the next byte, one trial at a time, the first after `until_next_trial`.
    void put_on_probation(Instant now, Duration until_next_trial);
    /// What was outstanding when the silence began was moved elsewhere already.
    [[nodiscard]] bool moved() const { return moved_; }
    [[nodiscard]] bool on_probation() const { return probation_; }
    /// The same, by a silence that was found at `begin` or later.
    [[nodiscard]] bool on_probation_after(Instant begin) const { return probation_ && probation_at_ >= begin; }
    /// Silent, and no full queue explains it: this is the second time running, or a few bytes of the chunk came. Its
    /// next byte ends that.
    void name_as_silent(Instant now) { silent_until_ = now + kToldFor; }
    /// It left a request unanswered for as long as a silent link is kept. No byte ends that: who withholds one chunk
    /// gives the others.
    void name_as_overdue(Instant now);
    [[nodiscard]] bool overdue(Instant now) const { return now < overdue_until_; }
    /// Its port took a connection. If it has not `answered` the handshake, it is silent until it does.
    void on_greeted(Instant now, bool answered) { deaf_until_ = answered ? Instant{} : now + kToldFor; }
    /// Until when operators are told of any of these.
    [[nodiscard]] Instant silent_until() const { return std::max({silent_until_, overdue_until_, deaf_until_}); }
    /// They are, and no chunk has come from it since.
    [[nodiscard]] bool stays_silent(Instant now) const {
        return now < std::max(silent_until_, deaf_until_) || (overdue(now) && !gave_since_overdue_);
    }
    /// On probation, or told of so. Who is always overtaken within 400 ms is never put on probation.
    [[nodiscard]] bool was_silent(Instant now) const { return probation_ || now < silent_until(); }
    /// The same, and no chunk has come from it since. A node that was cut off finds all others overdue.
    [[nodiscard]] bool doubtful(Instant now) const { return probation_ || stays_silent(now); }
    /// It turns away a request for a chunk that it has not offered. That ends a probation, too: the next byte comes
    /// with this node's next turn, after all other nodes have had theirs.
    void on_refusal(Instant now);
    /// The last time, with whichever blob.
    [[nodiscard]] Instant refused_at() const { return refused_at_; }

    /// BUSY, a damaged chunk, a refused request: soft, and it expires.
    void avoid(Instant until) { avoid_until_ = std::max(avoid_until_, until); }
    /// It offers a chunk: it is busy no more.
    void on_offer() {
        if (!probation_) avoid_until_ = {};
    }
    /// Lied: 30 s, doubling to 10 min with every lie.
    void quarantine(Instant now, const Options& options);
    /// The lie is proven: this quarantine stands, whatever becomes of other doubts.
    void convict();
    [[nodiscard]] bool convicted(Instant now) const { return now < convicted_until_; }
    /// Until when operators are told of a proven lie. The download that found it asks that peer no more, so the
    /// quarantine is not renewed, and may be over long before the download is.
    [[nodiscard]] Instant blamed_until() const { return named == 0 ? Instant{} : convicted_until_ + kBlameToldFor; }
    /// Until when they are told of a quarantine. Not at once of a doubt: a forged chain makes an honest sender look
    /// like the liar, until one chunk has decided between the two.
    [[nodiscard]] Instant shunned_until(Instant now) const {
        const bool told = convicted(now) || now >= quarantine_until_ - quarantine_span_ + kDoubtToldAfter;
        return told ? quarantine_until_ : Instant{};
    }
    /// The lie was another's.
    void absolve();
    [[nodiscard]] bool quarantined(Instant now) const { return now < quarantine_until_; }
    [[nodiscard]] Instant quarantined_until() const { return quarantine_until_; }
    /// May be sent a new request; one trial at a time on probation.
    [[nodiscard]] bool usable(Instant now) const;
    /// When usable() may turn true by itself.
    [[nodiscard]] Instant usable_from() const { return std::max(avoid_until_, quarantine_until_); }

    /// (own outstanding + 1) * max(1, service / tau): less is better.
    [[nodiscard]] double cost(Duration tau) const;
    void on_link_down();

    std::uint64_t bytes_in = 0;
    std::uint64_t bytes_out = 0;
    std::uint64_t named = 0;  // as the one to blame
    Digest lie_about;         // what the last quarantine is for, and why
    std::string lie;

  private:
    void add_to_service(Duration took);
    void end_probation();

    static constexpr int kDoubtFrom = 3;    // tau
    static constexpr int kUsualWithin = 4;  // tau
    static constexpr int kSlowFrom = 12;    // tau for a whole chunk; at 1 % of the speed it is 25 or more
    static constexpr Duration kHiccup = 100ms;
    static constexpr std::size_t kSamples = 16;
    static constexpr Duration kBlameToldFor = 600s;
    static constexpr Duration kDoubtToldAfter = 5s;

    // Side by side, since they are read of every neighbour with every message.
    Instant avoid_until_{};
    Instant quarantine_until_{};
    std::size_t outstanding_ = 0;
    Instant quiet_since_{};
    Instant heard_{};
    Duration service_{};
    VainRequests vain_;
    bool probation_ = false;
    bool moved_ = false;

    NodeId id_;
    VainRequests vain_offers_;
    Duration rtt_{};
    std::array<Duration, kSamples> samples_{};
    std::size_t sample_count_ = 0;
    Instant probation_at_{};
    Instant silent_until_{};
    Instant overdue_until_{};
    Instant deaf_until_{};
    Instant slow_until_{};
    bool gave_since_overdue_ = false;
    Instant refused_at_{};
    Instant convicted_until_{};
    Duration quarantine_span_{};
};

}  // namespace fastreg::transfer
