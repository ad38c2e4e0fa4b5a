// BlockWriter moves single blocks from the WAL to their place in the chunk store. It reads the
// sectors, verifies them, has corrupt ones fetched from a peer, and writes the block.
//
// Invariants: it never writes to a block that the log holds (R4), and never gives a corrupt sector
// a new checksum (R4, R11). It does not allocate per block in steady state.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "native/copyset/flush/log_window.h"
#include "native/copyset/flush/plan.h"
#include "native/copyset/repair/repair.h"
#include "native/copyset/space/reservations.h"

namespace curve::copyset {

class BlockWriter {
 public:
  // `on_written` runs after each block for which write() returned true.
  BlockWriter(const Store& store, const LogWindow& window, DirectWrites& direct_writes,
              Reservations& reservations, Repair& repair, std::function<void()> on_written);
  ~BlockWriter();

  // `cut_index` is the copyset's applied index at the cut. False: the block needed no I/O.
  bool write(const FlushWork& work, Index cut_index);
  // From now on a sector that stays corrupt fails the cycle, so that the WAL is kept and the next
  // start tries again.
  void stop() { stopping_ = true; }
  uint32_t in_flight() const { return in_flight_; }
  bool failed() const { return failed_; }

 private:
  struct Job;
  Job* take_job();
  void map_payload_block(const FlushWork& work, Index cut_index);
  void read_from_wal(Job* job);
  void read_from_payload_block(Job* job);
  void payload_block_read(Job* job);
  void release_new_block(Job* job);
  void read_done(Job* job);
  void write_block(Job* job);
  void store_answered(Job* job, int32_t result);
  void replace_carried(Job* job);
  void write_done(Job* job, int32_t result);
  void finish(const FlushWork& work, Index cut_index, int32_t result);

  const Store store_;
  const LogWindow& window_;
  DirectWrites& direct_writes_;
  Reservations& reservations_;
  Repair& repair_;
  std::function<void()> on_written_;
  std::vector<std::unique_ptr<Job>> jobs_;
  std::vector<Job*> free_jobs_;
  uint32_t in_flight_ = 0;
  bool stopping_ = false, failed_ = false;
};

}  // namespace curve::copyset
