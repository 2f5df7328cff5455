// Of a blob that is whole here: since when, from whom, and how long it stays.
#include <algorithm>

#include "base/bytes.h"
#include "base/grid.h"
#include "node/why/parts.h"

namespace fastreg::node {
namespace {

/// "node1 (24 chunks, 3.0 MiB by tcp)" of each, those that sent most first.
std::vector<std::string> givers_in_words(const BlobFacts& blob) {
    auto shares = blob.sources;
    std::ranges::sort(shares, std::greater<>(), &transfer::SourceShare::bytes);
    std::vector<std::string> words;
    for (const auto& share : shares) {
        words.push_back(blob.who(share.node).name + " (" + count_of(share.chunks, "chunk") + ", " +
                        human_bytes(share.bytes) + " by " + std::string(name_of(share.road)) + ")");
    }
    return words;
}

std::vector<std::string> giver_ids(const BlobFacts& blob) {
    std::vector<std::string> ids;
    for (const auto& share : blob.sources) ids.push_back(share.node.str());
    return ids;
}

void why_from_whom(const BlobFacts& blob, Causes& causes) {
    const Event* pushed = event_of(blob, Happened::pushed);
    const Event* pulled = event_of(blob, Happened::pulled);
    if (pushed != nullptr) {
        causes.plain(cause::kPushed, "A client" + (pushed->text.empty() ? "" : " at " + pushed->text) +
                                         " pushed it here on " + moment(pushed->wall_ms, blob.wall_ms) + ".")
            .with("at_ms", pushed->wall_ms)
            .with("client", pushed->text);
    } else if (blob.info->pushed) {
        causes.plain(cause::kPushed,
                     "A client pushed it here before the last start of this node" +
                         (blob.kept ? ", on " + moment(blob.kept->since_ms, blob.wall_ms) : std::string()) + ".")
            .with("at_ms", blob.kept ? blob.kept->since_ms : 0);
    }
    const Event* fetched = blob.from_registry > 0 ? pulled : event_of(blob, Happened::mirrored);
    if (fetched != nullptr) {
        const std::uint64_t bytes = fetched == pulled ? blob.from_registry : fetched->bytes;
        const std::string part = bytes < blob.info->size ? human_bytes(bytes) + " of it" : "it";
        causes.plain(cause::kFetched, "This node fetched " + part + " from its registry on " +
                                          moment(fetched->wall_ms, blob.wall_ms) + ".")
            .with("at_ms", fetched->wall_ms)
            .with("bytes", bytes);
    }
    if (pulled != nullptr && !blob.sources.empty()) {
        causes.plain(cause::kPulled, "It came from " + listed(givers_in_words(blob)) + " on " +
                                         moment(pulled->wall_ms, blob.wall_ms) + ", in " +
                                         std::to_string(millis_of(pulled->took)) + " ms.")
            .with("at_ms", pulled->wall_ms)
            .with("took_ms", static_cast<std::uint64_t>(millis_of(pulled->took)))
            .with("from", giver_ids(blob));
    } else if (fetched == nullptr && pushed == nullptr && !blob.info->pushed) {
        causes.plain(cause::kSourceForgotten,
                     "Who sent it is not remembered: it came before the last start of this node, or very many others "
                     "came since.");
    }
}

void why_healed(const BlobFacts& blob, Causes& causes) {
    for (const Event& event : blob.trail) {
        const Damage* damage = damage_of(event.what);
        if (damage == nullptr) continue;
        causes.plain(cause::kHealed,
                     "The copy here was lost on " + moment(event.wall_ms, blob.wall_ms) + often(event) + ", since " +
                         std::string(damage->words) + "; this one came later.",
                     "Once is a bit; twice is a disk: look at `smartctl -a` and `dmesg`, and run `fastreg verify`.")
            .with("at_ms", event.wall_ms)
            .with("damage", std::string(damage->code))
            .with("times", event.times);
    }
}

void why_it_stays(const BlobFacts& blob, Causes& causes) {
    const store::BlobInfo& info = *blob.info;
    if (info.home) {
        causes.plain(cause::kHome, "This node is one of its homes" +
                                       (blob.kept ? ", since " + moment(blob.kept->since_ms, blob.wall_ms) : "") +
                                       (blob.unlinked ? ": but no repository has it any more, and unless one links it "
                                                        "again it goes as garbage, after `gc-grace`."
                                                      : ": the copy counts, and stays until another home has taken its "
                                                        "place."))
            .with("since_ms", blob.kept ? blob.kept->since_ms : 0);
    }
    if (info.pinned) {
        causes.plain(cause::kPinned, "It is pinned: it stays, whatever else needs room.",
                     "`fastreg unpin` lets it make room again.");
    }
    if (info.pushed && !info.home) {
        causes.plain(cause::kKeptPush,
                     "It was pushed through this node, so it makes no room for others, though this node is no home "
                     "of it.");
    }
    if (info.home || info.pinned || info.pushed) return;
    const auto full = blob.store_capacity == 0 ? 0 : blob.store_used * 100 / blob.store_capacity;
    causes.plain(cause::kCached, "It is a cached copy, which may make room for others: the store has " +
                                     human_bytes(blob.store_used) + " of " + human_bytes(blob.store_capacity) + " (" +
                                     std::to_string(full) + " %), copies go from " +
                                     human_bytes(blob.store_evicts_above) + " on, those used longest ago first, and " +
                                     count_of(blob.older_copies, "other") + " would go before this one.")
        .with("used_bytes", blob.store_used)
        .with("capacity_bytes", blob.store_capacity)
        .with("goes_above_bytes", blob.store_evicts_above)
        .with("go_first", static_cast<std::uint64_t>(blob.older_copies));
}

}  // namespace

const Damage* damage_of(Happened what) {
    static constexpr Damage kAll[] = {
        {Happened::bad_bytes, cause::kBadBytes, "its bytes had changed on the disk, or its file had another size"},
        {Happened::file_missing, cause::kFileMissing, "its file was gone"},
        {Happened::file_unreadable, cause::kFileUnreadable, "the disk could not read its file"},
        {Happened::sync_failed, cause::kSyncFailed, "the disk could not write it for good"},
    };
    const auto at = std::ranges::find(kAll, what, &Damage::what);
    return at == std::end(kAll) ? nullptr : at;
}

void why_here(const NodeFacts& node, const BlobFacts& blob, Causes& causes) {
    const store::BlobInfo& info = *blob.info;
    const auto chunks = ChunkGrid(info.size).count();
    causes.good(cause::kWhole, "It is here on " + node.name + ", whole: " + human_bytes(info.size) + " in " +
                                   count_of(chunks, "chunk") + ".")
        .with("size", info.size)
        .with("chunks", std::uint64_t{chunks});
    if (!info.verified) {
        causes.plain(cause::kUnverified,
                     "Its file was found at the start and nothing vouches for it: every byte is hashed before it is "
                     "first used.",
                     "Nothing; `fastreg verify` has it done now.");
    }
    why_from_whom(blob, causes);
    why_healed(blob, causes);
    why_it_stays(blob, causes);
    if (const Event* event = event_of(blob, Happened::handed_off); event != nullptr && !info.home) {
        causes.plain(cause::kHandedOff, "This node leaves, and handed it off on " +
                                            moment(event->wall_ms, blob.wall_ms) +
                                            ": others are its homes, the copy here counts no more.")
            .with("at_ms", event->wall_ms);
    }
    if (blob.readers > 0 || blob.serving) {
        causes.plain(cause::kInUse, (blob.readers > 0 ? "It is being read: " + count_of(blob.readers, "open file")
                                                       : std::string("It is being read")) +
                                        (blob.serving ? ", and chunks of it go to peers" : "") +
                                        ". It makes no room until they are done.")
            .with("readers", static_cast<std::uint64_t>(blob.readers))
            .with("serving_peers", blob.serving);
    }
    if (!info.synced) {
        causes.plain(cause::kUnsynced,
                     "It is not written through to the disk yet: a loss of power may take it, and the next start "
                     "would hash it anew.");
    }
    const bool known_size = blob.found && *blob.found && (*blob.found)->size;
    const auto said = known_size ? (*blob.found)->size : blob.size_by_row;
    if (said && *said != info.size) {
        causes.problem(cause::kSizesDiffer,
                       "It has " + std::to_string(info.size) + " bytes here, and others say " + std::to_string(*said) +
                           ": somebody is wrong, and a digest that holds is this node's.",
                       "`fastreg verify` here; then `fastreg blob` shows who else claims to hold it: verify there.")
            .with("size", info.size)
            .with("claimed", *said);
    }
}

}  // namespace fastreg::node
