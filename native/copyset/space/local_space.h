// LocalSpace says how many new blocks this store grants to the leaders that write to it, and
// whether it lacks space (R8). follower_space.h explains the grants.
//
// A store is full if the largest write does not fit now. That often passes with the next flush,
// because reservations are larger than what most writes take, and freed blocks wait for a
// checkpoint (R5). The store lacks space only if it would be full even without all of those.
#pragma once

#include <algorithm>
#include <bit>
#include <utility>

#include "native/base/mutant.h"
#include "native/copyset/space/fence_space.h"
#include "native/copyset/space/headroom.h"

namespace curve::copyset {

class LocalSpace {
 public:
  LocalSpace(const Store& store, const FenceSpace& fences, const Headroom& headroom)
      : store_(store), fences_(fences), headroom_(headroom) {}

  // A write is refused as a whole, so a full store may have a few blocks left.
  bool is_full() const { return store_.chunks.blocks_available() < kEntryBlocksMax; }
  bool lacks_space() const {
    if (CURVE_MUTANT("r8_reservations_count_as_data")) return is_full();
    return store_.chunks.blocks_available_after_flush(headroom_.blocks(), headroom_.pages(),
                                                      freed_in_flush_ + freed_since_flush_) <
           kEntryBlocksMax;
  }
  // The grant for each leader.
  replica::Room grant() const {
    const bool full = is_full();
    const uint32_t share = store_.chunks.blocks_kept() / 2 / std::bit_ceil(possible_leaders_);
    return {full ? 0 : std::max(share, 1u), fences_.takes_more(), full && !lacks_space()};
  }
  // Whether a backfill may take one more block. A voter's leaves the half of the reserve that is
  // granted to leaders. A learner's stops well before the store is full.
  bool backfill_may_grow(bool of_voter) const {
    const chunkstore::Usage usage = store_.chunks.usage();
    if (CURVE_MUTANT("r8_backfill_takes_all_space")) return true;
    if (of_voter)
      return usage.blocks_free > usage.blocks_reserved + store_.chunks.blocks_kept() / 2;
    const uint64_t pages_left = usage.fixed_map ? usage.pages_total / kClientsShare : 0;
    return store_.chunks.blocks_available() > kEntryBlocksMax + pages_left &&
           store_.chunks.blocks_loose() >
               std::max<uint64_t>(usage.blocks_total / kClientsShare, 2 * kEntryBlocksMax);
  }
  void count_possible_leaders() {
    possible_leaders_ =
        static_cast<uint32_t>(std::max<size_t>(store_.replica.host().peers().size(), 1));
  }

  // A discard was applied, and the flush will unmap at most so many blocks for it.
  void blocks_freed(uint64_t count) {
    if (count == 0) return;
    freed_since_flush_ += count;
    freed_ns_ = store_.now_ns();
  }
  // A layer or a replica was dropped, which may free any number of blocks and pages.
  void data_dropped() { blocks_freed(store_.chunks.blocks_total()); }
  // An empty layer promises no space. Schedules and failed snapshots can drop those without end,
  // and a write to a full store would then never get ENOSPC.
  void layer_dropped(const Copyset& copyset, LayerId layer) {
    if (store_.chunks.has_pages(copyset.id, layer) || copyset.overlay.has_frozen(layer) ||
        CURVE_MUTANT("r8_empty_layer_promises_space"))
      data_dropped();
  }
  uint64_t last_freed_ns() const { return freed_ns_; }
  void flush_begins() { freed_in_flush_ += std::exchange(freed_since_flush_, 0); }
  void flush_ends() { freed_in_flush_ = 0; }

  // A write or a backfill found no space, and a flush cycle may free some.
  void want_flush() { wants_flush_ = true; }
  bool take_flush_wish() { return std::exchange(wants_flush_, false) || grant().coming; }

 private:
  // A write that is not aligned touches one more block, and may need one for cells.
  static constexpr uint32_t kEntryBlocksMax = kIoBytesMax / kBlockBytes + 2;
  static constexpr uint64_t kClientsShare = 50;  // of the store, which a learner's backfill leaves

  const Store store_;
  const FenceSpace& fences_;
  const Headroom& headroom_;
  uint32_t possible_leaders_ = 1;
  uint64_t freed_ns_ = 0, freed_since_flush_ = 0, freed_in_flush_ = 0;
  bool wants_flush_ = false;
};

}  // namespace curve::copyset
