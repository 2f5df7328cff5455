#include "upstream/client.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "upstream/second_try.h"
#include "uv/loop.h"

namespace fastreg::upstream {
namespace {

/// More than node/ asks for at once: what waits for bytes of another connection must not keep that one from opening.
constexpr long kBlobConnections = 64;
constexpr std::size_t kTokensMax = 4096;
constexpr std::size_t kTokenAnswerMax = 64 * 1024;
constexpr Duration kRefreshEarly = 10s;
constexpr Duration kSmallWithin = 20s;

}  // namespace

/// "https://host[:port]" of an address, however it is spelt.
std::string origin_of(const std::string& url) {
    std::string origin = url.substr(0, url.find('/', url.find("//") + 2));
    for (char& c : origin) {
        if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
    }
    const std::string_view port = origin.starts_with("https:") ? ":443" : ":80";
    if (origin.ends_with(port)) origin.resize(origin.size() - port.size());
    return origin;
}

/// One request, sent again with a token when the registry asks for one. Some registries are a name for another, and
/// send on whoever asks: where that one wants a token it is asked itself then, and shown that token and nothing else.
class Client::Request final : public HttpCall, private HttpReceiver {
  public:
    Request(Client& owner, Ask ask, HttpReceiver& receiver) : owner_(owner), ask_(std::move(ask)), receiver_(receiver) {
        send();
    }
    ~Request() override {
        const auto known = owner_.tokens_.find(key());
        if (known != owner_.tokens_.end()) std::erase(known->second.waiting, this);
    }
    void resume() override {
        if (call_) call_->resume();
    }
    [[nodiscard]] std::string url() const override { return call_->url(); }
    void on_token(const Status& status) {
        if (!status) return receiver_.on_end(status);
        send();
    }
    /// The token server wants to be left alone: what the registry itself would say so.
    void on_no_token(int status, const http::Headers& headers) {
        HttpReceiver& receiver = receiver_;  // which may end this
        receiver.on_head(status, headers);
        receiver.on_end({});
    }

  private:
    /// Of its token.
    [[nodiscard]] std::string key() const {
        return sent_on_.empty() ? ask_.repository : origin_of(sent_on_) + " " + ask_.repository;
    }

    void send() {
        const std::string own = owner_.url_ + "/v2/" + ask_.repository + "/" + ask_.path;
        HttpRequest request{sent_on_.empty() ? own : sent_on_, ask_.head, {}, owner_.patience_};
        if (!ask_.accept.empty()) request.headers.push_back("Accept: " + ask_.accept);
        if ((ask_.offset > 0 || ask_.end > 0) && !without_range_) {
            const std::string last = ask_.end > 0 ? std::to_string(ask_.end - 1) : std::string();
            request.headers.push_back("Range: bytes=" + std::to_string(ask_.offset) + "-" + last);
        }
        token_ = owner_.token_for(key());
        basic_ = token_.empty() && sent_on_.empty() ? owner_.basic_ : std::string();
        if (!token_.empty()) request.headers.push_back("Authorization: Bearer " + token_);
        if (!basic_.empty()) request.headers.push_back("Authorization: " + basic_);
        request.most = ask_.most;
        request.may_leave_tls = ask_.path.starts_with("blobs/") && !ask_.unchecked;
        if (ask_.small) request.whole = std::max(kSmallWithin, owner_.patience_);
        Http& http = ask_.small ? owner_.small_ : owner_.blobs_;
        HttpReceiver& self = *this;
        call_ = std::make_unique<SecondTry>(owner_.loop_, http, std::move(request), self);
    }

