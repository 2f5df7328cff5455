// Blobs out: from the file when it is here, as a stream while it arrives; and their deletion.
#include "node/service/reply.h"
#include "node/service/service.h"
#include "node/service/several_ranges.h"

namespace fastreg::node {

namespace r = registry;

void Service::get_blob(r::GetBlob ask, OnAnswer answer) {
    const std::string repository = ask.name.repository;
    const Digest digest = ask.digest;
    const bool head = ask.head;
    auto send = [this, ask = std::move(ask), answer = std::move(answer)](Result<std::vector<repo::Row>> rows, bool,
                                                                         std::optional<std::uint64_t> named = {}) {
        if (named) return send_own_blob(ask, *named, answer);
        if (!rows) return say(answer, refusal(rows.error(), r::ErrorCode::blob_unknown));
        if (rows->empty()) {
            return say(answer, refusal(r::ErrorCode::blob_unknown,
                                       "no blob " + ask.digest.str() + " in " + r::as_written(ask.name)));
        }
        const auto link = repo::BlobLinkValue::decode(rows->front().value);
        if (!link) return say(answer, refusal(link.error(), r::ErrorCode::blob_unknown));
        send_own_blob(ask, link->size, answer);
    };
    const repo::Query row = repo::Query::one(repo::blob_key(digest));
    if (head) return core_.read_rows(repository, row, Core::Wait::behind_chunks, std::move(send));
    read_for_blob(repository, row.or_of_one(), digest, repository, std::move(send));
}

OnAnswer Service::then_read_ahead(const r::GetBlob& ask, bool mirrored, OnAnswer answer) {
    // containerd reads a layer by open ranges. Who asks for other ones reads files out of an image, and not all of it.
    const bool whole = !ask.head && (ask.range.empty() || ask.range == "bytes=0-");
    if (!whole || core_.store().find(ask.digest)) return answer;
    return [this, repository = ask.name.repository, blob = ask.digest, mirrored,
            answer = std::move(answer)](ServiceAnswer said) {
        const bool is_given = std::holds_alternative<BlobAnswer>(said.what);
        answer(std::move(said));
        if (is_given) readahead_.on_read(repository, mirrored, blob);
    };
}

void Service::look_up_ahead(const std::string& repository, bool mirrored, const Digest& blob, Readahead::OnSize then) {
    if (!draining_.empty() || (mirrored && mirror_ == nullptr)) return then(std::nullopt);
    r::GetBlob ask{{{}, repository, {}}, blob, false, {}, {}};
    const OnAnswer answer = [then = std::move(then)](const ServiceAnswer& said) {
        const auto* const given = std::get_if<BlobAnswer>(&said.what);
        then(given != nullptr ? std::optional(given->size) : std::nullopt);
    };
    mirrored ? get_mirrored(std::move(ask), true, answer) : get_blob(std::move(ask), answer);
}

void Service::read_for_blob(const std::string& repository, const repo::Query& query, const Digest& blob,
                            const std::string& named_in, OnBlobRows then) {
    constexpr Core::Wait kWait = Core::Wait::behind_chunks;
    const repo::Query first = given_.any_of(named_in) ? query.or_of_none() : query;
    core_.read_rows(repository, first, kWait, [=, this, then = std::move(then)](auto rows, bool more) {
        if (rows || rows.error().code != Errc::network) return then(std::move(rows), more, std::nullopt);
        if (const auto size = given_.size_of(core_.now(), named_in, blob)) return then(std::move(rows), more, size);
        core_.read_rows(repository, query, kWait, std::bind_back(then, std::nullopt));
    });
}

void Service::send_own_blob(const r::GetBlob& ask, std::uint64_t size, const OnAnswer& answer) {
    auto plan = r::blob_plan(ask.digest, size, ask.range, ask.if_none_match);
    if (ask.head) {
        // Who hears that it is here may leave out its upload: its homes are told, or it is not here.
        return core_.touch(ask.digest, size, [ask, plan, answer](bool stamped) {
            if (stamped) return say(answer, r::Answer{plan.head, plan.body});
            say(answer, refusal(r::ErrorCode::blob_unknown,
                                "no node that keeps blob " + ask.digest.str() + " answers; push it again"));
        });
    }
    if (!plan.has_bytes()) return say(answer, r::Answer{std::move(plan.head), std::move(plan.body)});
    core_.downloads().correct_size(ask.digest, size);
    send_blob(std::move(plan), ask.digest, size, answer);
}

void Service::send_blob(r::BlobPlan plan, const Digest& digest, std::uint64_t size, OnAnswer answer) {
    if (core_.store().find(digest)) return send_file(std::move(plan), digest, size, std::move(answer));
    if (plan.contiguous()) return answer(ServiceAnswer{BlobAnswer{std::move(plan), digest, size, nullptr}});
    SeveralRanges::gather(core_, {std::move(plan), digest, size}, std::move(answer));
}

void Service::send_file(r::BlobPlan plan, const Digest& digest, std::uint64_t size, OnAnswer answer) {
    core_.downloads().acquire(digest, size, false, std::nullopt, [this, plan = std::move(plan), digest, size,
                                                                  answer = std::move(answer)](Status here) {
        if (!here && cannot_be_kept(here.error()) && !plan.contiguous()) {
            return send_blob(r::blob_plan(digest, size, ""), digest, size, answer);
        }
        if (!here) return say(answer, cannot_send(here.error()));
        core_.downloads().open(digest, [this, plan, digest, size,
                                        answer](Result<std::shared_ptr<store::File>> file) {
            if (file) return answer(ServiceAnswer{BlobAnswer{plan, digest, size, std::move(*file)}});
            if (file.error().code != Errc::not_found) return say(answer, cannot_send(file.error()));
            // Withdrawn: from a peer, then.
            plan.contiguous() ? send_blob(plan, digest, size, answer) : send_file(plan, digest, size, answer);
        });
    });
}

void Service::delete_blob(const r::DeleteBlob& ask, const Asker& asker, OnAnswer answer) {
    const std::string repository = ask.name.repository;
    const std::string key = repo::blob_key(ask.digest);
    core_.read_rows(
        repository, repo::Query::one(key),
        [this, repository, key, digest = ask.digest, asker, answer](Result<std::vector<repo::Row>> rows, bool) {
            if (!rows) return say(answer, refusal(rows.error(), r::ErrorCode::blob_unknown));
            if (rows->empty()) {
                return say(answer, refusal(r::ErrorCode::blob_unknown, "there is no such blob to delete"));
            }
            const auto deleted = [this, repository, digest, asker, answer](Status written) {
                if (!written) return say(answer, refusal(written.error(), r::ErrorCode::blob_unknown));
                given_.forget(repository);
                log_deleted("blob.deleted", repository, digest.brief(), asker);
                say(answer, r::deleted());
            };
            core_.write_rows(repository, {{std::string(repo::kNameKey), Bytes{}}, {key, std::nullopt}}, deleted);
        });
}

}  // namespace fastreg::node
