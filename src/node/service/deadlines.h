// Answers that come whole, or not in time: then the client is told 503, and asks elsewhere. All have the same time, so
// one timer serves them, however many are asked for in a second. Loop thread only.
#pragma once

#include <functional>
#include <list>
#include <memory>

#include "node/core/core.h"

namespace fastreg::node {

struct ServiceAnswer;

class Deadlines {
  public:
    using OnAnswer = std::function<void(ServiceAnswer)>;

    /// The core outlives this.
    explicit Deadlines(Core& core) : core_(core) {}

    /// `answer` is called once: with what the result is called with, or with 503 when `within` is over. Not before
    /// earlier ones, should theirs have been longer.
    [[nodiscard]] OnAnswer limit(Duration within, OnAnswer answer);

  private:
    struct Open {
        Instant by;
        OnAnswer answer;  // none once it was called
    };

    void refuse_late();

    Core& core_;
    using Queue = std::list<std::shared_ptr<Open>>;  // oldest first
    const std::shared_ptr<Queue> queue_ = std::make_shared<Queue>();  // the store may answer after this has ended
    bool timer_runs_ = false;
};

}  // namespace fastreg::node
