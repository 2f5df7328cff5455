// What befell blobs on this node since its start, for `fastreg why`: pushed, pulled, a pull that failed, evicted,
// withdrawn, handed off. The last event of each kind is kept of the blobs that something happened to last; what is
// older is forgotten. Bounded: kEventsMax events with kTextMax bytes of text each, 5 MiB at worst. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/digest.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/recent.h"
#include "base/result.h"

namespace fastreg::node {

enum class Happened : std::uint8_t {
    pushed,       // by the client that `text` names
    pulled,       // in chunks, from peers or a registry, in `took`
    mirrored,     // a manifest that this node fetched from its registry
    pull_failed,  // `code` and `text`: the error; `said`: by those that were asked
    registry_failed,  // `code` and `text`: the error; `said`: the name of the registry
    evicted,      // made room
    collected,    // as garbage: no repository linked it
    bad_bytes,    // withdrawn: the file has other bytes than the digest says, or another size
    file_missing,
    file_unreadable,
    sync_failed,
    handed_off,   // this node, which leaves, is its home no more
    held_by,      // others were heard to have it: `nodes`
};

struct Event {
    Happened what = Happened::pushed;
    Instant at;
    std::uint64_t wall_ms = 0;  // the same moment, since 1970
    std::uint64_t bytes = 0;
    Duration took{};
    Errc code = Errc::internal;
    std::string text = {};
    std::string said = {};
    std::vector<NodeId> nodes = {};  // kNodesMax at most
    std::uint64_t times = 1;  // so often since the first that is remembered
};

class Trail {
  public:
    static constexpr std::size_t kEventsMax = 8192;
    static constexpr std::size_t kTextMax = 240;
    static constexpr std::size_t kNodesMax = 8;

    void note(const Digest& digest, Event event);
    /// In the order they happened last; empty when nothing is remembered.
    [[nodiscard]] std::vector<Event> of(const Digest& digest);

  private:
    Recent<Digest, std::vector<Event>> blobs_{kEventsMax};
};

}  // namespace fastreg::node
