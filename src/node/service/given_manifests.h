// The manifests that this node has lately given to clients, who ask for their layers next. Where no owner of the
// repository answers, these say what belongs to it (docs/decisions/0088); and readahead.h goes by them. Loop thread
// only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/digest.h"
#include "base/instant.h"
#include "base/recent.h"
#include "registry/manifest.h"

namespace fastreg::node {

class GivenManifests {
  public:
    using Texts = Recent<Digest, std::shared_ptr<const std::string>>;

    static constexpr Duration kCountsFor = 30min;
    static constexpr std::size_t kUsualBytes = 64U << 10U;  // of a manifest: some hundred layers
    static constexpr std::size_t kOfOneRepository = 8;  // the last ones: an index, its image, a signature, and others'

    /// `texts` outlives this. A manifest that is not among them names nothing.
    explicit GivenManifests(Texts& texts) : texts_(texts) {}

    /// By the word of the owners. `repository`: that of its rows. `media_type`: by which it was checked when it was
    /// pushed; read by another one the same bytes may name other blobs.
    void on_given(Instant now, const std::string& repository, const Digest& manifest, const std::string& media_type);
    /// Something of it was deleted through this node.
    void forget(const std::string& repository) { given_.erase(repository); }
    /// Whether size_of() may know anything of that repository.
    [[nodiscard]] bool any_of(const std::string& repository) { return given_.find(repository) != nullptr; }
    /// In bytes, of a config or layer that one of them names; not of a foreign one, which a push does not prove.
    /// Parses them: not for the usual path.
    [[nodiscard]] std::optional<std::uint64_t> size_of(Instant now, const std::string& repository, const Digest& blob);
    struct Naming {
        Digest digest;
        registry::Manifest says;
    };
    /// Those of at most `bytes_max` that name the blob in that sense, the last one first.
    [[nodiscard]] std::vector<Naming> naming(Instant now, const std::string& repository, const Digest& blob,
                                             std::size_t bytes_max);

  private:
    struct Given {
        Digest manifest;
        std::string media_type;
        Instant at;
    };

    Texts& texts_;
    Recent<std::string, std::shared_ptr<std::vector<Given>>> given_{1'024};  // by repository; the newest last
};

}  // namespace fastreg::node
