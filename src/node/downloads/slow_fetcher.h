// Whether the node that fetches a blob from its registry for all is what keeps this one slow, so that this one should
// fetch in its place. A slow registry looks much the same, and there another fetcher only costs a request: so the
// fetcher's uplink has to be full (docs/decisions/0084). A value, of one download.
#pragma once

#include <cstdint>

#include "base/ids.h"
#include "base/instant.h"
#include "node/downloads/intake.h"
#include "transfer/explain.h"

namespace fastreg::node {

class SlowFetcher {
  public:
    /// Of all blobs that come to this node from members, in bytes.
    struct Blobs {
        std::uint64_t left = 0;        // of those that other nodes fetch
        std::uint64_t chunk_size = 0;  // the largest: a peer's time for a chunk is of any blob
    };
    struct Look {
        const transfer::DownloadView& pull;
        NodeId fetcher;
        Pace pace;  // of a window in all of which chunks came
        Blobs all;
        double limit = 0;  // bytes a second: the least of those on what this node would fetch, and send on
    };

    /// Every Intake::kLookEvery. True when it has looked so for twice the time of a chunk from the fetcher, which is
    /// longer than the start of a fan-out does; and only once, or the lease could go round. Never of a successor that
    /// may still be catching up: all run dry meanwhile, however quick it is (docs/decisions/0092).
    [[nodiscard]] bool should_take_over(Instant now, const Look& look);

  private:
    NodeId fetcher_;
    Instant catches_up_until_{};
    Instant since_ = Instant::never();  // it looks slow
    bool tried_ = false;
};

}  // namespace fastreg::node
