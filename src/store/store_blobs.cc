// Complete blobs: read and hash.
#include <cerrno>
#include <utility>

#include "store/store_impl.h"

namespace fastreg::store {
namespace {

constexpr std::size_t kHashBytes = 1U << 20U;
constexpr std::size_t kHashAtATime = 8;  // of these, before others have their turn

}  // namespace

Result<std::shared_ptr<File>> Store::Impl::open_blob(Shared& shared, const Digest& digest) {
    FR_TRY_ASSIGN(std::shared_ptr<File> file, shared.fs.open(shared.layout.blob(digest), OpenMode::read));
    shared.open_blobs.note(digest, file);
    return file;
}

void Store::Impl::open_whole(const Digest& digest, Answer<std::shared_ptr<File>> done) {
    const auto info = catalog.find(digest);
    if (!info) return done(fail(Errc::not_found, digest.str() + " is not here"));
    on_files(
        [shared = shared, digest, size = info->size]() -> Result<std::shared_ptr<File>> {
            FR_TRY_ASSIGN(auto file, open_blob(*shared, digest));
            FR_TRY_ASSIGN(const auto found, file->size());
            if (found == size) return file;
            return fail(Errc::corrupt, "the file of " + digest.str() + " has " + std::to_string(found) + " of " +
                                           std::to_string(size) + " bytes");
        },
        std::move(done));
}

void Store::Impl::read_small(const Digest& digest, std::uint64_t max, Answer<Bytes> done) {
    const auto info = catalog.find(digest);
    if (!info) {
        done(fail(Errc::not_found, digest.str() + " is not here"));
        return;
    }
    if (info->size > std::min(max, kSmallMax)) {
        done(fail(Errc::too_large, digest.str() + " has " + human_bytes(info->size) + ", more than " +
                                       human_bytes(std::min(max, kSmallMax))));
        return;
    }
    on_disk(
        lane_of(digest),
        [shared = shared, digest, size = info->size]() -> Result<Bytes> {
            FR_TRY_ASSIGN(const auto file,
                          shared->fs.open(shared->layout.blob(digest), OpenMode::read));
            Bytes data(size);
            FR_TRY_ASSIGN(const auto got, file->pread(data, 0));
            if (got != size || digest_of(digest.alg, data) != digest) {
                return fail(Errc::corrupt, "the stored bytes of " + digest.str() +
                                               " do not have its digest any more");
            }
            return data;
        },
        [this, digest, done = std::move(done)](Result<Bytes> data) {
            if (data) {
                touch(digest);
                done(std::move(data));
                return;
            }
            const auto code = data.error().code;
            if (code != Errc::corrupt && code != Errc::not_found && code != Errc::io) {
                done(std::move(data));
                return;
            }
            // verify() decides, behind whatever else is going on with this digest. Who is told asks find() then.
            verify(digest, [data = std::move(data), done](const Result<VerifyReport>&) { done(data); });
        });
}

/// A file that is being read back, a piece at a time.
struct Store::Impl::Hashing {
    Digest digest;
    std::unique_ptr<File> file;
    ChainBuilder hash;

