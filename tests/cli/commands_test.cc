// Each command against a node that answers from a script: what is shown, and the exit code.
#include <doctest/doctest.h>

#include <unistd.h>

#include <array>
#include <fstream>
#include <nlohmann/json.hpp>

#include "fake_node.h"

using namespace fastreg;
using namespace fastreg::cli;
using namespace fastreg::cli::test;
using nlohmann::json;

namespace {

const std::string kDigest =
    "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

const std::string kStatus = R"({"node_id":"00112233445566778899aabbccddeeff","name":"web-1",
    "cluster":"default","version":"0.1.0","state":"alive","uptime_s":273600,
    "members":{"alive":3,"suspect":1,"stopping":1,"dead":0,"left":2},
    "store":{"blobs":128,"bytes":3650722201,"partial":2,"limit_bytes":85899345920},
    "bytes":{"in":{"peer":{"tcp":1048576,"rdma":0},"upstream":0},
             "out":{"peer":{"tcp":2097152,"rdma":0},"http":10485760,
                    "source":{"local":7340032,"peer":3145728,"upstream":0}}},
    "rdma":{"enabled":false,"devices":[]},
    "links":{"tls":"prefer","sealed":6,"clear":1,"tampered":0,"refused":0,
             "keys":[{"fingerprint":"a740beb40e76b106","use":"first","links":6},
                     {"fingerprint":"0123456789abcdef","use":"second","links":1}]},
    "listen":{"http":"[::]:8080","gossip":"[::]:7946","transfer":"[::]:7947","rdma":"","admin":""},
    "warnings":["3 blobs have fewer copies than replicas"]})";

const std::string kPeers = R"([
    {"node_id":"00112233445566778899aabbccddeeff","name":"web-1","state":"alive","zone":"a",
     "gossip_addr":"10.0.0.1:7946","transfer_addr":"10.0.0.1:7947","rdma_addr":"",
     "http_addr":"10.0.0.1:8080","rtt_ms":null,"transport":null,"bytes_in":0,"bytes_out":0,"self":true},
    {"node_id":"ffeeddccbbaa99887766554433221100","name":"web-2\u001b[2J","state":"suspect","zone":"",
     "gossip_addr":"10.0.0.2:7946","transfer_addr":"10.0.0.2:7947","rdma_addr":"",
     "http_addr":"10.0.0.2:8080","rtt_ms":0.42,"transport":"tcp","bytes_in":1536,"bytes_out":0,
     "self":false,"state_since_s":61}])";

const std::string kNotFound = R"({"error":{"code":"not_found","message":"nobody holds it"}})";

json parsed(const Ran& ran) { return json::parse(ran.out); }

}  // namespace

TEST_CASE("status shows the node in words and as the node's own JSON") {
    const FakeNode fake(Script{{"GET /v1/status", {json_reply(200, kStatus)}}});
    const Ran text = run_cli({"status", "--data-dir", fake.data_dir()});
    CHECK(text.code() == 0);
    for (const std::string part : {"web-1", "00112233445566778899aabbccddeeff", "alive, up 3d 4h",
                             "3 alive, 1 suspect, 1 stopping, 0 dead, 2 left", "128 blobs, 3.4 GiB of 80.0 GiB",
                             "2 partial", "tcp 1.0 MiB", "clients: 10.0 MiB",
                             "to clients from: local 7.0 MiB, peer 3.0 MiB, upstream 0 B", "off", "[::]:8080",
                             "6 under TLS, 1 without", "key a740beb40e76b106 (first) 6 links",
                             "key 0123456789abcdef (second) 1 link",
                             "fewer copies"}) {
        CAPTURE(part);
        CHECK(text.says(part));
    }
    CHECK(text.out.find('\033') == std::string::npos);  // not a terminal: no colours
    const Ran as_json = run_cli({"status", "--json", "--data-dir", fake.data_dir()});
    CHECK(parsed(as_json) == json::parse(kStatus));
    CHECK(fake.asked() == "GET /v1/status\nGET /v1/status\n");
}

TEST_CASE("peers has one row a member and fits the terminal") {
    const FakeNode fake(Script{{"GET /v1/peers", {json_reply(200, kPeers)}}});
    const Ran wide = run_cli({"peers", "--data-dir", fake.data_dir()}, 120);
    CHECK(wide.code() == 0);
    CHECK(wide.says("web-1 *"));
    CHECK(wide.says("0.4 ms"));
    CHECK(wide.says("1.5 KiB"));
    CHECK(wide.says("1m 1s"));
    CHECK(wide.out.find('\033') == std::string::npos);  // the name tried to clear the screen
    const Ran narrow = run_cli({"peers", "--data-dir", fake.data_dir()}, 60);
    std::istringstream in(narrow.out);
    int rows = 0;
    for (std::string line; std::getline(in, line); ++rows) CHECK(columns_of(line) <= 60);
    CHECK(rows == 3);
    CHECK(parsed(run_cli({"peers", "--json", "--data-dir", fake.data_dir()})) == json::parse(kPeers));
}

TEST_CASE("peers says who is asked in vain") {
    for (const std::string word : {"silent", "slow", "blamed"}) {
        json peers = json::parse(kPeers);
        peers[1][word] = true;
        const FakeNode fake(Script{{"GET /v1/peers", {json_reply(200, peers.dump())}}});
        CHECK(run_cli({"peers", "--data-dir", fake.data_dir()}, 120).says(", " + word));
    }
}

TEST_CASE("on 80 columns a row of peers still says who it is") {
    // The one in quarantine was "gpu-work…" like all others, and in a watch had no id.
    json peers = json::parse(kPeers);
    peers[1].update({{"name", "gpu-worker-eu-west-0417"}, {"quarantined", true}, {"bytes_out", 123456789}});
    const FakeNode fake(Script{{"GET /v1/peers", {json_reply(200, peers.dump())}}});
    const std::string who = "gpu-worker-eu-west-0417  ffeeddcc  suspect, quarantined";
    const auto says_who = [&](const Ran& ran) {
        CAPTURE(ran.out);
        CHECK(ran.says(who));
    };
    says_who(run_cli({"peers", "--data-dir", fake.data_dir()}, 80, true));
    const Ran watched = run_cli({"peers", "--watch", "--times", "1", "--data-dir", fake.data_dir()}, 80, true);
    says_who(watched);
    CHECK(watched.says("IN/S  OUT/S"));
}

