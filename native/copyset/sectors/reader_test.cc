// Large reads below snapshots: how many disk requests they take, and that the sectors which they
// read only to save requests never matter (R11).
#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

struct ReadBelowSnapshots : LayeredSpine {
  static constexpr uint64_t kChangeBytes = 2 * uint64_t{kSectorBytes};

  // Fills the first MiB, and keeps it in a snapshot.
  void start_with_snapshot() {
    options.checksum_cache_bytes = 0;  // fetches of checksums would count as reads
    options.scrub_bytes_per_second = 0;
    stop_servers();
    start_servers();
    for (int i = 0; i < count; ++i) {
      bool enabled = false;
      run_until([&] { servers[i]->enable_features(kFeatureGuards, [&](Code) { enabled = true; }); },
                [&] { return enabled; });
    }
    start();
    write(0, kMiB);
    snapshot(kVolume, next_name++);
    bottom = images[kVolume];
  }
  sim::Disk& leaders_disk() { return disk_of(leader_of(copyset())); }
  uint64_t requests_to_read() {
    const uint64_t before = leaders_disk().scattered_reads();
    expect_content();
    return leaders_disk().scattered_reads() - before;
  }
  std::span<const std::byte> bottom_sector(uint32_t sector) const {
    return std::span(bottom).subspan(size_t{sector} * kSectorBytes, kSectorBytes);
  }
  // The leader's disk fails each read that includes this sector of the bottom layer.
  void refuse(uint32_t sector) {
    const std::string path = directory / std::to_string(leader_of(copyset())) / "data";
    sim::VirtualFile& file = *leaders_disk().find(path);
    for (uint64_t page = 0; page < file.page_count(); ++page) {
      const std::byte* content = file.page(page);
      if (!content || std::memcmp(content, bottom_sector(sector).data(), kSectorBytes) != 0)
        continue;
      const uint64_t at = page * kSectorBytes;
      return leaders_disk().refuse_until(UINT64_MAX, path, at, at + kSectorBytes);
    }
    FAIL() << "the sector is not in the chunk store";
  }

  Image bottom;
  VolumeId next_name = 100;
};

TEST_F(ReadBelowSnapshots, OnlyTheChangesAddRequests) {
  start_with_snapshot();
  settle();
  const uint64_t for_bottom = requests_to_read();
  constexpr uint64_t kLayers = 8;  // their changes lie at each place in a block, also at its edges
  for (uint64_t layer = 0; layer < kLayers; ++layer) {
    write(layer * kBlockBytes + layer * kChangeBytes, kChangeBytes);
    write((layer + kLayers) * kBlockBytes + layer * kChangeBytes, kChangeBytes);
    snapshot(kVolume, next_name++);
    settle();
  }
  // There are two changes in each layer. They take one request if their cells are neighbours.
  EXPECT_LT(requests_to_read(), for_bottom + 2 * kLayers);
}

TEST_F(ReadBelowSnapshots, HolesAndUnflushedWritesCostTheBottomLayerNoRequest) {
  start_with_snapshot();
  settle();
  const uint64_t for_bottom = requests_to_read();
  discard(kBlockBytes - kSectorBytes, kChangeBytes);
  discard(uint64_t{3} * kBlockBytes + kSectorBytes, kSectorBytes);
  write(uint64_t{5} * kBlockBytes + kChangeBytes, kChangeBytes);
  wait(10 * kMillisecond);
  EXPECT_LE(requests_to_read(), for_bottom + 1);
}

TEST_F(ReadBelowSnapshots, EveryRangeReadsItsOwnSectors) {
  start_with_snapshot();
  uint64_t draws = 0;
  const auto sectors_below = [&](uint64_t end) { return mix64(++draws) % end * kSectorBytes; };
  for (int layer = 0; layer < 6; ++layer) {
    snapshot(kVolume, next_name++);
    settle();
    for (int change = 0; change < 12; ++change) {
      write(sectors_below(300), kSectorBytes + sectors_below(layer == 2 ? 12 : 2));
      if (change % 4 == 0) discard(sectors_below(300), kChangeBytes);
    }
  }
  for (int read = 0; read < 200; ++read) {
    const uint64_t offset = sectors_below(300);
    Image got(kSectorBytes + sectors_below(70));
    ASSERT_EQ(io(client::IoType::kRead, offset, got), Code::kOk);
    ASSERT_EQ(std::memcmp(got.data(), images[kVolume].data() + offset, got.size()), 0) << offset;
  }
  EXPECT_EQ(client->stats().checksum_failures, 0u);
}

TEST_F(ReadBelowSnapshots, ACorruptOrUnreadableSectorThatIsHiddenDoesNotMatter) {
  start_with_snapshot();
  write(uint64_t{4} * kSectorBytes, kChangeBytes);
  write(uint64_t{36} * kSectorBytes, kChangeBytes);
  settle();
  for (int i = 0; i < count; ++i) ASSERT_GT(damage_all(i, "data", bottom_sector(4)), 0);
  refuse(36);
  expect_content();
  EXPECT_TRUE(leaders_disk().gave_errors());
  EXPECT_EQ(sum(&ServerCounters::corrupt_reads), 0u);
  EXPECT_EQ(client->stats().checksum_failures, 0u);
}

TEST_F(ReadBelowSnapshots, ACorruptSectorBesideAHiddenOneIsRepaired) {  // R11
  start_with_snapshot();
  write(uint64_t{4} * kSectorBytes, kChangeBytes);
  settle();
  ASSERT_GT(damage_all(leader_of(copyset()), "data", bottom_sector(6)), 0);
  expect_content();
  EXPECT_GT(sum(&ServerCounters::corrupt_reads), 0u);
  EXPECT_EQ(sum(&ServerCounters::damaged_sectors), 1u);
  EXPECT_EQ(client->stats().checksum_failures, 0u);
}

}  // namespace
}  // namespace curve::copyset
