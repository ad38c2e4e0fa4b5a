// Flusher moves committed writes from the WAL into the chunk store, so that the WAL can be reused.
// A flush cycle has these steps:
//
//  1. The cut: freeze the overlay, and note the applied indexes, the fences and the replay
//  position.
//  2. Make the commit indexes durable (R6).
//  3. Write the frozen blocks, one window of the WAL after the other.
//  4. Write a checkpoint (R5).
//  5. Drop the frozen overlay, and release the WAL up to the cut (R7).
//
// A cycle begins when the store becomes idle, when much was written, or after a maximum interval.
// Every step does bounded work per turn of the loop. Whatever happens during a cycle belongs to the
// next one.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "native/copyset/flush/backpressure.h"
#include "native/copyset/flush/block_writer.h"
#include "native/copyset/flush/checkpoint_records.h"
#include "native/copyset/flush/unmapper.h"
#include "native/copyset/space/space.h"

namespace curve::copyset {

class Flusher {
 public:
  struct Hooks {
    // These blocks of one chunk are about to leave the overlay.
    std::function<void(Copyset&, std::span<const Overlay::FrozenBlock>)> flushing;
    // Appends to the store's own record in the checkpoint.
    std::function<void(base::Writer&)> write_record_tail;
  };
  Flusher(const Store& store, Copysets& copysets, DirectWrites& direct_writes, Space& space,
          Repair& repair, Hooks hooks);

  void recovered(uint64_t features);  // the WAL was replayed
  void start();                       // before the replicas start
  void stop();                        // a running cycle goes on until idle()
  bool idle() const { return !running_; }

  // Something has changed that a checkpoint should record, so a cycle is due in time.
  void mark_dirty();
  // Space is wanted in the WAL or in the chunk store, so a cycle is due now.
  void hurry();
  // `done` runs at the end of a cycle that begins now or later.
  void flush_now(std::function<void(Code)> done);
  // `done` runs at the end of the running cycle. Precondition: !idle().
  void after_cycle(std::function<void(Code)> done) { waiting_.push_back(std::move(done)); }

  // A store uses a new format only once a checkpoint names its feature, because older programs
  // refuse such a checkpoint. `done` runs when that is so.
  void enable_features(uint64_t features, std::function<void(Code)> done);
  // Returns true if the features are enabled, and otherwise begins to enable them.
  [[nodiscard]] bool require_features(uint64_t features);
  uint64_t features() const { return features_; }

  Backpressure& backpressure() { return backpressure_; }
  // WAL bytes since the cut of the last good cycle; 0 if the overlay is empty.
  uint64_t unflushed_bytes() const;

 private:
  void use_features(uint64_t features);
  bool failed() const { return failed_ || writer_.failed() || unmapper_.failed(); }
  bool may_begin() const { return !running_ && !stopping_ && !failed(); }
  bool is_waited_for() const;
  uint64_t idle_ns() const;
  void schedule();
  void on_schedule();
  void next_turn(io::Timer& timer) { store_.loop.arm(&timer, store_.now_ns() + 1); }

  std::optional<ChunkKey> take_chunk();
  void next_copyset();

  // The steps of a cycle, in order.
  void begin();
  void gather();
  void gather_chunk(Copyset& copyset, const ChunkKey& chunk);
  void commits_durable(Code code);
  void write_blocks();
  void next_window();
  void checkpointed(int32_t result);
  void drop_frozen();
  void frozen_dropped();
  void free_pages();
  void release_wal();
  void wal_released(int32_t result);
  void finish(Code code);

  const Store store_;
  Copysets& copysets_;
  DirectWrites& direct_writes_;
  Space& space_;
  const Hooks hooks_;
  Backpressure backpressure_;
  FlushPlan plan_;
  LogWindow window_;
  BlockWriter writer_;
  Unmapper unmapper_;
  CheckpointRecords records_;

  bool recovered_ = false, running_ = false, dirty_ = false, stopping_ = false, failed_ = false;
  uint64_t features_ = 0, features_wanted_ = 0;
  bool requiring_features_ = false;
  uint64_t dirty_since_ns_ = 0, begun_ns_ = 0;
  uint64_t flushed_head_ = 0;                         // the WAL's head at the last good cut
  std::vector<std::function<void(Code)>> waiting_;    // for the running cycle
  std::vector<std::function<void(Code)>> requested_;  // for the next one
  io::Timer schedule_timer_;

  // Of the running cycle.
  CutIndexes cut_;
  uint64_t replay_position_ = 0;
  std::vector<Copyset*> copysets_left_;       // for gather(), and later for drop_frozen()
  std::optional<ChunkKey> last_chunk_;        // that take_chunk() gave of the last of those
  std::vector<Overlay::FrozenBlock> frozen_;  // of one chunk
  std::vector<uint64_t> positions_;           // of one window
  bool cut_is_durable_ = false;               // it has only what recovery has read
  bool loading_window_ = false;
  io::Op checkpoint_op_, release_op_;
  io::Timer gather_timer_, write_timer_, drop_timer_, pages_timer_;
};

}  // namespace curve::copyset
