#include "node/why/collect.h"

#include <algorithm>
#include <array>
#include <set>

#include "base/hlc.h"
#include "node/why/codes.h"
#include "node/why/parts.h"
#include "registry/manifest.h"
#include "repo/values.h"

namespace fastreg::node {
namespace {

/// Names that other tools give digests by; "md5:..." is not taken for a repository with a strange tag.
constexpr std::array<std::string_view, 12> kOtherAlgorithms{"md5",     "sha1",    "sha224",   "sha384",
                                                            "sha3",    "blake2b", "blake2s",  "blake3",
                                                            "sha3-256", "sha3-512", "sha512-256", "sha256d"};

constexpr std::size_t kPartsMax = 65'536;   // more than one manifest can name
constexpr std::size_t kPartsAskedOf = 128;  // of the others only this node's store is looked at
constexpr std::size_t kPartsExplained = 4;  // as many as are pulled at once

bool is_other_digest(std::string_view text) {
    const auto colon = text.find(':');
    if (colon == std::string_view::npos || text.size() - colon - 1 < 32) return false;
    const auto hex = text.substr(colon + 1);
    return std::ranges::find(kOtherAlgorithms, text.substr(0, colon)) != kOtherAlgorithms.end() &&
           hex.find_first_not_of("0123456789abcdefABCDEF") == std::string_view::npos;
}

std::function<KnownNode(const NodeId&)> phone_book(const Core& core) {
    return [&core](const NodeId& id) {
        const Member* member = core.gossip().find(id);
        if (member == nullptr) return KnownNode{id, id.brief(), MemberState::left, {}};
        const bool self = id == core.gossip().self().id;
        const std::string name = member->name.empty() ? id.brief() : member->name;
        if (self) return KnownNode{id, name, MemberState::alive, {}};
        return KnownNode{id, name, member->state, core.now() - core.gossip().state_since(id)};
    };
}

/// All but what the directory says.
BlobFacts blob_facts(Core& core, const Digest& digest, std::uint64_t wall_ms) {
    BlobFacts blob;
    const store::Store& store = core.store();
    blob.digest = digest;
    blob.now = core.now();
    blob.wall_ms = wall_ms;
    blob.replicas = core.options().replicas;
    blob.who = phone_book(core);
    blob.info = store.find(digest);
    blob.kept = store.kept(digest);
    blob.unlinked = core.gc().condemned(digest);
    const std::size_t kept_open = core.downloads().keeps_open(digest) ? 1 : 0;
    blob.readers = store.open_files(digest) - std::min(store.open_files(digest), kept_open);
    blob.serving = core.transfer().serving(digest);
    if (blob.info) {
        for (const auto& entry : store.list()) {
            const auto& info = entry.info;
            if (info.home || info.pinned || info.pushed || entry.digest == digest) continue;
            if (info.last_use_ms < blob.info->last_use_ms) ++blob.older_copies;
        }
    }
    blob.store_used = store.totals().used_bytes();
    blob.store_capacity = store.capacity();
    blob.store_evicts_above = store.evicts_above();
    blob.trail = core.trail(digest);
    if (const auto* shares = core.downloads().sources(digest)) {
        for (const auto& share : *shares) {
            if (share.node == core.gossip().self().id) {
                blob.from_registry += share.bytes;
            } else {
                blob.sources.push_back(share);
            }
        }
    }
    blob.download = core.transfer().explain(core.now(), digest);
    if (blob.download) {
        blob.registry_rate = core.downloads().first_hand().rate_of(digest);
        blob.fetcher = core.downloads().first_hand().fetcher_of(digest);
        blob.queued = core.downloads().first_hand().is_queued(digest);
    }
    blob.mirrored = core.downloads().first_hand().has_registry(digest);
    blob.finishing = core.downloads().finishing(digest);
    if (!blob.info && !blob.download && !blob.finishing) {
        for (const auto& partial : store.partials()) {
            if (partial.digest == digest) blob.partial = partial;
        }
    }
    const auto add_away = [&blob](const directory::Holder& holder) {
        const auto same = [&holder](const auto& other) { return other.node == holder.node; };
        const bool told = std::ranges::any_of(blob.away, same);
        if (!told && !blob.who(holder.node).reachable()) blob.away.push_back(holder);
    };
    for (const auto& holder : core.directory().named(core.now(), digest)) add_away(holder);
    if (const Event* heard = event_of(blob, Happened::held_by)) {
        for (const NodeId& node : heard->nodes) add_away({node, directory::HolderKind::cache});
    }
    blob.quarantines = core.transfer().quarantines(core.now());
    blob.copies = core.homes().state_of(digest);
    return blob;
}

void add_about(const Digest& digest, Causes&& from, std::vector<Cause>& to) {
    for (Cause& each : from.all()) {
        each.facts.insert(each.facts.begin(), {"digest", digest.str()});
        to.push_back(std::move(each));
    }
}

void add_of_part(const Digest& digest, Causes&& from, std::vector<Cause>& to) {
    for (Cause& each : from.all()) each.text = digest.brief() + ": " + each.text;
    add_about(digest, std::move(from), to);
}

void add_all(Causes&& from, std::vector<Cause>& to) {
    std::ranges::move(from.all(), std::back_inserter(to));
}

/// What a digest alone is asked about.
void explain_blob(Core& core, const NodeFacts& node, const Digest& digest, const OnWhy& answer) {
    core.ask_directory(digest, [&core, node, digest, answer](const Result<directory::Found>& found) {
        BlobFacts blob = blob_facts(core, digest, core.wall_ms());
        blob.found = found;
        WhyAnswer told{known(blob), {}};
        Causes of_blob;
        why_blob(node, blob, of_blob);
        add_about(digest, std::move(of_blob), told.causes);
        Causes of_node;
        why_node(node, of_node);
        add_all(std::move(of_node), told.causes);
        answer(std::move(told));
    });
}

RowFacts facts_of(const repo::Row& row) { return {true, row.tombstone, hlc_millis(row.hlc), row.writer}; }

/// The steps of a reference, one after the other: its rows, who has the bytes, the manifest, the parts of it.
class ReferenceWalk : public std::enable_shared_from_this<ReferenceWalk> {
  public:
    ReferenceWalk(Core& core, NodeFacts node, const Subject& subject, OnWhy answer)
        : core_(core), node_(std::move(node)), repository_(subject.repository), answer_(std::move(answer)) {
        facts_.repository = registry::as_written({{}, subject.repository, {}});
        facts_.mirrored = subject.mirrored;
        facts_.now = core.now();
        facts_.wall_ms = core.wall_ms();
        facts_.who = phone_book(core);
        if (const auto* digest = registry::digest_of(subject.reference)) facts_.digest = *digest;
        else facts_.tag = std::get<std::string>(subject.reference);
        for (const NodeId& owner : core.repo().owners(subject.repository)) facts_.owners.push_back(facts_.who(owner));
        if (const auto* failed = core.failed_write(subject.repository)) {
            facts_.failed_write = failed->why;
            facts_.failed_write_ago = core.now() - failed->at;
        }
        if (const auto* refused = core.refused_by_registry(subject.repository)) {
            facts_.refused = refused->why;
            facts_.refused_ago = core.now() - refused->at;
        }
    }

