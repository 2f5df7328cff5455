// Which blobs came into the mesh by an account at a mirrored registry, or by a push that not everybody may pull
// (docs/decisions/0022): a row under the digest says so, and others behind it which accounts had an image that named
// it. Loop thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "node/core/core.h"

namespace fastreg::node {

class PrivateMarks {
  public:
    using Done = std::function<void(const Status&)>;
    /// The account of such pushes. No registry has this name.
    static constexpr const char* kPushed = "(pushed)";

    /// `core` outlives this.
    explicit PrivateMarks(Core& core) : core_(core) {}

    /// Before the bytes come. Blobs that the mesh has already came by another road, and are left as open as they are.
    void leave(const std::string& account, const std::set<Digest>& blobs, Done done);
    /// Whether other accounts than `account` brought the blob. Yes, too, while the owners of the mark are away.
    void look(const std::string& account, const Digest& digest, std::function<void(Result<bool> others)> done);

  private:
    struct Marks {
        std::map<std::string, std::vector<repo::Change>> changes;  // by repository of rows
        std::size_t left = 0;
        Status all;
        Done done;
    };
    void write(const std::shared_ptr<Marks>& marks);

    Core& core_;
};

}  // namespace fastreg::node
