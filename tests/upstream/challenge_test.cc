// The ways in which registries ask for a token, and the answers of their token servers.
#include "upstream/challenge.h"

#include <doctest/doctest.h>

using namespace fastreg;
using namespace fastreg::upstream;

TEST_CASE("the challenges of real registries are understood") {
    const auto one = [](std::string field) {
        const auto found = parse_challenges({std::move(field)});
        REQUIRE(found.size() == 1);
        return found.front();
    };
    const auto hub = one(R"(Bearer realm="https://auth.docker.io/token",service="registry.docker.io",)"
                         R"(scope="repository:library/alpine:pull")");
    CHECK(hub.scheme == "bearer");
    CHECK(hub.realm == "https://auth.docker.io/token");
    CHECK(hub.service == "registry.docker.io");
    CHECK(hub.scope == "repository:library/alpine:pull");
    // nvcr.io names no service, others leave out the quotes or put blanks between.
    CHECK(one(R"(Bearer realm="https://nvcr.io/proxy_auth",scope="")").service.empty());
    CHECK(one("BEARER realm=https://a.example/token, service=a").service == "a");
    CHECK(one(R"(Bearer Realm="https://a.example/Token")").realm == "https://a.example/Token");
    CHECK(one(R"(Bearer realm = "https://a.example/t\"x")").realm == "https://a.example/t\"x");
}

TEST_CASE("of several challenges each is found, and rubbish is passed over") {
    const auto found = parse_challenges({R"(Basic realm="a", Bearer realm="b",service="c")", "Negotiate"});
    REQUIRE(found.size() == 3);
    CHECK(found[0].scheme == "basic");
    CHECK(found[1].realm == "b");
    CHECK(found[2].scheme == "negotiate");
    for (const char* rubbish : {"", ",,,", "=", "\"", "Bearer realm=\"", "Bearer =", "\x01\x02"}) {
        CAPTURE(rubbish);
        CHECK(parse_challenges({rubbish}).size() <= 1);
    }
}

TEST_CASE("a token is asked for with the scope of the registry, or that of a pull") {
    CHECK(token_url({"bearer", "https://a/t", "s v", ""}, "x/y") ==
          "https://a/t?service=s%20v&scope=repository%3Ax%2Fy%3Apull");
    CHECK(token_url({"bearer", "https://a/t?k=v", "", "aws"}, "x/y") == "https://a/t?k=v&scope=aws");
}

TEST_CASE("the answer of a token server is read by either name, and never trusted") {
    CHECK(parse_token(R"({"token":"abc"})").value().text == "abc");
    CHECK(parse_token(R"({"token":"abc"})").value().lives == 60s);
    CHECK(parse_token(R"({"access_token":"abc","expires_in":300})").value().lives == 300s);
    CHECK(parse_token(R"({"token":"abc","expires_in":1e99})").value().lives == 3600s);
    // A line break would add a header to the next request.
    for (const char* wrong : {"", "[]", "{}", R"({"token":5})", R"({"token":""})", R"({"token":"a\r\nHost: b"})"}) {
        CAPTURE(wrong);
        CHECK_FALSE(parse_token(wrong));
    }
}
