// Causes of `fastreg why` that need a disk that fails, a peer that says a certain thing, or a moment that passes
// quickly: real cores and the real store, on a disk in memory. The others are in tests/integration/test_why.py.
#include <algorithm>
#include <cerrno>
#include <deque>

#include "node/why/codes.h"
#include "node/why/collect.h"
#include "repo/values.h"
#include "tests/node/rig.h"
#include "tests/store/rig.h"
#include "wire/directory.h"
#include "wire/node.h"
#include "wire/repo.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// The first cause of that code; its text is what CHECK shows when a part is missing.
const Cause& cause_of(const std::vector<Cause>& causes, std::string_view code) {
    static const Cause none{"none", {}, "there is no such cause", {}, {}};
    const auto at = std::ranges::find(causes, code, &Cause::code);
    CAPTURE(code);
    CHECK(at != causes.end());
    return at == causes.end() ? none : *at;
}

bool tells(const Cause& cause, std::string_view part) {
    CAPTURE(cause.text);
    CAPTURE(part);
    const bool found = cause.text.contains(part);
    CHECK(found);
    return found;
}

bool lacks(const std::vector<Cause>& causes, std::string_view code) {
    return std::ranges::find(causes, code, &Cause::code) == causes.end();
}

const ByteView kLayer = as_bytes("a layer");
const Digest kLayerDigest = digest_of(HashAlg::sha256, kLayer);

void put_layer_of_peer(store::Store& store) {
    store.put_small(kLayerDigest, Bytes(kLayer.begin(), kLayer.end()), false, store::Durability::deferred,
                    [](const Status& status) { REQUIRE(status); });
}

/// A disk that does nothing while it is held.
struct HeldDisk final : store::Executor {
    void disk(std::uint64_t, std::function<void()> job, std::function<void()> then) override {
        give(std::move(job), std::move(then));
    }
    void index(std::function<void()> job, std::function<void()> then) override {
        job();
        then();
    }
    void give(std::function<void()> job, std::function<void()> then) {
        if (held) {
            waiting.emplace_back(std::move(job), std::move(then));
            return;
        }
        job();
        job = {};
        then();
    }
    /// The next job and its answer; false when none waits.
    bool step() {
        if (waiting.empty()) return false;
        auto [job, then] = std::move(waiting.front());
        waiting.pop_front();
        job();
        job = {};
        then();
        return true;
    }
    void let_go() {
        held = false;
        while (step()) {
        }
    }
    bool held = false;
    std::deque<std::pair<std::function<void()>, std::function<void()>>> waiting;
};

/// A node whose peers answer look-ups with these holders, and everything else with silence.
struct Asking : LoneNode {
    explicit Asking(std::uint64_t seed = 1) : LoneNode({}, seed) {}
    /// The causes, as soon as they can be told; peers have a few seconds for their answers.
    std::vector<Cause> why(const std::string& about) {
        std::optional<WhyAnswer> told;
        const auto subject = parse_subject(about);
        REQUIRE(subject);
        explain(core, node_facts(core), *subject, [&](WhyAnswer answer) { told = std::move(answer); });
        for (int i = 0; i < 200 && !told; ++i) step(50ms);
        REQUIRE(told);
        is_known = told->known;
        return told->causes;
    }
    std::vector<Cause> why_layer() { return why(kLayerDigest.str()); }
    void step(Duration span) {
        pass(span);
        for (auto& [to, frame] : std::exchange(net.sent, {})) answer(to, frame);
    }
    void live(Duration span) {
        for (Duration done{}; done < span; done += 50ms) step(50ms);
    }
    void answer(NodeId from, const wire::Frame& frame) {
        if (const auto gossip = wire::decode_gossip(frame)) {
            const auto* ping = std::get_if<wire::Ping>(&gossip->body);
            if (ping == nullptr || ping->target != from) return;
            core.on_frame(from, wire::Purpose::gossip,
                          wire::encode(wire::GossipMessage{wire::Ack{ping->sequence}, {}}));
        } else if (const auto directory = wire::decode_directory(frame); directory && answers) {
            const auto* look = std::get_if<wire::Lookup>(&*directory);
            if (look == nullptr) return;
            wire::LookupReply reply{look->request, look->digest, not_yet, size, holders};
            core.on_frame(from, wire::Purpose::directory, wire::encode(wire::DirectoryMessage{reply}));
        } else if (const auto message = wire::decode_node(frame)) {
            if (const auto* ask = std::get_if<wire::HomeRequest>(&*message)) asked_to_keep[from] = ask->request;
        }
    }
    void write(const std::string& repository, std::vector<repo::Change> changes) {
        core.write_rows(repository, std::move(changes), [](const Status&) {});
    }

