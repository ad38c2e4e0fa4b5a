// A full pool on simulated machines: what it reports, and which writes its headroom takes.
#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

constexpr VolumeId kVolume = 5, kOtherVolume = 6;
constexpr uint64_t kMinuteNs = 60 * kSecond;
constexpr uint64_t kPageApart = 4u << 20;

// The parameter is StoreFormat::fixed_map.
struct FullPool : SimulatedSpine, testing::WithParamInterface<bool> {
  FullPool() {
    for (uint64_t& bytes : data_bytes) bytes = 40u << 20;
    volume_bytes = 16ull << 30;
    options.headroom_percent = 1;
    fixed_map = GetParam();
  }
  void start() {
    form();
    fence(kVolume, 1);
    open_client(kVolume, 1);
  }
  // Writes one sector every `step` bytes until the pool refuses. Returns how many it took.
  uint64_t fill(uint64_t step) {
    auto data = pattern(kSectorBytes, 1);
    for (uint64_t taken = 0;; ++taken, next += step) {
      const Code code = io(client::IoType::kWrite, next, data);
      if (code == Code::kOk) continue;
      EXPECT_EQ(code, Code::kNoSpace);
      return taken;
    }
  }
  // A store that has just become full has a few blocks left beside its headroom.
  void expect_to_take(uint64_t headroom_blocks) {
    const uint64_t taken = fill(kBlockBytes);
    EXPECT_GE(taken, headroom_blocks);
    EXPECT_LE(taken, headroom_blocks + kIoBytesMax / kBlockBytes + 1);
  }
  uint64_t open_headroom(VolumeId volume, bool automatic) {
    uint64_t least = UINT64_MAX;
    for (int i = 0; i < count; ++i)
      least = std::min(least, servers[i]->open_headroom(volume, kMinuteNs, automatic));
    return least;
  }
  uint64_t headroom(int i) { return servers[i]->status(false).blocks_headroom; }

  uint64_t next = 0;
};

TEST_P(FullPool, SparseWritesFillItVisibly) {
  start();
  const uint64_t taken = fill(kPageApart);
  checkpoint_all();
  for (int i = 0; i < count; ++i) {
    const ServerStatus status = servers[i]->status(false);
    EXPECT_TRUE(status.full);
    EXPECT_GT(status.blocks_used, status.blocks_total * 70 / 100);
    EXPECT_EQ(taken > status.blocks_total * 3 / 4, !fixed_map) << taken;
  }
}

TEST_P(FullPool, ItIsFullOnceALargeWriteIsRefused) {
  start();
  auto data = pattern(kIoBytesMax, 1);
  while (io(client::IoType::kWrite, next, data) == Code::kOk) next += kIoBytesMax;
  checkpoint_all();
  checkpoint_all();
  for (int i = 0; i < count; ++i) EXPECT_TRUE(servers[i]->status(false).full);
}

TEST_P(FullPool, OnlyAnOpenVolumeUsesTheHeadroomAndOnlyForItsTime) {
  start();
  const uint64_t whole = headroom(0);
  fill(kBlockBytes);
  open_headroom(kOtherVolume, false);
  EXPECT_EQ(fill(kBlockBytes), 0u);
  EXPECT_EQ(open_headroom(kVolume, false), whole);
  wait(2 * kMinuteNs);
  EXPECT_EQ(fill(kBlockBytes), 0u);
  open_headroom(kVolume, false);
  expect_to_take(whole);
  run_until([] {}, [&] { return in_step(); });
  EXPECT_EQ(sum(&ServerCounters::resignations), 0u);
}

TEST_P(FullPool, AutomaticOpeningsLeaveHalfToTheOperator) {
  start();
  fill(kPageApart);
  open_headroom(kVolume, true);
  EXPECT_GT(fill(kPageApart), 0u);
  wait(kSecond);  // the headroom takes the few blocks that are left beside it
  open_headroom(kVolume, true);
  fill(kPageApart);
  open_headroom(kVolume, true);
  EXPECT_EQ(fill(kPageApart), 0u);
  open_headroom(kVolume, false);
  open_headroom(kVolume, true);  // as when the volume is mounted next
  EXPECT_GT(fill(kPageApart), 0u);
}

TEST_P(FullPool, TheHeadroomOutlastsARestartAndIsRefilledFirst) {
  start();
  const uint64_t whole = headroom(0);
  fill(kBlockBytes);
  for (int i = 0; i < count; ++i) kill_server(i);
  start_servers();
  EXPECT_EQ(fill(kBlockBytes), 0u);
  EXPECT_EQ(open_headroom(kVolume, false), whole);
  expect_to_take(whole);
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, 8u << 20), Code::kOk);
  run_until([] {}, [&] { return headroom(0) == whole; });
}

INSTANTIATE_TEST_SUITE_P(Maps, FullPool, testing::Bool());

}  // namespace
}  // namespace curve::copyset
