#include "node/service/manifest_push.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/glob.h"
#include "base/log.h"
#include "node/service/reply.h"

namespace fastreg::node {

namespace r = registry;

namespace {

/// What a manifest names must be in the repository, and as large as the manifest says.
std::optional<r::Answer> check_descriptor(const r::Descriptor& descriptor, const std::vector<repo::Row>& rows,
                                          const std::string& repository) {
    if (rows.empty()) {
        return refusal(r::ErrorCode::manifest_blob_unknown,
                       "push " + descriptor.digest.str() + " to " + repository + " first");
    }
    std::optional<std::uint64_t> size;
    if (repo::manifest_of(rows.front().key)) {
        if (const auto value = repo::ManifestValue::decode(rows.front().value)) size = value->size;
    } else if (const auto link = repo::BlobLinkValue::decode(rows.front().value)) {
        size = link->size;
    }
    if (size == descriptor.size) return std::nullopt;
    return refusal(r::ErrorCode::size_invalid, descriptor.digest.str() + " does not have the " +
                                                   std::to_string(descriptor.size) +
                                                   " bytes that the manifest says");
}

}  // namespace

void ManifestPush::start(Core& core, PushOptions options, r::PutManifest ask, Asker asker, Bytes body,
                         OnAnswer answer) {
    auto parsed = r::parse_manifest(body, ask.content_type);
    if (!parsed) return say(answer, r::error_answer(parsed.error()));
    const auto& wanted = ask.digest;
    const Digest digest = digest_of(wanted ? wanted->alg : HashAlg::sha256, body);
    if (wanted && *wanted != digest) {
        return say(answer, refusal(r::ErrorCode::digest_invalid,
                                   "the manifest has the digest " + digest.str() + ", not " + wanted->str()));
    }
    const std::shared_ptr<ManifestPush> push(
        new ManifestPush(core, std::move(options), std::move(ask), std::move(asker), std::move(answer)));
    push->manifest_ = std::move(*parsed);
    push->digest_ = digest;
    push->size_ = body.size();
    push->body_ = std::move(body);
    push->check_tags([push] { push->check_parts(); });
}

std::vector<std::string> ManifestPush::tags() const {
    std::set<std::string> tags(ask_.tags.begin(), ask_.tags.end());
    if (const auto* tag = std::get_if<std::string>(&ask_.reference)) tags.insert(*tag);
    return {tags.begin(), tags.end()};
}

std::vector<std::string> ManifestPush::immutable_tags() const {
    const auto is_fixed = [this](const std::string& tag) {
        return std::ranges::any_of(options_.immutable_tags, [&](const std::string& pattern) {
            const bool whole = pattern.contains(':');
            return matches_glob(pattern, whole ? r::as_written(ask_.name) + ":" + tag : tag);
        });
    };
    std::vector<std::string> fixed = tags();
    std::erase_if(fixed, [&](const std::string& tag) { return !is_fixed(tag); });
    return fixed;
}

// Asked at the beginning, so that nothing is copied for nothing, and once more in this push's turn.
void ManifestPush::check_tags(std::function<void()> then) {
    const std::vector<std::string> fixed = immutable_tags();
    if (fixed.empty()) return then();
    const auto open = std::make_shared<std::size_t>(fixed.size());
    for (const std::string& tag : fixed) {
        core_.read_rows(ask_.name.repository, repo::Query::one(repo::tag_key(tag)),
                        [self = shared_from_this(), open, tag, then](Result<std::vector<repo::Row>> rows, bool) {
                            if (*open == 0) return;  // refused already
                            const auto stands = rows && !rows->empty() ? repo::TagValue::decode(rows->front().value)
                                                                       : Result<repo::TagValue>(repo::TagValue{});
                            if (!rows || !stands) {
                                *open = 0;
                                return say(self->answer_, refusal(rows ? stands.error() : rows.error(),
                                                                  r::ErrorCode::manifest_unknown));
                            }
                            if (!rows->empty() && stands->manifest != self->digest_) {
                                *open = 0;
                                return say(self->answer_,
                                           refusal(r::ErrorCode::denied,
                                                   "the tag " + tag + " is immutable, and names " +
                                                       stands->manifest.str() + " already; push another tag"));
                            }
                            if (--*open == 0) then();
                        });
    }
}

void ManifestPush::check_parts() {
    for (const auto& blob : manifest_.blobs) unchecked_.emplace(repo::blob_key(blob.digest), blob);
    for (const auto& child : manifest_.manifests) unchecked_.emplace(repo::manifest_key(child.digest), child);
    check_more_parts();
}

/// A read may be answered inside the call.
void ManifestPush::check_more_parts() {
    if (std::exchange(checking_, true)) return;
    while (!refused_ && !unchecked_.empty() && open_ < kReadsAtOnce) {
        const auto next = unchecked_.extract(unchecked_.begin());
        ++open_;
        core_.read_rows(ask_.name.repository, repo::Query::one(next.key()),
                        [self = shared_from_this(), part = next.mapped()](Result<std::vector<repo::Row>> rows, bool) {
                            if (!rows) {
                                self->on_part_checked(refusal(rows.error(), r::ErrorCode::manifest_blob_unknown));
                            } else {
                                if (!rows->empty()) self->note_link(part, rows->front());
                                self->on_part_checked(check_descriptor(part, *rows, r::as_written(self->ask_.name)));
                            }
                        });
    }
    checking_ = false;
    if (open_ != 0) return;
    if (refused_) return say(answer_, std::move(*refused_));
    mark();
}

void ManifestPush::note_link(const r::Descriptor& part, const repo::Row& row) {
    if (repo::manifest_of(row.key)) return;
    if (const auto link = repo::BlobLinkValue::decode(row.value)) links_[part.digest] = *link;
}

void ManifestPush::on_part_checked(std::optional<r::Answer> refused) {
    if (refused && !refused_) refused_ = std::move(refused);
    --open_;
    check_more_parts();
}

void ManifestPush::mark() {
    if (!asker_.restricted) return keep();
    options_.marks.leave(PrivateMarks::kPushed, {digest_}, [self = shared_from_this()](const Status& marked) {
        marked ? self->keep() : say(self->answer_, refusal(marked.error(), r::ErrorCode::manifest_unknown));
    });
}

void ManifestPush::keep() {
    core_.store().put_small(digest_, std::move(body_), true, store::Durability::home,
                            [self = shared_from_this()](Status kept) {
                                if (!kept) {
                                    return say(self->answer_,
                                               refusal(kept.error(), r::ErrorCode::manifest_invalid));
                                }
                                self->core_.on_pushed(self->digest_, self->size_, self->asker_.client);
                                self->copy();
                            });
}

void ManifestPush::copy() {
    std::map<Digest, std::uint64_t> blobs{{digest_, size_}};
    for (const auto& blob : manifest_.blobs) blobs.emplace(blob.digest, blob.size);
    // An index is worth nothing without the manifests it names.
    for (const auto& child : manifest_.manifests) blobs.emplace(child.digest, child.size);
    const Instant deadline = core_.now() + options_.copy_patience;
    open_ = blobs.size();
    for (const auto& [digest, size] : blobs) {
        core_.homes().ensure(digest, size, deadline,
                             [self = shared_from_this()](const Copies& copies) { self->on_copied(copies); });
    }
}

void ManifestPush::on_copied(const Copies& copies) {
    copies_min_ = std::min(copies_min_, copies.kept);
    kept_since_ = std::min(kept_since_, copies.since);
    promised_ = std::min(promised_, copies.promised);
    if (!copies.enough()) {
        for (const auto& name : copies.missing) {
            if (!std::ranges::contains(missing_, name)) missing_.push_back(name);
        }
        if (copies.missing.empty()) missing_.emplace_back("another member");
    }
    if (--open_ != 0) return;
    if (missing_.empty()) return written_ ? tell_created() : write_rows();
    std::string names;
    for (const auto& name : missing_) names += (names.empty() ? "" : ", ") + name;
    auto late = r::make_error(r::ErrorCode::unavailable, "not enough copies of the image yet; waiting for " +
                                                             names + "; nothing was undone, push again");
    late.retry_after_s = 5;
    say(answer_, r::error_answer(late));
}

// Each link is written again, and says that this manifest needs it: whoever deletes another one that names the blob
// does not take this link away, even if it looked before this manifest was there to be seen.
void ManifestPush::write_rows() {
    std::vector<repo::Change> links;
    for (auto& [blob, link] : links_) {
        link.manifest = digest_;
        links.push_back({repo::blob_key(blob), link.encode()});
    }
    write_links(std::move(links));
}

void ManifestPush::write_links(std::vector<repo::Change> links) {
    if (links.size() >= repo::kChangesMax) {
        std::vector<repo::Change> rest(links.begin() + repo::kChangesMax, links.end());
        links.resize(repo::kChangesMax);
        return write(std::move(links), [self = shared_from_this(), rest = std::move(rest)]() mutable {
            self->write_links(std::move(rest));
        });
    }
    repo::ManifestValue value;
    value.media_type = manifest_.media_type;
    value.size = size_;
    if (manifest_.subject) value.subject = manifest_.subject->digest;
    value.artifact_type = manifest_.artifact_type;
    value.annotations = r::annotations_json(manifest_.annotations);
    std::vector<Digest> blobs;
    for (const auto& [blob, link] : links_) blobs.push_back(blob);
    value.name_blobs(std::move(blobs));
    links.push_back({repo::manifest_key(digest_), value.encode()});
    // Before the tags: who reads a tag finds its manifest on every quorum.
    write(std::move(links), [self = shared_from_this()] { self->take_turn(); });
}

void ManifestPush::take_turn() {
    if (immutable_tags().empty()) return write_tags();
    const Instant deadline = core_.now() + options_.copy_patience;
    options_.turns.take(ask_.name.repository, deadline, [self = shared_from_this()](const Status& taken) {
        if (!taken) return say(self->answer_, refusal(taken.error(), r::ErrorCode::manifest_unknown));
        // Whatever the client is told ends it.
        self->answer_ = [&turns = self->options_.turns, repository = self->ask_.name.repository,
                         answer = std::move(self->answer_)](ServiceAnswer said) {
            turns.end(repository);
            answer(std::move(said));
        };
        self->check_tags([self] { self->write_tags(); });
    });
}

void ManifestPush::write_tags() {
    const std::vector<std::string> wanted = tags();
    if (wanted.empty()) return confirm();
    std::vector<repo::Change> changes;
    for (const auto& tag : wanted) changes.push_back({repo::tag_key(tag), repo::TagValue{digest_}.encode()});
    write(std::move(changes), [self = shared_from_this()] { self->confirm(); });
}

// Between the word of the homes and the rows nothing kept them from looking for garbage; that took less than the grace
// that they promised, as always but in a test or a storm, or they are asked once more, now that all owners know.
void ManifestPush::confirm() {
    if (core_.now() < kept_since_ + promised_ / 2) return tell_created();
    written_ = true;
    copies_min_ = SIZE_MAX;
    copy();
}

void ManifestPush::write(std::vector<repo::Change> changes, std::function<void()> then) {
    core_.write_rows(ask_.name.repository, std::move(changes),
                     [self = shared_from_this(), then = std::move(then)](Status written) {
                         if (!written) {
                             return say(self->answer_, refusal(written.error(), r::ErrorCode::manifest_unknown));
                         }
                         then();
                     });
}

void ManifestPush::tell_created() {
    std::string warning;
    if (copies_min_ < core_.options().replicas) {
        warning = std::to_string(copies_min_) + " of " + std::to_string(core_.options().replicas) + " copies";
    }
    log::info("manifest.pushed", {{"repository", r::as_written(ask_.name)},
                                  {"reference", r::str(ask_.reference)},
                                  {"digest", digest_.brief()},
                                  {"bytes", size_},
                                  {"copies", copies_min_},
                                  {"client", asker_.client},
                                  {"ms", millis_of(core_.now() - asker_.since)}});
    std::optional<Digest> subject;
    if (manifest_.subject) subject = manifest_.subject->digest;
    say(answer_, r::manifest_created(ask_.name, digest_, subject, ask_.tags, warning));
}

}  // namespace fastreg::node
