// What of this node stands in the way, whatever is asked for.
#include "node/why/parts.h"

namespace fastreg::node {
namespace {

void why_members(const NodeFacts& node, Causes& causes) {
    if (node.members == 0) {
        causes.plain(cause::kAlone, node.name + " is a mesh of one: what it does not have, nobody has.",
                     "If there should be others: `fastreg join HOST:7946`, and `join` in the configuration.");
        return;
    }
    std::vector<std::string> names, ids;
    for (const KnownNode& away : node.away) {
        names.push_back(node_in_words(away));
        ids.push_back(away.id.str());
    }
    const std::string who = listed(names, 8, node.members - node.reachable - names.size());
    if (node.reachable == 0) {
        causes.problem(cause::kCutOff,
                       node.name + " reaches none of the " + count_of(node.members, "other member") + " it knows: " +
                           who + ".",
                       "`fastreg doctor` here; `nc -vz HOST 7946` to one of them: either they are down, or the network "
                       "of this node is.")
            .with("nodes", ids);
    } else if (!names.empty()) {
        causes.plain(cause::kMembersAway,
                     "Out of reach: " + who + ". What only they hold cannot be had until they are back.",
                     "Start them; one that is gone for good is replaced by an empty node at its address.")
            .with("nodes", ids);
    }
}

}  // namespace

void why_node(const NodeFacts& node, Causes& causes) {
    if (node.not_ready) {
        causes.problem(cause::kNotReady,
                       node.name + " does not answer for repositories: " + *node.not_ready + ". Clients are told 503.",
                       "Wait until `GET /readyz` is 200; if it stays: `fastreg status`, and its seeds.");
    }
    if (node.state == "stopping" || node.state == "leaving") {
        causes.problem(cause::kStopping,
                       node.name + " is " + node.state + ": it ends what is in flight, and takes nothing new.",
                       "Ask another node; start it again if it should stay.");
    } else if (node.state == "draining") {
        causes.problem(cause::kDraining, node.name + " hands off what it keeps and takes no pushes" +
                                             (node.handoff_waits_for.empty() ? "" : "; it waits for " +
                                                                                       node.handoff_waits_for) + ".",
                       "Push through another node. A restart ends the draining.")
            .with("waits_for", node.handoff_waits_for);
    }
    why_members(node, causes);
    for (const std::string& warning : node.warnings) {
        causes.problem(cause::kWarning, "This node warns: " + warning + ".", "See `fastreg status` and its log.");
    }
    if (node.rows_refused > 0) {
        causes.problem(cause::kClocksApart,
                       node.name + " has refused " + count_of(node.rows_refused, "row") +
                           " stamped over 10 s ahead of its clock: one of the clocks is wrong, and pushes "
                           "that need both fail.",
                       "`fastreg doctor` compares the clocks of peers; set the wrong one right (NTP).")
            .with("rows", node.rows_refused);
    }
    if (node.downloads_max > 0 && node.downloads >= node.downloads_max) {
        causes.problem(cause::kDownloadsFull,
                       "All " + std::to_string(node.downloads_max) + " places for pulls from peers are taken: more are "
                       "answered 503 until one ends.",
                       "Wait; or raise the limit of open files (`ulimit -n`, LimitNOFILE=), which sets it.")
            .with("downloads", static_cast<std::uint64_t>(node.downloads));
    }
    if (node.blocks > 0 && node.blocks_free == 0) {
        causes.problem(cause::kPoolEmpty,
                       "All " + std::to_string(node.blocks) + " blocks for arriving chunks are in use: connections "
                       "wait for the disk to empty them.",
                       "`iostat -x 1`: the disk is slower than the network. `recv-pool` may be raised.")
            .with("blocks", static_cast<std::uint64_t>(node.blocks));
    }
}

}  // namespace fastreg::node
