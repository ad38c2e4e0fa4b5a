// inflate_volume() makes a full store of terabytes in seconds, for benchmarks and tests. It maps
// blocks without writing them, so the store's device must be sparse and must read as zeros wherever
// nothing was written. Any thread; blocks.
#pragma once

#include <string>

#include "native/base/status.h"

namespace curve::copyset {

// Maps every block of the only volume in a stopped store, and gives it the checksums of zeros. What
// the volume held is lost. Each region of the volume must have been written once and flushed, which
// tells its copyset. A store with another volume is refused.
Outcome inflate_volume(const std::string& data_path, uint32_t chunks, uint32_t region_chunks);

}  // namespace curve::copyset
