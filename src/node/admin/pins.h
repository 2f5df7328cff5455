// Who keeps what on this node. A pin is a name and the blobs it stood for when it was made; a blob is pinned in the
// store for as long as a pin has it. So images may share layers, and a pin can be taken back after its tag has moved or
// gone. The pin is written before its blobs are marked and erased after they were let go: whenever the node dies, the
// same command does the rest. Loop thread only.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "node/admin/image_walk.h"
#include "store/store.h"

namespace fastreg::node {

class Pins {
  public:
    /// The blobs of the order, each with why it was not done. Errors: busy (kOrdersMax), too_large (kHeldMax),
    /// those of meta.db.
    using Done = std::function<void(Result<std::vector<ImageBlob>>)>;

    static constexpr std::size_t kHeldMax = 200'000;  // blobs of all pins, one that two have counted twice
    static constexpr std::size_t kOrdersMax = 256;

    explicit Pins(store::Store& store);

    /// Those of `blobs` that are here. What the name stood for before is let go, unless that failed.
    void pin(std::string name, std::vector<ImageBlob> blobs, Done done);
    /// Lets go of what no other pin has. Where there is no such pin, of `otherwise`; what stays of these is not done.
    void unpin(std::string name, std::vector<ImageBlob> otherwise, Done done);

    [[nodiscard]] bool has(const std::string& name) const { return pins_.contains(name); }
    /// The pins that have it, in the order of their names.
    [[nodiscard]] std::vector<std::string> names_of(const Digest& digest) const;

  private:
    struct Order {
        std::string name;
        bool pin = false;
        std::vector<ImageBlob> blobs;
        Done done;
    };
    using Then = std::function<void()>;

    void take(Order order);
    void begin();
    void begin_pin(Order& order);
    void begin_unpin(Order& order);
    /// Lets go of those of `going` that no other pin has; the pin then has `kept`, and what could not be let go.
    void let_go(std::vector<Digest> going, std::set<Digest> kept);
    /// All at once, so that they share transactions. What fails is noted in the order.
    void mark(const std::vector<Digest>& blobs, bool pinned, Then then);
    /// An error ends the order.
    void save(std::set<Digest> blobs, Then then);
    void end(Status status);
    [[nodiscard]] std::set<Digest> blobs_of(const std::string& name) const;
    [[nodiscard]] bool held_by_another(const Digest& digest) const;

    store::Store& store_;
    std::map<std::string, std::set<Digest>> pins_;
    std::set<std::pair<Digest, std::string>> holders_;  // the same, by blob
    std::deque<Order> orders_;                          // the first is under way
    std::map<Digest, std::string> failed_;              // of that one, and why
    std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace fastreg::node
