#include "node/preheat/pull_orders.h"

#include <algorithm>

#include "base/hash.h"
#include "base/log.h"

namespace fastreg::node {

namespace {
constexpr std::uint64_t kReportMsMin = 200, kReportMsMax = 60'000;
constexpr Duration kSecondReportAfter = 500ms;  // at least

/// Nodes that are ordered together would report together, and nothing would be known of their speed for long.
Duration until_second_report(const NodeId& self, Duration every) {
    const Duration least = std::min(every, kSecondReportAfter);
    return least + (every - least) * static_cast<int>(xxh3_64(as_bytes(self.str())) % 1024) / 1024;
}
}  // namespace

void PullOrders::on_order(NodeId from, const wire::PullOrder& order) {
    const Key key{from, order.request};
    const auto known = orders_.find(key);
    if (order.manifests.empty()) {
        if (known != orders_.end()) stop(key, known->second.manifests);
        return;
    }
    if (known != orders_.end()) {
        wire::PullReport report = known->second.pull->report();
        report.request = order.request;
        // Its failure was not heard of, though there was time: this node was cut off, and may do better now.
        const bool anew =
            report.state == wire::PullState::failed && known->second.ended < core_.now() - known->second.every;
        if (!anew) {
            core_.tell(from, report);
            return;
        }
        orders_.erase(known);
    }
    const auto name = registry::parse_name(order.name);
    if (!name || !make_room()) {
        core_.tell(from, wire::PullReport{order.request, wire::PullState::failed, 0, 0, 0, 0,
                                          name ? "it pulls too many images already; try again" : name.error().message});
        return;
    }
    log::info("image.pull_ordered",
              {{"name", order.name}, {"by", from.brief()}, {"manifests", order.manifests.size()}});
    const auto every = std::chrono::milliseconds(std::clamp(order.report_ms, kReportMsMin, kReportMsMax));
    const auto on_end = [this, key, here = std::weak_ptr(here_)] {
        if (!here.expired()) tell(key, {});
    };
    orders_[key] = {ImagePull::start(core_, service_, *name, order.manifests, on_end), order.manifests, every};
    tell(key, until_second_report(core_.store().identity().node, every));
}

void PullOrders::stop(const Key& key, const std::vector<Digest>& manifests) {
    for (const auto& [other, order] : orders_) {
        const bool forgotten = other.first == key.first && boot_of(other.second) != boot_of(key.second);
        if (other == key || (forgotten && std::ranges::is_permutation(order.manifests, manifests))) order.pull->stop();
    }
}

bool PullOrders::make_room() {
    if (orders_.size() < kOpenMax) return true;
    const auto oldest = std::ranges::min_element(orders_, {}, [](const auto& entry) { return entry.second.ended; });
    if (oldest->second.ended == Instant::never()) return false;
    orders_.erase(oldest);
    return true;
}

void PullOrders::tell(const Key& key, Duration next) {
    const auto at = orders_.find(key);
    if (at == orders_.end() || !at->second.pull || at->second.ended != Instant::never()) return;
    wire::PullReport report = at->second.pull->report();
    report.request = key.second;
    core_.tell(key.first, report);
    if (report.state != wire::PullState::running) {
        at->second.ended = core_.now();
        return;
    }
    core_.later(next, [this, key, every = at->second.every, here = std::weak_ptr(here_)] {
        if (!here.expired()) tell(key, every);
    });
}

}  // namespace fastreg::node
