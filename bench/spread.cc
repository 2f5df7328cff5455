// A blob spreads over thousands of nodes in virtual time: the shipped transfer core of each, on the network of
// tests/transfer/swarm_sim.h. Prints JSON for bench/spread: the seconds of every node; and for a hundred moments, how
// many had which part of the blob, what the source had sent, and how much of the blob had left it.
//
//   spread NODES BYTES BYTES_PER_SECOND RTT_US SEED [CONDITION...]     the speed of each link, each way
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <set>
#include <string_view>
#include <vector>

#include "tests/transfer/swarm_sim.h"
#include "transfer/send_window.h"

using namespace fastreg;
using namespace fastreg::transfer;

namespace {

constexpr std::size_t kMoments = 100;  // over 1.25 times the blob's own time
constexpr std::size_t kParts = 100;    // of the blob
constexpr std::size_t kRack = 40;      // nodes, 100 us from each other
constexpr std::size_t kNodesMax = 65'535;          // the model has two bytes for a node's number,
constexpr std::uint64_t kSizeMax = 128ULL << 30U;  // and for a chunk's

void print_list(const char* name, const std::vector<double>& values, const char* behind) {
    std::printf("\"%s\": [", name);
    for (std::size_t i = 0; i < values.size(); ++i) std::printf("%s%.5g", i == 0 ? "" : ", ", values[i]);
    std::printf("]%s\n", behind);
}

/// bench/spread_faults has them in words. "registry": node 0 gets the blob from one, at the speed of a link.
constexpr std::string_view kConditions[] = {"slow", "unequal", "mixed",   "deaths", "stops", "churn",
                                            "full", "liars",   "fetcher", "zones",  "thin",  "registry"};
using Conditions = std::set<std::string_view>;

/// What is wrong with this node under these conditions; `after`: some time between the start and the end.
Fault fault_of(const Conditions& conditions, std::size_t node, Instant start, Duration after) {
    Fault fault;
    if (conditions.contains("unequal")) fault.uplink = node % 2 == 0 ? 0.5 : 1.5;
    if (conditions.contains("mixed") && node % 3 == 0) fault.uplink = fault.downlink = 0.25;
    if (conditions.contains("slow") && node % 100 == 50) fault.uplink = 0.01;
    if ((conditions.contains("deaths") || conditions.contains("churn")) && node % 4 == 0) fault.dies = start + after;
    if (conditions.contains("churn") && node % 4 == 1) fault.late = after;
    if (conditions.contains("stops") && node % 4 == 0) fault.stops = start + after;
    if (conditions.contains("full") && node % 100 == 50) fault.disk_full = start + after;
    if (conditions.contains("liars")) {
        if (node % 10 >= 7) fault.dies = start + after;
        fault.bad_chunks = node % 50 == 1;
        fault.forged_chain = node % 50 == 11;
        fault.silent = node % 50 == 21;
        fault.trickles = node % 50 == 31;
        fault.withholds_last = node % 50 == 41;
    }
    return fault;
}

/// Those that took requests and sent nothing, and whom the others call so once the last request is overdue.
void print_silent(SwarmSim& sim, const std::vector<std::size_t>& honest) {
    sim.go_on(4s);
    const std::set<NodeId> guilty = sim.withholders(), called = sim.called_silent();
    std::printf("\"withholders\": %zu, \"withholders_named\": %td, \"honest_called_silent\": %td,\n", guilty.size(),
                std::ranges::count_if(guilty, [&](const NodeId& id) { return called.contains(id); }),
                std::ranges::count_if(honest, [&](std::size_t node) { return called.contains(sim.id(node)); }));
}

}  // namespace

