#include "native/chunkstore/map_extents.h"

#include <algorithm>
#include <cassert>

#include "native/base/mutant.h"

namespace curve::chunkstore {

MapExtents::MapExtents(const Geometry& geometry, PageMap& map, BlockSpace& space)
    : geometry_(geometry),
      map_(&map),
      space_(&space),
      blocks_(geometry.extents_max),
      absent_(geometry.extents_max) {
  for (uint32_t extent = 0; extent < geometry.extents_max; ++extent) absent_.set(extent);
}

bool MapExtents::reserve(uint64_t blocks, uint64_t free_pages, bool into_reserve) {
  const uint64_t missing = free_pages - std::min<uint64_t>(free_pages, map_->free());
  const uint64_t extents = (missing + kPagesPerExtent - 1) / kPagesPerExtent;
  if (extents > geometry_.extents_max - present_) return false;
  if (!space_->reserve(blocks + extents, into_reserve)) return false;
  for (uint64_t i = 0; i < extents; ++i) add(static_cast<uint32_t>(absent_.next(0)));
  return true;
}

uint64_t MapExtents::mappable(uint64_t blocks, uint64_t pages) const {
  if (blocks <= pages) return blocks;
  return pages + std::min((blocks - pages) * kPagesPerExtent / (kPagesPerExtent + 1),
                          uint64_t{geometry_.extents_max - present_} * kPagesPerExtent);
}

void MapExtents::add(uint32_t extent) {
  absent_.reset(extent);
  ++present_;
  end_ = std::max(end_, extent + 1);
  map_->add_numbers(geometry_.first_page_of(extent), kPagesPerExtent);
}

void MapExtents::remove(uint32_t extent) {
  if (const uint32_t block = std::exchange(blocks_[extent], 0); block != 0) {
    space_->unreference(block);
    --placed_;
  } else {
    space_->unreserve(1);
  }
  map_->remove_numbers(geometry_.first_page_of(extent), kPagesPerExtent);
  absent_.set(extent);
  --present_;
}

bool MapExtents::is_placed(uint32_t page) const {
  return page < geometry_.pages || blocks_[extent_of(page)] != 0;
}

void MapExtents::place(uint32_t page) {
  if (is_placed(page)) return;
  last_block_ = space_->allocate(last_block_ == 0 ? 0 : last_block_ + 1, 0);
  assert(last_block_ != 0);
  space_->unreserve(1);
  space_->reference(last_block_);
  blocks_[extent_of(page)] = last_block_;
  ++placed_;
}

uint64_t MapExtents::page_offset(uint32_t page, uint32_t slot) const {
  assert(is_placed(page));
  if (page < geometry_.pages) return geometry_.page_offset(page, slot);
  if (CURVE_MUTANT("r5_extent_has_one_slot")) slot = 0;
  const uint32_t position = slot * kPagesPerExtent + (page - geometry_.pages) % kPagesPerExtent;
  return geometry_.block_offset(blocks_[extent_of(page)]) + uint64_t{position} * kStructBytes;
}

// New pages take the lowest free number, so the highest extents are the first to go.
bool MapExtents::shrink(uint64_t pages_reserved, std::span<PageName> names, size_t extents_max) {
  if (CURVE_MUTANT("r8_shrink_ignores_reservations")) pages_reserved = 0;
  if (shrink_left_ == 0) shrink_left_ = end_;
  for (; shrink_left_ != 0 && extents_max != 0; --extents_max) {
    if (map_->free() < pages_reserved + kPagesPerExtent) {
      shrink_left_ = 0;
      break;
    }
    const uint32_t extent = --shrink_left_;
    const uint32_t first = geometry_.first_page_of(extent);
    if (map_->are_free(first, kPagesPerExtent)) {
      remove(extent);
      std::ranges::fill(names.subspan(first, kPagesPerExtent), PageName{});
    }
    if (extent + 1 == end_ && absent_.test(extent)) --end_;
  }
  return shrink_left_ == 0;
}

bool MapExtents::load(uint32_t extent, uint32_t block) {
  if (!space_->load(block)) return false;
  add(extent);
  blocks_[extent] = block;
  ++placed_;
  return true;
}

}  // namespace curve::chunkstore
