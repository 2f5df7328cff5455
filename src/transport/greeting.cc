#include "transport/greeting.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "uv/loop.h"

namespace fastreg::transport {

namespace {

/// Hello, Proof and Close are smaller: a peer that has sent more without a whole frame is not one.
constexpr std::size_t kUnreadMax = wire::kHelloBodyMax + wire::kFrameHeaderSize;
/// Bytes unacknowledged, or a receiver that reads nothing, for longer break the connection; the cores
/// judge sooner. On data connections a receiver without free blocks is honest for a while.
constexpr Duration kControlUserTimeout = 10s;
constexpr Duration kDataUserTimeout = 30s;

/// The first bytes of a TLS record. A Close in their place, of a peer that changed its mind, is a frame of less
/// than 0x300 bytes.
bool is_record(ByteView data) {
    return data.size() >= 2 && data[0] >= std::byte{0x14} && data[0] <= std::byte{0x17} && data[1] == std::byte{3};
}

bool starts_with(ByteView data, std::string_view text) {
    const ByteView wanted = as_bytes(text);
    return data.size() >= wanted.size() && std::equal(wanted.begin(), wanted.end(), data.begin());
}

}  // namespace

bool GreetError::foreign() const {
    using Code = wire::CloseCode;
    return refused && (code == Code::cluster || code == Code::wrong_key || code == Code::key_needed ||
                       code == Code::key_foreign);
}

Greeting::Greeting(uv::Loop& loop, Setup setup, OnDone on_done)
    : loop_(loop),
      spoke_at_(loop.now()),
      setup_(std::move(setup)),
      on_done_(std::move(on_done)),
      handshake_(setup_.role, setup_.mine, setup_.key, setup_.remote.str(), setup_.terms),
      deadline_(loop, [this] { on_timeout(); }),
      connected_(setup_.role == wire::Role::responder) {
    auto poll = uv::Poll::open(loop, setup_.fd.get(), *this);
    if (!poll) {
        broken_ = describe(poll.error());
        deadline_.set(0s);
        return;
    }
    poll_ = std::move(*poll);
    if (connected_) {
        begin();
    } else {
        allow(setup_.connect_timeout);
        poll_.watch(false, true);
    }
}

void Greeting::allow(Duration timeout) {
    allowed_ = timeout + std::max<Duration>(setup_.in_line_until - loop_.now(), 0s);
    deadline_.set(allowed_);
}

void Greeting::begin() {
    uv::tune_stream(setup_.fd.get());
    const bool data = setup_.mine.purpose == wire::Purpose::data;
    uv::set_user_timeout(setup_.fd.get(), data ? kDataUserTimeout : kControlUserTimeout);
    allow(setup_.handshake_timeout);
    poll_.watch(true, false);
    for (const wire::Frame& frame : handshake_.start()) {
        if (!say(frame)) {
            broken_ = "cannot send to " + setup_.remote.str();
            deadline_.set(0s);
            return;
        }
    }
}

void Greeting::on_writable() {
    if (connected_) return;
    if (const Status status = uv::connect_result(setup_.fd.get(), setup_.remote); !status) {
        return end({false, describe(status.error())});
    }
    connected_ = true;
    begin();
}

void Greeting::on_poll_error(int os_errno) {
    // A peer that says why it refuses and closes at once resets the link: its words are still here.
    if (connected_ && take_input(os_errno)) return;
    broke(os_errno);
}

void Greeting::broke(int os_errno) {
    end({false, std::string(connected_ ? "the link to " : "cannot connect to ") + setup_.remote.str() +
                    (connected_ ? " broke in the handshake: " : ": ") + std::strerror(os_errno) +
                    (connected_ ? "" : "; is a node running there, with that port for gossip?")});
}

void Greeting::on_timeout() {
    if (!broken_.empty()) return end({false, broken_});
    if (!connected_) {
        return end({false, "no answer from " + setup_.remote.str() + " within " +
                               std::to_string(millis_of(allowed_)) +
                               " ms; is the address right, and the port open in the firewall?"});
    }
    (void)say(wire::encode_close({wire::CloseCode::timeout, "no handshake in time", wire::kVersions}));
    const std::string within = std::to_string(millis_of(allowed_)) + " ms";
    end({.why = setup_.remote.str() + " did not finish the handshake within " + within, .mute = true});
}

void Greeting::on_readable() { (void)take_input(0); }

bool Greeting::take_input(int os_errno) {
    std::array<std::byte, 4096> place;  // NOLINT: filled by recv
    const ssize_t got = ::recv(setup_.fd.get(), place.data(), place.size(), 0);
    if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) return false;
    if (got < 0 || (got == 0 && os_errno != 0)) {
        broke(got < 0 ? errno : os_errno);
        return true;
    }
    if (got == 0) {
        end({false, setup_.remote.str() + " closed the link in the handshake without a word; is it a "
                                          "FastReg port?"});
        return true;
    }
    const ByteView bytes = ByteView(place).first(static_cast<std::size_t>(got));
    if (seal_ && handshake_.sealed()) return take_sealed(bytes);
    frames_.feed(bytes);
    return handshake_.wants_seal() ? begin_seal() : take_frames();
}

bool Greeting::take_frames() {
    while (!handshake_.done()) {
        auto frame = frames_.next();
        if (!frame) {
            const bool http = starts_with(frames_.rest(), "HTTP/");
            end({true, setup_.remote.str() + (http ? " is an HTTP port, not a port of the mesh"
                                                   : ": " + frame.error().what)});
            return true;
        }
        if (!*frame) {
            if (frames_.rest().size() <= kUnreadMax) return false;
            end({true, setup_.remote.str() + " sent an oversized frame in the handshake"});
            return true;
        }
        if (!answer(**frame)) return true;
        if (handshake_.wants_seal()) return begin_seal();
    }
    finish();
    return true;
}

