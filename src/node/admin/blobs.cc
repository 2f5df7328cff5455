// What a node tells of its blobs, and does with them by hand: a list, one of them, pins, a verification of all.
#include <algorithm>
#include <charconv>
#include <functional>
#include <tuple>

#include "base/log.h"
#include "node/admin/parts.h"

namespace fastreg::node {
namespace {

/// What an earlier pull left of a blob that nobody fetches now.
std::optional<store::PartialInfo> partial_of(const store::Store& store, const Digest& digest) {
    for (const auto& partial : store.partials()) {
        if (partial.digest == digest) return partial;
    }
    return std::nullopt;
}

/// Who sent it: remembered in this run only.
Json sources_of(Core& core, const Digest& digest, const std::optional<store::BlobInfo>& info,
                const std::optional<transfer::BlobStatus>& live) {
    const auto* shares = core.downloads().sources(digest);
    if (live) shares = &live->sources;
    Json sources = Json::array();
    if (shares != nullptr) {
        // A watch has room for the first few.
        std::vector<transfer::SourceShare> largest_first = *shares;
        std::ranges::stable_sort(largest_first, std::greater<>(), &transfer::SourceShare::bytes);
        for (const auto& share : largest_first) {
            const Member* member = core.gossip().find(share.node);
            // A node's own share is what it fetched from a registry.
            const bool upstream = share.node == core.gossip().self().id;
            sources.push_back({{"node_id", upstream ? "upstream" : share.node.str()},
                               {"name", member != nullptr && !upstream ? member->name : std::string()},
                               {"transport", upstream ? "http" : name_of(share.road)},
                               {"chunks", share.chunks},
                               {"bytes", share.bytes}});
        }
    } else if (info) {
        const bool pushed = info->pushed;
        sources.push_back({{"node_id", pushed ? "client" : "unknown"},
                           {"transport", pushed ? Json("http") : Json()},
                           {"chunks", ChunkGrid(info->size).count()},
                           {"bytes", info->size}});
    }
    return sources;
}

/// Those that have told this node of chunks: of a large swarm the directory's sample has few of them.
void add_neighbours(const transfer::BlobStatus& live, std::vector<directory::Holder>& holders) {
    for (const auto& [node, chunks] : live.neighbours) {
        if (chunks == 0 || std::ranges::count(holders, node, &directory::Holder::node) > 0) continue;
        const bool all = live.size && chunks == ChunkGrid(*live.size).count();
        holders.push_back({node, all ? directory::HolderKind::cache : directory::HolderKind::partial});
    }
}

}  // namespace

void Admin::blobs(const http::Request& request, const OnAdminAnswer& answer) {
    std::size_t limit = 1000;
    if (const auto text = request.query_value("limit")) {
        const auto read = std::from_chars(text->data(), text->data() + text->size(), limit);
        const bool whole = read.ec == std::errc{} && read.ptr == text->data() + text->size();
        if (!whole || limit < 1 || limit > 1000) {
            return answer(error_answer(400, "out_of_range", "limit must be a whole number from 1 to 1000"));
        }
    }
    const std::string_view text = request.query_value("after").value_or("");
    const Result<Digest> after = Digest::parse(text);
    if (!text.empty() && !after) {
        return answer(error_answer(400, "invalid_argument", "after must be a digest, as \"next\" of the page before"));
    }
    struct Row {
        std::uint64_t size = 0, bytes = 0;
        bool complete = false, home = false, pinned = false;
    };
    std::map<Digest, Row> rows;  // of this page, and the first one behind it
    const auto add = [&](const Digest& digest, const Row& row) {
        if (after && digest <= *after) return;
        if (rows.size() > limit && digest > rows.rbegin()->first) return;
        rows[digest] = row;
        if (rows.size() > limit + 1) rows.erase(std::prev(rows.end()));
    };
    for (const auto& entry : core_.store().list()) {
        add(entry.digest, {entry.info.size, entry.info.size, true, entry.info.home, entry.info.pinned});
    }
    for (const auto& partial : core_.store().partials()) {
        const ChunkGrid grid(partial.size);
        add(partial.digest,
            {partial.size, std::min(partial.size, partial.map.set_count() * grid.chunk_size()), false, false});
    }
    Json list = Json::array();
    Json next;
    for (const auto& [digest, row] : rows) {
        if (list.size() == limit) {
            next = list.back()["digest"];
            break;
        }
        list.push_back({{"digest", digest.str()},
                        {"size", row.size},
                        {"complete", row.complete},
                        {"bytes", row.bytes},
                        {"home", row.home},
                        {"pinned", row.pinned},
                        {"pinned_as", pins_.names_of(digest)}});
    }
    answer(json_answer({{"blobs", std::move(list)}, {"next", std::move(next)}}));
}

void Admin::blob(const Digest& digest, OnAdminAnswer answer) {
    core_.ask_directory(digest, [this, digest, answer = std::move(answer)](const Result<directory::Found>& found) {
        std::vector<directory::Holder> holders = found ? found->holders : std::vector<directory::Holder>{};
        const auto info = core_.store().find(digest);
        const auto live = core_.transfer().status(digest);
        const auto rest = info || live ? std::nullopt : partial_of(core_.store(), digest);
        if (!info && !live && !rest && holders.empty()) {
            const std::string not_here = "this node does not have " + digest.str();
            if (found) return answer(error_answer(404, "not_found", not_here + ", and no member is known to have it"));
            return answer(error_answer(503, "unavailable",
                                       not_here + ", and who does is not known: " + describe(found.error())));
        }
        std::optional<std::uint64_t> size = found ? found->size : std::nullopt;
        if (rest) size = rest->size;
        if (live && live->size) size = live->size;
        if (info) size = info->size;
        const auto whole = size ? Json(ChunkGrid(*size).count()) : Json();
        const ChunkMap none;
        const ChunkMap& part = live ? live->chunks : rest ? rest->map : none;
        const auto named = [this](const NodeId& id) {
            const Member* member = core_.gossip().find(id);
            return member != nullptr ? member->name : std::string();
        };
        const bool sampled = holders.size() >= wire::kHoldersPerReplyMax;
        if (live) add_neighbours(*live, holders);
        // The directory shuffles them, and a watch would. Neighbours come first, then those that are still at it.
        std::ranges::sort(holders, {}, [&](const directory::Holder& holder) {
            const bool stranger = !live || !live->neighbours.contains(holder.node);
            return std::tuple(stranger, holder.kind != directory::HolderKind::partial, named(holder.node), holder.node);
        });
        Json who = Json::array();
        const NodeId self = core_.store().identity().node;
        if (info || live || rest) {
            who.push_back({{"node_id", self.str()},
                           {"name", core_.options().name},
                           {"complete", info.has_value()},
                           {"home", info && info->home},
                           {"chunks", info ? whole : Json(part.set_count())}});
        }
        for (const auto& holder : holders) {
            if (holder.node == self) continue;
            const bool complete = holder.kind != directory::HolderKind::partial;
            Json chunks = complete ? whole : Json();
            if (!complete && live) {
                const auto told = live->neighbours.find(holder.node);
                if (told != live->neighbours.end()) chunks = told->second;
            }
            who.push_back({{"node_id", holder.node.str()},
                           {"name", named(holder.node)},
                           {"complete", complete},
                           {"home", holder.kind == directory::HolderKind::home},
                           {"chunks", std::move(chunks)}});
        }
        const bool partly = !info && part.set_count() > 0;
        answer(json_answer({{"digest", digest.str()},
                   {"size", size ? Json(*size) : Json()},
                   {"chunk_size", size ? Json(ChunkGrid(*size).chunk_size()) : Json()},
                   {"chunks", whole},
                   {"complete", info.has_value()},
                   {"have", info ? whole : Json(part.set_count())},
                   {"map", partly ? Json(to_hex(part.to_bytes())) : Json()},
                   {"home", info && info->home},
                   {"pinned", info && info->pinned},
                   {"pinned_as", pins_.names_of(digest)},
                   {"holders", std::move(who)},
                   {"holders_sampled", sampled},
                   {"holders_unknown", found ? Json() : Json(describe(found.error()))},
                   {"sources", sources_of(core_, digest, info, live)}}));
    });
}

void Admin::verify(const std::string& body, const OnAdminAnswer& answer) {
    if (verify_ && verify_->running) {
        return answer(error_answer(409, "busy", "a verification is running; see its progress with fastreg verify"));
    }
    const Json json = Json::parse(body.empty() ? "{}" : body, nullptr, false);
    if (!has_only(json, "digest")) {
        return answer(error_answer(400, "invalid_argument", "send {\"digest\": \"sha256:...\"} or {}"));
    }
    const Json which = json.value("digest", Json());
    if (!which.is_null() && !which.is_string()) {
        return answer(error_answer(400, "invalid_argument", "digest must be a string, or null for every blob"));
    }
    auto verify = std::make_unique<Verify>();
    if (which.is_string()) {
        const auto digest = Digest::parse(which.get<std::string>());
        if (!digest) return answer(error_answer(400, "invalid_argument", digest.error().what));
        const auto info = core_.store().find(*digest);
        if (!info) return answer(error_answer(404, "not_found", "this node does not have " + digest->str()));
        verify->todo.push_back({*digest, *info});
    } else {
        verify->todo = core_.store().list();
    }
    for (const auto& entry : verify->todo) verify->bytes_total += entry.info.size;
    verify_ = std::move(verify);
    answer(AdminAnswer{202, "application/json", verify_state().body});
    verify_next();
}

void Admin::verify_next() {
    if (const std::string state = facts_.state(); state == "stopping" || state == "leaving") {
        verify_->running = false;
        return;
    }
    // Those that went meanwhile are passed over here: each would be answered at once, and be a call deeper.
    for (; verify_->next < verify_->todo.size(); ++verify_->next) {
        const auto& entry = verify_->todo[verify_->next];
        if (core_.store().find(entry.digest)) break;
        verify_->bytes += entry.info.size;
    }
    if (verify_->next == verify_->todo.size()) {
        verify_->running = false;
        log::info("store.verified", {{"blobs", verify_->todo.size()},
                                     {"bytes", verify_->bytes},
                                     {"bad", verify_->bad.size()}});
        return;
    }
    const auto entry = verify_->todo[verify_->next];
    core_.store().verify(entry.digest, [self = self_, entry](Result<store::VerifyReport> report) {
        if (*self == nullptr) return;
        Verify& verify = *(*self)->verify_;
        ++verify.next;
        verify.bytes += entry.info.size;
        if (report && !report->good) {
            verify.bad.push_back({{"digest", entry.digest.str()},
                                  {"problem", "its bytes hash to " + report->found.str()},
                                  {"damaged", true},
                                  {"healed", false}});
        } else if (!report && report.error().code != Errc::not_found) {
            const Errc code = report.error().code;
            verify.bad.push_back({{"digest", entry.digest.str()},
                                  {"problem", describe(report.error())},
                                  {"damaged", code == Errc::corrupt || code == Errc::io},  // else it was not read
                                  {"healed", false}});
        }
        (*self)->verify_next();
    });
}

AdminAnswer Admin::verify_state() const {
    if (!verify_) {
        return json_answer({{"state", "idle"}, {"checked", 0}, {"total", 0},
                   {"bytes", 0}, {"bytes_total", 0}, {"bad", Json::array()}});
    }
    Json bad = verify_->bad;
    for (auto& entry : bad) {
        const auto digest = Digest::parse(entry["digest"].get<std::string>());
        entry["healed"] = entry["damaged"].get<bool>() && digest && core_.store().find(*digest).has_value();
    }
    const bool through = verify_->next == verify_->todo.size();
    return json_answer({{"state", verify_->running ? "running" : through ? "done" : "stopped"},
               {"checked", verify_->next},
               {"total", verify_->todo.size()},
               {"bytes", verify_->bytes},
               {"bytes_total", verify_->bytes_total},
               {"bad", std::move(bad)}});
}

}  // namespace fastreg::node
