#include "node/service/link_release.h"

#include <set>
#include <utility>

#include "base/log.h"
#include "node/service/reply.h"
#include "registry/manifest.h"

namespace fastreg::node {

namespace {
constexpr std::chrono::hours kForgotten{1};
}  // namespace

void LinkRelease::start(Core& core, ReadManifest read, When when, repo::Row row, const Digest& manifest, Done done) {
    const std::shared_ptr<LinkRelease> release(
        new LinkRelease(core, std::move(read), when, std::move(row), manifest, std::move(done)));
    release->blobs_of(manifest, release->row_, [release](std::shared_ptr<std::vector<Digest>> blobs) {
        if (!blobs || blobs->size() + 2 > repo::kChangesMax) {  // with the rows of manifest and name
            return release->give_up({Errc::not_found, 0, "it is not known what it names"});
        }
        release->read_links(*blobs);
    });
}

/// By its row, or by reading it where the row does not say.
void LinkRelease::blobs_of(const Digest& manifest, const repo::Row& row, Blobs then) {
    const auto value = repo::ManifestValue::decode(row.value);
    if (!value) return then(nullptr);
    if (value->blobs) return then(std::make_shared<std::vector<Digest>>(*value->blobs));
    read_(manifest, value->size, [type = value->media_type, then = std::move(then)](const Bytes& bytes) {
        if (!bytes) return then(nullptr);
        const auto parsed = registry::parse_manifest(as_bytes(**bytes), type);
        if (!parsed) return then(nullptr);
        auto blobs = std::make_shared<std::vector<Digest>>();
        for (const auto& blob : parsed->blobs) blobs->push_back(blob.digest);
        then(std::move(blobs));
    });
}

void LinkRelease::read_links(const std::vector<Digest>& blobs) {
    const std::set<Digest> all(blobs.begin(), blobs.end());
    if (all.empty()) return release();
    open_ = all.size();
    for (const Digest& blob : all) {
        core_.read_rows(row_.repository, repo::Query::one(repo::blob_key(blob)),
                        [self = shared_from_this(), blob](Result<std::vector<repo::Row>> rows, bool) {
                            if (!rows) {
                                self->failed_ = true;
                            } else if (!rows->empty()) {
                                self->sort_link(blob, rows->front());
                            } else if (self->when_ == When::before) {
                                self->released_.shared = true;  // lost in a split: it may be written anew just now
                            }
                            if (--self->open_ != 0) return;
                            if (self->failed_) return self->give_up({Errc::unavailable, 0, "its links cannot be read"});
                            self->look_at_named();
                        });
    }
}

void LinkRelease::sort_link(const Digest& blob, const repo::Row& row) {
    const auto link = repo::BlobLinkValue::decode(row.value);
    if (!link) return;
    if (when_ == When::after) {
        if (link->manifest) named_[*link->manifest].emplace(blob, Link{row.hlc, *link});
        return;
    }
    // One that names no manifest was pushed or mounted for one to come, unless that was before this manifest came:
    // older versions named none.
    // One that names this manifest and is newer was left to it by another delete, or the manifest is pushed again: the
    // second look tells which.
    const bool ours = link->manifest ? *link->manifest == manifest_ && row.hlc <= row_.hlc : row.hlc < row_.hlc;
    if (ours) {
        links_.emplace(blob, Link{row.hlc, *link});
    } else if (link->manifest) {
        released_.shared = true;
    }
}

/// A deleted one may be pushed again at this moment, and be seen later than its link; so may one without a row, which
/// is otherwise of a delete so long ago that it was forgotten.
void LinkRelease::judge_named(const std::map<Digest, Link>& links, const std::vector<repo::Row>& manifest) {
    if (!manifest.empty() && !manifest.front().tombstone) return;
    const Duration least = manifest.empty() ? kForgotten : young_for(core_);
    for (const auto& [blob, link] : links) {
        const std::uint64_t written = hlc_millis(link.hlc);
        const std::uint64_t age = core_.wall_ms() - std::min(core_.wall_ms(), written);
        if (age >= static_cast<std::uint64_t>(millis_of(least))) {
            links_.emplace(blob, link);
        } else {
            released_.young = true;
        }
    }
}

void LinkRelease::look_at_named() {
    if (named_.empty()) return look_at_others({});
    open_ = named_.size();
    for (const auto& named : std::exchange(named_, {})) {
        core_.read_rows(row_.repository, repo::Query::one_even_deleted(repo::manifest_key(named.first)),
                        [self = shared_from_this(), links = named.second](Result<std::vector<repo::Row>> rows, bool) {
                            if (!rows) {
                                self->failed_ = true;
                            } else {
                                self->judge_named(links, *rows);
                            }
                            if (--self->open_ != 0) return;
                            if (self->failed_) {
                                return self->give_up({Errc::unavailable, 0, "who needs them cannot be read"});
                            }
                            self->look_at_others({});
                        });
    }
}

void LinkRelease::look_at_others(std::string after) {
    if (links_.empty()) return release();
    core_.read_rows(row_.repository,
                    repo::Query::prefix(std::string(repo::kManifestPrefix), std::move(after), kRowsPage),
                    [self = shared_from_this()](Result<std::vector<repo::Row>> rows, bool more) {
                        if (!rows) return self->give_up({Errc::unavailable, 0, describe(rows.error())});
                        self->look_at(std::make_shared<std::vector<repo::Row>>(std::move(*rows)), 0, more);
                    });
}

/// Those whose row says what they name at once; one that has to be read is waited for.
void LinkRelease::look_at(std::shared_ptr<std::vector<repo::Row>> page, std::size_t at, bool more) {
    for (; at < page->size() && !links_.empty(); ++at) {
        const auto& row = (*page)[at];
        const auto other = repo::manifest_of(row.key);
        if (!other || (*other == manifest_ && when_ == When::before)) continue;
        const auto value = repo::ManifestValue::decode(row.value);
        if (value && value->blobs) {
            needed_by(*other, *value->blobs);
            continue;
        }
        blobs_of(*other, row,
                 [self = shared_from_this(), page, at, more, other = *other](
                     const std::shared_ptr<std::vector<Digest>>& blobs) {
                     if (!blobs) return self->give_up({Errc::not_found, 0, "cannot read " + other.str()});
                     self->needed_by(other, *blobs);
                     self->look_at(page, at + 1, more);
                 });
        return;
    }
    if (!more || page->empty() || links_.empty()) return release();
    look_at_others(page->back().key);
}

/// The link goes with that manifest from now on.
void LinkRelease::needed_by(const Digest& other, const std::vector<Digest>& blobs) {
    for (const Digest& blob : blobs) {
        const auto link = links_.find(blob);
        if (link == links_.end()) continue;
        link->second.value.manifest = other;
        released_.shared = true;
        released_.changes.push_back({repo::blob_key(blob), link->second.value.encode(), link->second.hlc});
        links_.erase(link);
    }
}

void LinkRelease::release() {
    for (const auto& [blob, link] : links_) {
        released_.changes.push_back({repo::blob_key(blob), std::nullopt, link.hlc});
    }
    done_(std::move(released_));
}

/// Its links stay, and its blobs with them, unless it is asked again.
void LinkRelease::give_up(const Error& why) {
    Released nothing;
    nothing.known = std::unexpected<Error>(why);
    done_(std::move(nothing));
}

}  // namespace fastreg::node
