#include "node/front/doorkeeper.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <nlohmann/json.hpp>

#include "access/credentials.h"
#include "access/ticket.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/rare_line.h"
#include "base/recent.h"
#include "base/worker.h"
#include "registry/site.h"

namespace fastreg::node {

namespace r = registry;

namespace {

constexpr std::uint64_t kTicketSeconds = 300;
constexpr std::uint64_t kLeewaySeconds = 60;  // for nodes whose clock is ahead
constexpr std::size_t kLooksMax = 64;           // passwords that wait for their look
constexpr std::size_t kKnownMax = 4'096;        // passwords that were right, and as many that were wrong
constexpr const char* kWrongPassword = "the name or the password is wrong";
constexpr Duration kKnownFor = 300s;
constexpr std::size_t kStrangersMax = 4'096;    // clients that were wrong
constexpr unsigned kWrongMax = 10;              // in kWrongFor; then the client has to wait
constexpr unsigned kGuessesMax = 100;           // in kWrongFor, that get no look and would have been let in if right
constexpr Duration kWrongFor = 60s;

/// Who somebody proved to be.
struct Caller {
    std::string user;                             // empty: nobody in particular
    std::optional<access::Claims> claims = {};    // of a token server: they say it all
    bool shown = false;                           // it had something to show
};

/// What a route is about: the repository and what is done to it.
struct Errand {
    access::Action action = access::Action::pull;
    const r::Name* name = nullptr;
};

Errand errand_of(const r::Route& route) {
    const auto action = r::is_delete(route) ? access::Action::remove
                        : r::is_write(route) || std::holds_alternative<r::UploadStatus>(route) ? access::Action::push
                                             : access::Action::pull;
    return {action, r::name_of(route)};
}

std::string full_name(const r::Name& name) {
    const std::string& registry = name.registry.empty() ? name.ns : name.registry;
    return registry.empty() ? r::as_written(name) : r::registry_name(registry) + "/" + name.repository;
}

bool may(const HouseRules& rules, const Caller& caller, access::Action action, const std::string& repository) {
    if (caller.claims) return access::allows(*caller.claims, action, repository);
    return rules.rights.allows(caller.user, action, rules.has_hub ? r::whole_name(repository) : repository);
}

/// A plain name that nobody pushed to comes from the default upstream, and has a full name there.
bool may_see_upstream(const HouseRules& rules, const Caller& caller, const r::Name& name) {
    if (rules.default_upstream.empty() || caller.claims) return true;
    return may(rules, caller, access::Action::pull, rules.default_upstream + "/" + name.repository);
}

/// Every repository, and what is in it.
bool may_list(const HouseRules& rules, const Caller& caller) {
    return caller.claims ? access::allows_catalog(*caller.claims) : rules.rights.allows_catalog(caller.user);
}

/// A token to pull with; `docker login` names no scope, since it wants to know whether the password is right.
bool is_for_pulls(const http::Request& request) {
    const auto scopes = request.query_values("scope");
    return !scopes.empty() && std::ranges::all_of(scopes, [](const std::string& scope) {
        return scope.starts_with("repository:") && scope.ends_with(":pull") && !scope.contains(' ');
    });
}

/// Fit to be put between quotes into a header.
bool is_host(std::string_view text) {
    return !text.empty() && text.size() <= 255 && std::ranges::all_of(text, [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '-' ||
               c == ':' || c == '[' || c == ']' || c == '_';
    });
}

r::ApiError late(r::ErrorCode code, std::string message, int seconds) {
    r::ApiError error = r::make_error(code, std::move(message));
    error.retry_after_s = seconds;
    return error;
}

}  // namespace

struct Doorkeeper::State : std::enable_shared_from_this<State> {
    using Answered = std::function<void(r::ApiResult<Caller>)>;

    State(uv::Loop& at, Metrics& metrics)
        : loop(at),
          allowed(counter(metrics, "allowed")),
          asked(counter(metrics, "asked")),
          denied(counter(metrics, "denied")) {
        secret_random(salt);
    }

    static Counter& counter(Metrics& metrics, const std::string& result) {
        return metrics.counter("fastreg_authz_total", "Requests to the registry where users are known",
                               "result=\"" + result + "\"");
    }

    // --- who is it ---

