// Requests that are passed on to the node that holds the upload: what happens when one of the two goes.
#include "node/front/upload_proxy.h"

#include <atomic>
#include <chrono>
#include <thread>

#include "tests/node/http/rig.h"
#include "uv/socket.h"

using namespace fastreg;
using namespace fastreg::node;

namespace {

/// The node that holds the upload: takes connections and says nothing.
struct Holder {
    Holder() {
        sockaddr_in at{};
        at.sin_family = AF_INET;
        at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        socklen_t size = sizeof at;
        REQUIRE(::bind(listening.get(), reinterpret_cast<const sockaddr*>(&at), size) == 0);
        REQUIRE(::listen(listening.get(), 4) == 0);
        REQUIRE(::getsockname(listening.get(), reinterpret_cast<sockaddr*>(&at), &size) == 0);
        address = {"127.0.0.1", ntohs(at.sin_port)};
    }
    const uv::Fd listening{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    Endpoint address;
};

constexpr const char* kPut = "PUT /v2/a/blobs/uploads/u HTTP/1.1\r\nHost: t\r\nContent-Length: 3\r\n\r\nabc";

}  // namespace

TEST_CASE("a request that was passed on ends when membership takes the other node for dead") {
    // A process that is stopped keeps its connections: the client waited a minute for nothing.
    const Holder holder;
    std::atomic<int> asked = 0;
    Served served([&](const std::shared_ptr<Exchange>& exchange) {
        proxy_upload(exchange, holder.address, {}, [&](std::function<void(bool)> answer) { answer(++asked < 2); });
    });
    HttpClient client(served.port());
    const auto began = std::chrono::steady_clock::now();
    const auto answer = client.ask(kPut);
    CHECK(answer.status == 503);
    CHECK(answer.body.contains("does not answer the members of the mesh any more"));
    CHECK(asked == 2);  // the first time it was there
    CHECK(std::chrono::steady_clock::now() - began < std::chrono::seconds(4));
}

TEST_CASE("a client that goes away takes the connection of its passed-on request with it") {
    // Else each client that gave up holds a descriptor here and one there for a minute.
    const Holder holder;
    Served served([&](const std::shared_ptr<Exchange>& exchange) {
        proxy_upload(exchange, holder.address, {});
    });
    HttpClient client(served.port());
    REQUIRE(client.send(kPut));

    const uv::Fd passed(::accept4(holder.listening.get(), nullptr, nullptr, SOCK_CLOEXEC));
    REQUIRE(passed);
    timeval limit{5, 0};
    REQUIRE(::setsockopt(passed.get(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0);
    std::string got;
    char place[4096];
    while (!got.ends_with("\r\n\r\nabc")) {
        const ssize_t n = ::recv(passed.get(), place, sizeof place, 0);
        REQUIRE(n > 0);
        got.append(place, static_cast<std::size_t>(n));
    }
    client.reset();  // the answer is still to come
    CHECK(::recv(passed.get(), place, sizeof place, 0) == 0);
}

TEST_CASE("an owner that takes nothing holds up what is passed on to it, and no other push") {
    // All bodies shared their blocks: eight such uploads, and no client could push anything through this node.
    const Holder holder;
    HttpOptions options;
    options.body_blocks = 8;
    Served served(
        [&](const std::shared_ptr<Exchange>& exchange) {
            if (exchange->request().path != "/passed") return echo_body(exchange);
            proxy_upload(exchange, holder.address, {});
        },
        options);
    pin_receive_buffers(served.port());
    pin_receive_buffers(holder.address.port);
    HttpClient passed(served.port());
    REQUIRE(passed.send("PATCH /passed HTTP/1.1\r\nHost: t\r\nContent-Length: 33554432\r\n\r\n"));
    CHECK(passed.send_some(std::string(32U << 20U, 'x'), 500) < 32U << 20U);
    HttpClient other(served.port());
    const auto answer = other.ask("PUT /here HTTP/1.1\r\nHost: t\r\nContent-Length: 3\r\n\r\nabc");
    CHECK(answer.status == 200);
    CHECK(answer.body == "abc");
}

TEST_CASE("a client on a thin line keeps the owner's patience, though it fills no block") {
    // This node collected 256 KiB before it passed anything on: the owner took the client for one that had gone.
    HttpOptions impatient;
    impatient.progress_deadline = std::chrono::milliseconds(2500);
    Served owner(
        [](const std::shared_ptr<Exchange>& exchange) {
            exchange->read_body(1U << 20U, [exchange](const Result<Bytes>& body) {
                exchange->respond(ok_head(), body ? std::to_string(body->size()) : body.error().what);
            });
        },
        impatient);
    Served served([&](const std::shared_ptr<Exchange>& exchange) {
        proxy_upload(exchange, {"127.0.0.1", owner.port()}, {});
    });
    HttpClient client(served.port());
    REQUIRE(client.send("PATCH /v2/a/blobs/uploads/u HTTP/1.1\r\nHost: t\r\nContent-Length: 200000\r\n\r\n"));
    for (int i = 0; i < 10; ++i) {
        std::this_thread::sleep_for(std::chrono::milliseconds(300));
        REQUIRE(client.send(std::string(20'000, 'x')));
    }
    const auto answer = client.answer();
    CHECK(answer.status == 200);
    CHECK(answer.body == "200000");
}

TEST_CASE("a client that sends slowly is waited for, an owner that says nothing is not") {
    // A thin line fills no block within a minute: its uploads ended with 503, and the owner was named for it.
    const Holder holder;
    Served served([&](const std::shared_ptr<Exchange>& exchange) {
        proxy_upload(exchange, holder.address, {}, {}, std::chrono::milliseconds(300));
    });
    HttpClient client(served.port());
    REQUIRE(client.send("PATCH /v2/a/blobs/uploads/u HTTP/1.1\r\nHost: t\r\nContent-Length: 3\r\n\r\na"));
    CHECK_FALSE(client.read(1000));
    REQUIRE(client.send("bc"));
    const auto answer = client.answer();
    CHECK(answer.status == 503);
    CHECK(answer.body.contains("did not answer in time"));
}
