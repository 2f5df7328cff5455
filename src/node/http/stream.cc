#include "node/http/stream.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "base/log.h"

namespace fastreg::node {

namespace {

constexpr std::byte kHandshake{22};  // the first byte of every TLS connection; no method of HTTP begins with it
// One turn of sealing: small enough to stay in the cache between reading, sealing and sending.
constexpr std::size_t kSealBytes = 64U << 10U;

}  // namespace

HttpStream::Got HttpStream::receive(std::span<std::byte> room, ByteView& bytes) {
    bytes = {};
    if (session_ && session_->ended()) return Got::end;  // said together with the last bytes
    ssize_t n = -1;
    do {
        n = ::recv(socket_.get(), room.data(), room.size(), 0);
    } while (n < 0 && errno == EINTR);
    if (n == 0) return Got::end;
    if (n < 0) return errno == EAGAIN || errno == EWOULDBLOCK ? Got::nothing : Got::broken;
    const ByteView raw = room.first(static_cast<std::size_t>(n));
    if (certificate_) {
        const auto certificate = std::exchange(certificate_, nullptr);
        if (raw.front() == kHandshake) session_.emplace(certificate);
    }
    if (session_) return receive_sealed(raw, bytes);
    bytes = raw;
    return Got::bytes;
}

HttpStream::Got HttpStream::receive_sealed(ByteView raw, ByteView& bytes) {
    const Status fed = session_->feed(raw);
    take_output();
    const bool given = flush() || errno == EAGAIN || errno == EWOULDBLOCK;
    if (!fed) {
        log::debug("http.tls_failed", {{"peer", uv::peer_of(socket_.get()).str()}, {"why", fed.error().what}});
        return Got::broken;
    }
    if (!given) return Got::broken;
    plain_ = session_->take_input();
    bytes = plain_;
    return plain_.empty() && session_->ended() ? Got::end : Got::bytes;
}

void HttpStream::take_output() {
    Bytes more = session_->take_output();
    if (!has_output()) {
        sealed_out_ = std::move(more);
        sent_ = 0;
    } else {
        sealed_out_.insert(sealed_out_.end(), more.begin(), more.end());
    }
}

bool HttpStream::flush() {
    while (has_output()) {
        const ssize_t n = ::send(socket_.get(), sealed_out_.data() + sent_, sealed_out_.size() - sent_, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return false;
        sent_ += static_cast<std::size_t>(n);
    }
    return true;
}

ssize_t HttpStream::send(ByteView plain, bool more) {
    if (!session_) return ::send(socket_.get(), plain.data(), plain.size(), MSG_NOSIGNAL | (more ? MSG_MORE : 0));
    if (!flush()) return -1;
    const ByteView part = plain.first(std::min(plain.size(), kSealBytes));
    if (!session_->established() || !session_->write(part)) {
        errno = EPIPE;
        return -1;
    }
    take_output();
    // What the kernel does not take now goes with the next flush().
    if (!flush() && errno != EAGAIN && errno != EWOULDBLOCK) return -1;
    return static_cast<ssize_t>(part.size());
}

std::size_t HttpStream::queued() const {
    int bytes = 0;
    return ::ioctl(socket_.get(), SIOCOUTQ, &bytes) == 0 ? static_cast<std::size_t>(bytes) : 0;
}

void HttpStream::shut() {
    if (session_) {
        session_->finish();
        take_output();
        (void)flush();
    }
    ::shutdown(socket_.get(), SHUT_WR);
}

void HttpStream::close() {
    if (socket_ && session_ && !has_output()) {
        session_->finish();
        take_output();
        (void)flush();  // a client that is cut off without it must take the answer for incomplete
    }
    socket_.reset();
}

}  // namespace fastreg::node
