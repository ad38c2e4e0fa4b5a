// The body of a kChunkDigest frame, by which a replica tells the leader what it holds of a chunk
// (docs/formats/wire.md). One digest for each block of the chunk follows the body.
#pragma once

#include <array>
#include <cstdint>

#include "native/base/types.h"

namespace curve::copyset {

struct ChunkDigestBody {
  CopysetId copyset = 0;
  VolumeId volume = 0;
  uint64_t id = 0;  // of the comparison
  Index index = 0;
  uint32_t chunk = 0;
  uint32_t damaged_blocks = 0;  // kNotNow: the replica cannot be compared now; ask again
};
static_assert(sizeof(ChunkDigestBody) == 40);
inline constexpr uint32_t kNotNow = UINT32_MAX;

using Digests = std::array<uint32_t, kBlocksPerChunk>;  // 0: nothing of the block is written

}  // namespace curve::copyset
