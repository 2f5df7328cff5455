// What links bring: every frame to the core that understands its family, every end of a link or a chunk
// to the cores that count on it.
#include "base/log.h"
#include "node/core/core.h"
#include "wire/directory.h"
#include "wire/gossip.h"
#include "wire/repo.h"

namespace fastreg::node {

namespace {

constexpr bool in_family(std::uint8_t type, wire::FrameType first, wire::FrameType last) {
    return type >= static_cast<std::uint8_t>(first) && type <= static_cast<std::uint8_t>(last);
}

/// The blob of which the sender says that it does not fetch it, has nothing, or wants no more.
const Digest* not_fetched_by(const wire::TransferMessage& message) {
    if (const auto* done = std::get_if<wire::Done>(&message)) return &done->digest;
    const auto* map = std::get_if<wire::Map>(&message);
    if (map == nullptr || map->complete) return nullptr;
    return !map->first_hand || map->chunks.set_count() == 0 ? &map->digest : nullptr;
}

}  // namespace

void Core::on_frame(NodeId from, wire::Purpose purpose, const wire::Frame& frame) {
    using wire::FrameType;
    const auto reject = [&](const Error& error) {
        const auto unsaid = frames_rejected_.pass(parts_.now());
        if (!unsaid) return;
        log::warn("frame.rejected", {{"from", from.brief()},
                                     {"type", frame.type},
                                     {"why", error.what},
                                     {"repeats", *unsaid}});
    };
    const Instant now = parts_.now();
    if (in_family(frame.type, FrameType::gossip_first, FrameType::gossip_last)) {
        if (purpose != wire::Purpose::gossip) return;
        if (Meters* meters = parts_.options.meters) {
            meters->gossip_in.add(wire::kFrameHeaderSize + frame.body.size());
        }
        const auto message = wire::decode_gossip(frame);
        if (!message) return reject(message.error());
        parts_.gossip.on_message(now, from, *message, parts_.gossip_out);
    } else if (in_family(frame.type, FrameType::directory_first, FrameType::directory_last)) {
        const auto message = wire::decode_directory(frame);
        if (!message) return reject(message.error());
        note_pause(now);
        parts_.directory.on_message(now, from, *message, parts_.directory_out);
    } else if (in_family(frame.type, FrameType::repo_first, FrameType::repo_last)) {
        const auto message = wire::decode_repo(frame);
        if (!message) return reject(message.error());
        parts_.repo.on_message(now, parts_.net.wall_ms(), from, *message, parts_.repo_out);
    } else if (in_family(frame.type, FrameType::node_first, FrameType::node_last)) {
        const auto message = wire::decode_node(frame);
        if (!message) return reject(message.error());
        if (const auto* query = std::get_if<wire::LinkQuery>(&*message)) {
            gc_.on_query(from, *query);
        } else if (const auto* links = std::get_if<wire::LinkReply>(&*message)) {
            gc_.on_reply(from, *links);
        } else if (std::holds_alternative<wire::PullOrder>(*message) ||
                   std::holds_alternative<wire::PullReport>(*message)) {
            if (on_pull_message_) on_pull_message_(from, *message);
        } else if (const auto* reply = std::get_if<wire::HomeReply>(&*message);
                   reply == nullptr || !touches_.on_reply(from, *reply)) {
            homes_.on_message(from, *message);
        }
    }
    drain();
}

void Core::tell(const NodeId& to, const wire::NodeMessage& message) {
    parts_.send_directory(to, wire::encode(message));
}

void Core::on_link_up(NodeId peer, wire::Purpose purpose, BootEpoch epoch) {
    if (purpose == wire::Purpose::gossip) parts_.gossip.on_link_up(parts_.now(), peer, epoch, parts_.gossip_out);
    drain();
}

void Core::on_link_down(NodeId peer, wire::Purpose purpose) {
    if (purpose == wire::Purpose::gossip) {
        parts_.gossip.on_link_down(parts_.now(), peer, parts_.gossip_out);
    } else {
        parts_.directory.on_unreachable(parts_.now(), peer, parts_.directory_out);
        parts_.repo.on_unreachable(parts_.now(), peer, parts_.repo_out);
    }
    drain();
}

void Core::on_wrong_peer(NodeId expected, const Endpoint& address, NodeId found) {
    parts_.gossip.on_wrong_peer(parts_.now(), expected, address, found, parts_.gossip_out);
    drain();
}

void Core::on_itself(const Endpoint& address) {
    parts_.gossip.on_own_id(parts_.now(), address, parts_.gossip_out);
    drain();
}

void Core::on_send_failed(NodeId to, const Endpoint& address, wire::Purpose purpose) {
    if (purpose == wire::Purpose::gossip) {
        parts_.gossip.on_send_failed(parts_.now(), to, address, false, parts_.gossip_out);
        drain();
    } else {
        homes_.on_send_failed(to);
        on_link_down(to, purpose);
    }
}

void Core::on_transfer(NodeId from, const wire::TransferMessage& message) {
    parts_.transfer.on_message(parts_.now(), from, message, parts_.transfer_out);
    if (const Digest* const digest = not_fetched_by(message)) downloads_.first_hand().on_gives_no_more(*digest, from);
    drain();
}

void Core::on_fetch_end(NodeId from, RequestId request, const transfer::ChunkEnd& end) {
    downloads_.on_fetch_end(from, request, end);
}

void Core::on_fetch_bytes(NodeId from, RequestId request, std::uint64_t bytes) {
    parts_.transfer.on_bytes(parts_.now(), from, request, bytes);
}

void Core::on_serve_end(NodeId to, RequestId request, bool ok) {
    served_at_ = parts_.now();
    parts_.transfer.on_served(parts_.now(), to, request, ok, parts_.transfer_out);
    drain();
}

void Core::on_data_link_down(NodeId peer) {
    parts_.transfer.on_link_down(parts_.now(), peer, parts_.transfer_out);
    downloads_.first_hand().on_link_down(peer);
    drain();
}

}  // namespace fastreg::node
