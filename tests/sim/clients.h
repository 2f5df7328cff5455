// Virtual clients: they push, pull, tag, list and delete as the registry does, through Core and Store,
// and remember what they were promised. Every byte and every row they get is held against that.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/questions.h"
#include "tests/sim/sim_node.h"

namespace fastreg::sim {

using Nodes = std::vector<std::unique_ptr<SimNode>>;

/// One blob as it was made, and who promised what about it.
struct BlobTruth {
    Digest digest;
    Bytes bytes;
    std::map<std::size_t, std::uint64_t> durable_at;  // node -> life of its disk, when it said 201
    bool replicated = false;  // a manifest that names it was acknowledged with as many copies as wanted
};

/// One write of one key. `end` is never() while, or if, it was not acknowledged.
struct WriteTruth {
    Instant start;
    Instant end = Instant::never();
    std::optional<Digest> value;  // none: a delete
};

class Clients {
  public:
    /// `replicas`: copies that an acknowledged image has at least, if there were as many members.
    Clients(World& world, Nodes& nodes, std::uint64_t blob_max, std::size_t replicas);

    /// They tag, read and pull, and leave pushes to others.
    void push_nothing() { pushes_ = false; }
    /// Something a client may do, at a node that runs.
    void act();
    /// Not to a node that hands off, whose registry would refuse it.
    void push_image(std::size_t node);
    /// Whether the node has a push in hand.
    [[nodiscard]] bool pushing(std::size_t node) const;
    /// Pushes one blob of 24 chunks, and has up to six others pull it while this node alone holds it.
    void rush(std::size_t node);
    void set_tag(std::size_t node, const std::string& repo, const std::string& tag, bool remove);
    void read_tag(std::size_t node, const std::string& repo, const std::string& tag,
                  std::function<void(Result<std::optional<Digest>>)> done);
    void list_tags(std::size_t node, const std::string& repo);
    /// Reads bytes [begin, end) of the blob; `done(false)` when the node said that it cannot.
    void pull(std::size_t node, std::size_t blob, std::uint64_t begin, std::uint64_t end,
              std::function<void(bool)> done);

    /// {node, blob}: that copy was changed behind the node's back. Its own clients get it so until it is verified.
    std::optional<std::pair<std::size_t, Digest>> spoiled;
    /// Asked at the beginning of each pull; what it gives is called when the node says that it cannot.
    std::function<std::function<void()>(std::size_t node, const BlobTruth&)> watch_pull;
    /// Two parts of the mesh answer each for itself: from now on no read is held against what was acknowledged.
    void expect_old_answers() { old_answers_ = true; }
    /// Whether a read that began at `start` may give this.
    [[nodiscard]] bool may_read(const std::string& repo, const std::string& tag, Instant start,
                                const std::optional<Digest>& got);
    void check_stuck();
    /// Once, a moment after a client was promised something: before anything more is done about it.
    void on_next_promise(std::function<void()> job) { on_promise_ = std::move(job); }

    [[nodiscard]] const std::deque<BlobTruth>& blobs() const { return blobs_; }
    [[nodiscard]] const std::map<std::pair<std::string, std::string>, std::vector<WriteTruth>>& keys() const {
        return keys_;
    }
    [[nodiscard]] bool all_answered() const {
        return pulls_.all_answered() && steps_.all_answered() && rows_.all_answered();
    }

  private:
    struct Push;
    struct Pull;
    using PushPtr = std::shared_ptr<Push>;

    std::size_t make_blob(std::uint64_t size);
    [[nodiscard]] bool alive(const Push& push) const;
    void push_next(const PushPtr& push);
    void append_next(const PushPtr& push);
    void push_manifest(const PushPtr& push);
    void pull_elsewhere(std::size_t node, std::size_t blob);
    void place_copies(const PushPtr& push);
    void write_names(const PushPtr& push);
    void on_news(const std::shared_ptr<Pull>& pull, const node::StreamNews& news);
    void take_later(const std::shared_ptr<Pull>& pull);
    void end_pull(const std::shared_ptr<Pull>& pull, bool ok);
    bool compare(Pull& pull, store::File& file, std::uint64_t to);
    std::size_t begin_write(const std::string& repo, const std::string& tag, std::optional<Digest> value);
    void read_elsewhere(const std::string& repo, const std::string& tag);
    void check_read(const std::string& repo, const std::string& tag, Instant start,
                    const std::optional<Digest>& got);
    [[nodiscard]] Questions::Id asked(std::size_t node) { return rows_.ask(*nodes_[node], "rows"); }
    void promised();

    World& world_;
    Nodes& nodes_;
    std::uint64_t blob_max_;
    std::size_t replicas_;
    std::deque<BlobTruth> blobs_;
    std::map<std::pair<std::string, std::string>, std::vector<WriteTruth>> keys_;
    Bytes got_;  // room for what a client reads
    Questions pulls_;
    Questions steps_;  // of pushes
    Questions rows_;   // writes and reads
    std::vector<std::weak_ptr<Push>> begun_;  // a push lives until its last answer
    std::function<void()> on_promise_;
    bool pushes_ = true;
    bool old_answers_ = false;
};

}  // namespace fastreg::sim
