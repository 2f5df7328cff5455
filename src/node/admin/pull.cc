// `fastreg pull` over the admin interface: brings an image to nodes, and says how far they are.
#include <algorithm>
#include <charconv>

#include "base/clock.h"
#include "node/admin/parts.h"
#include "node/why/collect.h"

namespace fastreg::node {
namespace {

constexpr std::size_t kFailedTold = 100;
constexpr std::size_t kAwayTold = 100;
constexpr std::size_t kSlowestTold = 5;

Json named(const NodeId& id, const std::string& name) {
    return {{"node_id", id.str()}, {"name", name}};
}

Json away_of(const Preheat::Run& run) {
    Json away = Json::array();
    for (const auto& [id, name] : run.away) {
        if (away.size() == kAwayTold) break;
        away.push_back(named(id, name));
    }
    return away;
}

std::string_view state_of(const Preheat::Run& run, std::size_t failed) {
    if (run.stopped) return "stopped";
    if (run.ended == Instant::never()) return "running";
    return failed == 0 ? "done" : "partly";
}

Json as_json(const Preheat::Run& run, Instant now) {
    std::size_t done = 0, failed = 0, at_work = 0, waiting = 0;
    std::uint64_t size = 0, blobs = 0;  // of the image: whoever knows most of it
    Json failures = Json::array();
    double last_ends_in = 0;  // seconds
    for (const auto& [id, state] : run.nodes) {
        size = std::max(size, state.report.bytes);
        blobs = std::max(blobs, state.report.blobs);
        if (state.report.state == wire::PullState::done) {
            ++done;
        } else if (state.report.state == wire::PullState::failed) {
            if (++failed > kFailedTold) continue;
            failures.push_back(named(id, state.name));
            failures.back()["why"] = state.report.text;
        } else if (state.told) {
            ++at_work;
            last_ends_in = std::max(last_ends_in, state.progress.seconds_for(state.report.bytes_left));
        } else {
            ++waiting;
        }
    }
    Json slowest = Json::array();
    for (const NodeId& id : run.slowest(kSlowestTold)) {
        const Preheat::NodeState& state = run.nodes.at(id);
        slowest.push_back(named(id, state.name));
        slowest.back()["bytes"] = state.report.bytes;
        slowest.back()["bytes_left"] = state.report.bytes_left;
        if (!state.report.text.empty()) slowest.back()["why"] = state.report.text;
    }
    const std::uint64_t all = size * (run.nodes.size() - failed);
    const std::uint64_t left = all - std::min(all, run.bytes_here);
    const bool running = run.ended == Instant::never();
    const bool known = running && run.bytes_per_second >= 1;
    return {{"id", run.id},
            {"name", run.name},
            {"digest", run.digest.str()},
            {"state", state_of(run, failed)},
            {"nodes",
             {{"all", run.nodes.size()},
              {"done", done},
              {"failed", failed},
              {"running", at_work},
              {"waiting", waiting},
              {"away", run.away.size()}}},
            {"blobs", blobs},
            {"size", size},
            {"bytes", all},
            {"bytes_left", left},
            {"bytes_per_second", static_cast<std::uint64_t>(run.bytes_per_second)},
            {"left_s", known ? Json(std::max(static_cast<double>(left) / run.bytes_per_second, last_ends_in)) : Json()},
            {"took_s", seconds_of((running ? now : run.ended) - run.began)},
            {"slowest", std::move(slowest)},
            {"away", away_of(run)},
            {"failed", std::move(failures)}};
}

int status_of(const Error& error) {
    switch (error.code) {
        case Errc::invalid_argument:
        case Errc::too_large: return 400;
        case Errc::not_found: return 404;
        case Errc::busy: return 409;
        default: return 503;
    }
}

}  // namespace

void Admin::pull(const std::string& body, OnAdminAnswer answer) {
    const Json json = Json::parse(body, nullptr, false);
    if (json.is_object() && json.contains("stop") && json["stop"].is_number_unsigned()) {
        const auto id = json["stop"].get<std::uint64_t>();
        facts_.preheat->stop(id);
        const auto* run = facts_.preheat->find(id);
        if (run == nullptr) {
            return answer(error_answer(404, "not_found",
                                       "this node knows no pull of that number; to end one that it began before "
                                       "a restart, give the same command again, and stop that"));
        }
        return answer(json_answer(as_json(*run, core_.now())));
    }
    const auto text = [&](const char* key) {
        const Json value = json.is_object() ? json.value(key, Json("")) : Json();
        return value.is_string() ? std::optional(value.get<std::string>()) : std::nullopt;
    };
    const auto ref = text("ref"), nodes = text("nodes"), platform = text("platform");
    if (!ref || ref->empty() || !nodes || !platform) {
        return answer(error_answer(400, "invalid_argument",
                                   R"(send {"ref": "REPOSITORY:TAG", "nodes": "all"}, or {"stop": ID})"));
    }
    const auto subject = parse_subject(*ref);
    if (!subject) return answer(error_answer(400, "invalid_argument", subject.error().what));
    if (subject->repository.empty()) {
        return answer(error_answer(400, "invalid_argument",
                                   "a digest alone names no image; write REPOSITORY@DIGEST or REPOSITORY:TAG"));
    }
    registry::Name name{subject->registry, subject->repository, {}};
    // As behind `docker pull`, where a node's own address stands in front of what the mesh has.
    const bool has_port = name.registry.contains(':');
    if (has_port && facts_.mirrored && !facts_.mirrored(name)) name.registry.clear();
    facts_.preheat->begin({name, subject->reference, *nodes, *platform},
                          [this, answer = std::move(answer)](const Result<std::uint64_t>& id) {
                              if (!id) {
                                  return answer(error_answer(status_of(id.error()), name_of(id.error().code),
                                                             describe_outside(id.error())));
                              }
                              answer(json_answer(as_json(*facts_.preheat->find(*id), core_.now()), 202));
                          });
}

void Admin::pull_state(const http::Request& request, const OnAdminAnswer& answer) {
    const auto text = request.query_value("id").value_or("");
    std::uint64_t id = 0;
    std::from_chars(text.data(), text.data() + text.size(), id);
    const auto* run = facts_.preheat->watch(id);
    if (run == nullptr) {
        return answer(error_answer(404, "not_found",
                                   "this node brings no such image to others; ask with the ?id= of POST /v1/pull"));
    }
    answer(json_answer(as_json(*run, core_.now())));
}

}  // namespace fastreg::node
