// Which links of a repository go with a manifest that is deleted: of the blobs that it names, those that no other
// manifest of the repository needs and nobody pushed or mounted since. Only reads; what is to be written goes with
// the manifest's own row. In doubt a link stays. Loop thread only.
//
// Manifests that share blobs may be deleted at one time: each sees the others, and leaves them a link that nobody would
// take away. So who saw a shared link looks once more when its manifest is gone; the last one finds them all gone.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "node/core/core.h"

namespace fastreg::node {

class LinkRelease : public std::enable_shared_from_this<LinkRelease> {
  public:
    using Bytes = Result<std::shared_ptr<const std::string>>;
    using ReadManifest = std::function<void(const Digest&, std::uint64_t size, std::function<void(Bytes)>)>;
    struct Released {
        /// Tombstones, and links that belong to another manifest from now on; each for the row that was seen, so that
        /// whoever pushes the blob or a manifest that names it meanwhile wins.
        std::vector<repo::Change> changes;
        bool shared = false;  // with another manifest: to be looked at again
        bool young = false;   // so new that their manifest may be on its way: to be looked at once more, kYoung later
        Status known{};  // Errc::unavailable: who needs its blobs cannot be read now. Other errors: all links stay
    };
    using Done = std::function<void(Released)>;
    enum class When : std::uint8_t {
        before,  // the manifest goes: links that name it
        after,   // it is gone: links that name any manifest that is
    };

    /// What is written is on every disk, or given up, after that.
    static constexpr std::chrono::seconds kYoung{10};
    /// In a large mesh the link and its manifest may each stand in line.
    [[nodiscard]] static Duration young_for(const Core& core) { return kYoung + 2 * core.time_in_line(); }

    /// `row`: of the manifest, as it was. `done` is called once.
    static void start(Core& core, ReadManifest read, When when, repo::Row row, const Digest& manifest, Done done);

  private:
    struct Link {
        HlcTime hlc = 0;
        repo::BlobLinkValue value;
    };
    using Blobs = std::function<void(std::shared_ptr<std::vector<Digest>>)>;  // nullptr: not known

    LinkRelease(Core& core, ReadManifest read, When when, repo::Row row, const Digest& manifest, Done done)
        : core_(core), read_(std::move(read)), when_(when), row_(std::move(row)), manifest_(manifest),
          done_(std::move(done)) {}

    void blobs_of(const Digest& manifest, const repo::Row& row, Blobs then);
    void read_links(const std::vector<Digest>& blobs);
    void sort_link(const Digest& blob, const repo::Row& row);
    void look_at_named();
    void judge_named(const std::map<Digest, Link>& links, const std::vector<repo::Row>& manifest);
    void look_at_others(std::string after);
    void look_at(std::shared_ptr<std::vector<repo::Row>> page, std::size_t at, bool more);
    void needed_by(const Digest& other, const std::vector<Digest>& blobs);
    void release();
    void give_up(const Error& why);

    Core& core_;
    ReadManifest read_;
    When when_;
    repo::Row row_;
    Digest manifest_;
    Done done_;
    std::size_t open_ = 0;
    bool failed_ = false;
    std::map<Digest, std::map<Digest, Link>> named_;  // by the manifest that they name, which may be gone
    std::map<Digest, Link> links_;                    // that no other manifest is known to need
    Released released_;
};

}  // namespace fastreg::node