bool Greeting::begin_seal() {
    if (!seal_) {
        std::vector<tls::Key> keys;
        for (const Mac& key : handshake_.keys()) keys.push_back({wire::fingerprint_of(key), wire::tls_secret(key)});
        const bool client = setup_.role == wire::Role::initiator;
        seal_ = std::make_unique<tls::Session>(client ? tls::Role::client : tls::Role::server, std::move(keys));
        if (!send_all(seal_->take_output())) return true;
    }
    const Bytes rest(frames_.rest().begin(), frames_.rest().end());
    if (rest.size() < 2 && !under_way_) return false;
    if (!under_way_ && !is_record(rest)) return take_frames();  // a Close; whatever else is refused
    under_way_ = true;
    frames_.consume(rest.size());
    return take_sealed(rest);
}

bool Greeting::take_sealed(ByteView bytes) {
    const Status fed = seal_->feed(bytes);
    const bool sent = send_all(seal_->take_output());
    if (!sent) return true;
    if (!fed && handshake_.sealed()) {
        end({false, "the link to " + setup_.remote.str() + " broke in the handshake: " + fed.error().what});
        return true;
    }
    if (!fed) {
        const Error error = handshake_.on_not_sealed(seal_->key_differs(), fed.error().what);
        end({true, error.what, handshake_.failure()});
        return true;
    }
    if (!seal_->established()) return false;
    if (!handshake_.sealed()) {
        for (const wire::Frame& frame : handshake_.on_sealed(seal_->binding(), seal_->key_index())) {
            if (say(frame)) continue;
            broke(errno);
            return true;
        }
    }
    frames_.feed(seal_->take_input());
    return take_frames();
}

bool Greeting::answer(const wire::Frame& frame) {
    auto answers = handshake_.on_frame(frame);
    if (!answers) {
        if (handshake_.farewell()) (void)say(*handshake_.farewell());
        const bool later = handshake_.failure() == wire::CloseCode::busy ||
                           handshake_.failure() == wire::CloseCode::going_away ||
                           handshake_.failure() == wire::CloseCode::timeout;
        end({!later, answers.error().what, handshake_.failure()});
        return false;
    }
    if (!serves() || !is_expected()) return false;
    for (const wire::Frame& one : *answers) {
        if (say(one)) continue;
        broke(errno);
        return false;
    }
    return true;
}

bool Greeting::serves() {
    const wire::Purpose purpose = handshake_.heard().purpose;
    if (setup_.role == wire::Role::initiator || std::ranges::contains(setup_.purposes, purpose)) {
        return true;
    }
    const std::string wanted(wire::name_of(purpose));
    const std::string mine(wire::name_of(setup_.purposes.front()));
    (void)say(wire::encode_close({wire::CloseCode::protocol,
                                  "this is the port for " + mine + ": dial the port for " + wanted,
                                  wire::kVersions}));
    end({true, "peer " + setup_.remote.str() + " dialled this port for " + wanted + ", which another port serves",
         wire::CloseCode::protocol});
    return false;
}

bool Greeting::is_expected() {
    const NodeId who = handshake_.heard().node_id;
    if (!setup_.expected.known() || who == setup_.expected) return true;
    end({false, setup_.remote.str() + " is now node " + who.brief() + ", not " + setup_.expected.brief()});
    return false;
}

void Greeting::finish() {
    deadline_.cancel();
    poll_.close();
    const ByteView rest = frames_.rest();
    Greeted greeted{std::move(setup_.fd), handshake_.peer(), Bytes(rest.begin(), rest.end()),
                    setup_.remote, std::move(seal_), handshake_.proven_key()};
    const OnDone done = std::exchange(on_done_, nullptr);
    done(std::move(greeted));
}

void Greeting::end(GreetError error) {
    deadline_.cancel();
    poll_.close();
    setup_.fd.reset();
    const OnDone done = std::exchange(on_done_, nullptr);
    done(std::unexpected(std::move(error)));
}

bool Greeting::has_unread() const {
    std::byte first{};
    return ::recv(setup_.fd.get(), &first, 1, MSG_PEEK | MSG_DONTWAIT) > 0;
}

void Greeting::give_up(wire::CloseCode code, const std::string& why) {
    (void)say(wire::encode_close({code, why, wire::kVersions}));
    deadline_.cancel();
    poll_.close();
    setup_.fd.reset();
}

bool Greeting::say(const wire::Frame& frame) {
    // A fresh socket has room for the few hundred bytes of a handshake.
    Bytes bytes = wire::encode_frame(frame);
    if (seal_) {
        // Between the Hellos and TLS there are no words for it: the peer sees the link end.
        if (!seal_->established()) return false;
        if (!seal_->write(bytes)) return false;
        bytes = seal_->take_output();
    }
    spoke_at_ = loop_.now();
    const ssize_t sent =
        ::send(setup_.fd.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    return sent == static_cast<ssize_t>(bytes.size());
}

bool Greeting::send_all(ByteView bytes) {
    if (bytes.empty()) return true;
    spoke_at_ = loop_.now();
    const ssize_t sent = ::send(setup_.fd.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent == static_cast<ssize_t>(bytes.size())) return true;
    broke(sent < 0 ? errno : EAGAIN);
    return false;
}

}  // namespace fastreg::transport
