// A send buffer so small that a stream takes a write only when the one before is nearly all acknowledged: who then
// writes a few segments at a time has a window of that size, which no socket option gives a sender.
#pragma once

namespace fastreg::uv {

/// One a socket; its thread.
class NarrowBuffer {
  public:
    /// The socket is writable again when two thirds of it are left: one jumbo frame.
    static constexpr int kBytes = 18'500;

    /// Whether it is narrow now. Never before Linux 5.15, where a buffer that was set once does not grow again.
    /// Costs two or three system calls when it changes, else none.
    bool set(int fd, bool narrow);

  private:
    int wide_ = 0;  // bytes, before it was narrowed; 0: it is not
};

}  // namespace fastreg::uv
