// Where requests to the outside may lead to.
#include "upstream/http.h"

#include <doctest/doctest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <optional>
#include <utility>
#include <vector>

#include "tests/support/until.h"
#include "uv/socket.h"

using namespace fastreg;
using namespace fastreg::upstream;

namespace {

/// A port of this machine on which somebody would answer.
struct Service {
    Service() : fd(::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0)) {
        sockaddr_in at{};
        at.sin_family = AF_INET;
        at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        socklen_t size = sizeof at;
        REQUIRE(::bind(fd, reinterpret_cast<const sockaddr*>(&at), size) == 0);
        REQUIRE(::listen(fd, 8) == 0);
        REQUIRE(::getsockname(fd, reinterpret_cast<sockaddr*>(&at), &size) == 0);
        port = ntohs(at.sin_port);
    }
    ~Service() { ::close(fd); }
    Service(const Service&) = delete;
    Service& operator=(const Service&) = delete;
    [[nodiscard]] bool was_reached() const {
        const int client = ::accept(fd, nullptr, nullptr);
        if (client >= 0) ::close(client);
        return client >= 0;
    }
    int fd;
    std::uint16_t port = 0;
};

/// A request to that port by way of a registry that is so near.
struct Led : HttpReceiver {
    explicit Led(Nearness registry, std::string url = {}) : near(registry) {
        request.url = url.empty() ? "http://127.0.0.1:" + std::to_string(service.port) + "/latest/meta-data" : url;
        call = http.send(request, *this);
    }
    void on_head(int, const http::Headers&) override {}
    bool on_body(ByteView) override { return true; }
    void on_end(Status status) override { said = std::move(status); }

    uv::Loop loop;
    Nearness near;
    Http http{loop, "https://registry.example", near};
    const Service service;
    HttpRequest request;
    std::optional<Status> said;
    std::unique_ptr<HttpCall> call;
};

/// The environment names that port as the proxy.
struct ByProxy {
    explicit ByProxy(const std::string& host, std::uint16_t port) {
        ::setenv("http_proxy", ("http://me:secret@" + host + ":" + std::to_string(port) + "/").c_str(), 1);
        for (const char* const name : {"no_proxy", "NO_PROXY"}) ::setenv(name, "", 1);
    }
    ~ByProxy() { ::unsetenv("http_proxy"); }
    ByProxy(const ByProxy&) = delete;
    ByProxy& operator=(const ByProxy&) = delete;
};

