// Which nodes an image is brought to, and what members that order too much, or the same twice, get.
#include "node/preheat/preheat.h"

#include "node/why/collect.h"
#include "repo/values.h"
#include "tests/node/downloads/outside_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

const Digest kImage = digest_of(HashAlg::sha256, as_bytes("an image"));

std::vector<Member> members(unsigned count) {
    std::vector<Member> all;
    for (unsigned n = 1; n <= count; ++n) {
        Member member;
        member.id = peer(n);
        member.name = "peer" + std::to_string(n);
        member.zone = n % 2 == 0 ? "even" : "odd";
        all.push_back(member);
    }
    return all;
}

/// A node that is told to pull an image nobody has, and what it answers.
struct Ordered : LoneNode {
    Ordered() { meet(core, 2); }
    std::vector<wire::PullReport> order(const wire::PullOrder& order) {
        net.sent.clear();
        core.on_frame(peer(2), wire::Purpose::directory, wire::encode(order));
        return reported();
    }
    /// Waits for it, 30 s at most.
    wire::PullReport last_report() {
        for (int i = 0; i < 300 && reported().back().state == wire::PullState::running; ++i) pass(100ms);
        return reported().back();
    }
    /// Since the last order.
    std::vector<wire::PullReport> reported() const {
        std::vector<wire::PullReport> reports;
        for (const auto& [to, frame] : net.sent) {
            const auto message = wire::decode_node(frame);
            const auto* report = message ? std::get_if<wire::PullReport>(&*message) : nullptr;
            if (report != nullptr) reports.push_back(*report);
        }
        return reports;
    }
    Service service{core, {}};
    Preheat preheat{core, service, {4096, [] { return true; }}};
};

/// A mesh of one that has the manifest of an image, whose only blob comes from a registry as the test sends it.
struct Preheating : Puller {
    Preheating() { make_image({{blob, bytes.size()}}); }
    /// Of these blobs and sizes, the configuration first.
    void make_image(const std::vector<std::pair<Digest, std::uint64_t>>& blobs) {
        const auto succeeds = [](const Status& status) { REQUIRE(status); };
        std::string config, layers;
        for (const auto& [digest, size] : blobs) {
            (config.empty() ? config : layers) += std::string(layers.empty() ? "" : ",") + R"({"mediaType":"a/b",)" +
                R"("digest":")" + digest.str() + R"(","size":)" + std::to_string(size) + "}";
            const repo::BlobLinkValue link{size, repo::BlobLinkValue::Origin::pushed, {}};
            core.write_rows("team/app", {{repo::blob_key(digest), link.encode()}}, succeeds);
            core.downloads().first_hand().found_at(digest, {&origin, "team/app", false, "registry.example"});
        }
        repo::ManifestValue value;
        value.media_type = "application/vnd.oci.image.manifest.v1+json";
        const std::string text = R"({"schemaVersion":2,"mediaType":")" + value.media_type + R"(","layers":[)" +
                                 layers + R"(],"config":)" + config + "}";
        value.size = text.size();
        image = keep(as_bytes(text));
        core.write_rows("team/app", {{repo::manifest_key(image), value.encode()}}, succeeds);
    }
    Digest keep(ByteView small) {
        const Digest digest = digest_of(HashAlg::sha256, small);
        disk.store->put_small(digest, Bytes(small.begin(), small.end()), true, store::Durability::durable,
                              [](const Status& status) { REQUIRE(status); });
        return digest;
    }
    std::uint64_t begin(const std::string& nodes = "all") {
        std::uint64_t id = 0;
        preheat.begin({{"", "team/app", {}}, image, nodes, ""},
                      [&](const Result<std::uint64_t>& begun) { id = begun.value_or(0); });
        pass(100ms);
        REQUIRE(id != 0);
        return id;
    }
    /// The registry sends the blob up to there.
    void give(std::uint64_t end) {
        for (; origin.at < end; origin.at += 16384) {
            REQUIRE(origin.receiver != nullptr);
            (void)origin.receiver->on_bytes(ByteView(bytes).subspan(origin.at, 16384));
        }
    }
    /// This node has the image, and peer 2 has been told.
    std::uint64_t begin_and_wait_for_other() {
        const std::uint64_t id = begin();
        meet(core, 2);
        pass(500ms);
        give(bytes.size());
        return id;
    }
    /// Peer n says that so many bytes of a GiB have come.
    void other_reports(unsigned n, std::uint64_t id, std::uint64_t came,
                       wire::PullState state = wire::PullState::running) {
        const wire::PullReport report{id, state, 2, 1, 1U << 30U, (1U << 30U) - came, {}, 0};
        core.on_frame(peer(n), wire::Purpose::directory, wire::encode(report));
    }
    /// Peer 2 stays a member.
    void other_is_silent_for(Duration span) {
        for (; span > 0ms; span -= 500ms) {
            keep_alive(core, 2);
            pass(500ms);
        }
    }
    /// What was sent since this was asked last.
    std::vector<wire::PullOrder> orders() {
        std::vector<wire::PullOrder> all;
        for (const auto& [to, frame] : std::exchange(net.sent, {})) {
            const auto message = wire::decode_node(frame);
            if (const auto* order = message ? std::get_if<wire::PullOrder>(&*message) : nullptr) all.push_back(*order);
        }
        return all;
    }
    /// The sentences of that cause.
    std::string why(const std::string& about, std::string_view code) {
        std::string text;
        explain(core, node_facts(core), *parse_subject(about), [&](const WhyAnswer& told) {
            for (const Cause& cause : told.causes) text += cause.code == code ? cause.text + " " + cause.act : "";
        });
        return text;
    }
    const Bytes bytes = fastreg::node::test::pattern(4U << 20U);
    const Digest blob = digest_of(HashAlg::sha256, bytes);
    Digest image;
    Service service{core, {}};
    Preheat preheat{core, service, {64, [] { return true; }}};
};

}  // namespace

