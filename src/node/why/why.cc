#include "node/why/why.h"

#include <algorithm>
#include <chrono>

#include "node/why/parts.h"

namespace fastreg::node {

Cause& Cause::with(std::string name, CauseValue value) {
    facts.emplace_back(std::move(name), std::move(value));
    return *this;
}

Cause& Causes::add(std::string_view code, Cause::Weight weight, std::string text, std::string act) {
    all_.push_back({code, weight, std::move(text), std::move(act), {}});
    return all_.back();
}

bool Causes::has(std::string_view code) const {
    return std::ranges::find(all_, code, &Cause::code) != all_.end();
}

void why_blob(const NodeFacts& node, const BlobFacts& blob, Causes& causes) {
    if (blob.info) {
        why_here(node, blob, causes);
    } else if (blob.download || blob.finishing) {
        why_coming(node, blob, causes);
    } else {
        why_away(node, blob, causes);
    }
    why_registry(blob, causes);
    why_upload_limit(node, blob, causes);
    if (!blob.info) why_gone(blob, causes);
    why_peers(blob, causes);
    why_copies(node, blob, causes);
}

bool known(const BlobFacts& blob) {
    const bool held = blob.found && *blob.found && !(*blob.found)->holders.empty();
    const bool asked_in_vain = blob.found && !*blob.found;  // then nobody can say that nothing knows it
    const bool here = blob.info || blob.download || blob.finishing || blob.partial;
    return here || blob.kept || !blob.trail.empty() || held || !blob.away.empty() || asked_in_vain;
}

bool known(const ReferenceFacts& reference) {
    return reference.unanswered || reference.tag_row.there || reference.manifest_row.there ||
           reference.blob_row.there;
}

std::string span_in_words(Duration span) {
    const auto seconds = span.count() < 0 ? 0 : span / 1s;
    if (seconds < 1) return "less than 1 s";
    if (seconds < 120) return std::to_string(seconds) + " s";
    const auto minutes = seconds / 60;
    if (minutes < 120) return std::to_string(minutes) + " min";
    const auto hours = minutes / 60;
    if (hours >= 48) return std::to_string(hours / 24) + " d";
    return std::to_string(hours) + " h " + std::to_string(minutes % 60) + " min";
}

std::string moment(std::uint64_t wall_ms, std::uint64_t now_ms) {
    using namespace std::chrono;
    constexpr std::uint64_t kDay = 86'400'000;
    const year_month_day date{sys_days{days{static_cast<std::int64_t>(wall_ms / kDay)}}};
    const auto two = [](std::uint64_t number) { return (number < 10 ? "0" : "") + std::to_string(number); };
    const std::uint64_t second = wall_ms % kDay / 1000;
    const std::string text = std::to_string(static_cast<int>(date.year())) + "-" +
                             two(static_cast<unsigned>(date.month())) + "-" + two(static_cast<unsigned>(date.day())) +
                             " " + two(second / 3600) + ":" + two(second / 60 % 60) + ":" + two(second % 60) + " UTC";
    if (wall_ms > now_ms) return text;
    return text + " (" + span_in_words(milliseconds(static_cast<std::int64_t>(now_ms - wall_ms))) + " ago)";
}

std::string node_in_words(const KnownNode& node) {
    const std::string name = node.name.empty() ? node.id.brief() : node.name;
    if (node.state == MemberState::alive) return name;
    if (node.state == MemberState::left) return name + " (no member any more)";
    return name + " (" + std::string(name_of(node.state)) + " for " + span_in_words(node.since) + ")";
}

std::string count_of(std::uint64_t count, std::string_view noun) {
    return std::to_string(count) + " " + std::string(noun) + (count == 1 ? "" : "s");
}

std::string listed(const std::vector<std::string>& words, std::size_t most, std::size_t unnamed) {
    std::string text;
    const std::size_t all = words.size() + unnamed;
    const std::size_t shown = words.size() > most ? most : words.size();
    for (std::size_t i = 0; i < shown; ++i) {
        if (i > 0) text += i + 1 == all ? " and " : ", ";
        text += words[i];
    }
    if (all > shown) text += " and " + std::to_string(all - shown) + " more";
    return text;
}

const Event* event_of(const BlobFacts& blob, Happened what) {
    const auto at = std::ranges::find(blob.trail, what, &Event::what);
    return at == blob.trail.end() ? nullptr : &*at;
}

std::string often(const Event& event) {
    return event.times > 1 ? ", " + std::to_string(event.times) + " times since this node remembers" : "";
}

}  // namespace fastreg::node
