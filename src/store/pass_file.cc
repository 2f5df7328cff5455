#include "store/pass_file.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <new>
#include <utility>

namespace fastreg::store {

void PassFile::read_from(std::shared_ptr<File> file, ChunkMap map) {
    const std::lock_guard lock(mutex_);
    files_.emplace_back(std::move(file), std::move(map));
}

void PassFile::on_disk(ChunkIndex chunk) {
    const std::lock_guard lock(mutex_);
    if (files_.empty()) return;
    files_.back().second.set(chunk);
    drop(chunk);
}

void PassFile::let_go(ChunkIndex chunk) {
    const std::lock_guard lock(mutex_);
    drop(chunk);
}

void PassFile::drop(ChunkIndex chunk) {
    if (chunks_.erase(chunk) != 0) bytes_ -= grid_.size_of(chunk);
}

// The lock is not held while bytes are copied: who holds the memory of a chunk reads on when it was let go.
Result<std::size_t> PassFile::pread(std::span<std::byte> into, std::uint64_t offset) {
    if (offset >= grid_.blob_size()) return std::size_t{0};
    const auto want = static_cast<std::size_t>(std::min<std::uint64_t>(into.size(), grid_.blob_size() - offset));
    for (std::size_t got = 0; got < want;) {
        const std::uint64_t at = offset + got;
        const ChunkIndex chunk = grid_.index_at(at);
        const std::uint64_t within = at - grid_.offset_of(chunk);
        const auto piece = into.subspan(
            got, static_cast<std::size_t>(std::min<std::uint64_t>(want - got, grid_.size_of(chunk) - within)));
        Memory memory;
        std::shared_ptr<File> disk;
        {
            const std::lock_guard lock(mutex_);
            const auto has = std::find_if(files_.rbegin(), files_.rend(), [&](auto& f) { return f.second.has(chunk); });
            if (has != files_.rend()) {
                disk = has->first;
            } else if (const auto found = chunks_.find(chunk); found != chunks_.end()) {
                memory = found->second;
            }
        }
        if (memory) {
            std::memcpy(piece.data(), memory.get() + within, piece.size());
            got += piece.size();
        } else if (disk) {
            FR_TRY_ASSIGN(const auto read, disk->pread(piece, at));
            if (read == 0) return fail(Errc::io, "a file in partial/ is shorter than it was");
            got += read;
        } else {
            return fail(Errc::io, "bytes of a blob that passes through were read after they were let go");
        }
    }
    return want;
}

Status PassFile::pwrite(ByteView data, std::uint64_t offset) {
    if (offset > grid_.blob_size() || data.size() > grid_.blob_size() - offset) {
        return fail(Errc::io, "bytes beyond the end of a blob that passes through");
    }
    for (std::size_t put = 0; put < data.size();) {
        const std::uint64_t at = offset + put;
        const ChunkIndex chunk = grid_.index_at(at);
        const std::uint64_t within = at - grid_.offset_of(chunk);
        const std::uint64_t whole = grid_.size_of(chunk);
        const auto piece = data.subspan(
            put, static_cast<std::size_t>(std::min<std::uint64_t>(data.size() - put, whole - within)));
        Memory memory;
        {
            const std::lock_guard lock(mutex_);
            Memory& kept = chunks_[chunk];
            if (!kept) {
                kept = Memory(new (std::nothrow) std::byte[whole]);
                if (!kept) {
                    chunks_.erase(chunk);
                    return fail(Errc::no_space, "no memory for a chunk of a blob that passes through", ENOMEM);
                }
                bytes_ += whole;
            }
            memory = kept;
        }
        std::memcpy(memory.get() + within, piece.data(), piece.size());
        put += piece.size();
    }
    return {};
}

}  // namespace fastreg::store
