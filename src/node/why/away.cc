// Of a blob that is neither here nor on its way: who has it, what became of the copy here, what stands in the way.
#include <algorithm>

#include "base/bytes.h"
#include "base/grid.h"
#include "node/why/parts.h"

namespace fastreg::node {
namespace {

void why_holders(const BlobFacts& blob, Causes& causes) {
    const directory::Found& found = **blob.found;
    std::vector<std::string> there, away, ids;
    auto holders = found.holders;
    holders.insert(holders.end(), blob.away.begin(), blob.away.end());
    for (const auto& holder : holders) {
        const KnownNode node = blob.who(holder.node);
        const bool home = holder.kind == directory::HolderKind::home;
        const bool part = holder.kind == directory::HolderKind::partial;
        (node.reachable() ? there : away)
            .push_back(node_in_words(node) + (home ? " (home)" : part ? " (in part)" : ""));
        ids.push_back(holder.node.str());
    }
    if (!there.empty()) {
        causes.plain(cause::kElsewhere, "It is not here. " + listed(there) +
                                            (there.size() == 1 ? " has it" : " have it") +
                                            "; it is fetched from there when a client asks this node for it.")
            .with("holders", ids);
    } else if (!away.empty()) {
        causes.problem(cause::kHoldersAway,
                       "It is not here, and all that had it, as this node last heard, are out of reach: " +
                           listed(away) + ".",
                       "Start those nodes, or mend the network to them: `fastreg peers`.")
            .with("holders", ids);
    } else if (found.authoritative && blob.mirrored) {
        causes.plain(cause::kNobody,
                     "It is not here, and no member that can be reached is known to have it; it is mirrored.",
                     std::string(kPullFromRegistry));
    } else if (found.authoritative) {
        causes.problem(cause::kNobody,
                       "It is not here, and no member that can be reached is known to have it.",
                       "`fastreg peers`: start a node that had it and is away; if there is none, push it again.");
    } else {
        causes.problem(cause::kDirectoryCopying,
                       "It is not here, and who has it is not known yet: the members that keep this part of the "
                       "directory are still copying it, after one came or went.",
                       "Ask again in some seconds.");
    }
}

void why_gone_or_damaged(const BlobFacts& blob, Causes& causes) {
    for (const Event& event : blob.trail) {
        const std::string when = moment(event.wall_ms, blob.wall_ms) + often(event);
        if (event.what == Happened::evicted) {
            causes.plain(cause::kEvicted, "The cached copy here made room for others on " + when +
                                              "; the store holds " + human_bytes(blob.store_used) + " of " +
                                              human_bytes(blob.store_capacity) + " now.",
                         "Nothing, if this is rare; by the hour: raise `store.max-bytes`, or `fastreg pin` what must "
                         "stay.")
                .with("at_ms", event.wall_ms)
                .with("bytes", event.bytes)
                .with("times", event.times);
        } else if (event.what == Happened::collected) {
            causes.plain(cause::kCollected, "The copy here was collected as garbage on " + when +
                                                ": no repository linked it, seen twice `gc-grace` apart.",
                         "Push it again where it is wanted.")
                .with("at_ms", event.wall_ms)
                .with("bytes", event.bytes);
        } else if (const Damage* damage = damage_of(event.what)) {
            causes.problem(damage->code, "The copy here was withdrawn on " + when + ", since " +
                                             std::string(damage->words) + ". It is not served any more.",
                           "Look at `smartctl -a` and `dmesg` here, and run `fastreg verify`.")
                .with("at_ms", event.wall_ms)
                .with("bytes", event.bytes)
                .with("times", event.times);
        }
    }
}

void why_no_room(const BlobFacts& blob, const Event& failed, std::optional<std::uint64_t> size, Causes& causes) {
    causes.problem(cause::kNoRoom,
                   "It could not be kept here for lack of room, on " + moment(failed.wall_ms, blob.wall_ms) +
                       often(failed) + ": " + failed.text + ". The store has " + human_bytes(blob.store_used) +
                       " of " + human_bytes(blob.store_capacity) + " in use" +
                       (size ? ", and it takes " + human_bytes(*size) : "") + ".",
                   "Raise `store.max-bytes`, lower `store.min-free` (SIGHUP puts both into effect), or free space on "
                   "that file system; homes, pushes and pins make no room.")
        .with("at_ms", failed.wall_ms)
        .with("used_bytes", blob.store_used)
        .with("capacity_bytes", blob.store_capacity)
        .with("times", failed.times);
}

}  // namespace

void why_failed(const BlobFacts& blob, Causes& causes) {
    const Event* failed = event_of(blob, Happened::pull_failed);
    if (failed == nullptr) return;
    const bool told = blob.found && *blob.found;
    const auto size = blob.partial ? std::optional(blob.partial->size) : told ? (*blob.found)->size : blob.size_by_row;
    if (failed->code == Errc::no_space) return why_no_room(blob, *failed, size, causes);
    causes.problem(cause::kPullFailed,
                   "The last pull of it failed on " + moment(failed->wall_ms, blob.wall_ms) + often(*failed) + ": " +
                       failed->text + (failed->said.empty() ? "" : ": " + failed->said) + ".",
                   failed->code == Errc::busy
                       ? "A limit was met: pull again in a moment. Of `Too many open files`: raise the limit of open "
                         "files (`LimitNOFILE=`, `ulimit -n`)."
                       : "Mend what it names, and pull again: what arrived is kept for an hour.")
        .with("at_ms", failed->wall_ms)
        .with("error", std::string(name_of(failed->code)))
        .with("said", failed->said)
        .with("times", failed->times);
}

void why_registry(const BlobFacts& blob, Causes& causes) {
    const Event* failed = event_of(blob, Happened::registry_failed);
    if (failed == nullptr || blob.info || blob.finishing) return;
    const Event* pulled = event_of(blob, Happened::pulled);
    const Instant came = blob.download ? blob.download->last_chunk : Instant::never();
    if ((pulled != nullptr && pulled->at >= failed->at) || (came != Instant::never() && came > failed->at)) return;
    causes.problem(cause::kRegistryFailed,
                   "Fetching it from its registry " + failed->said + " failed on " +
                       moment(failed->wall_ms, blob.wall_ms) + often(*failed) + ": " + failed->text + ".",
                   "Reach that registry from this node (`curl -I`, a proxy, a firewall), or have the blob mended "
                   "there; then pull again.")
        .with("at_ms", failed->wall_ms)
        .with("registry", failed->said)
        .with("error", std::string(name_of(failed->code)))
        .with("times", failed->times);
}

void why_gone(const BlobFacts& blob, Causes& causes) {
    why_gone_or_damaged(blob, causes);
    why_failed(blob, causes);
}

void why_away(const NodeFacts&, const BlobFacts& blob, Causes& causes) {
    if (blob.found && *blob.found) {
        why_holders(blob, causes);
    } else if (blob.found) {
        causes.problem(cause::kDirectorySilent,
                       "It is not here, and nobody can say who has it: " + blob.found->error().what + ".",
                       "`fastreg peers`: start, or reach, the members that it names.");
    }
    if (blob.partial) {
        const auto have = blob.partial->map.set_count();
        const auto chunks = ChunkGrid(blob.partial->size).count();
        causes.plain(cause::kPartLeft, std::to_string(have) + " of " + count_of(chunks, "chunk") +
                                           " are here from a pull that ended early; the next pull goes on from them. "
                                           "They go after an hour, or when room is short.")
            .with("have", std::uint64_t{have})
            .with("chunks", std::uint64_t{chunks});
    }
    const auto row = blob.size_by_row;
    const auto said = blob.found && *blob.found ? (*blob.found)->size : std::nullopt;
    if (row && said && *row != *said) {
        causes.problem(cause::kSizesDiffer,
                       "The repository says that it has " + std::to_string(*row) + " bytes, and its holders say " +
                           std::to_string(*said) + ": a pull believes the repository, and blames the others.",
                       "`fastreg blob` shows who claims to hold it: `fastreg verify` there.")
            .with("size", *row)
            .with("claimed", *said);
    }
}

}  // namespace fastreg::node
