// Answers from memory what a sector of a copyset holds and where it is. The overlay is asked first
// and the chunk store's map second, because the overlay has the newer value (R6).
#pragma once

#include "native/base/crc32c.h"
#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

struct SectorState {
  bool written = false;  // false: the sector reads as zeros
  uint32_t crc = 0;
};

inline SectorState sector_state(const Store& store, const Copyset& copyset, const ChunkKey& chunk,
                                uint32_t sector) {
  const OverlaySector found = copyset.overlay.find(chunk, sector);
  if (found.present) return {!found.zero, found.zero ? base::crc32c_zero_sector() : found.crc};
  const auto block =
      store.chunks.block_state(copyset.id, chunk, static_cast<uint16_t>(sector / kSectorsPerBlock));
  const bool written = block.physical && (block.written >> (sector % kSectorsPerBlock) & 1);
  return {written, written ? block.crc[sector % kSectorsPerBlock] : base::crc32c_zero_sector()};
}

// Whether the map or the overlay knows anything of the block.
inline bool has_block(const Store& store, const Copyset& copyset, const ChunkKey& chunk,
                      uint16_t block) {
  return store.chunks.is_mapped(copyset.id, chunk, block) ||
         copyset.overlay.has_block(chunk, block);
}

// The overlay keeps only the low 32 bits of a WAL sector number. That is enough to find the
// position, because the WAL is far smaller than 2^32 sectors.
inline uint64_t wal_position(const wal::Wal& wal, uint32_t wal_sector) {
  const uint64_t head = wal.head_position() / kSectorBytes;
  const uint32_t behind = static_cast<uint32_t>(head) - wal_sector;
  return (head - behind) * kSectorBytes;
}

// The number of the map page that holds a block of a chunk.
inline uint8_t page_of(uint32_t block) {
  return static_cast<uint8_t>(block / chunkstore::kBlocksPerPage);
}

// A cursor for ChunkStore::next_page() that stands before all pages of a copyset.
inline chunkstore::PageId before_first_page(CopysetId copyset) { return {copyset, {0, 0}, 255}; }

}  // namespace curve::copyset
