// Hostile values of rows, as peers send them and as meta.db keeps them of repositories and of peers: decoding never
// crashes, and what decodes can be written and read again.
#include <cstddef>
#include <cstdint>

#include "node/core/peer_records.h"
#include "repo/values.h"

using namespace fastreg;

namespace {

/// The first writing may leave out what is too long for a row; the second may not.
template <class Value>
void there_and_back(ByteView bytes) {
    const auto value = Value::decode(bytes);
    if (!value) return;
    const auto again = Value::decode(value->encode());
    FR_ASSERT(again && Value::decode(again->encode()).value_or(Value{}) == *again);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const ByteView bytes(reinterpret_cast<const std::byte*>(data), size);
    there_and_back<repo::TagValue>(bytes);
    there_and_back<repo::ManifestValue>(bytes);
    there_and_back<repo::BlobLinkValue>(bytes);

    const store::PeerRecord record{{}, Bytes(bytes.begin(), bytes.end())};
    (void)node::decode_peer(record);
    (void)node::decode_whole(record, 1);
    (void)node::decode_missed(record);
    repo::Memory memory;
    node::decode_presence(record, 1, memory);
    FR_ASSERT(memory.gaps.size() <= repo::Memory::kGapsMax);
    return 0;
}
