// Uploads that cannot go on: nobody writes to them any more, or the node that holds them is gone.
#include "node/service/service.h"
#include "tests/node/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

TEST_CASE("an upload that stands still for an hour goes with its file") {
    // Clients die in the middle of pushes every day: their bytes would fill the store.
    LoneNode node;
    Service service(node.core, {});
    registry::StartUpload start;
    start.name.repository = "team/app";
    Client client;
    client.loopback = true;
    int status = 0;
    service.handle(start, client, [&](ServiceAnswer said) {
        status = std::get<registry::Answer>(said.what).head.status;
    });
    node.pass(1s);
    REQUIRE(status == 202);
    REQUIRE(node.disk.store->totals().uploads == 1);
    node.pass(58min);
    service.on_deadline();
    CHECK(node.disk.store->totals().uploads == 1);
    node.pass(2min);
    service.on_deadline();
    CHECK(node.disk.store->totals().uploads == 0);
}

TEST_CASE("an upload whose PATCH is both too long and broken is over") {
    // Its bytes stayed in the file and were not counted: that way a blob grew beyond all limits.
    LoneNode node;
    Service service(node.core, {});
    Client client;
    client.loopback = true;
    std::optional<ServiceAnswer> answer;
    const auto note = [&](ServiceAnswer said) { answer = std::move(said); };
    registry::StartUpload start;
    start.name.repository = "team/app";
    service.handle(start, client, note);
    node.pass(1s);
    registry::PatchUpload patch;
    patch.name = start.name;
    patch.id = std::get<registry::Answer>(answer->what).head.headers.get("Docker-Upload-UUID");
    patch.content_range = http::ByteRange{0, 0};
    service.handle(patch, client, note);
    node.pass(1s);
    std::get<UploadBody>(answer->what).end(1000, fail(Errc::protocol, "a bad chunk"), [](const ServiceAnswer&) {});
    node.pass(1s);
    CHECK(node.disk.store->totals().uploads == 0);
}

TEST_CASE("an upload whose node is gone is unknown to the others, and the client begins again") {
    // 503 would have it repeat the request for as long as it has patience.
    LoneNode node;
    ServiceOptions options;
    Service service(node.core, options);
    registry::UploadId id;
    id.owner = peer(2);
    registry::PatchUpload patch;
    patch.name.repository = "team/app";
    patch.id = registry::make_upload_id(id, options.upload_key, "team/app");
    Client client;
    client.loopback = true;
    const auto ask = [&] {
        std::optional<ServiceAnswer> answer;
        service.handle(patch, client, [&](ServiceAnswer said) { answer = std::move(said); });
        REQUIRE(answer);
        return std::move(answer->what);
    };
    const auto is_unknown = [&] {
        const auto what = ask();
        const auto* answer = std::get_if<registry::Answer>(&what);
        REQUIRE(answer != nullptr);
        CHECK(answer->head.status == 404);
        CHECK(answer->body.contains("BLOB_UPLOAD_UNKNOWN"));
        CHECK(answer->body.contains("start again"));
    };
    is_unknown();  // never met
    wire::Join join;
    join.self.subject.id = join.self.from = peer(2);
    join.self.subject.boot_epoch = 1;
    join.self.subject.name = "peer2";
    join.self.subject.gossip = {"10.0.1.1", 7002};
    join.self.subject.http = {"10.0.1.1", 5000};
    node.core.on_frame(peer(2), wire::Purpose::gossip, wire::encode(wire::GossipMessage{join, {}}));
    CHECK(std::holds_alternative<ProxyTo>(ask()));
    node.pass(60s);  // it answers no probe
    is_unknown();
}

TEST_CASE("who took a push says that it keeps the blob with its first word") {
    // A cached copy until another row was written: Docker asked another node for the layer that was just accepted, and
    // that one heard of no home, and said 404.
    LoneNode node;
    meet(node.core, 2);
    const std::string text = "a layer";
    const Digest digest = digest_of(HashAlg::sha256, as_bytes(text));
    Service service(node.core, {});
    Client client;
    client.loopback = true;
    registry::StartUpload start;
    start.name.repository = "team/app";
    start.digest = digest;
    service.handle(start, client, [&](ServiceAnswer said) {
        auto* body = std::get_if<UploadBody>(&said.what);
        REQUIRE(body != nullptr);
        auto block = BlockPool::create(4096, 1)->try_take();
        std::ranges::copy(as_bytes(text), block.room().begin());
        block.set_filled(text.size());
        node.disk.store->append(body->upload, std::move(block), [](const Status& status) { REQUIRE(status); });
        body->end(text.size(), {}, [](const ServiceAnswer&) {});
    });
    REQUIRE(node.disk.store->find(digest));
    CHECK(node.disk.store->find(digest)->home);
}
