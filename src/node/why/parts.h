// What the files of `fastreg why` share: which of them says what. Pure.
#pragma once

#include "node/why/codes.h"
#include "node/why/why.h"

namespace fastreg::node {

// why/here.cc: a blob that is whole here: since when, from whom, and how long it stays.
void why_here(const NodeFacts& node, const BlobFacts& blob, Causes& causes);
// why/coming.cc: one that is being pulled: how far, and what it waits for; and the peers to be asked for one.
void why_coming(const NodeFacts& node, const BlobFacts& blob, Causes& causes);
void why_upload_limit(const NodeFacts& node, const BlobFacts& blob, Causes& causes);
void why_peers(const BlobFacts& blob, Causes& causes);
// why/away.cc: one that is neither: who has it, and what stands in the way.
void why_away(const NodeFacts& node, const BlobFacts& blob, Causes& causes);
/// What became of the copy that was here, and of the last pull.
void why_gone(const BlobFacts& blob, Causes& causes);
/// Of the last pull alone.
void why_failed(const BlobFacts& blob, Causes& causes);
/// What went wrong when its registry was asked last, unless more of it has come since.
void why_registry(const BlobFacts& blob, Causes& causes);
// why/copies.cc: the copies of it that count.
void why_copies(const NodeFacts& node, const BlobFacts& blob, Causes& causes);

/// What to do about something mirrored that no member has.
inline constexpr std::string_view kPullFromRegistry =
    "Pull it, with a client or `fastreg pull`: what no member has is asked of its registry.";

/// The last of that kind; nullptr when none is remembered.
[[nodiscard]] const Event* event_of(const BlobFacts& blob, Happened what);
/// ", 3 times since this node remembers", or nothing for once.
[[nodiscard]] std::string often(const Event& event);

/// What was found bad about its file, from what is remembered: the cause, and the same in the past tense.
struct Damage {
    Happened what;
    std::string_view code;
    std::string_view words;  // "its bytes had changed on the disk"
};
[[nodiscard]] const Damage* damage_of(Happened what);

}  // namespace fastreg::node
