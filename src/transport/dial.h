// Reaches a node by address or DNS name and greets it: addresses of the name in turn, each with its
// own deadline. The thread of its loop only.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "transport/greeting.h"
#include "transport/identity.h"
#include "uv/resolve.h"

namespace fastreg::transport {

/// Which addresses of a name to try: up to eight, in any order. Resolvers sort (RFC 6724), so that the first would be
/// the same for all nodes, or the nearest for each: one member would have all who join, or the halves of a split mesh
/// would never find each other.
void choose(std::vector<Endpoint>& addresses, Rng& rng);

class Dial {
  public:
    struct Setup {
        Endpoint address;
        wire::Purpose purpose = wire::Purpose::gossip;
        Duration connect_timeout = 1500ms;
        Duration handshake_timeout = 2s;
        Duration in_line{};  // more, for both together
        NodeId expected{};   // see Greeting::Setup
    };
    /// `on_done` is called once, on a later turn of the loop; the Dial may be destroyed from it, or
    /// earlier, which gives up in silence.
    Dial(uv::Loop& loop, const Identity& identity, Setup setup, Greeting::OnDone on_done);

  private:
    void on_resolved(Result<std::vector<Endpoint>> found);
    void try_next();
    void on_greeted(std::expected<Greeted, GreetError> outcome);
    void fail_with(GreetError error);

    uv::Loop& loop_;
    Identity identity_;
    Setup setup_;
    Greeting::OnDone on_done_;
    uv::Resolve resolve_;
    uv::Timer later_;
    std::vector<Endpoint> untried_;  // the next one last
    std::unique_ptr<Greeting> greeting_;
    GreetError errors_;
};

}  // namespace fastreg::transport
