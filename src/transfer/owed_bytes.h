// What a blob of small chunks is owed beside blobs of large ones, where no `download-limit` shares by bytes. Places at
// a slow sender change hands by requests, so it would get a 32nd of what they get. A deficit counter (Shreedhar and
// Varghese, SIGCOMM 1995); between blobs of one chunk size it stays zero. docs/decisions/0075. A value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/instant.h"

namespace fastreg::transfer {

class OwedBytes {
  public:
    /// One of `larger` blobs, all that have larger chunks than this one, has asked a neighbour of this one for `bytes`.
    void on_larger_asked(Instant now, std::uint64_t bytes, std::size_t larger) {
        owed_ = std::min((any(now) ? owed_ : 0) + bytes / larger, bytes);
        until_ = now + kFor;
    }
    void on_asked(std::uint64_t bytes) { owed_ -= std::min(owed_, bytes); }

    /// It goes before the others.
    [[nodiscard]] bool any(Instant now) const { return owed_ > 0 && now < until_; }

  private:
    /// Behind dozens of small blobs on a thin line, the client of a large one would else wait until it gives up.
    static constexpr Duration kFor = 2s;

    std::uint64_t owed_ = 0;
    Instant until_{};
};

}  // namespace fastreg::transfer