    void start() {
        if (facts_.tag.empty()) return rows_of_digest();
        row(repo::tag_key(facts_.tag), [self = shared_from_this()](const std::optional<repo::Row>& tag) {
            if (!tag) return self->look_around();
            self->facts_.tag_row = facts_of(*tag);
            const auto value = repo::TagValue::decode(tag->value);
            if (tag->tombstone || !value) return self->look_around();
            self->facts_.digest = value->manifest;
            self->rows_of_digest();
        });
    }

  private:
    using OnRow = std::function<void(const std::optional<repo::Row>&)>;

    /// `then` is not called when the owners do not answer: that ends the walk over rows.
    void row(std::string key, OnRow then) {
        core_.read_rows(repository_, repo::Query::one_even_deleted(std::move(key)),
                        [self = shared_from_this(), then = std::move(then)](Result<std::vector<repo::Row>> rows, bool) {
                            if (!rows) {
                                self->facts_.unanswered = rows.error().what;
                                return self->ask_for_bytes();
                            }
                            then(rows->empty() ? std::nullopt : std::optional(rows->front()));
                        });
    }

    void rows_of_digest() {
        row(repo::manifest_key(*facts_.digest), [self = shared_from_this()](const std::optional<repo::Row>& manifest) {
            if (manifest) {
                self->facts_.manifest_row = facts_of(*manifest);
                if (const auto value = repo::ManifestValue::decode(manifest->value); value && !manifest->tombstone) {
                    self->media_type_ = value->media_type;
                    self->facts_.row_size = value->size;
                }
            }
            if (self->media_type_ || !self->facts_.tag.empty()) return self->ask_for_bytes();
            self->row(repo::blob_key(*self->facts_.digest), [self](const std::optional<repo::Row>& blob) {
                if (blob) {
                    self->facts_.blob_row = facts_of(*blob);
                    const auto value = repo::BlobLinkValue::decode(blob->value);
                    if (value && !blob->tombstone) self->facts_.row_size = value->size;
                    if (!blob->tombstone) self->facts_.manifest_row = {};  // what was a manifest once is a blob now
                    return self->ask_for_bytes();
                }
                self->look_around();
            });
        });
    }

