#include "native/copyset/layers/usage.h"

#include <bit>

#include "native/copyset/layers/chunk_cursor.h"

namespace curve::copyset {

namespace {

// Bit k of a result stands for block k of the page.
template <class Test>
uint64_t blocks_where(uint64_t blocks, uint8_t page, Test test) {
  uint64_t found = 0;
  for (; blocks != 0; blocks &= blocks - 1) {
    const uint32_t block = page * chunkstore::kBlocksPerPage + std::countr_zero(blocks);
    if (block < kBlocksPerChunk && test(block)) found |= blocks & -blocks;
  }
  return found;
}

constexpr uint64_t kWholePage = (uint64_t{1} << chunkstore::kBlocksPerPage) - 1;

uint64_t blocks_with_data(const Store& store, const Copyset& copyset,
                          const chunkstore::PageId& id) {
  if (!copyset.overlay.has_chunk(id.chunk)) return store.chunks.mapped_in_page(id);
  return blocks_where(kWholePage, id.page, [&](uint32_t block) {
    return coverage_of(store, copyset, id.chunk, block).data != 0;
  });
}

// Of the layer's `blocks`: those that have no place of their own after a merge with the child.
uint64_t blocks_merged_away(const Store& store, const Copyset& copyset,
                            const chunkstore::PageId& id, uint64_t blocks, LayerId child) {
  const chunkstore::PageId above{id.copyset, {child, id.chunk.chunk}, id.page};
  const uint64_t in_both = blocks & blocks_with_data(store, copyset, above);
  const uint64_t with_holes =
      copyset.overlay.has_chunk(above.chunk) ? kWholePage : store.chunks.covered_in_page(above);
  return in_both | blocks_where(blocks & with_holes & ~in_both, id.page, [&](uint32_t block) {
           const uint16_t holes = coverage_of(store, copyset, above.chunk, block).holes;
           return (coverage_of(store, copyset, id.chunk, block).data & ~holes) == 0;
         });
}

}  // namespace

uint64_t blocks_of(const Store& store, const Copyset& copyset, VolumeId name) {
  const Layer* named = copyset.layers.named(name);
  if (!named) return store.chunks.mapped_blocks(copyset.id, name);
  if (!named->is_head()) return store.chunks.mapped_blocks(copyset.id, named->id);
  uint64_t blocks = 0;
  for (const auto& [id, layer] : copyset.layers.all())
    if (layer.owner == name) blocks += store.chunks.mapped_blocks(copyset.id, id);
  return blocks;
}

uint64_t blocks_freed_by_deleting(const Store& store, const Copyset& copyset, VolumeId snapshot) {
  const Layer* layer = copyset.layers.named(snapshot);
  if (!layer || layer->children.size() > 1) return 0;
  uint64_t freed = 0;
  ChunkCursor cursor(store, copyset, layer->id);
  while (const auto chunk = cursor.next()) {
    for (uint8_t page = 0; page < chunkstore::kPagesPerChunk; ++page) {
      const chunkstore::PageId id{copyset.id, {layer->id, *chunk}, page};
      uint64_t blocks = blocks_with_data(store, copyset, id);
      if (blocks != 0 && !layer->children.empty())
        blocks = blocks_merged_away(store, copyset, id, blocks, *layer->children.begin());
      freed += static_cast<uint64_t>(std::popcount(blocks));
    }
  }
  return freed;
}

LayerChunks chunks_with_data(const Store& store, const Copyset& copyset, LayerId layer) {
  LayerChunks found{.layer_id = layer};
  ChunkCursor cursor(store, copyset, layer);
  while (const auto chunk = cursor.next()) {
    for (uint8_t page = 0; page < chunkstore::kPagesPerChunk; ++page) {
      if (blocks_with_data(store, copyset, {copyset.id, {layer, *chunk}, page}) == 0) continue;
      if (found.chunk_count++ == 0) found.lowest_chunk = *chunk;
      found.highest_chunk = *chunk;
      break;
    }
  }
  return found;
}

}  // namespace curve::copyset
