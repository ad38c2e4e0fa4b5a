#include "native/copyset/frontend/io_meter.h"

#include <gtest/gtest.h>

#include <set>

namespace curve::copyset {
namespace {

TEST(IoMeter, CountsOnlyBetweenTwoCallsThatAreClose) {
  IoMeter meter;
  meter.count({.volume = 7}, true, 4096, 10, 20);
  EXPECT_EQ(meter.take(100).duration_ns, 0u);
  meter.count({.volume = 7}, true, 4096, 110, 120);
  meter.count({.volume = 7}, true, 8192, 110, 140);
  meter.count({.volume = 7}, false, 512, 150, 155);
  const IoCounters taken = meter.take(300);
  EXPECT_EQ(taken.duration_ns, 200u);
  ASSERT_EQ(taken.volumes.size(), 1u);
  const VolumeIo& io = taken.volumes[0];
  EXPECT_EQ(std::tie(io.volume_id, io.reads, io.read_bytes, io.read_ns),
            std::tuple(7u, 2u, 12288u, 40u));
  EXPECT_EQ(std::tie(io.writes, io.written_bytes, io.write_ns), std::tuple(1u, 512u, 5u));
  EXPECT_TRUE(meter.take(400).volumes.empty());
  meter.count({.volume = 7}, true, 4096, 410, 420);
  EXPECT_TRUE(meter.take(400 + IoMeter::kCountingNs).volumes.empty());
}

using Rows = std::multiset<std::array<uint64_t, 4>>;  // volume, epoch, copyset, writes

void write(IoMeter& meter, const Rows& rows, uint64_t now_ns) {
  for (const auto& [volume, epoch, copyset, writes] : rows)
    for (uint64_t i = 0; i < writes; ++i)
      meter.count({.volume = volume, .epoch = epoch, .copyset = copyset}, false, 1, 0, now_ns);
}

Rows rows_of(const IoCounters& taken) {
  Rows rows;
  for (const VolumeIo& io : taken.volumes)
    rows.insert({io.volume_id, io.epoch, io.copyset_id, io.writes});
  return rows;
}

TEST(IoMeter, NeitherWindowDisturbsTheOther) {
  IoMeter meter;
  const ByCopyset by{.counting_ms = 1, .rows_max = 10};
  const Rows rows{{7, 1, 5, 1}, {7, 1, 6, 2}, {7, 2, 6, 4}};
  meter.take(10);
  EXPECT_EQ(meter.take(20, by).duration_ns, 0u);
  write(meter, rows, 30);
  EXPECT_EQ(rows_of(meter.take(40, by)), rows);
  write(meter, rows, 50);
  EXPECT_EQ(rows_of(meter.take(60)), (Rows{{7, 1, 0, 6}, {7, 2, 0, 8}}));
  EXPECT_EQ(rows_of(meter.take(70, by)), rows);
  EXPECT_EQ(meter.take(1'000'070, by).duration_ns, 0u);
}

TEST(IoMeter, RowsBeyondTheLimitsStayInTheTotalOfTheirCopyset) {
  IoMeter meter;
  meter.take(10, {1, 1});
  write(meter, {{1, 1, 5, 1}, {2, 1, 5, 9}, {3, 1, 5, 2}, {4, 1, 6, 4}}, 20);
  EXPECT_EQ(rows_of(meter.take(30, {1, 1})), (Rows{{2, 1, 5, 9}, {0, 0, 5, 3}, {0, 0, 6, 4}}));
  for (uint64_t volume = 1; volume <= IoMeter::kCopysetRowsMax + 3; ++volume)
    write(meter, {{volume, 1, 5, 1}}, 40);
  EXPECT_TRUE(rows_of(meter.take(50, {1, UINT32_MAX})).contains({0, 0, 5, 3}));
}

}  // namespace
}  // namespace curve::copyset
