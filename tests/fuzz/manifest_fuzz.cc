// Any bytes as a manifest, under each content type.
#include <array>
#include <cstdint>
#include <cstdlib>

#include "registry/answers.h"
#include "registry/manifest.h"

using namespace fastreg;
using namespace fastreg::registry;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const ByteView bytes{reinterpret_cast<const std::byte*>(data), size};
    for (const std::string_view type :
         std::array<std::string_view, 5>{"", kOciManifest, kOciIndex, kDockerList, kOciArtifact}) {
        const auto manifest = parse_manifest(bytes, type);
        if (!manifest) {
            if (manifest.error().message.empty()) std::abort();
            continue;
        }
        if (manifest->media_type.empty()) std::abort();
        const std::array<Referrer, 1> one{make_referrer(*manifest, Digest{}, size)};
        (void)referrers_answer(one);
    }
    // A mirror takes all that a push does, and its type is the registry's word or the manifest's own.
    for (const std::string_view type : {kOciManifest, std::string_view("application/vnd.example+json")}) {
        const auto mirrored = parse_mirrored_manifest(bytes, type);
        if (!mirrored && type == kOciManifest && parse_manifest(bytes, type)) std::abort();
        if (!mirrored || mirrored->media_type == type) continue;
        const auto by_itself = parse_manifest(bytes, "");
        if (!by_itself || by_itself->media_type != mirrored->media_type) std::abort();
    }
    return 0;
}
