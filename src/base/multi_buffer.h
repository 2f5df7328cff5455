// Multi-buffer SHA-256: eight runs of bytes, each from a state of its own, compressed side by side in the elements of
// vector registers. Without SHA instructions that is three to six times as fast as one run after the other. The runs
// are the eighths of one span of a blob, so the seven states between them (midstates) have to come from somebody who
// has hashed it before (docs/decisions/0060). Pure; any thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "base/bytes.h"

namespace fastreg::multi_buffer {

inline constexpr std::size_t kRuns = 8;
inline constexpr std::size_t kRunBytes = 16U << 10U;
inline constexpr std::size_t kSpanBytes = kRuns * kRunBytes;  // every chunk but the last one is whole spans
inline constexpr std::size_t kStateBytes = 32;                // big-endian words, as in the digest
inline constexpr std::size_t kMidstatesBytes = (kRuns - 1) * kStateBytes;

/// Bytes of the midstates of the whole spans in so many bytes.
[[nodiscard]] constexpr std::size_t midstates_size(std::uint64_t bytes) { return bytes / kSpanBytes * kMidstatesBytes; }

/// The instructions to do it with. A processor that has one has those before it.
enum class Vectors : std::uint8_t { portable, avx2, avx512 };
[[nodiscard]] Vectors best_vectors();
/// This processor has wide vectors and no SHA instructions: Intel's from Haswell to Cooper Lake.
[[nodiscard]] bool pays();

/// Takes the state before each run of `span`, which has kSpanBytes, and leaves the state after it (FIPS 180-4, 6.2.2).
using States = std::array<std::byte, kRuns * kStateBytes>;
void compress(States& states, ByteView span, Vectors vectors = best_vectors());

}  // namespace fastreg::multi_buffer