    /// It is not there: what is?
    void look_around() {
        core_.read_rows(repository_, repo::Query::prefix("", "", 1),
                        [self = shared_from_this()](Result<std::vector<repo::Row>> rows, bool) {
                            self->facts_.any_rows = rows && !repo::is_empty(*rows);
                            self->list_tags();
                        });
    }
    void list_tags() {
        core_.read_rows(repository_,
                        repo::Query::prefix(std::string(repo::kTagPrefix), "", ReferenceFacts::kTagsMax),
                        [self = shared_from_this()](const Result<std::vector<repo::Row>>& rows, bool) {
                            if (rows) {
                                for (const auto& tag : *rows) {
                                    self->facts_.tags.emplace_back(repo::tag_of(tag.key).value_or(""));
                                }
                            }
                            self->ask_for_bytes();
                        });
    }

    void ask_for_bytes() {
        if (!facts_.digest) return finish();
        core_.ask_directory(*facts_.digest, [self = shared_from_this()](const Result<directory::Found>& found) {
            self->found_ = found;
            self->read_manifest();
        });
    }

    [[nodiscard]] bool can_be_had() const {
        if (core_.store().find(*facts_.digest)) return true;
        return *found_ && std::ranges::any_of((*found_)->holders, [&](const directory::Holder& holder) {
            return holder.kind != directory::HolderKind::partial && facts_.who(holder.node).reachable();
        });
    }

    void read_manifest() {
        if (!media_type_) return finish();
        if (!can_be_had()) {
            facts_.manifest_unread = "no member that can be reached has it";
            return finish();
        }
        core_.downloads().read_small(*facts_.digest, facts_.row_size, [self = shared_from_this()](Result<Bytes> bytes) {
            if (bytes) return self->look_at_parts(*bytes);
            self->facts_.manifest_unread = describe(bytes.error());
            self->finish();
        });
    }

    void look_at_parts(const Bytes& bytes) {
        const auto manifest = registry::parse_manifest(bytes, *media_type_);
        if (!manifest) {
            facts_.manifest_unread = "its bytes are no manifest of type " + *media_type_;
            return finish();
        }
        open_ = 1;
        add_parts(*manifest);
        part_done();
    }

    void add_parts(const registry::Manifest& manifest) {
        const auto add = [this](const std::vector<registry::Descriptor>& parts, bool is_manifest, bool foreign) {
            for (const auto& part : parts) {
                if (facts_.parts.size() >= kPartsMax || !seen_.insert(part.digest).second) continue;
                const bool here = core_.store().find(part.digest).has_value();
                PartFacts& one = facts_.parts.emplace_back();
                one.digest = part.digest;
                one.size = part.size;
                one.manifest = is_manifest;
                one.foreign = foreign;
                one.here = here;
                one.coming = core_.transfer().downloading(part.digest);
                one.unlooked = facts_.parts.size() > kPartsAskedOf;
                if (one.unlooked) continue;
                if (!facts_.mirrored) ask_of_part(facts_.parts.size() - 1);
                if (is_manifest && here) look_into(part, facts_.parts.size() - 1);
            }
        };
        add(manifest.blobs, false, false);
        add(manifest.foreign, false, true);
        add(manifest.manifests, true, false);
    }

