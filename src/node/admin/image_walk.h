// The blobs of an image, for a pin: what a tag or a manifest of a repository names, and all that the manifest, or each
// manifest of an index, refers to. Loop thread only.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "node/core/core.h"
#include "registry/names.h"

namespace fastreg::node {

struct PinRef {
    std::string repository;
    registry::Reference reference;

    /// REPOSITORY:TAG or REPOSITORY@DIGEST, as an operator may write it.
    [[nodiscard]] std::string name() const;
};
/// REPOSITORY[:TAG] or REPOSITORY@DIGEST; the tag is "latest" when there is none. Errc::invalid_argument says what
/// was wrong.
[[nodiscard]] Result<PinRef> parse_pin_ref(std::string_view text);

struct ImageBlob {
    Digest digest;
    std::uint64_t size = 0;
    bool manifest = false;
    std::string why;  // what is wrong with it; empty: nothing
};

class ImageWalk : public std::enable_shared_from_this<ImageWalk> {
  public:
    /// In the order they were come by, the manifest first. Errc::not_found: no such tag or manifest.
    using Done = std::function<void(Result<std::vector<ImageBlob>>)>;

    static constexpr std::size_t kBlobsMax = 20'000;

    /// `done` is called once, when every manifest was tried.
    static void start(Core& core, PinRef ref, Done done);

  private:
    struct Todo {
        Digest digest;
        std::uint64_t size = 0;
        bool manifest = false;
        std::string type;
        int depth = 0;  // of indexes above it
    };

    ImageWalk(Core& core, PinRef ref, Done done) : core_(core), ref_(std::move(ref)), done_(std::move(done)) {}

    void resolve();
    void find_manifest(const Digest& digest);
    void add(Todo todo);
    void step();
    void take_next();
    void read(const Todo& todo);
    void read_bytes(const Todo& todo);
    void note(const Todo& todo, std::string why);

    Core& core_;
    PinRef ref_;
    Done done_;
    std::deque<Todo> todo_;
    std::set<Digest> seen_;
    std::vector<ImageBlob> blobs_;
    bool stepping_ = false, again_ = false;
};

}  // namespace fastreg::node