TEST_CASE("what a narrow terminal shows is no wider than it is") {
    // Half a screen beside an editor; lines that wrap make a table unreadable.
    const std::string page = R"({"blobs":[{"digest":")" + kDigest +
                             R"(","size":999999,"complete":true,"bytes":999999,"home":true}],"next":null})";
    const std::string blob = R"({"digest":")" + kDigest + R"(","size":123456789,"chunk_size":131072,"chunks":942,
        "complete":true,"have":942,"home":true,
        "holders":[{"node_id":"00112233445566778899aabbccddeeff","name":"web-1","complete":true,"chunks":942}],
        "sources":[{"node_id":"ffeeddccbbaa99887766554433221100","name":"a-name-of-some-length",
                    "transport":"tcp","chunks":942,"bytes":123456789}]})";
    const std::string other = "sha256:" + std::string(64, 'b');
    const std::string part = R"({"digest":")" + other + R"(","size":123456789,"chunk_size":131072,"chunks":942,
        "complete":false,"have":471,"map":")" + std::string(234, 'a') + R"(2a",
        "home":false,"holders":[],"sources":[]})";
    const FakeNode fake(Script{{"GET /v1/status", {json_reply(200, kStatus)}},
                               {"GET /v1/peers", {json_reply(200, kPeers)}},
                               {"GET /v1/blobs?limit=1000", {json_reply(200, page)}},
                               {"GET /v1/blobs/" + kDigest, {json_reply(200, blob)}},
                               {"GET /v1/blobs/" + other, {json_reply(200, part)}}});
    CHECK(run_cli({"blob", other, "--data-dir", fake.data_dir()}, 20, true).says("[" + std::string(18, '+') + "]"));
    CHECK(run_cli({"blob", other, "--data-dir", fake.data_dir()}, 20).says("[" + std::string(64, '+') + "]"));
    for (const std::size_t width : {20U, 30U, 40U, 60U, 80U}) {
        for (const std::vector<std::string>& words : std::vector<std::vector<std::string>>{
                 {"status"}, {"peers"}, {"blobs"}, {"blob", kDigest}, {"blob", other}}) {
            auto all = words;
            all.insert(all.end(), {"--data-dir", fake.data_dir()});
            const Ran shown = run_cli(all, static_cast<int>(width), true);
            REQUIRE(shown.code() == 0);
            std::istringstream in(shown.out);
            for (std::string line; std::getline(in, line);) {
                CAPTURE(line);
                CHECK(columns_of(line) <= width);
            }
        }
    }
    const Ran piped = run_cli({"status", "--data-dir", fake.data_dir()}, 40);
    CHECK(piped.says("web-1  00112233445566778899aabbccddeeff  cluster default"));  // scripts read lines
}

TEST_CASE("peers --watch redraws, and with --json gives one document a line") {
    const FakeNode fake(Script{{"GET /v1/peers", {json_reply(200, kPeers), json_reply(200, "[]")}}});
    const Ran watched =
        run_cli({"peers", "--watch", "--times", "3", "--json", "--data-dir", fake.data_dir()});
    CHECK(watched.code() == 0);
    std::istringstream in(watched.out);
    std::vector<std::size_t> sizes;
    for (std::string line; std::getline(in, line);) sizes.push_back(json::parse(line).size());
    CHECK(sizes == std::vector<std::size_t>{2, 0, 0});
}

TEST_CASE("a watch waits for a node that restarts, and not for one that it never saw") {
    // Who restarts a node watches it come back.
    const auto peers = [](std::uint64_t bytes) {
        return json_reply(200, json::array({{{"node_id", "ab"}, {"bytes_in", bytes}}}).dump());
    };
    const FakeNode fake(Script{{"GET /v1/peers", {peers(0), "", "", peers(7), peers(7), "gone"}}});
    const std::vector<std::string> words{"peers", "--watch", "--times", "4", "--data-dir", fake.data_dir()};
    const Ran watched = run_cli(words, 120);
    CHECK(watched.code() == 0);
    CHECK(std::ranges::count(watched.err, '\n') == 1);
    CHECK(watched.says("; waiting for it"));
    CHECK(watched.says("7 B"));
    CHECK(watched.out.ends_with("-      -\n"));  // no rate from the counts of two runs
    const Ran ended = run_cli(words);
    CHECK(ended.code() == 3);  // still gone at the last time
    CHECK(ended.says("; waiting for it"));
    const Ran never = run_cli(words);
    CHECK(never.code() == 3);
    CHECK_FALSE(never.says("; waiting for it"));
}

TEST_CASE("blob --watch waits for a blob that nobody has yet") {
    // It is started before the fan-out that it is to show.
    const std::string none = json_reply(404, R"({"error":{"code":"not_found","message":"nobody has it"}})");
    const FakeNode fake(Script{{"GET /v1/blobs/" + kDigest, {none, none, json_reply(200, R"({"size":7})")}}});
    const Ran watched = run_cli({"blob", kDigest, "--watch", "--times", "3", "--json", "--data-dir", fake.data_dir()});
    CHECK(watched.code() == 0);
    CHECK(watched.err == "fastreg: nobody has it; waiting for it\n");
    CHECK(parsed(watched)["size"] == 7);
}

TEST_CASE("blob --watch says when the blob has gone") {
    const std::string none = json_reply(404, R"({"error":{"code":"not_found","message":"nobody has it"}})");
    const std::string here = json_reply(200, R"({"size":7})");
    const FakeNode fake(Script{{"GET /v1/blobs/" + kDigest, {here, none, none, here}}});
    const Ran watched = run_cli({"blob", kDigest, "--watch", "--times", "4", "--json", "--data-dir", fake.data_dir()});
    CHECK(watched.err == "fastreg: nobody has it; waiting for it\n");
}