    void look_into(const registry::Descriptor& child, std::size_t i) {
        ++open_;
        const auto read = [self = shared_from_this(), type = child.media_type, i](const Result<Bytes>& bytes) {
            const auto manifest = registry::parse_manifest(bytes ? ByteView(*bytes) : ByteView(), type);
            self->facts_.parts[i].unlooked = !manifest;
            if (manifest) self->add_parts(*manifest);
            self->part_done();
        };
        core_.store().read_small(child.digest, store::Store::kSmallMax, read);
    }

    void ask_of_part(std::size_t i) {
        const PartFacts part = facts_.parts[i];
        ++open_;
        const auto key = part.manifest ? repo::manifest_key(part.digest) : repo::blob_key(part.digest);
        core_.read_rows(repository_, repo::Query::one_even_deleted(key),
                        [self = shared_from_this(), i](Result<std::vector<repo::Row>> rows, bool) {
                            PartFacts& one = self->facts_.parts[i];
                            if (!rows) one.row_error = rows.error().what;
                            else one.row = rows->empty() ? RowFacts{} : facts_of(rows->front());
                            self->part_done();
                        });
        if (part.here || part.coming) return;
        ++open_;
        core_.ask_directory(part.digest, [self = shared_from_this(), i](const Result<directory::Found>& found) {
            self->facts_.parts[i].found = found;
            self->part_done();
        });
    }
    void part_done() {
        if (--open_ == 0) finish();
    }

    void explain_coming(std::vector<Cause>& to) {
        std::size_t explained = 0;
        for (const PartFacts& part : facts_.parts) {
            if (!core_.transfer().downloading(part.digest)) continue;
            const BlobFacts blob = blob_facts(core_, part.digest, facts_.wall_ms);
            Causes of_part;
            why_coming(node_, blob, of_part);
            why_registry(blob, of_part);
            why_peers(blob, of_part);
            add_of_part(part.digest, std::move(of_part), to);
            if (++explained == kPartsExplained) return;
        }
    }

    void explain_failed(std::vector<Cause>& to) {
        std::size_t explained = 0;
        for (const PartFacts& part : facts_.parts) {
            if (part.here || core_.transfer().downloading(part.digest) || core_.trail(part.digest).empty()) continue;
            BlobFacts blob = blob_facts(core_, part.digest, facts_.wall_ms);
            blob.size_by_row = part.size;
            Causes of_part;
            why_registry(blob, of_part);
            // A failure that a later pull has made good says nothing of the image.
            const Event *failed = event_of(blob, Happened::pull_failed), *pulled = event_of(blob, Happened::pulled);
            if (failed != nullptr && (pulled == nullptr || pulled->at < failed->at)) why_failed(blob, of_part);
            if (of_part.all().empty()) continue;
            add_of_part(part.digest, std::move(of_part), to);
            if (++explained == kPartsExplained) return;
        }
    }

    /// Once: the limit is one for all.
    void explain_served(std::vector<Cause>& to) {
        const auto is_served = [this](const PartFacts& part) { return core_.transfer().serving(part.digest); };
        const auto part = std::ranges::find_if(facts_.parts, is_served);
        if (part == facts_.parts.end()) return;
        Causes of_part;
        why_upload_limit(node_, blob_facts(core_, part->digest, facts_.wall_ms), of_part);
        add_of_part(part->digest, std::move(of_part), to);
    }

