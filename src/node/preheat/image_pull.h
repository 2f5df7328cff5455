// An image on its way to this node: manifests and every blob they name, pulled as a client of this node would, so that
// its rules for names, upstreams and private images hold. Loop thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "node/core/core.h"
#include "node/service/service.h"
#include "wire/node.h"

namespace fastreg::node {

/// Somebody at this machine, who may see what its users may.
[[nodiscard]] Client own_client();
/// What the registry said in place of what was asked for: "MANIFEST_UNKNOWN: no tag ...".
[[nodiscard]] std::string refusal_in_words(const ServiceAnswer& said);

class ImagePull : public std::enable_shared_from_this<ImagePull> {
  public:
    /// `manifests` of one repository. Both cores outlive it. `on_end` is called once, from inside of this where all is
    /// here already.
    static std::shared_ptr<ImagePull> start(Core& core, Service& service, registry::Name name,
                                            std::vector<Digest> manifests, std::function<void()> on_end);
    /// The request number is 0.
    [[nodiscard]] wire::PullReport report();
    /// Begins nothing more, and ends what nobody else waits for; what has arrived stays.
    void stop();

  private:
    struct Part {
        Digest digest;
        std::uint64_t size = 0;
        bool manifest = false;
        int tries = 0;
        std::string why = {};  // the first of them failed
    };

    ImagePull(Core& core, Service& service, registry::Name name, std::vector<Digest> manifests,
              std::function<void()> on_end)
        : core_(core),
          service_(service),
          name_(std::move(name)),
          manifests_(std::move(manifests)),
          on_end_(std::move(on_end)) {}

    [[nodiscard]] bool running() const { return state_ == wire::PullState::running; }
    void go_on();
    /// Each part has been here; it is done if they all still are.
    void finish();
    void ask_manifest(const Part& part);
    void on_manifest(const Part& part, const ServiceAnswer& said);
    void add(Part part);
    void ask_blob(const Part& part);
    /// Of either question. It is asked again after a 429 or 5xx: owners and registries come back.
    void on_refusal(Part part, const ServiceAnswer& said);
    void fetch(Part part);
    /// Bytes of it in the store, whole or in a partial file.
    [[nodiscard]] std::uint64_t stored_of(const Part& part) const;
    void on_here(const Part& part);
    /// Why a blob did not come, and what those said who have it.
    [[nodiscard]] std::string cause_of(const Digest& digest, const Error& error);
    /// That, behind the last error of its registry, if there was one during this pull.
    [[nodiscard]] std::string with_registry(const Digest& digest, const std::string& why);
    /// The cause in front: lines are read from there, and cut behind.
    [[nodiscard]] static std::string about(const Digest& digest, const std::string& why);
    void fail(const Digest& digest, const std::string& why);
    void end(wire::PullState state, std::string why);

    Core& core_;
    Service& service_;
    const registry::Name name_;
    const Instant began_ = core_.now();
    std::vector<Digest> manifests_;  // to be read
    const std::function<void()> on_end_;
    std::vector<Part> blobs_;        // to be fetched
    std::set<Digest> seen_;
    struct Arriving {
        std::uint64_t size = 0;
        Downloads::Ticket ticket = 0;
        std::uint64_t have = 0;  // bytes, as last seen: no download tells them between two tries, nor at its end
    };
    std::map<Digest, Arriving> on_their_way_;
    std::size_t open_ = 0;  // questions and fetches
    std::uint64_t open_bytes_ = 0;  // of their blobs
    bool going_ = false;    // go_on() runs: answers may come inside of it
    wire::PullState state_ = wire::PullState::running;
    std::string why_;      // it failed, or a blob has to be tried again
    std::uint64_t count_ = 0, bytes_ = 0;            // of all that is known
    std::uint64_t here_count_ = 0, here_bytes_ = 0;  // of what is here
    std::uint64_t found_bytes_ = 0;                  // that were here when their blob was begun
};

}  // namespace fastreg::node
