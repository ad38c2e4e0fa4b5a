// Cells let a block with few sectors take less than 64 KiB. Such a block is packed: each of its
// sectors lies in a cell, which is one sector of a block that many packed blocks share. Without
// them, each small write after a snapshot would take a whole block. Format: docs/formats/store.md.
//
// Invariants:
//  - R5: a freed cell is used again only after the checkpoint that frees it is durable, and only if
//    no read or repair pins its block then.
//  - R8: a block for cells is never one that is reserved for something else. If there is no other,
//    the write takes the whole block that it has reserved.
// Thread: the loop's.
#pragma once

#include <deque>
#include <set>
#include <utility>

#include "native/chunkstore/block_space.h"
#include "native/chunkstore/page_map.h"

namespace curve::chunkstore {

// A packed block keeps the addresses of its cells in the CRC fields of sectors that are not
// written.
uint16_t cell_fields(uint16_t written);
Places places_of(const Page& page, uint32_t slot, const Entry& entry);
BlockChecksums encode_cells(const Places& places);  // into those fields

class CellSpace {
 public:
  CellSpace() = default;
  explicit CellSpace(BlockSpace& space) : space_(&space), uses_(space.total() + 1) {}

  // The cells of one layer share their blocks, so that dropping the layer frees whole blocks. Only
  // a full store mixes layers. The result has block 0 if there is no space.
  Cell allocate(const PageId& page);
  void release(Cell cell);
  // Keeps enough blocks reserved to pack so many. False: there is no space for all of them.
  bool reserve_for(uint64_t packable, bool into_reserve);
  void unreserve_beyond(uint64_t packable);
  // At start-up. False: the cell does not exist or is in use.
  bool load(Cell cell, const PageId& page);

  void begin_checkpoint() { covered_.swap(freed_); }
  // So many of the cells that were freed before it are free now. False: there are more.
  bool checkpoint_durable(size_t cells_max);

  uint64_t blocks() const { return blocks_; }
  uint16_t held(uint32_t block) const { return uses_[block].held; }
  uint64_t memory_bytes() const { return blocks_ * sizeof(Use) + open_.size() * 48; }

 private:
  struct Use {
    uint32_t owner;    // a hash of the copyset and the layer
    uint16_t held;     // bit per cell: in the map, or being written
    uint16_t waiting;  // bit per cell: freed, and not yet free
  };
  static uint32_t owner_of(const PageId& page);
  bool is_store_full() const;
  uint32_t choose_block(uint32_t owner);
  uint32_t open(uint32_t taken_block, uint32_t owner);
  void add_block(uint32_t block, uint32_t owner);
  void hold(Cell cell);

  BlockSpace* space_ = nullptr;
  ZeroedArray<Use> uses_;                         // by block number
  std::set<std::pair<uint32_t, uint32_t>> open_;  // owner and number of each block with a free cell
  std::deque<Cell> freed_, covered_;
  uint64_t blocks_ = 0;
  uint64_t packable_ = 0;  // blocks that may yet be packed; each has a whole one reserved too
  uint64_t reserved_ = 0;  // blocks for their cells
};

}  // namespace curve::chunkstore
