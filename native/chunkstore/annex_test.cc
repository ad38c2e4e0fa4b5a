// The annex keeps its bytes beside the checkpoints, and never harms one.
#include "native/chunkstore/testing/real_store_test.h"

namespace curve::chunkstore {
namespace {

struct Annex : testing::Test, RealStore {
  void SetUp() override {
    format();
    store.open();
  }
  int32_t access(bool is_write, uint32_t slot, uint64_t offset_bytes, AlignedBlock& block) {
    AnnexOp op;
    op.is_write = is_write;
    op.slot = slot;
    op.offset_bytes = offset_bytes;
    op.bytes = block.span().first(kSectorBytes);
    return store.wait(&op, [&] { store->access_annex(&op); });
  }
  int32_t put(uint32_t slot, uint64_t offset_bytes, int value) {
    AlignedBlock block;
    fill_sector(block.data, value);
    return access(true, slot, offset_bytes, block);
  }
  int get(uint32_t slot, uint64_t offset_bytes) {
    AlignedBlock block;
    return access(false, slot, offset_bytes, block) == 0 ? sector_value(block.data) : -2;
  }
};

TEST_F(Annex, OutlastsCheckpointsAFullStoreAndGrowth) {
  const uint64_t last = store->annex_bytes() - kSectorBytes;
  for (uint32_t chunk = 0; store->blocks_available() != 0; ++chunk)
    ASSERT_EQ(store.write(1, {1, chunk}, 0, 1, 9, 1), 0);
  for (uint32_t slot = 0; slot < 2; ++slot) {
    ASSERT_EQ(put(slot, 0, 1 + static_cast<int>(slot)), 0);
    ASSERT_EQ(put(slot, last, 3 + static_cast<int>(slot)), 0);
  }
  for (int round = 0; round < 2; ++round) ASSERT_EQ(store.checkpoint({{1, bytes_of("state")}}), 0);
  const uint64_t blocks = store->blocks_total();
  store.close();
  auto grown = ChunkStore::open(*loop, store.pool, path, false,
                                {2 * store_bytes, [](auto) { return Outcome{}; }});
  ASSERT_TRUE(grown.ok()) << grown.error().message;
  store.store = std::move(*grown);
  EXPECT_GT(store->blocks_total(), blocks);
  EXPECT_EQ((Content{get(0, 0), get(1, 0), get(0, last), get(1, last)}), (Content{1, 2, 3, 4}));
  EXPECT_EQ(store.read(1, {1, 0}, 0, 0, 1), Content{9});
}

TEST_F(Annex, RefusesWhatLiesOutside) {
  EXPECT_EQ(put(2, 0, 1), -EINVAL);
  EXPECT_EQ(put(0, 512, 1), -EINVAL);
  EXPECT_EQ(put(0, store->annex_bytes(), 1), -EINVAL);
  EXPECT_EQ(put(1, -uint64_t{kSectorBytes}, 1), -EINVAL);
}

TEST_F(Annex, YieldsToARootThatNeedsIt) {
  const std::vector<std::byte> large(kBlobBytesMin - 64, std::byte{7});
  ASSERT_EQ(store.checkpoint({{1, large}}), 0);
  for (int round = 0; round < 2; ++round) {
    for (uint32_t slot = 0; slot < 2; ++slot) EXPECT_EQ(put(slot, 0, 1), -ENOSPC);
    store.reopen();
    ASSERT_TRUE(store.store);
    EXPECT_EQ(store->group_blobs().front().bytes, large);
  }
  ASSERT_EQ(store.checkpoint({{1, bytes_of("small")}}), 0);
  EXPECT_EQ(put(0, 0, 1), 0);
}

TEST_F(Annex, ACheckpointWaitsForAWriteInFlight) {
  Pending<AnnexOp> write(store);
  write.op.is_write = true;
  write.op.bytes = write.bytes.span();
  store->access_annex(&write.op);
  Pending<io::Op> checkpoint(store);
  store->checkpoint(&checkpoint.op, {});
  EXPECT_EQ(store->checkpoint_progress(), 0);
  EXPECT_EQ(checkpoint.wait(), 0);
  EXPECT_EQ(write.wait(), 0);
}

}  // namespace
}  // namespace curve::chunkstore
