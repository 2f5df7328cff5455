#include "node/admin/image_walk.h"

#include <utility>

#include "registry/manifest.h"

namespace fastreg::node {

namespace {
/// An index of indexes is rare, and one that holds itself does not exist.
constexpr int kDepthMax = 4;
}  // namespace

Result<PinRef> parse_pin_ref(std::string_view text) {
    const auto wrong = [&](const std::string& why) {
        return fail(Errc::invalid_argument, "'" + std::string(text) + "' names no image: " + why +
                                                "; write REPOSITORY:TAG, REPOSITORY@DIGEST or a digest");
    };
    std::string_view repository = text;
    std::string_view reference = "latest";
    if (const auto at = text.find('@'); at != std::string_view::npos) {
        repository = text.substr(0, at);
        reference = text.substr(at + 1);
        if (!Digest::parse(reference)) return wrong("what stands behind @ is no digest");
    } else if (const auto colon = text.rfind(':');
               colon != std::string_view::npos && text.find('/', colon) == std::string_view::npos) {
        repository = text.substr(0, colon);
        reference = text.substr(colon + 1);
    }
    if (!registry::is_repository(repository)) {
        return wrong("'" + std::string(repository) + "' is no repository, which has no host and no capitals");
    }
    const auto parsed = registry::parse_reference(reference);
    if (!parsed) return wrong("'" + std::string(reference) + "' is no tag");
    return PinRef{std::string(repository), *parsed};
}

std::string PinRef::name() const {
    const std::string written = repository.substr(repository.starts_with(registry::kOwnMark) ? 1 : 0);
    const Digest* digest = registry::digest_of(reference);
    return digest != nullptr ? written + "@" + digest->str() : written + ":" + std::get<std::string>(reference);
}

void ImageWalk::start(Core& core, PinRef ref, Done done) {
    std::shared_ptr<ImageWalk>(new ImageWalk(core, std::move(ref), std::move(done)))->resolve();
}

void ImageWalk::resolve() {
    if (const Digest* digest = registry::digest_of(ref_.reference)) return find_manifest(*digest);
    const std::string tag = std::get<std::string>(ref_.reference);
    core_.read_rows(ref_.repository,
                    repo::Query::one(repo::tag_key(tag)),
                    [self = shared_from_this(), tag](const Result<std::vector<repo::Row>>& rows, bool) {
                        if (!rows) return self->done_(std::unexpected<Error>(rows.error()));
                        if (rows->empty()) {
                            return self->done_(
                                fail(Errc::not_found, "no tag " + tag + " in " + self->ref_.repository));
                        }
                        const auto value = repo::TagValue::decode(rows->front().value);
                        if (!value) return self->done_(std::unexpected<Error>(value.error()));
                        self->find_manifest(value->manifest);
                    });
}

void ImageWalk::find_manifest(const Digest& digest) {
    core_.read_rows(ref_.repository,
                    repo::Query::one(repo::manifest_key(digest)),
                    [self = shared_from_this(), digest](const Result<std::vector<repo::Row>>& rows, bool) {
                        if (!rows) return self->done_(std::unexpected<Error>(rows.error()));
                        if (rows->empty()) {
                            return self->done_(fail(Errc::not_found,
                                                    "no manifest " + digest.str() + " in " + self->ref_.repository));
                        }
                        const auto value = repo::ManifestValue::decode(rows->front().value);
                        if (!value) return self->done_(std::unexpected<Error>(value.error()));
                        self->add({digest, value->size, true, value->media_type, 0});
                        self->step();
                    });
}

void ImageWalk::add(Todo todo) {
    if (seen_.size() < kBlobsMax && seen_.insert(todo.digest).second) todo_.push_back(std::move(todo));
}

/// Often the answer comes at once, from inside the question: thousands of blobs must not be as many calls deep.
void ImageWalk::step() {
    again_ = true;
    if (stepping_) return;
    const auto self = shared_from_this();
    stepping_ = true;
    while (std::exchange(again_, false)) take_next();
    stepping_ = false;
}

void ImageWalk::take_next() {
    if (todo_.empty()) return done_(std::move(blobs_));
    const Todo todo = todo_.front();
    todo_.pop_front();
    if (todo.manifest) return read(todo);
    note(todo, {});
}

/// A manifest is small: one that is not here is fetched, to know what it names. Layers are not.
void ImageWalk::read(const Todo& todo) {
    core_.downloads().acquire(todo.digest, todo.size, false, std::nullopt,
                              [self = shared_from_this(), todo](const Status& here) {
                                  if (!here) return self->note(todo, describe_outside(here.error()));
                                  self->read_bytes(todo);
                              });
}

void ImageWalk::read_bytes(const Todo& todo) {
    core_.store().read_small(todo.digest, store::Store::kSmallMax,
                             [self = shared_from_this(), todo](const Result<Bytes>& bytes) {
        if (!bytes) return self->note(todo, describe_outside(bytes.error()));
        const auto manifest = registry::parse_manifest(*bytes, todo.type);
        if (!manifest) return self->note(todo, "it cannot be read: " + manifest.error().message);
        for (const auto& child : manifest->manifests) {
            if (todo.depth < kDepthMax) {
                self->add({child.digest, child.size, true, child.media_type, todo.depth + 1});
            }
        }
        for (const auto& blob : manifest->blobs) self->add({blob.digest, blob.size, false, {}, 0});
        self->note(todo, {});
    });
}

void ImageWalk::note(const Todo& todo, std::string why) {
    blobs_.push_back({todo.digest, todo.size, todo.manifest, std::move(why)});
    step();
}

}  // namespace fastreg::node
