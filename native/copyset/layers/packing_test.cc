// Packed blocks under snapshots, where they meet reservations, restarts, repair, merges and
// backfill.
#include "native/base/crc32c.h"
#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

constexpr VolumeId kOlder = 6, kNewer = 7, kFiller = 9;
constexpr uint64_t kBlocks = LayeredSpine::kBytes / kBlockBytes;

struct Packed : LayeredSpine {
  Packed() { options.delta_log.pages_min = 1; }
  void start_with_snapshot() {
    for (int i = 0; i < count; ++i) {
      bool enabled = false;
      run_until([&] { servers[i]->enable_features(kFeatureGuards, [&](Code) { enabled = true; }); },
                [&] { return enabled; });
    }
    start();
    write(0, kBlockBytes);
    snapshot(kVolume, kOlder);
  }
  void write_in_each_block(uint32_t sector) {
    for (uint64_t block = 0; block < kBlocks; ++block)
      write(block * kBlockBytes + uint64_t{sector} * kSectorBytes, kSectorBytes);
  }
  uint64_t used_blocks(int i) {
    const ServerStatus status = servers[i]->status(false);
    return status.blocks_used - status.blocks_of_map;
  }
};

TEST_F(Packed, ScatteredWritesTakeTheirOwnSizeAndSurviveGrowth) {
  start_with_snapshot();
  write_in_each_block(3);
  settle();
  EXPECT_EQ(used_blocks(0), 1 + kBlocks / kSectorsPerBlock);
  for (const uint32_t sector : {9, 1, 3, 15, 4}) {
    write_in_each_block(sector);
    discard(uint64_t{sector} * kBlockBytes + uint64_t{3} * kSectorBytes, kSectorBytes);
    sector % 2 ? checkpoint_all() : restart(kVolume, 1);
  }
  settle();
  restart(kVolume, 1);
  expect_all_content();
  EXPECT_TRUE(check(kVolume).differences.empty());
}

TEST_F(Packed, AVolumeWithoutSnapshotsKeepsWholeBlocks) {
  start_with_snapshot();
  drop(kOlder);
  settle();
  write_in_each_block(3);
  settle();
  EXPECT_EQ(used_blocks(0), kBlocks);
}

TEST_F(Packed, DeletingASnapshotFreesWhatItPromisedAndUnpacksNothing) {
  start_with_snapshot();
  write_in_each_block(3);
  snapshot(kVolume, kNewer);
  write_in_each_block(3);
  write_in_each_block(4);
  settle();
  EXPECT_EQ(leader().freed_space(copyset(), kNewer)->sectors, kBlocks);
  drop(kNewer);
  settle();
  EXPECT_EQ(used_blocks(0), 1 + 2 * kBlocks / kSectorsPerBlock);
  drop(kOlder);
  settle();
  EXPECT_LE(used_blocks(0), 1 + 2 * kBlocks / kSectorsPerBlock);
  expect_content();
}

TEST_F(Packed, ACorruptCellComesFromAPeerWhenItsBlockMoves) {  // R11
  start_with_snapshot();
  write(kBlockBytes, size_t{4} * kSectorBytes);
  settle();
  ASSERT_GT(damage_all(0, "data", std::span(images[kVolume]).subspan(kBlockBytes, kSectorBytes)),
            0);
  write(kBlockBytes + 8 * kSectorBytes, kSectorBytes);
  settle();
  EXPECT_EQ(counters(0).damaged_sectors, 1u);
  EXPECT_TRUE(check(kVolume).differences.empty());
  expect_content();
}

TEST_F(Packed, ABackfillPacksWhatItsSourceHasPacked) {  // R8
  start_with_snapshot();
  write_in_each_block(3);
  settle();
  stop_server(2);
  erase_page_ids(2);
  ASSERT_GT(lose_pages(2), 0);
  open_server(2);
  introduce(2);
  run_until([] {}, [&] { return counters(2).syncs_finished != 0 && in_step(); });
  settle();
  EXPECT_EQ(used_blocks(2), used_blocks(0));
}

TEST_F(Packed, ScrubHasADamagedDeltaLogReplaced) {  // R5
  start_with_snapshot();
  write(kBlockBytes, kSectorBytes);
  settle();
  write(kBlockBytes, kSectorBytes);
  settle();
  ASSERT_EQ(servers[0]->status(false).delta_log_bytes, kSectorBytes);
  // Only a sector of the log holds the checksum at this place: behind three heads.
  const uint32_t crc = base::crc32c(std::span(images[kVolume]).subspan(kBlockBytes, kSectorBytes));
  sim::VirtualFile* data = disk_of(0).find(directory / "0" / "data");
  for (uint64_t page = 0; page < data->page_count(); ++page) {
    std::byte* content = data->page(page);
    if (content && std::memcmp(content + 44, &crc, sizeof crc) == 0) content[44] ^= std::byte{1};
  }
  run_until([&] { servers[0]->scrub(0); },
            [&] { return servers[0]->status(false).scrub.passes == 1; });
  settle();
  restart(kVolume, 1);
  EXPECT_EQ(servers[0]->status(false).scrub.damaged_pages, 1u);
  EXPECT_EQ(servers[0]->status(false).pages_lost, 0u);
}

