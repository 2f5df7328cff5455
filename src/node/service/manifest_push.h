// The push of one manifest, step by step: what it names is in the repository; its bytes are durable here;
// enough nodes keep copies of the image; the rows are written; the client is told. Loop thread only.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/service/service.h"
#include "registry/manifest.h"

namespace fastreg::node {

struct PushOptions {
    Duration copy_patience{};  // the copies may take so long before the client is asked to push again
    std::vector<std::string> immutable_tags;  // patterns of TAG or REPOSITORY:TAG
    PrivateMarks& marks;                      // both outlive the push
    TagTurns& turns;
};

class ManifestPush : public std::enable_shared_from_this<ManifestPush> {
  public:
    /// `body` as it came, not yet parsed.
    static void start(Core& core, PushOptions options, registry::PutManifest ask, Asker asker, Bytes body,
                      OnAnswer answer);

  private:
    ManifestPush(Core& core, PushOptions options, registry::PutManifest ask, Asker asker, OnAnswer answer)
        : core_(core),
          options_(std::move(options)),
          ask_(std::move(ask)),
          asker_(std::move(asker)),
          answer_(std::move(answer)) {}

    [[nodiscard]] std::vector<std::string> tags() const;
    [[nodiscard]] std::vector<std::string> immutable_tags() const;
    /// Goes on when no tag that this push names is immutable and stands at another manifest already.
    void check_tags(std::function<void()> then);
    void check_parts();
    void check_more_parts();
    void note_link(const registry::Descriptor& part, const repo::Row& row);
    void on_part_checked(std::optional<registry::Answer> refused);
    void mark();
    void keep();
    void copy();
    void on_copied(const Copies& copies);
    void write_rows();
    void write_links(std::vector<repo::Change> links);
    void take_turn();
    void write_tags();
    void confirm();
    void write(std::vector<repo::Change> changes, std::function<void()> then);
    void tell_created();

    Core& core_;
    const PushOptions options_;
    registry::PutManifest ask_;
    Asker asker_;
    OnAnswer answer_;
    registry::Manifest manifest_;
    Bytes body_;  // until it is kept
    Digest digest_;
    std::uint64_t size_ = 0;

    /// A manifest may name ten thousand parts, and the node has one limit on reads for all clients.
    static constexpr std::size_t kReadsAtOnce = 256;
    std::map<std::string, registry::Descriptor> unchecked_;  // parts, by the key of their row
    bool checking_ = false;                    // check_more_parts() is at work
    std::size_t open_ = 0;                     // parts, then copies, that are not through
    std::optional<registry::Answer> refused_;  // the first part that is wrong
    std::size_t copies_min_ = SIZE_MAX;        // of the blob with the fewest
    std::vector<std::string> missing_;         // nodes that did not answer, each once
    std::map<Digest, repo::BlobLinkValue> links_;  // of the blobs, as the repository has them
    Instant kept_since_ = Instant::never();        // homes keep what it names from then on, linked or not,
    Duration promised_ = Copies::kForEver;         // for so long
    bool written_ = false;                         // the rows are
};

}  // namespace fastreg::node
