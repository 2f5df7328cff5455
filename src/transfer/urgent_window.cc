#include "transfer/urgent_window.h"

#include <algorithm>

namespace fastreg::transfer {
namespace {

constexpr ChunkIndex kNear = 16;  // chunks: what is offered soon is waited for
constexpr ChunkIndex kStrays = 2;  // of those: stalled nodes get chunks from anywhere
constexpr Duration kOverdueAfter = 500ms;

}  // namespace

bool UrgentWindow::has_room(const Requests& requests) {
    return std::ranges::none_of(requests.all(), [](const Request& r) { return r.window && r.at_peer && !r.abandoned; });
}

ChunkPicker::Range UrgentWindow::chunks(ChunkIndex head, ChunkIndex usable_end, const Options& options) {
    return {head, std::min(head + options.window, usable_end)};
}

bool UrgentWindow::out_of_turn(ChunkIndex head, const ChunkMap& have, const Swarm& swarm) {
    while (head > 0 && have.has(head - 1)) --head;  // neighbours have what was passed on from here
    if (head < kNear) return false;
    return std::ranges::none_of(swarm.all(), [&](const auto& entry) {
        const Neighbour& neighbour = entry.second;
        if (!neighbour.answered || neighbour.complete) return false;
        const ChunkMap& has = neighbour.has;
        const ChunkIndex end = std::min(head, has.count());
        ChunkIndex count = 0;
        for (ChunkIndex i = has.first_set(head - kNear); i < end; i = has.first_set(i + 1)) ++count;
        return count > kStrays;
    });
}

bool UrgentWindow::is_overdue(Instant now, ChunkIndex head) {
    return now >= awaited_.try_emplace(head, now).first->second + kOverdueAfter;
}

}  // namespace fastreg::transfer
