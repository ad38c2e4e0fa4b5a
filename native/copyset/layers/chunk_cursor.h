// ChunkCursor goes through the chunks in which one layer has anything, in the chunk store or in the
// overlay. It finds every chunk that had something when it was created and still has.
#pragma once

#include <optional>

#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

class ChunkCursor {
 public:
  ChunkCursor(const Store& store, const Copyset& copyset, LayerId layer, uint32_t from = 0)
      : store_(&store), copyset_(&copyset), next_{layer, from} {}

  std::optional<uint32_t> next() {
    const uint32_t empty = empty_chunks(*store_, *copyset_, next_);
    if (ended_ || empty == kAllChunks) return std::nullopt;
    next_.chunk += empty;
    ended_ = next_.chunk == UINT32_MAX;
    return next_.chunk++;
  }

 private:
  const Store* store_;
  const Copyset* copyset_;
  ChunkKey next_;
  bool ended_ = false;
};

}  // namespace curve::copyset
