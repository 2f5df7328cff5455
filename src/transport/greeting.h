// One socket from accept or connect to the end of its handshake, under a deadline; what comes out is a
// descriptor whose other end is known, or a sentence. Used by control links and data connections alike.
// The thread of its loop only.
#pragma once

#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.h"
#include "base/instant.h"
#include "tls/session.h"
#include "transport/identity.h"
#include "uv/poll.h"
#include "uv/socket.h"
#include "uv/timer.h"
#include "wire/handshake.h"

namespace fastreg::uv {
class Loop;
}

namespace fastreg::transport {

struct Greeted {
    uv::Fd fd;
    wire::Hello theirs;
    Bytes rest;  // what came behind the handshake, in the clear
    Endpoint remote;
    std::unique_ptr<tls::Session> seal;  // all that follows goes through it; nullptr: as it is
    std::optional<Mac> key;              // that both ends proved
};

struct GreetError {
    bool refused = false;  // the other side answered, and the two do not go together
    std::string why;       // a sentence that says what to do
    std::optional<wire::CloseCode> code{};  // of a refusal that a handshake had a word for
    bool mute = false;                      // it took the connection, and the handshake ran out of time

    /// Refused for another cluster or another key.
    [[nodiscard]] bool foreign() const;
};

class Greeting final : public uv::PollHandler {
  public:
    /// Called once, on a later turn of the loop; the Greeting may be destroyed from it.
    using OnDone = std::function<void(std::expected<Greeted, GreetError>)>;

    struct Setup {
        uv::Fd fd;  // non-blocking; of an initiator still connecting
        Endpoint remote;
        wire::Role role = wire::Role::responder;
        wire::Hello mine;
        std::optional<Mac> key;
        wire::Terms terms = {};
        std::vector<wire::Purpose> purposes;  // a responder takes these only
        Duration connect_timeout = 1500ms;
        Duration handshake_timeout = 2s;
        Instant in_line_until{};  // neither of the two begins to run before
        NodeId expected{};        // if known: another node's Hello gets no Proof, which could be passed on to it
    };
    Greeting(uv::Loop& loop, Setup setup, OnDone on_done);

    void on_readable() override;
    void on_writable() override;
    void on_poll_error(int os_errno) override;

    [[nodiscard]] bool peer_said_hello() const { return handshake_.heard().node_id.known(); }
    /// When this side began, or last said something: from then on it is the peer's turn.
    [[nodiscard]] Instant spoke_at() const { return spoke_at_; }
    /// The peer has said something that this loop was too busy to read yet. A system call.
    [[nodiscard]] bool has_unread() const;
    /// Says why and ends without on_done; for a responder that makes room.
    void give_up(wire::CloseCode code, const std::string& why);

  private:
    /// For the step that begins now, behind what is left of the time in line.
    void allow(Duration timeout);
    void begin();
    void on_timeout();
    [[nodiscard]] bool say(const wire::Frame& frame);
    /// What has arrived; true when this ended the greeting, and perhaps this object with it.
    [[nodiscard]] bool take_input(int os_errno);
    [[nodiscard]] bool answer(const wire::Frame& frame);
    /// What has arrived in the clear, or out of TLS; true as for take_input.
    [[nodiscard]] bool take_frames();
    /// The Hellos are said: what follows in frames_ and from now on belongs to TLS; true as for take_input.
    [[nodiscard]] bool begin_seal();
    [[nodiscard]] bool take_sealed(ByteView bytes);
    /// Writes whole, or breaks the link.
    [[nodiscard]] bool send_all(ByteView bytes);
    /// The port is for what the peer wants of it; ends the greeting otherwise, before anything is proven.
    [[nodiscard]] bool serves();
    /// The same for Setup::expected.
    [[nodiscard]] bool is_expected();
    void finish();
    void broke(int os_errno);
    void end(GreetError error);

    uv::Loop& loop_;
    Instant spoke_at_;
    Setup setup_;
    OnDone on_done_;
    wire::Handshake handshake_;
    wire::FrameReader frames_;
    std::unique_ptr<tls::Session> seal_;
    bool under_way_ = false;  // the first record of the peer has arrived
    uv::Timer deadline_;
    Duration allowed_{};  // what it was last set to
    uv::Poll poll_;
    bool connected_;
    std::string broken_;  // why it failed before it began
};

}  // namespace fastreg::transport
