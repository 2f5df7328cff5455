// Many clients of one node ask for the same tag at once: they share questions to the owners, and nobody is told what
// was true before it asked.
#include "net.h"

using namespace fastreg;
using namespace fastreg::repo;
using namespace fastreg::repo::test;

namespace {

/// A node that owns nothing of `repository`, with the owners played by the test.
struct Asker {
    Repo core{node_id(0), 1, Options{}, Rng(1)};
    std::string repository;
    Instant now{};
    std::vector<std::pair<NodeId, wire::RepoGet>> questions;  // not answered yet
    std::map<Token, std::string> told;
    Token last = 0;

    Asker() {
        Outbox out;
        core.load(kWall, {});
        for (std::uint64_t n = 0; n < 5; ++n) {
            Member member;
            member.id = node_id(n);
            member.boot_epoch = 1;
            member.state = MemberState::alive;
            core.on_member(now, member, out);
        }
        const auto owned = [&] { return std::ranges::count(core.owners(repository), node_id(0)) > 0; };
        for (int i = 0; repository.empty() || owned(); ++i) repository = "app" + std::to_string(i);
    }
    Token get(const Query& query = Query::one("t/v")) {
        Outbox out;
        core.get(now, ++last, repository, query, out);
        take(out);
        return last;
    }
    /// All that were asked say that the tag was written at `hlc`.
    void answer(HlcTime hlc) {
        for (const auto& [owner, question] : std::exchange(questions, {})) {
            wire::RepoGetReply reply{question.request, wire::RepoGetReply::Answer::rows, {}, false, {}};
            reply.rows.push_back({repository, "t/v", bytes("at " + std::to_string(hlc)), hlc, node_id(1), false});
            Outbox out;
            core.on_message(now, kWall, owner, reply, out);
            take(out);
        }
    }
    void wait(Duration span) {
        now = now + span;
        Outbox out;
        core.on_deadline(now, kWall, out);
        take(out);
    }

  private:
    static constexpr std::uint64_t kWall = 1'700'000'000'000ULL;

    void take(Outbox& out) {
        for (auto& action : out) {
            if (auto* send = std::get_if<Send>(&action)) {
                const auto* get = std::get_if<wire::RepoGet>(&send->message);
                if (get != nullptr) questions.emplace_back(send->to, *get);
            } else if (auto* done = std::get_if<GetDone>(&action)) {
                const auto text = !done->rows ? "!" + done->rows.error().what
                                  : done->rows->empty() ? ""
                                                        : std::string(as_text(done->rows->front().value));
                REQUIRE(told.emplace(done->token, text).second);
            }
        }
    }
};

}  // namespace

TEST_CASE("who asks while a question is on its way gets the answer to the next one, with all others") {
    Asker node;
    const auto first = node.get();
    REQUIRE(node.questions.size() == 2);
    std::vector<Token> later;
    for (int i = 0; i < 100; ++i) later.push_back(node.get());
    CHECK(node.questions.size() == 2);
    CHECK(node.core.stats().open_requests == 101);
    node.answer(1);  // a push between the two was acknowledged after the owners had said this
    later.push_back(node.get());
    CHECK(node.questions.empty());
    CHECK(node.core.next_deadline() <= node.now);
    node.wait(0s);
    CHECK(node.told == std::map<Token, std::string>{{first, "at 1"}});
    CHECK(node.questions.size() == 2);
    node.answer(2);
    CHECK(node.told.size() == 102);
    for (const auto token : later) CHECK(node.told[token] == "at 2");
    CHECK(node.questions.empty());
    CHECK(node.core.stats().open_requests == 0);
    node.get();
    CHECK(node.questions.size() == 2);
}

TEST_CASE("nobody waits behind a question that an owner does not answer") {
    Asker node;
    const auto first = node.get();
    node.questions.clear();
    const auto second = node.get();
    CHECK(node.questions.empty());
    node.wait(Options{}.hedge_delay);
    CHECK(node.questions.size() >= 3);  // one more owner for the first, two for the second
    node.answer(3);
    CHECK(node.told[second] == "at 3");
    node.wait(Options{}.read_timeout);
    CHECK(node.told.contains(first));
    CHECK(node.core.stats().open_requests == 0);
}

TEST_CASE("when the owners are gone all are told") {
    Asker node;
    for (int i = 0; i < 3; ++i) node.get();
    node.questions.clear();
    for (int i = 0; i < 9; ++i) node.wait(Options{}.read_timeout / 2);
    REQUIRE(node.told.size() == 3);
    for (const auto& [token, text] : node.told) CHECK(text.contains("owners must answer"));
    CHECK(node.core.stats().open_requests == 0);
}

TEST_CASE("whether a repository has any row is one question for all, and a page of its rows is not") {
    // A node that mirrors a registry asks so before each manifest and blob.
    Asker node;
    for (int i = 0; i < 100; ++i) node.get(Query::prefix({}, {}, 1));
    CHECK(node.questions.size() == 2);
    node.get(Query::prefix({}, {}, 10));
    node.get(Query::prefix({}, "t/a", 1));
    CHECK(node.questions.size() == 6);
    node.answer(1);
    CHECK(node.told.size() == 3);
    node.wait(0s);
    CHECK(node.questions.size() == 2);
    node.answer(2);
    CHECK(node.told[100] == "at 2");
    CHECK(node.core.stats().open_requests == 0);
}
