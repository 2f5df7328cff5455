// How a download comes to know of better holders: from a refusal, and from the directory.
#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("a downloader without a free slot names the neighbours that have that chunk") {
    CoreRig rig;
    ChunkMap first(16);
    first.set(0);
    rig.start(true, first);
    rig.source(1, first);
    rig.source(2, ChunkMap(16));
    for (unsigned n = 11; n <= 15; ++n) {
        rig.core.on_message(rig.now, node(n), wire::GetChunk{1, rig.digest, rig.grid.blob_size(), 0}, rig.out);
    }
    REQUIRE(rig.sent<wire::Busy>().size() == 1);
    CHECK(rig.sent<wire::Busy>()[0].second.try_instead == std::vector{node(1)});
}

TEST_CASE("who is refused a chunk turns to the holder that is named") {
    CoreRig rig;
    rig.start();
    rig.source(1);
    const wire::Busy busy{rig.all<FetchChunk>().at(0).request, rig.digest, {node(9)}};
    rig.core.on_message(rig.now, node(1), busy, rig.out);
    CHECK(rig.sent<wire::Interest>().back().first == node(9));
}

TEST_CASE("a long pull from whole copies asks the directory again; one in a crowd does not") {
    // Three slow holders kept a quick one unknown, and the registry unused.
    for (const bool whole : {true, false}) {
        CoreRig rig(256);
        ChunkMap most(256, true);
        most.clear(255);
        rig.start();
        for (unsigned n = 1; n <= 3; ++n) rig.source(n, whole ? std::nullopt : std::optional(most));
        for (std::size_t chunk = 0; chunk < 200; ++chunk) {
            rig.wait(50ms);
            rig.arrive(rig.all<FetchChunk>().at(chunk));
        }
        CHECK((rig.all<LookUp>().size() > 1) == whole);
    }
}

}  // namespace fastreg::transfer