    [[nodiscard]] NodeId id() const { return disk.store->identity().node; }

    bool answers = true;
    bool not_yet = false;
    std::optional<std::uint64_t> size = 7;
    std::vector<wire::LookupReply::Holder> holders;
    std::map<NodeId, RequestId> asked_to_keep;
    bool is_known = false;
};

/// A network that remembers which chunks it was to fetch.
struct FetchingNet : SilentNet {
    void fetch(Fetch order) override { fetches.push_back(std::move(order)); }
    std::vector<Fetch> fetches;
};

/// A node that pulls the layer of peer 2: one chunk, which is asked for at once.
struct Pull {
    Pull() : core(net, *disk.store, core_options("puller"), Rng(1)) {
        core.start({});
        for (const unsigned n : {2U, 3U, 4U}) meet(core, n);
    }
    void begin(std::optional<std::uint64_t> size = 7) {
        core.downloads().acquire(kLayerDigest, size, false, peer(2), [](const Status&) {});
    }
    /// Nobody answers anything meanwhile.
    void pass(Duration span) {
        const Instant end = net.time + span;
        while (net.deadline <= end) {
            net.time = std::max(net.time, net.deadline);
            net.deadline = Instant::never();
            core.on_deadline();
        }
        net.time = end;
    }
    std::vector<Cause> why() {
        std::optional<WhyAnswer> told;
        explain(core, node_facts(core), *parse_subject(kLayerDigest.str()), [&](WhyAnswer a) { told = std::move(a); });
        for (int i = 0; i < 40 && !told; ++i) pass(50ms);
        REQUIRE(told);
        return told->causes;
    }
    [[nodiscard]] RequestId asked() const {
        REQUIRE_FALSE(net.fetches.empty());
        CHECK(net.fetches.back().from == peer(2));
        return net.fetches.back().request;
    }
    Disk disk{1};
    FetchingNet net;
    Core core;
};

/// A manifest of one layer, its tag, and a link to the layer: as a push leaves them, of which parts may be left out.
struct Image {
    std::string text = R"({"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":)"
                       R"({"mediaType":"application/vnd.oci.image.config.v1+json","digest":")" +
                       kLayerDigest.str() + R"(","size":7},"layers":[]})";
    Digest digest = digest_of(HashAlg::sha256, as_bytes(text));
    [[nodiscard]] repo::Change tag() const { return {repo::tag_key("v1"), repo::TagValue{digest}.encode()}; }
    [[nodiscard]] repo::Change manifest() const {
        repo::ManifestValue value;
        value.media_type = "application/vnd.oci.image.manifest.v1+json";
        value.size = text.size();
        return {repo::manifest_key(digest), value.encode()};
    }
    [[nodiscard]] static repo::Change link() {
        return {repo::blob_key(kLayerDigest),
                repo::BlobLinkValue{7, repo::BlobLinkValue::Origin::pushed, {}}.encode()};
    }
};

}  // namespace

TEST_CASE("why: a file that nobody vouches for, and one that the disk cannot read") {
    // After a crash that took cache.db; then the disk fails under the first reader.
    Disk disk(1);
    put_layer_of_peer(*disk.store);
    disk.store.reset();
    REQUIRE(disk.fs.unlink("/data/cache.db"));
    disk.store = std::move(*store::Store::open(disk.fs, disk.executor, store_options(1)));
    SilentNet net;
    Core core(net, *disk.store, core_options("lone"), Rng(1));
    core.start({});
    std::vector<Cause> told;
    const auto ask = [&] {
        explain(core, node_facts(core), *parse_subject(kLayerDigest.str()), [&](WhyAnswer a) { told = a.causes; });
    };
    ask();
    CHECK(tells(cause_of(told, "not_verified_yet"), "hashed before it is first used"));
    disk.fs.fail_read_after(0, EIO);
    core.downloads().acquire(kLayerDigest, 7, false, std::nullopt, [](const Status&) {});
    disk.fs.clear_faults();
    ask();
    CHECK(tells(cause_of(told, "file_unreadable"), "since the disk could not read its file"));
    CHECK(tells(cause_of(told, "downloading"), "0 of 1 chunk"));  // who wanted it waits for another copy
}

