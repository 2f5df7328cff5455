// Names of the registry that this node mirrors: manifests and blobs come from the mesh, and from there when nobody has
// them. A repository that was pushed to here is never looked for elsewhere.
#include <algorithm>

#include "base/hash.h"
#include "node/mirror/mirror.h"
#include "node/service/reply.h"
#include "node/service/service.h"
#include "node/service/several_ranges.h"

namespace fastreg::node {

namespace r = registry;

namespace {

constexpr int kUpstreamPage = 1000;               // tags asked for at once
constexpr std::size_t kUpstreamTagsMax = 50'000;  // of one repository; more are not listed
constexpr std::size_t kReferrersPagesMax = 100;   // joined
constexpr std::uint64_t kRangeFirstMax = 4U << 20U;
constexpr std::uint64_t kSoonHere = 4U << 20U;  // the beginning of a blob is here as soon as anything
constexpr Duration kAgainInJam = 2s;
constexpr std::size_t kWaitingInJamMax = 256;  // their clients may have gone
constexpr const char* kStops = "this node stops; ask another one";

/// Upstream's word: what is not there is 404, so that a client asks elsewhere; all else is 503.
r::Answer upstream_said(const Error& error, r::ErrorCode missing) {
    return is_missing(error) ? refusal({Errc::not_found, 0, error.what}, missing) : cannot_send(error);
}

bool is_index(const Result<Listings::Listing>& said) {
    return said && r::plain_media_type((*said)->media_type) == r::kOciIndex;
}

OnAnswer with_field(OnAnswer answer, std::string name, std::string value) {
    return [answer = std::move(answer), name = std::move(name), value = std::move(value)](ServiceAnswer said) {
        if (auto* whole = std::get_if<r::Answer>(&said.what)) whole->head.headers.set(name, value);
        if (auto* blob = std::get_if<BlobAnswer>(&said.what)) blob->plan.head.headers.set(name, value);
        answer(std::move(said));
    };
}

/// Who asks a mirror may go to the registry itself: its first byte comes by then, or it is told that there is none.
/// What was asked before the blob itself (its size, a range apart) is part of that time.
OnAnswer with_patience(OnAnswer answer, const Core& core, Duration patience) {
    return [answer = std::move(answer), &core, patience, since = core.now()](ServiceAnswer said) {
        if (auto* const blob = std::get_if<BlobAnswer>(&said.what)) {
            blob->patience = patience;
            blob->waited = core.now() - since;
        }
        answer(std::move(said));
    };
}

/// The page that is asked for is one that the mirrored registry named; a digest is a mark of this mesh's own list.
bool goes_on_there(const r::Referrers& ask) { return !ask.last.empty() && !Digest::parse(ask.last); }

void link_page(r::Answer& answer, const r::Referrers& ask, const std::string& path) {
    if (const auto query = path.find('?'); query != std::string::npos) {
        r::link_next_referrers(answer, ask, path.substr(query + 1));
    }
}

/// RFC 7234, 5.5.1.
OnAnswer as_it_was(OnAnswer answer) {
    return with_field(std::move(answer), "Warning", "110 fastreg \"upstream does not answer: as it was\"");
}

r::Answer list_breaks_off() {
    return refusal(r::ErrorCode::unavailable,
                   "the registry does not go on with its list: ask again, or for its beginning");
}

const r::Answer& stopping() {
    static const r::Answer answer = r::error_answer(r::make_error(r::ErrorCode::unavailable, kStops));
    return answer;
}

/// A deleted one, too: who deleted the last image of a name does not want a stranger's in its place.
repo::Query any_row() {
    repo::Query any = repo::Query::prefix({}, {}, 1);
    any.deleted = true;
    return any;
}

}  // namespace

std::optional<std::string> Service::at_default_upstream(const Name& name, Sight sight) const {
    const bool plain = name.registry.empty() && name.ns.empty() && !name.repository.starts_with(r::kOwnMark);
    return plain && sight.default_upstream ? mirror_->rows_of_default(name.repository, sight.for_users) : std::nullopt;
}

void Service::resolve(const Name& name, Sight sight, Core::Wait wait, OnResolved then) {
    if (!name.registry.empty() || !name.ns.empty()) {
        return then(Resolved{*mirror_->rows_of(name, sight.for_users), true});
    }
    auto theirs = at_default_upstream(name, sight);
    if (!theirs) return then(Resolved{name.repository, false});
    core_.read_rows(name.repository,
                    any_row(),
                    wait,
                    [this, ours = name.repository, theirs = std::move(*theirs), then = std::move(then)](
                        const Result<std::vector<repo::Row>>& rows, bool) {
                        if (!rows) return then(std::unexpected<Error>(rows.error()));
                        if (mirror_ == nullptr && rows->empty()) return then(fail(Errc::unavailable, kStops));
                        rows->empty() ? mirrored_names_.on_never_pushed(core_.now(), ours)
                                      : mirrored_names_.on_pushed(ours);
                        then(rows->empty() ? Resolved{theirs, true} : Resolved{ours, false});
                    });
}

void Service::resolve_for_digest(const Name& name, const std::string& key, Sight sight, Core::Wait wait,
                                 OnResolved then) {
    using Rows = Result<std::vector<repo::Row>>;
    const auto theirs = at_default_upstream(name, sight);
    if (!theirs) return resolve(name, sight, wait, std::move(then));
    const std::optional<Digest> blob = repo::blob_of(key);
    const bool is_ours = given_.any_of(name.repository);
    auto decide = [=, this](const Rows& ours, bool unsure, std::optional<std::uint64_t> named = {}) {
        if (named) return then(is_ours ? Resolved{name.repository, false} : Resolved{*theirs, true});
        if (!ours) return then(std::unexpected<Error>(ours.error()));
        if (!ours->empty()) {
            mirrored_names_.on_pushed(name.repository);
            return then(Resolved{name.repository, false});
        }
        if (mirror_ == nullptr) return then(fail(Errc::unavailable, kStops));
        if (!unsure) mirrored_names_.on_never_pushed(core_.now(), name.repository);
        if (!unsure || (blob && given_.size_of(core_.now(), *theirs, *blob))) return then(Resolved{*theirs, true});
        if (blob && mirrored_names_.contains(core_.now(), name.repository)) return then(Resolved{*theirs, true, true});
        core_.read_rows(*theirs, repo::Query::one(key).or_of_one().in_a_hurry(), [=, this](const Rows& mirrored, bool) {
            if (mirror_ == nullptr) return then(fail(Errc::unavailable, kStops));
            mirrored && !mirrored->empty() ? then(Resolved{*theirs, true}) : resolve(name, sight, wait, then);
        });
    };
    if (!blob) return core_.read_rows(name.repository, any_row().or_of_one(), wait, std::move(decide));
    const std::string& named_in = is_ours ? name.repository : *theirs;
    read_for_blob(name.repository, any_row().or_of_one(), *blob, named_in, std::move(decide));
}

OnAnswer Service::in_time(OnAnswer answer) { return deadlines_.limit(mirror_->deadline(), std::move(answer)); }

void Service::look_up(r::GetManifest ask, Sight sight, OnAnswer answer) {
    if (!ask.name.ns.empty()) answer = with_field(std::move(answer), "OCI-Namespace", ask.name.ns);
    const Name asked = ask.name;
    const Digest* digest = r::digest_of(ask.reference);
    const std::string key = digest != nullptr ? repo::manifest_key(*digest) : std::string();
    OnResolved get = [this, ask = std::move(ask), answer = std::move(answer)](Result<Resolved> name) mutable {
        if (!name) return say(answer, refusal(name.error(), r::ErrorCode::manifest_unknown));
        ask.name = {{}, std::move(name->repository), {}};
        if (!name->mirrored) return get_manifest(std::move(ask), std::move(answer));
        get_mirrored(std::move(ask), in_time(std::move(answer)));
    };
    if (!key.empty()) return resolve_for_digest(asked, key, sight, Core::Wait::briefly, std::move(get));
    resolve(asked, sight, Core::Wait::briefly, std::move(get));
}

OnAnswer Service::or_as_pushed(const r::GetBlob& ask, Sight sight, OnAnswer answer) {
    return [=, this, answer = std::move(answer)](ServiceAnswer said) {
        const auto* const whole = std::get_if<r::Answer>(&said.what);
        if (whole == nullptr || whole->head.status != 404) return answer(std::move(said));
        if (mirror_ == nullptr) return say(answer, stopping());
        resolve(ask.name, sight, Core::Wait::behind_chunks, [=, this, missing = *whole](const Result<Resolved>& name) {
            if (!name) return say(answer, refusal(name.error(), r::ErrorCode::blob_unknown));
            name->mirrored ? say(answer, missing) : get_blob(ask, answer);
        });
    };
}

void Service::look_up(r::GetBlob ask, Sight sight, OnAnswer answer) {
    // Who pushes asks so which blobs it may leave out, and these must be in the repository here.
    if (ask.head && sight.pushes && ask.name.registry.empty() && ask.name.ns.empty()) {
        return get_blob(std::move(ask), std::move(answer));
    }
    if (!ask.name.ns.empty()) answer = with_field(std::move(answer), "OCI-Namespace", ask.name.ns);
    const Name asked = ask.name;
    const std::string key = repo::blob_key(ask.digest);
    OnResolved get = [this, sight, ask = std::move(ask), answer = std::move(answer)](Result<Resolved> name) mutable {
        if (!name) return say(answer, refusal(name.error(), r::ErrorCode::blob_unknown));
        if (name->unsure) answer = or_as_pushed(ask, sight, std::move(answer));
        ask.name = {{}, std::move(name->repository), {}};
        answer = then_read_ahead(ask, name->mirrored, std::move(answer));
        if (!name->mirrored) return get_blob(std::move(ask), std::move(answer));
        if (mirror_ == nullptr) return say(answer, stopping());
        const Duration patience = mirror_->patience() + core_.time_in_line();
        get_mirrored(std::move(ask), true, with_patience(std::move(answer), core_, patience));
    };
    resolve_for_digest(asked, key, sight, Core::Wait::behind_chunks, std::move(get));
}

void Service::look_up(r::ListTags ask, Sight sight, OnAnswer answer) {
    if (!ask.name.ns.empty()) answer = with_field(std::move(answer), "OCI-Namespace", ask.name.ns);
    const Name asked = ask.name;
    resolve(asked, sight, Core::Wait::briefly,
            [this, ask = std::move(ask), answer = std::move(answer)](const Result<Resolved>& name) {
                if (!name) return say(answer, refusal(name.error(), r::ErrorCode::name_unknown));
                const std::string& repository = name->repository;
                if (!name->mirrored) return list_tags(ask, repository, answer);
                list_mirrored(ask, repository, "tags/list?n=" + std::to_string(kUpstreamPage),
                              std::make_shared<std::set<std::string>>(), in_time(answer));
            });
}

// A page that is known is given at once: hundreds of them would be as many calls deep.
void Service::in_a_while(const OnAnswer& answer, std::function<void()> then) {
    core_.later({}, [this, answer, then = std::move(then)] {
        if (mirror_ == nullptr) return say(answer, stopping());
        then();
    });
}

// The whole list is read, page by page, and cut into pages here: registries have orders and marks of their own.
void Service::list_mirrored(const r::ListTags& ask,
                            const std::string& repository,
                            const std::string& path,
                            const std::shared_ptr<std::set<std::string>>& found,
                            const OnAnswer& answer) {
    mirror_->list(repository, path, [=, this](const Result<Listings::Listing>& said) {
        using Tags = Result<std::vector<std::string>>;
        const Tags tags = said ? r::tags_of((*said)->body) : Tags(std::unexpect, said.error());
        if (!tags && !found->empty()) return say(answer, list_breaks_off());
        if (!tags && is_missing(tags.error())) {
            return say(answer, upstream_said(tags.error(), r::ErrorCode::name_unknown));
        }
        // Those that were pulled by name are better than none.
        if (!tags) return list_tags(ask, repository, as_it_was(answer));
        const std::size_t before = found->size();
        found->insert(tags->begin(), tags->end());
        // One that sends the same pages again and again would be read for as long as it likes.
        const bool is_new = found->size() > before && found->size() < kUpstreamTagsMax;
        if (is_new && !(*said)->next.empty()) {
            return in_a_while(answer, [=, this, next = (*said)->next] {
                list_mirrored(ask, repository, next, found, answer);
            });
        }
        const std::vector<std::string> all(found->begin(), found->end());
        const std::uint32_t n = std::min(ask.n.value_or(options_.tags_page), options_.tags_page_max);
        const r::Page page = r::page_of(all, ask.last, n);
        say(answer, r::tags_page(ask.name, page.items, page.more, n));
    });
}

void Service::look_up(r::Referrers ask, Sight sight, OnAnswer answer) {
    if (!ask.name.ns.empty()) answer = with_field(std::move(answer), "OCI-Namespace", ask.name.ns);
    const Name asked = ask.name;
    resolve(asked, sight, Core::Wait::briefly,
            [this, ask = std::move(ask), answer = std::move(answer)](const Result<Resolved>& name) {
                if (!name) return say(answer, refusal(name.error(), r::ErrorCode::name_unknown));
                const std::string& repository = name->repository;
                if (!name->mirrored) return referrers(ask, repository, answer);
                std::string path = "referrers/" + ask.digest.str();
                if (goes_on_there(ask)) {
                    path += '?' + ask.last;
                } else if (!ask.artifact_type.empty()) {
                    path += "?artifactType=" + http::percent_encode(ask.artifact_type);
                }
                list_mirrored(ask, repository, path, std::make_shared<std::vector<std::string>>(), in_time(answer));
            });
}

void Service::list_mirrored(const r::Referrers& ask, const std::string& repository, const std::string& path,
                            const std::shared_ptr<std::vector<std::string>>& pages, const OnAnswer& answer) {
    mirror_->list(repository, path, [=, this](const Result<Listings::Listing>& said) {
        if (is_index(said)) {
            std::size_t bytes = (*said)->body.size();
            for (const std::string& page : *pages) bytes += page.size();
            const bool fits = pages->empty() || bytes <= options_.referrers_bytes;
            if (fits) pages->push_back((*said)->body);
            const std::string& next = fits ? (*said)->next : path;
            const bool more = !next.empty() && !(fits && next == path);
            // Who names a page himself gets that one: he may have made up how few entries it has.
            if (more && fits && !goes_on_there(ask) && pages->size() < kReferrersPagesMax) {
                return in_a_while(answer, [=, this] { list_mirrored(ask, repository, next, pages, answer); });
            }
            r::Answer whole = r::index_answer(r::join_indexes(std::move(*pages)), (*said)->filters);
            if (more) link_page(whole, ask, next);
            return say(answer, std::move(whole));
        }
        // In the middle of a list nothing else can take the place of what is missing.
        if (!pages->empty()) {
            r::Answer begun = r::index_answer(r::join_indexes(std::move(*pages)), {});
            link_page(begun, ask, path);
            return say(answer, std::move(begun));
        }
        if (goes_on_there(ask)) return say(answer, list_breaks_off());
        const bool missing = !said && is_missing(said.error());
        if (!missing || mirror_ == nullptr) return referrers(ask, repository, as_it_was(answer));
        // Registries without this list have a tag for it, if anything ("Referrers Tag Schema" of the spec).
        const std::string tag = std::string(name_of(ask.digest.alg)) + "-" + ask.digest.hex().substr(0, 64);
        mirror_->list(repository, "manifests/" + tag, [=, this](const Result<Listings::Listing>& tagged) {
            if (is_index(tagged)) return say(answer, r::index_answer((*tagged)->body, {}));
            if (!tagged && !is_missing(tagged.error())) return referrers(ask, repository, as_it_was(answer));
            say(answer, r::referrers_answer({}, ask.artifact_type));
        });
    });
}

void Service::get_mirrored(r::GetManifest ask, OnAnswer answer) {
    const std::string repository = ask.name.repository;
    const r::Reference reference = ask.reference;
    const auto serve = [this, ask, answer](const Status& fresh) {
        const Digest* digest = r::digest_of(ask.reference);
        const auto query = digest != nullptr ? repo::Query::one(repo::manifest_key(*digest)).or_of_one()
                                             : repo::Query::tag(repo::tag_key(std::get<std::string>(ask.reference)));
        core_.read_rows(
            ask.name.repository, query, [this, ask, answer, fresh](Result<std::vector<repo::Row>> rows, bool) {
                if (!rows) return say(answer, refusal(rows.error(), r::ErrorCode::manifest_unknown));
                if (mirror_ == nullptr) return say(answer, stopping());
                const bool withdrawn = !fresh && is_missing(fresh.error());
                if (rows->empty() || withdrawn) {
                    if (fresh) mirror_->doubt(ask.name.repository, ask.reference);
                    const Error gone{Errc::unavailable, 0, "the manifest was here a moment ago; ask again"};
                    return say(answer, upstream_said(fresh ? gone : fresh.error(), r::ErrorCode::manifest_unknown));
                }
                if (Meters* meters = core_.options().meters; meters != nullptr && !r::digest_of(ask.reference)) {
                    (fresh ? meters->tags_fresh : meters->tags_stale).add();
                }
                const OnAnswer told = fresh ? answer : as_it_was(answer);
                const auto tag = repo::TagValue::decode(rows->back().value);
                const auto found = repo::manifest_of(rows->front().key);
                if (!found && !tag) return say(answer, refusal(tag.error(), r::ErrorCode::manifest_unknown));
                const Digest named = found ? *found : tag->manifest;
                if (!found) {  // its manifest is a question of its own
                    r::GetManifest of_tag = ask;
                    of_tag.reference = named;
                    return get_mirrored(std::move(of_tag), told);
                }
                mirror_->remember(ask.name.repository, named, true);
                mirror_->renew(ask.name.repository, *rows);
                send_manifest_of(rows->front(), named, ask.head, ask.if_none_match, told);
            });
    };
    const Digest* digest = r::digest_of(reference);
    if (digest == nullptr) return mirror_->want(repository, reference, serve);
    // What a digest names never changes: its row is enough.
    core_.read_rows(repository,
                    repo::Query::one(repo::manifest_key(*digest)).or_of_one(),
                    [this, repository, reference, serve](const Result<std::vector<repo::Row>>& rows, bool) {
                        if (!rows || !rows->empty() || mirror_ == nullptr) return serve({});
                        mirror_->want(repository, reference, serve);
                    });
}

void Service::get_mirrored(r::GetBlob ask, bool may_ask, OnAnswer answer) {
    const std::string repository = ask.name.repository;
    const Digest digest = ask.digest;
    read_for_blob(
        repository, repo::Query::one(repo::blob_key(digest)).or_whatever_one_has(), digest, repository,
        [this, ask = std::move(ask), may_ask, answer = std::move(answer)](auto rows, bool of_one, auto named) {
            if (mirror_ == nullptr) return say(answer, stopping());
            if (!rows && !named && (rows.error().code != Errc::unavailable || !core_.may_speak())) {
                return say(answer, refusal(rows.error(), r::ErrorCode::blob_unknown));
            }
            if (rows && rows->empty() && may_ask && !of_one) return confirm_mirrored(ask, core_.now(), answer);
            if (!rows || rows->empty()) return get_mirrored_without_rows(ask, core_.now(), answer);
            const auto link = repo::BlobLinkValue::decode(rows->front().value);
            if (!link) return say(answer, refusal(link.error(), r::ErrorCode::blob_unknown));
            // That is not upstream's word.
            if (!may_ask && link->manifest) return get_mirrored_without_rows(ask, core_.now(), answer);
            mirror_->prove(ask.name.repository, ask.digest, *link, [=, this](const Status& proven) {
                if (!proven && asks_again_in_jam(proven.error(), core_.now())) {
                    return confirm_mirrored(ask, core_.now(), answer);
                }
                if (!proven) return say(answer, upstream_said(proven.error(), r::ErrorCode::blob_unknown));
                // A manifest may say any size: where it is not that of the blob here, or on its way, upstream decides.
                Downloads& downloads = core_.downloads();
                if (!link->manifest) {
                    downloads.correct_size(ask.digest, link->size);
                } else if (downloads.has_other_size(ask.digest, link->size) || !can_have_size(ask.digest, link->size)) {
                    return confirm_mirrored(ask, core_.now(), answer);
                }
                send_mirrored(ask, link->size, answer);
            });
        });
}

void Service::confirm_mirrored(const r::GetBlob& ask, Instant since, const OnAnswer& answer) {
    if (mirror_ == nullptr) return say(answer, stopping());
    mirror_->want_blob(ask.name.repository, ask.digest, [=, this](const Status& known) {
        if (known) return get_mirrored(ask, false, answer);
        on_unconfirmed(known.error(), since, answer, [=, this] { confirm_mirrored(ask, since, answer); });
    });
}

void Service::on_unconfirmed(const Error& error, Instant since, const OnAnswer& answer, std::function<void()> again) {
    if (!asks_again_in_jam(error, since)) return say(answer, upstream_said(error, r::ErrorCode::blob_unknown));
    ++waiting_in_jam_;
    core_.later(kAgainInJam, [this, again = std::move(again)] {
        --waiting_in_jam_;
        again();
    });
}

void Service::get_mirrored_without_rows(const r::GetBlob& ask, Instant since, const OnAnswer& answer) {
    if (mirror_ == nullptr) return say(answer, stopping());
    mirror_->size_of_blob(ask.name.repository, ask.digest, [=, this](const Result<std::uint64_t>& size) {
        const auto again = [=, this] { get_mirrored_without_rows(ask, since, answer); };
        if (!size) return on_unconfirmed(size.error(), since, answer, again);
        core_.downloads().correct_size(ask.digest, *size);
        send_mirrored(ask, *size, answer);
    });
}

bool Service::asks_again_in_jam(const Error& error, Instant since) const {
    return is_unreached(error) && draining_.empty() && waiting_in_jam_ < kWaitingInJamMax &&
           core_.now() < core_.transfer().jam_excuses_until(since);
}

void Service::send_mirrored(const r::GetBlob& ask, std::uint64_t size, const OnAnswer& answer) {
    if (mirror_ == nullptr) return say(answer, stopping());
    if (const auto here = core_.store().find(ask.digest); here && here->verified) size = here->size;
    if (!can_have_size(ask.digest, size)) {
        return say(answer, cannot_send({Errc::corrupt, 0, "upstream says that " + ask.digest.str() + " is empty"}));
    }
    auto plan = r::blob_plan(ask.digest, size, ask.range, ask.if_none_match);
    if (ask.head || !plan.has_bytes()) return say(answer, r::Answer{std::move(plan.head), std::move(plan.body)});
    mirror_->remember(ask.name.repository, ask.digest, false);
    send_range_first(std::move(plan), ask, size, answer);
}

// A blob comes in order, and who reads an image by its parts begins at the end, where their list is. What all of a blob
// is read by, many ranges at once, is better served by that order: such ranges are long, or open.
void Service::send_range_first(r::BlobPlan plan,
                               const r::GetBlob& ask,
                               std::uint64_t size,
                               const OnAnswer& answer) {
    const Digest digest = ask.digest;
    const auto is_late = [this, digest](const http::ByteRange& part) {
        return part.first >= kSoonHere && part.size() <= kRangeFirstMax &&
               !core_.downloads().has(digest, part.first, part.last + 1);
    };
    const bool one = plan.contiguous();
    const http::ByteRange part = one ? *plan.pieces.front().range : http::ByteRange{};
    if (plan.head.status != 206 || core_.store().find(digest) || (one && !is_late(part))) {
        return send_blob(std::move(plan), digest, size, answer);
    }
    core_.downloads().acquire(digest, size, false, std::nullopt, [](const Status&) {});  // the rest comes as well
    if (one) {
        mirror_->range_first(ask.name.repository, digest, size, part,
                             [this, plan, digest, size, answer](const Result<Bytes>& bytes) {
                                 if (!bytes) return send_blob(plan, digest, size, answer);
                                 say(answer, r::Answer{plan.head, std::string(as_text(*bytes))});
                             });
        return;
    }
    const auto first = [this, repository = ask.name.repository, digest, size, is_late](const http::ByteRange& range,
                                                                                       Origin::OnRange done) {
        if (mirror_ == nullptr || !is_late(range)) return done(fail(Errc::busy, "it comes with the rest"));
        mirror_->range_first(repository, digest, size, range, std::move(done));
    };
    SeveralRanges::gather(core_, {std::move(plan), digest, size, first, mirror_->patience()}, answer);
}

}  // namespace fastreg::node
