// What the files of Admin share: JSON answers, a verification under way, the gauges.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "node/admin/admin.h"
#include "node/admin/rdma_meters.h"
#include "store/store.h"

namespace fastreg::node {

using Json = nlohmann::json;

inline std::string printed(const Json& json) {
    return json.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}
inline AdminAnswer json_answer(const Json& json, int status = 200) {
    return {status, "application/json", printed(json)};
}
inline AdminAnswer error_answer(int status, std::string_view code, std::string message) {
    return json_answer({{"error", {{"code", code}, {"message", std::move(message)}}}}, status);
}

/// An object with at most that field: a mistyped one must not be a wish for the default.
[[nodiscard]] inline bool has_only(const Json& json, std::string_view field) {
    return json.is_object() && json.size() == (json.contains(field) ? 1U : 0U);
}

/// What a node that leaves has done so far.
[[nodiscard]] Json handoff_state(const Core& core, const std::string& state);

/// Garbage in a few words, for `status`.
[[nodiscard]] Json gc_summary(const Core& core);

struct Admin::Verify {
    std::vector<store::BlobEntry> todo;
    std::size_t next = 0;
    std::uint64_t bytes = 0;
    std::uint64_t bytes_total = 0;
    Json bad = Json::array();
    bool running = true;
};

struct Admin::Gauges {
    explicit Gauges(Metrics& m)
        : alive(m.gauge("fastreg_members", "Members by state, this node included", R"(state="alive")")),
          suspect(m.gauge("fastreg_members", "", R"(state="suspect")")),
          stopping(m.gauge("fastreg_members", "", R"(state="stopping")")),
          dead(m.gauge("fastreg_members", "", R"(state="dead")")),
          left(m.gauge("fastreg_members", "", R"(state="left")")),
          store_bytes(m.gauge("fastreg_store_bytes", "Bytes kept, partial blobs and uploads included")),
          store_blobs(m.gauge("fastreg_store_blobs", "Complete blobs kept")),
          store_capacity(m.gauge("fastreg_store_capacity_bytes",
                                 "Bytes the store may come to use, by max-bytes and min-free")),
          store_withdrawn(m.gauge("fastreg_store_withdrawn_blobs", "Blobs found damaged since the start")),
          multi_buffer_bytes(m.gauge("fastreg_multi_buffer_hashed_bytes",
                                     "Bytes of chunks hashed by their senders' midstates since the start")),
          scrubbed_blobs(m.gauge("fastreg_scrub_blobs", "Blobs read back in the background since the start")),
          scrubbed_bytes(m.gauge("fastreg_scrub_bytes", "Bytes read back in the background since the start")),
          scrub_oldest(m.gauge("fastreg_scrub_oldest_seconds",
                               "Since the bytes of some blob here were last hashed; of the one checked longest ago")),
          homes_wanted(m.gauge("fastreg_homes_wanted_blobs",
                               "Blobs that this node keeps for the mesh and has no whole copy of now")),
          passing_streams(m.gauge("fastreg_passing_streams", "Bodies on their way through memory now, of blobs that "
                                                             "there is no room to keep")),
          passing_bytes(m.gauge("fastreg_passing_bytes", "Memory that they take; store.pass-memory is the most")),
          downloads(m.gauge("fastreg_downloads_inflight", "Blobs arriving from peers")),
          short_copies(m.gauge("fastreg_under_replicated_blobs", "Blobs pushed here with fewer copies than replicas")),
          gc_unlinked(m.gauge("fastreg_gc_unlinked_blobs",
                              "Blobs kept here that no repository linked when last looked")),
          directory_entries(m.gauge("fastreg_directory_entries", "Holders this node knows of as an owner")),
          repo_rows(m.gauge("fastreg_repository_rows", "Rows of repositories kept by this node")),
          local_health(m.gauge("fastreg_local_health_score", "0 is well; grows while probes are answered late")),
          quarantined(m.gauge("fastreg_peer_quarantined",
                              "Peers that are asked for nothing for a while, after bytes or links that did not hold")),
          quarantined_id(m.gauge("fastreg_peer_quarantined_id",
                                 "Of those the one whose time ends last, and for 10 min more if its fault is proven: "
                                 "the first 8 hex digits of its id, or 0")),
          silent(m.gauge("fastreg_peer_silent",
                         "Peers that left requests for chunks unanswered in the last minute: silent or withholding")),
          silent_id(m.gauge("fastreg_peer_silent_id",
                            "Of those the one that did so last: the first 8 hex digits of its id, or 0")),
          slow(m.gauge("fastreg_peer_slow",
                       "Peers whose chunks took a dozen times as long as those of others in the last minute")),
          slow_id(m.gauge("fastreg_peer_slow_id",
                          "Of those the one that was slow last: the first 8 hex digits of its id, or 0")),
          uploads(m.gauge("fastreg_upload_slots_inflight", "Chunks being sent to peers")),
          uploads_waiting(m.gauge("fastreg_upload_queue_depth", "Chunks that peers asked for and wait for")),
          sealed_links(m.gauge("fastreg_control_links",
                               "Open links for gossip and directory, by whether TLS seals them", R"(tls="yes")")),
          clear_links(m.gauge("fastreg_control_links", "", R"(tls="no")")),
          tampered(m.counter("fastreg_links_tampered_total",
                             "Sealed links that ended because bytes arrived which the peer had not sent")),
          not_greeted(m.counter("fastreg_handshakes_failed_total",
                                "Connections to the gossip port that did not prove to be of this mesh")),
          build(m.gauge("fastreg_build_info", "Always 1", R"(version=")" FR_VERSION R"(")")),
          rdma(m) {
        build.set(1);
    }
    Gauge &alive, &suspect, &stopping, &dead, &left, &store_bytes, &store_blobs, &store_capacity,
        &store_withdrawn, &multi_buffer_bytes, &scrubbed_blobs, &scrubbed_bytes, &scrub_oldest, &homes_wanted,
        &passing_streams, &passing_bytes, &downloads, &short_copies, &gc_unlinked, &directory_entries, &repo_rows,
        &local_health, &quarantined, &quarantined_id, &silent, &silent_id, &slow, &slow_id, &uploads, &uploads_waiting,
        &sealed_links, &clear_links;
    Counter &tampered, &not_greeted;
    Gauge& build;
    RdmaMeters rdma;
};

}  // namespace fastreg::node
