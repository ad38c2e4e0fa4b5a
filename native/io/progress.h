// Whether a device answers, and how fast: since when something has been on its way without anything
// ending, and how much has ended in how much busy time. Those that implement io.h keep two for each
// file. One thread.
#pragma once

#include <cstdint>

namespace curve::io {

class Progress {
 public:
  void begin(uint64_t now_ns) {
    if (running_++ == 0) moved_ns_ = now_ns;
  }
  void end(uint64_t now_ns, uint64_t bytes) {
    --running_;
    busy_ns_ += now_ns - moved_ns_;
    units_ += 1 + bytes / kUnitBytes;
    moved_ns_ = now_ns;
  }
  uint64_t silent_ns(uint64_t now_ns) const { return running_ == 0 ? 0 : now_ns - moved_ns_; }
  uint64_t busy_ns(uint64_t now_ns) const { return busy_ns_ + silent_ns(now_ns); }
  uint64_t units() const { return units_; }

 private:
  static constexpr uint64_t kUnitBytes = 256 << 10;
  uint64_t moved_ns_ = 0, busy_ns_ = 0, units_ = 0;
  uint32_t running_ = 0;
};

}  // namespace curve::io