struct PackedInSmallStores : Packed {
  PackedInSmallStores() {
    for (uint64_t& bytes : data_bytes) bytes = 40u << 20;
  }
  void fill_pool() {
    use(kFiller);
    Image data = pattern(kBlockBytes, 1);
    // The checkpoints give back the blocks of the delta log, and then those are filled too.
    for (uint64_t at = 0, rounds = 3; rounds != 0; --rounds, settle())
      while (io(client::IoType::kWrite, at, data) == Code::kOk) at += kBlockBytes;
    use(kVolume);
  }
};

TEST_F(PackedInSmallStores, AMapThatFillsFirstCountsAsUsedSpace) {
  volume_bytes = 64ull << 30;
  start_with_snapshot();
  Image data = pattern(kSectorBytes, 1);
  for (uint64_t page = 1;; ++page) {
    const uint64_t at = page / 4 * kChunkBytes + page % 4 * (kChunkBytes / 4);
    const auto chunk = static_cast<uint32_t>(page / 4);
    if (base::copyset_id(kPool, base::copyset_index(kVolume, chunk, kCopysets)) != copyset())
      continue;
    if (io(client::IoType::kWrite, at, data) != Code::kOk) break;
    if (page % 4 == 0) checkpoint_all();
  }
  const ServerStatus status = servers[0]->status(false);
  EXPECT_GT(status.blocks_free, status.blocks_total / 2);
  EXPECT_GT(status.blocks_used, status.blocks_total * 9 / 10);
}

TEST_F(PackedInSmallStores, AFullPoolTakesOverwritesButNoNewSector) {  // R8
  start_with_snapshot();
  write_in_each_block(3);
  settle();
  fill_pool();
  write_in_each_block(3);
  Image data(kSectorBytes);
  EXPECT_EQ(io(client::IoType::kWrite, 0, data), Code::kNoSpace);
  restart(kVolume, 1);
  settle();
  expect_content();
}

TEST_F(PackedInSmallStores, WritesWaitForTheirReservationsToShrink) {
  start_with_snapshot();
  fill_pool();
  use(kFiller);
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, kBlocks / 4 * kBlockBytes), Code::kOk);
  use(kVolume);
  settle();
  write_in_each_block(3);
  expect_content();
}

TEST_F(PackedInSmallStores, AFlushThatOutlastsTheWaitForSpaceFailsNoWrite) {  // R8
  client_options.space_wait_ns = 100 * kMillisecond;
  start_with_snapshot();
  fill_pool();
  use(kFiller);
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, kBlocks / 4 * kBlockBytes), Code::kOk);
  use(kVolume);
  for (int i = 0; i < count; ++i) slow_disk(i, 5 * kSecond, 1000, "data");
  write_in_each_block(3);
  expect_content();
}

// A restart before the checkpoint needs the whole reservation again.
TEST_F(PackedInSmallStores, AReservationStaysUntilTheCheckpoint) {  // R8
  options.checkpoint_idle_ns = options.checkpoint_interval_ns = 3600 * kSecond;
  stop_servers();
  start_servers();
  start_with_snapshot();
  settle();
  write_in_each_block(3);
  run_until([] {}, [&] { return in_step(); });
  const uint64_t checkpoints = counters(0).checkpoints;
  uint64_t least = UINT64_MAX;
  slow_disk(0, kSecond, 20, "data");
  run_until([&] { servers[0]->checkpoint_now([](Code) {}); },
            [&] {
              const ServerStatus status = servers[0]->status(false);
              if (status.overlay_blocks != 0) least = std::min(least, status.blocks_reserved);
              return status.counters.checkpoints != checkpoints;
            });
  EXPECT_EQ(least, kBlocks + kBlocks * chunkstore::kCellsMax / kSectorsPerBlock);
  EXPECT_EQ(servers[0]->status(false).blocks_reserved, 0u);
}

TEST_F(PackedInSmallStores, AFullPoolStillMergesPackedLayers) {
  start_with_snapshot();
  for (uint64_t block = 0; block < 32; ++block) write(block * kBlockBytes, kSectorBytes);
  snapshot(kVolume, kNewer);
  for (uint64_t block = 0; block < 32; ++block)
    write(block * kBlockBytes + kSectorBytes, kSectorBytes);
  settle();
  fill_pool();
  drop(kNewer);
  run_until([] {}, [&] { return servers[0]->status(false).layers_to_merge != 0; });
  for (int second = 0; second < 120 && servers[0]->status(false).layers_to_merge != 0; ++second)
    wait(kSecond);
  EXPECT_EQ(servers[0]->status(false).layers_to_merge, 0u);
  expect_all_content();
}

}  // namespace
}  // namespace curve::copyset
