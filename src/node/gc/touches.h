// "Somebody is about to link this blob": told to its homes before a client hears HEAD 200 or mount 201, so that none of
// them collects it for a whole grace (docs/PROTOCOL.md, "Garbage"). A home is told by a HomeRequest, which it answers
// when it has the blob and keeps it. Loop thread only.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "node/core/parts.h"
#include "wire/node.h"

namespace fastreg::node {

class Touches {
  public:
    /// `stamped`: a home at least has the blob and knows.
    using Done = std::function<void(bool stamped)>;
    using Holders = std::function<void(std::vector<directory::Holder>)>;
    using LookUp = std::function<void(const Digest&, Holders)>;

    Touches(Parts& parts, LookUp look_up)
        : parts_(parts), look_up_(std::move(look_up)), last_(kTouchBit | first_request(parts.epoch)) {}

    /// Whether a HomeRequest of that number, of any node, is a touch and no question for a copy.
    [[nodiscard]] static bool is_touch(RequestId request) { return (request & kTouchBit) != 0; }

    /// `here`: this node is a home, and has noted it. Ends within some seconds.
    void touch(const Digest& digest, std::uint64_t size, bool here, Done done);

    /// False: it answers no question of this file.
    bool on_reply(NodeId from, const wire::HomeReply& reply);
    void on_member(const Member& member);
    void on_deadline(Instant now);
    [[nodiscard]] Instant next_deadline() const;

  private:
    /// Part of the protocol; no number that node/homes/homes.cc gives out has it.
    static constexpr RequestId kTouchBit = RequestId{1} << 63U;

    struct Touch {
        bool stamped = false;
        Digest digest;
        std::uint64_t size = 0;
        std::set<NodeId> waiting;
        Instant deadline;
        unsigned asked = 0;  // times the directory was
        Done done;
    };
    using Open = std::map<RequestId, Touch>;

    void ask(RequestId request, Touch& touch);
    void tell_homes(RequestId request, const std::vector<directory::Holder>& holders);
    void finish(Open::iterator at);

    Parts& parts_;
    LookUp look_up_;
    Open open_;
    std::deque<std::pair<Instant, RequestId>> again_;  // when the directory is asked once more
    RequestId last_;
};

}  // namespace fastreg::node
