#include "uv/narrow.h"

#include <sys/socket.h>

#include <utility>

namespace fastreg::uv {
namespace {

constexpr int kBufferLock = 72;  // SO_BUF_LOCK, which older headers lack

void set_send_buffer(int fd, int bytes) {
    const int half = bytes / 2;  // the kernel doubles it
    (void)::setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &half, sizeof half);
}

}  // namespace

bool NarrowBuffer::set(int fd, bool narrow) {
    int locks = 0;
    socklen_t size = sizeof locks;
    if (narrow && wide_ == 0) {
        if (::getsockopt(fd, SOL_SOCKET, kBufferLock, &locks, &size) != 0 || locks != 0) return false;
        if (::getsockopt(fd, SOL_SOCKET, SO_SNDBUF, &wide_, &size) == 0) set_send_buffer(fd, kBytes);
    } else if (!narrow && wide_ != 0) {
        set_send_buffer(fd, std::exchange(wide_, 0));
        (void)::setsockopt(fd, SOL_SOCKET, kBufferLock, &locks, size);  // the kernel sizes it again
    }
    return wide_ != 0;
}

}  // namespace fastreg::uv