    void on_head(int status, const http::Headers& headers) override {
        challenge_.reset();
        const std::string url = status == 401 ? call_->url() : std::string();
        const bool elsewhere = status == 401 && sent_on_.empty() && origin_of(url) != origin_of(owner_.url_);
        if (status == 401 && (!asked_twice_ || elsewhere)) {
            std::vector<std::string> fields;
            for (const auto& field : headers.fields()) {
                if (http::equal_ignoring_case(field.name, "WWW-Authenticate")) fields.push_back(field.value);
            }
            const auto challenges = parse_challenges(fields);
            const auto bearer = std::ranges::find(challenges, "bearer", &Challenge::scheme);
            if (bearer != challenges.end() && !bearer->realm.empty()) {
                challenge_ = *bearer;
                leads_on_ = elsewhere ? url : std::string();
                return;  // its end brings the token
            }
            // No password for another one.
            if (elsewhere || !sent_on_.empty()) return receiver_.on_head(status, headers);
            // A password that was refused is read once more: it may have been replaced.
            const std::string name = owner_.own_name();
            if (std::ranges::find(challenges, "basic", &Challenge::scheme) != challenges.end() && name != basic_) {
                owner_.basic_ = name;
                challenge_ = Challenge{};
                return;
            }
        }
        // Amazon's answers so to a password that has run out, without a word of what it wants.
        const bool refused = (status == 400 || status == 403) && !basic_.empty();
        if (refused && origin_of(call_->url()) == origin_of(owner_.url_)) {
            const std::string name = owner_.own_name();
            if (!name.empty() && name != basic_) {
                owner_.basic_ = name;
                again_ = true;
                return;
            }
        }
        // The signed address that a blob was sent on to has run out; the registry gives a new one.
        const bool ran_out = status == 403 && !ask_.head && sent_on_.empty() &&
                                  origin_of(call_->url()) != origin_of(owner_.url_);
        if (ran_out && !std::exchange(signed_anew_, true)) {
            again_ = true;
            return;
        }
        // Some take no range, or none without an end; what was read of the blob is then read once more.
        const bool no_range = status == 400 || status == 416 || status == 501;
        if (no_range && (ask_.offset > 0 || ask_.end > 0) && !ask_.small && !std::exchange(without_range_, true)) {
            again_ = true;
            return;
        }
        receiver_.on_head(status, headers);
    }
    bool on_body(ByteView bytes) override { return challenge_ || again_ ? true : receiver_.on_body(bytes); }
    void on_end(Status status) override {
        if (std::exchange(again_, false) && status) return send();
        if (!status || !challenge_) return receiver_.on_end(std::move(status));
        if (!leads_on_.empty()) {
            sent_on_ = std::exchange(leads_on_, {});
            asked_twice_ = false;
            if (!owner_.token_for(key()).empty()) return send();
            token_.clear();  // which was for the registry, and is good there
        }
        // A token that the registry takes no more is forgotten first: some answer another challenge then.
        if (!token_.empty()) {
            owner_.tokens_[key()].token.clear();
            return send();
        }
        if (challenge_->realm.empty()) {
            asked_twice_ = !basic_.empty();
            return send();
        }
        asked_twice_ = true;
        owner_.want_token(*challenge_, key(), *this);
    }

    Client& owner_;
    const Ask ask_;
    HttpReceiver& receiver_;
    std::unique_ptr<HttpCall> call_;
    std::string token_, basic_;  // that were sent
    std::string sent_on_;   // where it is asked for in place of the registry
    std::string leads_on_;  // where the last 401 came from, when that was another one
    std::optional<Challenge> challenge_;
    bool asked_twice_ = false;
    bool again_ = false;          // the answer is passed over, and it is asked for once more
    bool without_range_ = false;  // all of it is
    bool signed_anew_ = false;
};

class Client::TokenFetch final : private HttpReceiver {
  public:
    TokenFetch(Client& owner, std::string repository, const Challenge& challenge)
        : owner_(owner), repository_(std::move(repository)) {
        const std::size_t elsewhere = repository_.find(' ');  // see Request::key()
        const std::string url =
            token_url(challenge, elsewhere == std::string::npos ? repository_ : repository_.substr(elsewhere + 1));
        std::vector<std::string> headers;
        const std::string name = elsewhere == std::string::npos ? owner.own_name() : std::string();
        if (!name.empty() && is_of_same_owner(owner.url_, challenge.realm)) {
            headers.push_back("Authorization: " + name);
        } else if (!name.empty()) {
            log::warn("upstream.password_kept", {{"registry", owner.url_},
                                                 {"realm", challenge.realm.substr(0, 200)},
                                                 {"why", "the token server is not of the registry's domain"}});
        }
        HttpRequest request{url, false, headers, owner.patience_, kSmallWithin, kTokenAnswerMax};
        HttpReceiver& self = *this;
        call_ = std::make_unique<SecondTry>(owner.loop_, owner.small_, std::move(request), self);
    }

