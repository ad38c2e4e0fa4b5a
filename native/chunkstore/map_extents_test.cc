// A map that grows into free blocks, and the fixed map of older stores.
#include "native/chunkstore/testing/real_store_test.h"

namespace curve::chunkstore {
namespace {

struct SparseMap : testing::Test, RealStore {
  void start(bool fixed_map) {
    FormatOptions wanted = options();
    wanted.fixed_map = fixed_map;
    ASSERT_TRUE(ChunkStore::format(*loop, path, wanted).ok());
    store.open();
  }
  // Writes one sector per chunk, as a leader does, until the store refuses. Returns the count.
  uint32_t fill(int value) {
    uint32_t chunk = 0;
    for (; store->reserve(1, 1); ++chunk) {
      EXPECT_EQ(store.write(1, {7, chunk}, 0, 1, value, 1), 0);
      store->unreserve(1, 1);
    }
    return chunk;
  }
  void expect_content(uint32_t chunks, int value) {
    for (uint32_t chunk = 0; chunk < chunks; ++chunk)
      ASSERT_EQ(store.read(1, {7, chunk}, 0, 0, 1), Content({value})) << "chunk " << chunk;
    EXPECT_TRUE(store->check().ok());
  }
};

TEST_F(SparseMap, AStoreIsNotFullWhileItHasFreeBlocks) {
  start(false);
  const uint32_t promised = store->blocks_available();
  const uint32_t chunks = fill(1);
  EXPECT_EQ(chunks, promised);
  EXPECT_LE(store->blocks_loose(), 1u);  // one more block would need an extent too
  EXPECT_GT(chunks, store->usage().blocks_total * 5 / 6);
  // Each checkpoint writes the pages to their other slots.
  for (const int value : {2, 3}) {
    ASSERT_EQ(store.checkpoint({}), 0);
    store.reopen();
    expect_content(chunks, value - 1);
    for (uint32_t chunk = 0; chunk < chunks; ++chunk) store.write(1, {7, chunk}, 0, 1, value, 2);
  }
}

TEST_F(SparseMap, TheReserveHoldsAsManySparseBlocksAsItSays) {  // R8
  start(false);
  fill(1);
  for (uint32_t left = store->blocks_kept(); left != 0; --left)
    ASSERT_TRUE(store->reserve(1, 1, true)) << left << " are missing";
}

TEST_F(SparseMap, ExtentsBecomeFreeBlocksAgain) {
  start(false);
  const Usage empty = store->usage();
  fill(1);
  ASSERT_EQ(store.checkpoint({}), 0);
  store->drop_volume(1, 7);
  ASSERT_EQ(store.checkpoint({}), 0);
  EXPECT_EQ(store->usage().blocks_of_map, 0u);
  EXPECT_GT(store->usage().blocks_pending_free, 0u) << "R5: the durable root still names them";
  ASSERT_EQ(store.checkpoint({}), 0);
  EXPECT_EQ(store->usage().blocks_free, empty.blocks_free);
  EXPECT_EQ(store->usage().pages_total, empty.pages_total);
  const uint32_t chunks = fill(2);
  ASSERT_EQ(store.checkpoint({}), 0);
  store.reopen();
  expect_content(chunks, 2);
}

TEST_F(SparseMap, AReservedPageKeepsItsExtent) {  // R8
  start(false);
  const auto pages = static_cast<uint32_t>(store->usage().pages_total) + 20;
  ASSERT_TRUE(store->reserve(pages, pages));
  ASSERT_EQ(store.checkpoint({}), 0);
  while (store->take_block(true) != 0) continue;
  for (uint32_t chunk = 0; chunk < pages; ++chunk)
    ASSERT_EQ(store.write(1, {7, chunk}, 0, 1, 1, 1), 0) << "chunk " << chunk;
  store->unreserve(pages, pages);
  EXPECT_EQ(store.checkpoint({}), 0);
}

TEST_F(SparseMap, ACorruptPageInAnExtentIsLostAlone) {
  start(false);
  const uint32_t chunks = fill(1);
  ASSERT_EQ(store.checkpoint({}), 0);
  Pending<CheckPageOp> check(store);
  check.op.id = {1, {7, chunks - 1}, 0};
  store->check_page(&check.op);
  ASSERT_EQ(check.wait(), 0);
  ASSERT_GE(check.op.offset_bytes, store->offset_bytes({1, 0}));
  store.close();
  flip(check.op.offset_bytes + 100, 1);
  store.open();
  EXPECT_EQ(store->pages_lost(), 1u);
  expect_content(chunks - 1, 1);
}

TEST_F(SparseMap, AFixedMapEndsWithItsPool) {
  start(true);
  const uint32_t chunks = fill(1);
  EXPECT_LT(chunks, store->usage().pages_total);
  ASSERT_EQ(store.checkpoint({}), 0);
  store.reopen();
  EXPECT_TRUE(store->usage().fixed_map);
  EXPECT_EQ(store->usage().blocks_of_map, 0u);
  expect_content(chunks, 1);
}

}  // namespace
}  // namespace curve::chunkstore
