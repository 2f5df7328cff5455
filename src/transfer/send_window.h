// Whether a chunk is sent by windows (transport/tcp/write_size.h). TCP fills whatever queue a link has; on a slow
// uplink that several nodes take from, each request, Have and Busy then waits behind it, and a chunk that finds no room
// in it waits for 200 ms and more. Windows keep that queue short. A node that has once sent or received at 350 Mbit/s
// uses none. The figures are in docs/decisions/0042 and 0059. Of all blobs together. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/instant.h"

namespace fastreg::transfer {

class SendWindow {
  public:
    /// A chunk was asked for, of a blob that so many download: neighbours, and this node.
    void on_asked(Instant now, std::size_t downloaders);
    /// A chunk has come from a registry. Where those fill the downlink, acknowledgements queue behind them, and a
    /// window would leave the uplink idle. Not so at one of many nodes that share the registry's link (0065, 0092).
    /// `first`: of its blob. A pause before any other is a slow registry, and no new beginning (0068).
    void on_registry_bytes(Instant now, std::uint64_t bytes, bool first);
    /// The socket has taken the last of a chunk's `bytes`.
    void on_served(Instant now, std::uint64_t bytes);
    /// The same, besides, of one that had a window: then the time is that of the link, not of a buffer.
    void on_served_by_window(std::uint64_t bytes, Duration took);
    /// A chunk has come from a peer. A window yields to senders without one: what a node sends hides a fast link.
    void on_received(Instant now, std::uint64_t bytes);

    /// For a chunk of `length` bytes that begins now: nothing, if it has no window. Else the most bytes a second that
    /// this node's link has carried, which the window has to keep up; 0 until 32 chunks have gone one way in a row.
    [[nodiscard]] std::optional<std::uint32_t> rate(Instant now, std::uint64_t length) const;

    static constexpr std::uint64_t kShortUpTo = 256U << 10U;  // bytes; beside a larger chunk the queue is short

  private:
    /// Chunks that went one way without a pause.
    struct Stretch {
        std::uint64_t bytes = 0;
        std::uint64_t largest = 0;  // bytes of one, which may have been on its way long before `since`
        Instant since{};
        Instant last{};
    };

    void measure(Stretch& stretch, Instant now, std::uint64_t bytes);

    double fastest_ = 0;  // bytes a second: a link is as fast as it ever was
    Stretch served_;
    Stretch received_;
    unsigned quick_ = 0;  // chunks in a row
    Instant crowd_until_{};
    Stretch from_registry_;
    bool registry_fills_link_ = false;  // or may, while that is not measured
};

}  // namespace fastreg::transfer
