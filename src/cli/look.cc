// The commands that only look: status, peers, blobs, blob.
#include <algorithm>
#include <format>
#include <functional>
#include <ostream>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/digest.h"
#include "cli/blob_view.h"
#include "cli/commands.h"
#include "cli/format.h"
#include "cli/json_view.h"
#include "cli/peer_watch.h"
#include "cli/table.h"

namespace fastreg::cli {
namespace {

constexpr std::uint64_t kBlobsPage = 1000;

Style style_of_state(std::string_view state) {
    if (state == "alive") return Style::good;
    if (state == "suspect" || state == "stopping" || state == "starting" || state == "leaving") {
        return Style::warning;
    }
    return state == "dead" ? Style::bad : Style::dim;
}

std::string or_dash(std::string text) { return text.empty() ? "-" : text; }

std::string kind_of(const Json& blob) {
    return std::string(flag_at(blob, {"home"}) ? "home" : "cache") + (flag_at(blob, {"pinned"}) ? ", pinned" : "");
}

std::string bytes_at(const Json& json, Path path) { return human_bytes(number_at(json, path)); }

/// What is piped somewhere stays one line; `indent` columns stand before each.
std::vector<std::string> fit_terminal(const std::string& text, int indent, const Console& console) {
    if (!console.terminal) return {text};
    return wrapped(text, static_cast<std::size_t>(std::max(console.width - indent, 8)));
}

void print_status(const Json& status, const Console& console) {
    const auto line = [&](std::string_view name, const std::string& text) {
        for (const std::string& part : fit_terminal(text, 9, console)) {
            console.out << console.paint(std::format("{:<9}", name), Style::dim) << part << '\n';
            name = "";
        }
    };
    const std::string state = text_at(status, {"state"});
    const Json& members = at(status, {"members"});
    const Json& bytes = at(status, {"bytes"});
    line("node", console.paint(or_dash(text_at(status, {"name"})), Style::bold) + "  " +
                     text_at(status, {"node_id"}) + "  cluster " + text_at(status, {"cluster"}));
    line("state", console.paint(or_dash(state), style_of_state(state)) + ", up " +
                      human_span(number_at(status, {"uptime_s"})) +
                      (text_at(status, {"version"}).empty()
                           ? ""
                           : ", version " + text_at(status, {"version"})));
    std::string seen;
    for (const auto& [name, style] : {std::pair{"alive", Style::good},
                                      std::pair{"suspect", Style::warning},
                                      std::pair{"stopping", Style::warning},
                                      std::pair{"dead", Style::bad},
                                      std::pair{"left", Style::dim}}) {
        const std::uint64_t count = number_at(members, {name});
        seen += (seen.empty() ? "" : ", ") +
                console.paint(grouped(count) + " " + name, count > 0 ? style : Style::plain);
    }
    line("members", seen);
    const std::uint64_t used = number_at(status, {"store", "bytes"});
    const std::uint64_t limit = number_at(status, {"store", "limit_bytes"});
    line("store", counted(number_at(status, {"store", "blobs"}), "blob") + ", " +
                      human_bytes(used) +
                      (limit == 0 ? "" : " of " + human_bytes(limit) + " (" +
                                             human_share(used, limit) + ")") +
                      ", " + grouped(number_at(status, {"store", "partial"})) + " partial");
    if (const std::uint64_t passing = number_at(status, {"store", "passing"}); passing > 0) {
        line("", counted(passing, "stream") + " passing through: there is no room to keep the blobs");
    }
    if (at(status, {"gc"}).is_object()) {
        const std::uint64_t gone = number_at(status, {"gc", "collected", "blobs"});
        line("garbage", counted(number_at(status, {"gc", "unlinked"}), "blob") + " unlinked; since the start " +
                            counted(gone, "blob") + " collected, " +
                            bytes_at(status, {"gc", "collected", "bytes"}));
    }
    if (at(status, {"store", "scrub"}).is_object()) {  // an older node does not say
        line("scrub", counted(number_at(status, {"store", "scrub", "blobs"}), "blob") + ", " +
                          bytes_at(status, {"store", "scrub", "bytes"}) + " read back since the start, " +
                          grouped(number_at(status, {"store", "scrub", "bad"})) + " damaged; none unread for over " +
                          human_span(number_at(status, {"store", "scrub", "oldest_s"})));
    }
    line("in", "peers: tcp " + bytes_at(bytes, {"in", "peer", "tcp"}) + ", rdma " +
                   bytes_at(bytes, {"in", "peer", "rdma"}) + "; upstream: " +
                   bytes_at(bytes, {"in", "upstream"}));
    line("out", "peers: tcp " + bytes_at(bytes, {"out", "peer", "tcp"}) + ", rdma " +
                    bytes_at(bytes, {"out", "peer", "rdma"}) + "; clients: " +
                    bytes_at(bytes, {"out", "http"}));
    if (at(bytes, {"out", "source"}).is_object()) {  // an older node does not say
        line("", "to clients from: local " + bytes_at(bytes, {"out", "source", "local"}) + ", peer " +
                     bytes_at(bytes, {"out", "source", "peer"}) + ", upstream " +
                     bytes_at(bytes, {"out", "source", "upstream"}));
    }
    std::string devices;
    for (const Json& device : at(status, {"rdma", "devices"})) {
        const std::string name = device.is_string() ? safe(device.get<std::string>())
                                                    : text_at(device, {"name"});
        devices += (devices.empty() ? "" : ", ") + or_dash(name);
        if (at(device, {"left_out"}).is_string()) devices += " (left out)";
    }
    line("rdma", flag_at(status, {"rdma", "enabled"}) ? "on: " + or_dash(devices) : "off");
    if (at(status, {"links"}).is_object()) {  // an older node does not say
        line("links", grouped(number_at(status, {"links", "sealed"})) + " under TLS, " +
                          grouped(number_at(status, {"links", "clear"})) + " without");
    }
    for (const Json& key : at(status, {"links", "keys"})) {
        line("",
             std::format("key {} ({}) {}",
                         text_at(key, {"fingerprint"}),
                         text_at(key, {"use"}),
                         counted(number_at(key, {"links"}), "link")));
    }
    for (const char* name : {"http", "gossip", "transfer", "rdma", "admin"}) {
        const std::string address = text_at(status, {"listen", name});
        if (!address.empty()) line("", std::format("{:<9} {}", name, address));
    }
    for (const Json& warning : at(status, {"warnings"})) {
        if (!warning.is_string()) continue;
        line("warning", console.paint(safe(warning.get<std::string>()), Style::warning));
    }
}

std::vector<Cell> row_of_peer(const Json& peer) {
    const std::string state = text_at(peer, {"state"});
    const bool self = flag_at(peer, {"self"});
    const bool quarantined = flag_at(peer, {"quarantined"});  // it sent what does not hold: asked for nothing
    const bool blamed = flag_at(peer, {"blamed"});            // that is proven, and told for longer
    const bool silent = flag_at(peer, {"silent"});            // it takes requests for chunks, and sends none
    const bool slow = flag_at(peer, {"slow"});
    const Json& rtt = at(peer, {"rtt_ms"});
    const bool since = at(peer, {"state_since_s"}).is_number();
    return {{or_dash(text_at(peer, {"name"})) + (self ? " *" : ""), self ? Style::bold : Style::plain},
            {text_at(peer, {"node_id"}).substr(0, 8), Style::dim},
            {or_dash(state) + (quarantined ? ", quarantined" : blamed ? ", blamed" : "") +
                 (silent ? ", silent" : slow ? ", slow" : ""),
             quarantined || blamed || silent || slow ? Style::bad : style_of_state(state)},
            {or_dash(text_at(peer, {"zone"}))},
            {or_dash(text_at(peer, {"gossip_addr"}))},
            {rtt.is_number() ? human_millis(rtt.get<double>()) : "-"},
            {or_dash(text_at(peer, {"transport"}))},
            {self ? "-" : bytes_at(peer, {"bytes_in"})},
            {self ? "-" : bytes_at(peer, {"bytes_out"})},
            {since ? human_span(number_at(peer, {"state_since_s"})) : "-"}};
}

/// A row must say who it is: names often differ at their ends only, and logs and metrics know the id.
std::vector<Column> columns_of_peers(const Console& console) {
    const auto name = static_cast<std::size_t>(std::max(console.width / 3, 8));
    return {{"NAME", false, name, 0},  {"ID", false, 0, 1},  {"STATE", false, 0, 0}, {"ZONE", false, 4, 6},
            {"ADDRESS", false, 12, 5}, {"RTT", true, 0, 7},  {"VIA", false, 0, 8},   {"FROM IT", true, 0, 3},
            {"TO IT", true, 0, 4},     {"SINCE", true, 0, 9}};
}

void print_peers(const Json& peers, const Console& console) {
    Table table(columns_of_peers(console));
    for (const Json& peer : peers) table.add(row_of_peer(peer));
    table.print(console);
}

void print_watched_peers(PeerWatch& watch, const Json& peers, const Console& console) {
    constexpr int kOtherLines = 3;  // the head, "and N more", the cursor
    const auto room = static_cast<std::size_t>(std::max(console.height - kOtherLines, 1));
    const Json shown = watch.frame(monotonic_now(), peers, console.terminal ? room : peers.size());
    std::vector<Column> columns = columns_of_peers(console);
    for (const char* title : {"IN/S", "OUT/S"}) columns.push_back({title, true, 0, 2});
    Table table(std::move(columns));
    for (const Json& peer : shown) {
        std::vector<Cell> row = row_of_peer(peer);
        for (const char* rate : {"rate_in", "rate_out"}) {
            row.push_back({number_at(peer, {rate}) == 0 ? "-" : bytes_at(peer, {rate})});
        }
        table.add(std::move(row));
    }
    table.print(console);
    if (shown.size() < peers.size()) console.out << "and " << grouped(peers.size() - shown.size()) << " more\n";
}

// {"sha256:..." of every page}, or the answer that went wrong.
Answer all_blobs(const AdminClient& node, std::uint64_t limit) {
    Answer all;
    all.json = Json::array();
    std::string after;
    for (;;) {
        const std::uint64_t left = limit == 0 ? kBlobsPage : limit - all.json.size();
        const std::uint64_t page = std::min(left, kBlobsPage);
        Answer answer =
            ask(node, "GET", std::format("/v1/blobs?limit={}{}{}", page, after.empty() ? "" : "&after=", after));
        if (!answer.ok()) return answer;
        for (const Json& blob : at(answer.json, {"blobs"})) all.json.push_back(blob);
        const std::string next = text_at(answer.json, {"next"});
        if (next.empty() || (limit != 0 && all.json.size() >= limit)) return all;
        // A node that repeats itself would keep us here for ever.
        if (next <= after || !Digest::parse(next)) {
            answer.exit = Exit::failed;
            answer.complaint = "the node's list of blobs does not end";
            return answer;
        }
        after = next;
    }
}

/// Asks and prints; with --watch again each second, until a signal or for so many times. A node that was shown
/// once is waited for when it is lost; `on_lost` is told.
Exit ask_and_print(const Invocation& invocation, const AdminClient& node, const std::string& path,
                   const Console& console, const Pace& pace,
                   const std::function<void(const Json&, const Console&)>& print,
                   const std::function<void()>& on_lost = {}) {
    bool shown = false;
    bool was_missing = false;
    bool was_lost = false;
    for (std::uint64_t round = 1;; ++round) {
        const Answer answer = ask(node, "GET", path);
        const bool may_come =
            answer.exit == Exit::not_found || text_at(answer.json, {"error", "code"}) == "unavailable";
        const bool lost = shown && answer.unanswered;
        if ((may_come || lost) && invocation.watch && round != invocation.times) {
            if (lost ? !was_lost : !was_missing) console.complain(answer.complaint + "; waiting for it");
            if (lost && on_lost) on_lost();
        } else if (!answer.ok()) {
            return refuse(answer, console);
        } else if (invocation.json) {
            console.out << (invocation.watch ? compact(answer.json) : pretty(answer.json)) << '\n';
        } else {
            // Home and clear to the end: no flicker, and the scroll-back stays as it was.
            if (invocation.watch && console.terminal) console.out << "\033[H\033[J";
            if (invocation.watch && !console.terminal && round > 1) console.out << '\n';
            print(answer.json, console.resized());
        }
        shown = shown || answer.ok();
        was_missing = may_come;
        was_lost = lost;
        console.out.flush();
        if (!invocation.watch || round == invocation.times || !console.out) return Exit::done;
        pause_for(pace.watch);
    }
}

}  // namespace

Exit show_status(const Invocation& invocation, const AdminClient& node, const Console& console) {
    return ask_and_print(invocation, node, "/v1/status", console, {}, print_status);
}

Exit show_peers(const Invocation& invocation, const AdminClient& node, const Console& console,
                const Pace& pace) {
    if (!invocation.watch) return ask_and_print(invocation, node, "/v1/peers", console, pace, print_peers);
    PeerWatch watch;
    return ask_and_print(invocation, node, "/v1/peers", console, pace,
                         [&](const Json& peers, const Console& to) { print_watched_peers(watch, peers, to); },
                         [&] { watch = {}; });  // a node that starts anew counts from 0
}

Exit show_blobs(const Invocation& invocation, const AdminClient& node, const Console& console) {
    const Answer answer = all_blobs(node, invocation.limit);
    if (!answer.ok()) return refuse(answer, console);
    if (invocation.json) {
        console.out << pretty(answer.json) << '\n';
        return Exit::done;
    }
    Table table({{"DIGEST", false, 9, 0},
                 {"SIZE", true, 0, 0},
                 {"HERE", false, 0, 1},
                 {"KIND", false, 0, 2}});
    for (const Json& blob : answer.json) {
        const bool complete = flag_at(blob, {"complete"});
        const std::uint64_t size = number_at(blob, {"size"});
        table.add({{or_dash(text_at(blob, {"digest"}))},
                   {human_bytes(size)},
                   {complete ? "complete" : human_share(number_at(blob, {"bytes"}), size),
                    complete ? Style::good : Style::warning},
                   {at(blob, {"home"}).is_boolean() ? kind_of(blob) : "-"}});
    }
    if (table.empty()) {
        console.out << "no blobs here\n";
    } else {
        table.print(console);
    }
    return Exit::done;
}

Exit show_blob(const Invocation& invocation, const AdminClient& node, const Console& console,
               const Pace& pace) {
    if (!Digest::parse(invocation.argument)) {
        console.complain("'" + safe(invocation.argument) +
                         "' is not a digest; write it whole, sha256: and 64 hexadecimal digits "
                         "(`fastreg blobs --json` lists them)");
        return Exit::usage;
    }
    return ask_and_print(invocation, node, "/v1/blobs/" + invocation.argument, console, pace,
                         [&](const Json& blob, const Console& now) { print_blob(blob, now, invocation.watch); });
}

}  // namespace fastreg::cli
