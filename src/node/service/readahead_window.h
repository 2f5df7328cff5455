// Which layer of an image to begin before its client asks for it. Clients take layers in the manifest's order, a few at
// a time, and what they lack is all from some layer on. Three small ones do not fill a crowd's links, and between two
// large ones the links rest for some round trips (docs/decisions/0090). A value.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/digest.h"

namespace fastreg::node {

class ReadaheadWindow {
  public:
    struct Layer {
        Digest digest;
        std::uint64_t size = 0;
    };
    /// Of a layer at this node.
    struct State {
        std::uint64_t missing = 0;  // bytes
        bool coming = false;        // to be kept
        bool read = false;          // meanwhile, by a client
        bool offered = false;       // to a crowd whose first source this node is
    };
    using StateOf = std::function<State(const Layer&)>;

    static constexpr std::uint64_t kMissingMin = 4U << 20U;
    static constexpr std::size_t kComingMax = 16;
    /// With so many layers on their way, of which so many bytes are missing, no other one need be begun.
    [[nodiscard]] static constexpr bool fills_links(std::size_t coming, std::uint64_t missing) {
        return missing >= kMissingMin || coming >= kComingMax;
    }

    explicit ReadaheadWindow(std::vector<Layer> layers) : layers_(std::move(layers)) {}

    /// A client reads all of it. Of other blobs than the layers nothing follows.
    void on_asked(const Digest& layer);
    /// One to begin now, while a client reads and has asked for two. Each once, and at most `ahead_max` bytes of them
    /// behind the one that was asked for last. It counts as missing until on_begun().
    [[nodiscard]] std::optional<Layer> next(std::uint64_t ahead_max, const StateOf& state_of);
    /// From now on its State tells of it.
    void on_begun(const Digest& layer);
    /// Clients get the rest when they ask, and are told why if they cannot.
    void on_failed() { failed_ = true; }
    /// Whether a client waits for one of them.
    [[nodiscard]] bool is_read(const StateOf& state_of) const;

  private:
    enum class Is { asked, being_begun, ahead };

    [[nodiscard]] bool has_enough_to_do(const StateOf& state_of) const;
    [[nodiscard]] std::uint64_t bytes_ahead() const;

    std::vector<Layer> layers_;
    std::map<std::size_t, Is> touched_;  // by their place
    std::size_t last_asked_ = 0;
    bool failed_ = false;
};

}  // namespace fastreg::node
