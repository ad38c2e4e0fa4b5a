#include "native/copyset/flush/backpressure.h"

#include <algorithm>
#include <utility>

#include "native/base/mutant.h"

namespace curve::copyset {

namespace {

// These shares are of wal_bytes(). A cycle begins when kBeginShare was written since the last cut,
// so that a short burst of writes never meets one. Under steady load the next cycle begins earlier.
constexpr double kBeginShare = 3.0 / 8, kBeginAgainShare = 1.0 / 4;
// A cycle should end when kEndShare was written since its cut. More than a quarter of the WAL is
// then left for a cycle that is late.
constexpr double kEndShare = 5.0 / 16;
// Direct writes are cheap to flush, and the flush frees the blocks that they replaced. A cycle
// begins when they reach the WAL's capacity divided by this.
constexpr uint64_t kPlacedShare = 4;
constexpr double kLatest = 1.0 / 8;  // a cycle that is this far behind goes at full speed

// These shares are of the WAL's free space at the cut. Writes get the first part at once. The last
// part is kept for the time that the checkpoint takes to become durable.
constexpr double kAtOnce = 1.0 / 4, kForCheckpoint = 1.0 / 10;
// Writes that are led here are guaranteed half of what each of three leaders would get.
constexpr double kOwnShare = 1.0 / 6, kOwedBytesMax = 256 << 10;

constexpr uint64_t kWritingNs = 20'000'000;  // after the last applied entry
// After a late append the flush first pauses, and then writes one block at a time.
constexpr uint64_t kPauseNs = 100'000'000, kCalmNs = 1'000'000'000;
constexpr uint64_t kYieldNsMax = 1'000'000'000;

}  // namespace

void Backpressure::recovered() {
  cut_.head = CURVE_MUTANT("liveness_log_of_before_is_not_counted") ? store_.wal.head_position()
                                                                    : store_.wal.start_position();
}

void Backpressure::cycle_begins() {
  cut_ = {.head = store_.wal.head_position(),
          .free_bytes = store_.replica.room_bytes(),
          .placed_bytes = direct_writes_.placed_bytes(),
          .overlay_blocks = overlay_.taken(),
          .moved_bytes = store_.replica.moved_bytes()};
  running_ = true;
  planned_ = started_ = pages_ = 0;
  sectors_per_page_ = store_.chunks.sectors_per_dirty_page();
  checkpointing_ = false;
  led_bytes_ = store_.replica.led_bytes();
  opened_bytes_ = owed_bytes_ = 0;
}

// An overlay block counts as at least one sector. A discard of part of a block takes almost nothing
// in the WAL, but as much memory as a write.
double Backpressure::bytes_since_cut() const {
  const uint64_t blocks = overlay_.taken() - cut_.overlay_blocks;
  return static_cast<double>(
      std::max(store_.wal.head_position() - cut_.head, blocks * kSectorBytes));
}

// The share of the cycle's device writes that have begun. On a large store, scattered writes change
// about as many pages of the map as blocks. Without a delta log, the checkpoint is then half of the
// work.
double Backpressure::progress() const {
  if (planned_ == 0) return 1;
  const double pages = CURVE_MUTANT("liveness_checkpoint_stops_writers")
                           ? 0
                           : static_cast<double>(pages_) * sectors_per_page_;
  const double pages_done = checkpointing_ ? pages * store_.chunks.checkpoint_progress() : 0;
  return (static_cast<double>(started_) + pages_done) / (static_cast<double>(planned_) + pages);
}

// Entries that the last cycle moved to the head of the WAL do not count. No cycle is due while most
// of the WAL is unapplied, as after a restart, because it could only move those entries (R7).
bool Backpressure::cycle_is_due(bool right_after_another) const {
  const double share = right_after_another ? kBeginAgainShare : kBeginShare;
  const uint64_t placed = direct_writes_.placed_bytes() - cut_.placed_bytes;
  const uint64_t moved = store_.replica.moved_bytes() - cut_.moved_bytes;
  const bool much =
      bytes_since_cut() > share * static_cast<double>(wal_bytes()) + static_cast<double>(moved) ||
      placed > store_.wal.capacity_bytes() / kPlacedShare;
  return much && !store_.replica.much_unapplied();
}

// Some devices stall now and then, to write back a cache or to collect garbage. A write then waits
// behind everything that the device has queued, so the flush adds nothing for a limited time.
bool Backpressure::yields_to_appends(bool waited_for) {
  const uint64_t now = store_.now_ns();
  const bool stalls =
      store_.replica.append_is_late() || now < store_.replica.late_append_ns() + kPauseNs;
  if (!stalls || waited_for || CURVE_MUTANT("liveness_pass_fills_a_stalled_device")) {
    yielding_since_ns_ = 0;
    return false;
  }
  if (yielding_since_ns_ == 0) yielding_since_ns_ = now;
  return now < yielding_since_ns_ + kYieldNsMax;
}

// While clients write, the flush goes no faster than it must: the further it is behind its plan,
// the more blocks it has in flight.
uint32_t Backpressure::blocks_in_flight_max(bool waited_for) const {
  const uint32_t most = store_.options.background_blocks_max;
  if (waited_for || planned_ == 0) return most;
  if (store_.now_ns() < store_.replica.late_append_ns() + kCalmNs) return 1;
  if (store_.now_ns() >= applied_ns_ + kWritingNs) return most;
  const double due = bytes_since_cut() / (kEndShare * static_cast<double>(wal_bytes()));
  const double late = std::clamp((due - progress()) / kLatest, 0.0, 1.0);
  return 1 + static_cast<uint32_t>(late * (most - 1));
}

// The free WAL space opens to writes in step with the cycle's progress. Fast writers are slowed to
// the pace of the flush, instead of being stopped when the WAL is full.
//
// Copysets that other stores lead fill this WAL too, and nothing here slows them. They could take
// all the space, so the writes led here are owed a share of whatever the cycle opens.
bool Backpressure::admits_write() {
  if (!overlay_has_space()) return false;
  if (!running_ || progress() >= 1 || CURVE_MUTANT("liveness_full_log_stops_writers")) return true;
  const double share = kAtOnce + (1 - kAtOnce - kForCheckpoint) * progress();
  const double opened = share * static_cast<double>(cut_.free_bytes);
  const double more = opened - std::exchange(opened_bytes_, opened);
  const uint64_t led = store_.replica.led_bytes();  // falls when a write becomes a direct one
  const auto written =
      static_cast<double>(static_cast<int64_t>(led - std::exchange(led_bytes_, led)));
  if (bytes_since_cut() + static_cast<double>(store_.replica.waiting_bytes()) < opened) {
    owed_bytes_ = 0;
    return true;
  }
  owed_bytes_ = std::min(owed_bytes_ + more * kOwnShare - written, kOwedBytesMax);
  return owed_bytes_ > 0 && !CURVE_MUTANT("liveness_others_take_all_room");
}

}  // namespace curve::copyset
