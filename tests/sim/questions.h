// What clients have asked of nodes and were not answered yet: "every request ends", unless its node does.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "tests/sim/sim_node.h"

namespace fastreg::sim {

class Questions {
  public:
    using Id = std::uint64_t;

    /// `patience`: by then the node must have said yes or no.
    Questions(World& world, Duration patience) : world_(world), patience_(patience) {}

    [[nodiscard]] Id ask(const SimNode& node, std::string what) {
        open_.emplace_hint(open_.end(), ++last_, Question{&node, node.life(), world_.now(), std::move(what)});
        return last_;
    }
    /// `then` as the callback of a question that is asked now.
    template <class Then>
    [[nodiscard]] auto awaited(const SimNode& node, std::string what, Then then) {
        return [this, id = ask(node, std::move(what)), then = std::move(then)](auto&& said) {
            answer(id);
            then(std::forward<decltype(said)>(said));
        };
    }
    /// False when it had been answered before.
    bool answer(Id id) { return open_.erase(id) != 0; }
    [[nodiscard]] bool is_open(Id id) const { return open_.contains(id); }
    [[nodiscard]] bool all_answered() const {
        return std::ranges::all_of(open_, [](const auto& entry) { return entry.second.void_now(); });
    }

    void check() {
        while (!open_.empty() && world_.now() - open_.begin()->second.since > patience_) {
            const Question oldest = std::move(open_.extract(open_.begin()).mapped());
            if (oldest.void_now()) continue;
            world_.broken("node " + std::to_string(oldest.node->index()) + " neither gives nor refuses " + oldest.what +
                          " for " + std::to_string(patience_ / 1s) + " s");
        }
    }

  private:
    struct Question {
        const SimNode* node;
        std::uint64_t life;
        Instant since;
        std::string what;

        [[nodiscard]] bool void_now() const { return node->life() != life; }
    };

    World& world_;
    Duration patience_;
    std::map<Id, Question> open_;  // the oldest first
    Id last_ = 0;
};

}  // namespace fastreg::sim
