// What survives a loss of power a moment after a promise, a full store, and a node that leaves.
#include <doctest/doctest.h>

#include "tests/sim/losses_story.h"
#include "tests/sim/service_client.h"
#include "tests/sim/small_mesh.h"
#include "tests/sim/striker.h"
#include "tests/support/seeds.h"

namespace fastreg::sim {

namespace {

/// A kernel writes what is cached in any order. Here it was the index and the names of files; of their bytes none yet.
Status write_back_index(SimNode& node) {
    auto& fs = node.fs();
    const std::string dir = kDataDir;
    for (const char* name : {"/cache.db", "/cache.db-wal"}) {
        FR_TRY_ASSIGN(const auto file, fs.open(dir + name, store::OpenMode::write));
        FR_TRY(file->fdatasync());
    }
    std::vector<std::string> names = {dir, dir + "/partial"};
    for (const auto alg : {HashAlg::sha256, HashAlg::sha512}) {
        const std::string shelves = dir + "/blobs/" + std::string(name_of(alg));
        FR_TRY_ASSIGN(const auto entries, fs.list(shelves));
        for (const auto& entry : entries) names.push_back(shelves + "/" + entry.name);
    }
    for (const auto& name : names) FR_TRY(fs.fsync_dir(name));
    return {};
}

}  // namespace

Broken power_goes_after_a_tag(std::uint64_t seed) {
    SmallMesh mesh(seed, 3);
    if (!mesh.start_all()) return "a node does not start";
    for (auto& node : mesh.nodes) node->executor().set_slow(true);
    bool struck = false;
    mesh.clients.on_next_promise([&] {
        struck = true;
        for (auto& node : mesh.nodes) node->power_cut();
    });
    mesh.tag(seed % 3, 5s);
    if (!struck) return "the tag is not acknowledged";
    for (auto& node : mesh.nodes) {
        if (!node->start({mesh.nodes[0]->gossip(), mesh.nodes[1]->gossip()})) return "a node does not start again";
    }
    mesh.world.run_for(20s);
    const bool all = mesh.seen() == 3;
    if (!mesh.world.failure() && !all) return "an acknowledged tag is gone: " + mesh.unseen;
    return mesh.world.failure();
}

/// Two copies, of which the second is all that is left.
Broken pusher_is_lost_and_power_goes(std::uint64_t seed) {
    SmallMesh mesh(seed, 4);
    if (!mesh.start_all()) return "a node does not start";
    // What a disk was not waited for is not on it yet.
    for (const std::size_t i : {1U, 2U, 3U}) mesh.nodes[i]->executor().set_slow(true);
    if (!mesh.push(0)) return "the push is not acknowledged";
    for (auto& node : mesh.nodes) node->power_cut();
    mesh.nodes[0]->wipe();
    for (auto& node : mesh.nodes) {
        if (!node->start({mesh.nodes[1]->gossip(), mesh.nodes[2]->gossip()})) return "a node does not start again";
    }
    mesh.world.run_for(20s);
    const bool all = mesh.pull_all(3);
    if (!mesh.world.failure() && !all) return "an acknowledged image is gone";
    return mesh.world.failure();
}

Broken power_goes_after_a_pull(std::uint64_t seed) {
    SmallMesh mesh(seed, 3, 1);  // the pusher has the one copy that others pull
    if (!mesh.start_all()) return "a node does not start";
    for (int image = 0; image < 4; ++image) {
        if (!mesh.push(0)) return "the push is not acknowledged";
        for (const std::size_t i : {1U, 2U}) {
            mesh.nodes[i]->executor().set_slow(true);
            if (!mesh.pull_all(i, 1ms)) return mesh.world.failure() ? mesh.world.failure() : "a node cannot pull";
            mesh.world.run_for(std::chrono::milliseconds(mesh.world.rng.below(40)));
            if (!write_back_index(*mesh.nodes[i])) return "a disk does not write";
            mesh.nodes[i]->power_cut();  // before its copies are synced
            if (!mesh.nodes[i]->start({mesh.nodes[0]->gossip()})) return "a node does not start again";
            mesh.world.run_for(10s);
            if (!mesh.pull_all(i) && !mesh.world.failure()) return "a node cannot pull again";
        }
    }
    return mesh.world.failure();
}

Broken power_goes_during_a_pull(std::uint64_t seed) {
    SmallMesh mesh(seed, 3, 1, 300'000);
    if (!mesh.start_all()) return "a node does not start";
    mesh.clients.rush(0);  // one blob of 24 chunks, 3 MiB, which the others pull
    mesh.world.run_for(4s);
    for (int time = 0; time < 3 && !mesh.world.failure(); ++time) {
        for (const std::size_t i : {1U, 2U}) {
            if (!write_back_index(*mesh.nodes[i])) return "a disk does not write";
            mesh.nodes[i]->power_cut();
            if (!mesh.nodes[i]->start({mesh.nodes[0]->gossip()})) return "a node does not start again";
        }
        mesh.world.run_for(4s);
        for (const std::size_t i : {1U, 2U}) {
            mesh.clients.pull(i, 0, 0, mesh.clients.blobs()[0].bytes.size(), [](bool) {});
        }
        mesh.world.run_for(4s);
    }
    for (const std::size_t i : {1U, 2U}) {
        if (!mesh.pull_all_at_last(i) && !mesh.world.failure()) return "a node cannot pull after all";
    }
    return mesh.world.failure();
}

/// One copy of everything. A node with hardly any room pulls what others have.
Broken full_store_pulls(std::uint64_t seed) {
    SmallMesh mesh(seed, 3, 1);
    if (!mesh.start_all()) return "a node does not start";
    std::size_t own = 0;
    for (int image = 0; image < 3; ++image) {
        if (!mesh.push(0)) return "a push is not acknowledged";
        own = mesh.clients.blobs().size();
    }
    for (int image = 0; image < 6; ++image) {
        if (!mesh.push(1)) return "a push is not acknowledged";
    }
    SimNode& tight = *mesh.nodes[0];
    const std::uint64_t room = tight.store().totals().used_bytes() + 450'000;
    tight.store_max_bytes = room;
    tight.crash();
    if (!tight.start({mesh.nodes[1]->gossip()})) return "a node does not start again";
    mesh.world.run_for(5s);
    for (std::size_t blob = own; blob < mesh.clients.blobs().size(); ++blob) {
        mesh.clients.pull(0, blob, 0, mesh.clients.blobs()[blob].bytes.size(), [](bool) {});
        for (int step = 0; step < 20 && !mesh.world.failure(); ++step) {
            mesh.world.run_for(25ms);
            if (tight.store().totals().used_bytes() > room) return "a store takes more than it may";
        }
        // Each alone fits, once the copies before it have gone.
        if (!mesh.world.failure() && !tight.store().find(mesh.clients.blobs()[blob].digest)) {
            return "a store full of cached copies keeps no other";
        }
    }
    for (std::size_t blob = 0; blob < own; ++blob) {
        if (!tight.store().find(mesh.clients.blobs()[blob].digest)) return "a home made room for a cached copy";
    }
    return mesh.world.failure();
}

/// One copy of everything, and its holder leaves as it should.
Broken only_holder_leaves(std::uint64_t seed) {
    SmallMesh mesh(seed, 4, 1);
    if (!mesh.start_all()) return "a node does not start";
    for (int image = 0; image < 8; ++image) {
        if (!mesh.push(0)) return "the push is not acknowledged";
    }
    SimNode& leaver = *mesh.nodes[0];
    mesh.network.set_rate(0, 250'000);  // its copies take longer than the process does to end
    if (!leaver.core().hand_off()) return "a node does not hand off";
    for (int step = 0; step < 600 && !leaver.core().handoff().done(); ++step) mesh.world.run_for(100ms);
    if (!leaver.core().handoff().done()) return "a node hands off without end";
    leaver.leave([&] { leaver.wipe(); });
    mesh.world.run_for(10s);
    for (std::size_t i = 1; i < 4; ++i) {
        if (!mesh.pull_all(i)) return mesh.world.failure() ? mesh.world.failure() : "the image left with its holder";
    }
    return mesh.world.failure();
}

/// Of three owners one missed a tag, and before it was told one of the two others dies, or both do in every second
/// story. In their grace the one that missed the tag is not enough for a read.
Broken owner_dies_after_another_missed_a_tag(std::uint64_t seed) {
    SmallMesh mesh(seed, 3);
    if (!mesh.start_all()) return "a node does not start";
    const std::size_t missed = seed % 3, writes = (seed + 1) % 3, third = (seed + 2) % 3;
    mesh.tag(writes, 1s);
    for (const std::size_t other : {writes, third}) {
        mesh.network.block(missed, other, true);
        mesh.network.block(other, missed, true);
    }
    mesh.tag(writes, 300ms);
    if (!mesh.all_acknowledged()) return "a write was not acknowledged by two of three owners";
    mesh.nodes[writes]->power_cut();
    if (seed % 2 == 0) mesh.nodes[third]->power_cut();
    mesh.network.heal();
    mesh.read_for(40);  // long enough to see that they are dead
    return mesh.world.failure();
}

/// The one who writes next is no owner and has not seen that stamp.
Broken tag_of_a_clock_that_is_ahead(std::uint64_t seed) {
    SmallMesh mesh(seed, 6);
    if (!mesh.start_all()) return "a node does not start";
    const auto owners = mesh.owners_at(0);
    std::vector<std::size_t> others;
    for (std::size_t i = 0; i < 6; ++i) {
        if (std::ranges::find(owners, i) == owners.end()) others.push_back(i);
    }
    mesh.nodes[others[0]]->clock.skew_ms = 6'000;
    mesh.tag(others[0], 100ms);
    mesh.tag(others[1], 100ms);
    if (!mesh.all_acknowledged()) return "a tag is not acknowledged";
    mesh.read_for(2);
    return mesh.world.failure();
}

TEST_CASE("power goes everywhere a moment after a tag was acknowledged: it is there") {
    // "201 Created" is said of what is on disks, not of what is on its way to them.
    survives(power_goes_after_a_tag);
}

TEST_CASE("the node that took a push is lost, and power goes everywhere: the second copy is whole") {
    // A home says that it keeps a blob when it could lose its power.
    survives(pusher_is_lost_and_power_goes, 24);  // in most the disks are quicker than the rest of the push
}

TEST_CASE("power goes after a pull: the copy that was not synced is not served as it is") {
    // Half a file under the right name would go to the next client.
    survives(power_goes_after_a_pull);
}

TEST_CASE("power goes during a pull: chunks that may be torn are looked at again") {
    // The map of what was there may be on the disk, and the chunks not.
    survives(power_goes_during_a_pull);
}

TEST_CASE("of three copies any two are lost at once: the image is whole, is counted as short, and gets three again") {
    for (std::size_t survivor = 0; survivor < 3; ++survivor) {
        INFO(survivor);
        SmallMesh mesh(survivor + 1, 6, 3);
        REQUIRE(mesh.start_all());
        REQUIRE(mesh.push(0));
        const auto before = mesh.homes();
        REQUIRE(before.size() == 3);
        for (const std::size_t i : before) {
            if (i != before[survivor]) mesh.nodes[i]->power_cut();
        }
        mesh.world.run_for(60s);
        CHECK(mesh.nodes[before[survivor]]->core().homes().under_replicated() > 0);
        for (const auto& node : mesh.nodes) {
            if (node->running()) CHECK(mesh.pull_all_at_last(node->index()));
        }
        mesh.world.run_for(620s);
        CHECK(mesh.homes().size() == 3);
        CHECK(mesh.nodes[before[survivor]]->core().homes().under_replicated() == 0);
        CHECK_FALSE(mesh.world.failure());
    }
}

TEST_CASE("a full store gives up cached copies, no homes, and takes no more than it may") {
    // The only copy of a push would make room for a copy that others have.
    survives(full_store_pulls);
}

TEST_CASE("a loss of power leaves a copy's name, none of its bytes and no row: its first client gets it from a peer") {
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    REQUIRE(mesh.push(0));
    const BlobTruth& blob = mesh.clients.blobs()[0];
    REQUIRE_FALSE(blob.bytes.empty());
    SimNode& node = *mesh.nodes[3 - mesh.homes().back()];
    node.power_cut();
    REQUIRE(node.fs().open(blob_path(blob.digest), store::OpenMode::create_new));
    REQUIRE(node.start({mesh.nodes[0]->gossip()}));
    REQUIRE(node.store().find(blob.digest));
    CHECK_FALSE(node.store().find(blob.digest)->verified);
    CHECK(mesh.pull_all(node.index()));
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a home cannot read its copy: it is fetched anew from the other one") {
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    REQUIRE(mesh.push(0));
    const Digest blob = mesh.clients.blobs()[0].digest;
    const auto homes = mesh.homes();
    SimNode& sick = *mesh.nodes[homes.back()];
    sick.fs().fail_read_of(blob_path(blob), EIO);
    sick.store().verify(blob, [&](const auto&) { sick.fs().clear_faults(); });  // a new file has other sectors
    mesh.world.run_for(5s);
    CHECK(sick.store().totals().withdrawn == 1);
    CHECK(mesh.homes() == homes);
    CHECK(mesh.pull_all(sick.index()));
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a node leaves while another one restarts: it waits, and both others have its blobs and its tag") {
    // It left all to the one that was there: a bit that flipped there a moment later took an image, and while that one
    // restarted in its turn, the tag was not seen (seeds 30092 and 31943).
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    REQUIRE(mesh.push(0));
    const std::size_t other = mesh.homes().back(), restarts = 3 - other;
    mesh.nodes[restarts]->stop([] {});
    mesh.world.run_for(1s);
    mesh.tag(0, 1s);
    const auto& handoff = mesh.nodes[0]->core().handoff();
    REQUIRE(mesh.nodes[0]->core().hand_off());
    mesh.world.run_for(6s);
    CHECK_FALSE(handoff.done());
    CHECK_FALSE(handoff.progress().waits_for.empty());
    REQUIRE(mesh.nodes[restarts]->start({mesh.nodes[other]->gossip()}));
    for (int step = 0; step < 5'000 && !handoff.done(); ++step) mesh.world.run_for(1ms);
    REQUIRE(handoff.done());
    CHECK(mesh.homes() == std::vector<std::size_t>{1, 2});
    CHECK(mesh.nodes[restarts]->core().repo().holds(kStoryRepo, repo::tag_key("v1")));
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a node has handed off, is killed and stays: its copies are cache and make room, and others have them") {
    SmallMesh mesh(1, 3, 1);
    REQUIRE(mesh.start_all());
    REQUIRE(mesh.push(0));
    SimNode& node = *mesh.nodes[0];
    REQUIRE(node.core().hand_off());
    mesh.world.run_for(5s);
    REQUIRE(node.core().handoff().done());
    node.crash();
    node.store_max_bytes = 1;
    REQUIRE(node.start({mesh.nodes[1]->gossip()}));
    mesh.world.run_for(20s);
    CHECK(node.store().totals().blob_bytes == 0);
    for (const std::size_t i : {1U, 2U}) CHECK(mesh.pull_all(i));
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a node that hands off finishes the push that it has in hand, and takes no other") {
    // With one copy of everything, what it took after it was done would leave with it (seed 20027).
    SmallMesh mesh(1, 3, 1);
    REQUIRE(mesh.start_all());
    SimNode& leaver = *mesh.nodes[0];
    leaver.executor().set_slow(true);
    mesh.clients.push_image(0);
    REQUIRE(leaver.hand_off([&] { return mesh.clients.pushing(0); }));
    for (int step = 0; step < 60'000 && !leaver.core().handoff().done(); ++step) mesh.world.run_for(1ms);
    REQUIRE(leaver.core().handoff().done());
    CHECK(mesh.counts["push.ok"] == 1);
    registry::StartUpload upload;
    upload.name.repository = kStoryRepo;
    unsigned refused = 0;
    ask_service(mesh.world, leaver, upload, {}, [&](unsigned status, const std::string&) { refused = status; });
    mesh.world.run_for(1ms);
    CHECK(refused == 503);
    leaver.leave([] {});
    mesh.world.run_for(5s);
    CHECK(mesh.pull_all(1));
    CHECK_FALSE(mesh.world.failure());
}

TEST_CASE("a node hands off while another is away, dies, and stays after all: there are two homes again") {
    // The one home that was left was told of it once, by the one that died right then (seed 33 of the campaign).
    for (std::uint64_t seed = 1; seed <= test::seeds(6); ++seed) {
        INFO(seed);
        SmallMesh mesh(seed, 3);
        REQUIRE(mesh.start_all());
        REQUIRE(mesh.push(0));
        mesh.world.run_for(1s);
        const Digest digest = mesh.clients.blobs()[0].digest;
        const auto is_home = [&](std::size_t i) {
            const auto info = mesh.nodes[i]->store().find(digest);
            return info && info->home;
        };
        const std::size_t other = is_home(1) ? 1 : 2, third = 3 - other;
        mesh.nodes[third]->power_cut();
        mesh.world.run_for(20s);  // seen dead
        REQUIRE(mesh.nodes[0]->core().hand_off());
        for (int step = 0; step < 1'000'000 && is_home(0); ++step) mesh.world.run_for(10us);
        mesh.nodes[0]->power_cut();
        for (const std::size_t i : {std::size_t{0}, third}) {
            REQUIRE(mesh.nodes[i]->start({mesh.nodes[other]->gossip()}));
        }
        mesh.world.run_for(60s);
        CHECK(is_home(0) + is_home(1) + is_home(2) == 2);
        CHECK_FALSE(mesh.world.failure());
    }
}

TEST_CASE("a copy is made although everybody was suspected of being dead when it was due") {
    // One home was enough for so many as were alive, and when the others were, nobody asked again (seed 326).
    for (std::uint64_t seed = 1; seed <= test::seeds(6); ++seed) {
        INFO(seed);
        SmallMesh mesh(seed, 3);
        REQUIRE(mesh.start_all());
        for (const std::size_t other : {1U, 2U}) {
            mesh.network.block(0, other, true);
            mesh.network.block(other, 0, true);
        }
        SimNode& node = *mesh.nodes[0];
        const auto suspects_all = [&] { return node.core().gossip().counts().suspect == 2; };
        for (int step = 0; step < 400 && !suspects_all(); ++step) mesh.world.run_for(50ms);
        REQUIRE(suspects_all());
        const Bytes blob(1000, std::byte{7});
        const Digest digest = digest_of(HashAlg::sha256, blob);
        node.store().put_small(digest, blob, true, store::Durability::durable, [](const Status&) {});
        mesh.world.run_for(10ms);
        node.core().homes().ensure(digest, blob.size(), mesh.world.now() + 5s, [](const node::Copies&) {});
        mesh.world.run_for(10ms);
        mesh.network.heal();
        mesh.world.run_for(60s);
        const auto homes = std::ranges::count_if(mesh.nodes, [&](const auto& one) {
            const auto info = one->store().find(digest);
            return info && info->home;
        });
        CHECK(homes == 2);
        CHECK_FALSE(mesh.world.failure());
    }
}

TEST_CASE("the only holder of an image leaves: others have it") {
    // Who was told that it may be switched off is.
    survives(only_holder_leaves);
}

TEST_CASE("an owner dies after another one missed a tag: that one does not answer alone") {
    // For as long as the dead ones may come back, it is one of three.
    survives(owner_dies_after_another_missed_a_tag);
}

TEST_CASE("a tag that is written over one of a clock that is ahead is seen") {
    // It would be acknowledged and lose against the older one for seconds.
    survives(tag_of_a_clock_that_is_ahead);
}

TEST_CASE("a blob whose three owners in the directory die together is found all the same") {
    // They keep their places for two minutes, and nobody else is told who has it: pulls were refused for so long.
    for (const std::size_t count : {5U, 24U}) {
        CAPTURE(count);
        SmallMesh mesh(1, count);
        REQUIRE(mesh.start_all());
        REQUIRE(mesh.push(0));
        const auto& blobs = mesh.clients.blobs();
        const auto owners_of = [&](std::size_t blob) {
            Owners owners;
            for (const auto& node : mesh.nodes) owners.on_member(mesh.world.now(), node->core().gossip().self());
            return owners.of(shard_of(blobs[blob].digest));
        };
        std::size_t blob = 0;
        for (; std::ranges::count(owners_of(blob), mesh.nodes[0]->id()) > 0; ++blob) {
            if (blob + 1 == blobs.size()) REQUIRE(mesh.push(0));
        }
        const auto owners = owners_of(blob);
        SimNode* asker = nullptr;
        for (const auto& node : mesh.nodes) {
            if (std::ranges::count(owners, node->id()) > 0) node->power_cut();
            if (node->running() && !node->store().find(blobs[blob].digest)) asker = node.get();
        }
        REQUIRE(asker != nullptr);
        std::optional<bool> pulled;
        mesh.clients.pull(asker->index(), blob, 0, blobs[blob].bytes.size(), [&](bool ok) { pulled = ok; });
        mesh.world.run_for(5s);
        CHECK(pulled == true);
        CHECK_FALSE(mesh.world.failure());
    }
}

TEST_CASE("a newcomer finds a blob whose homes take dead members for the owners in the directory") {
    // Seed 93491: it is told of the living alone, and asked owners to whom nobody had announced anything.
    SmallMesh mesh(1, 5);
    const auto seed = mesh.nodes[0]->gossip();
    for (const std::size_t i : {0U, 1U, 2U, 3U}) REQUIRE(mesh.nodes[i]->start({seed}));
    mesh.world.run_for(20s);
    REQUIRE(mesh.push(0));
    for (int count = 0; count < 40; ++count) {
        const wire::GossipMessage message{wire::Updates{}, {ghost_claim(mesh.world.rng)}};
        mesh.network.forge(0, 1, wire::Purpose::gossip, wire::encode(message));
    }
    mesh.world.run_for(50s);
    for (const std::size_t i : {0U, 1U, 2U, 3U}) {  // and forget what they knew as owners
        mesh.nodes[i]->crash();
        REQUIRE(mesh.nodes[i]->start({seed}));
        mesh.world.run_for(3s);
    }
    REQUIRE(mesh.nodes[4]->start({seed}));
    mesh.world.run_for(3s);
    CHECK(mesh.pull_all(4));
}

TEST_CASE("after meta.db was lost, cached copies are cached copies again and homes are homes") {
    // All files counted as pushes for ever: none made room, and none was counted or copied as a home is.
    SmallMesh mesh(1, 4);
    REQUIRE(mesh.start_all());
    for (const std::size_t i : {0U, 1U, 2U}) REQUIRE(mesh.push(i));
    REQUIRE(mesh.pull_all(0));
    SimNode& node = *mesh.nodes[0];
    const auto before = node.store().list();
    REQUIRE(std::ranges::any_of(before, [](const auto& blob) { return !blob.info.home; }));
    node.crash();
    for (const std::string name : {"", "-wal", ".bak"}) (void)node.fs().unlink(kDataDir + ("/meta.db" + name));
    REQUIRE(node.start({mesh.nodes[1]->gossip()}));
    CHECK(std::ranges::all_of(node.store().list(), [](const auto& blob) { return blob.info.pushed; }));
    mesh.world.run_for(60s);
    for (const auto& blob : before) {
        const auto now = node.store().find(blob.digest);
        REQUIRE(now);
        const auto homes = std::ranges::count_if(mesh.nodes, [&](const auto& other) {
            const auto info = other->store().find(blob.digest);
            return info && info->home;
        });
        CHECK(homes >= 2);
        CHECK((now->home || !now->pushed));
        if (!blob.info.home) CHECK_FALSE(now->home);
    }
}

TEST_CASE("a home that lost its bytes is named as a home again, though a client's pull brought them back") {
    SmallMesh mesh(1, 3);
    REQUIRE(mesh.start_all());
    REQUIRE(mesh.push(0));
    SimNode& node = *mesh.nodes[0];
    const Digest digest = mesh.clients.blobs().back().digest;
    // Its own try fails, and the next is some seconds away.
    mesh.network.split_off({0});
    REQUIRE(node.fs().unlink(blob_path(digest)));
    node.store().verify(digest, [](const Result<store::VerifyReport>&) {});
    mesh.world.run_for(12s);
    mesh.network.split_off({});
    REQUIRE(mesh.pull_all_at_last(0));
    mesh.world.run_for(60s);
    const auto named = mesh.nodes[1]->core().directory().named(mesh.world.now(), digest);
    const auto at = std::ranges::find(named, node.id(), &directory::Holder::node);
    REQUIRE(at != named.end());
    CHECK(at->kind == directory::HolderKind::home);
}

}  // namespace fastreg::sim