TEST_CASE("an image is brought to all nodes that are alive, to those of a zone, or to a few") {
    auto others = members(10);
    const Member self = others.front();
    others[4].state = MemberState::dead;
    const auto count = [&](std::string_view wanted) { return choose_nodes(wanted, kImage, self, others)->size(); };
    CHECK(*choose_nodes("", kImage, self, others) == std::vector{self.id});
    CHECK(count("all") == 9);
    CHECK(count("zone:even") == 5);
    CHECK(count("zone:odd") == 4);
    others[2].zone = "rack-9";
    CHECK(count("zone:rack 9") == 1);  // as it is configured
    CHECK(count("3") == 3);
    CHECK(count("9") == 9);
    for (const char* wrong : {"0", "-1", "3x", "some", "ALL"}) {
        CAPTURE(wrong);
        CHECK(choose_nodes(wrong, kImage, self, others).error().code == Errc::invalid_argument);
    }
    CHECK(choose_nodes("10", kImage, self, others).error().code == Errc::not_found);
    const auto nowhere = choose_nodes("zone:rack-7", kImage, self, others);
    REQUIRE_FALSE(nowhere);
    CHECK(nowhere.error().what.find("even, odd") != std::string::npos);
}

TEST_CASE("a node that is suspected at that moment is one of all, and of its zone") {
    // It was left out, and the command said that all had the image.
    auto others = members(4);
    others[3].state = MemberState::suspect;
    const auto chosen = [&](std::string_view wanted) { return *choose_nodes(wanted, kImage, others.front(), others); };
    CHECK(chosen("all").size() == 4);
    CHECK(chosen("zone:even").size() == 2);
    CHECK(std::ranges::count(chosen("3"), others[3].id) == 0);
}

TEST_CASE("who is meant, and left out for being down, is known by name") {
    auto all = members(5);
    all[1].state = MemberState::stopping;
    all[2].state = MemberState::dead;
    all[3].state = MemberState::left;
    using Names = std::map<NodeId, std::string>;
    CHECK(nodes_away("all", all) == Names{{peer(2), "peer2"}, {peer(3), "peer3"}});
    CHECK(nodes_away("zone:odd", all) == Names{{peer(3), "peer3"}});
    CHECK(nodes_away("2", all).empty());
    CHECK(nodes_away("", all).empty());
}

