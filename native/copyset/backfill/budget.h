// BackgroundBudget paces the background work of a store, over all its copysets. That is the
// backfills that it receives, and its jobs: merges, flattenings and a requested scrub. Clients go
// first, then backfills, then jobs.
//
// Backfills have one rate, and jobs share another. A rate rises while it is used and no client is
// slowed. It falls when the latency rises here or on a peer that takes part in the work. The rate
// of jobs also falls during a backfill. Neither falls below a floor, so all work ends.
#pragma once

#include <algorithm>
#include <array>
#include <vector>

#include "native/base/mutant.h"
#include "native/copyset/backfill/latency_watch.h"
#include "native/copyset/types.h"

namespace curve::copyset {

class BackgroundBudget {
 public:
  void set_limits(const SyncLimits& limits, uint64_t now_ns) {
    limits_ = limits;
    tokens_ = 0;
    refilled_ns_ = now_ns;
  }
  // A client has just used this store.
  void note_foreground(uint64_t now_ns) { foreground_ns_ = now_ns; }
  // This store appends a client's write as a follower.
  void note_followed_write(uint64_t now_ns) {
    note_foreground(now_ns);
    followed_write_ = true;
  }
  // This store appends an entry of a job that runs on `leader`.
  void note_followed_job(const StoreId& leader) {
    if (std::ranges::find(job_leaders_, leader) == job_leaders_.end())
      job_leaders_.push_back(leader);
  }

  bool has_foreground(uint64_t now_ns) const {
    return foreground_ns_ != 0 && now_ns < foreground_ns_ + kForegroundNs;
  }
  void note_served() { served_ = true; }  // this store is the source of a backfill
  void note_source_slowed() { source_slowed_ = true; }
  void note_follower_slowed() { follower_slowed_ = true; }
  bool clients_are_slowed() const {
    return std::ranges::any_of(watches_, &LatencyWatch::is_raised);
  }
  // Called in each turn of the loop, with the latencies of all foreground work so far. Returns the
  // leaders whose jobs should slow down for this store.
  std::vector<StoreId> observe(uint64_t now_ns, const base::Latency& reads,
                               const base::Latency& writes, const base::Latency& appends) {
    if (now_ns < period_began_ns_ + kPeriodNs) return {};
    const uint64_t period_ns = now_ns - std::exchange(period_began_ns_, now_ns);
    const bool had_backfill = std::exchange(served_, false) || taken_bytes_ != 0;
    const bool had_job = job_bytes_ != 0 || !job_leaders_.empty();
    const bool had_background = had_backfill || had_job;
    watches_[0].period_ended(reads, had_background);
    watches_[1].period_ended(writes, had_background);
    // A job appends to the WAL too, and must not yield to itself.
    const bool of_clients = std::exchange(followed_write_, false) || !had_job;
    watches_[2].period_ended(appends, had_background, of_clients);
    const bool jobs_yield = had_backfill || clients_are_slowed();
    adapt_backfill_rate(period_ns);
    adapt_job_rate(now_ns, period_ns, std::exchange(follower_slowed_, false) || jobs_yield);
    if (!jobs_yield) job_leaders_.clear();
    return std::exchange(job_leaders_, {});
  }

  // ---- jobs

  uint64_t job_bytes_per_second() const { return job_rate_; }
  // How many blocks a job may have in flight.
  uint32_t job_blocks_max(uint64_t now_ns) const {
    if (jobs_are_alone(now_ns)) return kJobBlocksMax;
    return static_cast<uint32_t>(std::clamp<uint64_t>(job_rate_ / kRateFirst * kJobBlocksMin / 2,
                                                      kJobBlocksMin, kJobBlocksMax));
  }
  // The job has a deadline that needs more than the rate. The rate still rises, to overtake it.
  void note_hurried_job(uint64_t bytes) { job_bytes_ += bytes; }
  // Returns when the caller may spend again. Callers that wait for that time take turns.
  uint64_t spend_on_job(uint64_t bytes, uint64_t now_ns) {
    job_bytes_ += bytes;
    job_turn_ns_ = std::max(job_turn_ns_, now_ns - std::min(now_ns, kJobBurstNs)) +
                   bytes * 1'000'000'000 / job_rate_;
    return job_turn_ns_;
  }

  // ---- backfills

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
  void adapt_backfill_rate(uint64_t period_ns) {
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

  // Jobs fall from the rate that they have reached, so that a client feels the first step already.
  // On their own they double their rate, and so reach the speed of the disk within a second.
  void adapt_job_rate(uint64_t now_ns, uint64_t period_ns, bool yields) {
    const uint64_t used = std::exchange(job_bytes_, 0) * 1000 / (period_ns / 1'000'000);
    if (yields) {
      job_rate_ = std::max(std::min(job_rate_, used) / 4 * 3, kRateMin);
      jobs_wary_until_ns_ = now_ns + kWaryNs;
    } else if (used == 0) {
      job_rate_ = std::max(job_rate_ / 4 * 3, kRateFirst);
    } else if (2 * used >= job_rate_) {
      job_rate_ = std::min(job_rate_ + job_rate_ / (jobs_are_alone(now_ns) ? 1 : 8), kRateMax);
    }
  }
  bool jobs_are_alone(uint64_t now_ns) const {
    return !has_foreground(now_ns) && now_ns >= jobs_wary_until_ns_;
  }

  static constexpr uint64_t kJobBurstNs = 5'000'000, kWaryNs = 3'000'000'000;
  static constexpr uint32_t kJobBlocksMin = 8, kJobBlocksMax = 64;
  static constexpr uint64_t kForegroundNs = 100'000'000, kFlushAgainNs = 3'000'000'000;
  static constexpr uint32_t kForegroundShare = 64;
  SyncLimits limits_;
  std::array<LatencyWatch, 3> watches_;
  uint64_t rate_ = kRateFirst, job_rate_ = kRateFirst;  // bytes per second
  uint64_t job_turn_ns_ = 0, jobs_wary_until_ns_ = 0;
  // What has happened in this period.
  uint64_t period_began_ns_ = 0, taken_bytes_ = 0, job_bytes_ = 0;
  bool served_ = false, source_slowed_ = false, follower_slowed_ = false, followed_write_ = false;
  std::vector<StoreId> job_leaders_;

  uint32_t running_ = 0;
  uint64_t inflight_bytes_ = 0;
  int64_t tokens_ = 0;
  uint64_t foreground_ns_ = 0, refilled_ns_ = 0, asked_for_flush_ns_ = 0;
};

}  // namespace curve::copyset
