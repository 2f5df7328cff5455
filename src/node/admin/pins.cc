// One order after the other, each in the steps that pins.h names.
#include "node/admin/pins.h"

#include <algorithm>
#include <utility>

namespace fastreg::node {

Pins::Pins(store::Store& store) : store_(store) {
    for (const auto& pin : store.take_pins()) {
        pins_[pin.name] = {pin.blobs.begin(), pin.blobs.end()};
        for (const Digest& digest : pin.blobs) holders_.emplace(digest, pin.name);
    }
}

void Pins::pin(std::string name, std::vector<ImageBlob> blobs, Done done) {
    take({std::move(name), true, std::move(blobs), std::move(done)});
}

void Pins::unpin(std::string name, std::vector<ImageBlob> otherwise, Done done) {
    take({std::move(name), false, std::move(otherwise), std::move(done)});
}

std::vector<std::string> Pins::names_of(const Digest& digest) const {
    std::vector<std::string> names;
    for (auto at = holders_.lower_bound({digest, ""}); at != holders_.end() && at->first == digest; ++at) {
        names.push_back(at->second);
    }
    return names;
}

std::set<Digest> Pins::blobs_of(const std::string& name) const {
    const auto at = pins_.find(name);
    return at == pins_.end() ? std::set<Digest>{} : at->second;
}

bool Pins::held_by_another(const Digest& digest) const {
    return std::ranges::any_of(names_of(digest), [&](const auto& name) { return name != orders_.front().name; });
}

void Pins::take(Order order) {
    if (orders_.size() >= kOrdersMax) return order.done(fail(Errc::busy, "too many pins wait their turn; try again"));
    orders_.push_back(std::move(order));
    if (orders_.size() == 1) begin();
}

void Pins::begin() {
    Order& order = orders_.front();
    order.pin ? begin_pin(order) : begin_unpin(order);
}

void Pins::begin_pin(Order& order) {
    const std::set<Digest> before = blobs_of(order.name);
    std::vector<Digest> here;
    for (auto& blob : order.blobs) {
        if (blob.why.empty() && !store_.find(blob.digest)) blob.why = "not on this node; pull it here first";
        if (blob.why.empty()) here.push_back(blob.digest);
    }
    std::set<Digest> both = before;
    both.insert(here.begin(), here.end());
    if (holders_.size() + both.size() - before.size() > kHeldMax) {
        return end(fail(Errc::too_large, "the pins of a node have " + std::to_string(kHeldMax) +
                                             " blobs at most; unpin what is needed no more"));
    }
    save(std::move(both), [=, this] {
        mark(here, true, [=, this] {
            for (const Digest& digest : here) {
                if (!store_.find(digest)) failed_.emplace(digest, "it left this node meanwhile");
            }
            std::set<Digest> kept = failed_.empty() && !here.empty() ? std::set<Digest>{} : before;
            for (const Digest& digest : here) {
                if (!failed_.contains(digest)) kept.insert(digest);
            }
            std::vector<Digest> going;
            std::ranges::set_difference(blobs_of(orders_.front().name), kept, std::back_inserter(going));
            let_go(std::move(going), std::move(kept));
        });
    });
}

void Pins::begin_unpin(Order& order) {
    const bool known = has(order.name);
    if (known) order.blobs.clear();
    for (const Digest& digest : blobs_of(order.name)) {
        const auto info = store_.find(digest);
        order.blobs.push_back({digest, info ? info->size : 0, false, {}});
    }
    std::vector<Digest> going;
    for (auto& blob : order.blobs) {
        if (!known && held_by_another(blob.digest)) blob.why = "pinned as " + names_of(blob.digest).front();
        if (blob.why.empty()) going.push_back(blob.digest);
    }
    let_go(std::move(going), {});
}

void Pins::let_go(std::vector<Digest> going, std::set<Digest> kept) {
    const auto is_pinned = [this](const Digest& digest) {
        const auto row = store_.kept(digest);
        return row && row->pinned;
    };
    std::erase_if(going, [&](const Digest& digest) { return held_by_another(digest) || !is_pinned(digest); });
    mark(going, false, [=, this]() mutable {
        std::ranges::copy_if(going, std::inserter(kept, kept.end()), is_pinned);
        save(std::move(kept), [this] { end({}); });
    });
}

void Pins::mark(const std::vector<Digest>& blobs, bool pinned, Then then) {
    const auto left = std::make_shared<std::size_t>(blobs.size() + 1);
    const auto one_less = std::make_shared<Then>([left, then = std::move(then)] {
        if (--*left == 0) then();
    });
    for (const Digest& digest : blobs) {
        const auto info = store_.find(digest);
        store_.set_pinned(digest, info ? info->size : 0, pinned,
                          [this, alive = std::weak_ptr(alive_), digest, one_less](const Status& marked) {
                              if (alive.expired()) return;
                              if (!marked) failed_.emplace(digest, describe_outside(marked.error()));
                              (*one_less)();
                          });
    }
    (*one_less)();
}

void Pins::save(std::set<Digest> blobs, Then then) {
    const std::string name = orders_.front().name;
    if (blobs == blobs_of(name)) return then();
    store::PinRecord record{name, {blobs.begin(), blobs.end()}};
    store_.save_pin(std::move(record), [this, alive = std::weak_ptr(alive_), name, blobs, then](const Status& saved) {
        if (alive.expired()) return;
        if (!saved) return end(saved);
        for (const Digest& digest : blobs_of(name)) holders_.erase({digest, name});
        for (const Digest& digest : blobs) holders_.emplace(digest, name);
        pins_.erase(name);
        if (!blobs.empty()) pins_[name] = blobs;
        then();
    });
}

void Pins::end(Status status) {
    Order& order = orders_.front();
    for (auto& blob : order.blobs) {
        if (auto failed = failed_.extract(blob.digest)) blob.why = std::move(failed.mapped());
    }
    if (status && !failed_.empty()) {
        status = fail(Errc::io, "the image before is pinned still; pin again: " + failed_.begin()->second);
    }
    failed_.clear();
    // While it is still the first, so that an order that it gives waits.
    order.done(status ? Result<std::vector<ImageBlob>>(std::move(order.blobs))
                      : std::unexpected<Error>(status.error()));
    orders_.pop_front();
    if (!orders_.empty()) begin();
}

}  // namespace fastreg::node
