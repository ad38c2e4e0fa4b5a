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

constexpr uint32_t kChunksPerStep = 128, kUnflushedChunksMax = 16;
constexpr uint64_t kWholePage = (uint64_t{1} << chunkstore::kBlocksPerPage) - 1;

uint64_t blocks_with_data(const Store& store, const Copyset& copyset,
                          const chunkstore::PageId& id) {
  if (!copyset.overlay.has_chunk(id.chunk)) return store.chunks.mapped_in_page(id);
  return blocks_where(kWholePage, id.page, [&](uint32_t block) {
    return coverage_of(store, copyset, id.chunk, block).data != 0;
  });
}

// The sectors that the next flush will add to a layer. The limit keeps one turn of the loop short,
// so many scattered writes count only in part until then.
uint64_t unflushed_sectors(const Store& store, const Copyset& copyset, LayerId layer) {
  uint64_t sectors = 0;
  auto chunk = copyset.overlay.chunk_after(ChunkKey{layer - 1, UINT32_MAX});
  for (uint32_t left = kUnflushedChunksMax; left != 0 && chunk && chunk->volume == layer; --left) {
    for (uint8_t page = 0; page < chunkstore::kPagesPerChunk; ++page) {
      const uint64_t mapped = store.chunks.mapped_in_page({copyset.id, *chunk, page});
      blocks_where(kWholePage & ~mapped, page, [&](uint32_t block) {
        if (!copyset.overlay.has_block(*chunk, block)) return false;
        sectors += sectors_taken(coverage_of(store, copyset, *chunk, block).data,
                                 is_packed(store, copyset, *chunk, block));
        return true;
      });
    }
    chunk = copyset.overlay.chunk_after(chunk);
  }
  return sectors;
}

// What one block of the layer frees. Without a child, the layer is dropped.
int freed_in_block(const Store& store, const Copyset& copyset, const ChunkKey& chunk,
                   uint32_t block, LayerId child) {
  const uint16_t data = coverage_of(store, copyset, chunk, block).data;
  const bool packed = is_packed(store, copyset, chunk, block);
  if (child == 0) return sectors_taken(data, packed);
  const chunkstore::Coverage above = coverage_of(store, copyset, {child, chunk.chunk}, block);
  const bool above_packed =
      above.data == 0 || is_packed(store, copyset, {child, chunk.chunk}, block);
  return sectors_taken(data, packed) + sectors_taken(above.data, above_packed) -
         sectors_taken((data & ~above.holes) | above.data, packed && above_packed);
}

// Whole blocks are counted by their masks, and only the others one by one. The result is negative
// if the merge makes a whole block of two packed ones.
int freed_in_page(const Store& store, const Copyset& copyset, const chunkstore::PageId& id,
                  LayerId child) {
  const auto whole_blocks = [&](const chunkstore::PageId& page) -> uint64_t {
    if (copyset.overlay.has_chunk(page.chunk)) return 0;
    return store.chunks.mapped_in_page(page) & ~store.chunks.packed_in_page(page);
  };
  uint64_t blocks = blocks_with_data(store, copyset, id), whole = whole_blocks(id);
  if (child != 0) {
    const chunkstore::PageId above{id.copyset, {child, id.chunk.chunk}, id.page};
    if (!copyset.overlay.has_chunk(above.chunk)) blocks &= store.chunks.covered_in_page(above);
    whole &= whole_blocks(above);
  }
  int freed = std::popcount(whole) * static_cast<int>(kSectorsPerBlock);
  for (blocks &= ~whole; blocks != 0; blocks &= blocks - 1) {
    const uint32_t block = id.page * chunkstore::kBlocksPerPage + std::countr_zero(blocks);
    freed += freed_in_block(store, copyset, id.chunk, block, child);
  }
  return freed;
}

}  // namespace

int sectors_taken(uint16_t data, bool packed) {
  const int count = std::popcount(data);
  return count == 0 || (packed && count <= chunkstore::kCellsMax) ? count : kSectorsPerBlock;
}

uint64_t blocks_of(const Store& store, const Copyset& copyset, VolumeId name, bool with_unflushed) {
  const auto of_layer = [&](LayerId id) {
    const uint64_t sectors = with_unflushed ? unflushed_sectors(store, copyset, id) : 0;
    return store.chunks.mapped_blocks(copyset.id, id) +
           (sectors + kSectorsPerBlock - 1) / kSectorsPerBlock;
  };
  const Layer* named = copyset.layers.named(name);
  if (!named) return of_layer(name);
  if (!named->is_head()) return of_layer(named->id);
  uint64_t blocks = 0;
  for (const auto& [id, layer] : copyset.layers.all())
    if (layer.owner == name) blocks += of_layer(id);
  return blocks;
}

FreedSpace freed_by_deleting(const Store& store, const Copyset& copyset, VolumeId snapshot,
                             uint32_t from_chunk) {
  const Layer* layer = copyset.layers.named(snapshot);
  if (!layer || layer->children.size() > 1) return {};
  const LayerId child = layer->children.empty() ? 0 : *layer->children.begin();
  FreedSpace freed;
  ChunkCursor cursor(store, copyset, layer->id, from_chunk);
  for (uint32_t left = kChunksPerStep; const auto chunk = cursor.next(); --left) {
    if (left == 0) return {freed.sectors, *chunk};
    for (uint8_t page = 0; page < chunkstore::kPagesPerChunk; ++page)
      freed.sectors +=
          freed_in_page(store, copyset, {copyset.id, {layer->id, *chunk}, page}, child);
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
