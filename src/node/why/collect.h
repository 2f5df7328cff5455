// Gathers what node/why/why.h makes sentences of: from the store, the transfers, the directory, the owners of a
// repository and the table of members. Asks and looks, and changes nothing, but that a manifest which others have is
// fetched as for a client: without it nobody could say which blobs an image needs. Loop thread only.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "node/core/core.h"
#include "node/why/why.h"
#include "registry/names.h"

namespace fastreg::node {

struct WhyAnswer {
    bool known = true;  // false: nothing is known of it anywhere that was asked
    std::vector<Cause> causes;
};
using OnWhy = std::function<void(WhyAnswer)>;

/// What the core knows of this node. The caller adds what it knows: the state of the process, the receive pool.
[[nodiscard]] NodeFacts node_facts(const Core& core);

/// What is asked about, as people write it: a digest, [HOST/]NAME[:TAG] (the tag is "latest" without one), or
/// [HOST/]NAME[:TAG]@DIGEST.
struct Subject {
    std::string registry;    // the host in front: of a mirrored registry, or of the node that the client asks
    std::string repository;  // empty: a digest alone
    registry::Reference reference;
    std::string unsupported;  // a digest of an algorithm that this version does not know: then that text alone
    bool mirrored = false;    // `repository` is where the rows of a mirrored one are
};
[[nodiscard]] Result<Subject> parse_subject(std::string_view text);

/// `answer` is called exactly once, later or inside the call.
void explain(Core& core, NodeFacts node, const Subject& subject, OnWhy answer);

}  // namespace fastreg::node
