// A client of a mirror has its answer in time, or 503.
#include "node/service/deadlines.h"

#include "node/service/reply.h"
#include "tests/node/rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

TEST_CASE("each client is answered once, and at its own deadline at the latest") {
    LoneNode node;
    Deadlines deadlines(node.core);
    std::vector<std::string> told;
    const auto ask = [&](const std::string& client) {
        return deadlines.limit(10s, [&told, client](ServiceAnswer said) {
            told.push_back(client + " " + std::to_string(std::get<registry::Answer>(said.what).head.status));
        });
    };
    const OnAnswer first = ask("first");
    node.pass(3s);
    const OnAnswer quick = ask("quick");
    const OnAnswer third = ask("third");
    say(quick, registry::ping_answer());
    node.pass(6900ms);
    CHECK(told == std::vector<std::string>{"quick 200"});
    node.pass(200ms);
    say(first, registry::ping_answer());  // too late
    CHECK(told == std::vector<std::string>{"quick 200", "first 503"});
    node.pass(3s);
    CHECK(told.back() == "third 503");
    const OnAnswer later = ask("later");  // when no timer runs any more
    node.pass(10100ms);
    CHECK(told == std::vector<std::string>{"quick 200", "first 503", "third 503", "later 503"});
}
