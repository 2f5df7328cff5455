// A node that hears that the members suspect it, and to which no chunk comes, has the fault itself: its words wait in
// the queue of a slow uplink. To dial all holders anew keeps that queue full for good. So its downloads then dial
// seldom, and are not given up meanwhile (docs/decisions/0053). Answers bring the pace back, as in TCP's slow
// start (0054). Of all downloads together. A value.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/instant.h"
#include "base/random.h"

namespace fastreg::transfer {

class Jam {
  public:
    void on_suspected(Instant now) {
        if (until_ == Instant{} || now >= until_ + kLasts) since_ = now;
        until_ = now + kLasts;
    }
    /// Nobody has answered its probe. They may well be dead, so this bears on excuses_until() alone (0091).
    void on_unheard(Instant now) { unheard_until_ = now + kUntilSuspected; }
    /// To a dial, whatever it says.
    void on_answer() { credit_ = std::min(credit_ + kForAnAnswer, kCreditMax); }

    /// For a download that has had no source for so long, at a node to which no byte has come for `stood`.
    [[nodiscard]] bool holds_up(Instant now, Duration without_source, Duration stood) const {
        return now < until_ && stood >= kAfter && without_source >= kAfter && without_source < kLongest;
    }
    /// How long a wait that began at `since` may be this node's own fault. In the past, where there is no sign of that.
    [[nodiscard]] Instant excuses_until(Instant since) const {
        return std::max(std::min(until_, since + kLongest), std::min(unheard_until_, since + kLongestUnsuspected));
    }
    /// A peer that was found silent or slow at that time may have got the request late, or never.
    [[nodiscard]] bool explains(Instant found) const {
        return until_ != Instant{} && found >= since_ - kAround && found < until_ - kLasts + kAround;
    }
    /// For one of so many downloads. By lot: they always ask in the same order.
    [[nodiscard]] bool may_dial(Instant now, std::size_t downloads, Rng& rng) const {
        return credit_ > 0 || (now >= next_dial_ && (downloads <= 1 || rng.below(downloads) == 0));
    }
    /// Whether the next dial is too dear for a guess. Not always: those that were named may all be dead.
    [[nodiscard]] bool named_first(Rng& rng) const { return credit_ == 0 && rng.below(kAnybodyOneIn) != 0; }
    void on_dialled(Instant now) {
        next_dial_ = now + kPause;
        if (credit_ > 0) --credit_;
    }

    static constexpr Duration kRecovery = 5s;  // that a download has to find a source when it is held up no more

  private:
    static constexpr Duration kLasts = 30s;  // behind a queue of 10 s suspicions came up to 12 s apart
    static constexpr Duration kUntilSuspected = 15s;  // mostly 1 s, and once 6: others probe it by lot
    static constexpr Duration kAround = 10s;  // of a suspicion
    static constexpr Duration kAfter = 1s;
    static constexpr Duration kLongest = 100s;
    static constexpr Duration kLongestUnsuspected = 30s;
    static constexpr Duration kPause = 2s;  // a dial has failed by then
    static constexpr unsigned kForAnAnswer = 2;
    static constexpr unsigned kCreditMax = 10;
    static constexpr unsigned kAnybodyOneIn = 4;

    Instant since_{};  // the first of the suspicions that came less than a minute apart
    Instant until_{};
    Instant unheard_until_{};
    Instant next_dial_{};
    unsigned credit_ = 0;  // dials that need no pause
};

}  // namespace fastreg::transfer
