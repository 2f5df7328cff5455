// Of a tag, or a digest in a repository: what its owners say, and what is missing of the image it names.
#include <algorithm>

#include "base/bytes.h"
#include "node/why/parts.h"
#include "repo/types.h"

namespace fastreg::node {
namespace {

constexpr std::size_t kPartsTold = 8;

std::string written(const RowFacts& row, const ReferenceFacts& reference) {
    return moment(row.wall_ms, reference.wall_ms) + " through " + node_in_words(reference.who(row.writer));
}

std::vector<std::string> owner_names(const ReferenceFacts& reference) {
    std::vector<std::string> names;
    for (const KnownNode& owner : reference.owners) names.push_back(node_in_words(owner));
    return names;
}

/// Nobody can push under a mirrored name.
std::string pull_or(const ReferenceFacts& reference, std::string push) {
    return reference.mirrored ? std::string(kPullFromRegistry) : std::move(push);
}

/// A sentence with a space in front, or nothing.
std::string last_refusal(const ReferenceFacts& reference) {
    if (!reference.refused) return {};
    return " Its registry failed " + span_in_words(reference.refused_ago) + " ago: " + *reference.refused + ".";
}

void why_nothing_of_it(const ReferenceFacts& reference, Causes& causes) {
    if (reference.refused) {
        causes.problem(cause::kRepositoryUnknown,
                       "No member has anything of " + reference.repository + ", and its registry did not give it " +
                           span_in_words(reference.refused_ago) + " ago: " + *reference.refused + ".",
                       "Reach that registry from this node (`curl -I`, a proxy, a firewall), or compare the name.")
            .with("owners", owner_names(reference));
        return;
    }
    if (reference.mirrored) {
        causes.plain(cause::kRepositoryUnknown,
                     "No member has anything of " + reference.repository + " yet, which is mirrored; whether its "
                     "registry has it was not asked.",
                     std::string(kPullFromRegistry))
            .with("owners", owner_names(reference));
        return;
    }
    causes.problem(cause::kRepositoryUnknown,
                   "No member knows a repository " + reference.repository + ": its owners " +
                       listed(owner_names(reference)) + " have nothing of that name, nor anything that was deleted "
                       "in the last 7 days.",
                   "Compare the name, letter by letter (`skopeo list-tags`, `/v2/_catalog` of every node); then push.")
        .with("owners", owner_names(reference));
}

void why_tag(const ReferenceFacts& reference, Causes& causes) {
    const std::string name = reference.repository + ":" + reference.tag;
    const RowFacts& row = reference.tag_row;
    if (row.there && row.deleted) {
        causes.problem(cause::kTagDeleted, name + " was deleted on " + written(row, reference) + ".",
                       pull_or(reference, "Push it again; the log of that node (`tag.deleted`) names the client."))
            .with("at_ms", row.wall_ms)
            .with("writer", row.writer.str());
    } else if (row.there) {
        causes.good(cause::kTagNames, name + " names " + reference.digest->str() + ", say its owners " +
                                          listed(owner_names(reference)) + "; set on " + written(row, reference) + ".")
            .with("manifest", reference.digest->str())
            .with("at_ms", row.wall_ms)
            .with("writer", row.writer.str())
            .with("owners", owner_names(reference));
    } else if (!reference.any_rows) {
        why_nothing_of_it(reference, causes);
    } else if (reference.mirrored) {
        causes.plain(cause::kTagUnknown,
                     "No member has the tag " + reference.tag + " of " + reference.repository + ", which is mirrored" +
                         (reference.tags.empty() ? "" : "; they have " + listed(reference.tags)) + "." +
                         last_refusal(reference),
                     std::string(kPullFromRegistry))
            .with("tags", reference.tags)
            .with("owners", owner_names(reference));
    } else {
        causes.problem(cause::kTagUnknown,
                       reference.repository + " has no tag " + reference.tag +
                           (reference.tags.empty() ? ", and no other" : "; it has " + listed(reference.tags)) + ".",
                       "Push it, or pull one of those there are.")
            .with("tags", reference.tags)
            .with("owners", owner_names(reference));
    }
}

/// A digest in a repository: linked, deleted, or not.
void why_link(const ReferenceFacts& reference, Causes& causes) {
    const bool manifest = reference.manifest_row.there;
    const RowFacts& row = manifest ? reference.manifest_row : reference.blob_row;
    const std::string what = reference.digest->brief();
    if (!reference.tag.empty()) {
        if (!reference.tag_row.there || reference.tag_row.deleted || (row.there && !row.deleted)) return;
        causes.problem(cause::kTagDangles,
                       reference.repository + ":" + reference.tag + " names " + what + ", and the repository " +
                           (row.there ? "had that manifest deleted on " + written(row, reference)
                                      : std::string("does not have that manifest")) + ".",
                       pull_or(reference, "Push the image again."));
    } else if (row.there && !row.deleted) {
        causes.good(cause::kLinked, reference.repository + " has it as a " + (manifest ? "manifest" : "blob") +
                                        (reference.row_size ? " of " + human_bytes(*reference.row_size) : "") +
                                        ", since " + written(row, reference) + ".")
            .with("kind", std::string(manifest ? "manifest" : "blob"))
            .with("at_ms", row.wall_ms)
            .with("writer", row.writer.str());
    } else if (row.there && row.writer == repo::kReleased) {
        causes.problem(cause::kLinkDeleted, what + " went from " + reference.repository + " with the last manifest "
                                                "that named it: it is answered 404 by that name.",
                       pull_or(reference, "Push it again; `manifest.deleted` in the logs names the client."));
    } else if (row.there) {
        causes.problem(cause::kLinkDeleted, what + " was deleted from " + reference.repository + " on " +
                                                written(row, reference) + ": it is answered 404 by that name.",
                       pull_or(reference, "Push it again; the log of that node (`blob.deleted`, `manifest.deleted`) "
                                          "names the client."))
            .with("at_ms", row.wall_ms)
            .with("writer", row.writer.str());
    } else if (!reference.any_rows) {
        why_nothing_of_it(reference, causes);
    } else if (reference.mirrored) {
        causes.plain(cause::kNotLinked,
                     "No member has " + what + " as a part of " + reference.repository + ", which is mirrored." +
                         last_refusal(reference),
                     std::string(kPullFromRegistry));
    } else {
        causes.problem(cause::kNotLinked,
                       reference.repository + " does not have " + what + ": it is answered 404 by that name, whoever "
                       "holds the bytes.",
                       "Push it to " + reference.repository + ", or mount it from the repository that has it.");
    }
}

std::string part_in_words(const PartFacts& part) {
    return (part.manifest ? "manifest " : "blob ") + part.digest.brief() + " (" + human_bytes(part.size) + ")";
}

/// What keeps a part that is not here from coming; empty: somebody has it.
std::string missing_because(const PartFacts& part, const ReferenceFacts& reference) {
    if (!part.found) return {};
    if (!*part.found) return "nobody can say who has it: " + part.found->error().what;
    std::vector<std::string> away;
    for (const auto& holder : (*part.found)->holders) {
        const KnownNode node = reference.who(holder.node);
        if (node.reachable() && holder.kind != directory::HolderKind::partial) return {};
        away.push_back(node_in_words(node));
    }
    return away.empty() ? "no member that can be reached is known to have it"
                        : "those that have it are out of reach, or have it in part: " + listed(away);
}

void why_elsewhere(const ReferenceFacts& reference, std::uint64_t elsewhere, std::uint64_t unlooked,
                   const std::string& of_all, Causes& causes) {
    const std::string from = reference.mirrored ? "other members or its registry" : "other members";
    std::string text = "Not here, and fetched from " + from + " when asked for: " + std::to_string(elsewhere) + of_all +
                       " that it names.";
    if (unlooked > 0) text += " Not looked into: " + std::to_string(unlooked) + " more.";
    text += last_refusal(reference);
    causes.plain(cause::kPartsElsewhere, text).with("elsewhere", elsewhere).with("unlooked", unlooked);
}

void why_parts(const ReferenceFacts& reference, Causes& causes) {
    std::size_t here = 0, coming = 0, elsewhere = 0, unlooked = 0, wanted = 0, told = 0;
    std::uint64_t bytes = 0;
    std::vector<std::string> first_coming;
    for (const PartFacts& part : reference.parts) {
        if (part.foreign) continue;
        ++wanted;
        bytes += part.size;
        if (part.row && (!part.row->there || part.row->deleted) && ++told <= kPartsTold) {
            causes.problem(cause::kPartNotLinked,
                           reference.repository + " does not have the " + part_in_words(part) + " of the image" +
                               (part.row->deleted ? ": it was deleted on " + written(*part.row, reference)
                                                  : std::string()) + ". A pull of it is answered 404.",
                           "Push the image again: only what is missing is sent.")
                .with("part", part.digest.str());
        }
        if (part.here && !(part.manifest && part.unlooked)) {
            ++here;
        } else if (part.coming) {
            if (++coming <= kPartsTold) first_coming.push_back(part.digest.str());
        } else if (part.unlooked) {
            ++unlooked;
        } else if (const auto missing = missing_because(part, reference); missing.empty()) {
            ++elsewhere;
        } else if (++told <= kPartsTold) {
            causes.problem(cause::kPartMissing,
                           "The " + part_in_words(part) + " of the image cannot be had: " + missing + ".",
                           "`fastreg why` with its digest tells more; push the image again if no node has it.")
                .with("part", part.digest.str())
                .with("why", missing);
        }
    }
    const std::string of_all = " of " + count_of(wanted, "part");
    if (here == wanted) {
        causes.good(cause::kImageWhole, "All " + count_of(wanted, "part") + " that it names are here (" +
                                            human_bytes(bytes) + ").")
            .with("parts", static_cast<std::uint64_t>(wanted));
    }
    if (coming > 0) {
        causes.plain(cause::kPartsComing, "On the way here: " + std::to_string(coming) + of_all + " that it names.",
                     "`fastreg why` with a digest tells more: " + listed(first_coming) + ".")
            .with("coming", static_cast<std::uint64_t>(coming))
            .with("digests", first_coming);
    }
    if (elsewhere + unlooked > 0) why_elsewhere(reference, elsewhere, unlooked, of_all, causes);
}

void why_preheats(const NodeFacts& node, const Digest& image, Causes& causes) {
    for (const PreheatFacts& run : node.preheats) {
        if (std::ranges::count(run.manifests, image) == 0) continue;
        const std::string slowest = run.slowest.empty() ? "" : "; most is left for " + listed(run.slowest);
        causes.plain(cause::kPreheatRuns,
                     "This node brings it to " + count_of(run.nodes, "node") + ", and waits for " +
                         std::to_string(run.open) + slowest + ".",
                     "`fastreg why` on those nodes tells what holds them back; `fastreg pull --stop " +
                         std::to_string(run.id) + "` ends it.")
            .with("id", run.id)
            .with("slowest", run.slowest);
    }
}

}  // namespace

void why_reference(const NodeFacts& node, const ReferenceFacts& reference, Causes& causes) {
    if (reference.unanswered) {
        causes.problem(cause::kOwnersSilent,
                       "What is true of " + reference.repository + " cannot be told: " + *reference.unanswered +
                           ". Clients are answered 503, except for a digest that one owner knows.",
                       "`fastreg peers`: start, or reach, the nodes that it names.")
            .with("owners", owner_names(reference));
    } else {
        if (!reference.tag.empty()) why_tag(reference, causes);
        if (reference.digest) why_link(reference, causes);
    }
    if (reference.failed_write) {
        causes.problem(cause::kChangeFailed,
                       "The last change of " + reference.repository + " through " + node.name + " failed " +
                           span_in_words(reference.failed_write_ago) + " ago: " + *reference.failed_write + ".",
                       "Mend what it names, and push again: nothing was undone.")
            .with("ago_s", static_cast<std::uint64_t>(reference.failed_write_ago / 1s));
    }
    if (reference.manifest_unread) {
        causes.problem(cause::kManifestUnread,
                       "Its manifest cannot be read, so which blobs it needs is not known: " +
                           *reference.manifest_unread + ".",
                       "`fastreg why` with the digest of the manifest tells more.");
    } else if (!reference.parts.empty()) {
        why_parts(reference, causes);
    }
    if (reference.digest) why_preheats(node, *reference.digest, causes);
}

}  // namespace fastreg::node
