// JobPace tells one job when it may go on: the merges and flattenings of a store, or its scrub. The
// job waits for its turn in the BackgroundBudget, and also keeps to a limit of its own.
#pragma once

#include <algorithm>

#include "native/copyset/backfill/budget.h"

namespace curve::copyset {

class JobPace {
 public:
  explicit JobPace(BackgroundBudget& budget) : budget_(budget) {}

  uint64_t resume_ns() const { return std::max(turn_ns_, limited_until_ns_); }
  // A limit of 0 leaves the rate to the budget.
  void spend(uint64_t bytes, uint64_t limit_bytes_per_second, uint64_t now_ns) {
    turn_ns_ = budget_.spend_on_job(bytes, now_ns);
    if (limit_bytes_per_second != 0) spend_at_fixed_rate(bytes, limit_bytes_per_second, now_ns);
  }
  // The budget does not count these bytes. The time that the work takes is a part of the pause.
  void spend_at_fixed_rate(uint64_t bytes, uint64_t bytes_per_second, uint64_t now_ns) {
    limited_until_ns_ = std::max(limited_until_ns_, now_ns - std::min(now_ns, kCatchUpNs)) +
                        bytes * 1'000'000'000 / bytes_per_second;
  }
  void forget_limit() { limited_until_ns_ = 0; }

 private:
  static constexpr uint64_t kCatchUpNs = 20'000'000;  // of a delay are made up for
  BackgroundBudget& budget_;
  uint64_t turn_ns_ = 0, limited_until_ns_ = 0;
};

}  // namespace curve::copyset