TEST_CASE("a frame of blob --watch fits the terminal, however many hold the blob and send it") {
    // With 16 nodes the digest and the map of chunks were scrolled off each second.
    json blob = {{"digest", kDigest}, {"size", 2097152}, {"chunks", 16}, {"have", 9}, {"map", "ff40"}};
    for (int n = 0; n < 16; ++n) {
        const json node = {{"node_id", std::string(32, 'a')}, {"name", "web-" + std::to_string(n)}};
        blob["holders"].push_back(node);
        blob["sources"].push_back(node);
    }
    const FakeNode fake(Script{{"GET /v1/blobs/" + kDigest, {json_reply(200, blob.dump())}}});
    const Ran frame = run_cli({"blob", kDigest, "--watch", "--times", "1", "--data-dir", fake.data_dir()}, 80, true);
    CHECK(std::ranges::count(frame.out, '\n') == Console::kUsualHeight - 1);
    CHECK(frame.says("and 9 more\n\nCAME FROM"));
    CHECK_FALSE(run_cli({"blob", kDigest, "--data-dir", fake.data_dir()}, 80, true).says("more"));
}

TEST_CASE("blob says when the directory gave no answer, and a watch waits for one") {
    const std::string unknown = json_reply(503, R"({"error":{"code":"unavailable","message":"no owner answers"}})");
    const std::string here = json_reply(200, R"({"size":7,"holders_unknown":"no owner answers"})");
    const FakeNode fake(Script{{"GET /v1/blobs/" + kDigest, {unknown, unknown, here}}});
    CHECK(run_cli({"blob", kDigest, "--data-dir", fake.data_dir()}).code() == 1);
    const Ran watched = run_cli({"blob", kDigest, "--watch", "--times", "2", "--data-dir", fake.data_dir()});
    CHECK(watched.err == "fastreg: no owner answers; waiting for it\n");
    CHECK(watched.says("who else holds it is not known: no owner answers"));
}

TEST_CASE("blobs follows every page, and stops at the limit") {
    const std::string other = "sha256:" + std::string(64, 'f');
    const json one = {{"digest", kDigest}, {"size", 1024}, {"complete", true}, {"bytes", 1024}, {"home", true}};
    const json two = {{"digest", other}, {"size", 1000}, {"complete", false}, {"bytes", 420}};
    const FakeNode fake(
        Script{{"GET /v1/blobs?limit=1000", {json_reply(200, json{{"blobs", {one}}, {"next", kDigest}}.dump())}},
         {"GET /v1/blobs?limit=1000&after=" + kDigest,
          {json_reply(200, json{{"blobs", {two}}, {"next", nullptr}}.dump())}},
         {"GET /v1/blobs?limit=1", {json_reply(200, json{{"blobs", {one}}, {"next", kDigest}}.dump())}}});
    const Ran all = run_cli({"blobs", "--data-dir", fake.data_dir()});
    CHECK(all.code() == 0);
    CHECK(all.says(kDigest));
    CHECK(all.says("42 %"));
    CHECK(all.says("home"));
    CHECK(parsed(run_cli({"blobs", "--json", "--data-dir", fake.data_dir()})) == json{one, two});
    CHECK(parsed(run_cli({"blobs", "--json", "--limit", "1", "--data-dir", fake.data_dir()})).size() == 1);
}

TEST_CASE("a list of blobs that repeats itself is ended") {
    // A defective node must not hold the command for ever.
    const std::string page = json{{"blobs", json::array()}, {"next", kDigest}}.dump();
    const FakeNode fake(Script{{"GET /v1/blobs?limit=1000", {json_reply(200, page)}},
                         {"GET /v1/blobs?limit=1000&after=" + kDigest, {json_reply(200, page)}}});
    const Ran ran = run_cli({"blobs", "--data-dir", fake.data_dir()});
    CHECK(ran.code() == 1);
    CHECK(ran.says("does not end"));
}

TEST_CASE("blob shows holders and who sent what; a blob nobody has is exit code 4") {
    const std::string blob = R"({"digest":")" + kDigest + R"(","size":67108864,"chunk_size":131072,
        "chunks":512,"complete":true,
        "holders":[{"node_id":"00112233445566778899aabbccddeeff","name":"web-1","complete":true,"chunks":512}],
        "sources":[{"node_id":"ffeeddccbbaa99887766554433221100","transport":"tcp","chunks":500,"bytes":65536000},
                   {"node_id":"upstream","transport":"tcp","chunks":12,"bytes":1572864}]})";
    const FakeNode fake(Script{{"GET /v1/blobs/" + kDigest,
                          {json_reply(200, blob), json_reply(200, blob), json_reply(404, kNotFound)}}});
    const Ran text = run_cli({"blob", kDigest, "--data-dir", fake.data_dir()});
    CHECK(text.code() == 0);
    for (const std::string part : {"64.0 MiB", "512 chunks", "web-1 (00112233)", "ffeeddcc", "upstream", "500"}) {
        CAPTURE(part);
        CHECK(text.says(part));
    }
    CHECK(parsed(run_cli({"blob", kDigest, "--json", "--data-dir", fake.data_dir()})) == json::parse(blob));
    const Ran gone = run_cli({"blob", kDigest, "--data-dir", fake.data_dir()});
    CHECK(gone.code() == 4);
    CHECK(gone.says("nobody holds it"));
    // What is not a digest never reaches the node's path.
    CHECK(run_cli({"blob", "../key", "--data-dir", fake.data_dir()}).code() == 2);
    CHECK(run_cli({"blob", "sha256:E3B0", "--data-dir", fake.data_dir()}).code() == 2);
}

