// The delta log: what a checkpoint writes, how long the log gets, and what damage to it costs.
#include <random>

#include "native/chunkstore/testing/real_store_test.h"

namespace curve::chunkstore {
namespace {

// Each chunk has one page with one block. Holes change a page without any I/O of data.
struct Deltas : testing::Test, RealStore {
  static constexpr uint32_t kPages = 1000;

  Deltas() {
    store_bytes = 160 << 20;
    store.compact = DeltaLogOptions{};
    format();
    store.open();
    for (uint32_t chunk = 0; chunk < kPages; ++chunk) write(chunk, 1);
    checkpoint();
  }
  void TearDown() override { EXPECT_TRUE(store->check().ok()); }
  void write(uint32_t chunk, int value) {
    ASSERT_EQ(store.write(1, {7, chunk}, 0, 1, value, ++index), 0);
    values[chunk] = value;
  }
  void write_range(uint32_t from, uint32_t end, int value) {
    for (uint32_t chunk = from; chunk < end; ++chunk) write(chunk, value);
  }
  void punch(uint32_t chunk) {
    const auto mask = static_cast<uint16_t>(1u << random() % kSectorsPerBlock);
    ASSERT_TRUE(store->punch(1, {7, chunk}, 1, mask, ++index));
    holes[chunk] |= mask;
  }
  void checkpoint() { ASSERT_EQ(store.checkpoint({{1, {}}}), 0); }
  void expect_content() {
    for (uint32_t chunk = 0; chunk < kPages; ++chunk) {
      ASSERT_EQ(store.read(1, {7, chunk}, 0, 0, 1), Content({values[chunk]})) << "chunk " << chunk;
      ASSERT_EQ(store->coverage(1, {7, chunk}, 1).holes, holes[chunk]) << "chunk " << chunk;
    }
  }
  void restart_and_expect_content() {
    store.reopen();
    EXPECT_EQ(store->pages_lost(), 0u);
    expect_content();
  }
  void damage(uint32_t segment, uint32_t copy) {
    const RootHeader root = newest_root();
    const uint64_t offset = plan_geometry(store_bytes, 0)->root_offset(root.version % 2) +
                            kRootHeaderBytes + root.pages * sizeof(PageName) +
                            root.extents * sizeof(uint32_t) + segment * sizeof(LogSegment);
    LogSegment found;
    std::memcpy(&found, peek(offset, sizeof found).data(), sizeof found);
    flip(store->offset_bytes({found.blocks[copy], 0}) + 100, 1);
  }
  int scrub() {
    int damaged = 0;
    CheckLogOp op;
    while (store.wait(&op, [&] { store->check_log(&op); }) != -ENOENT) damaged += op.result != 0;
    return damaged;
  }