    void finish() {
        WhyAnswer told{known(facts_), {}};
        Causes of_reference;
        why_reference(node_, facts_, of_reference);
        add_all(std::move(of_reference), told.causes);
        const bool linked = (facts_.manifest_row.there && !facts_.manifest_row.deleted) ||
                            (facts_.blob_row.there && !facts_.blob_row.deleted);
        if (facts_.digest) {
            BlobFacts blob = blob_facts(core_, *facts_.digest, facts_.wall_ms);
            blob.found = found_;
            blob.mirrored = blob.mirrored || facts_.mirrored;
            blob.size_by_row = facts_.row_size;
            // A digest that the repository does not have is unknown by that name, whoever holds the bytes.
            if (linked || known(blob)) {
                Causes of_blob;
                why_blob(node_, blob, of_blob);
                add_about(*facts_.digest, std::move(of_blob), told.causes);
            }
        }
        explain_coming(told.causes);
        explain_failed(told.causes);
        explain_served(told.causes);
        Causes of_node;
        why_node(node_, of_node);
        add_all(std::move(of_node), told.causes);
        answer_(std::move(told));
    }

    Core& core_;
    const NodeFacts node_;
    const std::string repository_;  // of the rows
    OnWhy answer_;
    ReferenceFacts facts_;
    std::optional<Result<directory::Found>> found_;
    std::optional<std::string> media_type_;  // of a manifest that the repository has
    std::set<Digest> seen_;                  // of the parts
    std::size_t open_ = 0;
};

}  // namespace

NodeFacts node_facts(const Core& core) {
    NodeFacts node;
    node.name = core.options().name;
    if (const auto ready = core.ready(); !ready) node.not_ready = ready.error().what;
    node.warnings = core.warnings();
    for (const Member& member : core.gossip().members()) {
        if (member.state == MemberState::left) continue;
        ++node.members;
        if (member.reachable()) {
            ++node.reachable;
        } else if (node.away.size() < NodeFacts::kAwayMax) {
            const std::string name = member.name.empty() ? member.id.brief() : member.name;
            node.away.push_back({member.id, name, member.state, core.now() - member.state_since});
        }
    }
    node.rows_refused = core.repo().stats().rows_refused;
    node.downloads = core.transfer().active_downloads();
    node.downloads_max = core.options().transfer_options.downloads_max;
    if (const auto& pacer = core.options().transfer_options.receiving) node.download_limit = pacer->rate();
    if (const auto& pacer = core.options().sending) node.upload_limit = pacer->rate();
    if (core.handoff().begun()) node.handoff_waits_for = core.handoff().progress().waits_for;
    return node;
}

Result<Subject> parse_subject(std::string_view text) {
    Subject subject;
    const auto at = text.rfind('@');
    const std::string_view digest = at == std::string_view::npos ? text : text.substr(at + 1);
    if (is_other_digest(digest)) {
        subject.unsupported = digest;
        return subject;
    }
    if (at == std::string_view::npos && (text.starts_with("sha256:") || text.starts_with("sha512:"))) {
        FR_TRY_ASSIGN(subject.reference, Digest::parse(text));
        return subject;
    }
    std::string_view path = text.substr(0, at);
    std::string_view tag = "latest";
    const auto slash = path.rfind('/');
    const auto colon = path.rfind(':');
    if (colon != std::string_view::npos && (slash == std::string_view::npos || colon > slash)) {
        tag = path.substr(colon + 1);
        path = path.substr(0, colon);
    }
    const auto name = registry::parse_name(path);
    if (!name) return fail(Errc::invalid_argument, name.error().message);
    const auto reference = registry::parse_reference(at == std::string_view::npos ? tag : digest);
    if (!reference) return fail(Errc::invalid_argument, reference.error().message);
    subject.registry = name->registry;
    subject.repository = name->repository;
    subject.reference = *reference;
    return subject;
}

void explain(Core& core, NodeFacts node, const Subject& subject, OnWhy answer) {
    if (!subject.unsupported.empty()) {
        Causes causes;
        causes.problem(cause::kUnsupportedDigest,
                       "This version knows blobs by sha256 and sha512, and " + subject.unsupported +
                           " is by another algorithm: a push under it is refused, and nobody has it.",
                       "Push with a client that uses sha256, which is what every client does by itself.");
        return answer({false, std::move(causes.all())});
    }
    if (subject.repository.empty()) return explain_blob(core, node, *registry::digest_of(subject.reference), answer);
    std::make_shared<ReferenceWalk>(core, std::move(node), subject, std::move(answer))->start();
}

}  // namespace fastreg::node
