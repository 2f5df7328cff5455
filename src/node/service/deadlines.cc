#include "node/service/deadlines.h"

#include <utility>

#include "node/service/reply.h"

namespace fastreg::node {

OnAnswer Deadlines::limit(Duration within, OnAnswer answer) {
    const auto open = std::make_shared<Open>(Open{core_.now() + within, std::move(answer)});
    const auto place = queue_->insert(queue_->end(), open);
    if (!std::exchange(timer_runs_, true)) core_.later(within, [this] { refuse_late(); });
    return [queue = queue_, open, place](ServiceAnswer said) {
        const OnAnswer in_time = std::exchange(open->answer, nullptr);
        if (!in_time) return;
        queue->erase(place);
        in_time(std::move(said));
    };
}

void Deadlines::refuse_late() {
    while (!queue_->empty() && queue_->front()->by <= core_.now()) {
        const OnAnswer late = std::exchange(queue_->front()->answer, nullptr);
        queue_->pop_front();
        say(late, cannot_send({Errc::timeout, 0, "nobody gave it within upstream-timeout; ask again, or elsewhere"}));
    }
    timer_runs_ = !queue_->empty();
    if (timer_runs_) core_.later(queue_->front()->by - core_.now(), [this] { refuse_late(); });
}

}  // namespace fastreg::node