TEST_CASE("why: a pulled copy that is not written through yet, and one that could not be") {
    HeldDisk held;
    Disk disk(1, &held);
    SilentNet net;
    Core core(net, *disk.store, core_options("lone"), Rng(1));
    core.start({});
    std::vector<Cause> told;
    const auto ask = [&] {
        explain(core, node_facts(core), *parse_subject(kLayerDigest.str()), [&](WhyAnswer a) { told = a.causes; });
    };
    held.held = true;
    disk.store->put_small(kLayerDigest, Bytes(kLayer.begin(), kLayer.end()), false, store::Durability::deferred,
                          [](const Status& status) { CHECK(status); });
    while (!disk.store->find(kLayerDigest) && held.step()) {
    }
    ask();
    CHECK(tells(cause_of(told, "not_synced_yet"), "a loss of power may take it"));
    disk.fs.fail_after(0, EIO);  // the sync in the background comes next
    held.let_go();
    disk.fs.clear_faults();
    ask();
    CHECK(tells(cause_of(told, "sync_failed"), "since the disk could not write it for good"));
}

TEST_CASE("why: a node that leaves handed the blob off, and keeps the push all the same") {
    Asking node;
    node.disk.store->put_small(kLayerDigest, Bytes(kLayer.begin(), kLayer.end()), true, store::Durability::durable,
                               [](const Status& status) { REQUIRE(status); });
    node.disk.store->set_home(kLayerDigest, 7, true, [](const Status& status) { REQUIRE(status); });
    meet(node.core, 2);
    meet(node.core, 3);
    CHECK(lacks(node.why_layer(), "handed_off"));
    REQUIRE(node.core.hand_off());
    node.live(1s);
    REQUIRE(node.asked_to_keep.size() == 2);
    for (const auto& [id, request] : node.asked_to_keep) {
        node.core.on_frame(id, wire::Purpose::directory, wire::encode(wire::HomeReply{request, true, ""}));
    }
    node.live(500ms);
    const auto told = node.why_layer();
    CHECK(tells(cause_of(told, "handed_off"), "This node leaves, and handed it off on 20"));
    CHECK(tells(cause_of(told, "kept_as_push"), "pushed through this node"));
    CHECK(lacks(told, "home_here"));
}

TEST_CASE("why: a peer that is busy, that has it not, that cannot be connected to") {
    Pull pull;
    pull.begin();
    SUBCASE("busy") {
        pull.core.on_transfer(peer(2), wire::Busy{pull.asked(), kLayerDigest, {}});
        const auto told = pull.why();
        CHECK(tells(cause_of(told, "peer_busy"), "peer2 answered busy: all its upload slots are taken"));
        CHECK(tells(cause_of(told, "downloading"), "Asked of peer2"));
    }
    SUBCASE("not here, and the pull is given up at last") {
        pull.core.on_transfer(peer(2), wire::NotHere{pull.asked(), kLayerDigest, true});
        CHECK(tells(cause_of(pull.why(), "peer_has_it_not"), "peer2 answered that it does not have it"));
        pull.pass(7s);
        CHECK(tells(cause_of(pull.why(), "no_source_answers"), "at 10 s it is given up"));
        pull.pass(4s);
        const Cause failed = cause_of(pull.why(), "last_pull_failed");
        CHECK(tells(failed, "no member that has the missing chunks answered for 10 s: peer2 does not have it"));
    }
    SUBCASE("the link is lost") {
        pull.core.on_data_link_down(peer(2));
        CHECK(tells(cause_of(pull.why(), "peer_unreachable"), "No answer from peer2"));
    }
}

TEST_CASE("why: a chunk that arrived waits for the disk") {
    Pull pull;
    pull.begin();
    pull.core.on_fetch_bytes(peer(2), pull.asked(), 7);
    CHECK(lacks(pull.why(), "disk_waits"));
    pull.pass(1500ms);
    CHECK(tells(cause_of(pull.why(), "disk_waits"), "1 chunk of it arrived, and this node's disk has taken nothing"));
}

TEST_CASE("why: members claim different sizes of a blob whose size nobody else tells") {
    Pull pull;
    pull.begin(std::nullopt);
    for (const unsigned n : {3U, 4U}) pull.core.on_transfer(peer(n), wire::Interest{kLayerDigest, 0, 0});
    for (const unsigned n : {2U, 3U}) {
        wire::Map map;
        map.digest = kLayerDigest;
        map.size = n == 2 ? 7 : 8;
        map.complete = true;
        map.chunks = ChunkMap(1, true);
        pull.core.on_transfer(peer(n), map);
    }
    CHECK(tells(cause_of(pull.why(), "size_not_agreed"), "peer2 says 7 bytes and peer3 says 8 bytes"));
}

