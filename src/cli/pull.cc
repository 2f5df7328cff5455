// fastreg pull: an image on its way to one node or many, as the node that was asked sees it.
#include <algorithm>
#include <array>
#include <format>
#include <ostream>

#include "base/bytes.h"
#include "cli/commands.h"
#include "cli/format.h"
#include "cli/json_view.h"

namespace fastreg::cli {
namespace {

/// How much the line of progress tells.
struct ProgressLayout {
    std::size_t bar;      // columns
    bool total;           // bytes in all
    std::size_t slowest;  // names
};
constexpr std::array<ProgressLayout, 4> kLayouts{{{24, true, 3}, {8, true, 2}, {8, false, 1}, {0, false, 1}}};
constexpr std::size_t kAwayNamed = 3;
constexpr std::string_view kOthersGoOn =
    "the other nodes go on pulling; once this one is back, the same command shows how far they are, and Ctrl-C ends it";

std::string bar_of(std::uint64_t here, std::uint64_t all, std::size_t columns) {
    if (columns == 0) return {};
    const double share = all == 0 ? 0 : static_cast<double>(here) / static_cast<double>(all);
    const auto full = static_cast<std::size_t>(share * static_cast<double>(columns));
    return "[" + std::string(full, '#') + std::string(columns - full, '.') + "] ";
}

/// "[########................] 12 of 16 nodes, 3.1 GiB of 4.0 GiB, 812.0 MiB/s, 1s left; slowest: node7, node3".
std::string coming_now(const Json& run, const ProgressLayout& layout) {
    const std::uint64_t all = number_at(run, {"bytes"});
    const std::uint64_t here = all - std::min(all, number_at(run, {"bytes_left"}));
    std::string text = bar_of(here, all, layout.bar) + grouped(number_at(run, {"nodes", "done"})) + " of " +
                       counted(number_at(run, {"nodes", "all"}), "node");
    const std::uint64_t failed = number_at(run, {"nodes", "failed"});
    if (failed > 0) text += " (" + grouped(failed) + " failed)";
    text += ", " + human_bytes(here) + (layout.total ? " of " + human_bytes(all) : "") + ", " +
            human_bytes(number_at(run, {"bytes_per_second"})) + "/s";
    if (const Json& left = at(run, {"left_s"}); left.is_number()) {
        text += ", " + human_span(static_cast<std::uint64_t>(left.get<double>()) + 1) + " left";
    }
    const Json& slowest = at(run, {"slowest"});
    if (slowest.is_array() && !slowest.empty() && number_at(run, {"nodes", "all"}) > 1) {
        for (std::size_t i = 0; i < std::min(slowest.size(), layout.slowest); ++i) {
            text += (i == 0 ? "; slowest: " : ", ") + text_at(slowest[i], {"name"});
        }
    }
    return text;
}

/// In the first layout that fits, from `layout` on: it only shrinks, or the line would jump with its numbers.
void show_coming(const Json& run, std::size_t& layout, const Console& console) {
    const auto line = [&] { return coming_now(run, kLayouts[layout]); };
    while (layout + 1 < kLayouts.size() && columns_of(line()) > console.progress_width()) ++layout;
    console.show_progress(line());
}

/// "left out: 2 nodes, stopped or dead (node4, node9)".
void print_away(const Json& run, const Console& console) {
    const std::uint64_t count = number_at(run, {"nodes", "away"});
    const Json& away = at(run, {"away"});
    if (count == 0 || !away.is_array()) return;
    std::string names;
    for (std::size_t i = 0; i < std::min(away.size(), kAwayNamed); ++i) {
        names += (i == 0 ? "" : ", ") + text_at(away[i], {"name"});
    }
    if (count > kAwayNamed) names += ", ...";
    console.out << "left out: " << counted(count, "node") << ", stopped or dead (" << names << ")\n";
}

Exit print_pulled(const Invocation& invocation, const Json& run, const Console& console) {
    const std::string state = text_at(run, {"state"});
    const Exit exit = state == "done" || state == "running" ? Exit::done : Exit::partly;
    if (invocation.json) {
        console.out << pretty(run) << '\n';
        return exit;
    }
    const std::uint64_t all = number_at(run, {"nodes", "all"});
    const std::string image = text_at(run, {"name"}) + "@" + text_at(run, {"digest"});
    if (state == "running") {
        console.out << image << " is on its way to " << counted(all, "node") << "; `fastreg pull --stop "
                    << number_at(run, {"id"}) << "` ends that\n";
        return exit;
    }
    const Json& took = at(run, {"took_s"});
    console.out << image << '\n'
                << human_bytes(number_at(run, {"size"})) << " in " << counted(number_at(run, {"blobs"}), "blob")
                << ", on " << grouped(number_at(run, {"nodes", "done"})) << " of " << counted(all, "node")
                << std::format(", after {:.1f} s", took.is_number() ? took.get<double>() : 0.0) << '\n';
    print_away(run, console);
    if (state == "stopped") {
        console.complain("stopped; what has arrived stays, and the same pull goes on from there");
        return exit;
    }
    const Json& failed = at(run, {"failed"});
    if (exit == Exit::done || !failed.is_array()) return exit;
    for (const Json& node : failed) {
        const std::string text = text_at(node, {"name"}) + " does not have it: " + text_at(node, {"why"});
        const auto room = static_cast<std::size_t>(std::max(console.width, 8));
        for (const std::string& line : console.terminal ? wrapped(text, room) : std::vector<std::string>{text}) {
            console.out << console.paint(line, Style::bad) << '\n';
        }
    }
    const std::uint64_t more = number_at(run, {"nodes", "failed"}) - failed.size();
    if (more > 0) console.out << "and " << counted(more, "node") << " more\n";
    return exit;
}

/// The first node that has to try again is named at once, also where no progress is shown: it may take a minute.
bool tell_trouble(const Json& run, const Console& console) {
    for (const Json& node : at(run, {"slowest"})) {
        const std::string why = text_at(node, {"why"});
        if (why.empty()) continue;
        console.show_progress("");
        console.complain(text_at(node, {"name"}) + " tries again: " + why);
        return true;
    }
    return false;
}

Exit stop_pull(const Invocation& invocation, const AdminClient& node, const Console& console) {
    const Json id = Json::parse(invocation.argument, nullptr, false);
    if (!id.is_number_unsigned()) {
        console.complain("--stop takes the number that `fastreg pull --no-wait` has printed, not '" +
                         safe(invocation.argument) + "'");
        return Exit::usage;
    }
    const Answer answer = ask(node, "POST", "/v1/pull", Json{{"stop", id}});
    if (!answer.ok()) return refuse(answer, console);
    print_pulled(invocation, answer.json, console);
    return Exit::done;
}

}  // namespace

Exit pull_image(const Invocation& invocation, const AdminClient& node, const Console& console, const Pace& pace) {
    if (invocation.stop) return stop_pull(invocation, node, console);
    const Interrupt interrupt;
    Answer answer = ask(node, "POST", "/v1/pull",
                        Json{{"ref", invocation.argument},
                             {"nodes", invocation.nodes},
                             {"platform", invocation.platform}});
    if (!answer.ok()) return refuse(answer, console);
    const std::uint64_t id = number_at(answer.json, {"id"});
    const bool alone = invocation.nodes.empty();
    bool told = false;
    std::size_t layout = 0;
    while ((invocation.wait || interrupt.seen()) && text_at(answer.json, {"state"}) == "running") {
        told = told || tell_trouble(answer.json, console);
        show_coming(answer.json, layout, console);
        pause_for(pace.poll);
        answer = interrupt.seen() ? ask(node, "POST", "/v1/pull", Json{{"stop", id}})
                                  : ask(node, "GET", "/v1/pull?id=" + std::to_string(id));
        if (!answer.ok()) {
            console.show_progress("");
            const Exit exit = refuse(answer, console);
            if (!alone) console.complain(kOthersGoOn);
            return exit;
        }
    }
    console.show_progress("");
    return print_pulled(invocation, answer.json, console);
}

}  // namespace fastreg::cli
