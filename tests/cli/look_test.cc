// The commands that only look, against a node that answers from a script: what is shown, and the exit code.
#include <doctest/doctest.h>

#include "answers.h"

using namespace fastreg;
using namespace fastreg::cli;
using namespace fastreg::cli::test;
using nlohmann::json;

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