    /// In words that say nothing to who guesses.
    [[nodiscard]] static r::ApiError wrong(const std::string& why) {
        return r::make_error(r::ErrorCode::unauthorized, why);
    }

    void identify(const http::Request& request, const Client& client, Answered answered) {
        auto shown = access::parse_authorization(request.headers.get("Authorization"));
        if (!shown) return answered(std::unexpected(wrong(shown.error().what)));
        if (std::holds_alternative<std::monostate>(*shown)) {
            return answered(Caller{client.certified, {}, !client.certified.empty()});
        }
        const auto* token = std::get_if<access::Token>(&*shown);
        const bool secret = token == nullptr || !is_of_nobody(token->text);
        if (secret && !client.sealed && !client.loopback && !rules->in_clear) {
            return answered(std::unexpected(r::make_error(r::ErrorCode::denied,
                                                          "passwords and tokens are taken over TLS only: whoever is on "
                                                          "the way reads them")));
        }
        if (token != nullptr) return answered(judge_token(token->text));
        auto& password = std::get<access::Password>(*shown);
        Whence whence = whence_of(request, client, password.user);
        look_at(std::move(password), std::move(whence), std::move(answered));
    }

    /// A ticket without a name opens what is open to everybody: whoever reads it on the way has won nothing.
    [[nodiscard]] bool is_of_nobody(const std::string& token) const {
        const auto ticket = access::open_ticket(keys, token, wall_clock_ms());
        return ticket && ticket->user.empty();
    }

    [[nodiscard]] r::ApiResult<Caller> judge_token(const std::string& text) const {
        const std::uint64_t now = wall_clock_ms();
        if (text.starts_with(access::kTicketPrefix)) {
            const auto ticket = access::open_ticket(keys, text, now);
            if (!ticket) return std::unexpected(wrong(ticket.error().what));
            return Caller{ticket->user, {}, true};
        }
        if (!rules->issuer) return std::unexpected(wrong("the token is not of this mesh"));
        auto claims = rules->issuer->verify(text, now / 1000);
        if (!claims) return std::unexpected(wrong(claims.error().what));
        std::string user = claims->subject;
        return Caller{std::move(user), *std::move(claims), true};
    }

    /// Behind a proxy all clients have one address. Anybody may say that there is one: it counts where one can be.
    [[nodiscard]] bool is_proxied(const Client& client) const {
        return client.forwarded && (client.loopback || rules->in_clear);
    }

    // --- passwords ---

    /// Whose limits a password counts for.
    struct Whence {
        std::string guesser;  // of wrong ones in a minute
        std::string asker;    // of looks at once
    };
    struct Look {
        access::Password password;
        Whence whence;
        std::vector<Answered> waiting;
    };
    struct Wrong {
        unsigned times = 0;
        Instant since;
        unsigned guesses = 0;  // see kGuessesMax
    };

    /// Behind a proxy the name tells guessers apart, since an address may be made up; and the address that the proxy
    /// saw tells askers apart, since a name may.
    [[nodiscard]] Whence whence_of(const http::Request& request, const Client& client, const std::string& user) const {
        if (!is_proxied(client)) return {client.host, client.host};
        const std::vector<std::string> hops = request.headers.list("X-Forwarded-For");
        return {client.host + " " + user, client.host + " " + (hops.empty() ? user : hops.back())};
    }

    [[nodiscard]] static std::string visit_of(const Whence& whence, const std::string& user) {
        return whence.guesser + '\0' + user;
    }

    /// Of the present kWrongFor.
    [[nodiscard]] Wrong wrong_of(Instant now, const Whence& whence) {
        const Wrong* had = strangers.find(whence.guesser);
        return had != nullptr && now - had->since < kWrongFor ? *had : Wrong{0, now};
    }

    void count(Instant now, const Whence& whence, unsigned Wrong::*what) {
        Wrong had = wrong_of(now, whence);
        ++(had.*what);
        strangers.put(whence.guesser, had);
    }

