// BackfillBudget limits how fast this store is backfilled, over all its copysets: how many run at
// once, their bytes in flight, and their rate. Foreground I/O goes first.
//
// The rate follows the clients. It rises while backfills use it and no client is slowed, and falls
// when the latency rises here or on a source. It never falls below a floor, so a backfill ends.
#pragma once

#include <algorithm>
#include <array>

#include "native/base/mutant.h"
#include "native/copyset/backfill/latency_watch.h"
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

  bool has_foreground(uint64_t now_ns) const {
    return foreground_ns_ != 0 && now_ns < foreground_ns_ + kForegroundNs;
  }
  void note_served() { served_ = true; }  // this store is the source of a backfill
  void note_source_slowed() { source_slowed_ = true; }
  bool clients_are_slowed() const {
    return std::ranges::any_of(watches_, &LatencyWatch::is_raised);
  }
  // Called in each turn of the loop, with the latencies of all foreground work so far.
  void observe(uint64_t now_ns, const base::Latency& reads, const base::Latency& writes,
               const base::Latency& appends) {
    if (now_ns < period_began_ns_ + kPeriodNs) return;
    const bool had_backfill = std::exchange(served_, false) || taken_bytes_ != 0;
    watches_[0].period_ended(reads, had_backfill);
    watches_[1].period_ended(writes, had_backfill);
    watches_[2].period_ended(appends, had_backfill);
    adapt_rate(now_ns - std::exchange(period_began_ns_, now_ns));
  }
  uint64_t bytes_per_second() const {
    return limits_.bytes_per_second == 0 ? rate_ : std::min(rate_, limits_.bytes_per_second);
  }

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
    const bool busy = !urgent && has_foreground(now_ns);
    const uint64_t rate = bytes_per_second();
    const uint64_t beside_clients =
        std::max(rate / kRateFirst, uint64_t{1}) * inflight_max / kForegroundShare;
    const uint64_t most = busy ? std::min(beside_clients, inflight_max) : inflight_max;
    if (inflight_bytes_ != 0 && inflight_bytes_ + bytes > most) return false;  // one always goes
    if (!urgent) {
      const uint64_t burst = std::max(rate / 10, bytes);
      const uint64_t more = std::min(now_ns - refilled_ns_, kRefillNsMax) / 1000 * rate / 1'000'000;
      if (more != 0) {
        tokens_ = std::min(static_cast<int64_t>(burst), tokens_ + static_cast<int64_t>(more));
        refilled_ns_ = now_ns;
      }
      if (tokens_ < static_cast<int64_t>(bytes)) return false;
      tokens_ -= static_cast<int64_t>(bytes);
    }
    inflight_bytes_ += bytes;
    taken_bytes_ += bytes;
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
  static constexpr uint64_t kRateMin = 32 << 20, kRateFirst = 64 << 20, kRateMax = 8ull << 30;
  static constexpr uint64_t kPeriodNs = 100'000'000, kRefillNsMax = 1'000'000'000'000;

  // The rate rises only while at least half of it is used, so it stays near what the disks can do.
  void adapt_rate(uint64_t period_ns) {
    const uint64_t rate = bytes_per_second(), taken = std::exchange(taken_bytes_, 0);
    const bool slowed = std::exchange(source_slowed_, false) || clients_are_slowed();
    if (running_ == 0 && taken == 0) {
      rate_ = std::max(rate_ / 4 * 3, kRateFirst);
    } else if (slowed && !CURVE_MUTANT("liveness_backfill_never_yields")) {
      rate_ = std::max(rate / 4 * 3, kRateMin);
    } else if (taken * 2000 / (period_ns / 1'000'000) >= rate) {
      rate_ = std::clamp(rate + rate / 8, kRateMin, kRateMax);
    }
  }

  static constexpr uint64_t kForegroundNs = 100'000'000, kFlushAgainNs = 3'000'000'000;
  static constexpr uint32_t kForegroundShare = 64;
  SyncLimits limits_;
  std::array<LatencyWatch, 3> watches_;
  uint64_t rate_ = kRateFirst;  // bytes per second
  uint64_t period_began_ns_ = 0, taken_bytes_ = 0;
  bool served_ = false, source_slowed_ = false;  // in this period
  uint32_t running_ = 0;
  uint64_t inflight_bytes_ = 0;
  int64_t tokens_ = 0;
  uint64_t foreground_ns_ = 0, refilled_ns_ = 0, asked_for_flush_ns_ = 0;
};

}  // namespace curve::copyset
