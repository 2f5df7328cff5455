// HTTP requests to the outside, by libcurl on a loop of ours: proxies, certificates and redirects are its work. Loop
// thread only; nothing is answered from inside a call, but for resume().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/instant.h"
#include "base/result.h"
#include "http/request.h"
#include "upstream/inside.h"

namespace fastreg::uv {
class Loop;
}

namespace fastreg::upstream {

class HttpReceiver {
  public:
    virtual ~HttpReceiver() = default;
    /// The head of the answer, behind all redirects. Retry-After is in seconds, also where it was a date.
    virtual void on_head(int status, const http::Headers& headers) = 0;
    /// Always taken; false: no more before resume().
    virtual bool on_body(ByteView bytes) = 0;
    /// Once, and last. An error says what broke; a status of 404 or 500 is none.
    virtual void on_end(Status status) = 0;
};

/// One request under way; destroying it, also from its receiver, ends it without a word.
class HttpCall {
  public:
    virtual ~HttpCall() = default;
    /// After on_body() said no. What libcurl holds already may come from inside this call.
    virtual void resume() = 0;
    /// Whose answer it is, behind all redirects. From on_head() on.
    [[nodiscard]] virtual std::string url() const = 0;
};

struct HttpRequest {
    std::string url;
    bool head = false;
    std::vector<std::string> headers;  // "Name: value"; Authorization goes to the host of `url` alone
    Duration patience = 10s;           // to connect, until the first byte, and without a byte later on
    Duration whole = Duration{};       // until the last byte; 0: however long it moves
    std::uint64_t most = UINT64_MAX;   // bytes of a body; one that is longer ends with Errc::too_large
    bool may_leave_tls = false;        // from https it may be sent on to http: a digest checks what comes
};

/// The status of an answer, behind all redirects; 0: the request failed without one.
using OnStatus = std::function<void(int)>;

class Http {
  public:
    /// `site` is what the operator named: "https://HOST". Whatever address that has is fine; where it leads to from
    /// there must be outside of this network, unless it is inside itself (or is reached through a proxy that is), and
    /// never on this machine or its link, unless it is there itself.
    /// `near` is where that is remembered, for all of one site; it outlives this.
    /// `ca_file`: PEM, whom to believe as well as the authorities of the system.
    /// `connections`: at once; further requests wait until one is free.
    Http(uv::Loop& loop, std::string site, Nearness& near, std::string ca_file = {}, long connections = 32);
    ~Http();
    Http(const Http&) = delete;
    Http& operator=(const Http&) = delete;

    [[nodiscard]] std::unique_ptr<HttpCall> send(const HttpRequest& request, HttpReceiver& receiver);
    /// Told once of each request that is not given up before, ahead of its receiver.
    void observe(OnStatus observer);

  private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
};

}  // namespace fastreg::upstream
