// Uploads: sessions, their bodies, and the steps from the last byte to the 201.
#include <algorithm>

#include "base/log.h"
#include "node/service/reply.h"
#include "node/service/service.h"

namespace fastreg::node {

namespace r = registry;

namespace {

/// The disk or a limit refused the bytes: nothing more will go into this file.
bool is_over(const Error& e) {
    return e.code == Errc::no_space || e.code == Errc::io || e.code == Errc::too_large;
}
r::Answer body_refused(const Error& why) {
    keep_for_operator(why);
    return r::error_answer(r::from_body_error(why, r::ErrorCode::blob_upload_invalid));
}
r::Answer write_refused(const r::Name& name, const std::string& id, const r::UploadRefused& why) {
    if (why.offset) return r::upload_out_of_order(name, id, *why.offset);
    return r::error_answer(why.error);
}

}  // namespace

void Service::start_upload(r::StartUpload ask, const Asker& asker, OnAnswer answer) {
    if (!ask.mount) return open_upload(ask, asker, std::move(answer));
    if (ask.from.empty()) return mount_unnamed(std::move(ask), asker, std::move(answer));
    if (!r::is_repository(ask.from)) return open_upload(ask, asker, std::move(answer));
    const std::string from = ask.from;
    core_.read_rows(from, repo::Query::one(repo::blob_key(*ask.mount)),
                    [this, ask = std::move(ask), asker, answer = std::move(answer)](
                        Result<std::vector<repo::Row>> rows, bool) {
                        auto link = rows && !rows->empty() ? repo::BlobLinkValue::decode(rows->front().value)
                                                           : fail(Errc::not_found, "it is not there to be mounted");
                        if (!link) return open_upload(ask, asker, answer);
                        link->manifest.reset();  // of the other repository
                        mount_touched(ask, *link, asker, answer);
                    });
}

/// The source may be deleted at any moment: the homes are told before the client is.
void Service::mount_touched(const r::StartUpload& ask, const repo::BlobLinkValue& link, const Asker& asker,
                            const OnAnswer& answer) {
    core_.touch(*ask.mount, link.size, [this, ask, asker, link, answer](bool stamped) {
        if (!stamped) return open_upload(ask, asker, answer);
        mount(ask, link, asker, answer);
    });
}

// Who knows a digest and not its repository: to know it is no right, so whoever may not read every repository was
// stopped at the door. The blob has to be here; to look further would take longer than most uploads.
void Service::mount_unnamed(r::StartUpload ask, const Asker& asker, OnAnswer answer) {
    // The file of a deleted blob stays until it is collected: only a link that lives says that it is not one.
    if (options_.deletes) {
        const std::string* const from = pushed_to_.find(*ask.mount);
        if (from == nullptr) return open_upload(ask, asker, std::move(answer));
        ask.from = *from;
        return start_upload(std::move(ask), asker, std::move(answer));
    }
    const auto here = core_.store().find(*ask.mount);
    // A cached copy may be of a private image of another registry; what was pushed is not.
    if (!here || !(here->pushed || here->home)) return open_upload(ask, asker, std::move(answer));
    ask.from = "any";
    mount_touched(ask, {here->size}, asker, answer);
}

void Service::mount(const r::StartUpload& ask, const repo::BlobLinkValue& link, const Asker& asker,
                    const OnAnswer& answer) {
    mirrored_names_.on_pushed(ask.name.repository);
    core_.write_rows(ask.name.repository, {{repo::blob_key(*ask.mount), link.encode()}},
                     [this, ask, asker, answer](Status written) {
                         if (!written) return say(answer, refusal(written.error(), r::ErrorCode::blob_unknown));
                         log::info("blob.mounted", {{"repository", r::as_written(ask.name)},
                                                    {"digest", ask.mount->brief()},
                                                    {"from", ask.from},
                                                    {"client", asker.client},
                                                    {"ms", millis_of(core_.now() - asker.since)}});
                         say(answer, r::blob_created(ask.name, *ask.mount));
                     });
}

void Service::open_upload(const r::StartUpload& ask, const Asker& asker, OnAnswer answer) {
    r::UploadId id;
    secret_random(id.random);
    id.owner = core_.store().identity().node;
    const auto opened = uploads_.open(core_.now(), id, ask.name.repository, 0, asker.counted_as);
    if (!opened) return say(answer, r::error_answer(opened.error()));
    const HashAlg alg = ask.digest ? ask.digest->alg : ask.algorithm;
    core_.store().begin_upload(
        [this, ask, asker, id, answer = std::move(answer)](Result<std::shared_ptr<store::UploadFile>> file) {
            if (!file) {
                uploads_.remove(id);
                return say(answer, refusal(file.error(), r::ErrorCode::blob_upload_unknown));
            }
            upload_files_[id] = {*file, asker.since, asker.user, asker.restricted};
            const std::string text = text_of(id, ask.name.repository);
            if (!ask.digest) return say(answer, r::upload_started(ask.name, text));
            r::PutUpload put;
            put.name = ask.name;
            put.id = text;
            put.digest = *ask.digest;
            put.content_length = ask.content_length;
            put_upload(std::move(put), false, asker, answer);
        },
        alg);
}

std::string Service::text_of(const r::UploadId& id, const std::string& repository) const {
    const auto upload = upload_files_.find(id);
    const std::string user = upload == upload_files_.end() ? std::string() : upload->second.user;
    return r::make_upload_id(id, options_.upload_key, repository, user);
}

std::optional<r::UploadId> Service::own_upload(const Name& name, const std::string& text, const Asker& asker,
                                               const OnAnswer& answer) {
    std::string user = asker.user;
    if (asker.passed_on) {  // that member knows the user, and this node whose upload it is
        const auto claimed = r::parse_upload_id(text);
        const auto upload = claimed ? upload_files_.find(*claimed) : upload_files_.end();
        if (upload != upload_files_.end()) user = upload->second.user;
    }
    auto id = r::verify_upload_id(text, options_.upload_key, name.repository, user);
    for (const Mac& other : options_.other_upload_keys) {
        if (!id) id = r::verify_upload_id(text, other, name.repository, user);
    }
    if (!id) {
        say(answer, r::error_answer(id.error()));
        return std::nullopt;
    }
    if (id->owner == core_.store().identity().node) return *id;
    const Member* owner = core_.gossip().find(id->owner);
    if (owner == nullptr || !owner->reachable() || owner->http.empty()) {
        say(answer, r::error_answer(r::make_error(r::ErrorCode::blob_upload_unknown,
                                                  "the node that holds this upload is gone; start again")));
    } else {
        answer(ServiceAnswer{ProxyTo{owner->id, owner->http}});
    }
    return std::nullopt;
}

void Service::patch_upload(r::PatchUpload ask, const Asker& asker, OnAnswer answer) {
    const auto id = own_upload(ask.name, ask.id, asker, answer);
    if (!id) return;
    const auto write = uploads_.begin_write(core_.now(), *id, ask.name.repository, ask.content_range,
                                            ask.content_length);
    if (!write) return say(answer, write_refused(ask.name, ask.id, write.error()));
    UploadBody body{
        upload_files_[*id].file, write->most,
        [this, id = *id, ask](std::uint64_t bytes, Status read, OnAnswer then) {
            writing_.erase(id);
            const auto counted = uploads_.on_bytes(core_.now(), id, bytes);
            uploads_.end_write(core_.now(), id);
            if (!read) {
                if (!counted || is_over(read.error())) drop_upload(id);
                return say(then, body_refused(read.error()));
            }
            if (!counted) {
                drop_upload(id);
                return say(then, r::error_answer(counted.error()));
            }
            const auto view = uploads_.find(id, ask.name.repository);
            if (!view) return say(then, r::error_answer(view.error()));
            say(then, r::upload_progress(ask.name, ask.id, view->offset));
        }};
    take_body(*id, ask.content_length, std::move(body), std::move(answer));
}

void Service::put_upload(r::PutUpload ask, bool resumable, const Asker& asker, OnAnswer answer) {
    const auto id = own_upload(ask.name, ask.id, asker, answer);
    if (!id) return;
    if (ask.content_length == 0U) {
        // Not while another request writes: it would be cut off, and the upload lost.
        const auto empty = uploads_.begin_write(core_.now(), *id, ask.name.repository, std::nullopt, 0);
        if (!empty) return say(answer, write_refused(ask.name, ask.id, empty.error()));
        return commit_upload(ask.name, *id, ask.digest, asker, std::move(answer));
    }
    const auto write = uploads_.begin_write(core_.now(), *id, ask.name.repository, ask.content_range,
                                            ask.content_length);
    if (!write) {
        if (!resumable) drop_upload(*id);  // its client never learns that there is one
        return say(answer, write_refused(ask.name, ask.id, write.error()));
    }
    UploadBody body{
        upload_files_[*id].file, write->most,
        [this, id = *id, ask, asker, resumable](std::uint64_t bytes, Status read, OnAnswer then) {
            writing_.erase(id);
            const auto counted = uploads_.on_bytes(core_.now(), id, bytes);
            if (!read || !counted) {
                uploads_.end_write(core_.now(), id);
                if (!counted || !resumable || is_over(read.error())) drop_upload(id);
                if (!read) return say(then, body_refused(read.error()));
                return say(then, r::error_answer(counted.error()));
            }
            commit_upload(ask.name, id, ask.digest, asker, std::move(then));
            uploads_.end_write(core_.now(), id);  // of a commit that was refused
        }};
    take_body(*id, ask.content_length, std::move(body), std::move(answer));
}

void Service::take_body(const r::UploadId& id, std::optional<std::uint64_t> length, UploadBody body,
                        OnAnswer answer) {
    writing_.insert(id);
    if (!length) return answer(ServiceAnswer{std::move(body)});
    core_.store().ask_room(*length, [this, id, body = std::move(body),
                                     answer = std::move(answer)](const Status& room) {
        if (room) return answer(ServiceAnswer{body});
        writing_.erase(id);
        drop_upload(id);
        say(answer, body_refused(room.error()));
    });
}

void Service::commit_upload(const Name& name, const r::UploadId& id, const Digest& digest,
                            const Asker& asker, OnAnswer answer) {
    const auto begun = uploads_.begin_commit(core_.now(), id, name.repository);
    if (!begun) {
        return say(answer, write_refused(name, text_of(id, name.repository), begun.error()));
    }
    const auto keep = [=, this](const Status& marked) {
        if (marked && upload_files_.contains(id)) return keep_upload(name, id, digest, asker, answer);
        drop_upload(id);
        const Error why = marked ? Error{Errc::not_found, 0, "the upload has ended; start again"} : marked.error();
        say(answer, refusal(why, r::ErrorCode::blob_upload_unknown));
    };
    const auto mark = [=, this, restricted = upload_files_[id].restricted] {
        restricted ? marks_.leave(PrivateMarks::kPushed, {digest}, keep) : keep({});
    };
    const auto here = core_.store().find(digest);
    if (!here || here->size != *begun) return mark();
    // The store keeps the copy that it has. Who pushes a layer again may do so because that one has gone bad.
    core_.downloads().verify(digest, [mark](const Result<store::VerifyReport>&) { mark(); });
}

void Service::keep_upload(const Name& name, const r::UploadId& id, const Digest& digest, const Asker& asker,
                          OnAnswer answer) {
    core_.store().commit_upload(
        upload_files_[id].file, digest, true, store::Durability::home,
        [this, name, id, digest, asker, answer = std::move(answer)](Result<store::BlobInfo> info) {
            if (!info) {
                const bool wrong = info.error().code == Errc::corrupt;
                drop_upload(id);
                if (wrong) {
                    return say(answer, r::error_answer(r::make_error(r::ErrorCode::digest_invalid,
                                                                     info.error().what)));
                }
                return say(answer, refusal(info.error(), r::ErrorCode::blob_upload_invalid));
            }
            uploads_.remove(id);
            Asker pusher = asker;  // since the session began
            if (const auto upload = upload_files_.extract(id)) pusher.since = upload.mapped().since;
            finish_push(name, digest, info->size, pusher, answer);
        });
}

void Service::finish_push(const Name& name, const Digest& digest, std::uint64_t size, const Asker& asker,
                          OnAnswer answer) {
    core_.on_pushed(digest, size, asker.client);
    pushed_to_.put(digest, name.repository);
    mirrored_names_.on_pushed(name.repository);
    const repo::BlobLinkValue link{size, repo::BlobLinkValue::Origin::pushed, {}};
    core_.write_rows(name.repository, {{repo::blob_key(digest), link.encode()}},
                     [this, name, digest, size, asker, answer = std::move(answer)](Status written) {
                         if (!written) return say(answer, refusal(written.error(), r::ErrorCode::blob_unknown));
                         log::info("blob.pushed", {{"repository", r::as_written(name)},
                                                   {"digest", digest.brief()},
                                                   {"bytes", size},
                                                   {"client", asker.client},
                                                   {"ms", millis_of(core_.now() - asker.since)}});
                         say(answer, r::blob_created(name, digest));
                     });
}

void Service::upload_status(const r::UploadStatus& ask, const Asker& asker, OnAnswer answer) {
    const auto id = own_upload(ask.name, ask.id, asker, answer);
    if (!id) return;
    const auto view = uploads_.find(*id, ask.name.repository);
    if (!view) return say(answer, r::error_answer(view.error()));
    say(answer, r::upload_status(ask.name, ask.id, view->offset));
}

void Service::cancel_upload(const r::CancelUpload& ask, const Asker& asker, OnAnswer answer) {
    const auto id = own_upload(ask.name, ask.id, asker, answer);
    if (!id) return;
    const auto view = uploads_.find(*id, ask.name.repository);
    if (!view) return say(answer, r::error_answer(view.error()));
    if (view->state != r::UploadState::open) {
        return say(answer, r::error_answer(r::make_error(r::ErrorCode::blob_upload_invalid,
                                                         "the upload is being written; try again")));
    }
    drop_upload(*id);
    say(answer, r::upload_cancelled());
}

void Service::drop_upload(const r::UploadId& id) {
    uploads_.remove(id);
    const auto at = upload_files_.find(id);
    if (at == upload_files_.end()) return;
    core_.store().abort_upload(at->second.file, [](Status status) {
        if (!status) log::warn("upload.not_removed", {{"why", describe(status.error())}});
    });
    upload_files_.erase(at);
}

void Service::on_deadline() {
    // A body in hand ends by the deadlines of its connection, not by those of an idle session.
    for (const auto& id : writing_) (void)uploads_.on_bytes(core_.now(), id, 0);
    for (const auto& id : uploads_.expire(core_.now())) drop_upload(id);
}

}  // namespace fastreg::node
