// The end of a run: the faults stop, and members agree, tags agree, every node gives every blob that was promised,
// copies are restored, the directory names them, and no honest node is shunned.
#pragma once

#include "tests/sim/stage.h"

namespace fastreg::sim {

/// Runs the world until all that is so, or a promise is broken.
void heal(Stage& stage);

}  // namespace fastreg::sim
