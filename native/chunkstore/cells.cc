#include "native/chunkstore/cells.h"

#include <bit>
#include <cassert>

#include "native/base/mutant.h"
#include "native/chunkstore/checksums.h"

namespace curve::chunkstore {

uint32_t Places::run_length(uint16_t mask) const {
  const auto first = static_cast<uint32_t>(std::countr_zero(mask));
  const auto most = static_cast<uint32_t>(std::countr_one(uint32_t{mask} >> first));
  if (packed == 0) return most;
  const Cell start = of(first);
  uint32_t count = 1;
  while (count < most && of(first + count) == Cell{start.block, start.sector + count}) ++count;
  return count;
}

// The first field has each cell's place in its block, and the others have the blocks.
uint16_t cell_fields(uint16_t written) {
  const auto unwritten = static_cast<uint16_t>(~written);
  uint16_t rest = unwritten;
  for (int field = 0; field <= std::popcount(written); ++field) rest &= rest - 1;
  return unwritten & ~rest;
}

Places places_of(const Page& page, uint32_t slot, const Entry& entry) {
  Places places{.physical = entry.physical};
  if (!(page.packed >> slot & 1)) return places;
  places.packed = entry.written;
  uint16_t fields = cell_fields(entry.written);
  BlockChecksums values{};
  newer_fields(page, slot, values);
  uint32_t sectors = values[std::countr_zero(fields)];
  for (Cell* cell = places.cells.data(); (fields &= fields - 1) != 0; ++cell, sectors >>= 4)
    *cell = {values[std::countr_zero(fields)], sectors % kSectorsPerBlock};
  return places;
}

BlockChecksums encode_cells(const Places& places) {
  BlockChecksums values{};
  uint16_t fields = cell_fields(places.packed);
  uint32_t& sectors = values[std::countr_zero(fields)];
  for (uint32_t rank = 0; (fields &= fields - 1) != 0; ++rank) {
    values[std::countr_zero(fields)] = places.cells[rank].block;
    sectors |= places.cells[rank].sector << 4 * rank;
  }
  return values;
}

uint32_t CellSpace::owner_of(const PageId& page) {
  return static_cast<uint32_t>(mix64(mix64(page.copyset) + page.chunk.volume));
}

uint32_t CellSpace::open(uint32_t taken_block, uint32_t owner) {
  if (taken_block == 0) return 0;
  space_->reference(taken_block);
  add_block(taken_block, owner);
  return taken_block;
}

void CellSpace::add_block(uint32_t block, uint32_t owner) {
  uses_[block].owner = owner;
  open_.emplace(owner, block);
  ++blocks_;
}

bool CellSpace::reserve_for(uint64_t packable, bool into_reserve) {
  if (CURVE_MUTANT("r8_cells_are_not_reserved")) return true;
  packable_ = packable;
  for (; reserved_ * kSectorsPerBlock < packable * kCellsMax; ++reserved_)
    if (!space_->reserve(1, into_reserve)) return false;
  return true;
}

void CellSpace::unreserve_beyond(uint64_t packable) {
  packable_ = packable;
  const uint64_t needed = (packable * kCellsMax + kSectorsPerBlock - 1) / kSectorsPerBlock;
  if (reserved_ > needed) space_->unreserve(std::exchange(reserved_, needed) - needed);
}

// The reservations of blocks that will be packed come back, so they do not count.
bool CellSpace::is_store_full() const {
  return space_->free() + packable_ + reserved_ <= space_->reserved() + space_->kept();
}

// In a full store, a merge fills the cells that it has freed in the other layer, and so needs no
// more space than it gives back.
uint32_t CellSpace::choose_block(uint32_t owner) {
  const auto own = open_.lower_bound({owner, 0});
  if (own != open_.end() && own->first == owner) return own->second;
  if (is_store_full() && !open_.empty()) return open_.begin()->second;
  if (CURVE_MUTANT("r8_cells_take_reserved_blocks")) return open(space_->allocate(0, 0), owner);
  if (const uint32_t block = space_->take(true); block != 0) return open(block, owner);
  if (reserved_ == 0) return open_.empty() ? 0 : open_.begin()->second;
  --reserved_;
  space_->unreserve(1);
  return open(space_->allocate(0, 0), owner);
}

void CellSpace::hold(Cell cell) {
  Use& use = uses_[cell.block];
  use.held |= 1u << cell.sector;
  if ((use.held | use.waiting) == UINT16_MAX) open_.erase({use.owner, cell.block});
}

Cell CellSpace::allocate(const PageId& page) {
  const uint32_t block = choose_block(owner_of(page));
  if (block == 0) return {};
  const Use& use = uses_[block];
  const Cell cell{block, static_cast<uint32_t>(std::countr_one(uint32_t{use.held} | use.waiting))};
  hold(cell);
  return cell;
}

bool CellSpace::load(Cell cell, const PageId& page) {
  if (cell.block == 0 || cell.block > space_->total() || (held(cell.block) >> cell.sector & 1))
    return false;
  if (held(cell.block) == 0) {
    if (!space_->load(cell.block)) return false;
    add_block(cell.block, owner_of(page));
  }
  hold(cell);
  return true;
}

// The last cell takes its block along. BlockSpace then keeps the block from being reused for at
// least as long as any of its cells waits here.
void CellSpace::release(Cell cell) {
  Use& use = uses_[cell.block];
  assert(use.held >> cell.sector & 1);
  use.held &= ~(1u << cell.sector);
  if (use.held == 0) {
    open_.erase({use.owner, cell.block});
    use = {};
    --blocks_;
    return space_->unreference(cell.block);
  }
  if (CURVE_MUTANT("r5_reuse_freed_cell_at_once"))
    return void(open_.emplace(use.owner, cell.block));
  use.waiting |= 1u << cell.sector;
  freed_.push_back(cell);
}

bool CellSpace::checkpoint_durable(size_t cells_max) {
  for (; cells_max != 0 && !covered_.empty(); --cells_max, covered_.pop_back()) {
    const Cell cell = covered_.back();
    Use& use = uses_[cell.block];
    if (use.held == 0) continue;
    if (space_->is_pinned(cell.block) && !CURVE_MUTANT("r5_reuse_cell_under_a_read")) {
      freed_.push_back(cell);
      continue;
    }
    use.waiting &= ~(1u << cell.sector);
    open_.emplace(use.owner, cell.block);
  }
  return covered_.empty();
}

}  // namespace curve::chunkstore