int main(int argc, char** argv) {
    const Conditions conditions(argv + std::min(argc, 6), argv + argc);
    const auto known = [](std::string_view name) { return std::ranges::count(kConditions, name) != 0; };
    if (argc < 6 || !std::ranges::all_of(conditions, known)) {
        std::fprintf(stderr, "spread NODES BYTES BYTES_PER_SECOND RTT_US SEED [conditions of bench/spread_faults]\n");
        return 2;
    }
    SimOptions options;
    options.nodes = std::strtoul(argv[1], nullptr, 10);
    const std::uint64_t size = std::strtoull(argv[2], nullptr, 10);
    const double speed = std::strtod(argv[3], nullptr);
    if (options.nodes < 1 || options.nodes > kNodesMax || size < 1 || size > kSizeMax || !(speed >= 1)) {
        std::fprintf(stderr, "spread: 1 to %zu nodes, a blob of 1 byte to 128 GiB, and a speed above 0\n", kNodesMax);
        return 2;
    }
    const ChunkGrid grid(size);
    options.chunks = grid.count();
    options.chunk_bytes = grid.chunk_size();
    options.blob_time = Duration(static_cast<std::int64_t>(static_cast<double>(grid.blob_size()) / speed * 1e9));
    // What a sender's socket takes ahead (uv/unsent.h), measured in the model's small chunks.
    const double ahead = std::clamp(speed / 1000, 32.0 * 1024, 4.0 * 1024 * 1024);
    options.socket_buffer = static_cast<std::uint64_t>(ahead * kChunkSizeMin / static_cast<double>(grid.chunk_size()));
    options.messages_have_size = true;
    options.window_turns = grid.chunk_size() <= SendWindow::kShortUpTo;  // the cores see the least ones
    options.message_time = 10us;
    options.rack = kRack;
    options.rtt = std::chrono::microseconds(std::strtol(argv[4], nullptr, 10));
    options.seed = std::strtoul(argv[5], nullptr, 10);
    if (conditions.contains("registry") || conditions.contains("fetcher")) options.registry = 1;
    if (conditions.contains("zones") || conditions.contains("thin")) {
        options.zones = 2;
        options.rack = std::min(kRack, (options.nodes + 2) / 2);  // or the second one would be empty
    }
    options.zone_link = conditions.contains("thin") ? 0.5 : 4;
    SwarmSim sim(options);
    if (conditions.contains("fetcher")) sim.fault(0).dies = sim.now() + options.blob_time * 3 / 10;
    Rng moments(options.seed);
    // About as long as it takes: each doubling of the nodes adds some chunks' time.
    const auto start_takes = static_cast<std::int64_t>(6 * std::bit_width(options.nodes));
    const Duration whole_run = options.blob_time * (options.chunks + start_takes) / options.chunks;
    std::vector<std::size_t> honest;  // and alive to the end
    std::set<NodeId> liars;
    std::size_t with_wrong_bytes = 0;
    for (std::size_t node = 1; node <= options.nodes; ++node) {
        const Duration after = whole_run * static_cast<std::int64_t>(moments.below(1000)) / 1000;
        const Fault& fault = sim.fault(node) = fault_of(conditions, node, sim.now(), after);
        fault.forged_chain ? sim.make_complete(node) : sim.add_reader(node);
        if (fault.gives_wrong_bytes()) ++with_wrong_bytes;
        if (fault.lies()) {
            liars.insert(sim.id(node));
        } else if (!fault.dies && !fault.stops) {
            honest.push_back(node);
        }
    }

    const Instant begin = sim.now();
    const Duration step = options.blob_time * 5 / 4 / static_cast<std::int64_t>(kMoments);
    std::vector<std::vector<double>> parts;  // at each moment, the share of the nodes that have each part
    std::vector<double> sent, out, had;      // then, in blobs: by the source; at any other node; at the mean one
    const bool watched = isatty(STDERR_FILENO) != 0;
    const auto look = [&] {
        std::vector<double> now(kParts, 0);
        double chunks = 0;
        for (std::size_t node = 1; node <= options.nodes; ++node) {
            const ChunkMap& have = sim.have(node);
            chunks += have.set_count();
            for (std::size_t part = 0; part < kParts; ++part) {
                now[part] += have.has(static_cast<ChunkIndex>(part * options.chunks / kParts)) ? 1 : 0;
            }
        }
        for (double& share : now) share /= static_cast<double>(options.nodes);
        parts.push_back(std::move(now));
        sent.push_back(sim.sent(0));
        out.push_back(static_cast<double>(sim.spread()) / options.chunks);
        had.push_back(chunks / static_cast<double>(options.nodes) / options.chunks);
        if (watched) std::fprintf(stderr, "\r%.1f s", seconds_of(sim.now() - begin));
    };
    sim.stop_when = [&] {
        while (parts.size() < kMoments && sim.now() >= begin + step * static_cast<std::int64_t>(parts.size())) look();
        return parts.size() == kMoments;
    };
    const auto real = std::chrono::steady_clock::now();
    sim.run(options.blob_time * 10 + 60s);
    while (parts.size() < kMoments) look();
    if (watched) std::fprintf(stderr, "\n");

    std::vector<double> took;
    Duration stall{}, first_payload{};
    std::set<NodeId> liars_named, honest_named;
    for (const std::size_t node : honest) {
        first_payload = std::max(first_payload, sim.outcome(node).first_payload);
        stall = std::max(stall, sim.outcome(node).stall);
        for (const NodeId& id : sim.outcome(node).blamed) (liars.contains(id) ? liars_named : honest_named).insert(id);
        if (sim.outcome(node).completed) took.push_back(seconds_of(sim.outcome(node).took));
    }
    std::ranges::sort(took);
    std::printf("{\"nodes\": %zu, \"chunks\": %u, \"link_s\": %.3f, \"unfinished\": %zu, \"duplicates\": %.5f, "
                "\"source_sent\": %.4f, \"messages\": %llu, \"real_s\": %.1f,\n",
                options.nodes, options.chunks, seconds_of(options.blob_time), honest.size() - took.size(),
                sim.ratios().duplicates, sim.sent(0), static_cast<unsigned long long>(sim.messages()),
                std::chrono::duration<double>(std::chrono::steady_clock::now() - real).count());
    std::printf("\"liars_named\": %zu, \"honest_named\": %zu, \"crossed\": %.3f, \"stall_s\": %.3f,\n",
                liars_named.size(), honest_named.size(), sim.crossed(), seconds_of(stall));
    std::printf("\"with_wrong_bytes\": %zu, \"first_payload_s\": %.3f,\n", with_wrong_bytes, seconds_of(first_payload));
    // One at a hundredth is silent at times, and may be called so.
    std::erase_if(honest, [&](std::size_t node) { return sim.fault(node).uplink < 0.5; });
    if (!sim.fault(0).dies) honest.push_back(0);
    print_silent(sim, honest);
    std::printf("\"came_back\": %.3f,\n", sim.came_back());
    std::printf("\"dials\": %.1f,\n", static_cast<double>(sim.dials()) / static_cast<double>(options.nodes));
    print_list("took_s", took, ",");
    print_list("sent", sent, ",");
    print_list("out", out, ",");
    print_list("had", had, ",");
    std::printf("\"step_s\": %.5f, \"parts\": [\n", seconds_of(step));
    for (std::size_t i = 0; i < parts.size(); ++i) {
        std::printf("%s[", i == 0 ? "" : ",\n");
        for (std::size_t part = 0; part < kParts; ++part) std::printf("%s%.3f", part == 0 ? "" : ",", parts[i][part]);
        std::printf("]");
    }
    std::printf("]}\n");
    return 0;
}
