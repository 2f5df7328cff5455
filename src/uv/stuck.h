// Whether a stream gets nothing through any more, though nobody has closed it: a firewall has forgotten it, or a cut
// has made TCP's pauses between tries longer than a pull waits.
#pragma once

#include <algorithm>

#include "base/instant.h"

namespace fastreg::uv {

/// TCP_USER_TIMEOUT cannot be this short: it also ends a stream whose receiver lives and has no room (tcp(7)).
/// One a socket; its thread.
class StuckWatch {
  public:
    void on_written(Instant now) { look_at_ = std::min(look_at_, now + kSilence); }

    /// Four retransmission timeouts in a row, and no acknowledgement for 3 s. Call often: it asks the kernel once in
    /// 3 s while the stream is written to, and each time only while that has a timeout behind it.
    [[nodiscard]] bool stuck(Instant now, int fd);

  private:
    static constexpr Duration kSilence = 3s;
    static constexpr unsigned kTimeouts = 4;  // they double from 200 ms at least: the next try is 3.2 s away

    Instant look_at_ = Instant::never();
};

}  // namespace fastreg::uv
