// The images whose layers clients are reading while they arrive: their next layers are begun as readahead_window.h
// says, by the same steps as if a client had asked for them. Loop thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/recent.h"
#include "node/core/core.h"
#include "node/service/given_manifests.h"
#include "node/service/readahead_window.h"

namespace fastreg::node {

class Readahead {
  public:
    /// The size that a GET of the blob in that repository would have; nothing where it would be refused.
    using OnSize = std::function<void(std::optional<std::uint64_t>)>;
    using LookUp = std::function<void(const std::string& repository, bool mirrored, const Digest& blob, OnSize)>;

    /// `bytes`: see set_bytes().
    Readahead(Core& core, GivenManifests& given, LookUp look_up, std::uint64_t bytes)
        : core_(core), given_(given), look_up_(std::move(look_up)), bytes_(bytes) {}

    /// Of one image, that no client has asked for; 0: nothing is read ahead.
    void set_bytes(std::uint64_t bytes) { bytes_ = bytes; }
    /// A client has begun to read all of a blob that is not here yet. `repository`: that of its rows.
    void on_read(const std::string& repository, bool mirrored, const Digest& blob);

  private:
    struct Image {
        std::string repository;
        bool mirrored = false;
        ReadaheadWindow window;
        Instant read_at{};
        bool watched = false;
    };
    using Shared = std::shared_ptr<Image>;

    void watch(const Shared& image);
    void go_on(const Shared& image);
    void begin(const Shared& image, const ReadaheadWindow::Layer& layer);
    [[nodiscard]] ReadaheadWindow::StateOf states();

    Core& core_;
    GivenManifests& given_;
    const LookUp look_up_;
    std::uint64_t bytes_;
    Recent<std::string, Shared> images_{64};  // by repository and manifests
};

}  // namespace fastreg::node
