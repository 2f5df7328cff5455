#include "uv/stuck.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

namespace fastreg::uv {

bool StuckWatch::stuck(Instant now, int fd) {
    if (now < look_at_) return false;
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || info.tcpi_unacked == 0) {
        look_at_ = Instant::never();
        return false;
    }
    if (info.tcpi_retransmits == 0) look_at_ = now + kSilence;
    return info.tcpi_retransmits >= kTimeouts && std::chrono::milliseconds(info.tcpi_last_ack_recv) >= kSilence;
}

}  // namespace fastreg::uv
