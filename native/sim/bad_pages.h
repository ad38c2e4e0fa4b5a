// Corrupts pages of the maps of all stores at once. A hash of each page's id selects the only store
// on which it may ever be hit, so every page keeps good copies, and Curve must lose nothing (R25).
#pragma once

#include "native/sim/store_node.h"

namespace curve::sim {

// False: no store has such a page on its disk yet.
bool spoil_pages(StoreNodes& stores, Random& random);

}  // namespace curve::sim
