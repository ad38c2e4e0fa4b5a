// BackfillBudget limits how fast this store is backfilled, over all its copysets: how many run at
// once, their bytes in flight, and their rate. Foreground I/O goes first.
#pragma once

#include <algorithm>

#include "native/copyset/types.h"

namespace curve::copyset {

class BackfillBudget {
 public:
  void set_limits(const SyncLimits& limits, uint64_t now_ns) {
    limits_ = limits;
    tokens_ = 0;
    refilled_ns_ = now_ns;
  }
  // A client or a leader has just used this store.
  void note_foreground(uint64_t now_ns) { foreground_ns_ = now_ns; }

  // A backfill needs a turn to run.
  bool has_free_turn() const {
    return limits_.syncs_at_once == 0 || running_ < limits_.syncs_at_once;
  }
  bool take_turn() {
    if (!has_free_turn()) return false;
    ++running_;
    return true;
  }
  void return_turn() { --running_; }

  // False: ask again soon. An urgent backfill ignores the rate and the foreground; only
  // `inflight_max` bounds it.
  bool take_bytes(uint64_t bytes, uint64_t now_ns, uint64_t inflight_max, bool urgent) {
    const bool busy = !urgent && foreground_ns_ != 0 && now_ns < foreground_ns_ + kForegroundNs;
    const uint64_t most = busy ? inflight_max / kForegroundShare : inflight_max;
    if (inflight_bytes_ != 0 && inflight_bytes_ + bytes > most) return false;  // one always goes
    if (limits_.bytes_per_second != 0 && !urgent) {
      const uint64_t burst = std::max(limits_.bytes_per_second / 10, bytes);
      const uint64_t more = (now_ns - refilled_ns_) / 1000 * limits_.bytes_per_second / 1'000'000;
      if (more != 0) {
        tokens_ = std::min(static_cast<int64_t>(burst), tokens_ + static_cast<int64_t>(more));
        refilled_ns_ = now_ns;
      }
      if (tokens_ < static_cast<int64_t>(bytes)) return false;
      tokens_ -= static_cast<int64_t>(bytes);
    }
    inflight_bytes_ += bytes;
    return true;
  }
  void return_bytes(uint64_t bytes) { inflight_bytes_ -= bytes; }
  // Corrects the rate for a request whose size was not known when it took `taken` bytes.
  void settle(uint64_t taken, uint64_t actual) {
    tokens_ += static_cast<int64_t>(taken) - static_cast<int64_t>(actual);
  }

  // Backfills that wait for space may ask for a flush cycle only every few seconds.
  bool may_ask_for_flush(uint64_t now_ns) {
    if (now_ns < asked_for_flush_ns_ + kFlushAgainNs) return false;
    asked_for_flush_ns_ = now_ns;
    return true;
  }

 private:
  static constexpr uint64_t kForegroundNs = 100'000'000, kFlushAgainNs = 3'000'000'000;
  static constexpr uint32_t kForegroundShare = 64;
  SyncLimits limits_;
  uint32_t running_ = 0;
  uint64_t inflight_bytes_ = 0;
  int64_t tokens_ = 0;
  uint64_t foreground_ns_ = 0, refilled_ns_ = 0, asked_for_flush_ns_ = 0;
};

}  // namespace curve::copyset
