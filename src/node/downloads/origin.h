// A registry outside the mesh that this node mirrors, as the node's mind sees it: node/mirror/upstream_origin.h speaks
// to a real one. Loop thread only; nothing is answered from inside a call.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/digest.h"
#include "base/hash.h"
#include "base/instant.h"
#include "base/pacer.h"
#include "base/result.h"
#include "http/range.h"
#include "wire/directory.h"

namespace fastreg::node {

/// The registry has said nothing: the fault may be the road's, or this node's own.
[[nodiscard]] inline bool is_unreached(const Error& error) {
    return error.code == Errc::network || error.code == Errc::timeout;
}

class Origin {
  public:
    /// A fetch under way; ends without a word when it is destroyed.
    class Fetch {
      public:
        virtual ~Fetch() = default;
        /// After on_bytes() said no, and not from inside of it.
        virtual void resume() = 0;
    };
    class Receiver {
      public:
        virtual ~Receiver() = default;
        /// The next bytes, from the offset that was asked for on. They are taken whatever the answer; false: no more
        /// before resume().
        virtual bool on_bytes(ByteView bytes) = 0;
        /// So many bytes came that are not the next ones: from before the offset that was asked for, or from behind
        /// what is still to come. Answered like on_bytes().
        virtual bool on_skipped(std::uint64_t bytes) = 0;
        /// The next bytes, which on_skipped() told of as they came. Answered like on_bytes().
        virtual bool on_kept(ByteView bytes) = 0;
        /// It takes bytes as fast as they come, but for limits: more than one connection may bring them.
        [[nodiscard]] virtual bool hurries() const { return false; }
        /// Once, and last; the Fetch may be destroyed from it. not_found: the registry has no such thing. `rest`: for
        /// so long it wants no more questions for this blob (429, Retry-After).
        virtual void on_end(Status status, Duration rest = {}) = 0;
    };
    /// Where a blob is: manifests have a place of their own.
    struct Place {
        Origin* origin = nullptr;
        std::string repository;  // as the registry names it: "library/alpine"
        bool manifest = false;
        std::string site = {};  // the registry, and whose eyes it is seen with; the same on all nodes
        /// What is said there is true for all who ask in this scope, and for nobody else.
        [[nodiscard]] wire::LeaseScope scope() const {
            return {xxh3_64(as_bytes(site)), xxh3_64(as_bytes(repository))};
        }
    };

    virtual ~Origin() = default;
    /// `place` is one of this registry, and the blob has `size` bytes.
    [[nodiscard]] virtual std::unique_ptr<Fetch> fetch(
        const Place& place, const Digest& digest, std::uint64_t size, std::uint64_t offset, Receiver& receiver) = 0;

    /// A part of a blob, at most a few MiB, as the registry gives it: nothing proves it.
    using OnRange = std::function<void(Result<Bytes>)>;
    virtual void range(const Place& place, const Digest& digest, http::ByteRange part, OnRange done) = 0;

    struct Manifest {
        Digest digest;
        std::string media_type;
        Bytes bytes;  // none of a question for the digest alone
    };
    using OnManifest = std::function<void(Result<Manifest>)>;
    /// `reference` is a tag or a digest. With `digest_only` the registry may be asked by HEAD, which costs no pull.
    virtual void manifest(const std::string& repository,
                          const std::string& reference,
                          bool digest_only,
                          OnManifest done) = 0;
    using OnSize = std::function<void(Result<std::uint64_t>)>;
    virtual void blob_size(const std::string& repository, const Digest& digest, OnSize done) = 0;

    /// A list as the registry gave it.
    struct Listing {
        std::string body;
        std::string media_type;
        std::string filters;  // OCI-Filters-Applied
        std::string next;     // the path of its next page; empty: this is the last
    };
    using OnListing = std::function<void(Result<Listing>)>;
    /// `path`: behind the repository, "tags/list?n=10".
    virtual void listing(const std::string& repository, const std::string& path, OnListing done) = 0;

    /// Until when the registry wants no more questions (429, Retry-After). What it says to who fetches blobs does not
    /// count: registries limit how many images are looked up, not what belongs to them.
    [[nodiscard]] virtual Instant rests_until() const = 0;

    /// What this node may take of its blobs; none here: without a limit of its own.
    [[nodiscard]] virtual Pacer* pacer() { return nullptr; }

    /// What all members together may take of its blobs.
    struct MeshLimit {
        Digest subject;          // the same on every member
        std::uint64_t rate = 0;  // bytes a second; 0: no such limit
    };
    [[nodiscard]] virtual MeshLimit mesh_limit() const { return {}; }
    /// This node's part of that from now on, in millionths.
    virtual void set_share(Instant, std::uint64_t) {}
    /// pacer(); but that lets nothing come while this node has no share, and only nodes that fetch a blob ask for one.
    /// Meanwhile this is another, at the lower of the two limits.
    [[nodiscard]] virtual Pacer* usable_pacer() { return pacer(); }
};

}  // namespace fastreg::node
