#include "node/preheat/preheat.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/owners.h"
#include "gossip/gossip.h"
#include "registry/manifest.h"

namespace fastreg::node {

namespace r = registry;

namespace {

constexpr Duration kStep = 500ms;
constexpr Duration kWatchedFor = 3s;  // a command that waits asks twice a second
constexpr Duration kDialAgain = 5ms;
constexpr unsigned kBootsMax = 4;  // in which a node is waited for anew: it may crash for ever
constexpr int kDepthMax = 4;  // of indexes in indexes

#if defined(__x86_64__)
constexpr std::string_view kOwnPlatform = "linux/amd64";
#elif defined(__aarch64__)
constexpr std::string_view kOwnPlatform = "linux/arm64";
#else
constexpr std::string_view kOwnPlatform = "all";
#endif

std::string joined(const std::set<std::string>& words) {
    std::string text;
    for (const auto& word : words) text += (text.empty() ? "" : ", ") + word;
    return text;
}

constexpr std::string_view kZoneWord = "zone:";
constexpr std::size_t kWordMax = 100;  // of what is said back

/// The number that is wanted; 0: it is said in another way.
Result<std::size_t> read_count(std::string_view wanted) {
    if (wanted.empty() || wanted == "all" || wanted.starts_with(kZoneWord)) return 0;
    std::size_t count = 0;
    const auto read = std::from_chars(wanted.data(), wanted.data() + wanted.size(), count);
    if (read.ec == std::errc{} && read.ptr == wanted.data() + wanted.size() && count > 0) return count;
    return fail(Errc::invalid_argument, "'" + std::string(wanted.substr(0, kWordMax)) +
                                            "' names no nodes; write all, a number, or zone:NAME");
}

/// By "all", or by its zone: as that is configured, or as others see it.
bool is_meant(std::string_view wanted, const Member& member) {
    if (!wanted.starts_with(kZoneWord)) return wanted == "all";
    return gossip::zone_as_seen(std::string(wanted.substr(kZoneWord.size()))) == member.zone;
}

/// Why a member is waited for no longer, until it is back; empty for one that is.
std::string_view absence_of(const Member* member, bool long_silent) {
    if (member == nullptr || member->state == MemberState::left) return "it left the mesh";
    if (member->state == MemberState::dead) return "it does not answer the members of the mesh any more";
    if (member->state == MemberState::stopping && long_silent) return "it was stopped, and has not started again";
    return {};
}

}  // namespace

Status check_platform(std::string_view wanted) {
    if (wanted.empty() || wanted == "all") return {};
    const auto slashes = std::ranges::count(wanted, '/');
    const bool gap = wanted.starts_with('/') || wanted.ends_with('/') || wanted.contains("//");
    const bool plain = wanted.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-/") == std::string_view::npos;
    if (plain && !gap && (slashes == 1 || slashes == 2)) return {};
    return fail(Errc::invalid_argument, "'" + std::string(wanted.substr(0, kWordMax)) +
                                            "' is no platform; write OS/PROCESSOR, such as linux/arm64, or all");
}

Result<std::vector<NodeId>> choose_nodes(std::string_view wanted, const Digest& image, const Member& self,
                                         const std::vector<Member>& others) {
    FR_TRY_ASSIGN(const std::size_t count, read_count(wanted));
    if (wanted.empty()) return std::vector<NodeId>{self.id};
    std::vector<const Member*> chosen{&self};
    for (const Member& member : others) {
        // One that is suspected gets the image or is listed as failed; a number is filled with others.
        const bool suspect = member.state == MemberState::suspect && count == 0;
        if ((member.state == MemberState::alive || suspect) && member.id != self.id) chosen.push_back(&member);
    }
    if (wanted.starts_with(kZoneWord)) {
        std::set<std::string> zones;
        for (const Member* member : chosen) zones.insert(member->zone.empty() ? "(none)" : member->zone);
        std::erase_if(chosen, [&](const Member* member) { return !is_meant(wanted, *member); });
        if (chosen.empty()) {
            return fail(Errc::not_found, "no node of zone '" + std::string(wanted.substr(kZoneWord.size())) +
                                             "' is alive; there are: " + joined(zones));
        }
    } else if (count > 0) {
        if (count > chosen.size()) {
            return fail(Errc::not_found, "there are not " + std::to_string(count) + " nodes alive, but " +
                                             std::to_string(chosen.size()));
        }
        const ShardId shard = shard_of(image);
        std::ranges::sort(chosen, std::greater<>(), [&](const Member* m) { return owner_weight(shard, m->id); });
        chosen.resize(count);
    }
    std::vector<NodeId> ids;
    for (const Member* member : chosen) ids.push_back(member->id);
    std::ranges::sort(ids);
    return ids;
}

std::map<NodeId, std::string> nodes_away(std::string_view wanted, const std::vector<Member>& members) {
    std::map<NodeId, std::string> away;
    for (const Member& member : members) {
        const bool down = member.state == MemberState::stopping || member.state == MemberState::dead;
        if (is_meant(wanted, member) && down) away.emplace(member.id, member.name);
    }
    return away;
}

Preheat::Preheat(Core& core, Service& service, Links links)
    : core_(core),
      service_(service),
      links_(std::move(links)),
      orders_(core, service),
      next_(PullOrders::first_number(core.store().identity().boot_epoch)) {
    core.set_on_pull_message([this](NodeId from, const wire::NodeMessage& message) {
        if (const auto* order = std::get_if<wire::PullOrder>(&message)) orders_.on_order(from, *order);
        if (const auto* report = std::get_if<wire::PullReport>(&message)) on_report(from, *report);
    });
}

/// What the name means is being found out: an index names others.
struct Preheat::Question {
    PreheatOrder order;
    bool any_platform = false;  // of a single image; an index has a choice
    Begun done;
    std::optional<Digest> digest;  // of the first manifest
    std::vector<Digest> manifests;
    std::set<std::string> platforms;  // that were left out
    std::size_t children = 0;         // images that were not
    std::size_t open = 0;
    std::optional<Error> failed;
};

void Preheat::begin(PreheatOrder order, Begun done) {
    if (const auto count = read_count(order.nodes); !count) return done(std::unexpected<Error>(count.error()));
    if (const auto known = check_platform(order.platform); !known) return done(std::unexpected<Error>(known.error()));
    auto question = std::make_shared<Question>();
    question->any_platform = order.platform.empty() || order.platform == "all";
    if (order.platform.empty()) order.platform = kOwnPlatform;
    const r::Reference reference = order.reference;
    question->order = std::move(order);
    question->done = std::move(done);
    read(question, reference, 0);
}

void Preheat::read(const std::shared_ptr<Question>& question, const r::Reference& reference, int depth) {
    ++question->open;
    r::GetManifest get;
    get.name = question->order.name;
    get.reference = reference;
    service_.read_manifest(get, own_client(), [this, question, depth](const ServiceAnswer& said) {
        Question& q = *question;
        const auto* answer = std::get_if<r::Answer>(&said.what);
        if (answer == nullptr || answer->head.status != 200) {
            const bool missing = answer != nullptr && answer->head.status == 404;
            q.failed = Error{missing ? Errc::not_found : Errc::unavailable, 0, refusal_in_words(said)};
        } else if (const auto digest = Digest::parse(answer->head.headers.get("Docker-Content-Digest"))) {
            if (!q.digest) q.digest = *digest;
            q.manifests.push_back(*digest);
            const auto manifest =
                r::parse_manifest(as_bytes(answer->body), answer->head.headers.get("Content-Type"));
            if (!manifest) q.failed = Error{Errc::corrupt, 0, manifest.error().message};
            const bool image = manifest && manifest->kind == r::ManifestKind::image;
            const bool single = image && depth == 0;
            if (image && !single) ++q.children;
            if (single && !q.any_platform && !manifest->blobs.empty()) read_platform(question, manifest->blobs.front());
            for (const auto& child : manifest ? manifest->manifests : std::vector<r::Descriptor>{}) {
                const bool wanted = q.order.platform == "all" || r::is_for(child.platform, q.order.platform);
                if (!wanted && !child.platform.empty()) {
                    q.platforms.insert(child.platform);
                } else if (depth == kDepthMax || q.manifests.size() + q.open > wire::kPullManifestsMax) {
                    q.failed = Error{Errc::too_large, 0,
                                     "the image has more than " + std::to_string(wire::kPullManifestsMax) +
                                         " manifests, or indexes in indexes; name one by its digest"};
                } else {
                    read(question, child.digest, depth + 1);
                }
            }
        } else {
            q.failed = Error{Errc::internal, 0, "the registry does not say which manifest it gave"};
        }
        if (--q.open == 0) begin(q);
    });
}

void Preheat::read_platform(const std::shared_ptr<Question>& question, const r::Descriptor& config) {
    ++question->open;
    read_small(question->order.name, config, [this, question](const Result<Bytes>& bytes) {
        Question& q = *question;
        const std::string platform = bytes ? r::platform_of_config(*bytes) : "";
        // A configuration may leave out the variant that people write, as people do.
        const bool fits = r::is_for(platform, q.order.platform) || r::is_for(q.order.platform, platform);
        if (!bytes) {
            q.failed = Error{Errc::unavailable, 0, "the image's configuration, which says what it is for, cannot be "
                                                   "had: " + describe_outside(bytes.error())};
        } else if (!platform.empty() && !fits) {
            q.platforms.insert(platform);
        }
        if (--q.open == 0) begin(q);
    });
}

/// As a client of this node would have it: a mirrored registry may have it alone.
void Preheat::read_small(const r::Name& name, const r::Descriptor& blob,
                         std::function<void(const Result<Bytes>&)> done) {
    r::GetBlob get;
    get.name = name;
    get.digest = blob.digest;
    service_.handle(get, own_client(), [this, blob, done, alive = std::weak_ptr(here_)](const ServiceAnswer& said) {
        const auto* answer = std::get_if<r::Answer>(&said.what);
        if (alive.expired()) return;
        if (answer != nullptr && answer->head.status != 200) {
            return done(fail(Errc::unavailable, refusal_in_words(said)));
        }
        core_.downloads().read_small(blob.digest, blob.size, [=](const Result<Bytes>& bytes) {
            if (!alive.expired()) done(bytes);
        });
    });
}

void Preheat::begin(Question& question) {
    const auto refuse = [&](Error why) { question.done(std::unexpected<Error>(std::move(why))); };
    if (question.failed) return refuse(*question.failed);
    if (question.children == 0 && !question.platforms.empty()) {
        return refuse({Errc::not_found, 0, "the image is not for " + question.order.platform + "; it is for " +
                                               joined(question.platforms)});
    }
    const Member self = *core_.gossip().find(core_.store().identity().node);
    const std::vector<Member> members = core_.gossip().members();
    const auto nodes = choose_nodes(question.order.nodes, *question.digest, self, members);
    if (!nodes) return refuse(nodes.error());
    if (!make_room()) {
        return refuse({Errc::busy, 0, "this node is bringing " + std::to_string(kRunsMax) +
                                          " images to others already; wait for one of them"});
    }
    Run run;
    run.id = next_++;
    run.name = r::as_written(question.order.name);
    run.digest = *question.digest;
    run.manifests = question.manifests;
    run.wanted = question.order.nodes;
    run.began = core_.now();
    run.away = nodes_away(question.order.nodes, members);
    for (const NodeId& id : *nodes) {
        const Member* member = core_.gossip().find(id);
        run.nodes[id].name = member != nullptr ? member->name : id.brief();
    }
    log::info("image.preheat",
              {{"id", run.id}, {"name", run.name}, {"digest", run.digest.brief()}, {"nodes", run.nodes.size()}});
    runs_.push_back(std::move(run));
    const std::uint64_t id = runs_.back().id;
    step(id);
    question.done(id);
}

bool Preheat::make_room() {
    if (runs_.size() < kRunsMax) return true;
    const auto is_busy = [](const Run& run) { return run.ended == Instant::never() || !run.to_tell.empty(); };
    const auto least_needed = std::ranges::min_element(runs_, {}, [&](const Run& run) {
        return std::tuple(is_busy(run), core_.now() < run.watched_until, run.ended);
    });
    if (is_busy(*least_needed) || core_.now() < least_needed->watched_until) return false;
    runs_.erase(least_needed);
    return true;
}

const Preheat::Run* Preheat::find(std::uint64_t id) const {
    const auto at = std::ranges::find(runs_, id, &Run::id);
    return at == runs_.end() ? nullptr : &*at;
}

const Preheat::Run* Preheat::watch(std::uint64_t id) {
    const auto at = std::ranges::find(runs_, id, &Run::id);
    if (at == runs_.end()) return nullptr;
    at->watched_until = at->ended == Instant::never() ? core_.now() + kWatchedFor : Instant{};
    at->stops_unwatched = false;
    return &*at;
}

void Preheat::step(std::uint64_t id) {
    const auto run = std::ranges::find(runs_, id, &Run::id);
    if (run == runs_.end() || run->ended != Instant::never()) return;
    if (run->stops_unwatched && core_.now() >= run->watched_until) return call_off(*run);
    look(*run);
    if (run->ended != Instant::never()) return;
    core_.later(kStep, [this, id, here = std::weak_ptr(here_)] {
        if (!here.expired()) step(id);
    });
}

void Preheat::end_if_over(std::uint64_t id) {
    const auto run = std::ranges::find(runs_, id, &Run::id);
    if (run == runs_.end() || run->ended != Instant::never()) return;
    const NodeId self = core_.store().identity().node;
    const bool over = std::ranges::all_of(run->nodes, [&](const auto& entry) {
        return entry.second.over() || (entry.first == self && own_.contains(id));
    });
    if (over) look(*run);
}

void Preheat::look(Run& run) {
    take_in_late(run);
    pull_here(run);
    const NodeId self = core_.store().identity().node;
    // When thousands end together some last reports find no way in: the fewer are left, the sooner they are asked.
    const auto running = std::ranges::count_if(run.nodes, [](const auto& entry) { return !entry.second.over(); });
    const Duration again = pace_of(static_cast<std::size_t>(running)).ask_again_after();
    for (auto& [node, state] : run.nodes) {
        if (!state.told) run.to_tell.insert(node);
        if (state.told && (!state.over() || state.given_up()) && node != self) look_after(run, node, state, again);
    }
    tell_waiting();
    count(run);
    if (!std::ranges::all_of(run.nodes, [](const auto& entry) { return entry.second.over(); })) return;
    run.ended = core_.now();
    own_.erase(run.id);
    const auto failed = std::ranges::count_if(
        run.nodes, [](const auto& entry) { return entry.second.report.state == wire::PullState::failed; });
    log::info("image.preheated", {{"name", run.name},
                                  {"digest", run.digest.brief()},
                                  {"nodes", run.nodes.size()},
                                  {"failed", failed},
                                  {"ms", millis_of(run.ended - run.began)}});
}

void Preheat::take_in_late(Run& run) {
    (void)core_.gossip().any_member([&](const Member& member) {  // members() would copy thousands, twice a second
        if (member.state != MemberState::alive) return false;
        run.away.erase(member.id);
        if (is_meant(run.wanted, member) && !run.nodes.contains(member.id)) run.nodes[member.id].name = member.name;
        return false;
    });
}

void Preheat::pull_here(Run& run) {
    const auto own = run.nodes.find(core_.store().identity().node);
    if (own == run.nodes.end()) return;
    if (!std::exchange(own->second.told, true)) {
        const auto name = r::parse_name(run.name);
        const auto on_end = [this, id = run.id, here = std::weak_ptr(here_)] {
            core_.later(Duration{}, [this, id, here] {  // it may be told from inside of start()
                if (!here.expired()) end_if_over(id);
            });
        };
        own_[run.id] = ImagePull::start(core_, service_, name ? *name : r::Name{}, run.manifests, on_end);
    }
    own->second.hear(core_.now(), own_.at(run.id)->report());
}

void Preheat::tell_waiting() {
    bool more = false;
    for (Run& run : runs_) {
        while (!run.to_tell.empty() && links_.may_dial()) tell(run, run.to_tell.extract(run.to_tell.begin()).value());
        more = more || !run.to_tell.empty();
    }
    if (!more || std::exchange(tells_soon_, true)) return;
    core_.later(kDialAgain, [this, here = std::weak_ptr(here_)] {
        if (here.expired()) return;
        tells_soon_ = false;
        tell_waiting();
    });
}

void Preheat::tell(Run& run, const NodeId& node) {
    if (run.stopped) return core_.tell(node, wire::PullOrder{run.id, run.name, {}, 0});
    NodeState& state = run.nodes.at(node);
    if (state.over() && !state.silent) return;
    state.asked = core_.now();
    const Member* member = core_.gossip().find(node);
    if (member != nullptr && std::exchange(state.boot, member->boot_epoch) != member->boot_epoch) ++state.boots;
    if (!std::exchange(state.told, true)) state.heard = state.asked;
    const auto every = static_cast<std::uint64_t>(millis_of(pace_of(run.nodes.size()).every()));
    core_.tell(node, wire::PullOrder{run.id, run.name, run.manifests, every});
}

void Preheat::look_after(Run& run, const NodeId& node, NodeState& state, Duration ask_again_after) {
    const Member* member = core_.gossip().find(node);
    const auto give_up = [&](std::string why) {
        state.report.state = wire::PullState::failed;
        state.report.text = std::move(why);
    };
    const Instant now = core_.now();
    const bool silent = now >= state.heard + pace_of(run.nodes.size()).give_up_after();
    const std::string_view absence = absence_of(member, silent);
    const bool was_gone = std::exchange(state.gone, !absence.empty());
    if (state.gone) {
        if (!was_gone) give_up(std::string(absence));
        return;
    }
    const bool is_back = was_gone || (member->boot_epoch != state.boot && state.boots < kBootsMax);
    if (is_back) {
        state.report.state = wire::PullState::running;
        state.report.text.clear();
        state.heard = now;
    }
    state.silent = (silent || state.silent) && !is_back;
    if (state.silent) give_up("it does not answer; is its version older?");
    if (is_back || now >= std::max(state.heard, state.asked) + ask_again_after) run.to_tell.insert(node);
}

void Preheat::NodeState::hear(Instant now, const wire::PullReport& said) {
    heard = now;
    silent = false;
    report = said;
    const std::uint64_t here = report.bytes - report.bytes_left;
    progress.on_report(now, here - std::min(here, report.bytes_found));
}

void Preheat::count(Run& run) {
    const Instant overdue = core_.now() - pace_of(run.nodes.size()).overdue_after();
    run.bytes_here = 0;
    double sum = 0, at_work = 0, measured = 0;
    for (const auto& [node, state] : run.nodes) {
        if (state.report.state == wire::PullState::failed) continue;
        run.bytes_here += state.report.bytes - state.report.bytes_left;
        if (!state.told || state.over()) continue;
        ++at_work;
        const std::optional<double> speed = state.heard < overdue ? 0 : state.progress.bytes_per_second();
        sum += speed.value_or(0);
        measured += speed ? 1 : 0;
    }
    run.bytes_per_second = measured == 0 ? 0 : sum * at_work / measured;  // the others have yet to report again
}

std::vector<NodeId> Preheat::Run::slowest(std::size_t most) const {
    std::vector<std::pair<std::uint64_t, NodeId>> by_left;
    for (const auto& [node, state] : nodes) {
        if (!state.told || state.over()) continue;
        by_left.emplace_back(state.report.bytes == 0 ? UINT64_MAX : state.report.bytes_left, node);
    }
    const auto end = by_left.begin() + static_cast<std::ptrdiff_t>(std::min(most, by_left.size()));
    std::ranges::partial_sort(by_left, end, std::greater<>());
    std::vector<NodeId> ids;
    for (auto one = by_left.begin(); one != end; ++one) ids.push_back(one->second);
    return ids;
}

bool Preheat::stop(std::uint64_t id) {
    const auto at = std::ranges::find(runs_, id, &Run::id);
    if (at == runs_.end() || at->stopped) return false;
    if (at->ended != Instant::never()) {  // who reports on it again is told
        at->stopped = std::ranges::any_of(at->nodes, [](const auto& entry) { return entry.second.given_up(); });
        return at->stopped;
    }
    for (Run& run : runs_) {
        const bool same = run.name == at->name && run.wanted == at->wanted &&
                          std::ranges::is_permutation(run.manifests, at->manifests);
        if (!same || run.ended != Instant::never()) continue;
        run.stops_unwatched = true;
        if (run.id == id || core_.now() >= run.watched_until) call_off(run);
    }
    return true;
}

void Preheat::call_off(Run& run) {
    run.stopped = true;
    run.ended = core_.now();
    if (const auto own = own_.find(run.id); own != own_.end()) {
        own->second->stop();
        own_.erase(own);
    }
    run.to_tell.clear();
    for (auto& [node, state] : run.nodes) {
        if (state.over()) continue;
        if (state.told && node != core_.store().identity().node) run.to_tell.insert(node);
        state.report.state = wire::PullState::failed;
        state.report.text = "stopped";
    }
    tell_waiting();
    log::info("image.preheat_stopped", {{"id", run.id}, {"name", run.name}, {"digest", run.digest.brief()}});
}

void Preheat::on_report(NodeId from, const wire::PullReport& report) {
    const auto run = std::ranges::find(runs_, report.request, &Run::id);
    if (run == runs_.end()) return;  // of a node's earlier life: it goes on by itself
    if (run->stopped && report.state == wire::PullState::running) {
        core_.tell(from, wire::PullOrder{report.request, {}, {}, 0});  // it did not hear of it
    }
    if (run->ended != Instant::never()) return;
    const auto state = run->nodes.find(from);
    if (state == run->nodes.end() || !state->second.told) return;
    if (state->second.gone || (state->second.over() && !state->second.silent)) return;
    state->second.hear(core_.now(), report);
    if (state->second.over()) end_if_over(run->id);
}

}  // namespace fastreg::node
