// Packed blocks: what space they take, and how they grow, shrink and give their cells back.
#include "native/chunkstore/testing/real_store_test.h"

namespace curve::chunkstore {
namespace {

constexpr ChunkKey kPackedChunk{7, 0};

struct Packing : testing::Test, RealStore {
  Packing() {
    store.compact = DeltaLogOptions{.pages_min = 1};
    store.may_pack = true;
    format();
    store.open();
  }
  void TearDown() override { EXPECT_TRUE(store->check().ok()); }
  void write(uint16_t block, uint16_t mask, int value) {
    ASSERT_EQ(store.write(1, kPackedChunk, block, mask, value, 1), 0);
  }
  void restart() {
    ASSERT_EQ(store.checkpoint({}), 0);
    store.reopen();
  }
  Cell cell(uint16_t block, uint32_t sector) {
    return store->block_state(1, kPackedChunk, block).of(sector);
  }
  void use_up_free_blocks() {
    while (store->reserve(1, 0, true)) continue;
  }
};

TEST_F(Packing, SixteenLoneSectorsTakeOneBlock) {
  for (uint16_t block = 0; block < 160; ++block) write(block, 1u << block % 16, block + 1);
  restart();
  EXPECT_EQ(store->blocks_mapped(), 10u);
  EXPECT_EQ(store->mapped_blocks(1, kPackedChunk.volume), 10u);
  EXPECT_EQ(store->blocks_with_data(), 160u);
  for (uint16_t block = 0; block < 160; ++block) {
    Content expected(kSectorsPerBlock);
    expected[block % 16] = block + 1;
    ASSERT_EQ(store.read(1, kPackedChunk, block), expected);
  }
}

TEST_F(Packing, OlderProgramsAreShutOutOnlyWhileThereAreCells) {
  store.compact.reset();
  restart();
  write(0, 1, 1);
  EXPECT_EQ(store->packed_sectors(1, kPackedChunk, 0), 0);
  store.compact = DeltaLogOptions{};
  restart();
  EXPECT_EQ(newest_root().format_version, kFormatVersion);
  write(1, 1, 1);
  restart();
  EXPECT_EQ(newest_root().format_version, kRootVersionCompact);
}

TEST_F(Packing, AnOverwriteStaysInItsCellAndAFifthSectorMovesTheBlock) {
  for (const uint32_t sector : {9, 0, 15, 1}) {
    write(0, 1u << sector, static_cast<int>(sector) + 1);
    write(1 + sector, 1, 99);  // so that the cells lie apart
    restart();
  }
  const Cell before = cell(0, 9);
  write(0, 1u << 9, 20);
  EXPECT_EQ(cell(0, 9), before);
  Content expected{1, 2, 0, 0, 0, 0, 0, 0, 0, 20, 0, 0, 0, 0, 0, 16};
  EXPECT_EQ(store.read(1, kPackedChunk, 0), expected);
  write(0, 0b110, 30);
  expected[1] = expected[2] = 30;
  restart();
  EXPECT_EQ(store->packed_sectors(1, kPackedChunk, 0), 0);
  EXPECT_EQ(store.read(1, kPackedChunk, 0), expected);
  EXPECT_EQ(store->blocks_mapped(), 2u);
}

TEST_F(Packing, AFreedCellWaitsForACheckpoint) {  // R5
  write(0, 0b11, 1);
  const Cell freed = cell(0, 0);
  store->clear(1, kPackedChunk, 0, 1, 2);
  write(1, 1, 2);
  EXPECT_NE(cell(1, 0), freed);
  ASSERT_EQ(store.checkpoint({}), 0);
  write(2, 1, 3);
  EXPECT_EQ(cell(2, 0), freed);
  EXPECT_EQ(store.read(1, kPackedChunk, 0, 0, 2), Content({0, 1}));
}

TEST_F(Packing, AFreedCellWaitsForTheReadersOfItsBlock) {  // R5
  write(0, 0b11, 1);
  const Cell freed = cell(0, 0);
  ASSERT_TRUE(store->pin_block(freed.block));
  store->clear(1, kPackedChunk, 0, 1, 2);
  ASSERT_EQ(store.checkpoint({}), 0);
  write(1, 1, 2);
  EXPECT_NE(cell(1, 0), freed);
  store->unpin_block(freed.block);
  ASSERT_EQ(store.checkpoint({}), 0);
  write(2, 1, 3);
  EXPECT_EQ(cell(2, 0), freed);
}

TEST_F(Packing, TheMapHasAtMostTwoBlocksForEachOfTheStore) {
  const auto most = static_cast<uint32_t>(2 * store->blocks_total());
  for (uint32_t number = 0; number <= most; ++number) {
    const ChunkKey chunk{7, number / kBlocksPerChunk};
    const auto block = static_cast<uint16_t>(number % kBlocksPerChunk);
    ASSERT_EQ(store.write(1, chunk, block, 1, 1, 1), 0);
    ASSERT_EQ(store->packed_sectors(1, chunk, block) != 0, number < most);
  }
}

TEST_F(Packing, DroppingALayerFreesWholeBlocks) {
  for (uint16_t block = 0; block < 32; ++block) {
    write(block, 1, 1);
    ASSERT_EQ(store.write(1, {8, 0}, block, 1, 2, 1), 0);
  }
  store->drop_volume(1, 8);
  EXPECT_EQ(store->blocks_mapped(), 2u);
}

TEST_F(Packing, AFullStoreUsesTheCellsOfOtherLayersButNoReservedBlock) {  // R8
  ASSERT_EQ(store.write(1, {8, 0}, 0, 1, 1, 1), 0);
  use_up_free_blocks();
  for (uint16_t block = 0; block < 15; ++block) write(block, 1, 2);
  EXPECT_EQ(store->blocks_mapped(), 1u);
  write(15, 1, 2);
  EXPECT_EQ(store->packed_sectors(1, kPackedChunk, 15), 0) << "it spends its own reservation";
}

TEST_F(Packing, AFullStoreSpendsTheBlocksThatAreReservedForCells) {  // R8
  ASSERT_TRUE(store->reserve_cells(8, false));
  use_up_free_blocks();
  EXPECT_FALSE(store->reserve_cells(9, true));
  for (uint16_t block = 0; block < 8; ++block) write(block, 0b1111, 2);
  EXPECT_EQ(store->blocks_mapped(), 2u);
  const uint64_t reserved = store->usage().blocks_reserved;
  store->unreserve_cells_beyond(0);
  EXPECT_EQ(store->usage().blocks_reserved, reserved);
}

TEST_F(Packing, ACorruptCellIsRepairedInPlace) {  // R11
  write(0, 0b101, 1);
  flip(store->offset_bytes(cell(0, 2)), 1);
  EXPECT_EQ(store.read(1, kPackedChunk, 0), Content({-EILSEQ}));
  Pending<RepairOp> repair(store);
  fill_sector(repair.bytes.data + size_t{2} * kSectorBytes, 1);
  repair.op.copyset = 1;
  repair.op.chunk = kPackedChunk;
  repair.op.mask = 0b100;
  repair.op.from = repair.bytes.span();
  repair.op.crc[2] = sector_crc(1);
  store->repair(&repair.op);
  ASSERT_EQ(repair.wait(), 0);
  EXPECT_EQ(store.read(1, kPackedChunk, 0, 0, 3), Content({1, 0, 1}));
}

TEST_F(Packing, ACorruptCellMovesOnlyOnRequestAndStaysDetectable) {  // R11
  write(0, 0b1111, 1);
  flip(store->offset_bytes(cell(0, 2)), 1);
  PendingWrite refused(store, 1, kPackedChunk, 0, 0b10000, 2, 2);
  ASSERT_EQ(refused.wait(), -EILSEQ);
  EXPECT_EQ(refused.op.bad, 0b100);
  EXPECT_EQ(store->packed_sectors(1, kPackedChunk, 0), 0b1111);
  EXPECT_EQ(store->usage().blocks_taken, 0u);
  store.unverified = refused.op.bad;
  write(0, 0b10000, 2);
  EXPECT_EQ(store.read(1, kPackedChunk, 0, 2, 1), Content({-EILSEQ}));
  EXPECT_EQ(store.read(1, kPackedChunk, 0, 3, 2), Content({1, 2}));
}

}  // namespace
}  // namespace curve::chunkstore