  std::vector<int> values = std::vector<int>(kPages);
  std::vector<uint16_t> holes = std::vector<uint16_t>(kPages);
  std::mt19937 random{1};
  Index index = 0;
};

TEST_F(Deltas, AStartFindsTheChangesAndTheirIndex) {
  const uint64_t before = store->usage().map_written_bytes;
  write_range(0, kPages, 2);
  checkpoint();
  EXPECT_LT(store->usage().map_written_bytes - before, kPages * kStructBytes / 40);
  EXPECT_EQ(newest_root().format_version, kRootVersionCompact);
  restart_and_expect_content();
  EXPECT_EQ(store->page_index({1, {7, kPages - 1}, 0}), index);
}

TEST_F(Deltas, InTheLongRunAChangeCostsATenthOfASectorAndTheLogStaysShort) {
  constexpr uint64_t kRounds = 60, kWanted = uint64_t{kPages} * kStructBytes / 8;
  uint64_t written = 0;
  for (uint64_t round = 0; round < kRounds; ++round) {
    if (round % 25 == 24) restart_and_expect_content();
    const uint64_t before = store->usage().map_written_bytes;
    for (uint32_t chunk = 0; chunk < kPages; ++chunk) punch(chunk);
    checkpoint();
    written += store->usage().map_written_bytes - before;
    ASSERT_LT(store->usage().log_bytes, kWanted * 3 / 2) << "round " << round;
  }
  EXPECT_LT(written, kRounds * kPages * kSectorBytes / 10);
  restart_and_expect_content();
}

TEST_F(Deltas, ASegmentStaysUntilTheSweepReachesItsPages) {  // R5
  write_range(900, kPages, 2);
  checkpoint();
  while (store->usage().log_bytes < uint64_t{2} * kBlockBytes) {
    for (uint32_t chunk = 0; chunk < 500; ++chunk) punch(chunk);
    checkpoint();
    restart_and_expect_content();
    ASSERT_FALSE(HasFailure());
  }
}

TEST_F(Deltas, AFewChangesAndLargeOnesAreWrittenAsPages) {
  write_range(0, 10, 2);
  checkpoint();
  for (uint32_t chunk = 0; chunk < 100; ++chunk) {
    for (uint16_t block = 2; block < kBlocksPerPage; ++block)
      ASSERT_TRUE(store->punch(1, {7, chunk}, block, 1, ++index));
  }
  checkpoint();
  EXPECT_EQ(store->usage().log_bytes, 0u);
  EXPECT_EQ(newest_root().format_version, kFormatVersion);
}

TEST_F(Deltas, ThoseOfADroppedPageDoNotReachTheNextWithItsNumber) {  // R5
  write_range(0, 100, 2);
  checkpoint();
  store->drop_chunk(1, {7, 0});
  checkpoint();
  write(0, 3);
  checkpoint();
  restart_and_expect_content();
}

TEST_F(Deltas, ABlockThatAStaleSlotNamesMayBelongToAnotherPage) {
  const uint32_t physical = store->block_state(1, {7, kPages - 1}, 0).physical;
  store->clear(1, {7, kPages - 1}, 0, UINT16_MAX, ++index);
  values[kPages - 1] = 0;
  write_range(0, 100, 2);
  checkpoint();
  ASSERT_TRUE(store->retake_block(physical));
  std::array<uint32_t, kSectorsPerBlock> crcs{};
  ASSERT_TRUE(store->map_block(1, {7, 0}, 5, physical, crcs, ++index));
  checkpoint();
  restart_and_expect_content();
}

TEST_F(Deltas, AStartDoesWithOneCopyAndThenReplacesTheSegment) {  // R5
  write_range(0, 100, 2);
  checkpoint();
  damage(0, 0);
  restart_and_expect_content();
  checkpoint();
  EXPECT_EQ(store->usage().log_bytes, 0u);
  restart_and_expect_content();
}

TEST_F(Deltas, ScrubFindsEitherCopyDamagedAndNothingIsLost) {  // R5
  for (const uint32_t copy : {0, 1}) {
    write_range(0, 100, 2 + static_cast<int>(copy));
    checkpoint();
    EXPECT_EQ(scrub(), 0);
    damage(0, copy);
    EXPECT_EQ(scrub(), 1);
    checkpoint();
    EXPECT_EQ(scrub(), 0);
    restart_and_expect_content();
  }
}

TEST_F(Deltas, WithBothCopiesOnlyThePagesInTheSegmentsRangeAreLost) {  // R5
  write_range(200, 300, 2);
  checkpoint();
  for (const uint32_t copy : {0, 1}) damage(0, copy);
  store.reopen();
  EXPECT_EQ(store->pages_lost(), 100u);
  EXPECT_EQ(store->lost_pages().size(), 100u);
  store->drop_lost_pages(1);
  std::fill(values.begin() + 200, values.begin() + 300, 0);
  checkpoint();
  restart_and_expect_content();
}

TEST_F(Deltas, AFullStoreWritesPagesAndGivesTheLogBack) {  // R8
  write_range(0, 100, 2);
  checkpoint();
  const uint64_t with_log = store->usage().blocks_of_map;
  while (store->reserve(1, 0, true)) continue;
  write_range(50, kPages, 3);
  checkpoint();
  const Usage usage = store->usage();
  EXPECT_EQ(usage.blocks_of_map, with_log - 2);
  EXPECT_GE(usage.blocks_free, usage.blocks_reserved);
  EXPECT_EQ(newest_root().format_version, kFormatVersion);
  restart_and_expect_content();
}

}  // namespace
}  // namespace curve::chunkstore
