// Whether a blob that members have is worth asking its registry for as well. A rule, without state.
#pragma once

#include "base/instant.h"
#include "transfer/explain.h"

namespace fastreg::node {

/// Bytes a second of a registry that this node has not fetched from since its start. Low: it costs a request.
inline constexpr double kRegistrySpeedGuess = 8e6;

/// Each byte comes once from its registry as long as members give it, so they have to be much slower, or silent.
/// `registry`: bytes a second that its registry would give this pull; 0: only silence counts. It is looked at when
/// the directory is asked again, which a pull with fewer than three sources, or mostly whole ones, does every few
/// seconds.
[[nodiscard]] bool slower_than_registry(const transfer::DownloadView& pull, Instant now, double registry);

}  // namespace fastreg::node
