#include "node/service/given_manifests.h"

#include <algorithm>
#include <ranges>

#include "registry/manifest.h"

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
    const auto* const known = given_.find(repository);
    if (known == nullptr) return std::nullopt;
    for (const Given& one : **known | std::views::reverse) {
        const auto* const text = now < one.at + kCountsFor ? texts_.find(one.manifest) : nullptr;
        if (text == nullptr || !(*text)->contains(blob.hex())) continue;
        const auto manifest = registry::parse_manifest(as_bytes(**text), one.media_type);
        if (!manifest) continue;
        const auto named = std::ranges::find(manifest->blobs, blob, &registry::Descriptor::digest);
        if (named != manifest->blobs.end()) return named->size;
    }
    return std::nullopt;
}

}  // namespace fastreg::node
