// Images that members want this node to have (docs/PROTOCOL.md, "Preheating"): pulls them, and tells who asked how far
// it is. Loop thread only.
#pragma once

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "node/preheat/image_pull.h"

namespace fastreg::node {

class PullOrders {
  public:
    static constexpr std::size_t kOpenMax = 256;

    /// The orders of one boot are numbered from here: members remember those of an earlier one.
    static constexpr RequestId first_number(BootEpoch epoch) { return ((epoch & 0xffffU) << 32U) + 1; }

    /// Both outlive it.
    PullOrders(Core& core, Service& service) : core_(core), service_(service) {}

    void on_order(NodeId from, const wire::PullOrder& order);

  private:
    struct Order {
        std::shared_ptr<ImagePull> pull;
        std::vector<Digest> manifests;
        Duration every{};
        Instant ended = Instant::never();
    };
    using Key = std::pair<NodeId, RequestId>;

    static constexpr std::uint64_t boot_of(RequestId number) { return number >> 32U; }

    /// With what that member ordered of the same image before it started anew, which nobody can name any more.
    void stop(const Key& key, const std::vector<Digest>& manifests);
    [[nodiscard]] bool make_room();
    /// Reports, and until it has ended again: after `next`, and then as often as it was ordered to.
    void tell(const Key& key, Duration next);

    Core& core_;
    Service& service_;
    std::map<Key, Order> orders_;  // those that have ended, too, as long as there is room: who asks again is told
    /// Ends with this object, so that what waits for its time does nothing then.
    std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace fastreg::node
