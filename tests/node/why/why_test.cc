// From facts to sentences: what the pure half of `fastreg why` makes of each situation, without a node.
#include "node/why/why.h"

#include <algorithm>

#include "node/why/codes.h"
#include "node/why/collect.h"
#include "tests/node/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

constexpr std::uint64_t kNoon = 1'796'097'600'000;  // 2026-12-01 04:00:00 UTC

BlobFacts facts() {
    BlobFacts blob;
    blob.now = Instant{1'000'000'000'000};
    blob.wall_ms = kNoon;
    blob.replicas = 2;
    blob.store_used = 50;
    blob.store_capacity = 100;
    blob.store_evicts_above = 95;
    blob.who = [](const NodeId& id) {
        const auto n = static_cast<unsigned>(id.bytes[0]);
        return KnownNode{id, "node" + std::to_string(n), n == 9 ? MemberState::dead : MemberState::alive, 180s};
    };
    return blob;
}

std::vector<std::string> codes_of(const BlobFacts& blob) {
    NodeFacts node;
    node.name = "here";
    node.members = node.reachable = 2;
    Causes causes;
    why_blob(node, blob, causes);
    std::vector<std::string> codes;
    for (const Cause& cause : causes.all()) {
        CAPTURE(cause.text);
        CHECK(cause.text.ends_with('.'));
        CHECK((cause.weight != Cause::Weight::problem || !cause.act.empty()));
        codes.emplace_back(cause.code);
    }
    return codes;
}

using Codes = std::vector<std::string>;

directory::Found held_by(std::initializer_list<std::pair<unsigned, directory::HolderKind>> holders) {
    directory::Found found;
    found.authoritative = true;
    for (const auto& [n, kind] : holders) found.holders.push_back({peer(n), kind});
    return found;
}

}  // namespace

