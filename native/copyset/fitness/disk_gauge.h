// DiskGauge measures how long this store's disks take for a read, in two ways.
//
// It watches the reads that happen anyway. It divides the busy time by the work done, so a disk
// that is merely saturated does not look slow: its queue is long, but each operation is as quick as
// ever.
//
// On request it also runs a test, a few reads one after the other. A follower has hardly any other
// reads, and only tests of the same kind can be compared between stores.
#pragma once

#include "native/copyset/state/store.h"

namespace curve::copyset {

class DiskGauge {
 public:
  // No healthy disk takes this long for each operation, not even a rotating one.
  static constexpr uint64_t kSlowReadNs = 25'000'000;

  explicit DiskGauge(const Store& store);

  void watch();  // every few turns
  bool seems_slow() const { return slow_samples_ >= kSlowSamples; }
  void forget_samples() { slow_samples_ = 0; }

  void begin_test();  // unless one runs, or has just ended
  bool is_testing() const { return reads_left_ != 0; }
  // For each read of the last test. While it runs, this is a lower bound.
  uint64_t test_read_ns() const;

 private:
  static constexpr uint32_t kSlowSamples = 2;  // in a row: disks stall for a moment now and then
  void read_next();
  void on_read(int32_t result);

  const Store store_;
  io::Work sampled_;  // at the start of the present sample
  uint64_t sampled_ns_ = 0;
  uint32_t slow_samples_ = 0;

  io::FileOp op_;
  iovec iov_{};
  base::Buffer buffer_;
  uint32_t reads_left_ = 0;
  uint64_t began_ns_ = 0, ended_ns_ = 0;
};

}  // namespace curve::copyset
