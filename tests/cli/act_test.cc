// The commands that change something, against a node that answers from a script: what is shown, and the exit code.
#include <doctest/doctest.h>

#include "answers.h"

using namespace fastreg;
using namespace fastreg::cli;
using namespace fastreg::cli::test;
using nlohmann::json;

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
        CHECK(ran.err.contains("started anew"));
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
