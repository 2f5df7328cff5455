// Pieces are split where a write or the end of the file meets them.
#include "tests/support/memory_content.h"

#include <algorithm>
#include <iterator>

namespace fastreg::test {

MemoryContent::Piece MemoryContent::Piece::copy_of(ByteView bytes) {
    const std::shared_ptr<std::byte[]> copy(new std::byte[bytes.size()]);
    std::ranges::copy(bytes, copy.get());
    return {copy, {copy.get(), bytes.size()}};
}

std::size_t MemoryContent::read(std::span<std::byte> into, std::uint64_t offset) const {
    if (offset >= size_) return 0;
    const std::uint64_t end = offset + std::min<std::uint64_t>(into.size(), size_ - offset);
    std::uint64_t at = offset;
    const auto zeros_until = [&](std::uint64_t until) {
        std::fill_n(into.data() + (at - offset), until - at, std::byte{});
        at = until;
    };
    auto piece = pieces_.upper_bound(offset);
    if (piece != pieces_.begin()) --piece;
    for (; piece != pieces_.end() && piece->first < end; ++piece) {
        const std::uint64_t until = std::min(end, piece->first + piece->second.bytes.size());
        if (until <= at) continue;
        zeros_until(std::max(at, piece->first));
        std::copy_n(piece->second.bytes.data() + (at - piece->first), until - at, into.data() + (at - offset));
        at = until;
    }
    zeros_until(end);
    return end - offset;
}

void MemoryContent::write(Piece piece, std::uint64_t offset) {
    const std::uint64_t end = offset + piece.bytes.size();
    const auto first = split_at(offset);
    pieces_.emplace_hint(pieces_.erase(first, split_at(end)), offset, std::move(piece));
    size_ = std::max(size_, end);
}

void MemoryContent::resize(std::uint64_t size) {
    pieces_.erase(split_at(size), pieces_.end());
    size_ = size;
}

void MemoryContent::flip(std::uint64_t offset, std::byte mask) {
    std::byte byte{};
    read({&byte, 1}, offset);
    byte ^= mask;
    write(Piece::copy_of({&byte, 1}), offset);
}

MemoryContent::Pieces::iterator MemoryContent::split_at(std::uint64_t offset) {
    const auto next = pieces_.lower_bound(offset);
    if (next == pieces_.begin()) return next;
    auto& [begin, piece] = *std::prev(next);
    const std::uint64_t before = offset - begin;
    if (before >= piece.bytes.size()) return next;
    const auto rest = pieces_.emplace_hint(next, offset, piece.part(before, piece.bytes.size() - before));
    piece.bytes = piece.bytes.first(before);
    return rest;
}

}  // namespace fastreg::test
