// One registry as a client of it sees it: requests below /v2/, and the tokens that it asks for in between.
// Loop thread only; nothing is answered from inside a call, but for resume().
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "upstream/challenge.h"
#include "upstream/http.h"
#include "upstream/login.h"

namespace fastreg::upstream {

struct Ask {
    std::string repository;  // "library/alpine"
    std::string path;        // behind it: "manifests/3.19"
    bool head = false;
    std::string accept;        // media types with commas between
    std::uint64_t offset = 0;  // of the first byte that is wanted
    std::uint64_t most = 0;    // bytes of the body
    bool small = false;        // it has a time limit as a whole, and does not wait behind blobs for a connection
    std::uint64_t end = 0;     // behind the last byte that is wanted; 0: all there is
    bool unchecked = false;    // of a blob: no digest will check these bytes, so they must not leave TLS
};

class Client {
  public:
    /// `url` as registry::Site has it; `ca_file` as Http does.
    Client(uv::Loop& loop, std::string url, Duration patience, Login login = {}, const std::string& ca_file = {});
    ~Client();
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;

    /// The answer's head is never a 401 that a token could help.
    [[nodiscard]] std::unique_ptr<HttpCall> send(Ask ask, HttpReceiver& receiver);
    /// Of all that is sent, second tries and requests for tokens included.
    void observe(const OnStatus& observer) {
        blobs_.observe(observer);
        small_.observe(observer);
    }

  private:
    class Request;
    class TokenFetch;
    struct Known {
        Known();  // both where TokenFetch is complete
        ~Known();

        std::string token;
        Instant until;
        std::unique_ptr<TokenFetch> fetch;  // one for all that wait
        std::vector<Request*> waiting;
    };

    void want_token(const Challenge& challenge, const std::string& repository, Request& request);
    void on_token(const std::string& repository, Result<Token> token);
    /// The token server answers too many requests (429), or wants them later.
    void on_no_token(const std::string& repository, int status, const http::Headers& headers);
    void tell_waiting(const std::string& repository, const std::function<void(Request&)>& tell);
    /// With the password as it is now; empty without one.
    [[nodiscard]] std::string own_name() const;
    [[nodiscard]] std::string token_for(const std::string& repository) const;

    uv::Loop& loop_;
    const std::string url_;
    const Duration patience_;
    const Login login_;
    std::string basic_;  // what the registry takes in place of a token
    Nearness near_ = Nearness::outside;  // the registry
    Http blobs_, small_;
    std::map<std::string, Known> tokens_;  // by repository
};

}  // namespace fastreg::upstream
