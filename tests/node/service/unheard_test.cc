// What clients are answered by a node whose words reach owners and registries late, or not at all.
#include "node/mirror/mirror.h"
#include "node/service/service.h"
#include "tests/node/downloads/outside_rig.h"
#include "wire/repo.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

struct Unheard : LoneNode {
    Unheard() : mirror(core, {{"quay.io", &origin}}, {.first_is_default = true}), service(core, {.uploads = {}}) {}
    void meet_owners() {
        for (unsigned n = 2; n <= 9; ++n) meet(core, n);
    }
    void ask(registry::Route route) {
        service.handle(std::move(route), {.loopback = true},
                       [this](ServiceAnswer said) { status = std::get<registry::Answer>(said.what).head.status; });
    }
    void ask_for_blob() { ask(registry::GetBlob{name, layer, false, {}, {}}); }
    /// What was asked of the owners so far is lost; from now on they answer that they have no rows.
    void be_heard_by_owners() {
        net.sent.clear();
        for (int i = 0; i < 300 && status == 0; ++i, pass(10ms)) {
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_repo(frame);
                const auto* get = message ? std::get_if<wire::RepoGet>(&*message) : nullptr;
                if (get == nullptr) continue;
                wire::RepoGetReply none;
                none.request = get->request;
                core.on_frame(to, wire::Purpose::directory, wire::encode(wire::RepoMessage{none}));
            }
        }
    }

    const registry::Name name{{}, "team/app", {}};
    const Digest layer = digest_of(HashAlg::sha256, as_bytes("layer"));
    SizesOrigin origin{fail(Errc::network, "cannot connect")};
    Mirror mirror;
    Service service;
    int status = 0;
};

}  // namespace

TEST_CASE_FIXTURE(Unheard, "a name of which the owners said nothing is not taken for one that was pushed to") {
    // It was, and when they answered the next question an image of the mirrored registry was 404.
    service.set_mirror(&mirror);
    meet_owners();
    SUBCASE("a manifest") { ask(registry::GetManifest{name, "v1", false, {}, {}}); }
    SUBCASE("a blob") { ask_for_blob(); }
    SUBCASE("its tags") { ask(registry::ListTags{name, {}, {}}); }
    pass(2100ms);
    be_heard_by_owners();
    CHECK(status == 503);
}

TEST_CASE_FIXTURE(Unheard, "the question for a client's blob is asked again by a node that has just sent chunks") {
    meet_owners();
    int expected = 503;
    SUBCASE("it has not") {}
    SUBCASE("it has") {
        core.on_serve_end(peer(2), 1, true);
        expected = 404;  // the owners' word
    }
    SUBCASE("its first one has not ended") {
        const Bytes blob(1000);
        const Digest digest = digest_of(HashAlg::sha256, blob);
        disk.store->put_small(digest, blob, true, store::Durability::home, [](const Status& kept) { REQUIRE(kept); });
        core.on_transfer(peer(2), wire::GetChunk{1, digest, blob.size(), 0});
        expected = 404;
    }
    ask_for_blob();
    pass(2100ms);
    be_heard_by_owners();
    CHECK(status == expected);
}

TEST_CASE_FIXTURE(Unheard, "it is asked again for as long as the members suspect the node, and 100 s at most") {
    // At 100 kbit/s the queue of its uplink was full for more than 30 s, or before its first chunk had ended.
    meet_owners();
    const auto jam = [&](int seconds) {
        for (int second = 0; second < seconds; ++second, pass(1s)) {
            hear_suspicion(core);
            for (unsigned n = 2; n <= 9; ++n) keep_alive(core, n);
        }
    };
    ask_for_blob();
    jam(60);
    REQUIRE(status == 0);
    SUBCASE("the jam ends") {
        be_heard_by_owners();
        CHECK(status == 404);
    }
    SUBCASE("it does not") {
        jam(43);
        CHECK(status == 503);
    }
}

TEST_CASE_FIXTURE(Unheard, "a mirror that the members suspect asks its registry again before it says 503") {
    // With a hundredth of its uplink it failed its client's pull, which had no better road to the registry.
    service.set_mirror(&mirror);
    SUBCASE("a sound one says so at once") {
        ask_for_blob();
        pass(1s);
        CHECK(status == 503);
    }
    SUBCASE("what the registry has answered is no sign of a jam") {
        hear_suspicion(core);
        origin.says = fail(Errc::unavailable, "too many requests from here");
        ask_for_blob();
        pass(1s);
        CHECK(status == 503);
    }
    SUBCASE("no more than 256 requests wait") {
        hear_suspicion(core);
        for (int i = 0; i < 256; ++i) ask_for_blob();
        pass(1s);
        REQUIRE(status == 0);
        ask_for_blob();
        pass(100ms);
        CHECK(status == 503);
    }
    SUBCASE("none waits for a node that stops") {
        hear_suspicion(core);
        ask_for_blob();
        pass(1s);
        service.set_draining("stopping");
        pass(2s);
        CHECK(status == 503);
    }
    SUBCASE("the jam ends") {
        SUBCASE("no connection was made") {}
        SUBCASE("the registry was passed over for its silence") { origin.says.error().code = Errc::timeout; }
        hear_suspicion(core);
        ask_for_blob();
        pass(20s);
        REQUIRE(status == 0);
        origin.says = fail(Errc::not_found, "no such blob");
        pass(8s);
        CHECK(status == 404);  // the registry's word
    }
    SUBCASE("it does not") {
        hear_suspicion(core);
        ask_for_blob();
        for (int second = 0; second < 103; ++second, pass(1s)) hear_suspicion(core);
        CHECK(status == 503);
        CHECK(origin.asked <= 52);
    }
}

TEST_CASE_FIXTURE(Unheard, "so it does for a layer that a manifest names, when nobody says whether that is private") {
    service.set_mirror(&mirror);
    const std::string mirrored = *mirror.rows_of_default(name.repository, false);
    const repo::BlobLinkValue link{5, repo::BlobLinkValue::Origin::upstream_public, {}, Digest{}};
    const std::string key = repo::blob_key(layer);
    std::vector<repo::Row> rows;
    core.write_rows(mirrored, {{key, link.encode()}}, [&](const Status&) {
        core.read_rows(mirrored, repo::Query::one(key), [&](auto found, bool) { rows = found.value(); });
    });
    pass(100ms);
    REQUIRE(rows.size() == 1);
    meet_owners();
    const auto jam = [&](int seconds) {  // in which the owners of the repository alone are heard
        for (int step = 0; step < 10 * seconds; ++step, pass(100ms)) {
            if (step % 10 == 0) hear_suspicion(core);
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_repo(frame);
                const auto* get = message ? std::get_if<wire::RepoGet>(&*message) : nullptr;
                if (get == nullptr || get->repository.starts_with("private@")) continue;
                wire::RepoGetReply reply{.request = get->request};
                if (get->repository == mirrored) reply.rows = rows;
                core.on_frame(to, wire::Purpose::directory, wire::encode(wire::RepoMessage{reply}));
            }
        }
    };
    ask_for_blob();
    jam(1);
    REQUIRE(origin.asked == 0);  // it has the row
    jam(6);
    REQUIRE(origin.asked > 0);
    REQUIRE(status == 0);
    origin.says = fail(Errc::not_found, "no such blob");
    jam(8);
    CHECK(status == 404);
}
