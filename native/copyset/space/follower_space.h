// FollowerSpace tracks the free space of each follower, so that the leader never appends a write
// that a majority cannot store (R8). Such an entry would block the log.
//
// Why it works: a store that has space beyond its reserve grants each possible leader an equal
// share of half the reserve. A full store grants nothing. A leader keeps the new blocks in flight
// to a store within that store's last grant. When the store becomes full, no leader can send more
// than its share before an answer tells it so. The blocks that still arrive therefore fit in half
// of the reserve, and their cells in another eighth.
//
// The argument does not cover leader changes while the store fills up, or stores so small that one
// write exceeds a share. FullStores frees a log that gets stuck all the same.
#pragma once

#include <deque>
#include <map>

#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

enum class SpaceVerdict : uint8_t {
  kOk,
  kWait,  // until followers have acknowledged the blocks in flight
  kFull,  // for now; shortage.h says what follows
};

// Counts the new blocks of a leader's entries by log index. Its size is bounded: when it is full,
// neighbouring entries are counted together at the later index, which can only overestimate.
class NewBlocks {
 public:
  void add(Index index, uint64_t blocks);
  uint64_t after(Index match) const;
  void forget_through(Index match);
  void clear() { entries_.clear(); }
  bool empty() const { return entries_.empty(); }

 private:
  static constexpr size_t kEntriesMax = 256;
  struct Entry {
    Index index = 0;
    uint64_t blocks = 0;
  };
  std::deque<Entry> entries_;
};

class FollowerSpace {
 public:
  FollowerSpace(const Store& store, const Copysets& copysets)
      : store_(store), copysets_(copysets) {}

  // Whether a majority of the voters is certain to take so many new blocks.
  SpaceVerdict majority_takes(const Copyset& copyset, uint64_t blocks);
  // The leader has appended an entry with so many new blocks.
  void proposed(const Copyset& copyset, Index index, uint64_t blocks);
  void role_changed(const Copyset& copyset, uint64_t reserved_blocks);
  void forget(const Copyset& copyset) { new_blocks_[copyset].clear(); }

  void next_turn() { ++turn_; }

 private:
  // Of all copysets that are led here, towards one store.
  struct InFlight {
    uint64_t blocks = 0;  // an upper bound
    uint64_t counted_in_turn = 0;
  };
  replica::Room grant_of(const StoreId& member) const;
  uint64_t blocks_in_flight(const StoreId& member, uint64_t enough);

  const Store store_;
  const Copysets& copysets_;
  PerCopyset<NewBlocks> new_blocks_;
  std::map<StoreId, InFlight> in_flight_;
  uint64_t turn_ = 0;
};

}  // namespace curve::copyset
