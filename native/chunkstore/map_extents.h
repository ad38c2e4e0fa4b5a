// MapExtents lets the map grow beyond the store's fixed pool of pages, so that a store with sparse
// volumes is not full while it has free blocks. An extent is one block that holds both slots of
// eight pages. Format: docs/formats/store.md.
//
// An extent is absent, promised or placed. A promised extent holds a reservation for one block, and
// its page numbers can be used. A checkpoint places the extent when it first writes one of those
// pages. The block is not chosen earlier, because at start-up a block that looks free may still
// belong to a large write in the WAL.
//
// Invariants:
//  - R8: a page number is usable only if it is in the pool or its extent is present, so a
//    checkpoint never lacks space for a page.
//  - R8: an extent stays while a reserved page may need one of its numbers.
//  - R5: the block of a placed extent is freed like a mapped block. It is not reused while the
//    durable root names it.
// Thread: the loop's.
#pragma once

#include <span>

#include "native/chunkstore/block_space.h"
#include "native/chunkstore/page_map.h"

namespace curve::chunkstore {

class MapExtents {
 public:
  MapExtents() = default;
  MapExtents(const Geometry& geometry, PageMap& map, BlockSpace& space);

  // Reserves `blocks`, and adds as many extents as it takes to have `free_pages` free page numbers.
  // False: there is no space for both, and nothing has changed.
  bool reserve(uint64_t blocks, uint64_t free_pages, bool into_reserve);
  // How many of `blocks` free blocks can be mapped if each needs a page of its own, and `pages` are
  // free already.
  uint64_t mappable(uint64_t blocks, uint64_t pages) const;

  // Gives the page's extent a block if it has none. Called before the page is written.
  void place(uint32_t page);
  // The page must be in the pool or in a placed extent.
  uint64_t page_offset(uint32_t page, uint32_t slot) const;
  bool is_placed(uint32_t page) const;

  // Removes the extents whose page numbers are all free, as long as `pages_reserved` numbers stay
  // free, and clears their `names`. It looks at up to `extents_max` extents. False: call it again.
  bool shrink(uint64_t pages_reserved, std::span<PageName> names, size_t extents_max);

  // The block of each extent, as the root stores them; 0 if it is not placed.
  std::span<const uint32_t> table() const { return blocks_.first(end_); }
  // At start-up. False: the block does not exist or is in use.
  bool load(uint32_t extent, uint32_t block);

  uint64_t promised() const { return present_ - placed_; }
  uint64_t placed() const { return placed_; }

 private:
  uint32_t extent_of(uint32_t page) const { return (page - geometry_.pages) / kPagesPerExtent; }
  void add(uint32_t extent);
  void remove(uint32_t extent);

  Geometry geometry_;
  PageMap* map_ = nullptr;
  BlockSpace* space_ = nullptr;
  ZeroedArray<uint32_t> blocks_;
  BitTree absent_;
  uint32_t present_ = 0, placed_ = 0;
  uint32_t end_ = 0;          // all extents from this one on are absent
  uint32_t shrink_left_ = 0;  // shrink() has yet to look at the extents below this one
  uint32_t last_block_ = 0;   // extents are placed side by side, so that a start reads them at once
};

}  // namespace curve::chunkstore
