#include "cli/blob_view.h"

#include <algorithm>
#include <ostream>

#include "base/bytes.h"
#include "cli/format.h"
#include "cli/table.h"

namespace fastreg::cli {
namespace {

constexpr std::size_t kMapColumns = 64;

std::string size_and_state(const Json& blob, const Console& console) {
    const std::uint64_t chunks = number_at(blob, {"chunks"});
    const std::uint64_t have = number_at(blob, {"have"});
    std::string size = "size not known";
    std::string part = counted(have, "chunk");
    if (at(blob, {"size"}).is_number()) {
        size = human_bytes(number_at(blob, {"size"})) + ", " + counted(chunks, "chunk") + " of " +
               human_bytes(number_at(blob, {"chunk_size"}));
        part = grouped(have) + " of " + counted(chunks, "chunk");
    }
    const bool whole = flag_at(blob, {"complete"});
    return size + "; here: " + (whole ? console.paint("complete", Style::good) : console.paint(part, Style::warning));
}

std::vector<std::string> head_of(const Json& blob, const Console& console) {
    std::vector<std::string> lines;
    const auto add = [&](const std::string& text) {
        const auto width = console.terminal ? static_cast<std::size_t>(std::max(console.width, 8)) : SIZE_MAX;
        std::ranges::move(wrapped(text, width), std::back_inserter(lines));
    };
    add(console.paint(text_at(blob, {"digest"}), Style::bold));
    add(size_and_state(blob, console));
    const auto room = static_cast<std::size_t>(std::max(console.width - 2, 1));  // beside the brackets
    const std::string map = chunk_line(text_at(blob, {"map"}), number_at(blob, {"chunks"}),
                                       console.terminal ? std::min(kMapColumns, room) : kMapColumns);
    if (!map.empty()) lines.push_back("[" + map + "]");
    if (const std::string why = text_at(blob, {"holders_unknown"}); !why.empty()) {
        add(console.paint("who else holds it is not known: " + why, Style::warning));
    }
    if (flag_at(blob, {"holders_sampled"})) add("the holders are a sample; there may be many more");
    return lines;
}

std::string name_of_node(const Json& row) {
    const std::string name = text_at(row, {"name"});
    const std::string id = text_at(row, {"node_id"});
    if (id == "unknown") return "not known";
    if (id == "upstream" || id == "client") return id;
    if (id.empty()) return "-";
    return name.empty() ? id.substr(0, 8) : name + " (" + id.substr(0, 8) + ")";
}

Table holders_of(const Json& blob) {
    Table table({{"HOLDER", false, 8, 0}, {"CHUNKS", true, 0, 1}, {"STATE", false, 0, 0}});
    for (const Json& row : at(blob, {"holders"})) {
        const bool whole = flag_at(row, {"complete"});
        table.add({{name_of_node(row)},
                   {at(row, {"chunks"}).is_number() ? grouped(number_at(row, {"chunks"})) : "-"},
                   {whole ? "complete" : "partial", whole ? Style::good : Style::warning}});
    }
    return table;
}

Table sources_of(const Json& blob) {
    Table table({{"CAME FROM", false, 8, 0}, {"VIA", false, 0, 2}, {"CHUNKS", true, 0, 1}, {"BYTES", true, 0, 0}});
    for (const Json& row : at(blob, {"sources"})) {
        const std::string transport = text_at(row, {"transport"});
        table.add({{name_of_node(row)},
                   {transport.empty() ? "-" : transport},
                   {grouped(number_at(row, {"chunks"}))},
                   {human_bytes(number_at(row, {"bytes"}))}});
    }
    return table;
}

}  // namespace

void print_blob(const Json& blob, const Console& console, bool watch) {
    const std::vector<std::string> head = head_of(blob, console);
    for (const std::string& line : head) console.out << line << '\n';
    const Table holders = holders_of(blob);
    const Table sources = sources_of(blob);
    constexpr std::size_t kOtherLines = 3;  // a blank one before each table, and the cursor
    const auto height = watch && console.terminal ? static_cast<std::size_t>(console.height) : SIZE_MAX;
    const std::size_t room = height - std::min(height, head.size() + kOtherLines);
    // Half for each, and what one leaves for the other.
    const std::size_t for_holders = std::min(holders.lines(), room - std::min(sources.lines(), room / 2));
    for (const auto& [table, lines] : {std::pair{&holders, for_holders}, std::pair{&sources, room - for_holders}}) {
        if (table->empty()) continue;
        console.out << '\n';
        table->print(console, lines);
    }
}

}  // namespace fastreg::cli
