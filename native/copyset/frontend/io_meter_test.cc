#include "native/copyset/frontend/io_meter.h"

#include <gtest/gtest.h>

namespace curve::copyset {
namespace {

TEST(IoMeter, CountsOnlyBetweenTwoCallsThatAreClose) {
  IoMeter meter;
  meter.count(7, true, 4096, 10, 20);
  EXPECT_EQ(meter.take(100).duration_ns, 0u);
  meter.count(7, true, 4096, 110, 120);
  meter.count(7, true, 8192, 110, 140);
  meter.count(7, false, 512, 150, 155);
  const IoCounters taken = meter.take(300);
  EXPECT_EQ(taken.duration_ns, 200u);
  ASSERT_EQ(taken.volumes.size(), 1u);
  const VolumeIo& io = taken.volumes[0];
  EXPECT_EQ(std::tie(io.volume_id, io.reads, io.read_bytes, io.read_ns),
            std::tuple(7u, 2u, 12288u, 40u));
  EXPECT_EQ(std::tie(io.writes, io.written_bytes, io.write_ns), std::tuple(1u, 512u, 5u));
  EXPECT_TRUE(meter.take(400).volumes.empty());
  meter.count(7, true, 4096, 410, 420);
  EXPECT_TRUE(meter.take(400 + IoMeter::kCountingNs).volumes.empty());
}

}  // namespace
}  // namespace curve::copyset
