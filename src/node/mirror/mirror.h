// The names of mirrored registries as rows of the mesh: which name is meant, whether a tag is still what it was, and
// the manifests that no member has. One node asks for all; blobs are fetched by node/downloads/first_hand.h. Loop
// thread only.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/recent.h"
#include "config/config.h"
#include "node/core/core.h"
#include "node/downloads/origin.h"
#include "node/mirror/listings.h"
#include "node/mirror/private_marks.h"
#include "node/mirror/ranges_first.h"
#include "node/mirror/shared_questions.h"
#include "registry/manifest.h"
#include "registry/names.h"

namespace fastreg::node {

struct MirrorSite {
    std::string registry;  // "docker.io"
    Origin* origin = nullptr;
    /// Whose eyes this node sees it with. What one sees so has rows of its own, which a node without the same name
    /// never looks at. Empty: everybody's.
    std::string scope = {};
    bool shared = false;  // with a scope: for everybody who reaches this node, not for its users alone
    bool is_hub = false;  // Docker Hub, where "alpine" means "library/alpine"
};

struct MirrorOptions {
    bool first_is_default = false;  // names that say no registry are of the first site
    Duration tag_ttl = 60s;         // how long a tag is taken for what it was
    std::vector<config::UpstreamTags> tags = {};  // which are looked up at other times
    Duration deadline = 10s;        // until a client has its answer
};

/// How long a registry may be silent. The rest of the deadline is for the mesh to give what it knows instead.
[[nodiscard]] constexpr Duration patience_within(Duration deadline) { return deadline * 4 / 5; }

/// Upstream has no such thing, or not for this node: a client may still see it with a name of its own.
[[nodiscard]] inline bool is_missing(const Error& error) {
    return error.code == Errc::not_found || error.code == Errc::permission_denied;
}

class Mirror {
  public:
    using Done = SharedQuestions::Done;

    /// The core and the origins outlive this.
    Mirror(Core& core, std::vector<MirrorSite> sites, MirrorOptions options);

    /// A name that says which registry it is of, in front or by ?ns=, as the repository of its rows:
    /// "docker.io/library/alpine". Nothing: of another registry, or of one that only users may see; `known`: who asks
    /// is one.
    [[nodiscard]] std::optional<std::string> rows_of(const registry::Name& name, bool known) const;
    /// The same for a name that says nothing; nothing when there is no registry for such.
    [[nodiscard]] std::optional<std::string> rows_of_default(const std::string& repository, bool known) const;

    /// Has the rows of a tag or manifest in the mesh, and for a tag as fresh as the options ask for. An error is
    /// upstream's; what was there before still is.
    void want(const std::string& repository, const registry::Reference& reference, Done done);
    /// want() said that it is there, and the rows do not have it.
    void doubt(const std::string& repository, const registry::Reference& reference);
    /// Upstream has this blob, and the rows say so unless their owners are away.
    void want_blob(const std::string& repository, const Digest& digest, Done done);
    /// For want of those rows: this node asks upstream by itself. Bytes.
    void size_of_blob(const std::string& repository, const Digest& digest, Origin::OnSize done);
    /// A manifest of this repository names the blob, which is no proof that the repository has it: where a credential
    /// for another one brought the blob into the mesh, the registry is asked, and also where the owners
    /// of such marks are late. An error: it does not say so.
    void prove(const std::string& repository, const Digest& digest, const repo::BlobLinkValue& link, Done done);
    /// A small part of a blob of `size` bytes, before all that is in front of it; see ranges_first.h.
    void range_first(const std::string& repository, const Digest& digest, std::uint64_t size, http::ByteRange part,
                     Origin::OnRange done);
    /// Somebody pulls by these rows of a manifest or tag, which go with time (repo/types.h): old ones are written anew.
    void renew(const std::string& repository, const std::vector<repo::Row>& rows);
    /// What upstream lists: tags or referrers. `path` stands behind the repository.
    void list(const std::string& repository, const std::string& path, Listings::Done done);
    /// A row says that upstream has this: it can be fetched from there when no member has it.
    void remember(const std::string& repository, const Digest& digest, bool manifest);
    /// Until a client has an answer, or is told to ask elsewhere.
    [[nodiscard]] Duration deadline() const { return options_.deadline + core_.time_in_line(); }
    /// Until a registry has answered.
    [[nodiscard]] Duration patience() const { return patience_within(options_.deadline); }

  private:
    /// Of a repository of rows.
    [[nodiscard]] const MirrorSite& site_of(std::string_view repository) const;
    [[nodiscard]] Origin& origin_of(std::string_view repository) const { return *site_of(repository).origin; }
    [[nodiscard]] Origin::Place place_of(std::string_view repository, bool manifest) const;
    /// Says in the mesh that these blobs and manifests come by a credential, if they do.
    void mark(const std::string& repository, const std::set<Digest>& blobs, Done done);
    [[nodiscard]] repo::BlobLinkValue link_to(std::string_view repository, std::uint64_t size) const;
    [[nodiscard]] config::UpstreamTags rule_of(const std::string& repository, const std::string& tag) const;
    // Ends of questions: the rows were written, or not; or the registry refused. `known`: the mesh has rows of it.
    void answer(const std::string& key, const Status& written, Duration lives);
    void refuse(const std::string& repository, const std::string& key, const Error& error, bool known);
    /// Whether it wants to be left alone, or did not answer at all.
    void hear_refusal(const std::string& repository, const Error& error);
    enum class Ends { with_upstream, with_rows };
    void ask_for_blob(const std::string& repository, const Digest& digest, Ends ends, Done done);
    /// `then`: when the write has ended, well or not, or all but one of the owners are seen to be away.
    void write_unless_away(const std::string& repository, const repo::Change& change, std::function<void()> then);
    void check_tag(const std::string& repository, const std::string& tag, const std::string& key, Duration lives);
    void fetch(const std::string& repository, const Digest& digest, const std::string& key);
    void renew_manifest(const std::string& repository,
                        const Digest& digest,
                        const repo::ManifestValue& value,
                        const Done& done);
    /// The marks of what came by a credential, the bytes in the store, and then the rows.
    void take(const std::string& repository, Origin::Manifest manifest, Done done);
    void keep(const std::string& repository, Origin::Manifest manifest, registry::Manifest parsed, Done done);
    void write(const std::string& repository,
               const registry::Manifest& parsed,
               const Origin::Manifest& manifest,
               std::uint64_t size,
               Done done);
    /// Writes `changes`, with what settle_link() makes of each link in `unread`.
    void write_links(const std::string& repository, std::vector<repo::Change> unread,
                     std::vector<repo::Change> changes, Done done);
    /// Adds to `changes`, which live until `done`, what is to be written for a manifest's `claim`.
    void settle_link(const std::string& repository, const repo::Change& claim, std::vector<repo::Change>& changes,
                     const Done& done);

    Core& core_;
    const std::vector<MirrorSite> sites_;
    const MirrorOptions options_;
    PrivateMarks marks_;
    SharedQuestions questions_;  // by "repository reference"
    Listings listings_;
    RangesFirst ranges_;
    Recent<std::string, std::uint64_t> sizes_{4'096};  // of size_of_blob(), by its question
    std::set<std::string> renewing_;  // "repository key" of rows
};

}  // namespace fastreg::node
