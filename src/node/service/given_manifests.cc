#include "node/service/given_manifests.h"

#include <algorithm>
#include <ranges>

namespace fastreg::node {

void GivenManifests::on_given(Instant now, const std::string& repository, const Digest& manifest,
                              const std::string& media_type) {
    if (!any_of(repository)) given_.put(repository, std::make_shared<std::vector<Given>>());
    std::vector<Given>& last = **given_.find(repository);
    std::erase_if(last, [&](const Given& one) { return one.manifest == manifest; });
    if (last.size() == kOfOneRepository) last.erase(last.begin());
    last.push_back({manifest, media_type, now});
}

std::optional<std::uint64_t> GivenManifests::size_of(Instant now, const std::string& repository, const Digest& blob) {
    const auto manifests = naming(now, repository, blob, registry::kMaxManifestBytes);
    if (manifests.empty()) return std::nullopt;
    return std::ranges::find(manifests.front().says.blobs, blob, &registry::Descriptor::digest)->size;
}

std::vector<GivenManifests::Naming> GivenManifests::naming(Instant now, const std::string& repository,
                                                           const Digest& blob, std::size_t bytes_max) {
    std::vector<Naming> found;
    const auto* const known = given_.find(repository);
    if (known == nullptr) return found;
    for (const Given& one : **known | std::views::reverse) {
        const auto* const text = now < one.at + kCountsFor ? texts_.find(one.manifest) : nullptr;
        if (text == nullptr || (*text)->size() > bytes_max || !(*text)->contains(blob.hex())) continue;
        auto manifest = registry::parse_manifest(as_bytes(**text), one.media_type);
        if (manifest && std::ranges::contains(manifest->blobs, blob, &registry::Descriptor::digest)) {
            found.push_back({one.manifest, std::move(*manifest)});
        }
    }
    return found;
}

}  // namespace fastreg::node