TEST_CASE("blob shows which chunks of a part are here, and does not make up what nobody knows") {
    const std::string part = R"({"digest":")" + kDigest + R"(","size":2097152,"chunk_size":131072,"chunks":16,
        "complete":false,"have":9,"map":"ff40","holders":[{"node_id":"00112233445566778899aabbccddeeff","name":"a",
        "complete":false,"chunks":null}],"sources":[{"node_id":"unknown","transport":null,"chunks":9,"bytes":9}]})";
    const std::string elsewhere = R"({"digest":")" + kDigest + R"(","size":null,"chunk_size":null,"chunks":null,
        "complete":false,"have":0,"map":null,"holders":[],"sources":[]})";
    const FakeNode fake(
        Script{{"GET /v1/blobs/" + kDigest, {json_reply(200, part), json_reply(200, elsewhere)}}});
    const Ran ran = run_cli({"blob", kDigest, "--data-dir", fake.data_dir()});
    CHECK(ran.says("9 of 16 chunks"));
    CHECK(ran.says("[########......#.]"));
    CHECK(ran.says("not known"));
    const Ran none = run_cli({"blob", kDigest, "--data-dir", fake.data_dir()});
    CHECK(none.says("size not known; here: 0 chunks"));
}

TEST_CASE("why prints each cause with its mark, its code and what to do; exit code 4 when nobody knows it") {
    const std::string causes = R"([{"cause":"whole_here","weight":"good","text":"It is here.","do":null,"size":7},
        {"cause":"evicted","weight":"plain","text":"It \u001b[2Jwent.","do":"Raise the limit."},
        {"cause":"peer_silent","weight":"problem","text":"node2 is silent.","do":"Look at node2."},
        {"cause":"of_a_later_version","weight":"strange","text":"Whatever."}])";
    const std::string path = "GET /v1/why?about=team%2Fapp%3A1";
    const std::string answer = R"({"about":"team/app:1","known":true,"causes":)" + causes + "}";
    const std::string unknown = R"({"about":"team/app:1","known":false,"causes":[]})";
    const std::string wrong = R"({"error":{"code":"invalid_argument","message":"'A' is not a repository name"}})";
    const FakeNode fake(Script{{path, {json_reply(200, answer), json_reply(200, answer), json_reply(200, unknown),
                                       json_reply(200, answer)}},
                               {"GET /v1/why?about=A", {json_reply(400, wrong)}}});
    const Ran text = run_cli({"why", "team/app:1", "--data-dir", fake.data_dir()});
    CHECK(text.code() == 0);
    CHECK(text.out ==
          "team/app:1\n"
          "ok  It is here. [whole_here]\n"
          "--  It ?[2Jwent. [evicted]\n"
          "    -> Raise the limit.\n"
          "!!  node2 is silent. [peer_silent]\n"
          "    -> Look at node2.\n"
          "--  Whatever. [of_a_later_version]\n");
    CHECK(parsed(run_cli({"why", "team/app:1", "--json", "--data-dir", fake.data_dir()})) == json::parse(causes));
    const Ran nothing = run_cli({"why", "team/app:1", "--json", "--data-dir", fake.data_dir()});
    CHECK(nothing.code() == 4);
    CHECK(parsed(nothing) == json::array());
    const Ran misspelt = run_cli({"why", "A", "--data-dir", fake.data_dir()});
    CHECK(misspelt.code() == 2);
    CHECK(misspelt.says("is not a repository name"));
    CHECK(run_cli({"why", std::string(1025, 'a'), "--data-dir", fake.data_dir()}).code() == 2);
    CHECK(run_cli({"why", "a", "--data-dir", "/nonexistent"}).code() == 3);
    const Ran narrow = run_cli({"why", "team/app:1", "--data-dir", fake.data_dir()}, 20, true);
    std::istringstream in(narrow.out);
    for (std::string line; std::getline(in, line);) CHECK(columns_of(line) <= 20);
}

TEST_CASE("join tells the node whom to meet, and says why it did not work") {
    const FakeNode fake(
        Script{{"POST /v1/join",
          {json_reply(200, R"({"address":"10.0.0.9:7946","members":4})"),
           json_reply(403, R"({"error":{"code":"bad_key","message":"10.0.0.9:7946 has another key"}})")}}});
    const Ran met = run_cli({"join", "10.0.0.9:7946", "--data-dir", fake.data_dir()});
    CHECK(met.code() == 0);
    CHECK(met.says("4 members"));
    CHECK(fake.asked() == "POST /v1/join {\"address\":\"10.0.0.9:7946\"}\n");
    const Ran refused = run_cli({"join", "10.0.0.9:7946", "--data-dir", fake.data_dir()});
    CHECK(refused.code() == 1);
    CHECK(refused.says("another key"));
    CHECK(run_cli({"join", "10.0.0.9", "--data-dir", fake.data_dir()}).code() == 2);
    for (const std::string wrong : {"10.0.0.9:0", ":7946", "0.0.0.0:7946", "garbage"}) {
        CAPTURE(wrong);
        const Ran none = run_cli({"join", wrong, "--data-dir", fake.data_dir()});
        CHECK(none.code() == 2);
        CHECK(none.says("join takes the gossip address of a member, HOST:7946"));
    }
}

