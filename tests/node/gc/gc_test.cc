// Stories of garbage: what no repository links goes after two looks a grace apart, and in doubt nothing does.
#include "node/gc/gc.h"

#include <cerrno>

#include "node/gc/ledger.h"
#include "node/service/link_release.h"
#include "node/service/service.h"
#include "repo/values.h"
#include "tests/node/rig.h"
#include "wire/node.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

Digest digest_named(std::string_view text) {
    return digest_of(HashAlg::sha256, as_bytes(text));
}

/// A node of a mesh of one that keeps some blobs for it.
struct Keeper {
    Keeper() { start(); }
    void start() {
        core = std::make_unique<Core>(net, *disk.store, core_options("lone"), Rng(1));
        core->start({});
    }
    void restart() {
        core.reset();
        disk.store.reset();
        auto opened = store::Store::open(disk.fs, disk.executor, store_options(1));
        REQUIRE(opened);
        disk.store = std::move(*opened);
        start();
    }
    void pass(Duration span) {
        const Instant end = net.time + span;
        while (net.deadline <= end) {
            net.time = std::max(net.time, net.deadline);
            net.deadline = Instant::never();
            core->on_deadline();
        }
        net.time = end;
    }
    Digest keep(std::string_view text) {
        const ByteView bytes = as_bytes(text);
        const Digest digest = digest_named(text);
        disk.store->put_small(digest, Bytes(bytes.begin(), bytes.end()), true, store::Durability::durable,
                              [](const Status& status) { REQUIRE(status); });
        core->on_pushed(digest, bytes.size());
        return digest;
    }
    void link(const Digest& digest, bool linked) {
        std::optional<Bytes> value;
        if (linked) value = repo::BlobLinkValue{7, repo::BlobLinkValue::Origin::pushed, {}}.encode();
        bool written = false;
        core->write_rows("team/app", {{repo::blob_key(digest), value}}, [&](const Status& status) {
            REQUIRE(status);
            written = true;
        });
        REQUIRE(written);
    }
    void lose(const Digest& digest) {
        const std::string hex = digest.hex();
        REQUIRE(disk.fs.unlink("/data/blobs/sha256/" + hex.substr(0, 2) + "/" + hex));
        disk.store->check_file(digest, [](bool is_here) { REQUIRE_FALSE(is_here); });
    }
    [[nodiscard]] bool here(const Digest& digest) const { return disk.store->find(digest).has_value(); }
    [[nodiscard]] bool file_here(const Digest& digest) {
        const std::string hex = digest.hex();
        return disk.fs.stat("/data/blobs/sha256/" + hex.substr(0, 2) + "/" + hex).has_value();
    }
    GcReport look(bool dry_run = false) {
        REQUIRE(core->gc().begin(dry_run));
        core->drain();
        return core->gc().report();
    }

    Disk disk{1};
    SilentNet net;
    std::unique_ptr<Core> core;
};

}  // namespace

TEST_CASE("a blob may go after two looks a grace apart, and a touch begins the grace anew") {
    GcLedger ledger(24h);
    using Verdict = GcLedger::Verdict;
    const Digest blob = digest_named("a");
    const Instant start{1};
    CHECK(ledger.unlinked(start, blob) == Verdict::waits);
    CHECK_FALSE(ledger.may_go(start, blob));
    CHECK(ledger.unlinked(start + 23h, blob) == Verdict::waits);
    CHECK(ledger.unlinked(start + 24h, blob) == Verdict::due);
    CHECK(ledger.may_go(start + 24h, blob));
    SUBCASE("somebody asks for it while it is about to go") {
        ledger.touched(start + 24h + 1s, blob);
        CHECK_FALSE(ledger.may_go(start + 24h, blob));
        CHECK(ledger.unlinked(start + 24h, blob) == Verdict::wanted);  // a look that began before counts for nothing
        CHECK(ledger.unlinked(start + 25h, blob) == Verdict::waits);
        CHECK(ledger.unlinked(start + 48h, blob) == Verdict::waits);
        CHECK(ledger.unlinked(start + 49h, blob) == Verdict::due);
    }
    SUBCASE("a repository links it meanwhile") {
        ledger.linked(blob);
        CHECK_FALSE(ledger.may_go(start + 24h, blob));
        CHECK(ledger.unlinked(start + 48h, blob) == Verdict::waits);
    }
    SUBCASE("a dry run counts for nothing") {
        const Digest other = digest_named("b");
        CHECK(ledger.judge(start, other) == Verdict::waits);
        CHECK_FALSE(ledger.since(other));
    }
}

