// What a node knows of the images of another registry, and for how long.
#include "node/mirror/mirror.h"

#include <deque>

#include "base/hash.h"
#include "node/mirror/mirrored_sites.h"
#include "node/service/service.h"
#include "tests/node/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

constexpr std::string_view kImageText =
    R"({"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":)"
    R"({"mediaType":"application/vnd.oci.image.config.v1+json","size":2,)"
    R"("digest":"sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a"},)"
    R"("layers":[],"annotations":{"of":")";

/// Has an image for each tag, which names it.
struct TagsOrigin : Origin {
    void manifest(const std::string&, const std::string& reference, bool, OnManifest done) override {
        const std::string text = std::string(kImageText) + reference + "\"}}";
        Manifest found;
        found.bytes = Bytes(as_bytes(text).begin(), as_bytes(text).end());
        found.digest = digest_of(HashAlg::sha256, found.bytes);
        found.media_type = says;
        answers.emplace_back([done = std::move(done), found] { done(found); });
    }
    std::unique_ptr<Fetch> fetch(const Place&, const Digest&, std::uint64_t, std::uint64_t, Receiver&) override {
        return nullptr;
    }
    void blob_size(const std::string&, const Digest&, OnSize) override {}
    void listing(const std::string&, const std::string&, OnListing) override {}
    void range(const Place&, const Digest&, http::ByteRange, OnRange) override {}
    [[nodiscard]] Instant rests_until() const override { return {}; }

    std::deque<std::function<void()>> answers;
    std::string says = "application/vnd.oci.image.manifest.v1+json";
};

struct MirrorNode : LoneNode {
    MirrorNode() : mirror(core, {{"quay.io", &origin}}, {.first_is_default = true}) {}
    void step() {
        for (; !origin.answers.empty(); origin.answers.pop_front()) origin.answers.front()();
        pass(10ms);
    }
    void pull(const std::string& tag) {
        std::optional<Status> there;
        mirror.want("quay.io/app", registry::Reference(tag), [&](const Status& status) { there = status; });
        for (int i = 0; i < 100 && !there; ++i) step();
        REQUIRE(there);
        REQUIRE(*there);
    }
    std::vector<repo::Row> rows_of(const std::string& tag) {
        std::optional<std::vector<repo::Row>> found;
        core.read_rows("quay.io/app", repo::Query::tag(repo::tag_key(tag)), [&](const auto& rows, bool) {
            REQUIRE(rows);
            found = *rows;
        });
        pass(10ms);
        REQUIRE(found);
        return *found;
    }
    void leap(Duration span) {
        net.time = net.time + span;
        pass(1s);
    }
    TagsOrigin origin;
    Mirror mirror;
};

}  // namespace

TEST_CASE("what is pushed is never taken for an image of another registry") {
    // my_team.io can be no host, so that its images are pushed; their rows went after a month.
    for (const std::string first : {"my_team.io", "my-team.io", "team", "localhost", "a.b", "10.0.0.1:5000", "a__b"}) {
        CHECK(repo::is_mirrored(first + "/app") == registry::is_registry_host(first));
    }
    CHECK(repo::is_mirrored("localhost@0123456789abcdef/app"));
    CHECK_FALSE(repo::is_mirrored("app"));
    for (const std::string name : {"my.team/app", "localhost/app", "quay.io/org/app"}) {
        CHECK_FALSE(repo::is_mirrored(*registry::own_repository(*registry::parse_name(name))));
    }
}

TEST_CASE("a name of the mesh's own cannot be that of a registry it mirrors") {
    // What had been pushed under it was hidden from the day on which the registry was added.
    config::Config config;
    config.upstreams.push_back({.url = "https://quay.io"});
    CHECK(mirrored_sites(config));
    config.own_names = "localhost, my.team";
    CHECK(mirrored_sites(config));
    for (const std::string wrong : {"quay.io", "my.team, quay.io", "team", "my.team:5000", "my.team/app", "*"}) {
        config.own_names = wrong;
        const auto sites = mirrored_sites(config);
        REQUIRE_FALSE(sites);
        CHECK(sites.error().what.find("own-names") != std::string::npos);
    }
}

