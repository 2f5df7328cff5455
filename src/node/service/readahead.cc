#include "node/service/readahead.h"

#include <algorithm>
#include <set>
#include <span>

namespace fastreg::node {
namespace {

constexpr Duration kLookEvery = 50ms;
constexpr Duration kSamePull = 1min;  // between two layers: a client may unpack one before it asks for the next

using Namings = std::vector<GivenManifests::Naming>;

/// Which of several images with the same base is pulled does not show before the base ends.
std::vector<ReadaheadWindow::Layer> common_layers(const Namings& manifests) {
    std::vector<ReadaheadWindow::Layer> layers;
    const registry::Manifest& first = manifests.front().says;
    if (first.kind != registry::ManifestKind::image) return layers;
    for (const registry::Descriptor& blob : std::span(first.blobs).subspan(1)) {  // behind the config
        const bool in_all = std::ranges::all_of(manifests, [&](const GivenManifests::Naming& one) {
            return std::ranges::contains(one.says.blobs, blob.digest, &registry::Descriptor::digest);
        });
        if (in_all && !std::ranges::contains(layers, blob.digest, &ReadaheadWindow::Layer::digest)) {
            layers.push_back({blob.digest, blob.size});
        }
    }
    return layers;
}

std::string key_of(std::string repository, const Namings& manifests) {
    std::set<Digest> digests;  // each pull changes their order
    for (const GivenManifests::Naming& one : manifests) digests.insert(one.digest);
    for (const Digest& digest : digests) repository += '@' + digest.str();
    return repository;
}

}  // namespace

void Readahead::on_read(const std::string& repository, bool mirrored, const Digest& blob) {
    // A node without room passes it through, and `fastreg pull` reads nothing.
    if (bytes_ == 0 || !states()({blob}).read) return;
    const Namings manifests = given_.naming(core_.now(), repository, blob, GivenManifests::kUsualBytes);
    if (manifests.empty()) return;
    const std::string key = key_of(repository, manifests);
    const Shared* const known = images_.find(key);
    const Shared image = known != nullptr && core_.now() < (*known)->read_at + kSamePull
                             ? *known
                             : std::make_shared<Image>(repository, mirrored, ReadaheadWindow(common_layers(manifests)));
    images_.put(key, image);
    image->read_at = core_.now();
    image->window.on_asked(blob);
    image->watched ? go_on(image) : watch(image);
}

void Readahead::watch(const Shared& image) {
    image->watched = image->window.is_read(states());
    if (!image->watched) return;
    image->read_at = core_.now();
    go_on(image);
    core_.later(kLookEvery, [this, weak = std::weak_ptr(image)] {
        if (const Shared still = weak.lock()) watch(still);
    });
}

void Readahead::go_on(const Shared& image) {
    while (core_.downloads().has_room_to_spare()) {
        const auto layer = image->window.next(bytes_, states());
        if (!layer) return;
        begin(image, *layer);
    }
}

void Readahead::begin(const Shared& image, const ReadaheadWindow::Layer& layer) {
    look_up_(image->repository, image->mirrored, layer.digest, [this, image, layer](std::optional<std::uint64_t> size) {
        image->window.on_begun(layer.digest);
        if (size != layer.size) return image->window.on_failed();  // a mirrored manifest may say any
        if (!core_.downloads().has_room_to_spare()) return;
        if (Meters* meters = core_.options().meters) meters->read_ahead.add();
        core_.downloads().acquire(layer.digest, size, false, std::nullopt, [image](const Status& here) {
            if (!here) image->window.on_failed();
        });
    });
}

ReadaheadWindow::StateOf Readahead::states() {
    return [this](const ReadaheadWindow::Layer& layer) {
        ReadaheadWindow::State state{.offered = core_.transfer().offers(layer.digest)};
        if (core_.store().find(layer.digest)) return state;
        const auto coming = core_.downloads().coming(layer.digest);
        state.missing = layer.size - (coming ? std::min(layer.size, coming->stored) : 0);
        state.coming = coming.has_value();
        state.read = coming && coming->read;
        return state;
    };
}

}  // namespace fastreg::node
