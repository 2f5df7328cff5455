// The bytes of one HTTP connection, in clear or under TLS: the first byte that a client sends says which. Where there
// is no certificate all is in clear, and a file goes from the page cache to the socket without a copy. io thread only.
#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "base/bytes.h"
#include "tls/session.h"
#include "uv/socket.h"

namespace fastreg::node {

class HttpStream {
  public:
    enum class Got { bytes, nothing, end, broken };

    /// `certificate`: nullptr where TLS is not spoken.
    HttpStream(uv::Fd socket, std::shared_ptr<const tls::Certificate> certificate)
        : socket_(std::move(socket)), certificate_(std::move(certificate)) {}

    [[nodiscard]] int fd() const { return socket_.get(); }
    /// After the first byte: TLS is spoken.
    [[nodiscard]] bool sealed() const { return session_.has_value(); }
    /// The common name of the client's certificate, when it showed one.
    [[nodiscard]] std::string peer_name() const { return session_ ? session_->peer_name() : std::string(); }

    /// What the client sent, in plain: `bytes` may be empty (a piece of a handshake), and is valid until the next call.
    /// `room` is used for what comes from the socket; its size bounds a turn.
    [[nodiscard]] Got receive(std::span<std::byte> room, ByteView& bytes);
    /// True while nothing says that this connection will be under TLS: a body may go straight into its block.
    [[nodiscard]] bool is_clear() const { return !session_ && !certificate_; }

    /// As send(2) with MSG_NOSIGNAL: how many bytes were taken, or -1 and errno. `more` follows at once.
    [[nodiscard]] ssize_t send(ByteView plain, bool more);
    /// Gives the kernel what it did not take yet. False: it is full, or the connection is broken (errno).
    [[nodiscard]] bool flush();
    [[nodiscard]] bool has_output() const { return sent_ < sealed_out_.size(); }

    /// Bytes in the kernel that the client has not taken yet.
    [[nodiscard]] std::size_t queued() const;

    /// No more bytes to the client; it may still send.
    void shut();
    /// A reset for whoever is still there.
    void abort() { uv::set_abortive_close(socket_.get()); }
    void close();

  private:
    [[nodiscard]] Got receive_sealed(ByteView raw, ByteView& bytes);
    void take_output();

    uv::Fd socket_;
    std::shared_ptr<const tls::Certificate> certificate_;  // until the first byte
    std::optional<tls::Session> session_;
    Bytes plain_;       // what the last receive() gave
    Bytes sealed_out_;  // for the socket; bytes before `sent_` are there
    std::size_t sent_ = 0;
};

}  // namespace fastreg::node
