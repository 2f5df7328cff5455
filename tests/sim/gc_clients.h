// Clients of garbage collection: images of few layers that are shared, deleted, pushed anew without their uploads, and
// collected, all at about the same moment. They speak to the registry's service as HTTP does, and remember what they
// were promised: an image that was acknowledged, and that nobody asked to delete since, is whole.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/clients.h"
#include "tests/sim/service_client.h"

namespace fastreg::sim {

class GcClients {
  public:
    /// `clients` know which copy is spoiled.
    GcClients(World& world, Nodes& nodes, const Clients& clients);

    /// A delete, pushes of what it shared, and looks for garbage on every node, within some milliseconds.
    void race();
    /// Every byte of every image that was promised is on some disk.
    void check();
    /// No request of a node that still runs has been open for too long.
    void check_stuck() { questions_.check(); }
    [[nodiscard]] bool all_answered() const { return questions_.all_answered(); }
    /// Asks all nodes for all that was promised; false: ask again, something is not there yet.
    void read_everything(std::function<void(bool)> done);
    /// Lets a node look for garbage.
    void look(std::size_t node);
    /// As for Clients: 404 is no more than a reason to ask again.
    void expect_old_answers() { old_answers_ = true; }

  private:
    struct Layer {
        Digest digest;
        Bytes bytes;
    };
    struct Image {
        std::string repo;
        std::string text;  // of the manifest
        Digest digest;
        std::vector<std::size_t> layers;
        std::uint64_t pushes = 0;   // begun
        std::uint64_t deletes = 0;  // begun
        std::uint64_t deleting = 0;  // of those: not answered; one whose node died may still come to something
        bool promised = false;      // acknowledged with as many copies as wanted, and no delete began since
    };
    struct Push;
    using PushPtr = std::shared_ptr<Push>;
    using Status = ServiceTold;

    std::size_t make_image();
    [[nodiscard]] bool alive(std::size_t node, std::uint64_t life) const;
    void push(std::size_t node, std::size_t image);
    void push_next(const PushPtr& push);
    void upload(const PushPtr& push);
    void put_manifest(const PushPtr& push);
    void remove(std::size_t node, std::size_t image);
    void read(std::size_t node, std::size_t image, std::function<void(bool)> done);
    /// Of the image, from the one at `from` on. `judge`: whether to go on after such an answer.
    using Judge = std::function<bool(const Digest&, unsigned status)>;
    void read_layers(std::size_t node, std::size_t image, std::size_t from, Judge judge,
                     std::function<void(bool)> done);
    /// False when its disk does not give them.
    bool compare(std::size_t node, const Layer& layer);
    void ask(std::size_t node, registry::Route route, std::string body, Status done);

    World& world_;
    Nodes& nodes_;
    const Clients& clients_;
    std::array<Layer, 4> layers_;
    std::vector<Image> images_;
    Questions questions_;
    std::size_t reads_left_ = 0;
    bool all_read_ = true;
    bool old_answers_ = false;
};

}  // namespace fastreg::sim
