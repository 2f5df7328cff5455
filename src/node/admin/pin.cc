// POST /v1/pin and /v1/unpin: of one blob, or of an image by its name.
#include <utility>

#include "base/log.h"
#include "node/admin/parts.h"
#include "node/why/collect.h"

namespace fastreg::node {
namespace {

AdminAnswer refusal_of(const Error& error) {
    const int status = error.code == Errc::not_found ? 404 : error.code == Errc::too_large ? 409 : 503;
    return error_answer(status, name_of(error.code), describe(error));
}

AdminAnswer image_answer(const std::string& text, bool pinned, const std::vector<ImageBlob>& blobs, const Pins& pins) {
    Json list = Json::array();
    GcReport::Sum done;
    for (const auto& blob : blobs) {
        if (blob.why.empty()) done.add(blob.size);
        list.push_back({{"digest", blob.digest.str()},
                        {"size", blob.size},
                        {"done", blob.why.empty()},
                        {"why", blob.why},
                        {"pinned_as", pins.names_of(blob.digest)}});
        if (pinned) list.back()["kind"] = blob.manifest ? "manifest" : "blob";
    }
    log::info(pinned ? "image.pinned" : "image.unpinned",
              {{"ref", text}, {"blobs", done.blobs}, {"failed", blobs.size() - done.blobs}});
    return json_answer({{"ref", text},
                        {"pinned", pinned},
                        {"done", {{"blobs", done.blobs}, {"bytes", done.bytes}}},
                        {"failed", blobs.size() - done.blobs},
                        {"blobs", std::move(list)}});
}

Pins::Done tell_of_image(const std::string& text, bool pinned, const Pins& pins, const OnAdminAnswer& answer) {
    return [text, pinned, &pins, answer](const Result<std::vector<ImageBlob>>& blobs) {
        answer(blobs ? image_answer(text, pinned, *blobs, pins) : refusal_of(blobs.error()));
    };
}

}  // namespace

void Admin::pin(const std::string& body, bool pinned, const OnAdminAnswer& answer) {
    const Json json = Json::parse(body, nullptr, false);
    if (json.is_object() && json.contains("ref") && json["ref"].is_string()) {
        return pin_ref(json["ref"].get<std::string>(), pinned, answer);
    }
    if (!json.is_object() || !json.contains("digest") || !json["digest"].is_string()) {
        return answer(error_answer(400, "invalid_argument",
                                   "send {\"digest\": \"sha256:...\"} or {\"ref\": \"REPOSITORY:TAG\"}"));
    }
    const auto digest = Digest::parse(json["digest"].get<std::string>());
    if (!digest) return answer(error_answer(400, "invalid_argument", digest.error().what));
    pin_blob(*digest, pinned, answer);
}

void Admin::pin_blob(const Digest& digest, bool pinned, const OnAdminAnswer& answer) {
    // A pin is taken away from a copy that is lost, too: it would keep its row for ever.
    if (!core_.store().find(digest) && (pinned || !(core_.store().kept(digest) || pins_.has(digest.str())))) {
        return answer(error_answer(404, "not_found", "this node does not have " + digest.str()));
    }
    auto done = [=, this](const Result<std::vector<ImageBlob>>& blobs) {
        if (!blobs) return answer(refusal_of(blobs.error()));
        const auto names = pins_.names_of(digest);
        const bool held_by_image = !pinned && !names.empty() && !pins_.has(digest.str());
        if (const std::string& why = blobs->front().why; !why.empty() && !held_by_image) {
            const bool gone = pinned && !core_.store().find(digest);
            return answer(error_answer(gone ? 404 : 500, gone ? "not_found" : "io", digest.str() + ": " + why));
        }
        log::info(pinned ? "blob.pinned" : "blob.unpinned", {{"digest", digest.brief()}, {"pins", names.size()}});
        answer(json_answer({{"digest", digest.str()}, {"pinned", !names.empty()}, {"pinned_as", names}}));
    };
    (pins_.*(pinned ? &Pins::pin : &Pins::unpin))(digest.str(), {{digest, 0, false, {}}}, std::move(done));
}

/// A plain name is the mesh's own when somebody pushed it here, else one of the default registry, as for clients.
void Admin::pin_ref(const std::string& text, bool pinned, const OnAdminAnswer& answer) {
    // As `pinned_as` has it: that works also when its registry is mirrored no more.
    if (!pinned && pins_.has(text)) return pins_.unpin(text, {}, tell_of_image(text, pinned, pins_, answer));
    auto ref = parse_pin_ref(text);
    const auto subject = parse_subject(text);
    std::optional<PinRef> there;
    if (subject && !subject->repository.empty()) {
        if (const auto rows = rows_of(*subject, subject->registry)) there = PinRef{rows->repository, rows->reference};
        if (subject->registry.empty()) {
            ref = PinRef{subject->repository, subject->reference};
        } else if (there) {
            ref = *std::exchange(there, std::nullopt);
        } else if (const auto own = registry::own_repository({subject->registry, subject->repository, {}})) {
            ref = PinRef{*own, subject->reference};
        }
    }
    if (!ref) return answer(error_answer(400, "invalid_argument", ref.error().what));
    pin_rows(std::move(*ref), std::move(there), text, pinned, answer);
}

void Admin::pin_rows(PinRef ref, std::optional<PinRef> other, const std::string& text, bool pinned,
                     const OnAdminAnswer& answer) {
    const Pins::Done done = tell_of_image(text, pinned, pins_, answer);
    const std::string name = ref.name();
    if (!pinned && pins_.has(name)) return pins_.unpin(name, {}, done);
    if (!pinned && other && pins_.has(other->name())) return pins_.unpin(other->name(), {}, done);
    ImageWalk::start(core_, std::move(ref), [=, this](Result<std::vector<ImageBlob>> blobs) {
        if (!blobs && blobs.error().code == Errc::not_found && other) {
            return pin_rows(*other, std::nullopt, text, pinned, answer);
        }
        if (!blobs) return done(blobs);
        (pins_.*(pinned ? &Pins::pin : &Pins::unpin))(name, std::move(*blobs), done);
    });
}

}  // namespace fastreg::node
