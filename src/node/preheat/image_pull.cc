#include "node/preheat/image_pull.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/bytes.h"
#include "node/service/readahead_window.h"
#include "registry/manifest.h"

namespace fastreg::node {

namespace r = registry;

namespace {
/// As many as clients pull at once; the swarm of each fills the link by itself, unless they are small.
constexpr std::size_t kAtOnce = 4;
/// A blob that cannot be had may only have lost those who had it: in a crowd that starts together this is common.
constexpr int kTries = 5;
constexpr Duration kTryAgain = 2s;

/// The last chunk counts in full.
std::uint64_t bytes_of(const ChunkMap& chunks, std::uint64_t size) {
    return chunks.set_count() * ChunkGrid(size).chunk_size();
}
}  // namespace

Client own_client() {
    Client client;
    client.loopback = true;
    client.proxied = true;
    client.address = "an image pull of this node";
    return client;
}

std::string refusal_in_words(const ServiceAnswer& said) {
    const auto* answer = std::get_if<r::Answer>(&said.what);
    if (answer == nullptr) return "the registry wants more than a question";
    const auto json = nlohmann::json::parse(answer->body, nullptr, false);
    const nlohmann::json::json_pointer message("/errors/0/message");
    if (json.is_object() && json.contains(message) && json[message].is_string()) {
        return json[message].get<std::string>();
    }
    return "the registry answers " + std::to_string(answer->head.status);
}

std::shared_ptr<ImagePull> ImagePull::start(Core& core, Service& service, r::Name name,
                                            std::vector<Digest> manifests, std::function<void()> on_end) {
    std::shared_ptr<ImagePull> pull(
        new ImagePull(core, service, std::move(name), std::move(manifests), std::move(on_end)));
    pull->go_on();
    return pull;
}

void ImagePull::go_on() {
    if (going_) return;
    going_ = true;
    while (running() && (open_ < kAtOnce || !ReadaheadWindow::fills_links(open_, open_bytes_))) {
        if (!manifests_.empty()) {
            if (open_ >= kAtOnce) break;
            const Digest digest = manifests_.back();
            manifests_.pop_back();
            ++open_;
            ask_manifest({.digest = digest, .manifest = true});
        } else if (!blobs_.empty()) {
            const Part part = blobs_.back();
            blobs_.pop_back();
            ++open_;
            open_bytes_ += part.size;
            ask_blob(part);
        } else {
            break;
        }
    }
    going_ = false;
    if (running() && open_ == 0) finish();
}

void ImagePull::finish() {
    const auto gone = std::ranges::find_if(seen_, [&](const Digest& digest) { return !core_.store().find(digest); });
    if (gone == seen_.end()) return end(wire::PullState::done, {});
    fail(*gone, "a part was removed again before the last one came; has the store room for all " + human_bytes(bytes_) +
                    "? `fastreg why` there tells what became of it");
}

void ImagePull::ask_manifest(const Part& part) {
    r::GetManifest get;
    get.name = name_;
    get.reference = part.digest;
    service_.read_manifest(get, own_client(), [self = shared_from_this(), part](const ServiceAnswer& said) {
        self->on_manifest(part, said);
    });
}

void ImagePull::on_manifest(const Part& part, const ServiceAnswer& said) {
    if (!running()) return;
    const auto* answer = std::get_if<r::Answer>(&said.what);
    if (answer == nullptr || answer->head.status != 200) return on_refusal(part, said);
    --open_;
    if (part.tries > 0) why_.clear();
    const Digest& digest = part.digest;
    const auto manifest = r::parse_manifest(as_bytes(answer->body), answer->head.headers.get("Content-Type"));
    if (!manifest) return fail(digest, manifest.error().message);
    add({digest, answer->body.size(), true});  // it may have come from memory, or through it
    for (const auto& blob : manifest->blobs) add({blob.digest, blob.size});
    // What is here is taken first, or it would count as still to come until the end.
    std::ranges::stable_partition(blobs_, [&](const Part& blob) { return !core_.store().find(blob.digest); });
    go_on();
}

void ImagePull::add(Part part) {
    if (!seen_.insert(part.digest).second) return;
    core_.store().touch(part.digest);  // an old base layer would be the first to make room for the new ones
    ++count_;
    bytes_ += part.size;
    blobs_.push_back(std::move(part));
}

void ImagePull::ask_blob(const Part& part) {
    if (part.manifest || core_.store().find(part.digest)) return fetch(part);
    r::GetBlob get;
    get.name = name_;
    get.digest = part.digest;
    service_.handle(get, own_client(), [self = shared_from_this(), part](const ServiceAnswer& said) {
        const auto* answer = std::get_if<r::Answer>(&said.what);
        if (answer != nullptr && answer->head.status != 200) return self->on_refusal(part, said);
        if (part.tries > 0 && self->running()) self->why_.clear();
        self->fetch({part.digest, part.size});
    });
}

void ImagePull::on_refusal(Part part, const ServiceAnswer& said) {
    if (!running()) return;
    const auto* answer = std::get_if<r::Answer>(&said.what);
    const bool transient = answer != nullptr && (answer->head.status == 429 || answer->head.status >= 500);
    if (!transient || ++part.tries == kTries) return fail(part.digest, refusal_in_words(said));
    why_ = about(part.digest, refusal_in_words(said));
    core_.later(kTryAgain, [self = shared_from_this(), part] {
        if (self->running()) part.manifest ? self->ask_manifest(part) : self->ask_blob(part);
    });
}

void ImagePull::fetch(Part part) {
    if (!running()) {
        --open_;
        return;
    }
    const std::uint64_t stored = stored_of(part);
    const bool first = on_their_way_.insert_or_assign(part.digest, Arriving{part.size, 0, stored}).second;
    if (first) found_bytes_ += stored;
    const auto answered = [self = shared_from_this(), part](const Status& here) mutable {
        if (!self->running()) return;
        if (here) return self->on_here(part);
        self->on_their_way_[part.digest].ticket = 0;
        const bool waits = here.error().code == Errc::busy;  // for others that are on their way
        std::string why = self->cause_of(part.digest, here.error());
        if (cannot_be_kept(here.error())) return self->fail(part.digest, why);
        // The first try says best what is the matter: who sent bad bytes then is silent later.
        if (!waits && part.why.empty()) part.why = std::move(why);
        why = self->with_registry(part.digest, part.why);
        if (!waits && ++part.tries == kTries) return self->fail(part.digest, why);
        if (!waits) self->why_ = about(part.digest, why);
        self->core_.later(kTryAgain, [self, part] { self->fetch(part); });
    };
    const auto ticket = core_.downloads().acquire(part.digest, part.size, false, std::nullopt, answered);
    const auto arriving = on_their_way_.find(part.digest);
    if (arriving != on_their_way_.end()) arriving->second.ticket = ticket;
}

std::uint64_t ImagePull::stored_of(const Part& part) const {
    if (core_.store().find(part.digest)) return part.size;
    for (const auto& partial : core_.store().partials()) {
        if (partial.digest == part.digest) return std::min(part.size, bytes_of(partial.map, partial.size));
    }
    return 0;
}

void ImagePull::on_here(const Part& part) {
    --open_;
    open_bytes_ -= part.size;
    on_their_way_.erase(part.digest);
    ++here_count_;
    here_bytes_ += part.size;
    why_.clear();
    go_on();
}

std::string ImagePull::cause_of(const Digest& digest, const Error& error) {
    std::string why = describe_outside(error);
    const std::string begin = "downloading " + digest.str() + ": ";
    if (why.starts_with(begin)) why.erase(0, begin.size());
    for (const Event& event : core_.trail(digest)) {
        const bool same = event.what == Happened::pull_failed && describe(error).starts_with(event.text);
        if (same && !event.said.empty()) return event.said + ": " + why;
    }
    return why;
}

std::string ImagePull::with_registry(const Digest& digest, const std::string& why) {
    const std::vector<Event> trail = core_.trail(digest);
    const auto failed = std::ranges::find(trail, Happened::registry_failed, &Event::what);
    if (failed == trail.end() || failed->at < began_) return why;
    const std::string said = "fetching it from " + failed->said + " failed: " + failed->text;
    return why.starts_with(failed->text) ? said : said + "; " + why;
}

std::string ImagePull::about(const Digest& digest, const std::string& why) { return why + " (" + digest.str() + ")"; }

void ImagePull::fail(const Digest& digest, const std::string& why) {
    if (running()) end(wire::PullState::failed, about(digest, why));
}

void ImagePull::stop() {
    if (running()) end(wire::PullState::failed, "stopped");
}

void ImagePull::end(wire::PullState state, std::string why) {
    state_ = state;
    why_ = std::move(why);
    for (const auto& [digest, arriving] : std::exchange(on_their_way_, {})) {
        core_.downloads().give_up(digest, arriving.ticket);
    }
    on_end_();
}

wire::PullReport ImagePull::report() {
    std::uint64_t came = 0;
    for (auto& [digest, arriving] : on_their_way_) {
        const auto live = core_.transfer().status(digest);
        const std::uint64_t now = live && live->size ? bytes_of(live->chunks, *live->size) : 0;
        arriving.have = std::clamp(now, arriving.have, arriving.size);
        came += arriving.have;
    }
    return {0,      state_, count_, count_ - here_count_,
            bytes_, bytes_ - std::min(bytes_, here_bytes_ + came),
            why_,   found_bytes_};
}

}  // namespace fastreg::node
