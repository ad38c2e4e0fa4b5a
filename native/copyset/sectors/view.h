// The view of a volume or a snapshot is what its readers see: each sector comes from the nearest
// layer of its chain that has data or a hole there (R15). These functions answer from memory.
// Backfill, repair and scrub never use a view; they work on single layers (lookup.h).
#pragma once

#include <array>

#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

struct BlockView {
  uint16_t data = 0;
  uint16_t missing = 0;                            // a loading base has yet to get them (R17)
  std::array<LayerId, kSectorsPerBlock> layers{};  // that have the sectors of `data`; otherwise 0

  uint16_t allocated() const { return data | missing; }  // the other sectors read as zeros
  uint16_t sectors_of(LayerId layer) const {
    uint16_t mask = 0;
    for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector)
      if (layers[sector] == layer) mask |= 1u << sector;
    return mask;
  }
};

// The sectors `wanted` of a block, as they are read through `top` and the layers below it.
BlockView view_through(const Store& store, const Copyset& copyset, const Layer* top, uint32_t chunk,
                       uint32_t block, uint16_t wanted);
// The same for the volume or snapshot `name.volume`.
BlockView view_of(const Store& store, const Copyset& copyset, const ChunkKey& name, uint32_t block,
                  uint16_t wanted);

// Whether `top` or a layer below it has data in the range, even if that data is hidden, or may
// get some from a loader.
bool chain_has_data(const Store& store, const Copyset& copyset, const Layer* top,
                    const RangeCommand& range);

// Whether a layer that `name.volume` reads has lost a page with some of these sectors (R25).
bool reaches_lost_page(const Store& store, const Copyset& copyset, const ChunkKey& name,
                       uint32_t first_sector, uint32_t sectors);

// The layers that a volume or a snapshot reads, from its own down to the root.
std::vector<LayerId> chain_of(const Copyset& copyset, VolumeId name);

// The layers that only one of two names reads. Their views are equal wherever none of these layers
// has data or a hole.
std::vector<LayerId> layers_between(const Copyset& copyset, VolumeId one, VolumeId other);

}  // namespace curve::copyset
