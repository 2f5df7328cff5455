// What clients are given while two of the three owners of some rows do not answer (docs/decisions/0087).
#include "node/mirror/mirror.h"
#include "node/service/service.h"
#include "tests/node/downloads/outside_rig.h"
#include "wire/repo.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// A node among many, whose owners are played here. They take no write.
struct OwnersAway : LoneNode {
    static constexpr const char* kOurs = "team/app";
    static constexpr const char* kTheirs = "quay.io/team/app";
    static constexpr const char* kMarks = "private@";

    OwnersAway() : mirror(core, {{"quay.io", &origin}}, {.first_is_default = true}), service(core, {.uploads = {}}) {
        for (unsigned n = 2; n <= 60; ++n) meet(core, n);
    }
    void add(const std::string& repository, std::string key, Bytes value) {
        rows.push_back({repository, std::move(key), std::move(value), net.wall_ms() << 16U, peer(2), false});
    }
    void add_image(const std::string& repository) {
        add(repository, repo::blob_key(layer), repo::BlobLinkValue{.size = 5, .scope = {}, .manifest = image}.encode());
        add(repository, repo::manifest_key(image), repo::ManifestValue{"application/json", 9, {}, {}, {}}.encode());
        add(repository, repo::tag_key("v1"), repo::TagValue{image}.encode());
    }
    void answer(const NodeId& owner, const wire::RepoGet& get) {
        const auto& owners = core.repo().owners(get.repository);
        const auto few = answering.find(get.repository.starts_with(kMarks) ? kMarks : get.repository);
        if (few != answering.end() && std::ranges::find(owners, owner) - owners.begin() >= few->second) return;
        wire::RepoGetReply reply{.request = get.request};
        for (const repo::Row& row : rows) {
            const bool asked = row.repository == get.repository && (get.range || row.key == get.key);
            if (asked && reply.rows.empty()) reply.rows.push_back(row);
        }
        core.on_frame(owner, wire::Purpose::directory, wire::encode(wire::RepoMessage{reply}));
    }
    void grant(const NodeId& owner, const wire::Frame& frame) {
        const auto message = wire::decode_directory(frame);
        const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
        if (ask == nullptr || ask->done) return;
        const wire::LeaseReply reply{ask->request, ask->subject, core.gossip().self().id};
        core.on_frame(owner, wire::Purpose::directory, wire::encode(reply));
    }
    int status_of(registry::Route route) {
        int status = 0;
        const Instant begin = core.now();
        service.handle(std::move(route), {.loopback = true}, [&](const ServiceAnswer& said) {
            const auto* blob = std::get_if<BlobAnswer>(&said.what);
            status = blob != nullptr ? blob->plan.head.status : std::get<registry::Answer>(said.what).head.status;
            size = blob != nullptr ? blob->size : 0;
        });
        for (int i = 0; i < 3000 && status == 0; ++i, pass(10ms)) {
            before_frames();
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_repo(frame);
                if (const auto* get = message ? std::get_if<wire::RepoGet>(&*message) : nullptr) answer(to, *get);
                grant(to, frame);
            }
            for (unsigned n = 2; n <= 60 && i % 50 == 0; ++n) keep_alive(core, n);
        }
        REQUIRE(status != 0);
        took = core.now() - begin;
        return status;
    }
    int get_layer() { return status_of(registry::GetBlob{name, layer, false, {}, {}}); }
    int head_of(registry::Reference manifest) { return status_of(registry::GetManifest{name, manifest, true, {}, {}}); }

    const registry::Name name{{}, kOurs, {}};
    const Digest layer = digest_of(HashAlg::sha256, as_bytes("layer"));
    const Digest image = digest_of(HashAlg::sha256, as_bytes("manifest"));
    std::vector<repo::Row> rows;
    std::map<std::string, std::ptrdiff_t> answering;  // owners, by repository; else all three
    std::function<void()> before_frames = [] {};
    SizesOrigin origin{std::uint64_t{7}};
    Mirror mirror;
    Service service;
    std::uint64_t size = 0;
    Duration took{};
};

}  // namespace

TEST_CASE_FIXTURE(OwnersAway, "a pushed image is pulled by its digest with one owner, but not by its tag") {
    SUBCASE("without a mirror") {}
    SUBCASE("with one") { service.set_mirror(&mirror); }
    add_image(kOurs);
    answering[kOurs] = 1;
    CHECK(get_layer() == 200);
    CHECK(took < 300ms);
    CHECK(head_of(image) == 200);
    CHECK(head_of("v1") == 503);
    CHECK(status_of(registry::GetBlob{name, layer, true, {}, {}}) == 503);  // who pushes would leave it out
    CHECK(origin.asked == 0);
}

TEST_CASE_FIXTURE(OwnersAway, "so is a mirrored one, without a word to its registry") {
    service.set_mirror(&mirror);
    add_image(kTheirs);
    SUBCASE("one owner of its rows answers") { answering[kTheirs] = 1; }
    SUBCASE("one of those who know whether the name was pushed to") { answering[kOurs] = 1; }
    CHECK(get_layer() == 200);
    CHECK(took < 500ms);
    CHECK(head_of(image) == 200);
    CHECK(origin.asked == 0);
}

