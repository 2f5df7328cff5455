// A rate that several threads keep together. Who has bytes to move takes leave for them first; time that was not used
// is lost, but for a moment, so that a thread that wakes late loses nothing. Any thread; no lock.
#pragma once

#include <atomic>
#include <cstdint>

#include "base/instant.h"

namespace fastreg {

class Pacer {
  public:
    /// Bytes a second; 0: as many as there are.
    void set_rate(std::uint64_t rate) {
        rate_ = rate;
        paid_until_ = 0;  // what was paid for at the rate before counts for nothing
    }
    /// The same, but what was paid for at the rate before stays paid. Not while another thread takes.
    void change_rate(Instant now, std::uint64_t rate);
    [[nodiscard]] std::uint64_t rate() const { return rate_; }
    [[nodiscard]] bool limited() const { return rate_ != 0; }

    /// How many of `wanted` bytes may go now; 0: none before ready(). Never a few bytes of many.
    [[nodiscard]] std::uint64_t take(Instant now, std::uint64_t wanted);
    /// They were taken, and did not go.
    void give_back(std::uint64_t bytes);

    /// For what goes as a whole: it may begin when nothing is owed, and is paid for then.
    [[nodiscard]] bool allows(Instant now) const { return !limited() || now >= Instant{paid_until_}; }
    void pay(Instant now, std::uint64_t bytes);

    /// Something is owed, or was until so short a time ago that who waits for that has yet to wake.
    [[nodiscard]] bool is_used_up(Instant now) const { return limited() && now < ready() + 20ms; }
    /// When asking again makes sense.
    [[nodiscard]] Instant ready() const;

  private:
    std::atomic<std::uint64_t> rate_ = 0;
    std::atomic<std::int64_t> paid_until_ = 0;  // ns; behind now: bytes that may go
};

}  // namespace fastreg