TEST_CASE("words that mean nothing are refused before anybody is asked for the image") {
    // "no such image" behind a misspelt --nodes sends people to look for the image.
    Ordered node;
    const auto refusal = [&](const std::string& nodes, const std::string& platform) {
        const auto why = std::make_shared<std::string>("nobody answered yet");  // which may come later
        node.preheat.begin({{"", "team/app", {}}, kImage, nodes, platform}, [why](const Result<std::uint64_t>& begun) {
            *why = begun ? "begun" : std::string(name_of(begun.error().code)) + ": " + begun.error().what;
        });
        return *why;
    };
    CHECK(refusal("foo", "").starts_with("invalid_argument: 'foo' names no nodes"));
    CHECK(refusal("0", "").starts_with("invalid_argument: '0' names no nodes"));
    CHECK(refusal("all", "foo").starts_with("invalid_argument: 'foo' is no platform"));
    for (const char* wrong : {"linux/", "/amd64", "linux//v8", "a/b/c/d", "Linux/amd64", "linux/arm 64"}) {
        CAPTURE(wrong);
        CHECK_FALSE(check_platform(wrong));
    }
    for (const char* right : {"", "all", "linux/amd64", "linux/arm64/v8"}) CHECK(check_platform(right));
}

TEST_CASE("a few nodes are the same few whoever is asked, and others for another image") {
    // A second run has nothing to do then, and many images do not all end on the same nodes.
    const auto others = members(40);
    std::set<std::vector<NodeId>> choices;
    for (unsigned i = 0; i < 20; ++i) {
        const Digest image = digest_of(HashAlg::sha256, as_bytes(std::to_string(i)));
        const auto first = choose_nodes("3", image, others.front(), others);
        CHECK(*first == *choose_nodes("3", image, others.back(), others));
        choices.insert(*first);
    }
    CHECK(choices.size() >= 19);
}

TEST_CASE("an order that is said again is the same pull, and one too many is refused") {
    // A link that breaks has the order repeated; a member gone wild must not have this node pull for ever.
    Ordered node;
    const wire::PullOrder order{7, "team/app", {kImage}, 500};
    REQUIRE(node.order(order).size() == 1);
    CHECK(node.order(order).size() == 1);
    REQUIRE(node.last_report().state == wire::PullState::failed);
    CHECK(node.order({8, "No/Name", {kImage}, 500}).at(0).state == wire::PullState::failed);
    const auto ended = node.order(order);
    REQUIRE(ended.size() == 1);
    CHECK(ended[0].state == wire::PullState::failed);  // nobody has such an image
    CHECK_FALSE(ended[0].text.empty());
    for (RequestId n = 100; n < 100 + 2 * PullOrders::kOpenMax; ++n) {
        REQUIRE(node.order({n, "team/app", {kImage}, 500}).size() >= 1);  // those that have ended make room
    }
}

TEST_CASE("a pull that failed while its node was cut off begins anew when it is ordered again") {
    // The node came back, told of its old failure, and stayed without the image.
    Ordered node;
    const wire::PullOrder order{7, "team/app", {kImage}, 500};
    REQUIRE(node.order(order).size() == 1);
    REQUIRE(node.last_report().state == wire::PullState::failed);
    node.pass(5s);
    meet(node.core, 2, 2);
    CHECK(node.order(order).at(0).state == wire::PullState::running);
}

TEST_CASE("a stop also ends what its sender ordered of that image before it started anew") {
    // The command was given again, and Ctrl-C said "stopped" while every node went on by the first order.
    Ordered node;
    const Digest another = digest_of(HashAlg::sha256, as_bytes("another image"));
    const RequestId before = PullOrders::first_number(1), now = PullOrders::first_number(2);
    node.order({before, "team/app", {kImage}, 500});
    node.order({before + 1, "team/app", {another}, 500});
    node.order({now, "team/app", {kImage}, 500});
    node.order({now + 1, "team/app", {kImage}, 500});  // somebody else's command
    std::vector<RequestId> stopped;
    for (const auto& report : node.order({now, {}, {}, 0})) {
        if (report.text == "stopped") stopped.push_back(report.request);
    }
    CHECK(stopped == std::vector{before, now});
}

TEST_CASE("a stop also ends the same pull whose command was killed a moment ago, not one that is still waited for") {
    // kill -9, the same command again, Ctrl-C: it said "stopped", and all nodes went on.
    Preheating node;
    const std::uint64_t killed = node.begin(), waited_for = node.begin(), repeated = node.begin();
    for (const std::uint64_t id : {killed, waited_for, repeated}) REQUIRE(node.preheat.watch(id) != nullptr);
    REQUIRE(node.preheat.stop(repeated));
    node.pass(500ms);
    CHECK_FALSE(node.preheat.watch(waited_for)->stopped);
    node.pass(4s);
    CHECK(node.preheat.find(killed)->stopped);
    CHECK_FALSE(node.preheat.find(waited_for)->stopped);  // whatever became of its command after the stop
}

