// Reservations sets aside the blocks and map pages that a write will need, before any replica
// acknowledges the write. Applying and flushing can therefore never run out of space, and the
// leader decides ENOSPC before the log (R8).
//
// Invariants:
//  - A write that is appended or applied, and not yet flushed, has a reservation for each of its
//    blocks that is unmapped, or that an earlier discard may still unmap. The exception is the log
//    of a replica that is being backfilled (Copyset::log_is_unreserved).
//  - A packed block counts as unmapped, except for the sectors that have a cell. The flush may find
//    that the write needs a whole block, and a restart before the checkpoint has to allow for that
//    again. The reservation of a block that was packed therefore stays until the cycle ends.
//  - A block that may be packed has cells reserved too. Other reservations then cannot keep it
//    from being packed, so equal data takes equal space on all stores.
//  - The map page of a reserved block exists or is reserved too.
//  - Likewise, each page in which an entry punches holes is kept, or is reserved with a block.
//  - A leader stops at the store's reserve. Followers and recovery may use the reserve, and a
//    merge may borrow a little of it.
//  - A write that waits has no reservation, since that could lock out the writes ahead of it.
#pragma once

#include <bitset>
#include <map>
#include <optional>
#include <unordered_map>
#include <vector>

#include "native/copyset/space/follower_space.h"
#include "native/copyset/space/local_space.h"
#include "native/copyset/state/commands.h"

namespace curve::copyset {

class Reservations {
 public:
  Reservations(const Store& store, LocalSpace& local, FollowerSpace& followers, Headroom& headroom)
      : store_(store), local_(local), followers_(followers), headroom_(headroom) {}

  // The leader, before it appends a range. `new_blocks` grows by the blocks that this call
  // reserved. `pays_back`: the range belongs to a merge that frees as much space as it takes.
  SpaceVerdict reserve_as_leader(const Copyset& copyset, const RangeCommand& range,
                                 uint32_t& new_blocks, bool pays_back = false);
  // The leader appends a range for which it has reserved, and which the log takes now. Only a write
  // has a payload and checksums. `proposal` may be null.
  Index append(Copyset& copyset, const RangeCommand& range, uint32_t new_blocks,
               base::Buffer payload, std::span<const uint32_t> crcs, Proposal* proposal);
  // A follower, before it appends a write or a discard. False: it must refuse the entry.
  bool reserve_as_follower(const Copyset& copyset, const RangeCommand& range, Index index);
  // Reserves for all entries behind `applied`. False: some found no space.
  bool reserve_log(const Copyset& copyset, Index applied) {
    return reserve_entries(copyset, applied, {});
  }
  // At start-up, before any new write can take the space that the recovered writes had.
  void reserve_recovered(const Copyset& copyset);
  // After that was done for all copysets, because writes can do without cells.
  void reserve_recovered_cells() { (void)store_.chunks.reserve_cells(packable_, true); }
  // Before a lost page comes back, perhaps with other blocks than the writes to it relied on.
  // Precondition: nothing is frozen in the overlay. False: there is no space now.
  bool reserve_lost_page(const Copyset& copyset, const chunkstore::PageId& page);

  void discard_applied(const Copyset& copyset, const RangeCommand& range);
  void batch_applied(const Copyset& copyset);
  // The flush has written the block, or has found nothing to write.
  void block_flushed(const Copyset& copyset, const ChunkKey& chunk, uint32_t block);
  // Releases the reservations of writes that never arrived: those that were lost with a leadership,
  // fenced, or discarded before the flush. Precondition: nothing is frozen in the overlay.
  void release_unused(const Copyset& copyset);
  // The same in steps, each of which looks at about `left` blocks and subtracts them. False: call
  // it again.
  bool release_some_unused(const Copyset& copyset, size_t& left);
  // A removed replica forgets its discards at once, and releases its reservations when the next
  // flush cycle begins.
  void forget_discards(const Copyset& copyset);
  void release_all(const Copyset& copyset);

  size_t reserved_blocks(const Copyset& copyset) const { return held_[copyset].blocks; }
  // Whether a reserved block or a hole relies on this page of the map.
  bool needs_page(const Copyset& copyset, const ChunkKey& chunk, uint32_t page) const;
  // Checks the second invariant.
  Outcome check(const Copyset& copyset) const;

 private:
  // A bit for each block of a chunk, and then one for the stand-in of each page.
  using Blocks = std::bitset<kBlocksPerChunk + chunkstore::kPagesPerChunk>;
  using Pages = std::bitset<chunkstore::kPagesPerChunk>;
  struct InChunk {
    Blocks blocks;
    Blocks packable;  // of those
    Pages pages;
    Pages hole_pages;  // exist or are in `pages`, and stay so
  };
  struct Discard {
    Index index = 0;
    uint32_t first_sector = 0, sectors = 0;
  };
  struct Held {
    std::map<ChunkKey, InChunk> chunks;
    uint32_t blocks = 0, pages = 0;                               // in all chunks
    ChunkKey release_from;                                        // see release_some_unused()
    std::unordered_map<ChunkKey, std::vector<Discard>> discards;  // appended and not yet applied
    Index last_discard = 0;

    const InChunk& in(const ChunkKey& chunk) const;
  };
  // The caller of a reservation is a leader, a follower or recovery.
  struct Asker {
    uint32_t* new_blocks = nullptr;  // null except on the leader
    bool pays_back = false;
    bool recovers = false;
    bool reuses = false;  // a reservation that followers may not have
  };

  bool is_covered(const Copyset& copyset, const RangeCommand& write) const;
  SpaceVerdict reserve_range(const Copyset& copyset, const RangeCommand& range, Asker asker);
  SpaceVerdict reserve_wanted(const Copyset& copyset, const RangeCommand& range, Asker asker);
  bool reserve_entries(const Copyset& copyset, Index applied, Asker asker);
  bool may_pack(const Copyset& copyset, const RangeCommand& range, uint32_t block,
                const Asker& asker) const;
  void release_cells(size_t blocks);
  bool may_borrow(const Copyset& copyset) const;
  bool has_place(const Copyset& copyset, const ChunkKey& chunk, uint32_t block,
                 uint16_t mask) const;
  uint16_t discarded(const Copyset& copyset, const ChunkKey& chunk, uint32_t block) const;
  std::optional<std::map<ChunkKey, Blocks>> blocks_in_log(const Copyset& copyset) const;
  void release_unused_in(const Copyset& copyset, const ChunkKey& chunk, InChunk& reserved,
                         const Blocks& in_log);
  static Pages pages_of(const Blocks& blocks);
  void note_discards(const Copyset& copyset, const RangeCommand& range, Index index);
  void note_discard(const Copyset& copyset, const ChunkKey& chunk, const Discard& discard);
  uint64_t blocks_freed_by(const Copyset& copyset, const ChunkKey& chunk,
                           const RangeCommand& range) const;
  bool may_be_unmapped(const Copyset& copyset, const ChunkKey& chunk, uint32_t block) const;
  bool has_page(const Copyset& copyset, const ChunkKey& chunk, uint8_t page) const;

  const Store store_;
  LocalSpace& local_;
  FollowerSpace& followers_;
  Headroom& headroom_;
  PerCopyset<Held> held_;
  uint64_t packable_ = 0;         // reserved blocks of all copysets that may be packed
  std::vector<uint32_t> wanted_;  // the blocks for reserve_wanted()
};

}  // namespace curve::copyset