/// Asks a second time as soon as the first answer comes.
struct Twice : HttpReceiver {
    /// `other`: another one than the service itself, which is the proxy to it then.
    explicit Twice(const std::string& other = {})
        : site(other.empty() ? "http://127.0.0.1:" + std::to_string(service.port) : other) {}
    /// Gives "hello" to whoever asks, or first the redirect; never waits, for the loop is on this thread.
    void greet() {
        if (client < 0) client = ::accept4(service.fd, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
        char text[4096];
        if (client < 0 || ::read(client, text, sizeof text) <= 0) return;
        const std::string head = sends_to.empty() ? "200 OK" : "307 On\r\nLocation: " + std::exchange(sends_to, {});
        const std::string answer = "HTTP/1.1 " + head + "\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello";
        (void)!::write(client, answer.data(), answer.size());
        ::close(std::exchange(client, -1));
    }
    void on_head(int, const http::Headers&) override {}
    bool on_body(ByteView) override {
        if (calls.size() < 2) calls.push_back(http.send(request, *this));
        return true;
    }
    void on_end(Status status) override {
        ended += status ? 1 : 0;
        if (!status) failed = status.error().code;
    }

    uv::Loop loop;
    const Service service;
    const std::string site;
    Nearness near = Nearness::machine;
    Http http{loop, site, near};
    HttpRequest request{.url = site + "/v2/"};
    std::vector<std::unique_ptr<HttpCall>> calls;
    int client = -1;
    std::string sends_to;
    int ended = 0;
    std::optional<Errc> failed;
};

/// Answers each first request of a connection and resets it at the second one.
struct Fickle : HttpReceiver {
    void serve() {
        if (const int next = ::accept4(service.fd, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC); next >= 0) {
            if (client >= 0) ::close(client);
            client = next;
            ++connections;
            answered = false;
        }
        char text[4096];
        if (client < 0 || ::recv(client, text, sizeof text, answered ? MSG_PEEK : 0) <= 0) return;
        if (answered) {
            const linger at_once{1, 0};
            (void)::setsockopt(client, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
            ::close(std::exchange(client, -1));
            return;
        }
        const std::string_view answer = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello";
        answered = ::write(client, answer.data(), answer.size()) > 0;
    }
    Status ask() {
        said.reset();
        const auto call = http.send(request, *this);
        REQUIRE(test::until(loop, [&] {
            serve();
            return said.has_value();
        }));
        return *said;
    }
    void on_head(int, const http::Headers&) override {}
    bool on_body(ByteView) override { return true; }
    void on_end(Status status) override { said = std::move(status); }

    uv::Loop loop;
    const Service service;
    const std::string site = "http://127.0.0.1:" + std::to_string(service.port);
    Nearness near = Nearness::machine;
    Http http{loop, site, near};
    HttpRequest request{.url = site + "/token"};
    std::optional<Status> said;
    int client = -1;
    int connections = 0;
    bool answered = false;
};

}  // namespace

TEST_CASE("a registry that resets an idle connection just as it is used is asked again") {
    // A pull ended in "select/poll returned error" when the token server did so.
    Fickle fickle;
    CHECK(fickle.ask());
    const Status second = fickle.ask();
    CHECK_MESSAGE(second, (second ? "" : second.error().what));
    CHECK(fickle.connections == 2);
}

TEST_CASE("a registry that does not listen is told as that") {
    Led led(Nearness::machine, "http://127.0.0.1:1/v2/");
    REQUIRE(test::until(led.loop, [&] { return led.said.has_value(); }));
    REQUIRE_FALSE(*led.said);
    CHECK_MESSAGE(led.said->error().what.find("onnect") != std::string::npos, led.said->error().what);
}

TEST_CASE("a request may be made while the answer to another one comes in") {
    // libcurl takes none inside its own callbacks; a blob whose turn came just then ended the node.
    Twice twice;
    twice.calls.push_back(twice.http.send(twice.request, twice));
    CHECK(test::until(twice.loop, [&] {
        twice.greet();
        return twice.ended == 2;
    }));
}

TEST_CASE("a registry elsewhere cannot lead to this machine") {
    // It answers with a redirect, or names a token server: the request must not even connect (SSRF). One with a private
    // address could read what listens on 127.0.0.1 alone, and the secrets that a cloud gives at 169.254.169.254.
    Nearness from = Nearness::outside;
    SUBCASE("a public one") {}
    SUBCASE("one in this network") { from = Nearness::inside; }
    SUBCASE("one on this link") { from = Nearness::link; }
    Led led(from);
    REQUIRE(test::until(led.loop, [&] { return led.said.has_value(); }));
    REQUIRE_FALSE(*led.said);
    CHECK(led.said->error().code == Errc::permission_denied);
    CHECK_FALSE(led.service.was_reached());
}

TEST_CASE("a registry on this machine may lead to others on it") {
    Led led(Nearness::machine);
    CHECK(test::until(led.loop, [&] { return led.service.was_reached(); }));
}

TEST_CASE("a proxy on this machine is no place that a registry leads to") {
    // Layers lie elsewhere than the registry, which may be reached without the proxy: their pull was refused.
    Nearness from = Nearness::outside;
    SUBCASE("from a public registry") {}
    SUBCASE("from one in this network") { from = Nearness::inside; }
    Led led(from, "http://layers.example/blob");
    const ByProxy proxy("127.0.0.1", led.service.port);
    CHECK(test::until(led.loop, [&] { return led.service.was_reached(); }));
}

TEST_CASE("a registry cannot have the proxy read this machine's secrets") {
    // The proxy's address is one to connect to; where it goes from there the URL says.
    for (const char* const url : {"http://169.254.169.254/latest", "http://localhost:1/", "http://[::1]:1/"}) {
        CAPTURE(url);
        Led led(Nearness::inside, url);
        const ByProxy proxy("127.0.0.1", led.service.port);
        REQUIRE(test::until(led.loop, [&] { return led.said.has_value(); }));
        REQUIRE_FALSE(*led.said);
        CHECK(led.said->error().code == Errc::permission_denied);
    }
}

TEST_CASE("a registry behind a proxy on this machine is not on this machine") {
    // It could lead to all that listens on 127.0.0.1.
    Twice twice("http://registry.example");
    const ByProxy proxy("localhost", twice.service.port);
    twice.calls.push_back(twice.http.send(twice.request, twice));
    CHECK(test::until(twice.loop, [&] {
        twice.greet();
        return twice.ended == 2;
    }));
    CHECK(twice.near == Nearness::inside);
}

TEST_CASE("a redirect is checked anew, though the request began at the registry that the operator named") {
    Twice twice("http://registry.example");
    const ByProxy proxy("127.0.0.1", twice.service.port);
    std::optional<Errc> wanted;
    SUBCASE("to where layers lie") { twice.sends_to = "http://layers.example/blob"; }
    SUBCASE("to a cloud's secrets") {
        twice.sends_to = "http://169.254.169.254/latest";
        wanted = Errc::permission_denied;
    }
    twice.calls.push_back(twice.http.send(twice.request, twice));
    REQUIRE(test::until(twice.loop, [&] {
        twice.greet();
        return twice.ended > 0 || twice.failed;
    }));
    CHECK(twice.failed == wanted);
}
