// One message of each type as 0.1.0 writes it, in tests/fuzz/corpus/messages: type, request and body. Those files are
// never written anew, so a later version that changes one of them fails here, and not beside a node of this one.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <iterator>

#include "wire/directory.h"
#include "wire/gossip.h"
#include "wire/node.h"
#include "wire/repo.h"
#include "wire/transfer.h"

namespace fastreg::wire {

namespace {

/// The body that is written of what was read; nothing when it cannot be read.
std::optional<Bytes> written_again(const Frame& frame) {
    if (const auto message = decode_gossip(frame)) return encode(*message).body;
    if (const auto message = decode_directory(frame)) return encode(*message).body;
    if (const auto message = decode_repo(frame)) return encode(*message).body;
    if (const auto message = decode_transfer(frame)) return to_frame(*message).body;
    if (const auto message = decode_node(frame)) return encode(*message).body;
    return std::nullopt;
}

}  // namespace

TEST_CASE("each message of 0.1.0 is read, and written the same again") {
    std::size_t types = 0;
    for (const auto& entry : std::filesystem::directory_iterator(FR_SOURCE_ROOT "/tests/fuzz/corpus/messages")) {
        INFO(entry.path().filename().string());
        std::ifstream file(entry.path(), std::ios::binary);
        const std::string text(std::istreambuf_iterator<char>(file), {});
        REQUIRE(text.size() >= 2);
        const ByteView body = as_bytes(text).subspan(2);
        const Frame frame{static_cast<std::uint8_t>(text[0]), 0, static_cast<std::uint8_t>(text[1]),
                          Bytes(body.begin(), body.end())};
        CHECK((written_again(frame) == frame.body));
        ++types;
    }
    // A new type wants a file, too.
    CHECK(types == std::variant_size_v<decltype(GossipMessage::body)> + std::variant_size_v<DirectoryMessage> +
                       std::variant_size_v<RepoMessage> + std::variant_size_v<TransferMessage> +
                       std::variant_size_v<NodeMessage>);
}

}  // namespace fastreg::wire
