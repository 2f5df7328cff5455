// How bodies are sent and answers are read.
#include "tests/sim/service_client.h"

#include <algorithm>

#include "node/service/service.h"

namespace fastreg::sim {

namespace {

Block block_of(ByteView bytes) {
    Block block = BlockPool::create((bytes.size() / 4096 + 1) * 4096, 1)->try_take();
    std::ranges::copy(bytes, block.room().begin());
    block.set_filled(bytes.size());
    return block;
}

std::string descriptor(const Digest& digest, std::size_t size, const char* type) {
    return R"({"mediaType":")" + std::string(type) + R"(","digest":")" + digest.str() + R"(","size":)" +
           std::to_string(size) + "}";
}

}  // namespace

void ask_service(World& world, SimNode& node, registry::Route route, std::string body, ServiceTold done) {
    const auto alive = [&node, life = node.life()] { return node.running() && node.life() == life; };
    node::Client client;
    client.loopback = true;
    auto text = std::make_shared<std::string>(std::move(body));
    const auto* get = std::get_if<registry::GetManifest>(&route);
    const auto* named = get != nullptr && !get->head ? std::get_if<Digest>(&get->reference) : nullptr;
    const auto wanted = named != nullptr ? std::optional(*named) : std::nullopt;
    const auto last = [&world, alive, done, wanted](node::ServiceAnswer word) {
        if (!alive()) return;
        const auto* plain = std::get_if<registry::Answer>(&word.what);
        if (plain == nullptr) return world.broken("a change is answered with something else than an answer");
        const auto status = static_cast<unsigned>(plain->head.status);
        if (wanted && status == 200 && digest_of(wanted->alg, as_bytes(plain->body)) != *wanted) {
            return world.broken("a client is given wrong bytes of the manifest " + wanted->brief());
        }
        done(status, std::string(plain->head.headers.get("Warning")));
    };
    const node::OnAnswer answer = [&node, alive, text, done, last](node::ServiceAnswer said) {
        if (!alive()) return;
        if (auto* whole = std::get_if<node::WholeBody>(&said.what)) {
            const ByteView bytes = as_bytes(*text);
            return whole->then(Bytes(bytes.begin(), bytes.end()), last);
        }
        if (auto* upload = std::get_if<node::UploadBody>(&said.what)) {
            const auto size = text->size();
            node.store().append(upload->upload, block_of(as_bytes(*text)),
                                [alive, size, last, end = upload->end](const Status& written) {
                                    if (alive()) end(written ? size : 0, written, last);
                                });
            return;
        }
        if (std::holds_alternative<node::BlobAnswer>(said.what)) return done(200, {});
        last(std::move(said));
    };
    node.service().handle(std::move(route), client, answer);
}

std::string manifest_of(const std::vector<std::pair<Digest, std::size_t>>& layers, std::size_t number) {
    std::string text = R"({"schemaVersion":2,"mediaType":")" + std::string(kManifestType) + R"(","config":)" +
                       descriptor(layers.front().first, layers.front().second,
                                  "application/vnd.oci.image.config.v1+json") +
                       R"(,"layers":[)";
    for (const auto& [digest, size] : layers) {
        text += (text.back() == '[' ? "" : ",") +
                descriptor(digest, size, "application/vnd.oci.image.layer.v1.tar");
    }
    return text + R"(],"annotations":{"n":")" + std::to_string(number) + "\"}}";
}

bool on_some_disk(const std::vector<std::unique_ptr<SimNode>>& nodes, const Digest& digest, std::uint64_t size) {
    return std::ranges::any_of(nodes, [&, path = blob_path(digest)](const auto& node) {
        return node->fs().size_of(path) == size;
    });
}

}  // namespace fastreg::sim