TEST_CASE("leave waits until the node has gone") {
    // "left" before the node has stopped would let an operator pull the plug too soon. An error, or a
    // connection that breaks off, is of a node that is still there; only a refused one is not.
    const auto left = [](int blobs_left, const std::string& state = "draining", bool handed_off = false) {
        return json{{"state", state},  {"handed_off", handed_off}, {"blobs", 3},  {"blobs_left", blobs_left},
                    {"bytes", 3072},   {"bytes_left", 0},          {"shards", 9}, {"shards_left", 0},
                    {"waits_for", "node7, node8"}}
            .dump();
    };
    const auto ending = [&](const std::string& last) {
        return Script{{"POST /v1/leave", {json_reply(202, left(3))}},
                      {"GET /v1/leave", {json_reply(200, left(2)), json_reply(200, last)}},
                      {"", {"", json_reply(500, "busy"), "gone"}}};
    };
    const auto script = [&](int blobs_left) { return ending(left(blobs_left, "leaving", blobs_left == 0)); };
    for (const auto& [state, words] : {std::pair{"draining", "stopped before it left"},
                                       std::pair{"stopping", "stopped before it left"},
                                       std::pair{"leaving", "still waiting for node7"}}) {
        CAPTURE(state);
        const FakeNode unfinished(ending(left(0, state)));
        const Ran ran = run_cli({"leave", "--data-dir", unfinished.data_dir()});
        CHECK(ran.code() == 5);
        CHECK(ran.says(words));
    }
    const FakeNode fake(script(0));
    const Ran ran = run_cli({"leave", "--timeout", "90s", "--data-dir", fake.data_dir()});
    CHECK(ran.code() == 0);
    CHECK(ran.says("left the mesh; the node has stopped; handed off: 3 blobs, 3.0 KiB"));
    CHECK(fake.asked() == "POST /v1/leave {\"timeout_s\":90}\n\nGET /v1/leave\n\nGET /v1/leave\n\n");
    const FakeNode watched(script(0));
    CHECK(run_cli({"leave", "--data-dir", watched.data_dir()}, 120, true)
              .says("handed off 1 of 3 blobs, 3.0 KiB of 3.0 KiB; rows: 9 of 9 shards; waiting for node7, node8"));
    // What it did not hand off in time is told, and is no success.
    const FakeNode hasty(script(1));
    const Ran partly = run_cli({"leave", "--data-dir", hasty.data_dir()});
    CHECK(partly.code() == 5);
    CHECK(partly.says("1 blob and the rows of 0 shards were not handed off"));
    const FakeNode other(script(0));
    const Ran hurried = run_cli({"leave", "--no-wait", "--json", "--data-dir", other.data_dir()});
    CHECK(parsed(hurried)["state"] == "draining");
    const FakeNode same(Script{{"POST /v1/drain", {json_reply(202, left(3))}}});
    CHECK(run_cli({"drain", "--no-wait", "--data-dir", same.data_dir()}).code() == 0);
    CHECK(run_cli({"leave", "--timeout", "soon", "--data-dir", same.data_dir()}).code() == 2);
}

TEST_CASE("a node that starts anew while a command waits for it is no success") {
    // `restart: unless-stopped` is quicker than two looks: "0 blobs read back, all as they should be".
    const std::string running = R"({"state":"running"})";
    const std::string idle = R"({"state":"idle","checked":0,"total":0,"bytes":0,"bad":[]})";
    const FakeNode fake(Script{{"POST /v1/verify", {json_reply(202, running)}},
                               {"GET /v1/verify", {json_reply(200, idle)}},
                               {"POST /v1/gc", {json_reply(202, running)}},
                               {"GET /v1/gc", {json_reply(200, idle)}},
                               {"POST /v1/leave", {json_reply(202, R"({"state":"draining"})")}},
                               {"GET /v1/leave", {json_reply(200, R"({"state":"alive"})")}}});
    for (const char* command : {"verify", "gc", "leave"}) {
        CAPTURE(command);
        const Ran ran = run_cli({command, "--data-dir", fake.data_dir()});
        CHECK(ran.code() == 5);
        CHECK(ran.err.find("started anew") != std::string::npos);
    }
}

TEST_CASE("pin and unpin name one blob") {
    const std::string unknown = R"({"error":{"code":"not_found","message":"no"}})";
    const FakeNode fake(Script{{"POST /v1/pin", {json_reply(200, R"({"digest":"x","pinned":true})")}},
                               {"POST /v1/unpin", {json_reply(404, unknown)}}});
    const Ran pinned = run_cli({"pin", kDigest, "--data-dir", fake.data_dir()});
    CHECK(pinned.code() == 0);
    CHECK(pinned.says("pinned; it stays on this node"));
    CHECK(run_cli({"unpin", kDigest, "--data-dir", fake.data_dir()}).code() == 4);
    CHECK(fake.asked() == "POST /v1/pin {\"digest\":\"" + std::string(kDigest) + "\"}\nPOST /v1/unpin {\"digest\":\"" +
                              std::string(kDigest) + "\"}\n");
    CHECK(run_cli({"pin", "sha256:12", "--data-dir", fake.data_dir()}).code() == 2);
}

TEST_CASE("an image is pinned with all that it refers to, and what is not here is exit code 5") {
    const std::string whole = R"({"ref":"team/app:v1","pinned":true,"done":{"blobs":3,"bytes":2048},"failed":0,
        "blobs":[]})";
    const std::string partly = R"({"ref":"team/app:v1","pinned":true,"done":{"blobs":2,"bytes":1024},"failed":1,
        "blobs":[{"digest":"sha256:aa","size":1024,"kind":"blob","done":false,"why":"not on this node"}]})";
    const FakeNode fake(Script{{"POST /v1/pin", {json_reply(200, whole), json_reply(200, partly)}}});
    const Ran pinned = run_cli({"pin", "team/app:v1", "--data-dir", fake.data_dir()});
    CHECK(pinned.code() == 0);
    CHECK(pinned.says("pinned 3 blobs, 2.0 KiB"));
    CHECK(fake.asked() == "POST /v1/pin {\"ref\":\"team/app:v1\"}\n");
    const Ran part = run_cli({"pin", "team/app:v1", "--data-dir", fake.data_dir()});
    CHECK(part.code() == 5);
    CHECK(part.says("not on this node"));
    CHECK(part.says("sha256:aa"));
}

