// Backpressure decides when a flush cycle is due, how fast it goes, and how fast clients may write
// beside it. It only decides; Flusher acts.
//
// The WAL is released only at the end of a cycle. The aim is a cycle that ends just before the WAL
// fills, because writes wait at the device behind every block that the flush has in flight.
#pragma once

#include "native/copyset/sectors/direct_writes.h"

namespace curve::copyset {

class Backpressure {
 public:
  Backpressure(const Store& store, const OverlayPool& overlay, const DirectWrites& direct_writes)
      : store_(store), overlay_(overlay), direct_writes_(direct_writes) {}

  // What happens.
  void recovered();
  void entry_applied() { applied_ns_ = store_.now_ns(); }
  void cycle_begins();
  void blocks_planned(size_t count) { planned_ += count; }
  void pages_planned(size_t count) { pages_ += count; }
  void block_started() { ++started_; }
  void checkpoint_begins() { checkpointing_ = true; }
  void cycle_ends() { running_ = false; }

  // Whether enough was written since the last cut to begin a cycle.
  bool cycle_is_due(bool right_after_another) const;
  // `waited_for`: a request waits for the end of the cycle, so it goes at full speed.
  uint32_t blocks_in_flight_max(bool waited_for) const;
  // Whether the flush should start no block now, because the device stalls.
  bool yields_to_appends(bool waited_for);
  // Whether the leader may append a write now.
  bool admits_write();
  // The overlay never has more blocks than writes could fill the WAL with. That also bounds the
  // overlay that a restart builds from the WAL, before any flush can run (R7).
  bool overlay_has_space() const {
    return overlay_.used() < store_.wal.capacity_bytes() / kSectorBytes;
  }

  // What the WAL can hold: the bytes in it, and those that proposals may still add.
  uint64_t wal_bytes() const { return store_.wal.used_bytes() + store_.replica.room_bytes(); }
  uint64_t last_applied_ns() const { return applied_ns_; }
  uint64_t head_at_cut() const { return cut_.head; }

 private:
  double bytes_since_cut() const;
  double progress() const;

  const Store store_;
  const OverlayPool& overlay_;
  const DirectWrites& direct_writes_;
  // Counters of the store as they were when the last cycle began.
  struct {
    uint64_t head = 0, free_bytes = 0, placed_bytes = 0, overlay_blocks = 0, moved_bytes = 0;
  } cut_;
  bool running_ = false;
  size_t planned_ = 0, started_ = 0;  // blocks of the running cycle
  size_t pages_ = 0;                  // of the map, that those blocks are in
  double sectors_per_page_ = 1;       // that the checkpoint is expected to write
  bool checkpointing_ = false;
  uint64_t applied_ns_ = 0;
  uint64_t yielding_since_ns_ = 0;  // 0: not yielding
  // See admits_write().
  uint64_t led_bytes_ = 0;
  double opened_bytes_ = 0, owed_bytes_ = 0;
};

}  // namespace curve::copyset