TEST_CASE("a registry that fails a layer is named by the pull, and by why") {
    // Both blamed the members, and only the log told of the registry.
    Preheating node;
    const std::uint64_t id = node.begin();
    std::string error;
    SUBCASE("it breaks off and is silent then, until the pull is given up") {
        node.give(1U << 20U);
        node.origin.receiver->on_end(fail(Errc::network, error = "connection reset"));
        node.pass(3s);
        CHECK(node.why(node.blob.str(), "registry_failed").find(error) != std::string::npos);
        CHECK(node.why(node.blob.str(), "no_source_answers").find("its registry") != std::string::npos);
        for (int tries = 0; tries < 2; ++tries) {
            node.pass(8s);
            REQUIRE(node.origin.receiver != nullptr);
            node.origin.receiver->on_end(fail(Errc::timeout, error = "too slow"));
        }
    }
    SUBCASE("it has no such blob") { node.origin.receiver->on_end(fail(Errc::not_found, error = "answered 404")); }
    SUBCASE("it sends other bytes") {
        REQUIRE(node.origin.send(Bytes(node.bytes.size())));
        error = "does not have this digest";
    }
    node.pass(1s);
    for (const std::string& told : {node.preheat.find(id)->nodes.begin()->second.report.text,
                                    node.why(node.blob.str(), "registry_failed"),
                                    node.why("team/app@" + node.image.str(), "registry_failed")}) {
        CAPTURE(told);
        CHECK(told.contains("registry.example"));
        CHECK(told.contains(error));
        CHECK(told.find(error) == told.rfind(error));
    }
}

TEST_CASE("a registry that has failed and gives again is not told of") {
    Preheating node;
    node.begin();
    node.origin.receiver->on_end(fail(Errc::network, "connection reset"));
    node.pass(1s);
    node.give(1U << 20U);
    CHECK(node.why(node.blob.str(), "registry_failed").empty());
}

TEST_CASE("a node that joins meanwhile is one of all, and of its zone") {
    // It was left out without a word.
    Preheating node;
    const std::uint64_t all = node.begin(), zone = node.begin("zone:"), one = node.begin("1"), own = node.begin("");
    meet(node.core, 2);  // of the zone without a name, as this node is
    meet(node.core, 3, 1, "10.0.1.1", 7947, "b");
    node.pass(500ms);
    const auto told = [&](std::uint64_t id) {
        return std::ranges::count_if(node.preheat.find(id)->nodes, [](const auto& each) { return each.second.told; });
    };
    CHECK(told(all) == 3);
    CHECK(told(zone) == 2);
    CHECK(told(one) == 1);
    CHECK(told(own) == 1);
}

TEST_CASE("chunks that were here are no part of the rate, after a stop and when a blob is tried again") {
    // Nodes that took 6 MiB/s were said to take 24, and some that got nothing to be done in 20 s.
    Preheating node;
    std::uint64_t id = node.begin();
    node.give(2U << 20U);
    node.pass(5s);
    SUBCASE("tried again") { node.origin.receiver->on_end(fail(Errc::not_found, "answered 404")); }
    SUBCASE("stopped, and ordered again of a node whose first report is late") {
        REQUIRE(node.preheat.stop(id));
        id = node.begin();
        meet(node.core, 2);
        node.pass(1s);
        const wire::PullReport report{id, wire::PullState::running, 2, 1, 4U << 20U, 2U << 20U, {}, 2U << 20U};
        node.core.on_frame(peer(2), wire::Purpose::directory, wire::encode(report));
    }
    const Preheat::Run& run = *node.preheat.find(id);
    for (int i = 0; i < 12; ++i) {
        node.pass(500ms);
        CHECK(run.bytes_per_second == 0);
        CHECK(run.bytes_here >= 2U << 20U);
    }
}

TEST_CASE("a pull that goes on from a partial file tells what it found, and has the rate of what comes") {
    Preheating node;
    const std::uint64_t first = node.begin();
    node.give(2U << 20U);
    REQUIRE(node.preheat.stop(first));
    const Preheat::Run& run = *node.preheat.find(node.begin());
    node.pass(1s);
    node.give(3U << 20U);
    node.pass(2s);
    CHECK(run.nodes.begin()->second.report.bytes_found / 1024 == 2048);  // and the manifest
    CHECK(run.bytes_per_second == 512 * 1024);
}

