// The order of a map reaches the actions of the cores, and they add and erase nodes while they walk it.
#include "base/node_map.h"

#include <doctest/doctest.h>

#include <map>
#include <string>

#include "base/random.h"

using namespace fastreg;

namespace {

/// They differ in the first byte or only in the last.
NodeId node(std::uint64_t number) {
    NodeId id;
    id.bytes.front() = static_cast<std::byte>(number / 8 * 50);
    id.bytes.back() = static_cast<std::byte>(number % 8);
    return id;
}

struct Both {
    void change(const NodeId& id) {
        if (rng.chance(0.5)) {
            map.erase(id);
            tree.erase(id);
            return;
        }
        const std::string text = std::to_string(rng.next());
        CHECK(map.ensure(id, text) == tree.try_emplace(id, text).first->second);
    }
    NodeId some_node() { return node(rng.below(40)); }

    Rng rng{7};
    NodeMap<std::string> map;
    std::map<NodeId, std::string> tree;
};

}  // namespace

TEST_CASE_FIXTURE(Both, "a map of nodes does what a tree does, step by step") {
    CHECK(map.empty());
    for (int step = 0; step < 2000; ++step) {
        change(some_node());
        REQUIRE(std::ranges::equal(map, tree));
        REQUIRE(map.size() == tree.size());
        const NodeId id = some_node();
        REQUIRE(map.contains(id) == tree.contains(id));
        REQUIRE((map.find(id) != nullptr) == tree.contains(id));
        if (tree.contains(id)) CHECK(*map.find(id) == tree.at(id));
    }
}

TEST_CASE_FIXTURE(Both, "a walk goes on as in a tree while other nodes come and go") {
    for (int step = 0; step < 40; ++step) change(some_node());
    for (int walk = 0; walk < 100; ++walk) {
        auto expected = tree.begin();
        for (const auto& entry : map) {
            for (int step = 0; step < 3; ++step) {
                if (const NodeId id = some_node(); id != entry.first) change(id);
            }
            REQUIRE(expected != tree.end());
            REQUIRE(entry == *expected++);
        }
        REQUIRE(expected == tree.end());
    }
}

TEST_CASE("a value stays where it is, and its own id may erase it") {
    NodeMap<std::string> map;
    const std::string* value = &map.ensure(node(39), "last");
    for (std::uint64_t number = 0; number < 39; ++number) map.ensure(node(number));
    CHECK(map.find(node(39)) == value);

    map.erase(map.begin()->first);
    CHECK(map.begin()->first == node(1));
    CHECK(map.size() == 39);
}
