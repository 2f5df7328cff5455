// What a node of the version before says and understands: its frames lack the keys and types that were added since,
// and those of others are cut down to what it reads. See docs/PROTOCOL.md, "Versions".
#pragma once

#include <optional>

#include "wire/frame.h"
#include "wire/node.h"
#include "wire/repo.h"
#include "wire/transfer.h"

namespace fastreg::sim {

/// The same frame as that version would send or read it; none for a message that it does not know.
[[nodiscard]] inline std::optional<wire::Frame> as_before(wire::Frame frame) {
    if (frame.type == static_cast<std::uint8_t>(wire::TransferType::doubt)) return std::nullopt;
    if (frame.type >= 0x60 && frame.type <= 0x6f) {
        auto message = wire::decode_node(frame);
        if (auto* reply = message ? std::get_if<wire::HomeReply>(&*message) : nullptr) {
            reply->leaving = false;
            return wire::encode(*message);
        }
    }
    if (frame.type < 0x30 || frame.type > 0x3f) return frame;
    auto message = wire::decode_repo(frame);
    if (!message) return frame;
    if (auto* put = std::get_if<wire::RepoPut>(&*message)) {
        put->wall_ms = 0;
    } else if (auto* ack = std::get_if<wire::RepoPutAck>(&*message)) {
        ack->owners.clear();
        ack->unready = false;
    } else if (auto* reply = std::get_if<wire::RepoGetReply>(&*message)) {
        reply->owners.clear();
    } else if (auto* get = std::get_if<wire::RepoGet>(&*message)) {
        get->follow = false;
    } else if (auto* summary = std::get_if<wire::RepoSummary>(&*message)) {
        summary->behind.clear();
        summary->members = 0;
    } else {
        return frame;
    }
    return wire::encode(*message);
}

}  // namespace fastreg::sim
