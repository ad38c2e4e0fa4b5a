// Which blocks are free, who uses the others, and what is promised (R5, R8). It knows block numbers
// only: no maps, no I/O.
//
// A block is free, taken (allocated, in no map yet), mapped (references > 0) or freed (was mapped,
// waits). Invariants:
//  - R5: a freed block becomes free only by checkpoint_durable() of a checkpoint that began after
//  it was freed, and only when no
//    pin is left on it. A taken block that is given back was in no map and needs no checkpoint.
//  - R8: allocations that were reserved always succeed: free >= reserved, except inside the call
//  that spends it.
// Thread: the loop's. Allocates only for the lists of freed blocks and for much-pinned blocks.
#pragma once

#include <cassert>
#include <cstdint>
#include <deque>
#include <unordered_map>
#include <vector>

#include "native/chunkstore/bit_tree.h"

namespace curve::chunkstore {

class BlockSpace {
 public:
  BlockSpace() = default;
  // Blocks 1 .. blocks, all free; the last `kept` are the reserve.
  BlockSpace(uint64_t blocks, uint64_t kept);

  // A free block, now taken; 0 when there is none. `hint` (a block number or 0) is used if it is
  // free. Otherwise the start of a free run of 4 MiB, shifted by `phase` blocks, so that the blocks
  // of one chunk can lie side by side; otherwise the next free one.
  uint32_t allocate(uint32_t hint, uint32_t phase);
  // A free block that nobody has reserved, in order of blocks; 0 when there is none.
  uint32_t take(bool into_reserve);
  bool retake(uint32_t block);     // false: not free
  void give_back(uint32_t block);  // taken -> free at once (or with its last pin)

  // At start-up: the checkpoint names the block. False: it does not exist or is named twice. Until
  // end_loading(), nothing else may be called.
  bool load(uint32_t block) {
    if (block == 0 || block > total_ || uses_[block].references != 0) return false;
    uses_[block].references = 1;
    return true;
  }
  void end_loading();

  static constexpr uint32_t kReferencesMax = 3;
  void reference(uint32_t block);    // one more map entry names it
  void unreference(uint32_t block);  // one less; the last one frees it (R5)
  uint32_t references(uint32_t block) const { return uses_[block].references; }
  bool is_taken(uint32_t block) const { return uses_[block].taken != 0; }
  bool is_free(uint32_t block) const { return free_.test(block - 1); }

  // While pinned (a read in flight, a retained log record) a block is not used again.
  void pin(uint32_t block) {
    assert(!is_free(block));
    uses_[block].pins < kPinsMax ? void(++uses_[block].pins) : void(++more_pins_[block]);
  }
  void unpin(uint32_t block);
  bool is_pinned(uint32_t block) const { return uses_[block].pins != 0; }

  void begin_checkpoint();  // what was freed so far waits for this one
  // So many of those are free now, where nothing pins them. False: there are more.
  bool checkpoint_durable(size_t blocks_max = SIZE_MAX);

  struct Run {
    uint32_t first = 0, count = 0;
  };
  // Takes neighbouring free blocks that were not trimmed since they became free, at most half of
  // those available (R8). They count as pending until release_trimmed(). The run may be empty.
  Run hold_untrimmed(uint32_t blocks_max);
  Run hold_free(Run within, uint32_t blocks_max);  // likewise, the first free ones of `within`
  void release_trimmed(Run run);

  bool reserve(uint64_t blocks, bool into_reserve);
  void unreserve(uint64_t blocks);

  uint64_t total() const { return total_; }
  uint64_t free() const { return free_count_; }
  uint64_t reserved() const { return reserved_; }
  uint64_t available() const {  // to reserve(), without what is kept
    return free_count_ > reserved_ + kept_ ? free_count_ - reserved_ - kept_ : 0;
  }
  uint64_t kept() const { return kept_; }
  uint64_t pending() const { return freed_.size() + covered_.size() + waiting_; }
  uint64_t mapped() const { return mapped_; }
  uint64_t taken() const { return taken_; }

 private:
  struct Use {
    uint8_t references : 2 = 0;  // 2 only while a block is mapped again in its own place
    uint8_t pins : 4 = 0;
    uint8_t taken : 1 = 0;
    uint8_t free_when_unpinned : 1 = 0;
  };
  static_assert(sizeof(Use) == 1);  // 16 MiB per TiB of the store
  static constexpr uint32_t kPinsMax = 15;
  static constexpr uint64_t kRunBlocks = 64;  // a word of the bitmap: 4 MiB
  void remove_free(uint64_t bit);
  Run hold(const BitTree& wanted, uint64_t first, uint64_t blocks_max);
  uint32_t claim(uint64_t bit);
  void release(uint32_t block);
  void make_free(uint32_t block);

  uint64_t total_ = 0, kept_ = 0, free_count_ = 0, reserved_ = 0, mapped_ = 0, taken_ = 0,
           waiting_ = 0;
  BitTree free_;       // bit i: block i + 1
  BitTree whole_;      // bit i: all of word i is free
  BitTree untrimmed_;  // a subset of `free_`
  uint64_t cursor_ = 0, run_cursor_ = 0, take_cursor_ = 0, trim_cursor_ = 0;
  std::vector<Use> uses_;  // by block number
  // Beyond kPinsMax: many read one block at once.
  std::unordered_map<uint32_t, uint64_t> more_pins_;
  // Not vectors, whose growth would hold the loop up for a second when terabytes are freed.
  std::deque<uint32_t> freed_, covered_;
};

}  // namespace curve::chunkstore