TEST_CASE("base layers that are here count as here from the start, however many new ones are on their way") {
    // They waited for their turn: the bar stood at 8 % until the end, and the time left was 13 times too long.
    Preheating node;
    std::vector<std::pair<Digest, std::uint64_t>> blobs{{node.keep(fastreg::node::test::pattern(50'000)), 50'000}};
    for (int i = 0; i < 5; ++i) blobs.emplace_back(digest_of(HashAlg::sha256, as_bytes(std::to_string(i))), 1000);
    node.make_image(blobs);
    const Preheat::Run& run = *node.preheat.find(node.begin());
    node.pass(500ms);
    CHECK(run.nodes.begin()->second.report.bytes_left == 5000);
}

TEST_CASE("the rate of many nodes, which report seldom, is steady and right from their first seconds on") {
    // It was what had been reported of late: nothing for 10 s among 10,000, and then a tenth.
    Preheating node;
    const std::uint64_t id = node.begin("zone:");
    constexpr unsigned kOthers = 1000, kSteps = 8;  // of 500 ms between two reports
    for (unsigned n = 0; n < kOthers; ++n) meet(node.core, 2 + n);
    node.pass(500ms);
    for (unsigned n = 0; n < kOthers; ++n) node.other_reports(2 + n, id, 0);
    for (unsigned step = 1; step <= 2 * kSteps; ++step) {
        node.pass(500ms);
        for (unsigned n = step % kSteps; n < kOthers; n += kSteps) node.other_reports(2 + n, id, step * 500'000);
        const double rate = node.preheat.find(id)->bytes_per_second;
        if (step > 1) CHECK(rate == doctest::Approx(kOthers * 1e6).epsilon(0.02));
    }
    node.pass(7s);
    CHECK(node.preheat.find(id)->bytes_per_second == 0);  // they report no more
}

TEST_CASE("a node that is told to report seldom does so for the second time before that") {
    Preheating node;
    const auto reports = [&] {
        return std::ranges::count_if(node.net.sent, [](const auto& sent) {
            const auto message = wire::decode_node(sent.second);
            return message && std::holds_alternative<wire::PullReport>(*message);
        });
    };
    const wire::PullOrder order{7, "team/app", {node.image}, 10'000};
    node.begin();  // its rows are read while there is no other owner
    meet(node.core, 2);
    node.core.on_frame(peer(2), wire::Purpose::directory, wire::encode(order));
    node.other_is_silent_for(9500ms);
    node.pass(499ms);
    CHECK(reports() == 2);
}

TEST_CASE("a node that was given up for its silence is taken in again") {
    // One that was back from a restart just before that stayed without the image; a second later it got it.
    Preheating node;
    const std::uint64_t id = node.begin();
    meet(node.core, 2);
    node.other_is_silent_for(62s);
    const Preheat::NodeState& other = node.preheat.find(id)->nodes.at(peer(2));
    REQUIRE(other.report.text.starts_with("it does not answer;"));
    REQUIRE(node.preheat.find(id)->ended == Instant::never());
    (void)node.orders();
    SUBCASE("it has started anew") {
        meet(node.core, 2, 2);
        node.pass(500ms);
        CHECK(node.orders().size() == 1);
    }
    SUBCASE("it is still asked, and answers") {
        node.other_is_silent_for(5s);
        CHECK(node.orders().size() == 1);
        node.other_reports(2, id, 1000);
    }
    node.pass(1s);
    CHECK_FALSE(other.over());
}

TEST_CASE("a node that keeps starting anew and never reports does not keep a pull from ending") {
    Preheating node;
    const std::uint64_t id = node.begin_and_wait_for_other();
    for (BootEpoch boot = 2; boot < 80; ++boot) {
        meet(node.core, 2, boot);
        node.pass(1s);
    }
    CHECK(node.preheat.find(id)->ended != Instant::never());
}

TEST_CASE("a stop reaches a node that was given up and pulls on, after the end too") {
    // The command said nothing of it, and sent nothing.
    Preheating node;
    const std::uint64_t id = node.begin_and_wait_for_other();
    node.pass(30s);
    REQUIRE(node.preheat.find(id)->ended != Instant::never());
    CHECK(node.preheat.stop(id));
    (void)node.orders();
    node.other_reports(2, id, 1000);
    const auto orders = node.orders();
    REQUIRE(orders.size() == 1);
    CHECK(orders[0].manifests.empty());
}

TEST_CASE("a long pull is not forgotten for short ones before its command has seen its end") {
    // Under `xargs -P` it ended with exit code 4.
    Preheating node;
    const std::uint64_t large = node.begin();
    node.make_image({{node.keep(as_bytes("{}")), 2}});
    for (std::size_t i = 1; i < Preheat::kRunsMax; ++i) node.begin();
    REQUIRE(node.preheat.watch(large) != nullptr);
    node.give(node.bytes.size());
    for (std::size_t i = 0; i < Preheat::kRunsMax + 1; ++i) node.begin();
    REQUIRE(node.preheat.watch(large) != nullptr);
    CHECK(node.preheat.find(large)->ended != Instant::never());
    node.begin();
    CHECK(node.preheat.find(large) == nullptr);
}

TEST_CASE("nor is one forgotten for a new one when all others still run") {
    Preheating node;
    const std::uint64_t first = node.begin();
    node.make_image({{digest_of(HashAlg::sha256, as_bytes("never comes")), 1000}});
    Origin::Receiver* const of_first = node.origin.receiver;
    for (std::size_t i = 1; i < Preheat::kRunsMax; ++i) node.begin();
    REQUIRE(node.preheat.watch(first) != nullptr);
    node.origin.receiver = of_first;
    node.give(node.bytes.size());
    node.pass(100ms);
    REQUIRE(node.preheat.find(first)->ended != Instant::never());
    std::optional<Errc> refused;
    node.preheat.begin({{"", "team/app", {}}, node.image, "all", ""}, [&](const Result<std::uint64_t>& begun) {
        if (!begun) refused = begun.error().code;
    });
    node.pass(100ms);
    CHECK(refused == Errc::busy);
    CHECK(node.preheat.watch(first) != nullptr);
}

TEST_CASE("why of an image tells that there was no room for a layer") {
    // After a preheat had failed for that, it said that the layer is fetched when it is asked for.
    Preheating node;
    auto limits = store_options(1);
    limits.max_bytes = 1U << 20U;
    node.disk.store->set_limits(limits);
    node.begin();
    CHECK(node.why("team/app@" + node.image.str(), "no_room").starts_with(node.blob.brief() + ": It could not be"));
}

TEST_CASE("the more nodes pull the less often each reports, and none is asked or given up before its report is due") {
    CHECK(ReportPace{16, 4096}.every() == 500ms);
    CHECK(ReportPace{2600, 4096}.every() == 2600ms);
    CHECK(ReportPace{10'000, 12'288}.every() == 10s);
    const ReportPace beyond_its_links{10'000, 4096};
    CHECK(beyond_its_links.every() == 40s);
    CHECK(beyond_its_links.ask_again_after() > 40s);
    CHECK(beyond_its_links.give_up_after() > 120s);
}

TEST_CASE("the time that a node has left is by its own speed, once enough has been seen of it") {
    // By the speed of all it was a few seconds, and minutes when only the slow one was left.
    Progress left;
    const auto after = [&](Duration span, std::uint64_t came) {
        left.on_report(Instant{} + span, came);
        return left.seconds_for(100U << 20U);
    };
    CHECK(after(0s, 0) == 0);
    CHECK(after(10s, 500) == 0);
    CHECK(after(15s, 900) == 0);
    CHECK(after(20s, 500 + (10U << 20U)) == 100);
    CHECK(after(30s, 500 + (10U << 20U)) == 200);
    CHECK(after(31s, 1U << 20U) == 0);  // it has started anew
    CHECK(after(35s, 9U << 20U) == 50);
}

TEST_CASE("the time left follows a limit that is raised") {
    // After five slow minutes it said seven more, and it took 20 s.
    Progress progress;
    Instant now{};
    std::uint64_t came = 0;
    const auto goes = [&](Duration span, std::uint64_t bytes_per_second) {
        for (; span > 0ms; span -= 500ms) progress.on_report(now = now + 500ms, came += bytes_per_second / 2);
        return progress.seconds_for(1'000'000'000);
    };
    CHECK(goes(300s, 10'000) == doctest::Approx(100'000));
    CHECK(goes(20s, 100'000'000) == doctest::Approx(10));
    CHECK(progress.bytes_per_second() == 1e8);
    CHECK(goes(300s, 0) > 100);
    CHECK(progress.bytes_per_second() == 0);
}
