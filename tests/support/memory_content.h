// The bytes of a file of a MemoryFs: pieces that never change, so that the cache, the writes that wait and the medium
// share them. What lies between them reads as zeros. A value.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "base/bytes.h"

namespace fastreg::test {

class MemoryContent {
  public:
    struct Piece {
        std::shared_ptr<const std::byte[]> owner;
        ByteView bytes;

        [[nodiscard]] static Piece copy_of(ByteView bytes);
        [[nodiscard]] Piece part(std::uint64_t skip, std::uint64_t length) const {
            return {owner, bytes.subspan(skip, length)};
        }
    };

    [[nodiscard]] std::uint64_t size() const { return size_; }
    /// How many bytes there were.
    std::size_t read(std::span<std::byte> into, std::uint64_t offset) const;
    void write(Piece piece, std::uint64_t offset);
    void resize(std::uint64_t size);
    /// Of a byte that is there.
    void flip(std::uint64_t offset, std::byte mask);

  private:
    using Pieces = std::map<std::uint64_t, Piece>;  // by their first byte; none overlap

    /// No piece lies across `offset` afterwards; the first one from there on.
    Pieces::iterator split_at(std::uint64_t offset);

    Pieces pieces_;
    std::uint64_t size_ = 0;
};

}  // namespace fastreg::test
