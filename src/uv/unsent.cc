#include "uv/unsent.h"

#include <linux/tcp.h>  // netinet/tcp.h has no tcpi_delivery_rate
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>

namespace fastreg::uv {
namespace {

constexpr std::uint64_t kLeast = 32U << 10U;
constexpr std::uint64_t kMost = 4U << 20U;

}  // namespace

Path UnsentLimit::follow(int fd) {
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
    const Path path{info.tcpi_snd_mss, std::chrono::microseconds(info.tcpi_min_rtt)};
    const std::uint64_t wanted = std::clamp<std::uint64_t>(info.tcpi_delivery_rate / 1000, kLeast, kMost);
    if (wanted < limit_ * 2 && limit_ < wanted * 2) return path;
    const auto bytes = static_cast<unsigned>(wanted);
    if (::setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes) == 0) limit_ = wanted;
    return path;
}

}  // namespace fastreg::uv
