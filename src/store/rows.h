// The rows that meta.db keeps for other rooms. Values; the store does not look inside.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/digest.h"
#include "base/hlc.h"
#include "base/ids.h"

namespace fastreg::store {

/// One fact about a repository; of two with the same (repo, key) the larger (hlc, writer) is kept.
struct Row {
    std::string repo;
    std::string key;
    Bytes value;
    HlcTime hlc = 0;
    NodeId writer;
    bool tombstone = false;

    bool operator==(const Row&) const = default;
};

/// A row to be erased, unless it was written after `hlc`.
struct RowKey {
    std::string repo;
    std::string key;
    HlcTime hlc = ~HlcTime{0};
};

/// A member as it was last known, as bytes of the caller's own making.
struct PeerRecord {
    NodeId node;
    Bytes value;

    bool operator==(const PeerRecord&) const = default;
};

/// What an operator has pinned under one name. It keeps no blob by itself: Store::set_pinned does.
struct PinRecord {
    std::string name;
    std::vector<Digest> blobs;  // ascending

    bool operator==(const PinRecord&) const = default;
};

/// A blob that this node must keep for the mesh.
struct HomeRecord {
    Digest digest;
    std::uint64_t size = 0;
    std::uint64_t since_ms = 0;

    bool operator==(const HomeRecord&) const = default;
};

/// A blob that no repository linked when the node stopped.
struct UnlinkedBlob {
    Digest digest;
    std::uint64_t ms = 0;  // for so long, by the clocks of the runs that saw it

    bool operator==(const UnlinkedBlob&) const = default;
};

}  // namespace fastreg::store
