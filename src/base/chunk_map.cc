#include "base/chunk_map.h"

#include <algorithm>

#include "base/result.h"

namespace fastreg {

ChunkMap::ChunkMap(ChunkIndex count, bool full) : count_(count), words_((count + 63) / 64) {
    if (full) set_all();
}

bool ChunkMap::set(ChunkIndex i) {
    FR_ASSERT(i < count_);
    if (has(i)) return false;
    words_[i / 64] |= 1ULL << (i % 64);
    ++set_;
    return true;
}

bool ChunkMap::clear(ChunkIndex i) {
    if (!has(i)) return false;
    words_[i / 64] &= ~(1ULL << (i % 64));
    --set_;
    return true;
}

void ChunkMap::clear_all_of(const ChunkMap& other) {
    for (std::size_t w = 0; w < words_.size() && w < other.words_.size(); ++w) {
        set_ -= static_cast<ChunkIndex>(std::popcount(words_[w] & other.words_[w]));
        words_[w] &= ~other.words_[w];
    }
}

void ChunkMap::set_all() {
    for (auto& word : words_) word = ~0ULL;
    if (count_ % 64 != 0) words_.back() = (1ULL << (count_ % 64)) - 1;
    set_ = count_;
}

ChunkIndex ChunkMap::first_missing(ChunkIndex from) const {
    for (ChunkIndex w = from / 64; w < words_.size(); ++w) {
        std::uint64_t missing = ~words_[w];
        if (w == from / 64) missing &= ~0ULL << (from % 64);
        if (missing != 0) {
            const auto i = w * 64 + static_cast<ChunkIndex>(std::countr_zero(missing));
            return i < count_ ? i : count_;
        }
    }
    return count_;
}

ChunkIndex ChunkMap::first_set(ChunkIndex from) const {
    for (ChunkIndex w = from / 64; w < words_.size(); ++w) {
        std::uint64_t present = words_[w];
        if (w == from / 64) present &= ~0ULL << (from % 64);
        if (present != 0) return w * 64 + static_cast<ChunkIndex>(std::countr_zero(present));
    }
    return count_;
}

ChunkIndex ChunkMap::first_common(const ChunkMap& other, ChunkIndex from) const {
    const std::size_t end = std::min(words_.size(), other.words_.size());
    for (std::size_t w = from / 64; w < end; ++w) {
        std::uint64_t common = words_[w] & other.words_[w];
        if (w == from / 64) common &= ~0ULL << (from % 64);
        if (common != 0) return static_cast<ChunkIndex>(w * 64) + static_cast<ChunkIndex>(std::countr_zero(common));
    }
    return count_;
}

ChunkIndex ChunkMap::last_common(const ChunkMap& other, ChunkIndex end) const {
    for (std::size_t w = std::min({words_.size(), other.words_.size(), std::size_t{end} / 64 + 1}); w-- > 0;) {
        std::uint64_t common = words_[w] & other.words_[w];
        if (w == end / 64) common &= (1ULL << (end % 64)) - 1;
        if (common != 0) return static_cast<ChunkIndex>(w * 64) + static_cast<ChunkIndex>(std::bit_width(common) - 1);
    }
    return count_;
}

bool ChunkMap::has_beyond(const ChunkMap& other) const {
    for (std::size_t w = 0; w < words_.size(); ++w) {
        const std::uint64_t known = w < other.words_.size() ? other.words_[w] : 0;
        if ((words_[w] & ~known) != 0) return true;
    }
    return false;
}

ChunkIndex ChunkMap::count_beyond(const ChunkMap& other) const {
    ChunkIndex count = 0;
    for (std::size_t w = 0; w < words_.size(); ++w) {
        const std::uint64_t known = w < other.words_.size() ? other.words_[w] : 0;
        count += static_cast<ChunkIndex>(std::popcount(words_[w] & ~known));
    }
    return count;
}

Bytes ChunkMap::to_bytes() const {
    Bytes bytes((count_ + 7) / 8);
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        bytes[i] = static_cast<std::byte>(words_[i / 8] >> (8 * (i % 8)));
    }
    return bytes;
}

bool ChunkMap::from_bytes(ChunkIndex count, ByteView bytes) {
    if (bytes.size() != (std::size_t{count} + 7) / 8) return false;
    if (count % 8 != 0 && (std::to_integer<unsigned>(bytes.back()) >> (count % 8)) != 0) return false;
    count_ = count;
    set_ = 0;
    words_.assign((count + 63) / 64, 0);
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        words_[i / 8] |= std::to_integer<std::uint64_t>(bytes[i]) << (8 * (i % 8));
        set_ += static_cast<ChunkIndex>(std::popcount(std::to_integer<unsigned>(bytes[i])));
    }
    return true;
}

}  // namespace fastreg
