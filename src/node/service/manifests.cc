// Manifests out: from a tag to a digest to the bytes, which are kept in memory while they are asked for;
// and their deletion. Pushing one is manifest_push.cc.
#include "base/log.h"
#include "node/service/link_release.h"
#include "node/service/reply.h"
#include "node/service/service.h"

namespace fastreg::node {

namespace r = registry;

namespace {
/// A larger one is sent from its file, like a blob: clients that read slowly would each hold a copy.
constexpr std::uint64_t kManifestInMemory = 64U << 10U;
constexpr int kSettleTimes = 3;

void tell_links_stay(const std::string& repository, const Error& why) {
    log::warn("manifest.links_stay", {{"repository", repository},
                                      {"why", describe(why)},
                                      {"do", "blobs of a deleted manifest may stay; delete them by their digests"}});
}
}  // namespace

void Service::get_manifest(r::GetManifest ask, OnAnswer answer) {
    if (const Digest* digest = r::digest_of(ask.reference)) {
        return send_manifest(ask.name, *digest, ask.head, ask.if_none_match, std::move(answer));
    }
    const std::string tag = std::get<std::string>(ask.reference);
    const std::string repository = ask.name.repository;
    core_.read_rows(
        repository, repo::Query::tag(repo::tag_key(tag)),
        [this, ask = std::move(ask), tag, answer = std::move(answer)](
            Result<std::vector<repo::Row>> rows, bool) {
            if (!rows) return say(answer, refusal(rows.error(), r::ErrorCode::manifest_unknown));
            if (rows->empty()) {
                return say(answer, refusal(r::ErrorCode::manifest_unknown,
                                           "no tag " + tag + " in " + r::as_written(ask.name)));
            }
            const auto value = repo::TagValue::decode(rows->back().value);
            if (!value) return say(answer, refusal(value.error(), r::ErrorCode::manifest_unknown));
            if (rows->size() == 2) {
                return send_manifest_of(rows->front(), value->manifest, ask.head, ask.if_none_match, answer);
            }
            send_manifest(ask.name, value->manifest, ask.head, ask.if_none_match, answer);
        });
}

// Whether a manifest is in a repository is its row there, wherever its bytes are.
void Service::send_manifest(const Name& name, const Digest& digest, bool head,
                            const std::string& if_none_match, OnAnswer answer) {
    core_.read_rows(
        name.repository, repo::Query::one(repo::manifest_key(digest)).or_of_one(),
        [this, name, digest, head, if_none_match, answer = std::move(answer)](
            Result<std::vector<repo::Row>> rows, bool) {
            if (!rows) return say(answer, refusal(rows.error(), r::ErrorCode::manifest_unknown));
            if (rows->empty()) {
                return say(answer, refusal(r::ErrorCode::manifest_unknown,
                                           "no manifest " + digest.str() + " in " + r::as_written(name)));
            }
            send_manifest_of(rows->front(), digest, head, if_none_match, answer);
        });
}

void Service::read_manifest(r::GetManifest ask, const Client& client, OnAnswer answer) {
    handle(std::move(ask), client, [this, answer = std::move(answer)](ServiceAnswer said) {
        const auto* file = std::get_if<BlobAnswer>(&said.what);
        if (file == nullptr) return answer(std::move(said));
        core_.store().read_small(file->digest, r::kMaxManifestBytes,
                                 [head = file->plan.head, answer](const Result<Bytes>& read) {
                                     if (!read) return say(answer, cannot_send(read.error()));
                                     say(answer, r::Answer{head, std::string(as_text(*read))});
                                 });
    });
}

void Service::send_manifest_of(const repo::Row& row, const Digest& digest, bool head,
                               const std::string& if_none_match, const OnAnswer& answer) {
    const auto value = repo::ManifestValue::decode(row.value);
    if (!value) return say(answer, refusal(value.error(), r::ErrorCode::manifest_unknown));
    given_.on_given(core_.now(), row.repository, digest, value->media_type);
    if (r::matches_etag(if_none_match, digest)) return say(answer, r::not_modified(digest));
    if (head) return say(answer, r::manifest_head(digest, value->media_type, value->size));
    if (value->size > kManifestInMemory && core_.store().find(digest)) {
        r::BlobPlan plan;
        plan.head = r::manifest_head(digest, value->media_type, value->size).head;
        plan.pieces.push_back({{}, http::ByteRange{0, value->size - 1}});
        return send_blob(std::move(plan), digest, value->size, answer);
    }
    manifest_bytes(digest, value->size, true,
                   [digest, type = value->media_type, answer](Result<std::shared_ptr<const std::string>> bytes) {
                       if (!bytes) return say(answer, cannot_send(bytes.error()));
                       say(answer, r::manifest_answer(digest, type, **bytes));
                   });
}

void Service::manifest_bytes(const Digest& digest, std::uint64_t size, bool heal,
                             std::function<void(Result<std::shared_ptr<const std::string>>)> done) {
    if (const auto* bytes = manifests_.find(digest)) return done(*bytes);
    core_.downloads().acquire(digest, size, false, std::nullopt, [this, digest, size, heal,
                                                                  done = std::move(done)](Status here) {
        if (!here && cannot_be_kept(here.error())) {
            const auto keep = [this, digest, done](Result<Bytes> read) {
                if (!read) return done(std::unexpected<Error>(read.error()));
                auto bytes = std::make_shared<const std::string>(as_text(*read));
                manifests_.put(digest, bytes, bytes->size());
                done(std::move(bytes));
            };
            return core_.downloads().read_through(digest, size, keep);
        }
        if (!here) return done(std::unexpected<Error>(here.error()));
        core_.store().read_small(digest, store::Store::kSmallMax, [this, digest, size, heal,
                                                                   done](Result<Bytes> read) {
            if (read) {
                auto bytes = std::make_shared<const std::string>(as_text(*read));
                manifests_.put(digest, bytes, bytes->size());
                return done(std::move(bytes));
            }
            if (heal && !core_.store().find(digest)) return manifest_bytes(digest, size, false, done);
            done(std::unexpected<Error>(read.error()));
        });
    });
}

void Service::delete_manifest(const r::DeleteManifest& ask, const Asker& asker, OnAnswer answer) {
    const std::string repository = ask.name.repository;
    const Digest* digest = r::digest_of(ask.reference);
    const std::string key = digest != nullptr ? repo::manifest_key(*digest)
                                              : repo::tag_key(std::get<std::string>(ask.reference));
    const std::string what = digest != nullptr ? digest->brief() : std::get<std::string>(ask.reference);
    const std::string_view event = digest != nullptr ? "manifest.deleted" : "tag.deleted";
    const auto deleted = [this, repository, event, what, asker, answer](Status written) {
        if (!written) return say(answer, refusal(written.error(), r::ErrorCode::manifest_unknown));
        given_.forget(repository);
        log_deleted(event, repository, what, asker);
        say(answer, r::deleted());
    };
    core_.read_rows(
        repository, repo::Query::one(key),
        [this, repository, key, deleted, answer, digest = digest != nullptr ? std::optional(*digest) : std::nullopt](
            Result<std::vector<repo::Row>> rows, bool) {
            if (!rows) return say(answer, refusal(rows.error(), r::ErrorCode::manifest_unknown));
            if (rows->empty()) {
                return say(answer, refusal(r::ErrorCode::manifest_unknown, "there is nothing of that name to delete"));
            }
            // Whatever stands there by now.
            if (!digest) return core_.write_rows(repository, {{key, std::nullopt, 0}}, deleted);
            delete_with_links(rows->front(), *digest, deleted);
        });
}

void Service::delete_with_links(const repo::Row& row, const Digest& digest, std::function<void(Status)> done) {
    LinkRelease::start(core_, reader(), LinkRelease::When::before, row, digest,
                       [=, this](LinkRelease::Released released) {
        // Nobody would take away these links later: the blobs would stay for ever.
        if (!released.known && released.known.error().code == Errc::unavailable) return done(released.known);
        if (!released.known) tell_links_stay(row.repository, released.known.error());
        // Its tags first: who reads one never finds that its manifest is gone. The links to its blobs last.
        delete_tags_of(row.repository, digest, {}, [=, this](Status untagged) mutable {
            if (!untagged) return done(std::move(untagged));
            released.changes.push_back({std::string(repo::kNameKey), Bytes{}});
            // Who pushes it again meanwhile is told 201, and has it.
            released.changes.push_back({row.key, std::nullopt, row.hlc});
            core_.write_rows(row.repository, std::move(released.changes),
                             [=, this, shared = released.shared](Status written) {
                                 if (!written || !shared) return done(std::move(written));
                                 settle_links(row, digest, kSettleTimes, [done] { done({}); });
                             });
        });
    });
}

void Service::settle_links(const repo::Row& row, const Digest& digest, int times, std::function<void()> done) {
    LinkRelease::start(core_, reader(), LinkRelease::When::after, row, digest,
                       [=, this](LinkRelease::Released released) {
        const bool again = released.young || released.shared || !released.known;
        if (!released.known && times == 0) tell_links_stay(row.repository, released.known.error());
        const auto settled = [=, this](const Status& written) {
            if (!written) tell_links_stay(row.repository, written.error());
            done();  // the manifest is gone all the same
            if (!again || times == 0) return;
            core_.later(LinkRelease::young_for(core_), [=, this] { settle_links(row, digest, times - 1, [] {}); });
        };
        if (released.changes.empty()) return settled({});
        core_.write_rows(row.repository, std::move(released.changes), settled);
    });
}

LinkRelease::ReadManifest Service::reader() {
    return [this](const Digest& manifest, std::uint64_t size, std::function<void(LinkRelease::Bytes)> then) {
        manifest_bytes(manifest, size, true, std::move(then));
    };
}

void Service::delete_tags_of(const std::string& repository, const Digest& digest, std::string after,
                             std::function<void(Status)> done) {
    core_.read_rows(repository,
                    repo::Query::prefix(std::string(repo::kTagPrefix), std::move(after), kRowsPage),
                    [this, repository, digest, done = std::move(done)](Result<std::vector<repo::Row>> page, bool more) {
                        if (!page) return done(std::unexpected<Error>(page.error()));
                        std::vector<repo::Change> changes;
                        for (const auto& tag : *page) {
                            const auto value = repo::TagValue::decode(tag.value);
                            if (value && value->manifest == digest) changes.push_back({tag.key, std::nullopt, tag.hlc});
                        }
                        const std::string last = page->empty() ? std::string() : page->back().key;
                        const auto go_on = [this, repository, digest, last, more, done](Status written) {
                            if (!written || !more || last.empty()) return done(std::move(written));
                            delete_tags_of(repository, digest, last, done);
                        };
                        if (changes.empty()) return go_on({});
                        core_.write_rows(repository, std::move(changes), go_on);
                    });
}

}  // namespace fastreg::node
