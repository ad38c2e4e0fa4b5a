// Counts the chunks that a client may skip, for `empty_chunks` in a reply (docs/formats/wire.md).
// The counts describe this replica's applied state, so the caller must know that it is current.
#pragma once

#include "native/base/mutant.h"
#include "native/copyset/frontend/request.h"
#include "native/copyset/sectors/lookup.h"
#include "native/copyset/sectors/view.h"

namespace curve::copyset {

// A loading base counts as full, because what it lacks is still to come (R17).
inline uint32_t chunks_empty_in_all(const Store& store, const Copyset& copyset,
                                    std::span<const LayerId> layers, uint32_t chunk) {
  uint32_t empty = kAllChunks;
  for (const LayerId id : layers) {
    const Layer* layer = copyset.layers.find(id);
    if (layer && layer->expects(chunk) && !CURVE_MUTANT("r17_unloaded_chunks_are_empty")) return 0;
    empty = std::min(empty, empty_chunks(store, copyset, {id, chunk}));
  }
  return empty;
}

// The chunks from this one on that have nothing in any layer that the name reads.
inline uint32_t chunks_empty_in_chain(const Store& store, const Copyset& copyset,
                                      const ChunkKey& name) {
  const Layer* layer = copyset.layers.named(name.volume);
  if (!layer) return chunks_empty_in_all(store, copyset, {&name.volume, 1}, name.chunk);
  uint32_t empty = kAllChunks;
  for (; layer && empty != 0; layer = layer->parent) {
    empty = std::min(empty, chunks_empty_in_all(store, copyset, {&layer->id, 1}, name.chunk));
    if (CURVE_MUTANT("r15_empty_chunks_of_the_head")) break;
  }
  return empty;
}

// For a discard that succeeds now. Either a round has confirmed this leader, or the discard's own
// entry has just been applied. In both cases the state has every write that was acknowledged before
// the discard arrived (R9). A chunk that was discarded as a whole counts as empty.
inline uint32_t chunks_empty_after(const Store& store, const Request& discard) {
  if (!discard.copyset->group || !discard.copyset->is_led_here()) return 0;
  ChunkKey from = discard.chunk();
  if (discard.body.bytes != kChunkBytes || from.chunk == UINT32_MAX)
    return chunks_empty_in_chain(store, *discard.copyset, from);
  ++from.chunk;
  return 1 + std::min(chunks_empty_in_chain(store, *discard.copyset, from), kAllChunks - 1);
}

}  // namespace curve::copyset
