// Garbage by hand: a look that begins now, and what the last one found.
#include <utility>

#include "node/admin/parts.h"

namespace fastreg::node {
namespace {

Json sum_of(const GcReport::Sum& sum) {
    return {{"blobs", sum.blobs}, {"bytes", sum.bytes}};
}

std::int64_t whole_seconds(Duration span) {
    return static_cast<std::int64_t>(seconds_of(span));
}

std::string_view state_of(const GcReport& report) {
    if (report.running) return "running";
    if (report.began == Instant{}) return "idle";
    return report.whole ? "done" : "not_whole";
}

}  // namespace

Json gc_summary(const Core& core) {
    const auto& report = core.gc().last();
    return {{"state", state_of(report)},
            {"why", report.why},
            {"grace_s", whole_seconds(core.gc().grace())},
            {"unlinked", core.gc().unlinked()},
            {"collected", sum_of(core.gc().collected())}};
}

Json Admin::gc_state() const {
    const auto& gc = core_.gc();
    const auto& report = gc.report();
    const Instant now = core_.now();
    Json items = Json::array();
    for (const auto& item : report.items) {
        Json due;
        if (item.what == GcItem::What::waits) {
            const Instant from = item.since ? *item.since : report.began;
            due = std::max<std::int64_t>(0, whole_seconds(from + gc.grace() - now));
        }
        items.push_back({{"digest", item.digest.str()},
                         {"size", item.size},
                         {"what", name_of(item.what)},
                         {"unlinked_s", item.since ? Json(whole_seconds(now - *item.since)) : Json()},
                         {"due_s", std::move(due)}});
    }
    return {{"state", state_of(report)},
            {"dry_run", report.dry_run},
            {"why", report.why},
            {"grace_s", whole_seconds(gc.grace())},
            {"asked", report.asked},
            {"answered", report.answered},
            {"kept", sum_of(report.kept)},
            {"linked", sum_of(report.linked)},
            {"collected", sum_of(report.collected)},
            {"waits", sum_of(report.waits)},
            {"wanted", sum_of(report.wanted)},
            {"pinned", sum_of(report.pinned)},
            {"to_collect", report.to_collect},
            {"since_start", sum_of(gc.collected())},
            {"items", std::move(items)}};
}

void Admin::gc(const std::string& body, const OnAdminAnswer& answer) {
    const Json json = Json::parse(body.empty() ? "{}" : body, nullptr, false);
    const Json dry = has_only(json, "dry_run") ? json.value("dry_run", Json(false)) : Json();
    if (!dry.is_boolean()) {
        return answer(error_answer(400, "invalid_argument", "send {\"dry_run\": true}, or nothing"));
    }
    if (const auto begun = core_.gc().begin(dry.get<bool>()); !begun) {
        return answer(error_answer(409, name_of(begun.error().code), describe(begun.error())));
    }
    core_.drain();
    answer(json_answer(gc_state(), 202));
}

}  // namespace fastreg::node
