// What they push and delete, and what they hold each answer against.
#include "tests/sim/gc_clients.h"

#include <algorithm>

namespace fastreg::sim {

namespace {

constexpr std::size_t kImagesMax = 12;
constexpr Duration kAnswerMax = 120s;  // by then the node must have said yes or no

}  // namespace

struct GcClients::Push {
    std::size_t node = 0;
    std::uint64_t life = 0;
    std::size_t image = 0;
    std::size_t at = 0;
    std::uint64_t deletes = 0;  // of the image, when this began
    bool alone = false;         // no delete of it was under way then
};

GcClients::GcClients(World& world, Nodes& nodes, const Clients& clients)
    : world_(world), nodes_(nodes), clients_(clients), questions_(world, kAnswerMax) {
    Rng rng = world.rng.fork();
    for (auto& layer : layers_) {
        layer.bytes.resize(1 + rng.below(3'000));
        for (auto& byte : layer.bytes) byte = static_cast<std::byte>(rng.next());
        layer.digest = digest_of(HashAlg::sha256, layer.bytes);
    }
}

std::size_t GcClients::make_image() {
    Image image;
    image.repo = world_.rng.chance(0.7) ? "gc/a" : "gc/b";
    for (std::uint64_t n = 1 + world_.rng.below(2); n > 0; --n) {
        image.layers.push_back(world_.rng.below(layers_.size()));
    }
    std::vector<std::pair<Digest, std::size_t>> layers;
    for (const std::size_t at : image.layers) layers.emplace_back(layers_[at].digest, layers_[at].bytes.size());
    image.text = manifest_of(layers, images_.size());
    image.digest = digest_of(HashAlg::sha256, as_bytes(image.text));
    images_.push_back(std::move(image));
    return images_.size() - 1;
}

bool GcClients::alive(std::size_t node, std::uint64_t life) const {
    return nodes_[node]->running() && nodes_[node]->life() == life;
}

void GcClients::look(std::size_t node) {
    if (!nodes_[node]->running() || !nodes_[node]->core().gc().begin(false)) return;
    world_.count("gc.look");
    nodes_[node]->core().drain();
}

void GcClients::race() {
    const auto someone = [this] { return static_cast<std::size_t>(world_.rng.below(nodes_.size())); };
    const auto soon = [this](std::uint64_t ms) {
        return Duration{static_cast<std::int64_t>(world_.rng.below(ms * 1'000'000))};
    };
    const std::size_t image = images_.size() < kImagesMax && world_.rng.chance(0.5)
                                  ? make_image()
                                  : images_.empty() ? make_image() : world_.rng.below(images_.size());
    if (world_.rng.chance(0.7)) {
        const std::size_t victim = world_.rng.below(images_.size());
        world_.after(soon(30), [this, victim, node = someone()] { remove(node, victim); });
    }
    if (world_.rng.chance(0.7)) world_.after(soon(60), [this, image, node = someone()] { push(node, image); });
    // Looks begin so that their answers come just before and just after those of the push.
    for (std::size_t node = 0; node < std::min<std::size_t>(nodes_.size(), 6); ++node) {
        world_.after(soon(90), [this, node] { look(node); });
    }
    if (images_[image].promised && world_.rng.chance(0.3)) {
        const std::size_t node = someone();
        if (nodes_[node]->running()) read(node, image, [](bool) {});
    }
}

void GcClients::ask(std::size_t node, registry::Route route, std::string body, Status done) {
    const auto question = questions_.ask(*nodes_[node], "what its registry was asked for");
    ask_service(world_, *nodes_[node], std::move(route), std::move(body),
                [this, question, done = std::move(done)](unsigned status, const std::string& warning) {
                    questions_.answer(question);
                    done(status, warning);
                });
}

// --- pushes and deletes ----------------------------------------------------------------------------

void GcClients::push(std::size_t node, std::size_t image) {
    if (!nodes_[node]->running()) return;
    world_.count("gc.push");
    ++images_[image].pushes;
    auto push = std::make_shared<Push>();
    *push = {node, nodes_[node]->life(), image, 0, images_[image].deletes, images_[image].deleting == 0};
    push_next(push);
}

void GcClients::push_next(const PushPtr& push) {
    if (!alive(push->node, push->life)) return;
    const Image& image = images_[push->image];
    if (push->at == image.layers.size()) return put_manifest(push);
    registry::GetBlob head;
    head.name.repository = image.repo;
    head.digest = layers_[image.layers[push->at]].digest;
    head.head = true;
    ask(push->node, head, {}, [this, push](unsigned status, const std::string&) {
        world_.count("gc.head_" + std::to_string(status));
        if (status != 200) return upload(push);
        ++push->at;
        push_next(push);
    });
}

void GcClients::upload(const PushPtr& push) {
    const Image& image = images_[push->image];
    const Layer& layer = layers_[image.layers[push->at]];
    registry::StartUpload start;
    start.name.repository = image.repo;
    if (world_.rng.chance(0.3)) {
        start.mount = layer.digest;
        start.from = image.repo == "gc/a" ? "gc/b" : "gc/a";
    } else {
        start.digest = layer.digest;
        start.content_length = layer.bytes.size();
    }
    const bool mounts = start.mount.has_value();
    ask(push->node, start, std::string(as_text(layer.bytes)), [this, push, mounts](unsigned status,
                                                                                   const std::string&) {
        world_.count((mounts ? "gc.mount_" : "gc.upload_") + std::to_string(status));
        if (status == 201) ++push->at;
        if (status == 201 || status == 202) push_next(push);  // 202: it was not there to be mounted
    });
}

void GcClients::put_manifest(const PushPtr& push) {
    const Image& image = images_[push->image];
    registry::PutManifest put;
    put.name.repository = image.repo;
    put.reference = image.digest;
    put.digest = image.digest;
    put.content_type = kManifestType;
    ask(push->node, put, image.text, [this, push](unsigned status, const std::string& warning) {
        world_.count("gc.put_" + std::to_string(status));
        Image& pushed = images_[push->image];
        world_.note("node " + std::to_string(push->node) + " acknowledges " + pushed.digest.brief() + " with " +
                    std::to_string(status));
        const bool deleted = !push->alone || pushed.deletes != push->deletes;
        if (status == 201 && warning.empty() && !deleted) pushed.promised = true;
        check();
    });
}

void GcClients::remove(std::size_t node, std::size_t image) {
    if (!nodes_[node]->running()) return;
    world_.count("gc.delete");
    ++images_[image].deletes;
    ++images_[image].deleting;
    images_[image].promised = false;
    registry::DeleteManifest gone;
    gone.name.repository = images_[image].repo;
    gone.reference = images_[image].digest;
    ask(node, gone, {}, [this, image](unsigned status, const std::string&) {
        world_.count("gc.delete_" + std::to_string(status));
        // One that failed may still come to something: its rows are on some owner, or on their way.
        if (status == 202 || status == 404) --images_[image].deleting;
    });
}

// --- what was promised -----------------------------------------------------------------------------

void GcClients::check() {
    for (const Image& image : images_) {
        if (!image.promised) continue;
        if (!on_some_disk(nodes_, image.digest, image.text.size())) {
            return world_.broken("an acknowledged manifest is on no disk: " + image.digest.brief());
        }
        for (const std::size_t at : image.layers) {
            if (on_some_disk(nodes_, layers_[at].digest, layers_[at].bytes.size())) continue;
            return world_.broken("a layer of the acknowledged " + image.digest.brief() + " is on no disk: " +
                                 layers_[at].digest.brief());
        }
    }
}

/// Unknown is worse than unavailable: it was acknowledged.
void GcClients::read(std::size_t node, std::size_t image, std::function<void(bool)> done) {
    const auto deletes = images_[image].deletes;
    const auto judge = [this, image, deletes, node, done](const Digest& what, unsigned status) {
        if (status == 404 && images_[image].deletes == deletes && !old_answers_) {
            world_.broken("node " + std::to_string(node) + " does not know " + what.brief() + " of the acknowledged " +
                          images_[image].digest.brief());
        }
        if (status != 200) done(images_[image].deletes != deletes);
        return status == 200;
    };
    registry::GetManifest manifest;
    manifest.name.repository = images_[image].repo;
    manifest.reference = images_[image].digest;
    ask(node, manifest, {}, [this, node, image, judge, done](unsigned status, const std::string&) {
        if (judge(images_[image].digest, status)) read_layers(node, image, 0, judge, done);
    });
}

void GcClients::read_layers(std::size_t node, std::size_t image, std::size_t from, Judge judge,
                            std::function<void(bool)> done) {
    if (from == images_[image].layers.size()) return done(true);
    if (!nodes_[node]->running()) return done(false);
    const Layer& layer = layers_[images_[image].layers[from]];
    registry::GetBlob blob;
    blob.name.repository = images_[image].repo;
    blob.digest = layer.digest;
    ask(node, blob, {}, [=, this, &layer](unsigned found, const std::string&) {
        if (!judge(layer.digest, found)) return;
        const auto question = questions_.ask(*nodes_[node], layer.digest.brief());
        const auto then = [=, this, &layer](const fastreg::Status& here) {
            questions_.answer(question);
            here && compare(node, layer) ? read_layers(node, image, from + 1, judge, done) : done(false);
        };
        nodes_[node]->core().downloads().acquire(layer.digest, layer.bytes.size(), false, std::nullopt, then);
    });
}

bool GcClients::compare(std::size_t node, const Layer& layer) {
    const auto file = nodes_[node]->store().open_blob(layer.digest);
    Bytes bytes(layer.bytes.size());
    if (!file || (*file)->pread(bytes, 0) != bytes.size()) return false;
    if (bytes != layer.bytes && clients_.spoiled != std::pair(node, layer.digest)) {
        world_.broken("node " + std::to_string(node) + " gave a client wrong bytes of " + layer.digest.brief());
    }
    world_.count("gc.layer_compared");
    return true;
}

void GcClients::read_everything(std::function<void(bool)> done) {
    all_read_ = true;
    reads_left_ = 1;
    const auto one_less = [this, done](bool ok) {
        all_read_ = all_read_ && ok;
        if (--reads_left_ == 0) done(all_read_);
    };
    for (std::size_t image = 0; image < images_.size(); ++image) {
        if (!images_[image].promised) continue;
        for (std::size_t node = 0; node < nodes_.size(); ++node) {
            ++reads_left_;
            read(node, image, one_less);
        }
    }
    one_less(true);
}

}  // namespace fastreg::sim