TEST_CASE("what was pushed and is linked nowhere goes after the grace, what is linked stays") {
    Keeper node;
    const Digest loose = node.keep("pushed and never named");
    const Digest linked = node.keep("a layer");
    node.link(linked, true);
    node.pass(24h);  // looks every 3 h
    CHECK(node.file_here(loose));
    node.pass(6h + 1min);
    CHECK_FALSE(node.here(loose));
    CHECK_FALSE(node.file_here(loose));
    CHECK(node.here(linked));
    CHECK(node.core->gc().collected().blobs == 1);
    CHECK(node.disk.store->homes().size() == 1);
    node.link(linked, false);
    node.pass(24h);
    CHECK(node.here(linked));
    node.pass(6h);
    CHECK_FALSE(node.file_here(linked));
}

TEST_CASE("a restart begins the grace anew, and does not bring back what went" * doctest::test_suite("long")) {
    Keeper node;
    const Digest loose = node.keep("pushed and never named");
    node.pass(30h + 1min);
    REQUIRE_FALSE(node.here(loose));
    const Digest next = node.keep("another");
    node.pass(20h);
    node.restart();
    CHECK_FALSE(node.disk.store->find(loose));
    CHECK(node.disk.store->find(next));
    CHECK(node.disk.store->homes().size() == 1);
    CHECK_FALSE(node.core->gc().condemned(next));
    node.pass(20h);
    CHECK(node.here(next));
    node.core->gc().leave();
    CHECK(node.core->gc().begin(false).error().code == Errc::unavailable);
}

TEST_CASE("a node that is restarted every day collects its garbage all the same") {
    // The grace began anew each time, and a look needs some hours of a run before it can end one.
    Keeper node;
    const Digest loose = node.keep("pushed and never named");
    const Digest wanted = node.keep("asked for after the last start");
    node.pass(20h);
    for (int day = 0; day < 2; ++day) {
        node.core->gc().save();
        node.disk.store->close([](const Status& status) { REQUIRE(status); });
        node.restart();
        if (day == 0) node.core->touch(wanted, 7, [](bool) {});
        node.pass(7h);
    }
    CHECK_FALSE(node.here(loose));
    CHECK(node.here(wanted));
}

TEST_CASE("garbage that was linked while its home was down is looked after again" * doctest::test_suite("long")) {
    // Its home took it for garbage still, and made no copy in place of one that was lost.
    Keeper node;
    const Digest layer = node.keep("a layer");
    node.pass(20h);
    node.core->gc().save();
    node.disk.store->close([](const Status& status) { REQUIRE(status); });
    node.restart();
    CHECK_FALSE(node.core->gc().condemned(layer));
    node.link(layer, true);
    node.pass(30h);
    CHECK(node.here(layer));
}

TEST_CASE("a kill keeps nothing of a grace: somebody may have been promised a blob since") {
    Keeper node;
    const Digest loose = node.keep("pushed and never named");
    node.pass(20h);
    node.core->gc().save();
    node.disk.store->close([](const Status& status) { REQUIRE(status); });
    node.restart();
    node.restart();  // what was saved is told once
    node.pass(20h);
    CHECK(node.here(loose));
}

TEST_CASE("who pushes a blob again, or is told that it is here, keeps it for a whole grace" *
          doctest::test_suite("long")) {
    Keeper node;
    const Digest loose = node.keep("a layer");
    for (int n = 0; n < 5; ++n) {
        node.pass(20h);
        bool stamped = false;
        node.core->touch(loose, 7, [&](bool done) { stamped = done; });
        CHECK(stamped);
    }
    CHECK(node.here(loose));
    node.pass(31h);
    CHECK_FALSE(node.here(loose));
    bool stamped = true;
    node.core->touch(loose, 7, [&](bool done) { stamped = done; });
    CHECK_FALSE(stamped);  // HEAD says 404: push it
}

