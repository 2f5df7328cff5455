// A slow holder beside a quick one, and a client that reads the blob as it comes.
#include "transfer/laggard.h"

#include <deque>
#include <map>

#include "core_rig.h"

using namespace fastreg;
using namespace fastreg::transfer;

TEST_CASE("a laggard takes twice as long as the quickest, and so long that a client notices") {
    CHECK(is_laggard(1s, 500ms));
    CHECK_FALSE(is_laggard(1s, 600ms));
    CHECK_FALSE(is_laggard(200ms, 10ms));
    CHECK_FALSE(is_laggard(1s, 0ms));
}

TEST_CASE("a holder with a tenth of the speed adds that, and is not asked for what a reader needs next") {
    // The client stood still for 0.8 s in every second: worse than without that holder.
    CoreRig rig(2048);
    rig.start();
    rig.core.add_reader(rig.now, rig.digest, 1, 0, UINT64_MAX, rig.out);
    rig.source(1);
    rig.source(2);
    struct Line {
        int ticks_a_chunk = 0;
        std::deque<FetchChunk> asked{};
        int ticks = 0, given = 0;
    };
    std::map<NodeId, Line> lines{{node(1), {10}}, {node(2), {10}}};
    std::uint64_t read = 0;
    int stood = 0, stood_longest = 0;
    for (int tick = 0; tick < 3000; ++tick) {
        rig.wait(10ms);
        lines.at(node(2)).ticks_a_chunk = std::min(10 + tick / 5, 100);  // at once, it would be hedged and left alone
        for (const FetchChunk& fetch : rig.all<FetchChunk>()) lines.at(fetch.from).asked.push_back(fetch);
        for (const CancelFetch& cancel : rig.all<CancelFetch>()) {
            std::erase_if(lines.at(cancel.from).asked, [&](const auto& one) { return one.request == cancel.request; });
        }
        rig.out.clear();
        for (auto& [holder, line] : lines) {
            if (line.asked.empty()) continue;
            rig.core.on_bytes(rig.now, holder, line.asked.front().request, 40'000);
            if (++line.ticks < line.ticks_a_chunk) continue;
            line.ticks = 0;
            rig.arrive(line.asked.front());
            line.asked.pop_front();
            ++line.given;
        }
        const std::uint64_t ready = rig.core.verified_run(rig.digest, read);
        stood = ready > std::exchange(read, ready) ? 0 : stood + 1;
        rig.core.move_reader(rig.now, rig.digest, 1, read, rig.out);
        if (tick > 1000) stood_longest = std::max(stood_longest, stood);  // when it has been measured
    }
    CHECK(stood_longest * 10ms < 500ms);
    CHECK(lines.at(node(1)).given >= 290);
    CHECK(lines.at(node(2)).given >= 25);
}