    /// Of a guesser that has to wait, even a password that is known to be right is refused: or it could go on guessing,
    /// and without the time of bcrypt. But for a user who was let in from there, kGuessesMax times.
    [[nodiscard]] bool is_held_up(Instant now, const Whence& whence, const std::string& user, bool right) {
        const Wrong had = wrong_of(now, whence);
        if (had.guesses >= kGuessesMax) return true;
        if (had.times < kWrongMax) return false;
        const Instant* until = let_in.find(visit_of(whence, user));
        if (until == nullptr || now >= *until) return true;
        if (!right) count(now, whence, &Wrong::guesses);
        return !right;
    }

    void look_at(access::Password password, Whence whence, Answered answered) {
        if (rules->users.size() == 0) return answered(std::unexpected(wrong("this registry has no passwords")));
        // What bcrypt does not look at makes no other password: each ending would be looked at anew, and pardon the
        // wrong ones from there.
        if (password.secret.size() > access::kBcryptBytes) password.secret.resize(access::kBcryptBytes);
        const Mac mac = hmac_sha256(salt, as_bytes(password.user + '\0' + password.secret));
        const std::string key(as_text(mac));
        const Instant now = monotonic_now();
        // To say it again is no further guess: a client that keeps a wrong one would lock out its whole machine.
        if (const Instant* until = refused.find(key); until != nullptr && now < *until) {
            return answered(std::unexpected(wrong(kWrongPassword)));
        }
        const Instant* const known_until = known.find(key);
        const bool right = known_until != nullptr && now < *known_until;
        if (is_held_up(now, whence, password.user, right)) {
            return answered(std::unexpected(
                late(r::ErrorCode::too_many_requests, "too many wrong passwords from there; wait a minute", 60)));
        }
        if (right) {
            let_in.put(visit_of(whence, password.user), *known_until);
            return answered(Caller{password.user, {}, true});
        }
        const auto at = looks.find(key);
        if (at != looks.end()) return at->second.waiting.push_back(std::move(answered));
        const auto of_them = std::ranges::count_if(looks, [&](const auto& one) {
            return one.second.whence.guesser == whence.guesser || one.second.whence.asker == whence.asker;
        });
        if (looks.size() >= kLooksMax || of_them >= kWrongMax) {
            count(now, whence, &Wrong::guesses);
            return answered(std::unexpected(late(r::ErrorCode::unavailable, "too many clients log in at once", 1)));
        }
        looks[key] = {std::move(password), std::move(whence), {std::move(answered)}};
        look(key);
    }

    void look(const std::string& key) {
        if (!worker) worker = std::make_unique<Worker>("passwords");
        worker->post([self = weak_from_this(), with = rules, password = looks[key].password, key, over = over] {
            if (*over) return;
            const bool right = with->users.verify(password.user, password.secret);
            // The last owner must not be this thread, which is joined by it.
            const auto state = self.lock();
            if (state) state->loop.post([self, key, with, right] {
                if (const auto there = self.lock()) there->on_looked(key, with, right);
            });
        });
    }

    void on_looked(const std::string& key, const std::shared_ptr<const HouseRules>& with, bool right) {
        if (rules && with != rules) return look(key);  // SIGHUP: the file may say another thing now
        auto at = looks.extract(key);
        if (at.empty()) return;
        const Look look = std::move(at.mapped());
        const std::string& user = look.password.user;
        const std::string& guesser = look.whence.guesser;
        const Instant now = monotonic_now();
        if (right) {
            known.put(key, now + kKnownFor);
            let_in.put(visit_of(look.whence, user), now + kKnownFor);
            // A right password pardons wrong ones. Not those that got no look: they may be of another user's.
            Wrong had = wrong_of(now, look.whence);
            had.times = 0;
            had.guesses == 0 ? strangers.erase(guesser) : strangers.put(guesser, had);
        } else {
            refused.put(key, now + kKnownFor);
            count(now, look.whence, &Wrong::times);
            if (const auto unsaid = line.pass(now)) {
                log::warn("auth.wrong_password", {{"user", user}, {"client", guesser}, {"repeats", *unsaid}});
            }
        }
        for (const Answered& answered : look.waiting) {
            if (right) {
                answered(Caller{user, {}, true});
            } else {
                answered(std::unexpected(wrong(kWrongPassword)));
            }
        }
    }

    // --- what it is told ---

