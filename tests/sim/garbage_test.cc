// Garbage that is wanted after all, where chance hits the moment too rarely.
#include "tests/sim/garbage_story.h"

#include <algorithm>
#include <functional>

#include "node/service/link_release.h"
#include "tests/sim/service_client.h"
#include "tests/sim/small_mesh.h"

namespace fastreg::sim {

namespace {

constexpr Duration kGrace = 20s;

/// Six nodes and a layer whose two homes own no row of the repository: `pusher` was sent it, `second` is the first
/// whom others than itself ask to keep it.
struct Garbage {
    explicit Garbage(std::uint64_t seed) : mesh(seed, 6, 2, 100'000'000, kGrace) {
        begun = mesh.start_all();
        owners = mesh.owners_at(0);
        std::vector<std::size_t> others;
        for (std::size_t i = 0; i < 6; ++i) {
            if (std::ranges::find(owners, i) == owners.end()) others.push_back(i);
        }
        pusher = others[0], second = others[1], bystander = others[2];
        do {
            layer.resize(200'000);
            for (auto& byte : layer) byte = static_cast<std::byte>(mesh.world.rng.next());
            digest = digest_of(HashAlg::sha256, layer);
        } while (asked_in_order(digest)[0] != second);
        std::vector<std::size_t> asked;
        do {
            text = manifest_of({{digest, layer.size()}}, mesh.world.rng.below(1'000));
            manifest = digest_of(HashAlg::sha256, as_bytes(text));
            asked = asked_in_order(manifest);
        } while (!both_answer_at_once(asked[0], asked[1]));
    }
    /// Whom the node that takes a push asks to be the other home.
    [[nodiscard]] std::vector<std::size_t> asked_in_order(const Digest& blob) const {
        std::vector<std::size_t> all{0, 1, 2, 3, 4, 5};
        std::ranges::sort(all, std::greater<>(), [&](std::size_t i) {
            return owner_weight(shard_of(blob), mesh.nodes[i]->id());
        });
        return all;
    }
    /// Neither takes its time in a story below.
    [[nodiscard]] bool both_answer_at_once(std::size_t one, std::size_t other) const {
        return one != second && one != bystander && other != second && other != bystander;
    }
    /// The status of the answer; 0 when there is none within a minute, or when it warns.
    unsigned ask(std::size_t node, registry::Route route, std::string body = {}) {
        const auto status = std::make_shared<std::optional<unsigned>>();
        ask_service(mesh.world, *mesh.nodes[node], std::move(route), std::move(body),
                    [status](unsigned said, const std::string& warning) { *status = warning.empty() ? said : 0; });
        const Instant end = mesh.world.now() + 60s;
        while (!*status && mesh.world.now() < end && !mesh.world.failure()) mesh.world.run_for(1ms);
        return status->value_or(0);
    }
    bool upload(std::size_t node) {
        registry::StartUpload start;
        start.name.repository = kStoryRepo;
        start.digest = digest;
        start.content_length = layer.size();
        return ask(node, start, std::string(as_text(layer))) == 201;
    }
    bool put_manifest(std::size_t node) {
        registry::PutManifest put;
        put.name.repository = kStoryRepo;
        put.reference = manifest;
        put.digest = manifest;
        put.content_type = kManifestType;
        return ask(node, put, text) == 201;
    }
    bool unlink() {
        registry::DeleteBlob gone;
        gone.name.repository = kStoryRepo;
        gone.digest = digest;
        return ask(pusher, gone) == 202;
    }
    [[nodiscard]] bool is_home(std::size_t node) const {
        const auto info = mesh.nodes[node]->store().find(digest);
        return info && info->home;
    }
    bool look(std::size_t node) {
        auto& core = mesh.nodes[node]->core();
        if (!core.gc().begin(false)) return false;
        core.drain();
        return true;
    }
    /// One that is asked by `node`, and answers when it goes on in a second: the look waits for it.
    bool look_that_waits(std::size_t node) {
        mesh.world.stands_until[bystander] = mesh.world.now() + 1s;
        const bool looks = look(node);
        mesh.world.run_for(50ms);
        return looks && mesh.nodes[node]->core().gc().running();
    }
    /// The layer is on its two homes, which found it unlinked a grace ago. The next look of each, within two seconds
    /// or when it is told to, may collect it.
    Broken becomes_garbage() {
        if (!begun || !upload(pusher)) return "the layer is not pushed";
        mesh.world.run_for(1s);
        if (!is_home(pusher) || !is_home(second)) return "the layer is not on the homes that were meant";
        // A look of their own may have fallen into the push, before the link: the grace would count from there.
        if (!look(pusher) || !look(second)) return "a look is under way";
        mesh.world.run_for(100ms);
        if (!unlink()) return "the layer is not unlinked";
        mesh.world.run_for(500ms);  // the third owner hears of it, too
        for (const Duration later : {Duration(kGrace - 1500ms), Duration(1700ms)}) {
            if (!look(pusher) || !look(second)) return "a look is under way";
            mesh.world.run_for(later);
        }
        if (!is_home(pusher) || !is_home(second)) return "it was collected before its grace was over";
        return std::nullopt;
    }
    void cut(std::size_t one, std::size_t other) {
        mesh.network.block(one, other, true);
        mesh.network.block(other, one, true);
    }
    struct Owners {
        std::size_t a = 0, b = 0, missed = 0;
    };
    /// The image is pushed while an owner is cut off from all, as it is still.
    std::optional<Owners> owners_of_whom_one_missed_the_image(std::uint64_t seed) {
        std::rotate(owners.begin(), owners.begin() + static_cast<std::ptrdiff_t>(seed % 3), owners.end());
        for (std::size_t other = 0; other < 6; ++other) {
            if (other != owners[2]) cut(owners[2], other);
        }
        if (!begun || !upload(pusher) || !put_manifest(pusher)) return std::nullopt;
        return Owners{owners[0], owners[1], owners[2]};
    }
    Broken lost_when_back(const std::vector<std::size_t>& away, std::size_t seed_node) {
        for (const std::size_t node : away) {
            if (!mesh.nodes[node]->start({mesh.nodes[seed_node]->gossip()})) return "an owner does not start again";
        }
        mesh.world.run_for(20s);
        if (auto broken = lost()) return broken;
        registry::GetManifest get;
        get.name.repository = kStoryRepo;
        get.reference = manifest;
        return ask(bystander, get) == 200 ? Broken() : "an acknowledged manifest cannot be read";
    }
    /// Of what was acknowledged.
    Broken lost() {
        if (mesh.world.failure()) return mesh.world.failure();
        if (!on_some_disk(mesh.nodes, digest, layer.size())) return "the layer of an acknowledged image is on no disk";
        if (!on_some_disk(mesh.nodes, manifest, text.size())) return "an acknowledged manifest is on no disk";
        return std::nullopt;
    }

    SmallMesh mesh;
    bool begun = false;
    std::vector<std::size_t> owners;
    std::size_t pusher = 0, second = 0, bystander = 0;
    Bytes layer;
    Digest digest;
    std::string text;
    Digest manifest;
};

}  // namespace

/// Both homes have heard from all owners that nobody links the layer, and wait for one member more. Then it is pushed.
Broken pushed_again_during_a_look(std::uint64_t seed) {
    Garbage story(seed);
    if (auto broken = story.becomes_garbage()) return broken;
    if (!story.look_that_waits(story.pusher) || !story.look(story.second)) return "a look does not wait";
    story.mesh.world.run_for(50ms);
    if (!story.upload(story.pusher) || !story.put_manifest(story.pusher)) return "the image is not acknowledged";
    if (!story.mesh.nodes[story.second]->core().gc().running()) return "a look ended too early";
    story.mesh.world.run_for(5s);
    return story.lost();
}

/// One home has collected the layer, the other is about to. It is pushed to a third node whose copies take long, and
/// the manifest to a fourth, to which the directory names the third and the one that collects. Then the third is lost.
Broken named_home_is_about_to_collect(std::uint64_t seed) {
    Garbage story(seed);
    auto& nodes = story.mesh.nodes;
    if (auto broken = story.becomes_garbage()) return broken;
    if (!story.look(story.second)) return "a look is under way";
    story.mesh.world.run_for(200ms);
    if (story.is_home(story.second) || !story.is_home(story.pusher)) return "not one of both has collected it";
    story.mesh.network.set_rate(story.second, 20'000);
    if (!story.look_that_waits(story.pusher)) return "a look does not wait";
    const std::size_t third = story.owners[0], fourth = story.owners[1];
    if (!story.upload(third)) return "the layer is not pushed again";
    story.mesh.world.run_for(50ms);
    if (!story.put_manifest(fourth)) return "the image is not acknowledged";
    if (!nodes[story.pusher]->core().gc().running()) return "a look ended too early";
    story.mesh.world.run_for(2s);
    nodes[third]->power_cut();
    nodes[third]->wipe();
    return story.lost();
}

/// Its homes may still be telling the directory that they have it.
Broken mounted_a_moment_after_its_push(std::uint64_t seed) {
    Garbage story(seed);
    if (!story.begun || !story.upload(story.pusher)) return "the layer is not pushed";
    registry::StartUpload mount;
    mount.name.repository = "team/other";
    mount.mount = story.digest;
    mount.from = kStoryRepo;
    return story.ask(story.bystander, mount) == 201 ? Broken() : "a layer that was pushed is to be pushed again";
}

/// Two owners that know of the link are away for long, and others speak for the repository in their place.
Broken owners_with_the_link_are_away(std::uint64_t seed) {
    Garbage story(seed);
    auto owners = story.owners_of_whom_one_missed_the_image(seed);
    if (!owners) return "the image is not acknowledged";
    for (const std::size_t knows : {owners->a, owners->b}) story.mesh.nodes[knows]->power_cut();
    story.mesh.network.heal();
    story.mesh.world.run_for(120s + 3 * kGrace);
    return story.lost_when_back({owners->a, owners->b}, owners->missed);
}

/// Of two owners that know of the link one is away, and the homes cannot reach the other; the third missed it. Of that
/// one alone they hear.
Broken owner_with_the_link_is_not_heard(std::uint64_t seed) {
    Garbage story(seed);
    auto owners = story.owners_of_whom_one_missed_the_image(seed);
    if (!owners) return "the image is not acknowledged";
    story.mesh.nodes[owners->a]->power_cut();
    story.mesh.network.heal();
    for (const std::size_t other : {story.pusher, story.second, owners->missed}) story.cut(owners->b, other);
    story.mesh.world.run_for(3 * kGrace);
    story.mesh.network.heal();
    return story.lost_when_back({owners->a}, owners->missed);
}

TEST_CASE("a layer is pushed again while both its homes are about to collect it: it stays") {
    // What the owners said before the push says nothing of it.
    survives(pushed_again_during_a_look);
}

TEST_CASE("a home that is about to collect a layer is no home for a push before it has said that it is one") {
    // The directory says where copies are, not where they stay.
    survives(named_home_is_about_to_collect);
}

TEST_CASE("a layer that was pushed a moment ago is mounted at another node") {
    // On a busy machine the client was told to push it once more.
    survives(mounted_a_moment_after_its_push, 40);
}

TEST_CASE("two owners that know of a link are away: those who speak in their place are not believed") {
    // An acknowledged row is on two of three. Their disks come back with it.
    survives(owners_with_the_link_are_away);
}

TEST_CASE("one owner that knows of a link is away, one cannot be reached: the third, who missed it, is not believed") {
    // An acknowledged row is on two of three; the third may be the one that answers.
    survives(owner_with_the_link_is_not_heard);
}

TEST_CASE("an image keeps a layer that the other part of a split mesh has released with another image") {
    // Seed 14587: that part did not see the image, its tombstone had the larger stamp, and the layer was collected.
    Garbage story(1);
    auto& mesh = story.mesh;
    REQUIRE(story.begun);
    REQUIRE(story.upload(story.pusher));
    REQUIRE(story.put_manifest(story.pusher));
    const auto layer_at = [&](std::size_t node) {
        registry::GetBlob get;
        get.name.repository = kStoryRepo;
        get.digest = story.digest;
        return story.ask(node, get);
    };
    mesh.network.split_off({story.owners.begin(), story.owners.end()});
    mesh.world.run_for(180s);
    story.text = manifest_of({{story.digest, story.layer.size()}}, 1'000);
    story.manifest = digest_of(HashAlg::sha256, as_bytes(story.text));
    REQUIRE(story.upload(story.pusher));
    REQUIRE(story.put_manifest(story.pusher));
    registry::DeleteManifest gone;
    gone.name.repository = kStoryRepo;
    gone.reference = story.manifest;
    REQUIRE(story.ask(story.pusher, gone) == 202);
    REQUIRE(layer_at(story.pusher) == 404);
    mesh.network.split_off({});
    mesh.world.run_for(120s + 3 * kGrace);
    CHECK(on_some_disk(mesh.nodes, story.digest, story.layer.size()));
    CHECK(layer_at(story.bystander) == 200);

    // What somebody deletes by its name stays deleted, whichever manifest names it.
    REQUIRE(story.unlink());
    mesh.world.run_for(60s);
    CHECK(layer_at(story.bystander) == 404);
}

namespace {

/// An image whose layer has lost its link, as a delete in the other part of a split mesh leaves it. The owners are
/// about to find that the manifest is there, and to write the link anew.
struct SeveredLink : Garbage {
    SeveredLink() : Garbage(1) {
        REQUIRE(begun);
        REQUIRE(upload(pusher));
        REQUIRE(put_manifest(pusher));
        mesh.world.run_for(1s);
        const HlcTime linked = link_row().hlc;
        mesh.nodes[pusher]->core().write_rows(kStoryRepo, {{key, std::nullopt, linked}}, [](const Status&) {});
        mesh.world.run_for(200ms);
        released = link_row();
        REQUIRE(released.tombstone);
    }
    repo::Row link_row() {
        repo::Row found;
        mesh.nodes[pusher]->core().read_rows(kStoryRepo, repo::Query::one_even_deleted(key),
                                             [&](const Result<std::vector<repo::Row>>& rows, bool) {
                                                 if (rows && !rows->empty()) found = rows->front();
                                             });
        mesh.world.run_for(500ms);
        REQUIRE(found.key == key);
        return found;
    }
    static bool puts(const wire::Frame& frame, const std::string& row_key, bool tombstone) {
        const auto message = wire::decode_repo(frame);
        const auto* put = message ? std::get_if<wire::RepoPut>(&*message) : nullptr;
        return put != nullptr && std::ranges::any_of(put->rows, [&](const repo::Row& row) {
                   return row.key == row_key && row.tombstone == tombstone;
               });
    }
    /// Until the link is on its way; it arrives when it is sent again and nobody watches any more.
    void hold_back_relink() {
        mesh.network.watch.hears = [this](std::size_t, const wire::Frame& frame, const std::function<void()>& hear) {
            if (!puts(frame, key, false)) return hear();
            relinked_at = mesh.world.now();
        };
        for (int step = 0; step < 1'000 && relinked_at == Instant::never(); ++step) mesh.world.run_for(10ms);
        REQUIRE(relinked_at != Instant::never());
    }
    void delete_manifest() {
        registry::DeleteManifest gone;
        gone.name.repository = kStoryRepo;
        gone.reference = manifest;
        REQUIRE(ask(pusher, gone) == 202);
    }
    void check_collected_after(Duration span) {
        mesh.network.watch.hears = nullptr;
        mesh.world.run_for(span + 3 * kGrace);
        const repo::Row at_last = link_row();
        CHECK(at_last.hlc > released.hlc);  // the link did arrive
        CHECK(at_last.tombstone);
        CHECK_FALSE(on_some_disk(mesh.nodes, digest, layer.size()));
        CHECK_FALSE(mesh.world.failure());
    }

    const std::string key = repo::blob_key(digest);
    repo::Row released;
    Instant relinked_at = Instant::never();
};

}  // namespace

TEST_CASE("a link that is written anew while its manifest is deleted is taken back") {
    // The delete sees no link to release: the layer would stay for ever.
    SeveredLink story;
    story.hold_back_relink();
    story.delete_manifest();
    story.check_collected_after(0s);
}

TEST_CASE("a link that is written anew while its manifest is deleted is taken back, though owners do not answer") {
    SeveredLink story;
    story.hold_back_relink();
    story.delete_manifest();
    story.mesh.network.watch.hears = [](std::size_t, const wire::Frame& frame, const std::function<void()>& hear) {
        const auto message = wire::decode_repo(frame);
        if (!message || !std::holds_alternative<wire::RepoGet>(*message)) hear();
    };
    story.mesh.world.run_for(20s);
    story.check_collected_after(60s);
}

TEST_CASE("a link is written anew between a delete's look at it and the tombstone of the manifest") {
    // The delete has seen no link, and who wrote it has seen the manifest before and after.
    SeveredLink story;
    World& world = story.mesh.world;
    story.mesh.network.watch.hears = [&](std::size_t, const wire::Frame& frame, const std::function<void()>& hear) {
        if (SeveredLink::puts(frame, story.key, false)) story.relinked_at = std::min(story.relinked_at, world.now());
        const bool looked_again = world.now() - 500ms > story.relinked_at;
        if (looked_again || !SeveredLink::puts(frame, repo::manifest_key(story.manifest), true)) hear();
    };
    story.delete_manifest();
    story.check_collected_after(node::LinkRelease::kYoung);
}

}  // namespace fastreg::sim
