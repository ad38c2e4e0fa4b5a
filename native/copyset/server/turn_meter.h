// TurnMeter finds the longest turn of the event loop, in processor time. A long turn delays every
// request of the store, and one that outlasts a lease costs the store its leaderships.
//
// Reading the thread's clock is a system call, so the meter does that at most once a millisecond.
// Its result can therefore be up to a millisecond too long.
#pragma once

#include <algorithm>

#include "native/io/io.h"

namespace curve::copyset {

class TurnMeter {
 public:
  void turn_ended(const io::Loop& loop) {
    const uint64_t now_ns = loop.precise_now_ns();
    if (now_ns < read_at_ns_ + kResolutionNs) return;
    const uint64_t used_ns = loop.thread_time_ns();
    if (read_at_ns_ != 0) longest_ns_ = std::max(longest_ns_, used_ns - used_ns_);
    read_at_ns_ = now_ns;
    used_ns_ = used_ns;
  }
  uint64_t longest_ns() const { return longest_ns_; }

 private:
  static constexpr uint64_t kResolutionNs = 1'000'000;
  uint64_t read_at_ns_ = 0, used_ns_ = 0, longest_ns_ = 0;
};

}  // namespace curve::copyset
