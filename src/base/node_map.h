// Values by node, in the order of the ids, for what is searched and walked with every message. The ids are in one
// piece of memory, where a tree misses the cache at each step (docs/decisions/0062). As with std::map a value stays
// where it is, and an iterator good, until that entry is erased. Adding and erasing move the ids behind: for
// thousands, not millions. A value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "base/ids.h"

namespace fastreg {

template <class Value>
class NodeMap {
  public:
    using Entry = std::pair<const NodeId, Value>;

    /// `Seen`: Entry or const Entry.
    template <class Seen>
    class Iterator {
      public:
        using value_type = Entry;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::forward_iterator_tag;

        Iterator() = default;  // the end
        Iterator(const NodeMap& map, std::size_t place)
            : map_(&map), place_(place), entry_(place < map.size() ? map.slots_[place].entry.get() : nullptr) {}

        Seen& operator*() const { return *entry_; }
        Seen* operator->() const { return entry_; }
        Iterator& operator++() {
            const bool shifted = place_ >= map_->size() || map_->slots_[place_].entry.get() != entry_;
            return *this = {*map_, (shifted ? map_->place_of(entry_->first) : place_) + 1};
        }
        Iterator operator++(int) { return std::exchange(*this, std::next(*this)); }
        friend bool operator==(const Iterator& a, const Iterator& b) { return a.entry_ == b.entry_; }

      private:
        const NodeMap* map_ = nullptr;
        std::size_t place_ = 0;  // where the entry was when it was reached
        Seen* entry_ = nullptr;
    };

    /// Null when there is none.
    [[nodiscard]] const Value* find(const NodeId& node) const {
        const std::size_t place = place_of(node);
        return is_at(place, node) ? &slots_[place].entry->second : nullptr;
    }
    [[nodiscard]] Value* find(const NodeId& node) { return const_cast<Value*>(std::as_const(*this).find(node)); }
    [[nodiscard]] bool contains(const NodeId& node) const { return is_at(place_of(node), node); }

    /// The value that is there, or else a new one made of `arguments`.
    template <class... Arguments>
    Value& ensure(const NodeId& node, Arguments&&... arguments) {
        const std::size_t place = place_of(node);
        if (!is_at(place, node)) {
            auto entry = std::make_unique<Entry>(std::piecewise_construct, std::tie(node),
                                                 std::forward_as_tuple(std::forward<Arguments>(arguments)...));
            slots_.insert(slot(place), {node, std::move(entry)});
        }
        return slots_[place].entry->second;
    }
    void erase(const NodeId& node) {
        if (const std::size_t place = place_of(node); is_at(place, node)) slots_.erase(slot(place));
    }

    [[nodiscard]] std::size_t size() const { return slots_.size(); }
    [[nodiscard]] bool empty() const { return slots_.empty(); }
    [[nodiscard]] Iterator<Entry> begin() { return {*this, 0}; }
    [[nodiscard]] Iterator<Entry> end() { return {}; }
    [[nodiscard]] Iterator<const Entry> begin() const { return {*this, 0}; }
    [[nodiscard]] Iterator<const Entry> end() const { return {}; }

  private:
    struct Slot {
        NodeId node;
        std::unique_ptr<Entry> entry;
    };

    /// Where it is, or would be.
    [[nodiscard]] std::size_t place_of(const NodeId& node) const {
        return static_cast<std::size_t>(std::ranges::lower_bound(slots_, node, {}, &Slot::node) - slots_.begin());
    }
    [[nodiscard]] bool is_at(std::size_t place, const NodeId& node) const {
        return place < size() && slots_[place].node == node;
    }
    [[nodiscard]] auto slot(std::size_t place) { return slots_.begin() + static_cast<std::ptrdiff_t>(place); }

    std::vector<Slot> slots_;
};

}  // namespace fastreg
