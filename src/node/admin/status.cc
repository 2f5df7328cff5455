// What a node tells of itself: its status, its peers, its metrics.
#include <algorithm>
#include <cmath>

#include "base/clock.h"
#include "node/admin/parts.h"

namespace fastreg::node {
namespace {

/// In ms, to the microsecond.
double rounded_ms(Duration d) {
    return std::round(seconds_of(d) * 1e6) / 1e3;
}

Json rdma_status(const Mesh& mesh) {
    Json devices = Json::array();
    const auto* rdma = mesh.rdma();
    if (rdma == nullptr) return {{"enabled", false}, {"devices", devices}};
    for (const auto& device : rdma->devices()) {
        devices.push_back({{"name", device.name},
                           {"link_layer", name_of(device.layer)},
                           {"active", device.active},
                           {"mtu", device.mtu},
                           {"addresses", device.addresses},
                           {"left_out", device.left_out.empty() ? Json() : Json(device.left_out)}});
    }
    const auto& counters = rdma->counters();
    return {{"enabled", true},
            {"devices", std::move(devices)},
            {"landing_slots", rdma->landing_slots()},
            {"source_slots", rdma->source_slots()},
            {"links", {{"in", counters.links_in.load()}, {"out", counters.links_out.load()}}},
            {"fallbacks", mesh.roads().fallbacks}};
}

std::string_view name_of(wire::Seal seal) {
    switch (seal) {
        case wire::Seal::off: return "off";
        case wire::Seal::prefer: return "prefer";
        case wire::Seal::require: return "require";
    }
    return "off";
}

/// Gossip and directory links, and which key how many of them were proven with: 0 of the old one on every node
/// says that it may go.
Json links_status(const Mesh& mesh) {
    const auto& identity = mesh.identity();
    auto counts = mesh.links();
    Json keys = Json::array();
    const auto add = [&](const std::optional<Mac>& key, std::string_view use) {
        if (!key) return;
        const std::string fingerprint = wire::fingerprint_of(*key);
        keys.push_back({{"fingerprint", fingerprint}, {"use", use}, {"links", counts.by_key[fingerprint]}});
        counts.by_key.erase(fingerprint);
    };
    add(identity.key, "first");
    add(identity.terms.second_key, "second");
    for (const auto& [fingerprint, links] : counts.by_key) {
        keys.push_back({{"fingerprint", fingerprint}, {"use", "gone"}, {"links", links}});
    }
    return {{"tls", name_of(identity.key ? identity.terms.seal : wire::Seal::off)},
            {"sealed", counts.sealed},
            {"clear", counts.clear},
            {"tampered", counts.tampered},
            {"refused", counts.not_greeted},
            {"keys", std::move(keys)}};
}

void catch_up(Counter& counter, std::uint64_t value) { counter.add(value - std::min(value, counter.value())); }

Json clients_status(const SeenClients* clients) {
    Json all = Json::array();
    if (clients == nullptr) return all;
    const std::uint64_t now = wall_clock_ms();
    for (const auto& seen : clients->all()) {
        all.push_back({{"program", seen.program},
                       {"requests", seen.requests},
                       {"last_s", (now - std::min(now, seen.last_ms)) / 1000}});
    }
    return all;
}

}  // namespace

void Admin::status(const OnAdminAnswer& answer) {
    const auto identity = core_.store().identity();
    const auto counts = core_.gossip().counts();
    const auto totals = core_.store().totals();
    Json warnings = Json::array();
    if (const auto n = core_.homes().under_replicated(); n > 0) {
        const bool doubt = core_.homes().in_doubt();
        warnings.push_back(std::to_string(n) + " pushed blobs " + (doubt ? "may have" : "have") +
                           " fewer copies than --replicas " + std::to_string(core_.options().replicas) +
                           (doubt ? ": they are looked over when the members that are away are back, or after 10 min"
                                  : ""));
    }
    if (const auto n = core_.homes().wanted_back(); n > 0) {
        warnings.push_back(std::to_string(n) + " blobs that this node keeps for the mesh are damaged or gone here, and "
                                               "are asked of other members; home.not_healed in the log says which");
    }
    if (mesh_.rdma_off()) warnings.push_back("RDMA is off, chunks go by TCP: " + describe(*mesh_.rdma_off()));
    if (mesh_.rdma() != nullptr) {
        for (const auto& device : mesh_.rdma()->devices()) {
            if (device.left_out.empty()) continue;
            warnings.push_back("the RDMA device " + device.name + " is left out: " + device.left_out);
        }
    }
    if (mesh_.rdma() != nullptr && !mesh_.rdma_up()) {
        const bool works = std::ranges::any_of(mesh_.rdma()->devices(), &transport::rdma::Device::works);
        warnings.push_back(works ? "peers are told no RDMA address of this node, and ask it by TCP: the configured "
                                   "one leads to a device that is down or left out, or no device has one; give the "
                                   "port an address, or --rdma-advertise-addr"
                                 : "no RDMA device works, chunks go by TCP; see fastreg doctor, and restart the node "
                                    "when a device that was removed is back");
    }
    if (const auto& look = core_.gc().last(); !look.running && !look.whole && !look.why.empty()) {
        warnings.push_back("no garbage is collected: " + look.why);
    }
    if (core_.store().capacity() == 0) {
        warnings.push_back("the store can keep nothing, and pushes are refused: the disk has no more free than "
                           "store.min-free leaves for others; make room, or lower it");
    }
    for (auto& warning : core_.warnings()) warnings.push_back(std::move(warning));
    for (auto& warning : facts_.warnings()) warnings.push_back(std::move(warning));
    const auto scrub = core_.store().scrub_state();
    Json json = {
        {"node_id", identity.node.str()},
        {"name", core_.options().name},
        {"cluster", facts_.cluster},
        {"version", FR_VERSION},
        {"state", facts_.state()},
        {"uptime_s", static_cast<std::int64_t>(seconds_of(core_.now() - started_))},
        {"members",
         {{"alive", counts.alive + 1},
          {"suspect", counts.suspect},
          {"stopping", counts.stopping},
          {"dead", counts.dead},
          {"left", counts.left}}},
        {"store",
         {{"blobs", totals.blobs},
          {"bytes", totals.used_bytes()},
          {"partial", totals.partials},
          {"limit_bytes", core_.store().capacity()},
          {"unsynced", totals.unsynced},
          {"passing", core_.downloads().passing().streams},
          {"withdrawn", totals.withdrawn},
          {"scrub",
           {{"blobs", scrub.blobs},
            {"bytes", scrub.bytes},
            {"bad", scrub.bad},
            {"oldest_s", scrub.oldest_ms / 1000},
            {"at", scrub.at ? Json(scrub.at->str()) : Json()}}},
          {"under_replicated", core_.homes().under_replicated()}}},
        {"bytes",
         {{"in",
           {{"peer", {{"tcp", mesh_.bytes_in(Road::tcp)}, {"rdma", mesh_.bytes_in(Road::rdma)}}},
            {"upstream", core_.options().meters == nullptr ? 0 : core_.options().meters->upstream_bytes.value()}}},
          {"out",
           {{"peer", {{"tcp", mesh_.bytes_out(Road::tcp)}, {"rdma", mesh_.bytes_out(Road::rdma)}}},
            {"http", served_.local->value() + served_.peer->value() + served_.upstream->value()},
            {"source",
             {{"local", served_.local->value()},
              {"peer", served_.peer->value()},
              {"upstream", served_.upstream->value()}}}}}}},
        {"rdma", rdma_status(mesh_)},
        {"links", links_status(mesh_)},
        {"listen",
         {{"http", facts_.http_address},
          {"gossip", facts_.gossip_address},
          {"transfer", facts_.transfer_address},
          {"rdma", mesh_.rdma_address().str()},
          {"admin", facts_.admin_address}}},
        {"clients", clients_status(facts_.clients)},
        {"gc", gc_summary(core_)},
        {"handoff", core_.handoff().begun() ? handoff_state(core_, facts_.state()) : Json()},
        {"warnings", std::move(warnings)},
    };
    answer(json_answer(json));
}

void Admin::peers(const OnAdminAnswer& answer) {
    std::map<NodeId, transfer::PeerTotals> totals;
    for (const auto& peer : core_.transfer().peers(core_.now())) totals[peer.node] = peer;
    Json list = Json::array();
    const auto add = [&](const Member& member, bool self) {
        const auto rtt = core_.gossip().rtt(member.id);
        const auto moved = totals.find(member.id);
        const bool known = moved != totals.end();
        list.push_back({
            {"node_id", member.id.str()},
            {"name", member.name},
            {"state", name_of(member.state)},
            {"zone", member.zone},
            {"gossip_addr", member.gossip.str()},
            {"transfer_addr", member.transfer.str()},
            {"rdma_addr", member.rdma.str()},
            {"http_addr", member.http.str()},
            {"rtt_ms", rtt && !self ? Json(rounded_ms(*rtt)) : Json()},
            {"transport", known && !self ? Json(name_of(mesh_.road_with(member.id))) : Json()},
            {"bytes_in", known ? moved->second.bytes_in : 0},
            {"bytes_out", known ? moved->second.bytes_out : 0},
            {"quarantined", known && moved->second.shunned_until > core_.now()},
            {"blamed", known && moved->second.blamed_until > core_.now()},
            {"silent", known && moved->second.silent_until > core_.now()},
            {"slow", known && moved->second.slow_until > core_.now()},
            {"self", self},
            {"state_since_s", static_cast<std::int64_t>(seconds_of(
                                  core_.now() - (self ? started_ : member.state_since)))},
        });
    };
    add(core_.gossip().self(), true);
    for (const Member& member : core_.gossip().members()) add(member, false);
    answer(json_answer(list));
}

AdminAnswer Admin::metrics_page() {
    const auto counts = core_.gossip().counts();
    const auto totals = core_.store().totals();
    const auto set = [](Gauge& gauge, std::uint64_t value) { gauge.set(static_cast<std::int64_t>(value)); };
    set(gauges_->alive, counts.alive + 1);
    set(gauges_->suspect, counts.suspect);
    set(gauges_->stopping, counts.stopping);
    set(gauges_->dead, counts.dead);
    set(gauges_->left, counts.left);
    set(gauges_->store_bytes, totals.used_bytes());
    set(gauges_->store_blobs, totals.blobs);
    set(gauges_->store_capacity, core_.store().capacity());
    set(gauges_->store_withdrawn, totals.withdrawn);
    set(gauges_->multi_buffer_bytes, totals.multi_buffer_bytes);
    const auto scrub = core_.store().scrub_state();
    set(gauges_->scrubbed_blobs, scrub.blobs);
    set(gauges_->scrubbed_bytes, scrub.bytes);
    set(gauges_->scrub_oldest, scrub.oldest_ms / 1000);
    set(gauges_->homes_wanted, core_.homes().wanted_back());
    const auto passing = core_.downloads().passing();
    set(gauges_->passing_streams, passing.streams);
    set(gauges_->passing_bytes, passing.bytes);
    set(gauges_->downloads, core_.downloads().active());
    set(gauges_->short_copies, core_.homes().under_replicated());
    set(gauges_->gc_unlinked, core_.gc().unlinked());
    set(gauges_->directory_entries, core_.directory().stats().entries);
    set(gauges_->repo_rows, core_.repo().stats().rows);
    set(gauges_->local_health, core_.gossip().local_health());
    const auto* rdma = mesh_.rdma();
    if (mesh_.rdma_off()) gauges_->rdma.set_off(mesh_.rdma_off()->code);
    gauges_->rdma.update(rdma != nullptr ? &rdma->counters() : nullptr, mesh_.rdma_up(), mesh_.roads());
    // As a number, for no label names a peer.
    const auto number_of = [](const NodeId& node) { return std::stoull(node.brief(), nullptr, 16); };
    const auto peers = core_.transfer().peers(core_.now());
    const auto tell_of = [&](Instant transfer::PeerTotals::*until, Gauge& count, Gauge& latest) {
        const auto told = std::ranges::count_if(peers, [&](Instant end) { return end > core_.now(); }, until);
        count.set(told);
        set(latest, told == 0 ? 0 : number_of(std::ranges::max_element(peers, {}, until)->node));
        return told > 0;
    };
    if (!tell_of(&transfer::PeerTotals::shunned_until, gauges_->quarantined, gauges_->quarantined_id)) {
        const auto last = std::ranges::max_element(peers, {}, &transfer::PeerTotals::blamed_until);
        const bool of_late = last != peers.end() && last->blamed_until > core_.now();
        if (of_late) set(gauges_->quarantined_id, number_of(last->node));
    }
    tell_of(&transfer::PeerTotals::silent_until, gauges_->silent, gauges_->silent_id);
    tell_of(&transfer::PeerTotals::slow_until, gauges_->slow, gauges_->slow_id);
    const auto uploads = core_.transfer().uploads();
    const auto links = mesh_.links();
    set(gauges_->sealed_links, links.sealed);
    set(gauges_->clear_links, links.clear);
    catch_up(gauges_->tampered, links.tampered);
    catch_up(gauges_->not_greeted, links.not_greeted);
    set(gauges_->uploads, uploads.active);
    set(gauges_->uploads_waiting, uploads.waiting);
    return {200, "text/plain; version=0.0.4; charset=utf-8", metrics_.render()};
}

}  // namespace fastreg::node
