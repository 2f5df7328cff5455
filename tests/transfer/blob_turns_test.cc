// Fairness between the blobs that a node downloads.
#include "transfer/blob_turns.h"

#include <map>

#include "core_rig.h"

namespace fastreg::transfer {

TEST_CASE("a blob has two requests whatever the others hold, up to the node's limit") {
    CHECK(BlobTurns::has_room({.of_blob = 3, .of_node = 3, .wanted = 4, .most = 64}));
    CHECK(BlobTurns::has_room({.of_blob = 1, .of_node = 63, .wanted = 4, .most = 64}));
    CHECK_FALSE(BlobTurns::has_room({.of_blob = 2, .of_node = 4, .wanted = 4, .most = 64}));
    CHECK_FALSE(BlobTurns::has_room({.of_blob = 0, .of_node = 64, .wanted = 4, .most = 64}));
}

TEST_CASE("of more blobs than a node has requests each gets its share") {
    CoreRig rig(256);
    for (unsigned n = 1; n <= 100; ++n) {
        rig.digest.value[1] = static_cast<std::byte>(n);
        rig.start();
        rig.source(n);
    }
    std::map<Digest, int> came;
    for (std::size_t next = 0, chunks = 0; chunks < 1000; ++next) {
        const Action action = rig.out.at(next);
        const auto* fetch = std::get_if<FetchChunk>(&action);
        if (fetch == nullptr) continue;
        ++came[rig.digest = fetch->digest];
        rig.arrive(*fetch);
        ++chunks;
    }
    CHECK(came.size() == 100);
    for (const auto& [blob, chunks] : came) CHECK(chunks >= 5);
}

}  // namespace fastreg::transfer
