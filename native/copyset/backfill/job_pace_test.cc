// The pace of flattenings, merges and scrubs on simulated machines, with and without clients.
#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

// The volume has 256 MiB in one copyset, and a block in a copyset with another leader.
struct PacedJobs : LayeredSpine {
  static constexpr VolumeId kSnapshot = 6, kClone = 8;
  static constexpr uint32_t kChunks = 400, kFilledChunks = 16;
  static constexpr uint64_t kFloorMiB = 32;

  PacedJobs() {
    volume_bytes = uint64_t{kChunks} * kChunkBytes;
    for (uint64_t& bytes : data_bytes) bytes = 2ull << 30;
  }
  static CopysetId copyset_of(uint32_t chunk) {
    return base::copyset_id(kPool, base::copyset_index(kVolume, chunk, kCopysets));
  }
  void fill() {
    start();
    leader();
    Image data = filler(4 * kMiB);
    for (uint32_t chunk = 0, left = kFilledChunks; left > 0; ++chunk) {
      if (copyset_of(chunk) != copyset()) continue;
      for (uint64_t at = 0; at < kChunkBytes; at += data.size())
        ASSERT_EQ(io(client::IoType::kWrite, uint64_t{chunk} * kChunkBytes + at, data), Code::kOk);
      --left;
    }
    uint32_t chunk = 0;
    while (leader_of(copyset_of(chunk)) == leader_of(copyset())) ++chunk;
    other = leader_of(copyset_of(chunk));
    other_offset = uint64_t{chunk} * kChunkBytes;
    data.resize(kBlockBytes);
    ASSERT_EQ(io(client::IoType::kWrite, other_offset, data), Code::kOk);
    run_until([] {}, [&] { return in_step(); });
    checkpoint_all();
  }
  void begin_flatten() {
    snapshot(kVolume, kSnapshot);
    branch(kClone, kSnapshot);
    change(order_of(LayerStep::kFlatten, kClone));
  }
  void request_scrub(uint64_t limit) {
    run_until([&] { servers[other]->scrub(limit); }, [] { return true; });
  }
  // Only the store `other` sees this client.
  void read_for(uint64_t ns) {
    Image data(kSectorBytes);
    for (const uint64_t end = world->now_ns() + ns; world->now_ns() < end;)
      ASSERT_EQ(io(client::IoType::kRead, other_offset, data), Code::kOk);
  }
  void slow_other_disk() { slow_disk(other, 3600 * kSecond, 2, "data"); }
  uint64_t moved_mib() { return sum(&ServerCounters::layer_bytes_moved) / kMiB; }
  ScrubStatus scrub() { return servers[other]->status(false).scrub; }
  uint64_t scrubbed_mib() { return scrub().blocks_done * kBlockBytes / kMiB; }

  int other = 0;
  uint64_t other_offset = 0;
};

TEST_F(PacedJobs, AFlatteningWithoutClientsIsNotHeldBack) {
  fill();
  slow_other_disk();
  begin_flatten();
  wait(1500 * kMillisecond);
  EXPECT_EQ(moved_mib(), 256u);
}

TEST_F(PacedJobs, AFlatteningYieldsToTheClientsOfAFollower) {
  fill();
  read_for(kSecond);
  begin_flatten();
  slow_other_disk();
  read_for(1500 * kMillisecond);
  EXPECT_LT(moved_mib(), 3 * kFloorMiB);
  EXPECT_GT(moved_mib(), kFloorMiB);
}

TEST_F(PacedJobs, AFlatteningKeepsToTheSetting) {
  options.layer_bytes_per_second = 10 * kMiB;
  stop_servers();
  start_servers();
  fill();
  begin_flatten();
  wait(2 * kSecond);
  EXPECT_NEAR(moved_mib(), 20, 1);
}

TEST_F(PacedJobs, ARequestedScrubWithoutClientsIsNotHeldBackEvenAfterARestart) {
  fill();
  slow_other_disk();
  request_scrub(0);
  checkpoint(other);
  stop_server(other);
  open_server(other);
  introduce(other);
  ASSERT_TRUE(scrub().running);
  wait(1500 * kMillisecond);
  EXPECT_EQ(scrub().passes, 1u);
  EXPECT_GE(scrub().blocks_done, scrub().blocks_total);
  EXPECT_GE(scrubbed_mib(), 256u);
}

TEST_F(PacedJobs, ARequestedScrubYieldsToClients) {
  fill();
  read_for(kSecond);
  request_scrub(0);
  slow_other_disk();
  read_for(1500 * kMillisecond);
  EXPECT_LT(scrubbed_mib(), 3 * kFloorMiB);
  EXPECT_GT(scrubbed_mib(), kFloorMiB);
}

TEST_F(PacedJobs, ARequestedScrubKeepsItsLimitUntilItEnds) {
  fill();
  request_scrub(50 * kMiB);
  wait(kSecond);
  request_scrub(0);
  wait(kSecond);
  EXPECT_NEAR(scrubbed_mib(), 100, 4);
  wait(4 * kSecond);
  request_scrub(0);
  wait(1500 * kMillisecond);
  EXPECT_EQ(scrub().passes, 2u);
}

TEST_F(PacedJobs, ThePeriodicScrubStaysSlowUntilOneIsRequested) {
  fill();
  world->node(static_cast<uint32_t>(other)).wall_offset_ns += options.scrub_interval_ns;
  for (int i = 0; i < 700 && !scrub().running; ++i) wait(100 * kMillisecond);
  wait(2 * kSecond);
  EXPECT_NEAR(scrubbed_mib(), 16, 1);
  request_scrub(0);
  wait(1500 * kMillisecond);
  EXPECT_EQ(scrub().passes, 1u);
}

}  // namespace
}  // namespace curve::copyset
