// Brings an image to many nodes at once (docs/PROTOCOL.md, "Preheating"): finds out what its name means, tells the
// nodes that are to have it, and counts how far they are. How the bytes spread is the transfer room's business. Loop
// thread only.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "node/preheat/image_pull.h"
#include "node/preheat/progress.h"
#include "node/preheat/pull_orders.h"
#include "node/preheat/report_pace.h"

namespace fastreg::node {

/// "all"; "zone:NAME"; a number N: the same N nodes each time for the same image; "": this node alone. In the order of
/// their ids; "all" and a zone include those that are suspected.
/// Errors: invalid_argument; not_found when no such node is alive.
[[nodiscard]] Result<std::vector<NodeId>> choose_nodes(std::string_view wanted, const Digest& image, const Member& self,
                                                       const std::vector<Member>& others);

/// Those of "all", or of the zone, that choose_nodes leaves out since they are stopped or dead; with their names.
[[nodiscard]] std::map<NodeId, std::string> nodes_away(std::string_view wanted, const std::vector<Member>& members);

struct PreheatOrder {
    registry::Name name;
    registry::Reference reference;
    std::string nodes;     // see choose_nodes
    std::string platform;  // "linux/amd64", "all", or "": of an index that of this program, else whatever it is
};

/// Whether that can be a platform: OS/PROCESSOR[/VARIANT], "all", or "". Errors: invalid_argument.
[[nodiscard]] Status check_platform(std::string_view wanted);

class Preheat {
  public:
    struct NodeState {
        std::string name;
        wire::PullReport report;
        bool told = false;
        bool gone = false;    // it has failed only in that it died, stopped or left: it may come back
        bool silent = false;  // or in that it says nothing: it may yet, or start anew
        BootEpoch boot = 0;   // in which it was told last
        unsigned boots = 0;   // in which it was told
        Progress progress;
        Instant heard;  // or told first
        Instant asked;
        [[nodiscard]] bool over() const { return report.state != wire::PullState::running; }
        [[nodiscard]] bool given_up() const { return gone || silent; }
        void hear(Instant now, const wire::PullReport& said);
    };
    struct Run {
        std::uint64_t id = 0;
        std::string name;  // as in a request
        Digest digest;     // what the reference names
        std::vector<Digest> manifests;
        std::string wanted;  // see choose_nodes
        std::map<NodeId, NodeState> nodes;
        std::map<NodeId, std::string> away;  // see nodes_away; who is back before the end becomes one of `nodes`
        std::set<NodeId> to_tell;  // their order, or that it is called off, waits for a dial
        Instant began, ended = Instant::never();
        Instant watched_until;
        bool stops_unwatched = false;  // the same pull was stopped, and nobody has asked for this one since
        bool stopped = false;
        double bytes_per_second = 0;  // of all nodes, over the last seconds
        std::uint64_t bytes_here = 0;  // on all nodes that have not failed

        /// Those that are at work, the one with most bytes left first; `most` of them.
        [[nodiscard]] std::vector<NodeId> slowest(std::size_t most) const;
    };
    /// Of this node, to the others.
    struct Links {
        std::size_t inbound_max = 0;
        std::function<bool()> may_dial;
    };
    using Begun = std::function<void(Result<std::uint64_t> id)>;

    static constexpr std::size_t kRunsMax = 16;

    /// Core and service outlive it. Hears from the core what members say of it.
    Preheat(Core& core, Service& service, Links links);
    ~Preheat() { core_.set_on_pull_message(nullptr); }
    Preheat(const Preheat&) = delete;
    Preheat& operator=(const Preheat&) = delete;

    /// Errors: what the registry says of the image, those of choose_nodes and check_platform, and busy. Words that mean
    /// nothing are refused before anybody is asked for the image.
    void begin(PreheatOrder order, Begun done);
    /// kRunsMax are remembered: those that run, that are waited for, and that ended last. nullptr for any other.
    [[nodiscard]] const Run* find(std::uint64_t id) const;
    /// The same, for somebody who waits for its end.
    [[nodiscard]] const Run* watch(std::uint64_t id);
    [[nodiscard]] const std::deque<Run>& runs() const { return runs_; }
    /// With those of the same image and nodes that nobody watches: their terminal may be gone. One that was watched
    /// a moment ago ends within seconds, unless it is again. Nodes keep what has arrived. Those that were given
    /// up, and may still pull, hear of it after its end, too. False: it is not known, or nothing was left to stop.
    bool stop(std::uint64_t id);

  private:
    struct Question;

    void on_report(NodeId from, const wire::PullReport& report);

    void read(const std::shared_ptr<Question>& question, const registry::Reference& reference, int depth);
    /// Of a single image, which no index describes.
    void read_platform(const std::shared_ptr<Question>& question, const registry::Descriptor& config);
    void read_small(const registry::Name& name, const registry::Descriptor& blob,
                    std::function<void(const Result<Bytes>&)> done);
    void begin(Question& question);
    [[nodiscard]] bool make_room();
    /// Looks at all nodes of it now, and again after a while until it has ended.
    void step(std::uint64_t id);
    void look(Run& run);
    /// The last one may have ended: who waits is told at once.
    void end_if_over(std::uint64_t id);
    /// Those of "all", or of the zone, that have come back or joined since it began.
    void take_in_late(Run& run);
    void pull_here(Run& run);
    /// As many as may be dialled now, of all runs; the others soon.
    void tell_waiting();
    void tell(Run& run, const NodeId& node);
    [[nodiscard]] ReportPace pace_of(std::size_t nodes) const { return {nodes, links_.inbound_max}; }
    /// Of a node that says nothing, or is gone.
    void look_after(Run& run, const NodeId& node, NodeState& state, Duration ask_again_after);
    void count(Run& run);
    void call_off(Run& run);

    Core& core_;
    Service& service_;
    Links links_;
    bool tells_soon_ = false;
    PullOrders orders_;  // of others
    std::deque<Run> runs_;
    std::map<std::uint64_t, std::shared_ptr<ImagePull>> own_;  // this node's part of a run
    std::uint64_t next_;
    /// Ends with this object, so that what waits for its time does nothing then.
    std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace fastreg::node
