// What `fastreg blob` shows of one blob: its chunks, who holds it, and who sent what. Main thread.
#pragma once

#include "cli/json_view.h"
#include "cli/terminal.h"

namespace fastreg::cli {

/// `blob`: the answer to GET /v1/blobs/DIGEST. A frame of a `watch` is cut to the height of its terminal.
void print_blob(const Json& blob, const Console& console, bool watch);

}  // namespace fastreg::cli