TEST_CASE("a client that hears that a layer is here, or mounts it, keeps it for a whole grace" *
          doctest::test_suite("long")) {
    // It leaves out the upload, and has as long as any other to push the manifest.
    Keeper node;
    const Digest layer = node.keep("a layer");
    node.pass(20h);  // found unlinked, and waits
    node.link(layer, true);
    ServiceOptions options;
    options.deletes = true;
    Service service(*node.core, options);
    registry::Route ask;
    SUBCASE("HEAD") {
        registry::GetBlob head;
        head.name.repository = "team/app";
        head.digest = layer;
        head.head = true;
        ask = head;
    }
    SUBCASE("mount") {
        registry::StartUpload mount;
        mount.name.repository = "team/other";
        mount.mount = layer;
        mount.from = "team/app";
        ask = mount;
    }
    Client client;
    client.loopback = true;
    int status = 0;
    service.handle(ask, client, [&](ServiceAnswer said) {
        status = std::get<registry::Answer>(said.what).head.status;
    });
    REQUIRE(status / 100 == 2);
    node.link(layer, false);  // before a look has seen the link
    registry::DeleteBlob unlink;
    unlink.name.repository = "team/other";
    unlink.digest = layer;
    service.handle(unlink, client, [](const ServiceAnswer&) {});
    node.pass(23h);
    CHECK(node.here(layer));
    node.pass(8h);
    CHECK_FALSE(node.here(layer));
}

TEST_CASE("a dry run says what would go and what stays, and deletes nothing") {
    Keeper node;
    const Digest old = node.keep("old garbage");
    const Digest pinned = node.keep("pinned garbage");
    node.disk.store->set_pinned(pinned, 14, true, [](const Status& status) { REQUIRE(status); });
    node.net.time = node.net.time + 1s;  // a look counts for what was not touched since it began
    node.look();
    node.net.time = node.net.time + 25h;
    const Digest fresh = node.keep("new garbage");
    for (int n = 0; n < 3; ++n) {
        const auto report = node.look(true);
        CHECK(report.whole);
        REQUIRE(report.items.size() == 3);
        for (const auto& item : report.items) {
            CHECK(item.what == (item.digest == old      ? GcItem::What::collected
                                : item.digest == pinned ? GcItem::What::pinned
                                                        : GcItem::What::wanted));
        }
        CHECK(report.collected.bytes == 11);
        CHECK(node.file_here(old));
    }
    CHECK_FALSE(node.core->gc().condemned(fresh));
    CHECK(node.look().collected.blobs == 1);
    CHECK_FALSE(node.file_here(old));
    CHECK(node.file_here(pinned));
}

TEST_CASE("a member that does not answer, as one of an older version, holds everything back") {
    Keeper node;
    const Digest loose = node.keep("a layer");
    meet(*node.core, 2);
    for (BootEpoch epoch = 2; epoch < 40; ++epoch) {  // it answers no ping, and introduces itself again and again
        REQUIRE((node.core->gc().running() || node.core->gc().begin(false)));
        node.pass(1s);
        meet(*node.core, 2, epoch);
    }
    node.pass(10s);
    const auto& report = node.core->gc().last();
    CHECK_FALSE(report.whole);
    CHECK(report.collected.blobs == 0);
    CHECK_FALSE(node.core->gc().condemned(loose));
    CHECK(node.here(loose));
}