    /// True: that was the end.
    Result<bool> read_on(Shared& disk) {
        const std::string path = disk.layout.blob(digest);
        if (!file) {
            FR_TRY_ASSIGN(file, disk.fs.open(path, OpenMode::read));
            FR_TRY_ASSIGN(const auto size, file->size());
            file->forget_cached(0, size);
        }
        Bytes buffer(kHashBytes);
        for (std::size_t i = 0; i < kHashAtATime; ++i) {
            FR_TRY_ASSIGN(const auto got, file->pread(buffer, hash.size()));
            if (got == 0) return true;
            hash.update(ByteView(buffer).first(got));
            if (hash.size() > kBlobSizeMax) return fail(Errc::too_large, path + " is over 1 TiB", EFBIG);
        }
        return false;
    }
};

/// Between two pieces its thread does what else waits there: chunks of every pull do. A stop waits for one piece only.
void Store::Impl::in_pieces(std::size_t lane, std::function<Result<bool>()> piece, Done done) {
    on_disk(lane, piece, [this, lane, piece, done = std::move(done)](const Result<bool>& over) {
        if (!over) return done(std::unexpected<Error>(over.error()));
        if (*over) return done({});
        if (closing_ != Closing::no) return done(fail(Errc::cancelled, "the store is closing"));
        in_pieces(lane, piece, done);
    });
}

void Store::Impl::hash(const Digest& digest, std::function<void(const Result<Hashed>&)> done) {
    const auto one = std::make_shared<Hashing>(Hashing{digest, nullptr, ChainBuilder(digest.alg)});
    in_pieces(
        lane_of(digest),
        [shared = shared, one] { return one->read_on(*shared); },
        [one, done = std::move(done)](const Status& read) {
            if (!read) return done(std::unexpected<Error>(read.error()));
            const std::uint64_t size = one->hash.size();
            done(Hashed{size, one->hash.finish()});
        });
}

void Store::Impl::verify(const Digest& digest, Answer<VerifyReport> done) {
    gate_.enter(digest, [this, digest, done = std::move(done)] {
        verify_inside(digest, [this, digest, done](Result<VerifyReport> report, const Chain&) {
            done(std::move(report));
            gate_.leave(digest);
        });
    });
}

void Store::Impl::verify_inside(const Digest& digest, OnJudged done) {
    if (!catalog.find(digest)) {
        done(fail(Errc::not_found, digest.str() + " is not here"), {});
        return;
    }
    hash(digest, [this, digest, done = std::move(done)](const Result<Hashed>& hashed) { judge(digest, hashed, done); });
}

void Store::Impl::judge(const Digest& digest, const Result<Hashed>& hashed, const OnJudged& done) {
    if (!hashed) {
        const auto code = hashed.error().code;
        const bool gone = code == Errc::not_found;
        if (gone) withdraw(digest, WithdrawReason::missing);
        const Error lost{Errc::corrupt, 0, "its file is gone"};  // not_found: there was no blob
        const auto tell = [done, error = gone ? lost : hashed.error()] { done(std::unexpected<Error>(error), {}); };
        if (code == Errc::io) {
            discard(digest, WithdrawReason::unreadable, false, tell);
        } else {
            tell();
        }
        return;
    }
    const VerifyReport report{hashed->bytes, hashed->result.digest == digest, hashed->result.digest};
    if (!report.good) {
        discard(digest, WithdrawReason::bad_bytes, true, [done, report] { done(report, {}); });
        return;
    }
    auto info = *catalog.find(digest);
    info.size = hashed->bytes;
    const bool was_verified = info.verified;
    info.verified = true;
    info.checked_ms = wall_ms();
    const ByteView links = hashed->result.chain.bytes();
    admit({digest, info.size, {}, nullptr, Bytes(links.begin(), links.end())}, info);
    if (!was_verified && !info.synced) sync_later(digest);
    done(report, hashed->result.chain);
}

void Store::Impl::chain_of(const Digest& digest, Answer<Chain> done) {
    const auto info = catalog.find(digest);
    if (!info) {
        done(fail(Errc::not_found, digest.str() + " is not here"));
        return;
    }
    const ChunkGrid grid(info->size);
    const auto by_hashing = [this, digest, done] {
        gate_.enter(digest, [this, digest, done] {
            verify_inside(digest, [this, digest, done](const Result<VerifyReport>& report,
                                                       Chain chain) {
                if (!report) {
                    done(std::unexpected<Error>(report.error()));
                } else if (!report->good) {
                    done(fail(Errc::corrupt, "the stored bytes hash to " + report->found.str() +
                                                 ", not to " + digest.str()));
                } else {
                    done(std::move(chain));
                }
                gate_.leave(digest);
            });
        });
    };
    if (!info->verified) {
        by_hashing();
        return;
    }
    if (grid.count() == 1) {
        done(Chain::from_bytes(digest.alg, grid, {}));
        return;
    }
    on_index([shared = shared, digest] { return shared->cache->chain(digest); },
             [digest, grid, done, by_hashing](const Result<std::optional<Bytes>>& links) {
                 if (links && *links) {
                     auto chain = Chain::from_bytes(digest.alg, grid, **links);
                     if (chain) {
                         done(std::move(chain));
                         return;
                     }
                 }
                 by_hashing();
             });
}

void Store::Impl::touch(const Digest& digest) {
    auto* info = catalog.edit(digest);
    if (info == nullptr) return;
    info->last_use_ms = wall_ms();
    touched_[digest] = info->last_use_ms;
}

}  // namespace fastreg::store
