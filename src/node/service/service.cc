// The gates of the registry and the way from a route to its steps. The steps: service/manifests.cc,
// manifest_push.cc, service/blobs.cc, service/uploads.cc and service/lists.cc.
#include "node/service/service.h"

#include <algorithm>

#include "base/log.h"
#include "node/mirror/mirror.h"
#include "node/service/manifest_push.h"
#include "node/service/reply.h"

namespace fastreg::node {

namespace r = registry;

static_assert(r::kOwnMark == repo::kOwnMark);

Service::Service(Core& core, ServiceOptions options)
    : core_(core), options_(std::move(options)), uploads_(options_.uploads) {}

void Service::set_limits(const ServiceOptions& options) {
    options_ = options;
    uploads_.set_limits(options.uploads);
    readahead_.set_bytes(options.readahead_bytes);
}

/// `answer`, counted until the last word of it was said: it may ask for the body first, and go on then.
OnAnswer Service::counted(OnAnswer answer) {
    ++*changes_in_hand_;
    const std::shared_ptr<void> ticket(nullptr, [count = changes_in_hand_](void*) { --*count; });
    return [ticket, answer = std::move(answer)](ServiceAnswer said) {
        const auto last = [ticket](OnAnswer then) {
            return [ticket, then = std::move(then)](ServiceAnswer word) { then(std::move(word)); };
        };
        if (auto* whole = std::get_if<WholeBody>(&said.what)) {
            whole->then = [last, go_on = std::move(whole->then)](Bytes body, OnAnswer then) {
                go_on(std::move(body), last(std::move(then)));
            };
        } else if (auto* upload = std::get_if<UploadBody>(&said.what)) {
            upload->end = [last, end = std::move(upload->end)](std::uint64_t bytes, Status read, OnAnswer then) {
                end(bytes, std::move(read), last(std::move(then)));
            };
        }
        answer(std::move(said));
    };
}

namespace {

/// `named` is the HTTP address of this node or of another member. Of names the whole must be right: node1.elsewhere is
/// another registry, and may have an image of the same name.
bool is_of_mesh(const gossip::Gossip& gossip, const Endpoint& named, const std::optional<Endpoint>& asked) {
    const bool loopback = named.host == "localhost" || named.host == "::1" || named.host.starts_with("127.");
    const bool here = named.port == gossip.self().http.port || (asked && asked->port == named.port);
    if (here && (loopback || (asked && asked->host == named.host))) return true;
    return gossip.any_member([&](const Member& member) {
        return member.http.port == named.port && (member.name == named.host || member.http.host == named.host);
    });
}

/// `list`: of referrers, where an empty one takes the place of a 404.
OnAnswer ask_before_404(OnAnswer answer, std::string challenge, bool list) {
    return [answer = std::move(answer), challenge = std::move(challenge), list](ServiceAnswer said) {
        auto* const whole = std::get_if<r::Answer>(&said.what);
        if (whole != nullptr && (whole->head.status == 404 || (list && r::lists_nothing(*whole)))) {
            *whole = refusal(r::ErrorCode::unauthorized, "nobody in particular finds nothing here; log in first");
            whole->head.headers.set("WWW-Authenticate", challenge);
        }
        answer(std::move(said));
    };
}

}  // namespace

void Service::take_off_own_name(r::Route& route, std::string_view host) const {
    Name* const name = r::name_of(route);
    if (name == nullptr || name->ns.empty()) return;
    if (mirror_ != nullptr && mirror_->rows_of(*name, true)) return;
    const auto named = Endpoint::parse(name->ns);  // without a port it is a registry of the outside
    const auto asked = Endpoint::parse(host);
    if (named && is_of_mesh(core_.gossip(), *named, asked ? std::optional(*asked) : std::nullopt)) name->ns.clear();
}

bool Service::trusts(const Client& client) const {
    return options_.remote_writes || client.admitted || client.proxied || (client.loopback && !client.forwarded);
}

Service::Sight Service::sight_of(const Client& client) const {
    return {client.proxied || !client.user.empty(), client.sees_default_upstream,
            !options_.read_only && client.may_push && trusts(client)};
}

void Service::handle(r::Route route, const Client& client, OnAnswer answer) {
    if (!client.challenge.empty()) answer = ask_before_404(std::move(answer), client.challenge,
                                                                std::holds_alternative<r::Referrers>(route));
    const bool changes = r::is_write(route) || r::is_delete(route);
    if (changes && !trusts(client)) {
        return say(answer, refusal(r::ErrorCode::denied,
                                   "this node takes pushes from its own host only; start it with "
                                   "--remote-writes allow to take them from elsewhere, or name its users (auth)"));
    }
    if (changes && options_.read_only) {
        return say(answer, refusal(r::ErrorCode::unsupported, "this node is read-only; push to another one"));
    }
    if (r::is_delete(route) && !options_.deletes) {
        return say(answer, refusal(r::ErrorCode::unsupported,
                                   "deleting is off; start the node with --deletes allow"));
    }
    Name* const name = r::name_of(route);
    const bool mirrored = name != nullptr && mirror_ != nullptr && mirror_->rows_of(*name, true);
    if (name != nullptr && !mirrored && std::ranges::count(options_.own_names, name->registry) > 0) {
        if (const auto own = r::own_repository(*name)) *name = {{}, *own, {}};
    }
    if (name != nullptr && !(name->registry.empty() && name->ns.empty())) {
        const std::string& of = name->registry.empty() ? name->ns : name->registry;
        // Clients ask this node before the registry itself, and would take what is pushed for its image.
        if (!mirrored && changes && r::own_repository(*name)) {
            return say(answer, refusal(r::ErrorCode::denied,
                                       of + " is the name of a registry; to push images that begin so to this mesh, "
                                            "add it to own-names (--own-names) on its nodes"));
        }
        if (!mirrored || !mirror_->rows_of(*name, sight_of(client).for_users)) {
            return say(answer, refusal(r::ErrorCode::name_unknown, "this node has no upstream for " + of));
        }
        if (changes) {
            return say(answer, refusal(r::ErrorCode::unsupported,
                                       "this node gives what " + of + " has, and takes nothing for it; push there"));
        }
    }
    if (changes && !draining_.empty()) {
        auto busy = r::make_error(r::ErrorCode::unavailable, "this node is " + draining_);
        busy.retry_after_s = 5;
        return say(answer, r::error_answer(busy));
    }
    if (changes) answer = counted(std::move(answer));
    const std::string who = client.user.empty() ? client.address : client.user + " at " + client.address;
    const Asker asker{
        who + (client.proxied ? " (a member passes it on)" : ""), core_.now(), client.user, client.proxied,
        client.user.empty() ? client.host : client.user, client.restricted};
    std::visit(
        [&](auto& ask) {
            using T = std::decay_t<decltype(ask)>;
            if constexpr (std::is_same_v<T, r::Ping>) {
                say(answer, r::ping_answer());
            } else if constexpr (std::is_same_v<T, r::Live>) {
                say(answer, r::health_answer(true));
            } else if constexpr (std::is_same_v<T, r::Ready>) {
                const Status status = core_.ready();
                const std::string why = !draining_.empty() ? draining_ : status ? "" : status.error().what;
                say(answer, r::health_answer(why.empty(), why));
            } else if constexpr (std::is_same_v<T, r::GetManifest>) {
                mirror_ != nullptr ? look_up(std::move(ask), sight_of(client), std::move(answer))
                                   : get_manifest(std::move(ask), std::move(answer));
            } else if constexpr (std::is_same_v<T, r::PutManifest>) {
                answer(ServiceAnswer{WholeBody{
                    options_.manifest_bytes, [this, ask = std::move(ask), asker](Bytes body, OnAnswer then) {
                        ManifestPush::start(core_, {options_.push_timeout, options_.immutable_tags, marks_, tag_turns_},
                                            ask, asker, std::move(body), std::move(then));
                    }}});
            } else if constexpr (std::is_same_v<T, r::DeleteManifest>) {
                delete_manifest(ask, asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::GetBlob>) {
                if (!ask.head && ask.range.empty()) core_.downloads().asked_whole(ask.digest, client.host);
                if (mirror_ != nullptr) return look_up(std::move(ask), sight_of(client), std::move(answer));
                answer = then_read_ahead(ask, false, std::move(answer));
                get_blob(std::move(ask), std::move(answer));
            } else if constexpr (std::is_same_v<T, r::DeleteBlob>) {
                delete_blob(ask, asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::StartUpload>) {
                start_upload(std::move(ask), asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::PatchUpload>) {
                patch_upload(std::move(ask), asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::PutUpload>) {
                put_upload(std::move(ask), true, asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::UploadStatus>) {
                upload_status(ask, asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::CancelUpload>) {
                cancel_upload(ask, asker, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::ListTags>) {
                mirror_ != nullptr ? look_up(std::move(ask), sight_of(client), std::move(answer))
                                   : list_tags(ask, ask.name.repository, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::Referrers>) {
                mirror_ != nullptr ? look_up(std::move(ask), sight_of(client), std::move(answer))
                                   : referrers(ask, ask.name.repository, std::move(answer));
            } else if constexpr (std::is_same_v<T, r::Catalog>) {
                catalog(ask, std::move(answer));
            } else {
                auto refused = r::error_answer(ask.error);
                if (!ask.allow.empty()) refused.head.headers.set("Allow", ask.allow);
                say(answer, std::move(refused));
            }
        },
        route);
}

void Service::log_deleted(std::string_view event, const std::string& repository, const std::string& what,
                          const Asker& asker) {
    log::info(event, {{"repository", r::as_written({{}, repository, {}})},
                      {"reference", what},
                      {"client", asker.client},
                      {"ms", millis_of(core_.now() - asker.since)}});
}

}  // namespace fastreg::node