TEST_CASE("an official image of Docker Hub is found by the name that people say") {
    LoneNode node;
    TagsOrigin origin;
    config::Config config;
    config.upstream_url = "https://registry-1.docker.io";
    REQUIRE(mirrored_sites(config));
    REQUIRE(mirrored_sites(config)->front().is_hub());
    const MirrorSite hub{.registry = "docker.io", .origin = &origin, .is_hub = true};
    const Mirror mirror(node.core, {hub, {"quay.io", &origin}}, {.first_is_default = true});
    CHECK(mirror.rows_of_default("alpine", false) == "docker.io/library/alpine");
    CHECK(mirror.rows_of({"docker.io", "alpine", {}}, false) == "docker.io/library/alpine");
    CHECK(mirror.rows_of({{}, "alpine", "registry-1.docker.io"}, false) == "docker.io/library/alpine");
    CHECK(mirror.rows_of_default("grafana/loki", false) == "docker.io/grafana/loki");
    CHECK(mirror.rows_of({"quay.io", "app", {}}, false) == "quay.io/app");
}

TEST_CASE("a manifest whose registry does not know what it sends is taken by its own word") {
    // Registries on object storage: each pull was 503.
    MirrorNode node;
    node.origin.says = "binary/octet-stream";
    node.pull("v1");
    const auto value = repo::ManifestValue::decode(node.rows_of("v1").front().value);
    REQUIRE(value);
    CHECK(value->media_type == registry::kOciManifest);
}

TEST_CASE("a cache of Docker Hub is asked for whole names, and another registry for what people say") {
    // A private one's own "app" was asked for as "library/app", and was 404.
    config::Config config;
    config.upstreams.push_back({.url = "https://hub-cache.example", .registry = "docker.io"});
    config.upstreams.push_back({.url = "https://registry.example"});
    const auto sites = mirrored_sites(config);
    REQUIRE(sites);
    CHECK(sites->at(0).is_hub());
    CHECK_FALSE(sites->at(1).is_hub());

    LoneNode node;
    TagsOrigin origin;
    const Mirror mirror(node.core, {{"registry.example", &origin}}, {.first_is_default = true});
    CHECK(mirror.rows_of_default("app", false) == "registry.example/app");
    CHECK(mirror.rows_of({"registry.example", "app", {}}, false) == "registry.example/app");
}

TEST_CASE("what is pulled now and then stays known, also when its registry is away; the rest goes") {
    MirrorNode node;
    node.pull("used");
    node.pull("old");
    const auto first = node.rows_of("used");
    REQUIRE(first.size() == 2);
    node.mirror.renew("quay.io/app", first);  // nothing to be done yet
    node.pass(10ms);
    CHECK(node.rows_of("used") == first);

    node.leap(11 * 24h);
    node.mirror.renew("quay.io/app", node.rows_of("used"));
    node.pass(10ms);
    const auto renewed = node.rows_of("used");
    REQUIRE(renewed.size() == 2);
    for (std::size_t i = 0; i < 2; ++i) {
        CHECK(renewed[i].value == first[i].value);
        CHECK(hlc_millis(renewed[i].hlc) - hlc_millis(first[i].hlc) > 10ULL * 24 * 3600 * 1000);
    }

    node.leap(20 * 24h);
    CHECK(node.rows_of("old").empty());
    CHECK(node.rows_of("used") == renewed);
}

TEST_CASE("a name that was pushed to leads to no registry, however long ago its last image was deleted") {
    // When its tombstones had gone, after a week, team/app was whatever a stranger had published under that name.
    MirrorNode node;
    Service service(node.core, {.deletes = true, .uploads = {}});
    service.set_mirror(&node.mirror);
    const auto status_of = [&](registry::Route route) {
        int status = 0;
        service.handle(std::move(route), {.loopback = true},
                       [&](ServiceAnswer said) { status = std::get<registry::Answer>(said.what).head.status; });
        for (int i = 0; i < 100 && status == 0; ++i) node.step();
        return status;
    };
    const registry::Name ours{{}, "team/app", {}};
    const Digest digest = digest_of(HashAlg::sha256, as_bytes("the last one"));
    const auto push = [&](std::string key, Bytes value) {
        node.core.write_rows("team/app", {{std::move(key), std::move(value)}}, [](Status kept) { REQUIRE(kept); });
        node.step();
    };
    SUBCASE("a blob") {
        push(repo::blob_key(digest), repo::BlobLinkValue{}.encode());
        REQUIRE(status_of(registry::DeleteBlob{ours, digest}) == 202);
    }
    SUBCASE("a manifest") {
        push(repo::manifest_key(digest), repo::ManifestValue{"a/b", 12, {}, {}, {}, std::vector<Digest>{}}.encode());
        REQUIRE(status_of(registry::DeleteManifest{ours, digest}) == 202);
    }
    for (int day = 0; day < 40; ++day) node.leap(24h);

    CHECK(status_of(registry::GetManifest{{{}, "team/other", {}}, "v1", false, {}, {}}) == 200);
    CHECK(status_of(registry::GetManifest{ours, "v1", false, {}, {}}) == 404);
    CHECK(status_of(registry::ListTags{ours, {}, {}}) == 404);
    CHECK(node.core.repo().catalog({}, 10) == std::vector<std::string>{"quay.io/team/other"});
}