TEST_CASE("pull waits for all nodes, and is exit code 5 with a list of those that do not have the image") {
    const std::string head = R"({"id":77,"name":"team/app","digest":")" + kDigest + R"(","blobs":5,"size":1048576,)";
    const std::string going = head + R"("state":"running","nodes":{"all":3,"done":1,"failed":0,"running":2,"waiting":0},
        "bytes":3145728,"bytes_left":1048576,"bytes_per_second":524288,"left_s":2.0,"took_s":4.0,
        "slowest":[{"node_id":"x","name":"web-3","bytes":1048576,"bytes_left":524288},
                   {"node_id":"y","name":"web-1","bytes":1048576,"bytes_left":4096}],"failed":[]})";
    const std::string done = head + R"("state":"partly","nodes":{"all":3,"done":2,"failed":1,"running":0,"waiting":0},
        "bytes":2097152,"bytes_left":0,"bytes_per_second":0,"left_s":null,"took_s":6.5,"slowest":[],
        "failed":[{"node_id":"y","name":"web-2","why":"it left the mesh"}]})";
    const FakeNode fake(Script{{"POST /v1/pull", {json_reply(202, going)}},
                               {"GET /v1/pull?id=77", {json_reply(200, going), json_reply(200, done)}}});
    const Ran ran = run_cli({"pull", "team/app:v1", "--nodes", "all", "--data-dir", fake.data_dir()}, 200, true);
    CHECK(ran.code() == 5);
    for (const char* part : {"[################........] 1 of 3 nodes, 2.0 MiB of 3.0 MiB, 512 KiB/s, 3s left",
                             "slowest: web-3, web-1", "2 of 3 nodes, after 6.5 s", "web-2", "it left the mesh"}) {
        CAPTURE(part);
        CAPTURE(ran.err);
        CHECK(ran.says(part));
    }
    CHECK(fake.asked().find(R"(POST /v1/pull {"ref":"team/app:v1","nodes":"all","platform":""})") != std::string::npos);
    const Ran narrow = run_cli({"pull", "team/app:v1", "--nodes", "all", "--data-dir", fake.data_dir()}, 80, true);
    CHECK(narrow.says("[#####...] 1 of 3 nodes, 2.0 MiB, 512 KiB/s, 3s left; slowest: web-3"));
    const FakeNode other(Script{{"POST /v1/pull", {json_reply(202, going)}}});
    const Ran begun = run_cli({"pull", "team/app:v1", "--no-wait", "--data-dir", other.data_dir()});
    CHECK(begun.code() == 0);
    CHECK(begun.says("is on its way to 3 nodes"));
}

TEST_CASE("pull says that the others go on when the node that was asked has started anew") {
    const std::string going = R"({"id":7,"state":"running","nodes":{"all":3},"slowest":[]})";
    const std::string unknown = R"({"error":{"code":"not_found","message":"this node brings no such image"}})";
    const FakeNode fake(Script{{"POST /v1/pull", {json_reply(202, going)}},
                               {"GET /v1/pull?id=7", {json_reply(404, unknown)}}});
    const Ran ran = run_cli({"pull", "team/app:v1", "--nodes", "all", "--data-dir", fake.data_dir()});
    CHECK(ran.code() == 4);
    CHECK(ran.says("the other nodes go on pulling"));
}

TEST_CASE("pull says at once who has to try again, and the whole reason in the end, into a pipe too") {
    // A damaged layer without another copy is tried for a minute; silence looks like a command that hangs.
    const std::string cause = "no member that has the missing chunks answered for 10 s (" + kDigest + ")";
    const std::string head = R"({"id":7,"name":"team/app","digest":")" + kDigest + R"(","blobs":5,"size":1048576,)";
    const std::string going = head + R"("state":"running","nodes":{"all":1,"done":0,"failed":0,"running":1,"waiting":0},
        "slowest":[{"node_id":"x","name":"web-3","bytes":9,"bytes_left":5,"why":")" + cause + R"("}],"failed":[]})";
    const std::string over = head + R"("state":"partly","nodes":{"all":1,"done":0,"failed":1,"running":0,"waiting":0},
        "slowest":[],"failed":[{"node_id":"x","name":"web-3","why":")" + cause + R"("}]})";
    const FakeNode fake(Script{{"POST /v1/pull", {json_reply(202, going)}},
                               {"GET /v1/pull?id=7", {json_reply(200, going), json_reply(200, over)}}});
    const Ran ran = run_cli({"pull", "team/app:v1", "--data-dir", fake.data_dir()}, 60);
    CHECK(ran.code() == 5);
    CHECK(ran.err == "fastreg: web-3 tries again: " + cause + "\n");  // once
    CHECK(ran.says("web-3 does not have it: " + cause + "\n"));
}

TEST_CASE("words that the node cannot understand are wrong usage") {
    const std::string wrong = R"({"error":{"code":"invalid_argument","message":"'foo' names no nodes"}})";
    const std::vector<std::string> refused{json_reply(400, wrong)};
    const FakeNode fake(Script{{"POST /v1/pull", refused}, {"POST /v1/pin", refused}});
    const Ran pulled = run_cli({"pull", "team/app:v1", "--nodes", "foo", "--data-dir", fake.data_dir()});
    CHECK(pulled.code() == 2);
    CHECK(pulled.says("'foo' names no nodes"));
    CHECK(run_cli({"pin", "Team/App:v1", "--data-dir", fake.data_dir()}).code() == 2);
}

TEST_CASE("gc waits for the look, says what was freed and what waits, and is exit code 5 when nothing was judged") {
    const std::string running = R"({"state":"running","kept":{"blobs":3,"bytes":30},"linked":{"blobs":1,"bytes":10}})";
    const std::string done = R"({"state":"done","dry_run":false,"kept":{"blobs":4,"bytes":4096},
        "linked":{"blobs":1,"bytes":1024},"collected":{"blobs":1,"bytes":1024},"waits":{"blobs":1,"bytes":1024},
        "wanted":{"blobs":0,"bytes":0},"pinned":{"blobs":1,"bytes":1024},
        "items":[{"digest":"sha256:aa","size":1024,"what":"collected","unlinked_s":90000,"due_s":null},
                 {"digest":"sha256:bb","size":1024,"what":"waits","unlinked_s":3600,"due_s":82800},
                 {"digest":"sha256:cc","size":1024,"what":"pinned","unlinked_s":null,"due_s":null}]})";
    const std::string missing = R"({"state":"not_whole","why":"node3 did not answer"})";
    const FakeNode fake(Script{{"POST /v1/gc", {json_reply(202, running)}},
                               {"GET /v1/gc", {json_reply(200, running), json_reply(200, done)}}});
    const Ran looked = run_cli({"gc", "--data-dir", fake.data_dir()});
    CHECK(looked.code() == 0);
    CHECK(looked.says("freed              1 blob, 1.0 KiB"));
    CHECK(looked.says("goes in 23h, unless it is linked again"));
    CHECK(looked.says("stays: pinned"));
    CHECK(fake.asked().starts_with("POST /v1/gc {\"dry_run\":false}\n"));
    const FakeNode other(Script{{"POST /v1/gc", {json_reply(202, missing)}}});
    const Ran held = run_cli({"gc", "--dry-run", "--data-dir", other.data_dir()});
    CHECK(held.code() == 5);
    CHECK(held.says("node3 did not answer"));
    CHECK(other.asked() == "POST /v1/gc {\"dry_run\":true}\n");
    const FakeNode busy(Script{{"POST /v1/gc", {json_reply(409, R"({"error":{"code":"busy","message":"busy"}})")}}});
    CHECK(run_cli({"gc", "--data-dir", busy.data_dir()}).code() == 1);
    CHECK(run_cli({"gc", "--data-dir", "/nowhere/at/all"}).code() == 3);
}