    /// WWW-Authenticate (RFC 6750, and Docker's scope).
    [[nodiscard]] std::string challenge(const http::Request& request, const Client& client, const Errand& errand,
                                        bool catalog) const {
        std::string realm = rules->realm;
        if (realm.empty()) {
            const bool behind_tls = is_proxied(client) && request.headers.get("X-Forwarded-Proto") == "https";
            const std::string_view host = request.headers.get("Host");
            realm = std::string(client.sealed || behind_tls ? "https://" : "http://") +
                    std::string(is_host(host) ? host : "localhost") + std::string(kTicketPath);
        }
        std::string text = "Bearer realm=\"" + realm + "\",service=\"" +
                           (rules->service.empty() ? std::string("fastreg") : rules->service) + "\"";
        if (errand.name != nullptr) {
            const bool push = errand.action == access::Action::push;
            text += ",scope=\"repository:" + full_name(*errand.name) + ":" +
                    (push ? "pull,push" : std::string(access::name_of(errand.action))) + "\"";
        } else if (catalog) {
            text += ",scope=\"registry:catalog:*\"";
        }
        return text;
    }

    [[nodiscard]] r::Answer refusal(const r::ApiError& error, const std::string& challenge) {
        (error.status == 401 ? asked : denied).add();
        r::Answer answer = r::error_answer(error);
        if (error.status == 401) answer.head.headers.set("WWW-Authenticate", challenge);
        return answer;
    }