TEST_CASE("why: all places for pulls are taken") {
    Disk disk(1);
    SilentNet net;
    auto options = core_options("lone");
    options.transfer_options.downloads_max = 1;
    Core core(net, *disk.store, options, Rng(1));
    core.start({});
    std::vector<Status> told;
    core.downloads().acquire(kLayerDigest, 7, false, std::nullopt, [&](const Status& s) { told.push_back(s); });
    const auto other = digest_of(HashAlg::sha256, as_bytes("another"));
    core.downloads().acquire(other, 7, false, std::nullopt, [&](const Status& s) { told.push_back(s); });
    REQUIRE(told.size() == 1);
    std::vector<Cause> causes;
    explain(core, node_facts(core), *parse_subject(other.str()), [&](WhyAnswer a) { causes = a.causes; });
    CHECK(tells(cause_of(causes, "downloads_full"), "All 1 places for pulls from peers are taken"));
    CHECK(tells(cause_of(causes, "last_pull_failed"), "1 downloads are running"));
}

TEST_CASE("why: owners of the directory that are still copying, and that are silent") {
    Asking node;
    for (unsigned n = 2; n < 12; ++n) meet(node.core, n);
    const Digest digest = in_shard_of_others(node.core, kLayerDigest);
    node.not_yet = true;
    CHECK(tells(cause_of(node.why(digest.str()), "directory_copying"), "still copying it"));
    node.answers = false;
    CHECK(tells(cause_of(node.why(digest.str()), "directory_silent"), "no owner of its shard answered:"));
    CHECK(node.is_known);  // nobody can say that nothing knows it
}

TEST_CASE("why: a peer that has it not was named by the directory, or only guessed") {
    // Who reads that the directory named it looks for a fault there, and not for the owners that are down.
    Asking node;
    for (unsigned n = 2; n < 12; ++n) meet(node.core, n);
    const Digest digest = in_shard_of_others(node.core, kLayerDigest);
    const auto has_it_not = [&] {
        node.core.downloads().acquire(digest, 7, false, std::nullopt, [](const Status&) {});
        node.live(1s);
        node.core.on_transfer(peer(2), wire::NotHere{0, digest, true});
        return node.why(digest.str());
    };
    SUBCASE("named") {
        node.holders = {{peer(2), wire::HolderKind::cache}};
        CHECK(tells(cause_of(has_it_not(), "peer_has_it_not"),
                    "peer2 answered that it does not have it, though the directory named it; the directory is told."));
    }
    SUBCASE("guessed") {
        node.answers = false;
        CHECK(lacks(has_it_not(), "peer_has_it_not"));
    }
}

TEST_CASE("why: others announce the blob with another size") {
    Asking node;
    put_layer_of_peer(*node.disk.store);
    meet(node.core, 2);
    node.size = 8;
    node.holders = {{peer(2), wire::HolderKind::cache}};
    CHECK(tells(cause_of(node.why_layer(), "sizes_differ"), "It has 7 bytes here, and others say 8"));
}

