// Messages between two nodes about keeping copies of pushed blobs, about giving them up, and about images that one of
// them is to pull (docs/PROTOCOL.md, "Homes", "Garbage" and "Preheating"). Frame types 0x60..0x6f. Hostile input
// expected. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "base/digest.h"
#include "base/ids.h"
#include "base/owners.h"
#include "base/result.h"
#include "wire/frame.h"

namespace fastreg::wire {

inline constexpr std::size_t kHomeTextMax = 512;
/// So many digests of the longest kind fit a frame.
inline constexpr std::size_t kLinkDigestsMax = 800;

/// "Become a home of this blob": fetch it from the mesh, make it durable, then say so. One that is a home already
/// takes it as a sign that the blob is wanted, and collects it no sooner than a whole grace later.
struct HomeRequest {
    RequestId request = 0;
    Digest digest;
    std::uint64_t size = 0;
    /// The asker has given up its copy while fewer others were there than there should be: look for more.
    bool few = false;
    bool operator==(const HomeRequest&) const = default;
};

/// The answer, once the copy is durable or cannot be had.
struct HomeReply {
    RequestId request = 0;
    bool kept = false;
    std::string text;  // why not, for people
    bool leaving = false;  // it hands off what it keeps, and is nobody's home any more
    std::uint64_t kept_ms = 0;  // it stays so long at least, linked or not; 0: nothing is collected there
    bool operator==(const HomeReply&) const = default;
};

inline constexpr std::size_t kLeftMax = 256;

/// A member that left in this run of it; it may have come back in a later one.
struct Departure {
    NodeId node;
    BootEpoch epoch = 0;
    bool operator==(const Departure&) const = default;
};

/// "Does any repository link these blobs?" Asked by a home, of every member.
struct LinkQuery {
    RequestId request = 0;
    std::vector<Digest> digests;  // 1..kLinkDigestsMax
    std::vector<Departure> left = {};  // members that left in the last days, as the sender saw: nobody is to miss them
    bool operator==(const LinkQuery&) const = default;
};

/// What the rows that the sender keeps say. Bit n of byte m is item 8 * m + n.
struct LinkReply {
    RequestId request = 0;
    Bytes linked;  // by the order of the question
    Bytes shards;  // those that the sender owns and may answer for
    std::uint64_t away = 0;  // members that it misses: they did not leave, and do not answer
    std::vector<Departure> left = {};  // as in LinkQuery
    bool operator==(const LinkReply&) const = default;

    [[nodiscard]] static bool bit(const Bytes& bits, std::size_t index) {
        return index / 8 < bits.size() && (bits[index / 8] & std::byte{1} << (index % 8)) != std::byte{};
    }
};

inline constexpr std::size_t kPullNameMax = 512;
inline constexpr std::size_t kPullManifestsMax = 256;

/// "Pull this image, as a client of yours would": these manifests, and every blob that they name. Said again, it is
/// the same pull, and asks how far it is.
struct PullOrder {
    RequestId request = 0;
    std::string name;  // what stands behind /v2/ in a request for it
    std::vector<Digest> manifests;  // at most kPullManifestsMax; none: the sender wants it no more
    std::uint64_t report_ms = 0;    // how often it wants to hear of it
    bool operator==(const PullOrder&) const = default;
};

enum class PullState : std::uint8_t { running = 0, done = 1, failed = 2 };

/// How far a pull is. Sent every `report_ms`, and at its end.
struct PullReport {
    RequestId request = 0;
    PullState state = PullState::running;
    std::uint64_t blobs = 0;  // of what is known so far; manifests are blobs, too
    std::uint64_t blobs_left = 0;
    std::uint64_t bytes = 0;
    std::uint64_t bytes_left = 0;
    std::string text;  // for people: why it failed, or tries again
    std::uint64_t bytes_found = 0;  // of those that are not left: they were here before, and did not have to come
    bool operator==(const PullReport&) const = default;
};

using NodeMessage = std::variant<HomeRequest, HomeReply, LinkQuery, LinkReply, PullOrder, PullReport>;

/// The request id travels in the frame's header.
[[nodiscard]] Frame encode(const NodeMessage& message);
/// Errc::unsupported for a frame type this version does not know, Errc::protocol for a malformed one.
[[nodiscard]] Result<NodeMessage> decode_node(const Frame& frame);

}  // namespace fastreg::wire
