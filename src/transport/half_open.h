// Whether a connection that has not finished its handshake gives its place to a newcomer, when all are taken. A flood
// must not keep members out, and members that come in a crowd must not push each other out
// (docs/decisions/0057-when-thousands-turn-to-one.md). Values.
#pragma once

#include <cstddef>

#include "base/instant.h"

namespace fastreg::transport {

struct HalfOpen {
    Duration awaited{};  // its next word; not its age, most of which is a busy node's own doing
    bool said_hello = false;
    std::size_t of_its_host = 1;  // half-open ones, with this
    bool loopback = false;        // many nodes may be behind that address

    [[nodiscard]] bool is_one_of_many() const { return of_its_host > kOfOneHost && !loopback; }
    /// `timeout`: of a whole handshake.
    [[nodiscard]] bool is_late(Duration timeout) const { return awaited >= (said_hello ? timeout / 4 : kHelloWithin); }

    static constexpr std::size_t kOfOneHost = 8;
    static constexpr Duration kHelloWithin = 100ms;  // it takes no round trip
};

/// Strangers at many addresses who begin handshakes and end none would have members wait behind them. Then nobody
/// waits for a while, and each newcomer pushes out the oldest: of a host that has many, if there is one.
class FloodWatch {
  public:
    /// A handshake failed, or yielded, while places were short.
    void on_in_vain(Instant now) {
        if (flooded(now) || ++in_vain_ < kFloodFrom) return;
        in_vain_ = 0;
        until_ = now + kFloodFor;
    }
    void on_through() { in_vain_ -= in_vain_ > 0 ? 1 : 0; }
    [[nodiscard]] bool flooded(Instant now) const { return now < until_; }

    static constexpr std::size_t kFloodFrom = 200;
    static constexpr Duration kFloodFor = 5s;

  private:
    std::size_t in_vain_ = 0;  // more than went through
    Instant until_{};
};

}  // namespace fastreg::transport
