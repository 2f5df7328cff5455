// `fastreg why` over the admin interface: what is asked about, and its causes as JSON.
#include <algorithm>

#include "node/admin/parts.h"
#include "node/why/codes.h"
#include "node/why/collect.h"

namespace fastreg::node {
namespace {

std::string_view weight_in_words(Cause::Weight weight) {
    switch (weight) {
        case Cause::Weight::good: return "good";
        case Cause::Weight::plain: return "plain";
        case Cause::Weight::problem: break;
    }
    return "problem";
}

Json as_json(const Cause& cause) {
    Json json{{"cause", cause.code}, {"weight", weight_in_words(cause.weight)}, {"text", cause.text}};
    json["do"] = cause.act.empty() ? Json() : Json(cause.act);
    for (const auto& [name, value] : cause.facts) {
        std::visit([&json, &key = name](const auto& fact) { json[key] = fact; }, value);
    }
    return json;
}

std::vector<PreheatFacts> preheats_of(const Preheat& preheat) {
    constexpr std::size_t kSlowestNamed = 3;
    std::vector<PreheatFacts> all;
    for (const Preheat::Run& run : preheat.runs()) {
        if (run.ended != Instant::never()) continue;
        PreheatFacts facts{run.id, run.manifests, run.nodes.size(), 0, {}};
        facts.manifests.push_back(run.digest);
        for (const auto& [id, state] : run.nodes) facts.open += state.over() ? 0 : 1;
        for (const NodeId& id : run.slowest(kSlowestNamed)) facts.slowest.push_back(run.nodes.at(id).name);
        all.push_back(std::move(facts));
    }
    return all;
}

/// The first of these that anybody knows, or else the last one.
void explain_one(Core& core, const NodeFacts& node, std::vector<Subject> places, const OnWhy& tell) {
    const Subject first = places.front();
    places.erase(places.begin());
    if (places.empty()) return explain(core, node, first, tell);
    explain(core, node, first, [&core, node, places, tell](const WhyAnswer& told) {
        const bool unknown = std::ranges::count(told.causes, cause::kRepositoryUnknown, &Cause::code) > 0;
        unknown ? explain_one(core, node, places, tell) : tell(told);
    });
}

}  // namespace

std::optional<Subject> Admin::rows_of(const Subject& subject, const std::string& registry) const {
    if (!facts_.mirrored || subject.repository.empty()) return std::nullopt;
    const auto rows = facts_.mirrored({registry, subject.repository, {}});
    if (!rows) return std::nullopt;
    Subject there = subject;
    there.repository = *rows;
    there.mirrored = true;
    return there;
}

void Admin::why(const http::Request& request, OnAdminAnswer answer) {
    const auto about = request.query_value("about");
    if (!about) {
        return answer(error_answer(400, "invalid_argument", "ask with ?about=DIGEST, NAME:TAG or NAME@DIGEST"));
    }
    const auto subject = parse_subject(*about);
    if (!subject) return answer(error_answer(400, "invalid_argument", subject.error().what));
    NodeFacts node = node_facts(core_);
    node.state = facts_.state();
    node.preheats = preheats_of(*facts_.preheat);
    if (const auto pool = mesh_.receive_pool()) {
        node.blocks = pool->count();
        node.blocks_free = pool->free_count();
    }
    const OnWhy tell = [text = std::string(*about), answer = std::move(answer)](const WhyAnswer& told) {
        Json causes = Json::array();
        for (const Cause& cause : told.causes) causes.push_back(as_json(cause));
        answer(json_answer({{"about", text}, {"known", told.known}, {"causes", std::move(causes)}}));
    };
    if (!subject->registry.empty()) {
        const auto there = rows_of(*subject, subject->registry);
        if (there) return explain(core_, std::move(node), *there, tell);
    }
    // A plain name is the mesh's own when somebody pushed it here, as for clients. What looks like a host in front may
    // be a part of it, or the name of a node.
    std::vector<Subject> places{*subject};
    if (const auto own = registry::own_repository({subject->registry, subject->repository, {}})) {
        places.insert(places.begin(), *subject)->repository = *own;
    }
    if (const auto there = rows_of(*subject, {})) places.push_back(*there);
    explain_one(core_, node, std::move(places), tell);
}

}  // namespace fastreg::node
