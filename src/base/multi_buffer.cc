// One text for all processors: the compiler makes AVX2 and AVX-512 of its vector operators. OpenSSL does not export its
// own multi-buffer code.
#include "base/multi_buffer.h"

#if defined(__x86_64__)
#include <cpuid.h>
#endif

#include <bit>
#include <cstring>

#include "base/result.h"

namespace fastreg::multi_buffer {
namespace {

/// One word of each run. Passed by reference only: how it is passed by value depends on the instructions.
using Words [[gnu::vector_size(4 * kRuns)]] = std::uint32_t;
constexpr std::size_t kStateWords = kStateBytes / 4;
constexpr std::size_t kBlockBytes = 64;

/// FIPS 180-4, 4.2.2.
constexpr std::array<std::uint32_t, 64> kRoundConstants{
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

/// The functions of 4.1.2: three rotations to the right, or two and a shift.
template <unsigned a, unsigned b, unsigned c>
[[gnu::always_inline]] inline void add_big_sigma(Words& sum, const Words& x) {
    sum += (x >> a | x << (32 - a)) ^ (x >> b | x << (32 - b)) ^ (x >> c | x << (32 - c));
}
template <unsigned a, unsigned b, unsigned shift>
[[gnu::always_inline]] inline void add_small_sigma(Words& sum, const Words& x) {
    sum += (x >> a | x << (32 - a)) ^ (x >> b | x << (32 - b)) ^ x >> shift;
}

[[gnu::always_inline]] inline void swap_big_endian(Words& x) {
    if constexpr (std::endian::native == std::endian::little) {
        x = ((x >> 8U | x << 24U) & 0xff00ff00U) | ((x >> 24U | x << 8U) & 0x00ff00ffU);
    }
}

/// Of eight rows: each round interleaves the upper four with the lower four.
[[gnu::always_inline]] inline void transpose(Words* rows) {
#pragma GCC unroll 3
    for (unsigned round = 0; round < 3; ++round) {
        Words mixed[kRuns];
#pragma GCC unroll 4
        for (std::size_t i = 0; i < 4; ++i) {
            mixed[2 * i] = __builtin_shufflevector(rows[i], rows[i + 4], 0, 8, 1, 9, 2, 10, 3, 11);
            mixed[2 * i + 1] = __builtin_shufflevector(rows[i], rows[i + 4], 4, 12, 5, 13, 6, 14, 7, 15);
        }
#pragma GCC unroll 8
        for (std::size_t i = 0; i < kRuns; ++i) rows[i] = mixed[i];
    }
}

/// The next eight words of each run; the runs lie `stride` bytes apart.
[[gnu::always_inline]] inline void load(Words* words, const std::byte* first, std::size_t stride) {
#pragma GCC unroll 8
    for (std::size_t run = 0; run < kRuns; ++run) {
        std::memcpy(&words[run], first + run * stride, sizeof(Words));
        swap_big_endian(words[run]);
    }
    transpose(words);
}

[[gnu::always_inline]] inline void compress_block(Words* state, const std::byte* block) {
    Words schedule[16];  // the last sixteen words of it
    load(schedule, block, kRunBytes);
    load(schedule + 8, block + sizeof(Words), kRunBytes);
    Words a = state[0], b = state[1], c = state[2], d = state[3];
    Words e = state[4], f = state[5], g = state[6], h = state[7];
#pragma GCC unroll 64
    for (std::size_t t = 0; t < kRoundConstants.size(); ++t) {
        Words& word = schedule[t % 16];
        if (t >= 16) {
            word += schedule[(t - 7) % 16];
            add_small_sigma<7, 18, 3>(word, schedule[(t - 15) % 16]);
            add_small_sigma<17, 19, 10>(word, schedule[(t - 2) % 16]);
        }
        Words t1 = h + kRoundConstants[t] + word + ((e & f) ^ (~e & g));
        add_big_sigma<6, 11, 25>(t1, e);
        Words t2 = (a & b) ^ (a & c) ^ (b & c);
        add_big_sigma<2, 13, 22>(t2, a);
        h = g, g = f, f = e, e = d + t1;
        d = c, c = b, b = a, a = t1 + t2;
    }
    state[0] += a, state[1] += b, state[2] += c, state[3] += d;
    state[4] += e, state[5] += f, state[6] += g, state[7] += h;
}

[[gnu::always_inline]] inline void compress_span(States& states, const std::byte* span) {
    Words state[kStateWords];
    load(state, states.data(), kStateBytes);
    for (std::size_t at = 0; at < kRunBytes; at += kBlockBytes) compress_block(state, span + at);
    transpose(state);
    for (Words& of_run : state) swap_big_endian(of_run);
    std::memcpy(states.data(), state, states.size());
}

#if defined(__x86_64__)
[[gnu::target("avx2")]] void with_avx2(States& states, const std::byte* span) { compress_span(states, span); }
// For its rotations and its logic of three operands. The registers stay at 256 bits: wider ones lower the clock.
[[gnu::target("avx512vl")]] void with_avx512(States& states, const std::byte* span) { compress_span(states, span); }
#endif

}  // namespace

Vectors best_vectors() {
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx512vl")) return Vectors::avx512;
    if (__builtin_cpu_supports("avx2")) return Vectors::avx2;
#endif
    return Vectors::portable;
}

bool pays() {
#if defined(__x86_64__)
    unsigned eax = 0, ebx = 0, ecx = 0, edx = 0;
    const bool has_sha = __get_cpuid_count(7, 0, &eax, &ebx, &ecx, &edx) != 0 && (ebx & bit_SHA) != 0;
    return !has_sha && best_vectors() != Vectors::portable;
#else
    return false;
#endif
}

void compress(States& states, ByteView span, Vectors vectors) {
    FR_ASSERT(span.size() == kSpanBytes && vectors <= best_vectors());
#if defined(__x86_64__)
    if (vectors == Vectors::avx512) return with_avx512(states, span.data());
    if (vectors == Vectors::avx2) return with_avx2(states, span.data());
#endif
    compress_span(states, span.data());
}

}  // namespace fastreg::multi_buffer
