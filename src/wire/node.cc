#include "wire/node.h"

#include <algorithm>

#include "base/grid.h"
#include "wire/pack.h"

namespace fastreg::wire {

namespace {

constexpr std::uint8_t kHomeRequest = 0x60;
constexpr std::uint8_t kHomeReply = 0x61;
constexpr std::uint8_t kLinkQuery = 0x62;
constexpr std::uint8_t kLinkReply = 0x63;
constexpr std::uint8_t kPullOrder = 0x64;
constexpr std::uint8_t kPullReport = 0x65;

enum RequestKey { kHomeDigest = 1, kHomeSize = 2, kHomeFew = 3 };
enum ReplyKey { kHomeKept = 1, kHomeText = 2, kHomeLeaving = 3, kHomeKeptMs = 4 };
enum QueryKey { kQueryDigests = 1, kQueryLeft = 2 };
enum QueryItemKey { kItemDigest = 1 };
enum OrderKey { kOrderName = 1, kOrderManifests = 2, kOrderReportMs = 3 };
enum ReportKey { kReportState = 1, kReportBlobs = 2, kReportBlobsLeft = 3, kReportBytes = 4, kReportBytesLeft = 5,
                 kReportText = 6, kReportBytesFound = 7 };
enum LinksKey { kLinksLinked = 1, kLinksShards = 2, kLinksAway = 3, kLinksLeft = 4 };

constexpr std::size_t kDepartureSize = 24;  // id, and the epoch, little-endian

void put_left(MapWriter& body, int key, const std::vector<Departure>& left) {
    if (left.empty()) return;
    Bytes all;
    for (const Departure& one : left) {
        all.insert(all.end(), one.node.bytes.begin(), one.node.bytes.end());
        for (unsigned i = 0; i < 8; ++i) all.push_back(static_cast<std::byte>(one.epoch >> (8 * i)));
    }
    body.put_bytes(key, all);
}

std::vector<Departure> left_in(MapReader& body, int key) {
    const ByteView all = body.bytes(key, kLeftMax * kDepartureSize);
    if (all.size() % kDepartureSize != 0) body.reject("members that left are not 24 bytes each");
    std::vector<Departure> left(all.size() / kDepartureSize);
    for (std::size_t at = 0; at < left.size(); ++at) {
        const ByteView one = all.subspan(at * kDepartureSize, kDepartureSize);
        std::ranges::copy(one.first(16), left[at].node.bytes.begin());
        for (unsigned i = 0; i < 8; ++i) left[at].epoch |= std::to_integer<BootEpoch>(one[16 + i]) << (8 * i);
    }
    return left;
}

Frame encode_one(const HomeRequest& m) {
    MapWriter body;
    body.put(kHomeDigest, m.digest).put(kHomeSize, m.size);
    if (m.few) body.put_bool(kHomeFew, true);
    return {kHomeRequest, 0, m.request, body.finish()};
}

Frame encode_one(const HomeReply& m) {
    MapWriter body;
    body.put_bool(kHomeKept, m.kept)
        .put(kHomeText, std::string_view(m.text).substr(0, kHomeTextMax));
    if (m.leaving) body.put_bool(kHomeLeaving, true);
    if (m.kept_ms != 0) body.put(kHomeKeptMs, m.kept_ms);
    return {kHomeReply, 0, m.request, body.finish()};
}

Frame encode_one(const LinkQuery& m) {
    MapWriter body;
    body.put_list(kQueryDigests, m.digests,
                  [](MapWriter& item, const Digest& digest) { item.put(kItemDigest, digest); });
    put_left(body, kQueryLeft, m.left);
    return {kLinkQuery, 0, m.request, body.finish()};
}

Frame encode_one(const LinkReply& m) {
    MapWriter body;
    body.put_bytes(kLinksLinked, m.linked).put_bytes(kLinksShards, m.shards);
    if (m.away != 0) body.put(kLinksAway, m.away);
    put_left(body, kLinksLeft, m.left);
    return {kLinkReply, 0, m.request, body.finish()};
}

Frame encode_one(const PullOrder& m) {
    MapWriter body;
    body.put(kOrderName, std::string_view(m.name))
        .put_list(kOrderManifests, m.manifests,
                  [](MapWriter& item, const Digest& digest) { item.put(kItemDigest, digest); })
        .put(kOrderReportMs, m.report_ms);
    return {kPullOrder, 0, m.request, body.finish()};
}

Frame encode_one(const PullReport& m) {
    MapWriter body;
    body.put(kReportState, static_cast<std::uint64_t>(m.state))
        .put(kReportBlobs, m.blobs)
        .put(kReportBlobsLeft, m.blobs_left)
        .put(kReportBytes, m.bytes)
        .put(kReportBytesLeft, m.bytes_left)
        .put(kReportText, std::string_view(m.text).substr(0, kHomeTextMax));
    if (m.bytes_found != 0) body.put(kReportBytesFound, m.bytes_found);
    return {kPullReport, 0, m.request, body.finish()};
}

Result<NodeMessage> decode_order(const Frame& frame, MapReader& body) {
    body.require(kOrderName);
    PullOrder m{frame.request, std::string(body.text(kOrderName, kPullNameMax)), {}, body.number(kOrderReportMs)};
    body.list(kOrderManifests, kPullManifestsMax, [&](MapReader& item) {
        item.require(kItemDigest);
        m.manifests.push_back(item.digest(kItemDigest));
    });
    FR_TRY(body.status());
    return NodeMessage(std::move(m));
}

Result<NodeMessage> decode_report(const Frame& frame, MapReader& body) {
    PullReport m{frame.request,
                 static_cast<PullState>(body.number(kReportState, 0, static_cast<std::uint64_t>(PullState::failed))),
                 body.number(kReportBlobs),
                 body.number(kReportBlobsLeft),
                 body.number(kReportBytes),
                 body.number(kReportBytesLeft),
                 std::string(body.text(kReportText, kHomeTextMax)),
                 body.number(kReportBytesFound)};
    if (m.blobs_left > m.blobs || m.bytes_left > m.bytes) body.reject("has more left than there is");
    FR_TRY(body.status());
    return NodeMessage(std::move(m));
}

Result<NodeMessage> decode_query(const Frame& frame, MapReader& body) {
    LinkQuery m{frame.request, {}};
    body.list(kQueryDigests, kLinkDigestsMax, [&](MapReader& item) {
        item.require(kItemDigest);
        m.digests.push_back(item.digest(kItemDigest));
    });
    if (m.digests.empty()) body.reject("asks for no digest");
    m.left = left_in(body, kQueryLeft);
    FR_TRY(body.status());
    return NodeMessage(std::move(m));
}

Result<NodeMessage> decode_links(const Frame& frame, MapReader& body) {
    body.require(kLinksLinked);
    body.require(kLinksShards);
    const auto linked = body.bytes(kLinksLinked, kLinkDigestsMax / 8);
    const auto shards = body.bytes(kLinksShards, kShardCount / 8);
    LinkReply m{frame.request, {linked.begin(), linked.end()}, {shards.begin(), shards.end()}, body.number(kLinksAway),
                left_in(body, kLinksLeft)};
    FR_TRY(body.status());
    return NodeMessage(std::move(m));
}

}  // namespace

Frame encode(const NodeMessage& message) {
    return std::visit([](const auto& m) { return encode_one(m); }, message);
}

Result<NodeMessage> decode_node(const Frame& frame) {
    if (frame.type < kHomeRequest || frame.type > kPullReport) {
        return fail(Errc::unsupported, "unknown frame type of the node family");
    }
    FR_TRY_ASSIGN(auto body, MapReader::parse(frame.body));
    if (frame.type == kHomeRequest) {
        body.require(kHomeDigest);
        HomeRequest m{frame.request, body.digest(kHomeDigest), body.number(kHomeSize, 0, kBlobSizeMax),
                      body.boolean(kHomeFew)};
        FR_TRY(body.status());
        return NodeMessage(std::move(m));
    }
    if (frame.type == kLinkQuery) return decode_query(frame, body);
    if (frame.type == kLinkReply) return decode_links(frame, body);
    if (frame.type == kPullOrder) return decode_order(frame, body);
    if (frame.type == kPullReport) return decode_report(frame, body);
    HomeReply m{frame.request, body.boolean(kHomeKept), std::string(body.text(kHomeText, kHomeTextMax)),
                body.boolean(kHomeLeaving), body.number(kHomeKeptMs)};
    FR_TRY(body.status());
    return NodeMessage(std::move(m));
}

}  // namespace fastreg::wire
