#include "native/copyset/fitness/disk_gauge.h"

#include <algorithm>

#include "native/base/mutant.h"

namespace curve::copyset {
namespace {

// A sample ends after so much time in reads, or after so many of them.
constexpr uint64_t kSampleReadingNs = 300'000'000, kSampleUnits = 32;
constexpr uint32_t kTestReads = 6;
constexpr uint64_t kTestFreshNs = 500'000'000;

}  // namespace

DiskGauge::DiskGauge(const Store& store) : store_(store) {
  bind_completion<&DiskGauge::on_read>(op_, this);
}

void DiskGauge::watch() {
  const io::Work log = store_.wal.work(), data = store_.chunks.work();
  const io::Work now{log.reading_ns + data.reading_ns, log.read_units + data.read_units,
                     data.written_units};
  const uint64_t reading_ns = now.reading_ns - sampled_.reading_ns;
  uint64_t units = now.read_units - sampled_.read_units;
  if (reading_ns < kSampleReadingNs && units < kSampleUnits) return;
  // While the reads waited, the disk may have been busy with the flush.
  const double share = static_cast<double>(reading_ns) /
                       static_cast<double>(std::max(reading_ns, store_.now_ns() - sampled_ns_) + 1);
  units += static_cast<uint64_t>(static_cast<double>(now.written_units - sampled_.written_units) *
                                 share);
  const bool slow = reading_ns >= kSlowReadNs * std::max<uint64_t>(units, 1) ||
                    CURVE_MUTANT("liveness_busy_disk_is_slow");
  slow_samples_ = slow ? slow_samples_ + 1 : 0;
  sampled_ = now;
  sampled_ns_ = store_.now_ns();
}

void DiskGauge::begin_test() {
  const uint64_t now = store_.now_ns();
  if (is_testing() || (ended_ns_ != 0 && now < ended_ns_ + kTestFreshNs)) return;
  began_ns_ = now;
  reads_left_ = kTestReads;
  buffer_ = store_.pool.take(kSectorBytes);
  iov_ = {buffer_.data(), kSectorBytes};
  op_.iov = {&iov_, 1};
  read_next();
}

uint64_t DiskGauge::test_read_ns() const {
  return ((is_testing() ? store_.now_ns() : ended_ns_) - began_ns_) / kTestReads;
}

void DiskGauge::read_next() {
  const uint64_t random = store_.loop.random_u64();
  reads_left_ % 2 ? store_.wal.read_anywhere(&op_, random)
                  : store_.chunks.read_anywhere(&op_, random);
}

// Only the time counts. Scrub and repair deal with places that cannot be read.
void DiskGauge::on_read(int32_t) {
  reads_left_ = store_.service.serving() ? reads_left_ - 1 : 0;
  if (reads_left_ != 0) return read_next();
  ended_ns_ = store_.now_ns();
  buffer_ = {};
}

}  // namespace curve::copyset
