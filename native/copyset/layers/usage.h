// How much space the layers of a copyset take. These functions answer from memory, and take about a
// tenth of a microsecond for each page of the layer.
#pragma once

#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

// The space of a block that has these sectors.
int sectors_taken(uint16_t data, bool packed);

// The mapped blocks of a volume, with those that only its snapshots still read. For a snapshot: the
// blocks that were written since the snapshot before it. `with_unflushed` adds the blocks that the
// next flush will map.
uint64_t blocks_of(const Store& store, const Copyset& copyset, VolumeId name, bool with_unflushed);

// The space that deleting a snapshot frees, once its layer is dropped or merged, in some chunks
// from `from_chunk` on. It is a lower bound: the deletion may also make layers below it mergeable.
FreedSpace freed_by_deleting(const Store& store, const Copyset& copyset, VolumeId snapshot,
                             uint32_t from_chunk);

LayerChunks chunks_with_data(const Store& store, const Copyset& copyset, LayerId layer);

}  // namespace curve::copyset
