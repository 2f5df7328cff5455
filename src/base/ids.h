// The names of things inside the mesh, each a type of its own so that none is taken for another.
#pragma once

#include <array>
#include <bit>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace fastreg {

/// 128 random bits, made once a data directory; 32 hex digits in print. All zero means "unknown".
struct NodeId {
    std::array<std::byte, 16> bytes{};

    // By their bytes. In two words, since these are compared more often than anything else.
    friend bool operator==(const NodeId& a, const NodeId& b) {
        return ((a.word(0) ^ b.word(0)) | (a.word(8) ^ b.word(8))) == 0;
    }
    friend std::strong_ordering operator<=>(const NodeId& a, const NodeId& b) {
        const auto high = big_endian(a.word(0)) <=> big_endian(b.word(0));
        return high != 0 ? high : big_endian(a.word(8)) <=> big_endian(b.word(8));
    }
    [[nodiscard]] bool known() const { return *this != NodeId{}; }
    [[nodiscard]] std::string str() const { return to_hex(bytes); }
    /// The first 8 hex digits, for log lines and tables.
    [[nodiscard]] std::string brief() const { return str().substr(0, 8); }
    [[nodiscard]] static std::optional<NodeId> parse(std::string_view text);

  private:
    [[nodiscard]] std::uint64_t word(std::size_t from) const {
        std::uint64_t value = 0;
        std::memcpy(&value, bytes.data() + from, sizeof value);
        return value;
    }
    [[nodiscard]] static std::uint64_t big_endian(std::uint64_t value) {
        return std::endian::native == std::endian::little ? std::byteswap(value) : value;
    }
};

/// Grows on every start of a node; what an older epoch said is void.
using BootEpoch = std::uint64_t;

/// Pairs an answer with its question. 0 means "none".
using RequestId = std::uint64_t;

/// Where a node begins to count its questions. Answers go to a node by whatever link there is, so one to its life
/// before may reach this one, and must match nothing. Below 2^48.
[[nodiscard]] constexpr RequestId first_request(BootEpoch epoch) { return (epoch & 0xffff) << 32U; }

/// Position of a chunk in its blob's grid, from 0.
using ChunkIndex = std::uint32_t;

}  // namespace fastreg

template <>
struct std::hash<fastreg::NodeId> {
    std::size_t operator()(const fastreg::NodeId& id) const noexcept {
        std::size_t value = 0;  // the bytes are random already
        std::memcpy(&value, id.bytes.data(), sizeof value);
        return value;
    }
};
