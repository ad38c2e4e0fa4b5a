// FenceSpace keeps the records of all copysets small enough for a checkpoint (R8). A checkpoint has
// a fixed area for them, and a store whose records did not fit could never release its WAL. The
// records are the fences, the tombstones, the tables of layers and each replica's Raft state.
//
// Invariant: whatever can enlarge the records reserves its bytes first. That is a log entry, on the
// leader and on each follower, a backfill, or a new replica. Leaders refuse new volumes well before
// the area is full, so a reservation fails only on a store that they could not ask.
#pragma once

#include <map>
#include <set>
#include <span>

#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

class FenceSpace {
 public:
  FenceSpace(const Store& store, const Copysets& copysets) : store_(store), copysets_(copysets) {}

  uint64_t used_bytes() const;  // with the reservations
  uint64_t bytes_max() const;   // new volumes are refused beyond this
  // The leader's check of an order, before it proposes an entry with this head.
  bool fits_on_all_members(const Copyset& copyset, std::span<const std::byte> head) const;
  bool takes_more() const { return used_bytes() <= bytes_max(); }

  // False: the entry must not be appended.
  [[nodiscard]] bool reserve(const Copyset& copyset, Index index, std::span<const std::byte> head);
  void reserve_recovered(const Copyset& copyset);  // for the entries that are not applied yet
  void release(const Copyset& copyset, Index through);

  // Whether the records that a backfill brings fit in place of the replica's present ones.
  bool backfill_fits(const Copyset& backfilled) const;
  // They count as reserved for as long as the backfill is in its last checkpoint.
  void backfill_finishes(const Copyset& backfilled);
  // The caller then adds the Copyset, which reserves its record.
  bool replica_fits(CopysetId id) const;

  // Whether a checkpoint may fit only with packed tombstones.
  bool needs_packing() const;

 private:
  uint64_t area_bytes() const { return store_.chunks.usage().blob_bytes_max; }
  bool has_space(uint64_t more_bytes, uint64_t free_share) const;
  void add_reservation(const Copyset& copyset, Index index, uint64_t bytes);

  const Store store_;
  const Copysets& copysets_;
  PerCopyset<std::map<Index, uint64_t>> reserved_;
  uint64_t reserved_bytes_ = 0;
  std::set<const Copyset*> finishing_;  // may also have some whose backfill has ended
};

}  // namespace curve::copyset