TEST_CASE("what a member knows of stays, and one that misses two others holds all back") {
    Keeper node;
    const Digest loose = node.keep("a layer");
    meet(*node.core, 2);
    node.net.sent.clear();
    REQUIRE(node.core->gc().begin(false));
    node.core->drain();
    const auto asked = [&]() -> std::optional<wire::LinkQuery> {
        for (const auto& [to, frame] : std::exchange(node.net.sent, {})) {
            const auto message = wire::decode_node(frame);
            const auto* query = message ? std::get_if<wire::LinkQuery>(&*message) : nullptr;
            if (query != nullptr && to == peer(2)) return *query;
        }
        return std::nullopt;
    };
    const auto query = asked();
    REQUIRE(query);
    REQUIRE(query->digests == std::vector{loose});
    wire::LinkReply reply{query->request, Bytes(1), Bytes(kShardCount / 8, std::byte{0xff}), 0};
    SUBCASE("it links the blob") {
        reply.linked[0] = std::byte{1};
        node.core->on_frame(peer(2), wire::Purpose::directory, wire::encode(reply));
        CHECK(node.core->gc().report().whole);
        CHECK(node.core->gc().report().linked.blobs == 1);
        CHECK_FALSE(node.core->gc().condemned(loose));
    }
    SUBCASE("it misses two members") {
        reply.away = 2;
        node.core->on_frame(peer(2), wire::Purpose::directory, wire::encode(reply));
        CHECK_FALSE(node.core->gc().report().whole);
        CHECK(node.core->gc().report().why.find("away") != std::string::npos);
    }
    SUBCASE("it owns nothing that it may answer for") {
        reply.shards.assign(kShardCount / 8, std::byte{});
        node.core->on_frame(peer(2), wire::Purpose::directory, wire::encode(reply));
        CHECK_FALSE(node.core->gc().report().whole);
    }
    SUBCASE("it answers another question") {
        ++reply.request;
        node.core->on_frame(peer(2), wire::Purpose::directory, wire::encode(reply));
        CHECK(node.core->gc().running());
    }
    CHECK(node.here(loose));
}

TEST_CASE("members that left while this node was away are not missed once another says so") {
    // For 7 days it called them away, and nothing was collected in the whole mesh; nobody could start them again.
    Keeper node;
    node.keep("a layer");
    const Endpoint there{"10.0.0.7", 1};
    for (unsigned n : {7U, 8U}) node.core->gc().remember_missed(peer(n), "gone", 1h, there);
    meet(*node.core, 2);
    const auto away = [&](std::vector<wire::Departure> left) {
        node.net.sent.clear();
        const wire::LinkQuery query{1, {digest_of(HashAlg::sha256, {})}, std::move(left)};
        node.core->on_frame(peer(2), wire::Purpose::directory, wire::encode(query));
        for (const auto& [to, frame] : node.net.sent) {
            const auto message = wire::decode_node(frame);
            if (const auto* reply = message ? std::get_if<wire::LinkReply>(&*message) : nullptr) return reply->away;
        }
        return std::uint64_t{99};
    };
    CHECK(away({}) == 2);
    CHECK(away({{peer(2), 1}}) == 2);
    CHECK(away({{peer(8), 1}, {peer(7), 1}}) == 0);
    // One that came back after that, and died, knows what nobody else does.
    node.pass(1s);
    meet(*node.core, 3, 5);
    node.pass(30s);  // it answers no ping
    const std::uint64_t before = away({});
    CHECK(away({{peer(3), 4}}) == before);
    CHECK(away({{peer(3), 5}}) == before - 1);
}

TEST_CASE("who came back after it had left, and died, is missed over restarts of this node") {
    // Its last life was forgotten: that it left in an earlier one was believed, and what it knew was not waited for.
    Keeper node;
    meet(*node.core, 3, 5);
    node.pass(30s);  // it answers no ping
    for (const Duration away : {1s, 1s, 300s, 1s}) {  // a candidate still, and not any more
        CAPTURE(away.count());
        node.pass(away);
        node.core->stop();
        node.restart();
        node.core->gc().on_left({{peer(3), 4}});
        REQUIRE(node.core->gc().missed().contains(peer(3)));
        CHECK(node.core->gc().missed().at(peer(3)).epoch == 5);
    }
    node.core->gc().on_left({{peer(3), 5}});
    CHECK(node.core->gc().missed().empty());
}