TEST_CASE("times and spans are said as people say them") {
    CHECK(moment(kNoon, kNoon + 240'000) == "2026-12-01 04:00:00 UTC (4 min ago)");
    CHECK(moment(kNoon, kNoon - 1) == "2026-12-01 04:00:00 UTC");  // a clock was set back
    CHECK(moment(951'782'399'000, 951'782'400'000) == "2000-02-28 23:59:59 UTC (1 s ago)");
    CHECK(span_in_words(-1s) == "less than 1 s");
    CHECK(span_in_words(119s) == "119 s");
    CHECK(span_in_words(120s) == "2 min");
    CHECK(span_in_words(7500s) == "2 h 5 min");
    CHECK(span_in_words(200'000s) == "2 d");
    CHECK(listed({"a"}) == "a");
    CHECK(listed({"a", "b", "c"}) == "a, b and c");
    CHECK(listed({"a", "b", "c", "d"}, 2) == "a, b and 2 more");
}

TEST_CASE("what is asked about is read as clients write it") {
    const auto digest = "sha256:" + std::string(64, 'a');
    CHECK(parse_subject(digest)->repository.empty());
    CHECK(parse_subject("team/app")->repository == "team/app");
    CHECK(registry::str(parse_subject("team/app")->reference) == "latest");
    CHECK(registry::str(parse_subject("127.0.0.1:8080/team/app:v1")->reference) == "v1");
    CHECK(parse_subject("127.0.0.1:8080/team/app:v1")->repository == "team/app");
    CHECK(registry::str(parse_subject("app:v1@" + digest)->reference) == digest);
    CHECK(parse_subject("app:v1@" + digest)->repository == "app");
    CHECK(parse_subject("md5:" + std::string(32, '0'))->unsupported == "md5:" + std::string(32, '0'));
    CHECK(parse_subject("app@sha1:" + std::string(40, '0'))->unsupported == "sha1:" + std::string(40, '0'));
    CHECK(parse_subject("md5:v1")->repository == "md5");  // a repository of that name
    for (const std::string wrong : {"", ":", "@", "app:", "app@", "App:1", "a b", "sha256:12", "app@sha256:12"}) {
        CAPTURE(wrong);
        CHECK_FALSE(parse_subject(wrong));
    }
}

TEST_CASE("a copy that no repository has any more is not said to stay") {
    // `gc --dry-run` said that it goes in a minute, and `why` that it waits for another home.
    auto blob = facts();
    blob.info = store::BlobInfo{7, true, true, false, false, false, 0};
    blob.info->home = blob.unlinked = true;
    Causes causes;
    why_blob({}, blob, causes);
    const auto home = std::ranges::find(causes.all(), "home_here", &Cause::code);
    REQUIRE(home != causes.all().end());
    CHECK(home->text.contains("goes as garbage"));
    CHECK(!home->text.contains("stays"));
}

TEST_CASE("a blob that is here: where it came from, and what keeps it") {
    auto blob = facts();
    blob.info = store::BlobInfo{7, true, true, false, false, false, 0};
    CHECK(codes_of(blob) == Codes{"whole_here", "source_not_known", "cached_copy"});
    blob.trail = {{.what = Happened::pulled, .wall_ms = kNoon}};
    blob.sources = {{peer(1), Road::rdma, 1, 7}};
    blob.readers = 1;
    CHECK(codes_of(blob) == Codes{"whole_here", "pulled_from_peers", "cached_copy", "in_use"});
    blob.info->home = true;
    blob.copies.too_few = true;
    blob.kept = store::Store::Kept{kNoon, true, false, false};
    CHECK(codes_of(blob) == Codes{"whole_here", "pulled_from_peers", "home_here", "in_use", "too_few_copies"});
    blob.found = held_by({{1, directory::HolderKind::home}});
    blob.trail.insert(blob.trail.begin(), {.what = Happened::bad_bytes, .wall_ms = kNoon - 1000});
    CHECK(codes_of(blob) == Codes{"whole_here", "pulled_from_peers", "healed", "home_here", "in_use"});
    blob.info = store::BlobInfo{7, false, false, true, false, true, 0};
    blob.trail = {{.what = Happened::handed_off, .wall_ms = kNoon}};
    blob.found = held_by({{1, directory::HolderKind::home}, {2, directory::HolderKind::home}});
    blob.readers = 0;
    CHECK(codes_of(blob) == Codes{"whole_here", "not_verified_yet", "pushed_by_client", "pinned", "kept_as_push",
                                  "handed_off", "not_synced_yet"});
}

TEST_CASE("a blob that is not here: who has it, and what became of the copy") {
    auto blob = facts();
    blob.found = held_by({});
    CHECK(codes_of(blob) == Codes{"nobody_holds_it"});
    CHECK_FALSE(known(blob));
    blob.found = held_by({{9, directory::HolderKind::home}});
    blob.trail = {{.what = Happened::evicted, .wall_ms = kNoon},
                  {.what = Happened::pull_failed, .wall_ms = kNoon, .code = Errc::no_space, .text = "full"}};
    CHECK(codes_of(blob) == Codes{"holders_away", "evicted", "no_room", "too_few_copies"});
    CHECK(known(blob));
    blob.found = held_by({{1, directory::HolderKind::partial}, {2, directory::HolderKind::cache}});
    blob.kept = store::Store::Kept{kNoon, true, false, false};
    blob.trail = {{.what = Happened::file_missing, .wall_ms = kNoon},
                  {.what = Happened::pull_failed, .wall_ms = kNoon, .code = Errc::io, .text = "the disk"}};
    blob.partial = store::PartialInfo{{}, 3 * kChunkSizeMin, ChunkMap(3)};
    CHECK(codes_of(blob) == Codes{"held_elsewhere", "part_left", "file_missing", "last_pull_failed",
                                  "home_without_bytes"});
    blob.found = std::unexpected<Error>(Error{Errc::unavailable, 0, "no owner answered"});
    CHECK(codes_of(blob).front() == "directory_silent");
    CHECK(known(blob));
}

TEST_CASE("of what is mirrored, and nobody has, a pull is advised and no push") {
    // A push under such a name is refused, and a pull works.
    ReferenceFacts reference;
    reference.repository = "registry.example/team/app";
    reference.tag = "v1";
    reference.who = facts().who;
    reference.mirrored = true;
    Causes causes;
    why_reference({}, reference, causes);
    reference.any_rows = true;
    why_reference({}, reference, causes);
    reference.tag_row = {.there = true, .deleted = true, .writer = peer(1)};
    why_reference({}, reference, causes);
    reference.tag.clear();
    reference.digest = Digest{};
    why_reference({}, reference, causes);
    auto blob = facts();
    blob.found = held_by({});
    blob.mirrored = true;
    why_blob({}, blob, causes);
    Codes codes;
    for (const Cause& cause : causes.all()) {
        CAPTURE(cause.act);
        CHECK(cause.act.contains("its registry"));
        CHECK(!cause.act.contains("ush"));
        codes.emplace_back(cause.code);
    }
    CHECK(codes == Codes{"repository_unknown", "tag_unknown", "tag_deleted", "not_linked", "nobody_holds_it"});
}

TEST_CASE("a download without a source tells when it is given up; in a jam, where to look instead") {
    auto blob = facts();
    blob.download = transfer::DownloadView{};
    blob.download->without_source = 3s;
    blob.download->patience = 10s;
    for (const bool jammed : {false, true}) {
        blob.download->jammed = jammed;
        Causes causes;
        why_blob({}, blob, causes);
        const Cause& told = causes.all().at(1);
        CHECK(told.text.ends_with(jammed ? "longer than usual." : "at 10 s it is given up, and clients are told 503."));
        CHECK(told.act.starts_with(jammed ? "`tc -s qdisc`" : "`fastreg peers`"));
        CHECK(told.facts.back().first == (jammed ? "without_source_s" : "given_up_at_s"));
    }
}

TEST_CASE("a blob on its way, and peers that are not asked: only what concerns it is told") {
    auto blob = facts();
    blob.download = transfer::DownloadView{};
    blob.download->size = 4 * kChunkSizeMin;
    blob.download->chunks = 4;
    blob.download->have = 1;
    blob.download->since = blob.now - 40s;
    blob.download->bytes_per_second = kChunkSizeMin;
    blob.download->peers = {{peer(1), transfer::Said::answers, 4, true, 2, 600ms},
                            {peer(2), transfer::Said::refused, 0, false, 0, {}}};
    const transfer::Quarantine liar{peer(2), blob.now + 25s, blob.digest, "chunk 3 does not hold"};
    transfer::Quarantine stranger = liar;
    stranger.node = peer(3);
    stranger.digest.value[0] = std::byte{1};
    blob.quarantines = {liar, stranger};
    CHECK(codes_of(blob) == Codes{"downloading", "peer_silent", "peer_quarantined"});
    Causes causes;
    why_blob({}, blob, causes);
    CHECK(causes.all()[0].text == "It is on its way here, for 40 s now: 1 of 4 chunks (25 % of 512 KiB), 128 KiB/s, "
                                  "about 3 s to go. Asked of node1.");
    CHECK(causes.all()[2].text == "node2 is asked for nothing for another 25 s, since what it sent did not hold: "
                                  "chunk 3 does not hold. Nothing of that was kept.");
    blob.download->awaited = transfer::AwaitedChunk{1, {peer(1)}, 900ms};
    Causes prompt;
    why_blob({}, blob, prompt);
    CHECK(prompt.all()[0].text.ends_with("Asked of node1."));  // it is under way, not late
    blob.download->awaited->asked = 3s;
    Causes late;
    why_blob({}, blob, late);
    CHECK(late.all()[0].text.ends_with("Who reads it waits for chunk 1, asked of node1 3 s ago."));
    blob.download->awaited = transfer::AwaitedChunk{2, {}, {}, false};
    blob.download->last_chunk = blob.now - 2s;
    Causes unasked;
    why_blob({}, blob, unasked);
    CHECK(unasked.all()[0].text.ends_with("It waits for chunk 2, which no member is asked for now."));
    blob.download.reset();
    blob.finishing = true;
    blob.quarantines.clear();
    CHECK(codes_of(blob) == Codes{"downloading"});
}

TEST_CASE("a refusal of minutes ago is not told as the present") {
    // A node that once had no place for a neighbour was "asked again in a moment" for as long as the pull took.
    auto blob = facts();
    blob.download = transfer::DownloadView{};
    blob.download->peers = {{.node = peer(1), .said = transfer::Said::busy, .busy_ago = 120s, .neighbour = true},
                            {.node = peer(2), .said = transfer::Said::busy, .busy_ago = 120s},
                            {.node = peer(3), .said = transfer::Said::busy, .busy_ago = 1s}};
    Causes causes;
    why_blob({}, blob, causes);
    CHECK(causes.all().at(0).text.ends_with("Asked of node1 and node3."));
    CHECK(causes.all().at(1).text.starts_with("node3 answered busy"));
}

TEST_CASE("no time left is made of one chunk") {
    // Its bytes count at once, as if they had taken no time.
    auto blob = facts();
    blob.download = transfer::DownloadView{};
    blob.download->size = 4 * kChunkSizeMin;
    blob.download->chunks = 4;
    blob.download->have = 1;
    blob.download->last_chunk = blob.now - 1s;
    blob.download->bytes_per_second = 20 * kChunkSizeMin;
    blob.download->just_begun = true;
    Causes causes;
    why_blob({}, blob, causes);
    CHECK(causes.all().at(0).text.ends_with("(25 % of 512 KiB), the last one came 1 s ago."));
}

TEST_CASE("a slow peer is told with its milliseconds") {
    // "takes less than 1 s for a chunk" read like praise.
    auto blob = facts();
    blob.download = transfer::DownloadView{};
    blob.download->peers = {{peer(1), transfer::Said::answers, 4, true, 2, {}}};
    const auto told = [&](Duration takes) {
        blob.download->peers.front().chunk_takes = takes;
        Causes causes;
        why_blob({}, blob, causes);
        return causes.all().at(1).text;
    };
    CHECK(told(350ms).starts_with("node1 takes 350 ms for a chunk"));
    CHECK(told(12s).starts_with("node1 takes 12 s for a chunk"));
}

TEST_CASE("the trail remembers the last of each kind, of those that something happened to last") {
    Trail trail;
    Digest digest;
    trail.note(digest, {.what = Happened::evicted, .text = std::string(1000, 'x')});
    trail.note(digest, {.what = Happened::pulled});
    trail.note(digest, {.what = Happened::evicted});
    const auto events = trail.of(digest);
    REQUIRE(events.size() == 2);
    CHECK(events[1].what == Happened::evicted);
    CHECK(events[1].times == 2);
    for (std::size_t i = 0; i <= Trail::kEventsMax; ++i) {
        Digest other;
        other.value[1] = static_cast<std::byte>(i);
        other.value[2] = static_cast<std::byte>(i >> 8U);
        other.value[3] = std::byte{1};
        trail.note(other, {.what = Happened::pushed, .text = std::string(1000, 'x')});
        CHECK(trail.of(other)[0].text.size() == Trail::kTextMax);
    }
    CHECK(trail.of(digest).empty());
}
