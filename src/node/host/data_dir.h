// The data directory at the start: made if it is not there, and refused in words when it cannot hold
// anything. Blocking; before the cluster key and the store, which are in it.
#pragma once

#include <string>

#include "base/result.h"

namespace fastreg::node {

/// A directory at `path` that this user may write to. The error says what to do.
[[nodiscard]] Status prepare_data_dir(const std::string& path);

/// A start writes to the databases, so a node that stopped on a full disk would stay down until somebody makes room.
/// The file `reserve` holds room for it: 4 MiB, or a 32nd of a small file system. It is given up before the store is
/// opened when there is less than that, and made again after, as far as there is room. Neither can fail a start.
void spend_reserve_if_full(const std::string& path);
void lay_reserve(const std::string& path);

/// Why a start on the directory at `path` failed; when there was no space, with what to do then.
[[nodiscard]] Error explain_full(const std::string& path, Error error);

}  // namespace fastreg::node
