// A send buffer that is narrowed, and given back to the kernel.
#include "uv/narrow.h"

#include <doctest/doctest.h>
#include <sys/socket.h>

#include "uv/socket.h"

namespace fastreg::uv {
namespace {

/// -1 where the kernel does not know it.
int socket_option(const Fd& socket, int name) {
    int value = 0;
    socklen_t size = sizeof value;
    return ::getsockopt(socket.get(), SOL_SOCKET, name, &value, &size) == 0 ? value : -1;
}

TEST_CASE("a narrow buffer is as before when it is widened, and the kernel sizes it again; or it is never narrowed") {
    constexpr int kLocks = 72;  // SO_BUF_LOCK
    const Fd socket(::socket(AF_INET, SOCK_STREAM, 0));
    const int before = socket_option(socket, SO_SNDBUF);
    const int locks = socket_option(socket, kLocks);
    const bool can = locks == 0;
    NarrowBuffer buffer;
    for (int round = 0; round < 2; ++round) {
        CHECK(buffer.set(socket.get(), true) == can);
        CHECK(buffer.set(socket.get(), true) == can);
        CHECK(socket_option(socket, SO_SNDBUF) == (can ? NarrowBuffer::kBytes : before));
        CHECK_FALSE(buffer.set(socket.get(), false));
        CHECK(socket_option(socket, SO_SNDBUF) == before);
        CHECK(socket_option(socket, kLocks) == locks);
    }
}

}  // namespace
}  // namespace fastreg::uv