TEST_CASE_FIXTURE(OwnersAway, "a name that may have been pushed to is not told to a registry") {
    service.set_mirror(&mirror);
    SUBCASE("one owner knows of no push, and it was never mirrored") { answering[kOurs] = 1; }
    SUBCASE("or with other layers") {
        add(kTheirs, repo::tag_key("v0"), repo::TagValue{}.encode());
        answering[kOurs] = 1;
    }
    SUBCASE("it was mirrored, and no owner answers") {
        add_image(kTheirs);
        answering[kOurs] = 0;
    }
    CHECK(get_layer() == 503);
    CHECK(head_of(image) == 503);
    CHECK(origin.asked == 0);
}

TEST_CASE_FIXTURE(OwnersAway, "where it cannot be told whether a layer is private, the registry's word does") {
    // That it could not be written down made it 503.
    service.set_mirror(&mirror);
    add_image(kTheirs);
    answering[kMarks] = 1;
    SUBCASE("it has the layer") {
        CHECK(get_layer() == 200);
        CHECK(took < 300ms);
    }
    SUBCASE("it has not") {
        origin.says = fail(Errc::not_found, "no such blob");
        CHECK(get_layer() == 404);
    }
    CHECK(origin.asked > 0);
}

TEST_CASE_FIXTURE(OwnersAway, "and so it does for a layer whose row is not to be had") {
    service.set_mirror(&mirror);
    SUBCASE("no owner answers") { answering[kTheirs] = 0; }
    SUBCASE("the one that does has none") { answering[kTheirs] = 1; }
    SUBCASE("it cannot be written") {}
    CHECK(get_layer() == 200);
    CHECK(size == 7);
    const int asked = origin.asked;
    CHECK(get_layer() == 200);
    CHECK(origin.asked == asked);
    origin.says = fail(Errc::not_found, "no such blob");
    pass(11s);
    CHECK(get_layer() == 404);
}

TEST_CASE_FIXTURE(OwnersAway, "a layer that no manifest has named does not wait for owners that hang") {
    // All nodes stood for 5 to 6 s, until those were taken for dead.
    service.set_mirror(&mirror);
    SUBCASE("they hang before it is asked for") { answering[kTheirs] = 1; }
    SUBCASE("from when its row is written") {
        before_frames = [&] {
            if (origin.asked > 0) answering[kTheirs] = 1;
        };
    }
    CHECK(get_layer() == 200);
    CHECK(size == 7);
    CHECK(took < 500ms);
}

TEST_CASE_FIXTURE(OwnersAway, "where it is this node's jam that hides them, the registry is asked again") {
    service.set_mirror(&mirror);
    answering[kTheirs] = 1;
    origin.says = fail(Errc::network, "cannot connect");
    hear_suspicion(core);
    before_frames = [&] {
        if (origin.asked > 0) origin.says = std::uint64_t{7};
    };
    CHECK(get_layer() == 200);
    CHECK(origin.asked == 2);
}

TEST_CASE_FIXTURE(OwnersAway, "owners that are just slow to write are waited for, or all would ask the registry") {
    service.set_mirror(&mirror);
    CHECK(get_layer() == 200);
    CHECK(took >= 5s);
}

TEST_CASE_FIXTURE(OwnersAway, "a plain name that was the registry's a moment ago stays so for its next layers") {
    // Of eight fan-outs without a manifest that lost a quarter of their nodes, two ended with 503.
    service.set_mirror(&mirror);
    const Digest next = digest_of(HashAlg::sha256, as_bytes("next"));
    const auto get_next = [&] { return status_of(registry::GetBlob{name, next, false, {}, {}}); };
    REQUIRE(get_layer() == 200);
    const int asked = origin.asked;
    answering[kOurs] = 1;
    SUBCASE("the registry has it") { CHECK(get_next() == 200); }
    SUBCASE("that it has not is no 404: the two may know of a push") {
        origin.says = fail(Errc::not_found, "no such blob");
        CHECK(get_next() == 503);
        CHECK(origin.asked > asked);
    }
    SUBCASE("but it is when they were only late, and know of none; and what they know of is given") {
        origin.says = fail(Errc::not_found, "no such blob");
        bool was_pushed = false;
        SUBCASE("no push") {}
        SUBCASE("a push") { was_pushed = true; }
        before_frames = [&] {
            if (origin.asked == asked || answering.erase(kOurs) == 0 || !was_pushed) return;
            add(kOurs, repo::blob_key(next), repo::BlobLinkValue{.size = 5, .scope = {}}.encode());
        };
        CHECK(get_next() == (was_pushed ? 200 : 404));
        CHECK(origin.asked > asked);
    }
    SUBCASE("not for another name that means the same at the registry") {
        Mirror hub(core, {{.registry = "docker.io", .origin = &origin, .is_hub = true}}, {.first_is_default = true});
        service.set_mirror(&hub);
        REQUIRE(status_of(registry::GetBlob{{{}, "library/app", {}}, layer, false, {}, {}}) == 200);
        const int before = origin.asked;
        answering["app"] = 1;
        CHECK(status_of(registry::GetBlob{{{}, "app", {}}, next, false, {}, {}}) == 503);
        CHECK(origin.asked == before);
    }
    SUBCASE("not once an owner has told of a push") {
        add_image(kOurs);
        REQUIRE(get_layer() == 200);
        rows.clear();  // another one answers in its place, and has missed that
        CHECK(get_next() == 503);
        CHECK(origin.asked == asked);
    }
    SUBCASE("nor when no owner answers") {
        answering[kOurs] = 0;
        CHECK(get_next() == 503);
        CHECK(origin.asked == asked);
    }
}