TEST_CASE("a home that lost the bytes for good gives up its row like garbage, but not of what is linked or pinned" *
          doctest::test_suite("long")) {
    // It asked for them for ever, warned for ever, and could not leave.
    Keeper node;
    const Digest loose = node.keep("pushed and never named");
    const Digest linked = node.keep("a layer");
    const Digest pinned = node.keep("a pinned layer");
    node.link(linked, true);
    node.disk.store->set_pinned(pinned, 14, true, [](const Status& status) { REQUIRE(status); });
    node.pass(1h);
    for (const Digest& digest : {loose, linked, pinned}) node.lose(digest);
    REQUIRE(node.core->homes().wanted_back() == 3);
    node.pass(24h);
    CHECK(node.core->homes().wanted_back() == 3);  // the grace, as for bytes that are here
    SUBCASE("it is given up") {
        node.pass(6h);
        CHECK(node.core->homes().wanted_back() == 2);
        CHECK(node.core->homes().under_replicated() == 2);
        CHECK_FALSE(node.disk.store->kept(loose));
        CHECK(node.core->gc().collected().blobs == 1);
        CHECK(node.core->gc().collected().bytes == 0);  // no room came free
        node.restart();
        CHECK(node.core->homes().wanted_back() == 2);
        CHECK(node.disk.store->homes().size() == 2);
        node.link(linked, false);
        node.pass(31h);
        CHECK(node.core->homes().wanted_back() == 1);
        CHECK(node.disk.store->kept(pinned));
    }
    SUBCASE("a dry run says so and gives up nothing") {
        node.net.time = node.net.time + 4h;  // before its own look
        const auto report = node.look(true);
        REQUIRE(report.items.size() == 2);
        for (const auto& item : report.items) {
            CHECK(item.what == (item.digest == pinned ? GcItem::What::pinned : GcItem::What::collected));
        }
        CHECK(node.core->homes().wanted_back() == 3);
    }
    SUBCASE("somebody asks for it: the grace begins anew") {
        node.core->gc().touched(loose);
        node.pass(20h);
        CHECK(node.core->homes().wanted_back() == 3);
    }
    SUBCASE("a member asks it to keep the blob, and it fetches") {
        meet(*node.core, 2);
        node.core->on_frame(peer(2), wire::Purpose::directory, wire::encode(wire::HomeRequest{7, loose, 22}));
        CHECK_FALSE(node.core->homes().lost(loose));
    }
    SUBCASE("its bytes come back before it is given up") {
        const ByteView bytes = as_bytes("pushed and never named");
        node.disk.store->put_small(loose, Bytes(bytes.begin(), bytes.end()), false, store::Durability::durable,
                                   [](const Status& status) { REQUIRE(status); });
        CHECK_FALSE(node.core->homes().lost(loose));
        node.net.time = node.net.time + 4h;  // a home that is being made whole is not collected in the middle of it
        CHECK(node.look().wanted.blobs == 1);
        CHECK(node.here(loose));
    }
}

TEST_CASE("a home that lost its bytes is given up later when the disk has no room for it now" *
          doctest::test_suite("long")) {
    // The row went at the next try and nobody was told: the node asked for the bytes for ever, and could not leave.
    Keeper node;
    const Digest loose = node.keep("pushed and never named");
    node.pass(1h);
    node.lose(loose);
    node.pass(24h);
    REQUIRE(node.core->homes().wanted_back() == 1);
    node.disk.fs.fail_write_of("/data/meta.db", ENOSPC);
    node.pass(6h);
    CHECK(node.core->homes().wanted_back() == 1);
    CHECK(node.disk.store->homes().size() == 1);
    node.disk.fs.clear_faults();
    node.pass(6h);
    CHECK(node.core->homes().wanted_back() == 0);
    CHECK(node.disk.store->homes().empty());
}

TEST_CASE("who cannot learn which blobs a manifest leaves behind is told so, and does not take them for nobody's") {
    // The manifest was deleted all the same, and its links stayed for ever, with their blobs.
    Keeper node;
    meet(*node.core, 2);
    meet(*node.core, 3);  // both own some of the repositories, and are silent
    repo::ManifestValue value;
    value.blobs = {digest_named("a layer")};
    std::optional<Status> known;
    for (int n = 0; n < 20 && (!known || *known); ++n) {  // one that this node does not answer for by itself
        known.reset();
        const repo::Row row{"team/app" + std::to_string(n), "m/x", value.encode(), 1, {}, false};
        LinkRelease::start(*node.core, {}, LinkRelease::When::before, row, digest_named("a manifest"),
                           [&](const LinkRelease::Released& released) { known = released.known; });
        node.pass(5s);
        REQUIRE(known);
    }
    REQUIRE_FALSE(*known);
    CHECK(known->error().code == Errc::unavailable);
}
