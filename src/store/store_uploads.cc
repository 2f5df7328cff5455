// Blobs that arrive in order, and small ones that arrive whole.
#include <algorithm>
#include <utility>

#include "store/store_impl.h"
#include "store/upload_ops.h"

namespace fastreg::store {

void Store::Impl::begin_upload(Answer<std::shared_ptr<UploadFile>> done, HashAlg alg) {
    std::array<std::byte, 8> salt{};
    options_.random(salt);
    std::uint64_t lane = 0;
    std::memcpy(&lane, salt.data(), sizeof lane);
    const std::uint64_t midstates_until = options_.multi_buffer ? RecentMidstates::kUploadBytes : 0;
    on_disk(
        lane,
        [shared = shared, path = temporary("upload"), lane, alg,
         midstates_until]() -> Result<std::shared_ptr<UploadFile>> {
            FR_TRY_ASSIGN(std::shared_ptr<File> file, shared->fs.open(path, OpenMode::create_new));
            return std::make_shared<UploadFile>(path, lane, std::move(file), ChainBuilder(alg, midstates_until));
        },
        [this, done = std::move(done)](Result<std::shared_ptr<UploadFile>> upload) {
            if (upload) {
                ++uploads_;
                open_uploads_.emplace(UploadOps::path(**upload), *upload);
            }
            done(std::move(upload));
        });
}

void Store::Impl::append(std::shared_ptr<UploadFile> upload, Block block, Done done) {
    const std::string& path = UploadOps::path(*upload);
    const bool fitting = fits(block.size()) || closing_ != Closing::no;
    Append next{upload, std::move(block), std::move(done), appends_++, false};
    const auto held = held_appends_.find(path);
    if (held == held_appends_.end() && fitting) return append_now(std::move(next));
    // In the order of the calls, so all later ones wait with the first.
    const bool first = held == held_appends_.end();
    held_appends_[path].blocks.push_back(std::move(next));
    if (first) go_on_appending(path);
}

/// The disk refused it, though there seemed to be room: others have filled it since the last look. Blocks that
/// were on their way behind it come back as well, and go before those that came later.
void Store::Impl::hold(Append refused) {
    const std::string path = UploadOps::path(*refused.upload);
    refused.again = true;
    HeldAppends& held = held_appends_[path];
    const auto behind = std::ranges::find_if(
        held.blocks, [&](const Append& other) { return other.order > refused.order; });
    held.blocks.insert(behind, std::move(refused));
    held.refused = true;
    if (!held.going) go_on_appending(path);
}

void Store::Impl::go_on_appending(const std::string& path) {
    HeldAppends& held = held_appends_.at(path);
    const auto upload = held.blocks.front().upload;
    const std::uint64_t bytes = held.blocks.front().block.size();
    held.going = !held.refused || !UploadOps::under_way(*upload);
    if (!held.going) return;  // who comes back last goes on
    if (!std::exchange(held.refused, false)) return with_room(bytes, [this, path] { append_held(path); });
    make_room(bytes, [this, path, upload] {
        on_disk(
            UploadOps::lane(*upload), [upload] { return UploadOps::try_again(*upload); },
            [this, path](bool) { append_held(path); });
    });
}

void Store::Impl::append_held(const std::string& path) {
    HeldAppends& held = held_appends_.at(path);
    if (held.refused) return go_on_appending(path);  // one from before came back meanwhile
    Append next = std::move(held.blocks.front());
    held.blocks.pop_front();
    const bool more = !held.blocks.empty();
    if (!more) held_appends_.erase(path);
    append_now(std::move(next));
    if (more) go_on_appending(path);
}

void Store::Impl::append_now(Append next) {
    const std::uint64_t bytes = next.block.size();
    UploadFile& upload = *next.upload;
    auto status = UploadOps::usable(upload);
    if (status && bytes > kBlobSizeMax - upload.queued()) {
        status = fail(Errc::too_large, "the upload passes " + human_bytes(kBlobSizeMax) +
                                           "; blobs over that are refused");
    }
    if (status) status = room_for(bytes);
    if (!status) {
        if (UploadOps::refuse(upload, status.error())) tell_refused(status.error());
        next.done(std::move(status));
        return;
    }
    UploadOps::queued(upload, bytes);
    upload_bytes_ += bytes;
    struct Written {
        Status status;
        Append block;
    };
    on_disk(
        UploadOps::lane(upload),
        [shared = shared, next = std::move(next), min_free = options_.min_free_bytes]() mutable {
            auto written = UploadOps::append(shared->free_space, *next.upload, next.block.filled(), min_free);
            return Written{std::move(written), std::move(next)};
        },
        [this](Written written) { appended(std::move(written.block), std::move(written.status)); });
}

void Store::Impl::appended(Append next, Status status) {
    const std::uint64_t bytes = next.block.size();
    const auto upload = next.upload;
    if (status) {
        UploadOps::written(*upload, bytes);
        next.done({});
    } else {
        UploadOps::unqueued(*upload, bytes);
        if (open_uploads_.contains(UploadOps::path(*upload))) upload_bytes_ -= bytes;
        if (status.error().code == Errc::no_space && !next.again && closing_ == Closing::no &&
            UploadOps::usable(*upload)) {
            hold(std::move(next));
        } else {
            if (UploadOps::refuse(*upload, status.error())) tell_refused(status.error());
            next.done(std::move(status));
        }
    }
    const auto held = held_appends_.find(UploadOps::path(*upload));
    if (held != held_appends_.end() && !held->second.going) go_on_appending(held->first);
}

void Store::Impl::commit_upload(std::shared_ptr<UploadFile> upload,
                                const Digest& expected,
                                bool pushed,
                                Durability durability,
                                Answer<BlobInfo> done) {
    if (auto status = UploadOps::usable(*upload); !status) {
        done(std::unexpected<Error>(std::move(status).error()));
        return;
    }
    UploadOps::set_committing(*upload, true);
    on_disk(
        UploadOps::lane(*upload),
        [upload, expected] { return UploadOps::hash(*upload, expected); },
        [this, upload, expected, pushed, durability,
         done = std::move(done)](const Result<ChainBuilder::Result>& hashed) {
            if (!hashed) {
                UploadOps::set_committing(*upload, false);
                UploadOps::refuse(*upload, hashed.error());
                done(std::unexpected<Error>(hashed.error()));
                return;
            }
            recent_midstates.put_blob(expected, hashed->grid, hashed->midstates);
            const ByteView links = hashed->chain.bytes();
            Placing placing{expected, hashed->grid.blob_size(), UploadOps::path(*upload),
                            upload->file(), Bytes(links.begin(), links.end()), pushed, durability};
            gate_.enter(expected, [this, upload, placing = std::move(placing), done] {
                place(placing, [this, upload, digest = placing.digest,
                                done](Result<BlobInfo> placed) {
                    if (!placed) tell_refused(placed.error());
                    forget_upload(*upload);
                    done(std::move(placed));
                    gate_.leave(digest);
                });
            });
        });
}

void Store::Impl::abort_upload(std::shared_ptr<UploadFile> upload, Done done) {
    const std::string path = UploadOps::path(*upload);
    if (!open_uploads_.contains(path)) {
        done({});
        return;
    }
    UploadOps::close(*upload);
    on_disk(
        UploadOps::lane(*upload), [shared = shared, path] { return shared->fs.unlink(path); },
        [this, upload, done = std::move(done)](Status status) {
            forget_upload(*upload);
            done(unless_missing(std::move(status)));
        });
}

void Store::Impl::forget_upload(UploadFile& upload) {
    UploadOps::close(upload);
    if (open_uploads_.erase(UploadOps::path(upload)) == 0) return;
    --uploads_;
    upload_bytes_ -= upload.queued();
}

void Store::Impl::put_small(const Digest& digest,
                            Bytes data,
                            bool pushed,
                            Durability durability,
                            Done done) {
    if (data.size() > kSmallMax) {
        return done(fail(Errc::too_large, digest.str() + " has " + human_bytes(data.size()) + "; at most " +
                                              human_bytes(kSmallMax) + " may be put in one piece"));
    }
    const std::uint64_t size = data.size();
    const auto shared_data = std::make_shared<const Bytes>(std::move(data));
    with_room(size, [this, digest, size, shared_data, pushed, durability, done = std::move(done)] {
        put_small_now(digest, shared_data, pushed, durability, [=, this](Status kept) {
            if (kept || kept.error().code != Errc::no_space) return done(std::move(kept));
            // Others have filled the file system since the last look at it.
            make_room(size, [=, this] {
                put_small_now(digest, shared_data, pushed, durability, [this, done](Status again) {
                    if (!again) tell_refused(again.error());
                    done(std::move(again));
                });
            });
        });
    });
}

void Store::Impl::put_small_now(const Digest& digest, std::shared_ptr<const Bytes> data, bool pushed,
                                Durability durability, Done done) {
    const std::uint64_t size = data->size();
    if (auto status = room_for(size); !status) return done(std::move(status));
    upload_bytes_ += size;
    gate_.enter(digest, [this, digest, size, data = std::move(data), pushed, durability, done = std::move(done)] {
        const auto finish = [this, digest, size, done](const Status& outcome) {
            upload_bytes_ -= size;
            done(outcome);
            gate_.leave(digest);
        };
        const std::string path = temporary("small");
        on_disk(
            lane_of(digest),
            [shared = shared, digest, data, path,
             min_free = options_.min_free_bytes]() -> Result<std::shared_ptr<File>> {
                const auto found = digest_of(digest.alg, *data);
                if (found != digest) {
                    return fail(Errc::corrupt,
                                "the bytes hash to " + found.str() + ", not to " + digest.str());
                }
                FR_TRY(shared->free_space.take(data->size(), min_free));
                FR_TRY_ASSIGN(std::shared_ptr<File> file,
                              shared->fs.open(path, OpenMode::create_new));
                if (auto written = file->pwrite(*data, 0); !written) {
                    (void)shared->fs.unlink(path);
                    return std::unexpected<Error>(std::move(written).error());
                }
                return file;
            },
            [this, digest, size, path, pushed, durability,
             finish](const Result<std::shared_ptr<File>>& file) {
                if (!file) {
                    finish(std::unexpected<Error>(file.error()));
                    return;
                }
                place({digest, size, path, *file, std::nullopt, pushed, durability},
                      [finish](const Result<BlobInfo>& placed) {
                          if (placed) {
                              finish({});
                          } else {
                              finish(std::unexpected<Error>(placed.error()));
                          }
                      });
            });
    });
}

std::string Store::Impl::temporary(std::string_view kind) {
    std::array<std::byte, 16> salt{};
    options_.random(salt);
    return shared->layout.temporary(kind, to_hex(salt));
}

}  // namespace fastreg::store