TEST_CASE("why: a stamp of a clock that is ahead is refused, and counted") {
    Asking node;
    meet(node.core, 2);
    CHECK(lacks(node.why("a/b:v1"), "clocks_apart"));
    repo::Row row;
    row.repository = "a/b";
    row.key = repo::tag_key("v1");
    row.value = repo::TagValue{kLayerDigest}.encode();
    row.hlc = (node.net.wall_ms() + 60'000) << 16U;
    row.writer = peer(2);
    node.core.on_frame(peer(2), wire::Purpose::directory, wire::encode(wire::RepoMessage{wire::RepoPut{9, {row}}}));
    CHECK(tells(cause_of(node.why("a/b:v1"), "clocks_apart"), "has refused 1 row stamped over 10 s ahead"));
}

TEST_CASE("why: a push fails since the clocks of two nodes are apart, and both say so") {
    // Real cores on both sides; the clock of one is 100 s ahead.
    Asking ahead(1), behind(2);
    ahead.net.time = ahead.net.time + 100s;
    const auto introduce = [](const Asking& who, Asking& to) {
        wire::Join join;
        join.self.subject = who.core.gossip().self();
        join.self.from = who.id();
        to.core.on_frame(who.id(), wire::Purpose::gossip, wire::encode(wire::GossipMessage{join, {}}));
    };
    introduce(ahead, behind);
    introduce(behind, ahead);
    const auto carry = [](Asking& from, Asking& to) {
        for (auto& [id, frame] : std::exchange(from.net.sent, {})) {
            if (id != to.id()) continue;
            const bool gossip = wire::decode_gossip(frame).has_value();
            to.core.on_frame(from.id(), gossip ? wire::Purpose::gossip : wire::Purpose::directory, frame);
        }
    };
    const auto live = [&](Duration span) {
        for (Duration done{}; done < span; done += 50ms) {
            ahead.pass(50ms);
            carry(ahead, behind);
            behind.pass(50ms);
            carry(behind, ahead);
        }
    };
    live(3s);
    ahead.write("a/b", {Image::link()});
    live(6s);
    CHECK(tells(cause_of(ahead.why("a/b:v1"), "last_change_failed"), "s ahead of its clock"));
    CHECK(tells(cause_of(behind.why("a/b:v1"), "clocks_apart"), "lone has refused"));
}

TEST_CASE("why: a change of a repository failed") {
    // Its other owners are members that answer probes and no questions.
    Asking node;
    meet(node.core, 2);
    meet(node.core, 3);
    node.write("a/b", {Image::link()});
    node.live(6s);
    const auto told = node.why("a/b:v1");
    CHECK(tells(cause_of(told, "last_change_failed"), "The last change of a/b through lone failed"));
    CHECK(tells(cause_of(told, "last_change_failed"), "owners must have it on disk; missing:"));
}

TEST_CASE("why: a tag names a manifest that the repository, or everybody, lacks") {
    const Image image;
    Asking node;
    node.write("a/b", {image.tag()});
    CHECK(tells(cause_of(node.why("a/b:v1"), "tag_without_manifest"), "a/b:v1 names sha256:"));
    node.write("a/b", {image.manifest()});
    const auto told = node.why("a/b:v1");
    CHECK(lacks(told, "tag_without_manifest"));
    CHECK(tells(cause_of(told, "manifest_unread"), "no member that can be reached has it"));
}

TEST_CASE("why: a part of an image is on its way") {
    const Image image;
    Asking node;
    node.write("a/b", {image.tag(), image.manifest(), Image::link()});
    const ByteView bytes = as_bytes(image.text);
    node.disk.store->put_small(image.digest, Bytes(bytes.begin(), bytes.end()), true, store::Durability::durable,
                               [](const Status& status) { REQUIRE(status); });
    CHECK(tells(cause_of(node.why("a/b:v1"), "part_missing"), "no member that can be reached is known to have it"));
    node.core.downloads().acquire(kLayerDigest, 7, false, std::nullopt, [](const Status&) {});
    CHECK(tells(cause_of(node.why("a/b:v1"), "parts_coming"), "On the way here: 1 of 1 part"));
}

TEST_CASE("why: an owner is away for as long as it is, not since the machine started") {
    Asking node;
    node.net.time = node.net.time + 4h;
    meet(node.core, 2);
    node.pass(30s);  // in which it answers nothing
    const auto told = node.why("a/b:v1");
    const auto& facts = cause_of(told, "owners_unreachable").facts;
    REQUIRE(facts.size() == 1);
    const std::string owners = listed(std::get<std::vector<std::string>>(facts.front().second));
    CAPTURE(owners);
    CHECK(owners.contains("peer2 (dead for "));
    CHECK(owners.contains(" s)"));
}

TEST_CASE("why: all members that are away are counted, though few are named") {
    // Of a rack of 40 it said "and 8 more".
    Asking node;
    for (unsigned n = 2; n < 42; ++n) meet(node.core, n);
    for (int i = 0; i < 600 && node_facts(node.core).reachable > 0; ++i) node.pass(1s);
    NodeFacts facts = node_facts(node.core);
    REQUIRE(facts.members == 40);
    Causes cut_off;
    why_node(facts, cut_off);
    CHECK(tells(cause_of(cut_off.all(), "node_cut_off"), " and 32 more."));
    facts.reachable = 1;
    Causes away;
    why_node(facts, away);
    CHECK(tells(cause_of(away.all(), "members_away"), " and 31 more."));
}

TEST_CASE("why: the receive pool is used up") {
    uv::Loop loop;
    LiveNode node(loop, 1);
    const auto pool = node.mesh->receive_pool();
    REQUIRE(pool);
    std::vector<Block> taken;
    const auto told = [&] {
        NodeFacts facts = node_facts(*node.core);
        facts.blocks = pool->count();
        facts.blocks_free = pool->free_count();
        Causes causes;
        why_node(facts, causes);
        return causes.all();
    };
    CHECK(lacks(told(), "receive_pool_empty"));
    while (Block block = pool->try_take()) taken.push_back(std::move(block));
    CHECK(tells(cause_of(told(), "receive_pool_empty"), "All 8 blocks for arriving chunks are in use"));
}
