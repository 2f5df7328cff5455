// The listening end: accepts, greets everybody under a deadline and hands out those who belong here.
// Half-open handshakes are capped; a newcomer waits, or pushes one out (half_open.h). The thread of its loop only.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "transport/greeting.h"
#include "transport/half_open.h"
#include "transport/identity.h"
#include "transport/refusal_log.h"
#include "uv/listener.h"

namespace fastreg::transport {

class Reception {
  public:
    struct Options {
        Identity identity;
        Endpoint listen;
        std::string flag;
        std::vector<wire::Purpose> purposes;
        std::size_t handshakes_max = 256;
        Duration handshake_timeout = 2s;
    };
    /// `has_room` is asked at every accept: without room the newcomer is told "busy".
    Reception(uv::Loop& loop, Options options, std::function<bool()> has_room,
              std::function<void(Greeted)> on_greeted);

    [[nodiscard]] Result<Endpoint> listen();
    void set_advertised(Endpoint gossip) { options_.identity.gossip = std::move(gossip); }
    /// For who arrives from now on.
    void set_keys(const std::optional<Mac>& key, const wire::Terms& terms) {
        options_.identity.key = key;
        options_.identity.terms = terms;
    }
    [[nodiscard]] std::uint64_t failed() const { return failed_; }
    [[nodiscard]] std::size_t half_open() const { return half_open_.size(); }

  private:
    struct Visitor {
        std::string host;
        bool loopback = false;
        std::unique_ptr<Greeting> greeting;
    };
    using Visitors = std::list<Visitor>;

    [[nodiscard]] bool crowded() const { return half_open_.size() >= options_.handshakes_max; }
    [[nodiscard]] Visitors::iterator first_to_yield();
    void on_accepted(uv::Fd fd, Endpoint peer);
    void turn_away(Visitors::iterator visitor, const std::string& why);
    void forget(Visitors::iterator visitor);

    uv::Loop& loop_;
    Options options_;
    std::function<bool()> has_room_;
    std::function<void(Greeted)> on_greeted_;
    RefusalLog refusals_;
    std::uint64_t failed_ = 0;  // handshakes that did not go through, whatever the reason
    Visitors half_open_;  // the oldest first
    std::map<std::string, std::size_t> of_host_;  // how many of those
    FloodWatch flood_;
    uv::Listener listener_;
};

}  // namespace fastreg::transport