    uv::Loop& loop;
    Counter& allowed;
    Counter& asked;
    Counter& denied;
    std::shared_ptr<const HouseRules> rules;
    std::vector<Mac> keys;
    Mac salt{};  // so that what `known` holds is of no use elsewhere
    Recent<std::string, Instant> known{kKnownMax};
    Recent<std::string, Instant> let_in{kKnownMax};  // by visit_of()
    Recent<std::string, Instant> refused{kKnownMax};
    Recent<std::string, Wrong> strangers{kStrangersMax};
    std::map<std::string, Look> looks;
    RareLine line;
    std::shared_ptr<std::atomic<bool>> over = std::make_shared<std::atomic<bool>>(false);
    std::unique_ptr<Worker> worker;  // made with the first password
};

Doorkeeper::Doorkeeper(uv::Loop& loop, Metrics& metrics) : state_(std::make_shared<State>(loop, metrics)) {}

Doorkeeper::~Doorkeeper() {
    *state_->over = true;
    state_->worker.reset();
    state_->looks.clear();  // which hold the state
}

void Doorkeeper::set(std::shared_ptr<const HouseRules> rules, std::vector<Mac> keys) {
    state_->rules = std::move(rules);
    state_->keys = std::move(keys);
    state_->known.clear();
    state_->let_in.clear();
    state_->refused.clear();
}

void Doorkeeper::admit(const http::Request& request, Visit visit, LetIn in, TurnAway away) {
    State& state = *state_;
    const bool open = std::holds_alternative<r::Live>(visit.route) || std::holds_alternative<r::Ready>(visit.route) ||
                      std::holds_alternative<r::Rejected>(visit.route);
    if (!state.rules || open) return in(std::move(visit));
    const bool catalog = std::holds_alternative<r::Catalog>(visit.route);
    const std::string challenge = state.challenge(request, visit.client, errand_of(visit.route), catalog);
    const Client client = visit.client;  // which moves into what comes next
    state.identify(request, client, [self = state_, challenge, catalog, visit = std::move(visit),
                                           in = std::move(in),
                                           away = std::move(away)](r::ApiResult<Caller> caller) mutable {
        if (!caller) return away(self->refusal(caller.error(), challenge));
        if (!self->rules) return in(std::move(visit));  // while it was looked at
        const HouseRules& rules = *self->rules;
        const Errand errand = errand_of(visit.route);
        bool allowed = caller->shown;  // GET /v2/: who asks wants to know whether its word counts
        if (catalog) {
            allowed = may_list(rules, *caller);
        } else if (errand.name != nullptr) {
            allowed = may(rules, *caller, errand.action, full_name(*errand.name));
            visit.client.sees_default_upstream = may_see_upstream(rules, *caller, *errand.name);
            // Who has not said who it is may do so when it pushes; who looks with a token for pulls has another then.
            const bool known = !caller->claims && !caller->user.empty();
            visit.client.may_push = !known || may(rules, *caller, access::Action::push, full_name(*errand.name));
            visit.client.restricted = !may(rules, Caller{}, access::Action::pull, full_name(*errand.name));
            // Some clients show who they are only when they are asked. Who has nothing to show is told 404 later on.
            const std::string name = full_name(*errand.name);
            const std::string registry = name.substr(0, name.find('/'));
            const auto for_users = [&](const std::string& of) { return std::ranges::count(rules.for_users, of) > 0; };
            allowed = allowed && (caller->shown || !for_users(registry));
            // A plain name may also be the mesh's own, and for everybody: it is asked when there is none.
            const bool plain = errand.name->registry.empty() && errand.name->ns.empty();
            const bool more = !visit.client.sees_default_upstream || for_users(rules.default_upstream);
            if (plain && more && !caller->shown && errand.action == access::Action::pull) {
                visit.client.challenge = challenge;
            }
        }
        if (!allowed && caller->user.empty()) {
            return away(self->refusal(State::wrong("log in first"), challenge));
        }
        if (!allowed) {
            const std::string what = catalog || errand.name == nullptr
                                         ? "list all repositories"
                                         : std::string(access::name_of(errand.action)) + " " + full_name(*errand.name);
            return away(self->refusal(
                r::make_error(r::ErrorCode::denied, "the user '" + caller->user + "' may not " + what), challenge));
        }
        // What is mounted is read from the other repository; who may not do that uploads its own copy.
        if (auto* start = std::get_if<r::StartUpload>(&visit.route); start != nullptr && start->mount) {
            const r::Name from{{}, start->from, {}};
            const bool readable = start->from.empty()
                                      ? !caller->claims && !caller->user.empty() && may_list(rules, *caller)
                                      : may(rules, *caller, access::Action::pull, full_name(from));
            if (!readable) start->mount.reset();
        }
        self->allowed.add();
        visit.client.admitted = true;
        visit.client.user = caller->user;
        in(std::move(visit));
    });
}

void Doorkeeper::give_ticket(const http::Request& request, const Client& client, TurnAway answer) {
    State& state = *state_;
    if (!state.rules || !state.rules->realm.empty()) {
        return answer(r::error_answer(r::make_error(r::ErrorCode::name_unknown, "this node gives no tokens")));
    }
    if (request.method != http::Method::get) {
        r::Answer wrong = r::error_answer(r::make_error(r::ErrorCode::unsupported, "ask for a token by GET"));
        wrong.head.headers.set("Allow", "GET");
        return answer(std::move(wrong));
    }
    const std::string basic = "Basic realm=\"fastreg\"";
    const auto shown = access::parse_authorization(request.headers.get("Authorization"));
    if (shown && std::holds_alternative<access::Token>(*shown)) {  // one that renewed itself would never end
        return answer(state.refusal(State::wrong("a token is given for a password"), basic));
    }
    const bool pulls = is_for_pulls(request);
    state.identify(request, client, [self = state_, basic, pulls,
                                     answer = std::move(answer)](r::ApiResult<Caller> caller) {
        // Docker shows its mirrors the password for Docker Hub. What everybody may pull is there for it, too, also when
        // so many did that the next one is not looked at.
        const int why = caller ? 0 : caller.error().status;
        const bool unknown = why == 401 || why == 403 || why == 429;
        if (unknown && pulls && self->rules && self->rules->rights.open_to_strangers()) caller = Caller{};
        if (!caller) return answer(self->refusal(caller.error(), basic));
        const bool stranger = caller->user.empty();
        if (!self->rules || self->keys.empty() || (stranger && !self->rules->rights.open_to_strangers())) {
            return answer(self->refusal(State::wrong("log in first"), basic));
        }
        const std::uint64_t now = wall_clock_ms();
        const std::string token =
            access::seal_ticket(self->keys.front(), {caller->user, now + (kTicketSeconds + kLeewaySeconds) * 1000});
        const nlohmann::json body = {{"token", token}, {"access_token", token}, {"expires_in", kTicketSeconds}};
        r::Answer given{{}, body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
        given.head.headers.set("Content-Type", "application/json");
        given.head.headers.set("Cache-Control", "no-store");
        given.head.content_length = given.body.size();
        answer(std::move(given));
    });
}

}  // namespace fastreg::node
