// One node asks a registry outside for all that have the same question.
#include "node/mirror/shared_questions.h"

#include "base/hash.h"
#include "tests/node/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

namespace {

/// Node 9 has asked for the right to ask outside, or was told something there, and says so to this owner.
void hear(Core& core, const std::string& key, bool done, wire::Told told = wire::Told::nothing, Duration lives = {}) {
    const Digest subject = digest_of(HashAlg::sha256, as_bytes(key));
    const auto ms = static_cast<std::uint64_t>(millis_of(lives));
    core.on_frame(peer(9), wire::Purpose::directory, wire::encode(wire::LeaseAsk{1, subject, done, told, ms}));
}

struct Questioner : LoneNode {
    void ask(const std::string& key) {
        questions.ask(key, lives, [this](const Status& said) { told.push_back(said); }, [this] { ++outside; });
        pass(10ms);
    }
    [[nodiscard]] std::optional<Errc> last() const {
        if (told.empty() || told.back()) return std::nullopt;
        return told.back().error().code;
    }
    SharedQuestions questions{core, 10s};
    Duration lives = 60s;
    std::vector<Status> told;
    int outside = 0;
};

const std::string kTag = "docker.io/library/app latest";

}  // namespace

TEST_CASE("a question is asked once for all that have it, and its answer lives as long as it was told") {
    Questioner node;
    for (int i = 0; i < 5; ++i) node.ask(kTag);
    CHECK(node.outside == 1);
    CHECK(node.told.empty());
    node.questions.answer(kTag, {}, {wire::Told::here, 60s});
    CHECK(node.told.size() == 5);
    node.pass(59s);
    node.ask(kTag);
    CHECK(node.outside == 1);
    CHECK(node.told.size() == 6);
    node.pass(2s);
    node.ask(kTag);
    CHECK(node.outside == 2);
}

TEST_CASE("what another node has in hand is waited for, and its answer is taken") {
    // A thousand nodes that start the same image make one request.
    Questioner node;
    hear(node.core, kTag, false);
    node.ask(kTag);
    node.pass(1s);
    CHECK(node.outside == 0);
    CHECK(node.told.empty());
    SUBCASE("the mesh has it now") {
        hear(node.core, kTag, true, wire::Told::here, 60s);
        node.pass(200ms);
        REQUIRE(node.told.size() == 1);
        CHECK(node.told.front());
        node.pass(50s);
        node.ask(kTag);
        CHECK(node.told.size() == 2);
        CHECK(node.outside == 0);
    }
    SUBCASE("there is no such thing") {
        hear(node.core, kTag, true, wire::Told::missing, 3s);
        node.pass(200ms);
        CHECK(node.last() == Errc::not_found);
        node.pass(3s);
        node.ask(kTag);
        CHECK(node.outside == 1);  // by now it may have been pushed there
    }
    SUBCASE("it was refused") {
        hear(node.core, kTag, true, wire::Told::not_now, 3s);
        node.pass(200ms);
        CHECK(node.last() == Errc::unavailable);
    }
    SUBCASE("it gives up without a word") {
        hear(node.core, kTag, true);
        node.pass(200ms);
        CHECK(node.outside == 1);
    }
}

TEST_CASE("a node that keeps a question and never answers holds up a client for two seconds") {
    // It may hang, have a worse road to the registry, or lie.
    Questioner node;
    hear(node.core, kTag, false);
    node.ask(kTag);
    node.pass(1500ms);
    CHECK(node.outside == 0);
    node.pass(1s);
    CHECK(node.outside == 1);
    CHECK(node.told.empty());
    node.pass(10s);
    CHECK(node.last() == Errc::timeout);  // nor did the registry answer this one
}

