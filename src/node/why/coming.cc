// Of a blob that is being pulled: how far it is, whom it is asked of, what it waits for.
#include <algorithm>
#include <set>

#include "base/bytes.h"
#include "base/grid.h"
#include "node/why/parts.h"

namespace fastreg::node {
namespace {

using transfer::Said;

constexpr Duration kSlowDisk = 1s;
constexpr Duration kChunkSlow = 250ms;  // from request to last byte
constexpr Duration kBusyFor = 5s;       // an older refusal says nothing of the present

/// Names and ids of those that a sentence is about.
struct Told {
    std::vector<std::string> names;
    std::vector<std::string> ids;
};
template <class Fits>
Told those_that(const BlobFacts& blob, Fits fits) {
    Told told;
    for (const auto& peer : blob.download->peers) {
        if (!fits(peer)) continue;
        told.names.push_back(node_in_words(blob.who(peer.node)));
        told.ids.push_back(peer.node.str());
    }
    return told;
}
Told who_said(const BlobFacts& blob, std::initializer_list<Said> words) {
    return those_that(blob, [&](const transfer::PeerView& peer) { return std::ranges::count(words, peer.said) > 0; });
}
bool is_busy(const transfer::PeerView& peer) { return peer.said == Said::busy && peer.busy_ago < kBusyFor; }
bool is_asked(const transfer::PeerView& peer) {
    return peer.said == Said::answers || is_busy(peer) || (peer.said == Said::busy && peer.neighbour);
}

/// Below this a chunk is under way, not late.
constexpr Duration kChunkLate = 1s;

/// Since its last chunk came, or it began.
Duration stood(const BlobFacts& blob) {
    const transfer::DownloadView& pull = *blob.download;
    return blob.now - (pull.last_chunk == Instant::never() ? pull.since : pull.last_chunk);
}

/// A sentence with a space in front, or nothing.
std::string late_chunk(const BlobFacts& blob) {
    const auto& awaited = blob.download->awaited;
    if (!awaited || (awaited->asked_of.empty() ? stood(blob) : awaited->asked) < kChunkLate) return {};
    const std::string who = awaited->by_reader ? " Who reads it" : " It";
    const std::string waits = who + " waits for chunk " + std::to_string(awaited->chunk);
    if (awaited->asked_of.empty()) return waits + ", which no member is asked for now.";
    std::vector<std::string> names;
    for (const NodeId& node : awaited->asked_of) names.push_back(node_in_words(blob.who(node)));
    return waits + ", asked of " + listed(names) + " " + span_in_words(awaited->asked) + " ago.";
}

void why_how_far(const BlobFacts& blob, Causes& causes) {
    const transfer::DownloadView& pull = *blob.download;
    const auto rate = pull.just_begun ? 0 : static_cast<std::uint64_t>(pull.bytes_per_second);
    std::string text = "It is on its way here, for " + span_in_words(blob.now - pull.since) + " now: ";
    if (!pull.size) {
        text += "its size is not known yet.";
    } else {
        const ChunkGrid grid(*pull.size);
        const std::uint64_t left = (pull.chunks - pull.have) * grid.chunk_size();
        text += std::to_string(pull.have) + " of " + count_of(pull.chunks, "chunk") + " (" +
                std::to_string(pull.chunks == 0 ? 100 : pull.have * 100 / pull.chunks) + " % of " +
                human_bytes(*pull.size) + ")";
        if (rate > 0) {
            text += ", " + human_bytes(rate) + "/s, about " + span_in_words(std::chrono::seconds(left / rate)) +
                    " to go";
        } else if (pull.last_chunk != Instant::never()) {
            text += ", the last one came " + span_in_words(blob.now - pull.last_chunk) + " ago";
        }
        text += ".";
    }
    const Told sources = those_that(blob, is_asked);
    if (!sources.names.empty()) text += " Asked of " + listed(sources.names) + ".";
    Cause& told = causes.plain(cause::kDownloading, text + late_chunk(blob));
    if (pull.awaited) told.with("awaited_chunk", static_cast<std::uint64_t>(pull.awaited->chunk));
    if (pull.awaited && !pull.awaited->asked_of.empty()) {
        told.with("asked_ms", static_cast<std::uint64_t>(millis_of(pull.awaited->asked)));
    }
    told.with("have", pull.have)
        .with("chunks", pull.chunks)
        .with("bytes_per_second", rate)
        .with("since_s", static_cast<std::uint64_t>((blob.now - pull.since) / 1s))
        .with("outstanding", static_cast<std::uint64_t>(pull.asked))
        .with("sources", sources.ids);
}

void why_it_waits(const BlobFacts& blob, Causes& causes) {
    const transfer::DownloadView& pull = *blob.download;
    if (pull.without_source >= 1s) {
        const std::string outlook =
            pull.jammed ? "they have not heard this node either, so it waits longer than usual"
                        : "at " + span_in_words(pull.patience) + " it is given up, and clients are told 503";
        std::string advice = "`fastreg peers`: start, or reach, the members that hold it";
        if (blob.mirrored) advice = "`fastreg why` on a node that asked its registry tells what that said; " + advice;
        if (pull.jammed) advice = "`tc -s qdisc`: look at this node's own uplink";
        Cause& told = causes.problem(cause::kNoSource,
                                     "No member that has a missing chunk has answered for " +
                                         span_in_words(pull.without_source) + "; " + outlook + ".",
                                     advice + "; what is here is kept for the next try.");
        told.with("without_source_s", static_cast<std::uint64_t>(pull.without_source / 1s));
        if (!pull.jammed) told.with("given_up_at_s", static_cast<std::uint64_t>(pull.patience / 1s));
    }
    if (pull.size_claims.size() >= 2) {
        std::vector<std::string> claims;
        for (const auto& [node, size] : pull.size_claims) {
            claims.push_back(blob.who(node).name + " says " + std::to_string(size) + " bytes");
        }
        causes.problem(cause::kSizeNotAgreed, "Its size is not agreed on: " + listed(claims) + ".",
                       "`fastreg verify` on those nodes; a digest has one size only.")
            .with("claims", claims);
    }
    if (pull.landed > 0 && stood(blob) > kSlowDisk) {
        causes.problem(cause::kDiskWaits,
                       count_of(pull.landed, "chunk") + " of it arrived, and this node's disk has taken nothing for " +
                           span_in_words(stood(blob)) + ".",
                       "`iostat -x 1` and `dmesg` here; a disk that hangs holds up everything it is to keep.")
            .with("waiting", static_cast<std::uint64_t>(pull.landed))
            .with("for_s", static_cast<std::uint64_t>(stood(blob) / 1s));
    }
}

/// The slowest of those that are waited for.
void why_slow(const BlobFacts& blob, Causes& causes) {
    const transfer::PeerView* slowest = nullptr;
    for (const auto& peer : blob.download->peers) {
        if (peer.asked == 0 || peer.silent != Duration{} || peer.chunk_takes < kChunkSlow) continue;
        if (slowest == nullptr || peer.chunk_takes > slowest->chunk_takes) slowest = &peer;
    }
    if (slowest == nullptr) return;
    const Duration takes = slowest->chunk_takes;
    causes.plain(cause::kPeerSlow,
                 node_in_words(blob.who(slowest->node)) + " takes " +
                     (takes < 2s ? std::to_string(millis_of(takes)) + " ms" : span_in_words(takes)) +
                     " for a chunk, and has " + count_of(slowest->asked, "chunk") + " of it to send.",
                 "`fastreg why` on that node names its `upload-limit`; else its disk, or the network between the two.")
        .with("node_id", slowest->node.str())
        .with("chunk_ms", static_cast<std::uint64_t>(millis_of(takes)));
}

}  // namespace

void why_coming(const NodeFacts& node, const BlobFacts& blob, Causes& causes) {
    if (!blob.download) {
        causes.plain(cause::kDownloading, "All its chunks are here and proven; its file is being put in its place.");
        return;
    }
    why_how_far(blob, causes);
    why_it_waits(blob, causes);
    if (node.download_limit != 0) {
        causes.plain(cause::kHeldToRate,
                     "This node takes at most " + human_bytes(node.download_limit) + " a second of all blobs together.",
                     "Raise or drop `download-limit`; SIGHUP is enough.")
            .with("bytes_per_second", node.download_limit);
    }
    if (blob.registry_rate != 0) {
        causes.plain(cause::kHeldToRate,
                     "It comes from its registry, of which this node may take " + human_bytes(blob.registry_rate) +
                         " a second now.",
                     "Raise or drop `limit` or `mesh-limit` of its [[upstream]], and restart.")
            .with("bytes_per_second", blob.registry_rate);
    }
    if (blob.queued) {
        causes.plain(cause::kRegistryQueue,
                     "It waits for its turn at its registry, behind other blobs that this node wants.",
                     "Nothing, while those get on: `fastreg why` of one of them tells how fast they come.");
    }
    if (blob.fetcher) {
        causes.plain(cause::kFetchedByOther,
                     node_in_words(blob.who(*blob.fetcher)) +
                         " fetches it from its registry for all; no node has it sooner than that one.",
                     "`fastreg why` on that node tells how fast it comes, and names the `limit` or `mesh-limit` that "
                     "holds for it.")
            .with("node_id", blob.fetcher->str());
    }
    for (const auto& peer : blob.download->peers) {
        if (peer.silent == Duration{}) continue;
        const KnownNode silent = blob.who(peer.node);
        causes.problem(cause::kPeerSilent,
                       node_in_words(silent) + " has sent no byte for " + span_in_words(peer.silent) + " of " +
                           count_of(peer.asked, "chunk") + " that it was asked for; others are asked instead.",
                       "Look at that node: its CPU, its disk, and the network between the two.")
            .with("node_id", peer.node.str())
            .with("silent_ms", static_cast<std::uint64_t>(millis_of(peer.silent)));
    }
    why_slow(blob, causes);
    if (const Told busy = those_that(blob, is_busy); !busy.names.empty()) {
        causes.plain(cause::kPeerBusy,
                     listed(busy.names) + " answered busy: all its upload slots are taken by others. It is asked again "
                     "in a moment.",
                     "Nothing: it gets faster with each node that has a part. `fastreg_upload_queue_depth` there "
                     "shows how many wait.")
            .with("nodes", busy.ids);
    }
    if (const Told wrong = who_said(blob, {Said::not_here}); !wrong.names.empty()) {
        causes.plain(cause::kPeerHasNot, listed(wrong.names) + " answered that it does not have it, though the "
                                                               "directory named it; the directory is told.")
            .with("nodes", wrong.ids);
    }
    if (const Told lost = who_said(blob, {Said::link_lost, Said::no_answer}); !lost.names.empty()) {
        causes.problem(cause::kPeerUnreachable,
                       "No answer from " + listed(lost.names) + ": the connection was not made, broke, or stayed mute "
                       "for 3 s. It is tried again.",
                       "`fastreg peers`; `nc -vz HOST 7947` from here: chunks go over the transfer port.")
            .with("nodes", lost.ids);
    }
}

void why_upload_limit(const NodeFacts& node, const BlobFacts& blob, Causes& causes) {
    if (!blob.serving || node.upload_limit == 0) return;
    causes.plain(cause::kHeldToRate,
                 "Peers are fetching it, and this node sends them at most " + human_bytes(node.upload_limit) +
                     " a second of all blobs together.",
                 "Raise or drop `upload-limit`; SIGHUP is enough.")
        .with("bytes_per_second", node.upload_limit);
}

void why_peers(const BlobFacts& blob, Causes& causes) {
    std::set<NodeId> concerned;
    if (blob.download) {
        for (const auto& peer : blob.download->peers) concerned.insert(peer.node);
    }
    if (blob.found && *blob.found) {
        for (const auto& holder : (*blob.found)->holders) concerned.insert(holder.node);
    }
    for (const auto& trouble : blob.quarantines) {
        if (trouble.digest != blob.digest && (blob.info || !concerned.contains(trouble.node))) continue;
        const KnownNode node = blob.who(trouble.node);
        const std::string about = trouble.digest == blob.digest ? "" : " (about " + trouble.digest.brief() + ")";
        causes.problem(cause::kPeerQuarantined,
                       node_in_words(node) + " is asked for nothing for another " +
                           span_in_words(trouble.until - blob.now) + ", since what it sent did not hold: " +
                           trouble.why + about + ". Nothing of that was kept.",
                       "`fastreg verify` on that node; again and again means its disk or its memory.")
            .with("node_id", trouble.node.str())
            .with("for_s", static_cast<std::uint64_t>((trouble.until - blob.now) / 1s))
            .with("why", trouble.why);
    }
}

}  // namespace fastreg::node