TEST_CASE("while nobody can say whether a layer is private, it is taken to be") {
    // Who published a manifest with the digest of a private layer only had to ask until two owners were away.
    const auto is_private = [](LoneNode node) {
        std::optional<Result<bool>> others;
        PrivateMarks marks(node.core);
        marks.look("quay.io", digest_of(HashAlg::sha256, as_bytes("a layer")), [&](auto said) { others = said; });
        node.pass(4s);  // a new node waits for its seeds first
        REQUIRE(others);
        REQUIRE(*others);
        return **others;
    };
    CHECK_FALSE(is_private(LoneNode()));
    CHECK(is_private(LoneNode({Endpoint{"127.0.0.1", 7946}})));  // it has not met its mesh
}

TEST_CASE("a tag is not moved back by a look-up whose manifest was long in coming") {
    // Another node had written the next one meanwhile; clients that had seen that got the old one for a whole TTL.
    struct SlowManifests : TagsOrigin {
        void manifest(const std::string& name, const std::string& reference, bool head, OnManifest done) override {
            if (head) named = tag_is;
            TagsOrigin::manifest(name, named, head, [=](Result<Manifest> found) {
                if (head) found->bytes.clear();
                done(std::move(found));
            });
            fetched += reference != "v1";
            heads += head;
        }
        std::string tag_is = "old", named;
        int fetched = 0, heads = 0;
    } origin;
    LoneNode node;
    Mirror mirror(node.core, {{"quay.io", &origin}}, {.first_is_default = true});
    const auto step = [&] {
        if (!origin.answers.empty()) std::exchange(origin.answers, {}).front()();
        node.pass(10ms);
    };
    std::optional<Status> there;
    mirror.want("quay.io/app", registry::Reference("v1"), [&](const Status& status) { there = status; });
    for (int i = 0; i < 100 && origin.fetched == 0; ++i) step();
    REQUIRE(origin.fetched == 1);

    SUBCASE("it has moved") { origin.tag_is = "new"; }
    SUBCASE("the other node has only heard the same") {}
    const Digest moved = digest_of(HashAlg::sha256, as_bytes(std::string(kImageText) + origin.tag_is + "\"}}"));
    node.core.write_rows("quay.io/app", {{repo::tag_key("v1"), repo::TagValue{moved}.encode()}}, [](const Status&) {});
    for (int i = 0; i < 100 && !there; ++i) step();
    REQUIRE(there);
    std::optional<Digest> named;
    node.core.read_rows("quay.io/app", repo::Query::one(repo::tag_key("v1")), [&](const auto& rows, bool) {
        named = repo::TagValue::decode(rows->at(0).value)->manifest;
    });
    CHECK(named == moved);
    CHECK(origin.heads == (origin.tag_is == "new" ? 2 : 1));
}

TEST_CASE("a home of a manifest is one still when it has mirrored the same bytes") {
    // It told the directory that it was a cache, until its next start.
    LoneNode node;
    const Digest digest = digest_of(HashAlg::sha256, as_bytes(kImageText));
    const ByteView bytes = as_bytes(kImageText);
    node.disk.store->put_small(digest, Bytes(bytes.begin(), bytes.end()), true, store::Durability::home,
                               [](const Status&) {});
    node.core.on_pushed(digest, bytes.size());
    node.pass(1s);
    REQUIRE(node.disk.store->find(digest)->home);
    node.core.on_mirrored(digest, bytes.size());
    node.pass(1s);
    const auto holders = node.core.directory().named(node.net.time, digest);
    REQUIRE(holders.size() == 1);
    CHECK(holders[0].kind == directory::HolderKind::home);
}