TEST_CASE("beside a node that is late one more asks, and others only after as long again") {
    // All that waited asked after two seconds: thousands, of a registry that was slow already.
    Questioner node;
    const auto others_ask_for = [&](Duration span) {
        for (; span > 0ms; span -= 500ms) {  // the leases of who cannot be answered end soon
            hear(node.core, kTag, false);
            hear(node.core, kTag + " apart 1", false);
            node.pass(500ms);
        }
    };
    others_ask_for(500ms);
    node.ask(kTag);
    others_ask_for(3500ms);
    CHECK(node.outside == 0);
    SUBCASE("its late answer is taken") {
        hear(node.core, kTag, true, wire::Told::here, 60s);
        node.pass(1s);
        CHECK(node.told.size() == 1);
        CHECK(node.outside == 0);
    }
    SUBCASE("neither answers") {
        others_ask_for(1s);
        CHECK(node.outside == 1);
    }
}

TEST_CASE("an answer that another node takes for longer than this one may is not believed") {
    // After a restart with a shorter time for this tag, members that still have the longer one must not hold it back.
    Questioner node;
    node.lives = 60s;
    hear(node.core, kTag, true, wire::Told::here, 3600s);
    node.ask(kTag);
    CHECK(node.outside == 1);
}

TEST_CASE("a member cannot take a tag from the others for long, whatever it says of it") {
    Questioner node;
    hear(node.core, kTag, true, wire::Told::missing, 3600s);
    node.ask(kTag);
    CHECK(node.last() == Errc::not_found);
    node.pass(11s);
    node.ask(kTag);
    CHECK(node.outside == 1);
    SUBCASE("nor by saying that it is here") {
        node.questions.answer(kTag, {}, {wire::Told::here, 60s});
        node.questions.doubt(kTag);  // the rows have nothing
        node.ask(kTag);
        CHECK(node.outside == 2);
    }
}

TEST_CASE("a registry that wants to be left alone is, by every node") {
    Questioner node;
    SUBCASE("it said so to this one") {
        node.ask(kTag);
        node.questions.leave_alone(kTag, node.core.now() + 30s);
        node.questions.answer(kTag, fail(Errc::unavailable, "429"), {});
    }
    SUBCASE("it said so to another one") {
        hear(node.core, "docker.io", true, wire::Told::not_now, 30s);
    }
    const int before = node.outside;
    node.ask("docker.io/library/other v1");
    CHECK(node.last() == Errc::unavailable);
    CHECK(node.outside == before);
    node.ask("ghcr.io/org/app v1");  // another registry
    CHECK(node.outside == before + 1);
    node.pass(31s);
    node.ask("docker.io/library/other v1");
    CHECK(node.outside == before + 2);
}

TEST_CASE("a registry that does not answer costs a client its patience once in a while, not each time") {
    Questioner node;
    node.ask(kTag);
    node.questions.pass_over(kTag);
    node.questions.answer(kTag, fail(Errc::timeout, "no answer"), {});
    node.ask("docker.io/library/other v1");
    CHECK(node.outside == 1);
    CHECK(node.last() == Errc::timeout);
    node.pass(6s);
    node.ask("docker.io/library/other v1");
    CHECK(node.outside == 2);
}

TEST_CASE("a question behind another node's ends before the client's deadline, too") {
    // The 2 s of waiting for that node came on top: 10.5 s.
    Questioner node;
    hear(node.core, kTag, false);
    node.ask(kTag);
    CHECK(node.outside == 0);
    node.pass(9s);
    CHECK(node.outside == 1);
    CHECK(node.told.empty());
    node.pass(600ms);
    CHECK(node.last() == Errc::timeout);
}

TEST_CASE("among 1,000 members dials and questions have a second more" * doctest::test_suite("long")) {
    Questioner node;
    for (unsigned n = 1; n < 1000; ++n) meet(node.core, n);
    CHECK(node.net.time_in_line == 1s);
    node.ask(kTag);
    node.pass(10400ms);
    CHECK(node.told.empty());
    node.pass(200ms);
    CHECK(node.last() == Errc::timeout);
}