TEST_CASE("verify waits for the result, and damage is exit code 5 with a list") {
    const std::string running =
        R"({"state":"running","checked":1,"total":3,"bytes":10,"bytes_total":30,"bad":[]})";
    const std::string clean =
        R"({"state":"done","checked":3,"total":3,"bytes":30,"bytes_total":30,"bad":[]})";
    const std::string damaged = R"({"state":"done","checked":3,"total":3,"bytes":30,"bytes_total":30,
        "bad":[{"digest":")" + kDigest + R"(","problem":"chunk 7 differs","healed":true}]})";
    {
        const FakeNode fake(Script{{"POST /v1/verify", {json_reply(202, running)}},
                             {"GET /v1/verify", {json_reply(200, running), json_reply(200, clean)}}});
        const Ran ran = run_cli({"verify", "--data-dir", fake.data_dir()});
        CHECK(ran.code() == 0);
        CHECK(ran.says("3 blobs read back, 30 B: all as they should be"));
        CHECK(fake.asked().starts_with("POST /v1/verify {\"digest\":null}\n"));
    }
    {
        const FakeNode fake(Script{{"POST /v1/verify", {json_reply(202, running)}},
                             {"GET /v1/verify", {json_reply(200, damaged)}}});
        const Ran ran = run_cli({"verify", kDigest, "--data-dir", fake.data_dir()});
        CHECK(ran.code() == 5);
        CHECK(ran.says("chunk 7 differs"));
        CHECK(fake.asked().starts_with("POST /v1/verify {\"digest\":\"" + kDigest + "\"}\n"));
        const Ran as_json = run_cli({"verify", "--json", "--data-dir", fake.data_dir()});
        CHECK(as_json.code() == 5);
        CHECK(parsed(as_json)["bad"].size() == 1);
    }
    {
        const std::string stopped =
            R"({"state":"stopped","checked":1,"total":3,"bytes":10,"bytes_total":30,"bad":[]})";
        const FakeNode fake(Script{{"POST /v1/verify", {json_reply(202, running)}},
                             {"GET /v1/verify", {json_reply(200, stopped)}}});
        const Ran ran = run_cli({"verify", "--data-dir", fake.data_dir()});
        CHECK(ran.code() == 5);  // the rest was not looked at
        CHECK(ran.says("the node stopped after 1 of 3 blobs"));
        CHECK_FALSE(ran.says("all as they should be"));
    }
}

TEST_CASE("key show asks the node, and reads the file of a node that does not run") {
    const FakeNode fake(Script{{"GET /v1/key", {json_reply(200, R"({"key":"0123456789abcdef","file":"/k"})")}}});
    CHECK(run_cli({"key", "show", "--data-dir", fake.data_dir()}).out == "0123456789abcdef\n");
    // Two, while one is replaced: as "?" in place of the line ends they were one key, and opened nothing.
    const FakeNode both(Script{{"GET /v1/key", {json_reply(200, R"({"key":"first\n---\nsecond","file":"/k"})")}}});
    CHECK(run_cli({"key", "show", "--data-dir", both.data_dir()}).out == "first\n---\nsecond\n");
    const Folder stopped;
    stopped.write("cluster.key", "fedcba9876543210\n");
    CHECK(run_cli({"key", "show", "--data-dir", stopped.path()}).out == "fedcba9876543210\n");
    const Ran as_json = run_cli({"key", "show", "--json", "--data-dir", stopped.path()});
    CHECK(parsed(as_json)["file"] == stopped.path() + "/cluster.key");
    const Folder fresh;
    CHECK(run_cli({"key", "show", "--data-dir", fresh.path()}).code() == 3);
    const FakeNode open(Script{{"GET /v1/key", {json_reply(200, R"({"key":"","file":""})")}}});
    CHECK(run_cli({"key", "show", "--data-dir", open.data_dir()}).code() == 4);
}

TEST_CASE("no node is exit code 3 for every command that needs one, with what to try") {
    const Folder empty;
    for (const std::vector<std::string>& words :
         {std::vector<std::string>{"status"}, {"peers"}, {"blobs"}, {"blob", kDigest},
          {"join", "10.0.0.9:7946"}, {"leave"}, {"verify"}}) {
        CAPTURE(words[0]);
        auto all = words;
        all.insert(all.end(), {"--data-dir", empty.path()});
        const Ran ran = run_cli(all);
        CHECK(ran.code() == 3);
        CHECK(ran.out.empty());
        CHECK(ran.err.find(empty.path() + "/admin.sock") != std::string::npos);
        CHECK(ran.err.find("is it running?") != std::string::npos);
    }
    const Ran nobody = run_cli({"status", "--admin", "127.0.0.1:1"});
    CHECK(nobody.code() == 3);
    CHECK(nobody.says("is it running, with that address as its admin.listen?"));
    CHECK(run_cli({"status", "--admin", "no-port"}).code() == 2);
    CHECK(run_cli({"status", "--admin", empty.path() + "/admin.sock"}).says("at " + empty.path() + "/admin.sock"));
    const Ran zero = run_cli({"status", "--admin", "127.0.0.1:0"});
    CHECK(zero.code() == 2);
    CHECK(zero.says("the port may not be 0"));
}

