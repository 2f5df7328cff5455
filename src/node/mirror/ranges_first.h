// Small parts of a blob that nobody in the mesh has whole, from its registry before all that is in front of them: one
// at a time of each blob, for the whole mesh, by a lease over its chunks. Loop thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>

#include "node/core/core.h"
#include "node/downloads/origin.h"

namespace fastreg::node {

class RangesFirst {
  public:
    /// `patience`: how long a range waits for its turn. The core outlives this.
    RangesFirst(Core& core, Duration patience) : core_(core), patience_(patience) {}

    struct Range {
        Origin::Place place;
        Digest digest;
        std::uint64_t blob_size = 0;
        http::ByteRange part;  // a few MiB at most
    };
    /// Nothing proves the bytes: they are for the client that asked. An error: they come with the rest, as they do
    /// when the node that fetches the blob in order is there already.
    void want(Range range, Origin::OnRange done);

  private:
    struct Wish : Range {
        Instant since;
        Origin::OnRange done;
    };
    using Shared = std::shared_ptr<const Wish>;

    void begin_next();
    void ask(const Shared& wish);
    void fetch(const Shared& wish, const directory::Terms& lease);
    void end(const Shared& wish, Result<Bytes> bytes);

    Core& core_;
    const Duration patience_;
    std::deque<Shared> waiting_;
    std::set<Digest> begun_;  // blobs of which one is under way
    std::map<const Pacer*, Instant> paid_until_;  // when a limit has made up for the last range under it
};

}  // namespace fastreg::node
