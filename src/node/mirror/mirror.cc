#include "node/mirror/mirror.h"

#include <algorithm>
#include <set>

#include "base/glob.h"
#include "base/log.h"
#include "registry/annotations.h"
#include "registry/site.h"

namespace fastreg::node {

namespace r = registry;

namespace {

constexpr Duration kManifestKnown = 10s;  // who asked for it in the same moment reads its row
constexpr Duration kForGood = 1h;         // of a tag that is looked up once
constexpr Duration kRefusalLives = 3s;    // or "no such thing": who has just pushed it there waits no longer
constexpr Duration kOwnersLate = 200ms;   // as any owner is (repo/types.h)
constexpr std::size_t kLinksReadMax = 128;  // at a time; few manifests have more than forty blobs
constexpr std::uint64_t kRenewAfterMs = 10ULL * 24 * 3600 * 1000;  // of the 30 days that rows live

/// Of the answer to a Query::tag().
std::optional<Digest> named_by_tag(const std::vector<repo::Row>& rows) {
    const auto value = rows.empty() ? fail(Errc::not_found, "") : repo::TagValue::decode(rows.back().value);
    return value ? std::optional(value->manifest) : std::nullopt;
}

/// What stands in front of a site's repositories in rows.
std::string rows_in(const MirrorSite& site) {
    return site.scope.empty() ? site.registry : site.registry + "@" + site.scope;
}

std::string rows_at(const MirrorSite& site, const std::string& repository) {
    const std::string name = site.registry + "/" + repository;
    return rows_in(site) + (site.is_hub ? r::whole_name(name) : name).substr(site.registry.size());
}

bool may_see(const MirrorSite& site, bool known) { return site.scope.empty() || site.shared || known; }

/// Behind the registry.
std::string upstream_name(std::string_view repository) {
    return std::string(repository.substr(repository.find('/') + 1));
}

}  // namespace

Mirror::Mirror(Core& core, std::vector<MirrorSite> sites, MirrorOptions options)
    : core_(core),
      sites_(std::move(sites)),
      options_(std::move(options)),
      marks_(core),
      questions_(core, options_.deadline),
      listings_([&core] { return core.now(); }, options_.tag_ttl),
      ranges_(core, patience()) {}

std::optional<std::string> Mirror::rows_of(const r::Name& name, bool known) const {
    const std::string registry = r::registry_name(name.registry.empty() ? name.ns : name.registry);
    const auto site = std::ranges::find(sites_, registry, &MirrorSite::registry);
    if (site == sites_.end() || !may_see(*site, known)) return std::nullopt;
    return rows_at(*site, name.repository);
}

std::optional<std::string> Mirror::rows_of_default(const std::string& repository, bool known) const {
    if (!options_.first_is_default || !may_see(sites_.front(), known)) return std::nullopt;
    return rows_at(sites_.front(), repository);
}

const MirrorSite& Mirror::site_of(std::string_view repository) const {
    const std::string_view registry = repository.substr(0, repository.find('/'));
    const auto site = std::ranges::find_if(sites_, [&](const MirrorSite& one) { return rows_in(one) == registry; });
    FR_ASSERT(site != sites_.end());  // rows_of() made it
    return *site;
}

repo::BlobLinkValue Mirror::link_to(std::string_view repository, std::uint64_t size) const {
    using From = repo::BlobLinkValue::Origin;
    const std::string& scope = site_of(repository).scope;
    return {size, scope.empty() ? From::upstream_public : From::upstream_private, scope};
}

Origin::Place Mirror::place_of(std::string_view repository, bool manifest) const {
    return {&origin_of(repository), upstream_name(repository), manifest, rows_in(site_of(repository))};
}

void Mirror::remember(const std::string& repository, const Digest& digest, bool manifest) {
    core_.downloads().first_hand().found_at(digest, place_of(repository, manifest));
}

void Mirror::renew(const std::string& repository, const std::vector<repo::Row>& rows) {
    const auto is_old = [&](const repo::Row& row) { return hlc_millis(row.hlc) + kRenewAfterMs <= core_.wall_ms(); };
    if (std::ranges::none_of(rows, is_old)) return;
    const auto digest = repo::manifest_of(rows.front().key);
    const std::string one = repository + " " + rows.back().key;
    if (!digest || !renewing_.insert(one).second) return;
    // The manifest's row first: without it that of a tag says nothing.
    const Done tag_next = [=, this, tag = rows.back()](const Status& renewed) {
        const Done end = [this, one](const Status&) { renewing_.erase(one); };
        if (!renewed || repo::manifest_of(tag.key)) return end({});
        // If the tag moves in this moment, the next look at the registry finds it.
        core_.write_rows(repository, {{tag.key, tag.value}}, end);
    };
    if (!is_old(rows.front())) return tag_next({});
    const auto value = repo::ManifestValue::decode(rows.front().value);
    if (!value) return tag_next(std::unexpected<Error>(value.error()));
    renew_manifest(repository, *digest, *value, tag_next);
}

/// And those of an index that the mesh knows: a client may have the index, and ask for its digest alone.
void Mirror::renew_manifest(const std::string& repository,
                            const Digest& digest,
                            const repo::ManifestValue& value,
                            const Done& done) {
    remember(repository, digest, true);
    core_.downloads().acquire(digest, value.size, false, std::nullopt, [=, this](const Status& here) {
        if (!here) return done(here);
        core_.store().read_small(digest, store::Store::kSmallMax, [=, this](const Result<Bytes>& bytes) {
            if (!bytes) return done(std::unexpected<Error>(bytes.error()));
            const auto parsed = r::parse_mirrored_manifest(*bytes, value.media_type);
            if (!parsed) return done(fail(Errc::corrupt, parsed.error().message));
            for (const auto& child : parsed->manifests) {
                core_.read_rows(repository,
                                repo::Query::one(repo::manifest_key(child.digest)),
                                [=, this](const Result<std::vector<repo::Row>>& rows, bool) {
                                    if (rows) renew(repository, *rows);
                                });
            }
            write(repository, *parsed, {digest, value.media_type, {}}, bytes->size(), done);
        });
    });
}

void Mirror::range_first(const std::string& repository, const Digest& digest, std::uint64_t size, http::ByteRange part,
                         Origin::OnRange done) {
    ranges_.want({place_of(repository, false), digest, size, part}, std::move(done));
}

void Mirror::list(const std::string& repository, const std::string& path, Listings::Done done) {
    Origin& origin = origin_of(repository);
    const Status may = questions_.may_ask(repository);
    if (!may && !listings_.knows(origin, upstream_name(repository), path)) {
        return done(std::unexpected<Error>(may.error()));
    }
    const auto open = std::make_shared<Listings::Done>(std::move(done));
    listings_.want(origin, upstream_name(repository), path,
                   [this, repository, open](const Result<Listings::Listing>& said) {
                       if (!said) hear_refusal(repository, said.error());
                       if (const auto first = std::exchange(*open, nullptr)) first(said);
                   });
    if (!*open) return;
    core_.later(patience(), [open] {
        const auto late = std::exchange(*open, nullptr);
        if (late) late(fail(Errc::timeout, "upstream does not answer"));
    });
}

config::UpstreamTags Mirror::rule_of(const std::string& repository, const std::string& tag) const {
    const std::string name = site_of(repository).registry + "/" + upstream_name(repository) + ":" + tag;
    const auto fits = [&](const config::UpstreamTags& one) { return matches_glob(one.tags, name); };
    const auto rule = std::ranges::find_if(options_.tags, fits);
    return rule == options_.tags.end() ? config::UpstreamTags{.ttl = options_.tag_ttl} : *rule;
}

void Mirror::hear_refusal(const std::string& repository, const Error& error) {
    const Instant until = origin_of(repository).rests_until();
    if (until > core_.now()) questions_.leave_alone(repository, until);
    if (error.code == Errc::timeout) questions_.pass_over(repository);
}

void Mirror::refuse(const std::string& repository, const std::string& key, const Error& error, bool known) {
    using wire::Told;
    hear_refusal(repository, error);
    core_.note_refusal(repository, error.what);
    // Another node may be somebody else there, or have a better road to it.
    const bool same_for_all = error.code == Errc::not_found ||
                              (error.code == Errc::permission_denied && site_of(repository).scope.empty());
    Told told = Told::nothing;
    if (same_for_all && !known) told = Told::missing;
    if (error.code == Errc::unavailable || error.code == Errc::unsupported) told = Told::not_now;
    questions_.answer(key, std::unexpected<Error>(error), {told, kRefusalLives});
}

void Mirror::answer(const std::string& key, const Status& written, Duration lives) {
    questions_.answer(key, written, written ? directory::Word{wire::Told::here, lives} : directory::Word{});
}

void Mirror::doubt(const std::string& repository, const r::Reference& reference) {
    questions_.doubt(repository + " " + r::str(reference));
}

void Mirror::want(const std::string& repository, const r::Reference& reference, Done done) {
    using Look = config::UpstreamTags::Look;
    const std::string key = repository + " " + r::str(reference);
    if (const Digest* digest = r::digest_of(reference)) {
        return questions_.ask(key, kManifestKnown, std::move(done), [=, this, digest = *digest] {
            fetch(repository, digest, key);
        });
    }
    const std::string tag = std::get<std::string>(reference);
    const config::UpstreamTags rule = rule_of(repository, tag);
    const Duration lives = rule.look == Look::again ? rule.ttl : kForGood;
    const auto look_up = [=, this](Done told) {
        questions_.ask(key, lives, std::move(told), [=, this] { check_tag(repository, tag, key, lives); });
    };
    if (rule.look == Look::again) return look_up(std::move(done));
    core_.read_rows(
        repository, repo::Query::tag(repo::tag_key(tag)), [=](const Result<std::vector<repo::Row>>& rows, bool) {
            if (!rows) return done(std::unexpected<Error>(rows.error()));
            if (!rows->empty()) return done({});
            if (rule.look == Look::once) return look_up(done);
            done(fail(Errc::not_found, "no tag " + tag + " here, and [[upstream-tags]] keeps it from upstream"));
        });
}

void Mirror::check_tag(const std::string& repository, const std::string& tag, const std::string& key, Duration lives) {
    using Rows = Result<std::vector<repo::Row>>;
    origin_of(repository).manifest(upstream_name(repository), tag, true, [=, this](Result<Origin::Manifest> found) {
        const repo::Query rows_of_tag = repo::Query::tag(repo::tag_key(tag));
        if (!found) {
            // A tag that the mesh knows is withdrawn by each node for itself.
            return core_.read_rows(repository, rows_of_tag, [=, this, error = found.error()](const Rows& rows, bool) {
                refuse(repository, key, error, !rows || !rows->empty());
            });
        }
        const Digest digest = found->digest;
        const Done name_it = [=, this](const Status& here) {
            if (!here) return answer(key, here, {});
            core_.write_rows(repository,
                             {{repo::tag_key(tag), repo::TagValue{digest}.encode()}},
                             [=, this](const Status& written) { answer(key, written, lives); });
        };
        if (!found->bytes.empty()) return take(repository, std::move(*found), name_it);
        core_.read_rows(repository, rows_of_tag, [=, this](const Rows& rows, bool) {
            if (!rows) return answer(key, std::unexpected<Error>(rows.error()), {});
            const auto value =
                rows->size() == 2 ? repo::TagValue::decode(rows->back().value) : fail(Errc::not_found, "");
            if (value && value->manifest == digest) return answer(key, {}, lives);
            // While its manifest comes, another node may hear that it has moved again: then upstream is asked anew.
            const Done unless_moved = [=, this, before = named_by_tag(*rows)](const Status& here) {
                if (!here) return name_it(here);
                core_.read_rows(repository, rows_of_tag, [=, this](const Rows& again, bool) {
                    const auto now = again ? named_by_tag(*again) : before;
                    now == before || now == digest ? name_it({}) : check_tag(repository, tag, key, lives);
                });
            };
            // It moved, perhaps to what is here under another name.
            core_.read_rows(
                repository, repo::Query::one(repo::manifest_key(digest)), [=, this](const Rows& row, bool) {
                    row && !row->empty() ? name_it({}) : want(repository, digest, unless_moved);
                });
        });
    });
}

void Mirror::fetch(const std::string& repository, const Digest& digest, const std::string& key) {
    // Who reads the new rows and finds no holder yet must not fetch the bytes once more (node/downloads/first_hand.cc).
    core_.ask_lease(digest, [=, this](const directory::LeaseSaid&) {
        origin_of(repository)
            .manifest(upstream_name(repository), digest.str(), false, [=, this](Result<Origin::Manifest> found) {
                if (found) {
                    return take(repository, std::move(*found), [=, this](const Status& kept) {
                        answer(key, kept, kManifestKnown);
                    });
                }
                core_.give_back_lease(digest);
                refuse(repository, key, found.error(), false);
            });
    });
}

void Mirror::take(const std::string& repository, Origin::Manifest manifest, Done done) {
    auto parsed = r::parse_mirrored_manifest(manifest.bytes, manifest.media_type);
    if (!parsed) {
        const Errc code = parsed.error().code == r::ErrorCode::unsupported ? Errc::not_found : Errc::protocol;
        return done(fail(code, "upstream's manifest " + manifest.digest.str() + ": " + parsed.error().message));
    }
    std::set<Digest> brought{manifest.digest};
    for (const auto& blob : parsed->blobs) brought.insert(blob.digest);
    if (brought.size() + 2 > repo::kChangesMax) {
        return done(fail(Errc::too_large, "upstream's manifest " + manifest.digest.str() + " names too many blobs"));
    }
    mark(repository, brought,
         [=, this, manifest = std::move(manifest), parsed = std::move(*parsed)](const Status& marked) mutable {
             if (!marked) return done(marked);
             keep(repository, std::move(manifest), std::move(parsed), done);
         });
}

void Mirror::keep(const std::string& repository, Origin::Manifest manifest, r::Manifest parsed, Done done) {
    const std::uint64_t size = manifest.bytes.size();
    Bytes bytes = std::exchange(manifest.bytes, {});
    core_.store().put_small(manifest.digest,
                            std::move(bytes),
                            false,
                            store::Durability::deferred,
                            [=, this, parsed = std::move(parsed)](const Status& kept) {
                                if (kept || kept.error().code == Errc::already_exists) {
                                    core_.on_mirrored(manifest.digest, size);
                                } else if (cannot_be_kept(kept.error())) {  // it is fetched for each who reads it
                                    core_.give_back_lease(manifest.digest);
                                } else {
                                    return done(kept);
                                }
                                write(repository, parsed, manifest, size, done);
                            });
}

void Mirror::write(const std::string& repository,
                   const r::Manifest& parsed,
                   const Origin::Manifest& manifest,
                   std::uint64_t size,
                   Done done) {
    std::vector<repo::Change> links;
    repo::ManifestValue value;
    value.media_type = parsed.media_type;
    value.size = size;
    if (parsed.subject) value.subject = parsed.subject->digest;
    value.artifact_type = parsed.artifact_type;
    value.annotations = r::annotations_json(parsed.annotations);
    std::set<Digest> named;
    for (const auto& blob : parsed.blobs) {
        if (!named.insert(blob.digest).second) continue;
        repo::BlobLinkValue link = link_to(repository, blob.size);
        link.manifest = manifest.digest;
        links.push_back({repo::blob_key(blob.digest), link.encode()});
    }
    log::info("upstream.manifest",
              {{"repository", repository},
               {"digest", manifest.digest.brief()},
               {"bytes", size}});
    write_links(repository, std::move(links), {{repo::manifest_key(manifest.digest), value.encode()}}, std::move(done));
}

void Mirror::write_links(const std::string& repository, std::vector<repo::Change> unread,
                         std::vector<repo::Change> changes, Done done) {
    if (unread.empty()) {
        std::ranges::sort(changes, {}, &repo::Change::key);  // the manifest behind its links
        return core_.write_rows(repository, std::move(changes), std::move(done));
    }
    const std::size_t count = std::min(unread.size(), kLinksReadMax);
    const std::vector<repo::Change> batch(unread.end() - static_cast<std::ptrdiff_t>(count), unread.end());
    unread.resize(unread.size() - count);
    struct Links {
        std::size_t left;
        std::vector<repo::Change> unread, changes;
        Done done;
        Status all{};
    };
    const auto links = std::make_shared<Links>(Links{count, std::move(unread), std::move(changes), std::move(done)});
    for (const repo::Change& claim : batch) {
        settle_link(repository, claim, links->changes, [this, repository, links](const Status& settled) {
            if (!settled) links->all = settled;
            if (--links->left > 0) return;
            if (!links->all) return links->done(links->all);
            write_links(repository, std::move(links->unread), std::move(links->changes), std::move(links->done));
        });
    }
}

/// A link that upstream has confirmed says more than that a manifest names the blob: it stays as it is. Where two
/// manifests give one blob different sizes, upstream is asked, and its word is written in place of both.
void Mirror::settle_link(const std::string& repository, const repo::Change& claim, std::vector<repo::Change>& changes,
                         const Done& done) {
    using Rows = Result<std::vector<repo::Row>>;
    core_.read_rows(repository, repo::Query::one(claim.key), [=, this, &changes](const Rows& rows, bool) {
        if (!rows) return done({});  // without a link upstream is asked when the blob is
        const auto known = rows->empty() ? fail(Errc::not_found, "") : repo::BlobLinkValue::decode(rows->front().value);
        const bool confirmed = known && !known->manifest;
        if (known && !confirmed && known->size != repo::BlobLinkValue::decode(*claim.value)->size) {
            return want_blob(repository, *repo::blob_of(claim.key),
                             [done](const Status& said) { done(!said && is_missing(said.error()) ? Status{} : said); });
        }
        changes.push_back(confirmed ? repo::Change{claim.key, rows->front().value} : claim);
        done({});
    });
}

void Mirror::mark(const std::string& repository, const std::set<Digest>& blobs, Done done) {
    const MirrorSite& site = site_of(repository);
    site.scope.empty() ? done({}) : marks_.leave(rows_in(site), blobs, std::move(done));
}

void Mirror::prove(const std::string& repository, const Digest& digest, const repo::BlobLinkValue& link, Done done) {
    if (!link.manifest) return done({});
    const auto open = std::make_shared<Done>(std::move(done));
    const Done end = [open](const Status& said) {
        if (const auto first = std::exchange(*open, nullptr)) first(said);
    };
    marks_.look(rows_in(site_of(repository)), digest, [=, this](Result<bool> others) {
        if (!others) return end(std::unexpected<Error>(others.error()));
        *others && *open ? ask_for_blob(repository, digest, Ends::with_upstream, end) : end({});
    });
    core_.later(kOwnersLate + core_.time_in_line(), [=, this] {
        if (!*open) return;
        ask_for_blob(repository, digest, Ends::with_upstream, [end](const Status& said) {
            if (said) end(said);  // else the owners may yet say that there is no mark
        });
    });
}

void Mirror::want_blob(const std::string& repository, const Digest& digest, Done done) {
    ask_for_blob(repository, digest, Ends::with_rows, std::move(done));
}

/// After that its row names no manifest.
void Mirror::ask_for_blob(const std::string& repository, const Digest& digest, Ends ends, Done done) {
    const std::string key = repository + (ends == Ends::with_rows ? " blob " : " has ") + digest.str();
    questions_.ask(key, kManifestKnown, std::move(done), [=, this] {
        origin_of(repository).blob_size(upstream_name(repository), digest, [=, this](Result<std::uint64_t> size) {
            if (!size) return refuse(repository, key, size.error(), false);
            mark(repository, {digest}, [=, this](const Status& marked) {
                if (!marked) return answer(key, marked, {});
                const repo::Change link{repo::blob_key(digest), link_to(repository, *size).encode()};
                if (ends == Ends::with_rows) {
                    return write_unless_away(repository, link, [=, this] { answer(key, {}, kManifestKnown); });
                }
                core_.write_rows(repository, {link}, [](const Status&) {});
                answer(key, {}, kManifestKnown);
            });
        });
    });
}

void Mirror::write_unless_away(const std::string& repository, const repo::Change& change, std::function<void()> then) {
    const auto open = std::make_shared<std::function<void()>>(std::move(then));
    const auto end = [open] {
        if (const auto first = std::exchange(*open, nullptr)) first();
    };
    core_.write_rows(repository, {change}, [end](const Status&) { end(); });
    core_.later(kOwnersLate + core_.time_in_line(), [=, this] {
        if (!*open) return;
        // If they answer a read they are only slow to write. Who went on then would find no row, and ask the registry.
        const auto row = repo::Query::one(change.key).or_whatever_one_has().in_a_hurry();
        core_.read_rows(repository, row, [end](const Result<std::vector<repo::Row>>& rows, bool of_one) {
            if (rows && of_one) end();
        });
    });
}

void Mirror::size_of_blob(const std::string& repository, const Digest& digest, Origin::OnSize done) {
    // What one node tells the others has no room for a size: the question is this node's alone.
    const std::string key = repository + " size " + digest.str() + " " + core_.store().identity().node.str();
    const Done tell = [=, this](const Status& said) {
        const std::uint64_t* size = sizes_.find(key);
        if (said && size != nullptr) return done(*size);
        done(said ? fail(Errc::busy, "too many blobs are asked for at once") : std::unexpected<Error>(said.error()));
    };
    questions_.ask(key, kManifestKnown, tell, [=, this] {
        origin_of(repository).blob_size(upstream_name(repository), digest, [=, this](Result<std::uint64_t> size) {
            if (!size) return refuse(repository, key, size.error(), false);
            sizes_.put(key, *size);
            mark(repository, {digest}, [=, this](const Status& marked) { answer(key, marked, kManifestKnown); });
        });
    });
}

}  // namespace fastreg::node
