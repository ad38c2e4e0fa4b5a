// Restorer mends what a scrub finds. It has an unreadable block repaired from a peer, and it makes
// replicas that differ equal by appending the leader's content to the log again.
//
// Invariant: content is appended again only if it is what the leader has applied, and no appended
// entry or merge touches the block (R11, R14).
#pragma once

#include <span>

#include "native/copyset/frontend/merges.h"
#include "native/copyset/repair/repair.h"
#include "native/copyset/space/reservations.h"

namespace curve::copyset {

class Restorer {
 public:
  Restorer(const Store& store, const Copysets& copysets, Repair& repair, Reservations& reservations,
           const Merges& merges)
      : store_(store),
        copysets_(copysets),
        repair_(repair),
        reservations_(reservations),
        merges_(merges) {}

  // An interrupted backfill leaves blocks without valid checksums, and writes them again (R10).
  bool is_backfilled(CopysetId copyset) const;
  bool is_worth_reading(CopysetId copyset, VolumeId volume) const {
    return !is_backfilled(copyset) && repair_.repairable(copyset, volume);
  }
  // The block could not be read. Returns true if that counts as corruption.
  bool repair_block(CopysetId copyset, const ChunkKey& chunk, uint16_t block);
  void restore_block(CopysetId id, const ChunkKey& chunk, uint16_t block);
  bool idle() const { return reading_ == 0; }

 private:
  bool change_is_coming(Copyset& copyset, const ChunkKey& chunk, uint16_t block) const;
  void propose_restore(Copyset& copyset, const ChunkKey& chunk, uint16_t block,
                       std::span<const std::byte> content, std::span<const uint32_t> crcs);

  const Store store_;
  const Copysets& copysets_;
  Repair& repair_;
  Reservations& reservations_;
  const Merges& merges_;
  size_t reading_ = 0;  // blocks that are being read to be restored
};

}  // namespace curve::copyset
