// The commands that change something: join, leave, drain, gc, verify, pin, unpin; and key show.
#include <sys/stat.h>

#include <algorithm>
#include <cmath>
#include <fstream>
#include <map>
#include <ostream>
#include <set>

#include "base/bytes.h"
#include "base/digest.h"
#include "cli/commands.h"
#include "cli/format.h"
#include "cli/json_view.h"
#include "cli/sources.h"
#include "cli/table.h"
#include "config/units.h"
#include "node/host/key_file.h"

namespace fastreg::cli {
namespace {

bool names_digest(const Invocation& invocation, const Console& console) {
    if (Digest::parse(invocation.argument)) return true;
    console.complain("'" + safe(invocation.argument) +
                     "' is not a digest; write it whole, sha256: and 64 hexadecimal digits");
    return false;
}

/// Where a node that leaves is.
std::string leaving_now(const Json& left) {
    if (text_at(left, {"state"}) != "draining") return "leaving: the others are told, and what is in flight may end";
    const std::uint64_t blobs = number_at(left, {"blobs"});
    const std::uint64_t bytes = number_at(left, {"bytes"});
    const std::uint64_t shards = number_at(left, {"shards"});
    std::string text = "handed off " + grouped(blobs - number_at(left, {"blobs_left"})) + " of " +
                       counted(blobs, "blob") + ", " + human_bytes(bytes - number_at(left, {"bytes_left"})) + " of " +
                       human_bytes(bytes) + "; rows: " + grouped(shards - number_at(left, {"shards_left"})) + " of " +
                       counted(shards, "shard");
    if (const std::string waits = text_at(left, {"waits_for"}); !waits.empty()) text += "; waiting for " + waits;
    return text;
}

Exit print_left(const Invocation& invocation, const Json& left, bool gone, const Console& console) {
    const std::uint64_t blobs = number_at(left, {"blobs_left"});
    const std::uint64_t shards = number_at(left, {"shards_left"});
    const std::string state = text_at(left, {"state"});
    const std::string waits_for = flag_at(left, {"handed_off"}) ? "" : text_at(left, {"waits_for"});
    // A node says "leaving" for over two of our questions, unless this command was held up.
    const bool cut_short = gone && state != "leaving" && !(state == "draining" && flag_at(left, {"handed_off"}));
    if (invocation.json) {
        Json json = left;
        json["state"] = cut_short ? "stopped" : gone ? "left" : state;
        console.out << pretty(json) << '\n';
    } else if (!gone) {
        console.out << "leaving; the node hands off what it keeps and stops then; see fastreg status\n";
    } else {
        const std::uint64_t bytes = number_at(left, {"bytes"}) - number_at(left, {"bytes_left"});
        console.out << (cut_short ? "the node has stopped before it left the mesh"
                                  : "left the mesh; the node has stopped")
                    << "; handed off: " << counted(number_at(left, {"blobs"}) - blobs, "blob") << ", "
                    << human_bytes(bytes) << '\n';
    }
    if (!gone) return Exit::done;
    if (blobs > 0 || shards > 0) {
        console.complain(counted(blobs, "blob") + " and the rows of " + counted(shards, "shard") +
                         " were not handed off; start the node again to have them back in the mesh");
    } else if (cut_short || !waits_for.empty()) {
        console.complain((waits_for.empty() ? "" : "it was still waiting for " + waits_for + ": ") +
                         "the node may keep what no other has; start it again, and ask once more");
    } else {
        return Exit::done;
    }
    return Exit::partly;
}

std::string sum_at(const Json& json, std::string_view what) {
    return counted(number_at(json, {what, "blobs"}), "blob") + ", " + human_bytes(number_at(json, {what, "bytes"}));
}

std::string looking_now(const Json& look) {
    const std::uint64_t left = number_at(look, {"to_collect"});
    if (left > 0) return "collected " + sum_at(look, "collected") + "; " + grouped(left) + " to go";
    return "asking who links what: " + grouped(number_at(look, {"linked", "blobs"})) + " of " +
           counted(number_at(look, {"kept", "blobs"}), "blob") + " linked so far";
}

std::string fate_of(const Json& item) {
    const std::string what = text_at(item, {"what"});
    if (what == "waits") return "goes in " + human_span(number_at(item, {"due_s"})) + ", unless it is linked again";
    if (what == "wanted") return "stays: somebody asked for it, or it is being copied";
    if (what == "pinned") return "stays: pinned";
    return what;
}

Exit print_garbage(const Invocation& invocation, const Json& look, const Console& console) {
    const bool whole = text_at(look, {"state"}) != "not_whole";
    if (invocation.json) {
        console.out << pretty(look) << '\n';
        return whole ? Exit::done : Exit::partly;
    }
    if (!invocation.wait && text_at(look, {"state"}) == "running") {
        console.out << "looking for garbage\n";
        return Exit::done;
    }
    if (!whole) {
        console.complain("nothing was judged: " + text_at(look, {"why"}));
        return Exit::partly;
    }
    const bool dry = flag_at(look, {"dry_run"});
    console.out << "kept for the mesh  " << sum_at(look, "kept") << '\n'
                << "linked             " << sum_at(look, "linked") << '\n'
                << (dry ? "would be freed     " : "freed              ") << sum_at(look, "collected") << '\n'
                << "waits              " << sum_at(look, "waits") << '\n'
                << "wanted, pinned     " << sum_at(look, "wanted") << "; " << sum_at(look, "pinned") << '\n';
    const Json& items = at(look, {"items"});
    if (!items.is_array() || items.empty()) return Exit::done;
    Table table({{"DIGEST", false, 19, 0}, {"SIZE", true, 0, 0}, {"UNLINKED FOR", true, 0, 1}, {"", false, 10, 2}});
    for (const Json& item : items) {
        const bool known = at(item, {"unlinked_s"}).is_number();
        const bool gone = text_at(item, {"what"}) == "collected";
        table.add({{text_at(item, {"digest"})},
                   {human_bytes(number_at(item, {"size"}))},
                   {known ? human_span(number_at(item, {"unlinked_s"})) : "seen first now"},
                   {gone ? (dry ? "would go" : "gone") : fate_of(item)}});
    }
    table.print(console);
    return Exit::done;
}

std::string pins_of(const Json& blob) {
    std::string names;
    for (const Json& name : at(blob, {"pinned_as"})) names += (names.empty() ? "" : ", ") + text_at(name, {});
    return names;
}

void print_shared(const Json& result, const Console& console) {
    std::map<std::string, std::uint64_t> shared;
    for (const Json& blob : at(result, {"blobs"})) ++shared[pins_of(blob)];
    shared.erase("");
    for (const auto& [names, count] : shared) {
        console.out << "of these still pinned as " << names << ": " << counted(count, "blob") << '\n';
    }
}

void print_not_pinned(const Json& result, const Console& console) {
    Table table({{"DIGEST", false, 19, 0}, {"SIZE", true, 0, 0}, {"NOT DONE", false, 10, 1}});
    for (const Json& blob : at(result, {"blobs"})) {
        if (flag_at(blob, {"done"})) continue;
        table.add({{text_at(blob, {"digest"})}, {human_bytes(number_at(blob, {"size"}))}, {text_at(blob, {"why"})}});
    }
    table.print(console);
}

Exit print_verified(const Invocation& invocation, const Json& result, const Console& console) {
    const Json& bad = at(result, {"bad"});
    const bool clean = !bad.is_array() || bad.empty();
    const bool whole = text_at(result, {"state"}) != "stopped";
    if (!whole) {
        console.complain("the node stopped after " + grouped(number_at(result, {"checked"})) + " of " +
                         counted(number_at(result, {"total"}), "blob") + "; run it again when the node is back");
    }
    if (invocation.json) {
        console.out << pretty(result) << '\n';
        return clean && whole ? Exit::done : Exit::partly;
    }
    const auto not_read = [](const Json& row) { return !flag_at(row, {"damaged"}); };
    const std::size_t unread = clean ? 0 : static_cast<std::size_t>(std::ranges::count_if(bad, not_read));
    const std::string found = grouped(bad.size() - unread) + " damaged" +
                              (unread > 0 ? ", " + grouped(unread) + " could not be read" : "");
    console.out << counted(number_at(result, {"checked"}), "blob") << " read back, "
                << human_bytes(number_at(result, {"bytes"})) << ": "
                << (clean ? console.paint(whole ? "all as they should be" : "these are as they should be", Style::good)
                          : console.paint(found, Style::bad))
                << '\n';
    if (clean) return whole ? Exit::done : Exit::partly;
    Table table({{"DIGEST", false, 19, 0}, {"PROBLEM", false, 10, 1}, {"HEALED", false, 0, 0}});
    for (const Json& row : bad) {
        const bool healed = flag_at(row, {"healed"});
        const bool damaged = flag_at(row, {"damaged"});
        table.add({{text_at(row, {"digest"})},
                   {text_at(row, {"problem"})},
                   {!damaged ? "-" : healed ? "yes" : "not yet", healed || !damaged ? Style::good : Style::bad}});
    }
    table.print(console);
    return Exit::partly;
}

/// The process that holds the data directory in which the socket is, as /proc/locks names it, and perhaps others whose
/// files have the same number elsewhere; none when it cannot be seen from here. To try the lock would be in the way of
/// a node that starts.
std::set<std::string> holders_of(const AdminTarget& target) {
    struct stat lock {};
    const std::string dir = target.socket_path.substr(0, target.socket_path.rfind('/') + 1);
    if (dir.empty() || ::stat((dir + "lock").c_str(), &lock) != 0) return {};
    std::ifstream locks("/proc/locks");  // "1: FLOCK  ADVISORY  WRITE 1234 fe:00:56789 0 EOF"
    std::set<std::string> holders;
    std::string number, kind, how, what, process, place, rest;
    while (locks >> number >> kind >> how >> what >> process >> place && std::getline(locks, rest)) {
        if (kind == "FLOCK" && place.ends_with(":" + std::to_string(lock.st_ino))) holders.insert(process);
    }
    return holders;
}

/// A supervisor was quicker than this command: the node that answers now knows nothing of what was begun.
Exit started_anew(const Console& console) {
    console.show_progress("");
    console.complain("the node started anew in the middle of it; run it again");
    return Exit::partly;
}

}  // namespace

Exit join_mesh(const Invocation& invocation, const AdminClient& node, const Console& console) {
    const auto address = Endpoint::parse(invocation.argument);
    const bool any = address && (address->host == "::" || address->host == "0.0.0.0");
    if (!address || any || address->port == 0) {
        console.complain((!address ? address.error().what
                          : any    ? "'" + safe(invocation.argument) + "' names no node"
                                   : "the port of the other node may not be 0") +
                         "; join takes the gossip address of a member, HOST:7946 unless it has another port");
        return Exit::usage;
    }
    const Answer answer = ask(node, "POST", "/v1/join", Json{{"address", address->str()}});
    if (!answer.ok()) return refuse(answer, console);
    if (invocation.json) {
        console.out << pretty(answer.json) << '\n';
        return Exit::done;
    }
    const std::uint64_t members = number_at(answer.json, {"members"});
    console.out << "joined " << address->str()
                << (members > 0 ? "; the mesh has " + counted(members, "member") : "") << '\n';
    return Exit::done;
}

Exit leave_mesh(const Invocation& invocation, const AdminClient& node, const Console& console,
                const Pace& pace) {
    const bool drain = invocation.command == Command::drain;
    Json body = Json::object();
    if (!invocation.timeout.empty()) {
        const auto span = config::parse_duration(invocation.timeout);
        if (!span) {
            console.complain("--timeout: " + span.error().what);
            return Exit::usage;
        }
        body["timeout_s"] = static_cast<std::uint64_t>(std::ceil(seconds_of(*span)));
    }
    const std::set<std::string> holders = holders_of(node.target());
    Answer last = ask(node, "POST", drain ? "/v1/drain" : "/v1/leave", body);
    if (!last.ok()) return refuse(last, console);
    bool gone = false;
    while (invocation.wait) {
        // Any other error, silence among them, is of a node that is still there.
        gone = !node.listens();
        // The socket goes first, then the store is closed; who started the next node waits for that.
        if (gone && (holders.empty() || !std::ranges::includes(holders_of(node.target()), holders))) break;
        if (gone) {
            console.show_progress("the node closes its store");
            pause_for(pace.poll);
            continue;
        }
        if (Answer now = ask(node, "GET", "/v1/leave"); now.ok()) last = std::move(now);
        const std::string state = text_at(last.json, {"state"});
        if (state == "alive" || state == "starting") return started_anew(console);
        console.show_progress(leaving_now(last.json));
        pause_for(pace.poll);
    }
    console.show_progress("");
    return print_left(invocation, last.json, gone, console);
}

Exit verify_blobs(const Invocation& invocation, const AdminClient& node, const Console& console,
                  const Pace& pace) {
    Json which = nullptr;
    if (!invocation.argument.empty()) {
        if (!names_digest(invocation, console)) return Exit::usage;
        which = invocation.argument;
    }
    Answer answer = ask(node, "POST", "/v1/verify", Json{{"digest", which}});
    if (!answer.ok()) return refuse(answer, console);
    if (!invocation.wait) {
        if (invocation.json) {
            console.out << pretty(answer.json) << '\n';
        } else {
            console.out << "verifying\n";
        }
        return Exit::done;
    }
    while (text_at(answer.json, {"state"}) == "running") {
        console.show_progress("verified " + grouped(number_at(answer.json, {"checked"})) + " of " +
                              counted(number_at(answer.json, {"total"}), "blob") + ", " +
                              human_bytes(number_at(answer.json, {"bytes"})) + " of " +
                              human_bytes(number_at(answer.json, {"bytes_total"})));
        pause_for(pace.poll);
        answer = ask(node, "GET", "/v1/verify");
        if (!answer.ok()) return refuse(answer, console);
        if (text_at(answer.json, {"state"}) == "idle") return started_anew(console);
    }
    console.show_progress("");
    return print_verified(invocation, answer.json, console);
}

Exit collect_garbage(const Invocation& invocation, const AdminClient& node, const Console& console,
                     const Pace& pace) {
    Answer answer = ask(node, "POST", "/v1/gc", Json{{"dry_run", invocation.dry_run}});
    if (!answer.ok()) return refuse(answer, console);
    while (invocation.wait && text_at(answer.json, {"state"}) == "running") {
        console.show_progress(looking_now(answer.json));
        pause_for(pace.poll);
        answer = ask(node, "GET", "/v1/gc");
        if (!answer.ok()) return refuse(answer, console);
        if (text_at(answer.json, {"state"}) == "idle") return started_anew(console);
    }
    console.show_progress("");
    return print_garbage(invocation, answer.json, console);
}

Exit pin_blob(const Invocation& invocation, bool pinned, const AdminClient& node, const Console& console) {
    const std::string& what = invocation.argument;
    const bool blob = Digest::parse(what).has_value();
    const bool meant_one = what.starts_with("sha256:") || what.starts_with("sha512:");
    if (!blob && meant_one && !names_digest(invocation, console)) return Exit::usage;
    const Answer answer = ask(node, "POST", pinned ? "/v1/pin" : "/v1/unpin",
                              blob ? Json{{"digest", what}} : Json{{"ref", what}});
    if (!answer.ok()) return refuse(answer, console);
    const bool stays = blob && !pinned && flag_at(answer.json, {"pinned"});
    const bool whole = number_at(answer.json, {"failed"}) == 0 && !stays;
    if (invocation.json) {
        console.out << pretty(answer.json) << '\n';
    } else if (stays) {
        console.out << "still pinned as " << pins_of(answer.json) << "; unpin that\n";
    } else if (blob) {
        console.out << (pinned ? "pinned; it stays on this node\n"
                               : "no longer pinned; it may go when room is needed, unless it is a home\n");
    } else {
        console.out << (pinned ? "pinned " : "no longer pinned: ")
                    << counted(number_at(answer.json, {"done", "blobs"}), "blob") << ", "
                    << human_bytes(number_at(answer.json, {"done", "bytes"})) << '\n';
        if (!whole) print_not_pinned(answer.json, console);
        if (whole && !pinned) print_shared(answer.json, console);
    }
    return whole ? Exit::done : Exit::partly;
}

Exit show_key(const Invocation& invocation, const AdminClient& node, const Console& console) {
    Answer answer = ask(node, "GET", "/v1/key");
    if (answer.exit == Exit::unreachable && invocation.admin.empty()) {
        // A node that does not run has its key all the same.
        const auto sources = gather(invocation);
        const auto config = sources ? config::load(*sources) : Result<config::Config>(std::unexpect, sources.error());
        const auto key = config ? node::load_key(*config) : Result<std::string>(std::unexpect, config.error());
        if (!key) {
            console.complain(describe(key.error()) + "; and " + answer.complaint);
            return key.error().code == Errc::not_found ? Exit::unreachable : Exit::failed;
        }
        answer = Answer{Exit::done, "", Json{{"key", *key}, {"file", config->cluster_key_file}}};
    }
    if (!answer.ok()) return refuse(answer, console);
    if (invocation.json) {
        console.out << pretty(answer.json) << '\n';
        return Exit::done;
    }
    const Json& said = at(answer.json, {"key"});  // as the file has it: two keys stand on lines of their own
    const std::string key = said.is_string() ? said.get<std::string>() : std::string();
    if (key.empty()) {
        console.complain("this mesh has no key: it runs with insecure-mesh");
        return Exit::not_found;
    }
    console.out << key << '\n';
    return Exit::done;
}

}  // namespace fastreg::cli
