// What holds for every command: without a node, with one that is stopped or of another version, without an output.
#include <doctest/doctest.h>
#include <unistd.h>

#include <array>
#include <fstream>

#include "answers.h"

using namespace fastreg;
using namespace fastreg::cli;
using namespace fastreg::cli::test;
using nlohmann::json;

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
        CHECK(ran.err.contains("is it running?"));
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
