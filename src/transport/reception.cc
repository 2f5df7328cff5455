#include "transport/reception.h"

#include <algorithm>

#include "base/log.h"
#include "uv/loop.h"
#include "uv/socket.h"

namespace fastreg::transport {
namespace {

/// Who finds no place in it comes again after 1, 3 and 7 s. The kernel cuts it to net.core.somaxconn.
constexpr int kCrowdBacklog = 16'384;

}  // namespace

Reception::Reception(uv::Loop& loop, Options options, std::function<bool()> has_room,
                     std::function<void(Greeted)> on_greeted)
    : loop_(loop),
      options_(std::move(options)),
      has_room_(std::move(has_room)),
      on_greeted_(std::move(on_greeted)) {}

Result<Endpoint> Reception::listen() {
    const uv::Listener::Options how{
        .backlog = kCrowdBacklog,
        .flag = options_.flag,
        .may_accept = [this] { return !crowded() || first_to_yield() != half_open_.end(); }};
    FR_TRY_ASSIGN(listener_, uv::Listener::tcp(loop_, options_.listen, how,
                                               [this](uv::Fd fd, Endpoint peer) {
                                                   on_accepted(std::move(fd), std::move(peer));
                                               }));
    return listener_.address();
}

Reception::Visitors::iterator Reception::first_to_yield() {
    const bool flooded = flood_.flooded(loop_.now());
    const auto first = std::ranges::find_if(half_open_, [&, now = loop_.now()](const Visitor& visitor) {
        const HalfOpen one{.awaited = now - visitor.greeting->spoke_at(),
                           .said_hello = visitor.greeting->peer_said_hello(),
                           .of_its_host = of_host_.at(visitor.host),
                           .loopback = visitor.loopback};
        if (one.is_one_of_many()) return true;
        return !flooded && one.is_late(options_.handshake_timeout) && !visitor.greeting->has_unread();
    });
    return first == half_open_.end() && flooded ? half_open_.begin() : first;
}

void Reception::turn_away(Visitors::iterator visitor, const std::string& why) {
    visitor->greeting->give_up(wire::CloseCode::busy, why);
    forget(visitor);
}

void Reception::forget(Visitors::iterator visitor) {
    if (--of_host_.at(visitor->host) == 0) of_host_.erase(visitor->host);
    half_open_.erase(visitor);
}

void Reception::on_accepted(uv::Fd fd, Endpoint peer) {
    if (crowded()) {
        const auto yields = first_to_yield();  // none, if it has spoken just now
        turn_away(yields != half_open_.end() ? yields : half_open_.begin(), "too many handshakes at once");
        flood_.on_in_vain(loop_.now());
    }
    const std::string remote = peer.host;
    const auto at = half_open_.insert(half_open_.end(), Visitor{remote, uv::is_loopback(peer), {}});
    ++of_host_[remote];
    at->greeting = std::make_unique<Greeting>(
        loop_,
        Greeting::Setup{.fd = std::move(fd),
                        .remote = std::move(peer),
                        .role = wire::Role::responder,
                        .mine = options_.identity.hello(options_.purposes.front()),
                        .key = options_.identity.key,
                        .terms = options_.identity.terms,
                        .purposes = options_.purposes,
                        .handshake_timeout = options_.handshake_timeout},
        [this, at, remote](std::expected<Greeted, GreetError> outcome) {
            const auto greeting = std::move(at->greeting);  // ends with this call
            forget(at);
            if (outcome) {
                flood_.on_through();
                return on_greeted_(std::move(*outcome));
            }
            if (half_open_.size() >= options_.handshakes_max / 2) flood_.on_in_vain(loop_.now());
            ++failed_;
            if (outcome.error().refused) {
                refusals_.say(loop_.now(), remote, outcome.error());
            } else {
                log::debug("link.not_greeted", {{"remote", remote}, {"why", outcome.error().why}});
            }
        });
    if (!has_room_()) turn_away(at, "too many links");
}

}  // namespace fastreg::transport
