// Which blobs count as a repository's because this node has given out a manifest that names them.
#include "node/service/given_manifests.h"

#include <doctest/doctest.h>

#include <format>

#include "base/hash.h"
#include "registry/manifest.h"

using namespace fastreg;
using namespace fastreg::node;

namespace {

struct ManifestsGivenOut {
    static Digest named(std::string_view name) { return digest_of(HashAlg::sha256, as_bytes(name)); }
    /// Of one layer of 5 bytes; `more`: fields of that.
    void give(std::string_view layer, std::string_view more = "") {
        const std::string text = std::format(
            R"({{"schemaVersion":2,"config":{{"mediaType":"application/vnd.oci.image.config.v1+json","digest":"{}",)"
            R"("size":2}},"layers":[{{"mediaType":"application/vnd.oci.image.layer.v1.tar","digest":"{}",)"
            R"("size":5{}}}],"annotations":{{"base":"{}"}}}})",
            named("config").str(), named(layer).str(), more, named("mentioned").str());
        give_as(registry::kOciManifest, text);
    }
    void give_as(std::string_view type, const std::string& text) {
        REQUIRE(registry::parse_manifest(as_bytes(text), type).has_value());  // it can be pushed
        texts.put(named(text), std::make_shared<const std::string>(text), text.size());
        given.on_given(now, "team/app", named(text), std::string(type));
    }
    std::uint64_t size_of(std::string_view blob) { return given.size_of(now, "team/app", named(blob)).value_or(0); }

    Instant now = Instant{} + 1h;
    GivenManifests::Texts texts{1U << 20U};
    GivenManifests given{texts};
};

}  // namespace

TEST_CASE_FIXTURE(ManifestsGivenOut, "a manifest speaks for its config and layers, in its repository, for a while") {
    give("layer");
    now = now + GivenManifests::kCountsFor - 1s;
    CHECK(size_of("layer") == 5);
    CHECK(size_of("config") == 2);
    CHECK_FALSE(given.size_of(now, "team/other", named("layer")));
    now = now + 1s;
    CHECK(size_of("layer") == 0);
}

TEST_CASE_FIXTURE(ManifestsGivenOut, "who may push cannot read another repository's blob by naming it") {
    give("secret", R"(,"urls":["https://example.org/secret"])");
    CHECK(size_of("config") == 2);
    CHECK(size_of("secret") == 0);
    CHECK(size_of("mentioned") == 0);
    // As an index it names nothing that a push would check; by its shape alone it is an artifact of that blob.
    give_as(registry::kOciIndex,
            std::format(R"({{"schemaVersion":2,"blobs":[{{"digest":"{}","size":5}}]}})", named("secret").str()));
    CHECK(size_of("secret") == 0);
}

TEST_CASE_FIXTURE(ManifestsGivenOut, "one that many clients ask for does not push the others out") {
    give("first");
    for (int client = 0; client < 100; ++client) give("second");
    CHECK(size_of("first") == 5);
    for (std::size_t n = 1; n < GivenManifests::kOfOneRepository; ++n) give(std::to_string(n));
    CHECK(size_of("first") == 0);
    CHECK(size_of("second") == 5);
}
