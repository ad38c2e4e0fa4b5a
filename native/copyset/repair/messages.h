// The bodies of kRepairRequest and kRepairReply frames (docs/formats/wire.md, "Repair").
#pragma once

#include <cstdint>

#include "native/base/types.h"

namespace curve::copyset {

struct RepairRequestBody {
  CopysetId copyset = 0;
  VolumeId volume = 0;
  Index index = 0;  // the peer must have applied at least this index
  uint32_t chunk = 0;
  uint16_t block = 0;
  uint16_t mask = 0;  // sectors of the block
};
static_assert(sizeof(RepairRequestBody) == 32);

// With the code kOk, 16 CRCs follow, and the payload is the block with the sectors of `mask`.
struct RepairReplyBody {
  CopysetId copyset = 0;
  VolumeId volume = 0;
  Index index = 0;  // applied when the block was read
  uint32_t chunk = 0;
  uint16_t block = 0;
  uint16_t mask = 0;
  uint16_t code = 0;  // curve::Code; kBusy: the peer is behind the requested index
  uint16_t reserved[3] = {};
};
static_assert(sizeof(RepairReplyBody) == 40);

}  // namespace curve::copyset