  private:
    void on_head(int status, const http::Headers& headers) override {
        status_ = status;
        headers_ = headers;
        text_.clear();
    }
    bool on_body(ByteView bytes) override {
        text_ += as_text(bytes);
        return true;
    }
    void on_end(Status status) override {
        if (!status) return owner_.on_token(repository_, std::unexpected<Error>(status.error()));
        if (status_ == 200) return owner_.on_token(repository_, parse_token(text_));
        const bool rests = status_ == 429 || (status_ == 503 && headers_.has("Retry-After"));
        if (rests) return owner_.on_no_token(repository_, status_, headers_);
        // A refusal withdraws a tag that is known; a token server that is out of order must not.
        const bool no_such_name = status_ == 404 && text_.contains("\"errors\"");
        const bool refused = status_ == 400 || status_ == 401 || status_ == 403 || no_such_name;
        const auto code = refused ? Errc::permission_denied : Errc::unavailable;
        owner_.on_token(repository_,
                        fail(code, "the token server of " + owner_.url_ + " answered " + std::to_string(status_)));
    }

    Client& owner_;
    const std::string repository_;
    std::unique_ptr<HttpCall> call_;
    int status_ = 0;
    http::Headers headers_;
    std::string text_;
};

Client::Known::Known() = default;
Client::Known::~Known() = default;

Client::Client(uv::Loop& loop, std::string url, Duration patience, Login login, const std::string& ca_file)
    : loop_(loop),
      url_(std::move(url)),
      patience_(patience),
      login_(std::move(login)),
      blobs_(loop, url_, near_, ca_file, kBlobConnections),
      small_(loop, url_, near_, ca_file) {}
Client::~Client() = default;

std::unique_ptr<HttpCall> Client::send(Ask ask, HttpReceiver& receiver) {
    return std::make_unique<Request>(*this, std::move(ask), receiver);
}

std::string Client::own_name() const {
    if (login_.user.empty()) return {};
    const auto password = login_.password();
    if (password) return basic(login_.user, *password);
    log::error("upstream.no_password", {{"registry", url_}, {"why", describe(password.error())}});
    return {};
}

std::string Client::token_for(const std::string& repository) const {
    const auto known = tokens_.find(repository);
    return known == tokens_.end() || known->second.until <= loop_.now() ? std::string() : known->second.token;
}

void Client::want_token(const Challenge& challenge, const std::string& repository, Request& request) {
    if (tokens_.size() >= kTokensMax) {
        std::erase_if(tokens_, [&](const auto& entry) {
            return !entry.second.fetch && entry.second.waiting.empty() && entry.second.until <= loop_.now();
        });
        const auto idle = std::ranges::find_if(
            tokens_, [](const auto& entry) { return !entry.second.fetch && entry.second.waiting.empty(); });
        if (tokens_.size() >= kTokensMax && idle != tokens_.end()) tokens_.erase(idle);
    }
    Known& known = tokens_[repository];
    known.waiting.push_back(&request);
    if (!known.fetch) known.fetch = std::make_unique<TokenFetch>(*this, repository, challenge);
}

void Client::on_token(const std::string& name, Result<Token> token) {
    const std::string repository = name;  // which goes with the fetch
    Known& known = tokens_[repository];
    const auto fetch = std::move(known.fetch);
    if (token) {
        known.token = token->text;
        known.until = loop_.now() + std::max<Duration>(token->lives - kRefreshEarly, token->lives / 2);
    }
    const Status status = token ? Status{} : Status(std::unexpect, token.error());
    tell_waiting(repository, [&](Request& request) { request.on_token(status); });
}

void Client::on_no_token(const std::string& name, int status, const http::Headers& said) {
    const std::string repository = name;  // which goes with the fetch, as what it was told does
    const http::Headers headers = said;
    const auto fetch = std::move(tokens_[repository].fetch);
    tell_waiting(repository, [&](Request& request) { request.on_no_token(status, headers); });
}

/// Each may end others as it is told.
void Client::tell_waiting(const std::string& repository, const std::function<void(Request&)>& tell) {
    while (!tokens_[repository].waiting.empty()) {
        auto& waiting = tokens_[repository].waiting;
        Request* next = waiting.front();
        waiting.erase(waiting.begin());
        tell(*next);
    }
}

}  // namespace fastreg::upstream