TEST_CASE("a node that is stopped holds no quick question") {
    // Its kernel still takes connections. An operator who looks what is wrong waits for a minute, and hears "timeout".
    const std::vector<std::string> silence{"silence"};
    const FakeNode fake(Script{{"GET /v1/status", silence}, {"GET /v1/peers", silence},
                               {"GET /v1/blobs?limit=1000", silence}, {"GET /v1/blobs/" + kDigest, silence},
                               {"GET /v1/why?about=a", silence}});
    for (const std::vector<std::string>& words :
         {std::vector<std::string>{"status"}, {"peers"}, {"blobs"}, {"blob", kDigest}, {"why", "a"}}) {
        CAPTURE(words[0]);
        auto all = words;
        all.insert(all.end(), {"--data-dir", fake.data_dir()});
        std::ostringstream out;
        std::ostringstream err;
        CHECK(run(all, Console{out, err}, Pace{1ms, 1ms, 20ms}) == Exit::unreachable);
        CHECK(err.str().find("kill -CONT") != std::string::npos);
    }
}

TEST_CASE("what standard output does not take is a failure of every command") {
    // `fastreg key show > FILE` on a full disk left an empty key behind, and exit code 0.
    const FakeNode fake(Script{{"GET /v1/status", {json_reply(200, kStatus)}},
                               {"GET /v1/key", {json_reply(200, R"({"key":"0123456789abcdef","file":"/k"})")}},
                               {"GET /v1/blobs?limit=1000", {json_reply(200, R"({"blobs":[],"next":null})")}}});
    for (const std::vector<std::string>& words :
         {std::vector<std::string>{"status"}, {"key", "show"}, {"blobs", "--json"}, {"config", "check", "--default"},
          {"version"}, {"--help"}}) {
        CAPTURE(words[0]);
        auto all = words;
        if (words[0] != "version" && words[0] != "--help") all.insert(all.end(), {"--data-dir", fake.data_dir()});
        std::ofstream full("/dev/full");
        std::ostringstream err;
        CHECK(run(all, Console{full, err}) == Exit::failed);
        CHECK(err.str().starts_with("fastreg: standard output takes no more"));
    }
}

TEST_CASE("of two data directories the last one is meant, as for serve") {
    // Behind a wrapper that names one, `leave --data-dir OTHER` had the wrong node leave.
    const FakeNode fake(Script{{"GET /v1/peers", {json_reply(200, kPeers)}}});
    CHECK(run_cli({"--data-dir", "/nonexistent", "peers", "--data-dir", fake.data_dir()}).code() == 0);
}

TEST_CASE("a relative data directory is named whole") {
    // What is pasted from a log or a question is read in another directory.
    std::array<char, 4096> here{};
    REQUIRE(::getcwd(here.data(), here.size()) != nullptr);
    const std::string whole = std::string(here.data()) + "/not/there";
    CHECK(run_cli({"status", "--data-dir", "not/there"}).says(whole + "/admin.sock"));
    const Ran checked = run_cli({"config", "check", "--data-dir", "./not/there", "--json"});
    CHECK(parsed(checked)["keys"]["data-dir"]["value"] == whole);
    CHECK(parsed(checked)["keys"]["cluster-key-file"]["value"] == whole + "/cluster.key");
}

TEST_CASE("a node of another version, or none at all, confuses nobody") {
    // Missing fields, other types, errors of another shape: an answer in words, never a crash.
    for (const std::string body : {"{}", "[]", "null", "7", "\"x\"", R"({"members":[],"store":"x","bytes":7})",
                             R"({"rdma":{"enabled":true,"devices":[7,{"name":"rxe0"},"siw0"]},"warnings":[7]})",
                             R"([{"name":7,"self":"yes","rtt_ms":"x"},7,null])"}) {
        CAPTURE(body);
        const FakeNode fake(Script{{"GET /v1/status", {json_reply(200, body)}},
                             {"GET /v1/peers", {json_reply(200, body)}},
                             {"GET /v1/blobs?limit=1000", {json_reply(200, body)}},
                             {"GET /v1/blobs/" + kDigest, {json_reply(200, body)}},
                             {"POST /v1/verify", {json_reply(200, body)}}});
        CHECK(run_cli({"status", "--data-dir", fake.data_dir()}).code() == 0);
        CHECK(run_cli({"peers", "--data-dir", fake.data_dir()}).code() == 0);
        CHECK(run_cli({"blobs", "--data-dir", fake.data_dir()}).code() == 0);
        CHECK(run_cli({"blob", kDigest, "--data-dir", fake.data_dir()}).code() == 0);
        CHECK(run_cli({"verify", "--data-dir", fake.data_dir()}).code() == 0);
    }
    const FakeNode odd(Script{{"GET /v1/status", {json_reply(500, "oops")}},
                        {"GET /v1/peers", {json_reply(200, "<html>")}},
                        {"GET /v1/blobs?limit=1000", {json_reply(500, R"({"error":"x"})")}}});
    CHECK(run_cli({"status", "--data-dir", odd.data_dir()}).code() == 1);
    CHECK(run_cli({"peers", "--data-dir", odd.data_dir()}).says("without JSON"));
    CHECK(run_cli({"blobs", "--data-dir", odd.data_dir()}).says("500"));
    // The registry's port knows no /v1: that is the wrong port, not a missing thing.
    for (const std::string body : {R"({"errors":[{"code":"NOT_FOUND","message":"no such page"}]})", "<html>", ""}) {
        CAPTURE(body);
        const FakeNode registry(Script{{"GET /v1/status", {json_reply(404, body)}}});
        const Ran wrong = run_cli({"status", "--data-dir", registry.data_dir()});
        CHECK(wrong.code() == 3);
        CHECK(wrong.says("is not an admin listener; name the node's admin.listen"));
    }
    // An older node that does not know a path is not "the blob is not there".
    CHECK(run_cli({"verify", "--data-dir", odd.data_dir()}).code() == 1);
}
